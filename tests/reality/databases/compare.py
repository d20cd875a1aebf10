"""Replays recorded schedules in gameday, and compares failovers, time without writes and lost writes.

Values agree as they do for etcd. gameday's value is the median of its runs, and each value is the sum over both clients.
"""

import argparse
import csv
import json
import statistics
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

from replay import CLIENTS, scenario
from rig.agreement import agrees
from schedules import Schedule, parse

MEASURES = ("failovers", "seconds_without_writes", "lost")
SEEDS = range(1, 12)
# A shorter time between two acknowledgements is no gap.
GAP_SECONDS = 1

Run = dict[str, Any]


def seconds_without_writes(rows: list[dict[str, str]], client: str, schedule: Schedule) -> float:
    own = [row for row in rows if row["workload"] == client and float(row["t_s"]) < schedule.seconds]
    acknowledged = [float(row["t_s"]) for row in own if float(row["ok"]) > 0]
    gaps = [later - earlier for earlier, later in pairwise([0, *acknowledged, schedule.seconds])]
    return sum(gap for gap in gaps if gap > GAP_SECONDS)


def simulate(gameday: Path, file: Path, schedule: Schedule, seed: int) -> Run:
    out = file.with_name(f"{file.stem}-{seed}")
    command = [str(gameday), "run", str(file), "--seed", str(seed), "--reps", "1", "--no-report", "--out", str(out)]
    process = subprocess.run(command, capture_output=True, text=True, check=False)
    if not (out / "summary.csv").exists():
        sys.exit(f"{file.name}, seed {seed}: {process.stderr}")

    with (out / "summary.csv").open() as summary, (out / "series/traffic-by-workload.csv").open() as series:
        values = {f"{row['subject']}.{row['metric']}": row["value"] for row in csv.DictReader(summary)}
        rows = list(csv.DictReader(series))
    return {
        "failovers": float(values["data.failovers"]),
        "seconds_without_writes": sum(seconds_without_writes(rows, client, schedule) for client in CLIENTS),
        "lost": float(values["data.lost"]),
    }


def measured(run: Run, measure: str) -> float:
    return run[measure] if measure in run else sum(client[measure] for client in run["clients"].values())


def passes(gameday: Path, file: Path) -> bool:
    """Whether `gameday run` passes the check on lost writes, whatever else fails."""
    command = [str(gameday), "run", str(file), "--no-report", "--format", "json"]
    process = subprocess.run(command, capture_output=True, cwd=file.parent, check=False)
    return json.loads(process.stdout)["checks"][0]["verdict"] == "pass"


def compare(gameday: Path, recording: Path) -> tuple[bool, bool]:
    """Prints a row of the table. Returns whether all values agree, and whether gameday passes falsely."""
    recorded = json.loads(recording.read_text())
    schedule = parse(json.dumps(recorded["schedule"]))
    has_lost = all(measured(run, "lost") > 0 for run in recorded["runs"])

    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(2) as pool:
        file = Path(folder, f"{schedule.name}.ron")
        file.write_text(scenario(schedule))
        runs = list(pool.map(lambda seed: simulate(gameday, file, schedule, seed), SEEDS))
        is_false_pass = has_lost and passes(gameday, file)

    cells = [schedule.name + (" FALSE PASS" if is_false_pass else "")]
    all_agree = True
    for measure in MEASURES:
        real = sorted(measured(run, measure) for run in recorded["runs"])
        simulated = statistics.median(run[measure] for run in runs)
        is_close = agrees(simulated, real)
        all_agree &= is_close
        cells += [", ".join(f"{value:.3g}" for value in real), f"{simulated:.3g}" + ("" if is_close else " MISS")]
    print(" | ".join(cells), flush=True)
    return all_agree, is_false_pass


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gameday", type=Path)
    parser.add_argument("folder", type=Path, help="the recordings")
    parser.add_argument("--at-least", type=int, default=24, help="schedules that must agree (default: 24)")
    options = parser.parse_args()

    print(" | ".join(["schedule", *(f"{measure}: real | gameday" for measure in MEASURES)]))
    results = [compare(options.gameday.resolve(), path) for path in sorted(options.folder.glob("*.json"))]

    agreeing = sum(all_agree for all_agree, _ in results)
    false_passes = sum(is_false_pass for _, is_false_pass in results)
    print(f"{agreeing} of {len(results)} schedules agree, with {false_passes} false passes")
    return int(agreeing < options.at_least or false_passes > 0)


if __name__ == "__main__":
    sys.exit(main())
