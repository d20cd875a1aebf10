"""Checks that gameday and the single-purpose loop agree on the shop, and compares their instructions per request."""

import argparse
import csv
import math
import re
import subprocess
import sys
import tempfile
from pathlib import Path

SHOP = Path(__file__).resolve().parents[2] / "scripts/benchmark/shop.ron"
COUNTED_MINUTES = (2, 4)
# Allows for floating-point rounding, but not for one request or one nanosecond.
TOLERANCE = 1e-9


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    process = subprocess.run(command, capture_output=True, text=True, check=False)
    if process.returncode != 0:
        sys.exit(f"{command[0]} failed:\n{process.stdout}{process.stderr}")
    return process


def instructions(*command: str | Path) -> int:
    printed = run("valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null", *command).stderr
    found = re.search(r"refs: +([\d,]+)", printed)
    if not found:
        sys.exit(f"Valgrind printed no count:\n{printed}")
    return int(found[1].replace(",", ""))


def write_scenario(folder: Path, minutes: int) -> Path:
    scenario = folder / "shop.ron"
    settings = f'duration: "{minutes}min", sample_every: "2s"'
    # The loop leaves out replication, so the followers must use no CPU.
    text = SHOP.read_text().replace("Database()", 'Database(replication: Leader(apply: "0s"))')
    scenario.write_text(re.sub(r'duration: "\w+"', settings, text, count=1))
    return scenario


def gameday_metrics(gameday: Path, scenario: Path) -> dict[str, float]:
    results = scenario.parent / "results"
    run(gameday, "run", scenario, "--reps", "1", "--no-report", "--no-fail", "--out", results)

    summary = csv.DictReader((results / "summary.csv").read_text().splitlines())
    metrics = {f"{row['subject']}.{row['metric']}": row["value"] for row in summary}
    for series in ("latency", "service_latency", "utilisation"):
        header, *rows = csv.reader((results / f"series/{series}.csv").read_text().splitlines())
        for time, subject, *values in rows:
            for column, value in zip(header[2:], values, strict=True):
                metrics[f"{subject}.{column}@{time}"] = value
    return {name: float(value) for name, value in metrics.items() if value}


def check_agreement(gameday: Path, loop: Path, folder: Path, minutes: int) -> tuple[float, float]:
    """Exits unless gameday confirms every measurement of the loop. Returns the loop's requests and events."""
    expected = gameday_metrics(gameday, write_scenario(folder, minutes))
    lines = run(loop, str(minutes), "--metrics").stdout.splitlines()
    actual = {name: float(value) for name, value in map(str.split, lines)}
    counts = actual.pop("requests"), actual.pop("events")

    differences = [
        f"{name}: the loop has {value}, gameday {expected.get(name)}"
        for name, value in actual.items()
        if not math.isclose(value, expected.get(name, math.nan), rel_tol=0, abs_tol=TOLERANCE)
    ]
    if differences:
        print(*differences[:20], sep="\n", file=sys.stderr)
        sys.exit(f"{minutes} min: {len(differences):,} of {len(actual):,} values differ")

    print(f"{minutes} min: all {len(actual):,} values agree")
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gameday", type=Path, help="a gameday binary")
    parser.add_argument("loop", type=Path, help="the shop binary of this workspace")
    parser.add_argument("--check", type=int, metavar="MINUTES", help="only check agreement, on a run of this length")
    arguments = parser.parse_args()
    gameday = arguments.gameday.resolve()
    loop = arguments.loop.resolve()

    runs = []
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        if arguments.check:
            check_agreement(gameday, loop, folder, arguments.check)
            return

        for minutes in COUNTED_MINUTES:
            counts = check_agreement(gameday, loop, folder, minutes)
            gameday_count = instructions(gameday, "snapshot", write_scenario(folder, minutes), "--update")
            runs.append((*counts, gameday_count, instructions(loop, str(minutes))))

    requests, events, gameday_cost, loop_cost = (long - short for short, long in zip(*runs, strict=True))
    print(f"loop: {loop_cost / requests:,.0f} instructions and {events / requests:.1f} events per request")
    print(f"gameday: {gameday_cost / requests:,.0f} instructions per request")
    print(f"ratio: {gameday_cost / loop_cost:.2f}")


if __name__ == "__main__":
    main()
