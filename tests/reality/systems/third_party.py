"""Predicts the verdicts, ranges and capacity of a third-party system, and scores them against its measurements."""

import json
import statistics
import subprocess
import tempfile
from pathlib import Path
from typing import Any

Json = dict[str, Any]

CAPACITY_SECONDS = 15
# A period is short, so its range needs several seeds to cover chance.
REPLICATIONS_MIN = 10
# The key of each metric in a measurement, its key in `ranges`, and the factor from the one to the other.
METRICS = [
    ("error_share", "error_rate", 100),
    ("p50_ms", "latency.p50", 1),
    ("p99_ms", "latency.p99", 1),
]
# With more errors than this, the latency describes only the requests that were lucky.
LATENCY_ERRORS_MAX = 0.1


def ask(gameday: str, *arguments: str | Path, cwd: Path | None = None) -> Json:
    result = subprocess.run(
        [gameday, *arguments, "--format=json"],
        cwd=cwd,
        capture_output=True,
        text=True,
        check=False,
    )
    reply: Json = (
        json.loads(result.stdout)
        if result.stdout
        else {"error": result.stderr.strip().splitlines()[0]}
    )
    return reply


def predict_period(
    gameday: str, scenario: Path, options: list[str], period: Json
) -> Json:
    overrides = [
        f"workloads.customers.rate={period['rate']}/s",
        f"duration={period['seconds']}s",
        *period["set"],
    ]
    options = [
        *options,
        *(f"--set={override}" for override in overrides),
        f"--out={scenario.parent / 'run'}",
        "--no-report",
    ]
    run = ask(gameday, "run", scenario, *options, "--reps=auto")
    if "error" in run:
        return run
    if run["replications"] < REPLICATIONS_MIN:
        run = ask(gameday, "run", scenario, *options, f"--reps={REPLICATIONS_MIN}")
    requests = run["workloads"]["customers"]
    estimate = {"error_rate": 100 * (1 - requests["ok_share"])}
    estimate |= {
        f"latency.{name}": requests[f"{name}_ms"]
        for name in ("p50", "p99")
        if requests.get(f"{name}_ms")
    }
    ranges = {
        name: [round(end, 1) for end in ends]
        for name, ends in run.get("ranges", {}).items()
    }
    estimate = {name: round(value, 1) for name, value in estimate.items()}
    return {"verdict": run["verdict"], "estimate": estimate, "ranges": ranges}


def prediction(gameday: str, folder: Path, spec: Json, recordings: list[str]) -> Json:
    """Only the SLO and the clients' timeout are added to the imported scenario."""
    slo = spec["slo"]
    options = [
        f'--set=expect=[(slo: "customers", good: "{slo["good"]:.0%}", within: "{slo["within_ms"]}ms")]',
        f'--set=workloads.customers.policies=[Timeout("{spec["timeout"]}s")]',
    ]
    with tempfile.TemporaryDirectory() as directory:
        scenario = Path(directory) / "x.ron"
        imported = ask(
            gameday,
            "import",
            *spec["configuration"],
            *recordings,
            "--out",
            scenario,
            cwd=folder,
        )
        if "error" in imported:
            return imported
        short = [
            f"--set=duration={CAPACITY_SECONDS}s",
            f"--out={scenario.parent / 'capacity'}",
        ]
        found = ask(gameday, "capacity", scenario, *options, *short)
        capacity = {
            key: found.get(key)
            for key in ("max_rate", "max_rate_low", "max_rate_high", "bottleneck")
        }
        periods = {
            period["name"]: predict_period(gameday, scenario, options, period)
            for period in spec["periods"][1:]
        }
        return {
            "calibration": imported["calibration"]["verdict"],
            "capacity": capacity,
            "periods": periods,
        }


def spread(values: list[float], digits: int = 0) -> str:
    low, middle, high = (
        f"{value:,.{digits}f}"
        for value in (min(values), statistics.median(values), max(values))
    )
    return middle if low == high else f"{middle} ({low} to {high})"


def marked(text: str, is_met: bool) -> str:
    return text if is_met else f"**{text} (miss)**"


def period_row(
    spec: Json, runs: list[Json], predicted: Json, tally: dict[str, list[bool]]
) -> list[str]:
    passes = sum(run["good_share"] >= spec["slo"]["good"] for run in runs)
    verdict = predicted.get("verdict", "error")
    is_right = verdict != ("pass" if 2 * passes < len(runs) else "fail")
    tally["decided"].append(verdict in ("pass", "fail"))
    cells = [f"{passes} of {len(runs)}", marked(verdict, is_right)]
    is_lucky = (
        statistics.median(run["error_share"] or 0 for run in runs) > LATENCY_ERRORS_MAX
    )
    for key, name, factor in METRICS:
        values = [factor * run[key] for run in runs if run[key] is not None]
        if not values or (is_lucky and key != "error_share"):
            cells.append("")
            continue
        low, high = predicted.get("ranges", {}).get(name, (None, None))
        is_inside = (
            low is not None and low <= round(statistics.median(values), 1) <= high
        )
        # A range that only says that nothing fails at a load that the system can serve is no prediction.
        if high != 0 or not is_inside:
            tally["contained"].append(is_inside)
        cells.append(
            f"{spread(values)}; {marked('none' if low is None else f'{low:,.0f} to {high:,.0f}', is_inside)}"
        )
    return cells


def capacity_row(measured: Json, predicted: Json, tally: dict[str, list[bool]]) -> str:
    calm, rates = measured["calm"], measured["capacity"]["runs"]
    cores = sum(
        used for name, used in calm["cores"].items() if name != "load generator"
    )
    estimate, low, high = (
        predicted.get(key) for key in ("max_rate", "max_rate_low", "max_rate_high")
    )
    is_inside = None not in (low, high) and (low or 0) <= statistics.median(rates) <= (
        high or 0
    )
    tally["contained"].append(is_inside)
    text = marked(
        f"{estimate:.1f} ({low or 0:.1f} to {high or float('inf'):.1f})"
        if estimate
        else "none",
        is_inside,
    )
    return f"Capacity in req/s: measured {spread(rates, 1)}, predicted {text}, utilisation law {calm['rate'] / cores:.1f}."


def section(spec: Json, measured: Json, predictions: dict[str, Json]) -> list[str]:
    """One table for each prediction. A cell has the measured median and spread, and then the predicted range."""
    parts = []
    for source, predicted in predictions.items():
        tally: dict[str, list[bool]] = {"decided": [], "contained": []}
        rows = [
            [
                "Period",
                "Runs that met the SLO",
                "Verdict",
                "Errors (%)",
                "p50 (ms)",
                "p99 (ms)",
            ],
            ["---"] * 6,
        ]
        for period in spec["periods"][1:]:
            name = period["name"]
            cells = period_row(
                spec,
                measured[name]["runs"],
                predicted.get("periods", {}).get(name, {}),
                tally,
            )
            rows.append([f"{name}, {period['rate']} req/s", *cells])
        capacity = capacity_row(measured, predicted.get("capacity", {}), tally)
        decided, contained = (
            f"{sum(tally[key])} of {len(tally[key])}"
            for key in ("decided", "contained")
        )
        verdict = predicted.get("calibration", "an error")
        parts.append(
            f"{source.capitalize()} ({verdict}): {decided} checks decided, {contained} ranges met."
        )
        parts += ["\n".join(f"| {' | '.join(row)} |" for row in rows), capacity]
    return parts
