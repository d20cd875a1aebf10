"""Replays recorded schedules in gameday, and compares elections, failed writes and p99 latency with etcd's.

A value agrees if it lies within the spread of etcd's runs, or within a factor of 1.5 of their mean. gameday's value is
the median of its runs. A recording without faults supplies the time that a write spends in the client and the gateway.
"""

import argparse
import csv
import json
import math
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from load import CLIENT_TIMEOUT_SECONDS, arrivals
from rig.agreement import agrees
from schedules import Fault, Schedule, parse

MEASURES = ("elections", "failed", "p99_ms")
SEEDS = range(1, 22)
# The share of writes that must succeed within a second.
OBJECTIVE = 0.99
# The recordings without faults, by the number of members.
BASELINES = {3: "no-faults-3.json", 5: "no-faults-5.json"}
# What a write takes in the simulated store without faults.
STORE_MS = 1.0

Run = dict[str, Any]


def fault_entry(fault: Fault) -> str:
    both_ways = str(fault.direction == "both").lower()
    what = {
        "loss": f'Loss(share: "{fault.loss:.0%}", both_ways: {both_ways})',
        "delay": f'Latency(delay: "{fault.delay_ms}ms", both_ways: {both_ways})',
        "cut": "Partition" if fault.direction == "both" else "Partition(one_way: true)",
        "pause": "Pause",
        "kill": "Crash",
    }[fault.kind]
    everyone = '(component: "kv")'
    victims = everyone if fault.target == "all" else f'(component: "kv", member: {fault.target.title()})'
    senders, target = (victims, everyone) if fault.direction == "from" else (everyone, victims)
    source = "" if fault.kind in ("pause", "kill") else f"from: {senders},"
    return f'(what: {what}, {source} target: {target}, when: At("{fault.start_seconds}s"), lasts: "{fault.seconds}s")'


def overhead(baseline: list[Run]) -> str:
    """A log-normal distribution with the median and the p99 of the runs without faults."""
    median, p99 = (statistics.mean(run[key] for run in baseline) - STORE_MS for key in ("p50_ms", "p99_ms"))
    variance = (math.log(p99 / median) / statistics.NormalDist().inv_cdf(0.99)) ** 2
    return f'LogNormal(mean: "{median * math.exp(variance / 2):.3f}ms", cv: {math.sqrt(math.expm1(variance)):.3f})'


def scenario(schedule: Schedule, baseline: list[Run]) -> str:
    return f"""Scenario(
    name: "{schedule.name}", duration: "{schedule.seconds + CLIENT_TIMEOUT_SECONDS + 1}s", warm_up: "0s",
    components: {{ "kv": Store(
        group: (members: {schedule.members}, raft: (wait_on_new_term: true)), balancing: RoundRobin, check: true,
    ) }},
    services: {{ "app": (workers: None, endpoints: {{
        "put": [Sleep({overhead(baseline)}), Use(of: "kv", to: "put")],
    }}) }},
    workloads: {{ "users": (to: "app/put", keys: Uniform(keys: 100000), arrivals: Times(file: "writes.csv")) }},
    faults: [{", ".join(map(fault_entry, schedule.faults))}],
    expect: [(slo: "users", good: "{OBJECTIVE:.0%}", within: "1s")],
)"""


def simulate(gameday: Path, file: Path, seed: int) -> Run:
    out = file.with_name(f"{file.stem}-{seed}")
    command = [str(gameday), "run", str(file), "--seed", str(seed), "--reps", "1", "--no-report", "--out", str(out)]
    process = subprocess.run(command, capture_output=True, text=True, check=False)
    if not (out / "summary.csv").exists():
        sys.exit(f"{file.name}, seed {seed}: {process.stderr}")

    with (out / "summary.csv").open() as summary:
        values = {f"{row['subject']}.{row['metric']}": row["value"] for row in csv.DictReader(summary)}
    if float(values["kv.violations"]) > 0:
        sys.exit(f"{file.name}, seed {seed}: a safety check failed")
    metrics = ("kv.leader_changes", "users.failed", "users.latency.p99")
    return {measure: float(values[metric]) for measure, metric in zip(MEASURES, metrics, strict=True)}


def compare(gameday: Path, recording: Path) -> tuple[bool, bool]:
    """Prints a row of the table. Returns whether all values agree, and whether gameday passes falsely."""
    recorded = json.loads(recording.read_text())
    schedule = parse(json.dumps(recorded["schedule"]))
    baseline = json.loads(recording.with_name(BASELINES[schedule.members]).read_text())["runs"]
    has_missed = all(run["within_1s"] < OBJECTIVE * run["writes"] for run in recorded["runs"])

    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(2) as pool:
        file = Path(folder, f"{schedule.name}.ron")
        file.write_text(scenario(schedule, baseline))
        Path(folder, "writes.csv").write_text("t_s\n" + "".join(f"{time:.6f}\n" for time in arrivals(schedule)))
        runs = list(pool.map(lambda seed: simulate(gameday, file, seed), SEEDS))
        test = [str(gameday), "test", str(file)]
        is_false_pass = has_missed and subprocess.run(test, capture_output=True, cwd=folder, check=False).returncode == 0

    cells = [schedule.name + (" FALSE PASS" if is_false_pass else "")]
    all_agree = True
    for measure in MEASURES:
        measured = sorted(run[measure] for run in recorded["runs"])
        simulated = statistics.median(run[measure] for run in runs)
        is_close = agrees(simulated, measured)
        all_agree &= is_close
        cells += [", ".join(f"{value:.0f}" for value in measured), f"{simulated:.0f}" + ("" if is_close else " MISS")]
    print(" | ".join(cells), flush=True)
    return all_agree, is_false_pass


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gameday", type=Path)
    parser.add_argument("folder", type=Path, help="the recordings, including those without faults")
    parser.add_argument("--at-least", type=int, default=25, help="schedules that must agree (default: 25)")
    options = parser.parse_args()

    recordings = sorted(path for path in options.folder.glob("*.json") if path.name not in BASELINES.values())
    print(" | ".join(["schedule", *(f"{measure}: etcd | gameday" for measure in MEASURES)]))
    results = [compare(options.gameday.resolve(), path) for path in recordings]

    agreeing = sum(all_agree for all_agree, _ in results)
    false_passes = sum(is_false_pass for _, is_false_pass in results)
    print(f"{agreeing} of {len(results)} schedules agree, with {false_passes} false passes")
    return int(agreeing < options.at_least or false_passes > 0)


if __name__ == "__main__":
    sys.exit(main())
