"""Imports a system's calm recordings with no hand edits, and simulates each of its periods."""

import csv
import json
import re
import subprocess
import tempfile
from pathlib import Path

import third_party

REPLICATIONS = 10
MAIN = "all recordings"


def call(*command, cwd=None):
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    if result.returncode:
        raise SystemExit(f"{' '.join(map(str, command))} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def simulate(gameday, scenario, seconds, overrides=(), replications=REPLICATIONS):
    options = [f"--out={scenario.parent / 'results'}", f"--duration={seconds}s", f"--reps={replications}"]
    options += [f"--set={override}" for override in overrides]
    return json.loads(call(gameday, "run", scenario, "-q", "--no-fail", "--format=json", *options))


def workload_name(run):
    if len(run["workloads"]) > 1 and "customers" not in run["workloads"]:
        raise SystemExit(f"the scenario must have one workload, but has {', '.join(run['workloads'])}")
    return "customers" if "customers" in run["workloads"] else next(iter(run["workloads"]))


def service_of(subject, results):
    """A queue stands for its consumer, and another component, such as a pool, for the services that use it."""
    scenario = (results / "scenario.ron").read_text()
    if queue := re.search(rf'"{re.escape(subject)}": (?:Queue|Stream)\(\s*to: "([^"/]+)', scenario):
        return queue[1]
    uses = results / "component_uses.csv"
    rows = csv.DictReader(uses.read_text().splitlines()) if uses.exists() else []
    return ", ".join(row["service"] for row in rows if row["component"] == subject) or subject


def bottleneck(run, results):
    worst = (run.get("troubles") or [{}])[0]
    if chain := (worst.get("why") or {}).get("chain"):
        cause = chain[-1]
        service = cause["at"] if cause["at"] in run["services"] else service_of(cause["at"], results)
        return {"service": service, "reason": cause["claim"]}
    busiest = max(run["services"], key=lambda name: run["services"][name].get("utilisation") or 0)
    return {"service": busiest, "reason": "no incident; it has the highest utilisation"}


def summary(run, workload, seconds):
    def rounded(metrics, *keys):
        return {key: round(metrics[key], 1) for key in keys if metrics.get(key) is not None}

    requests, simulated = run["workloads"][workload], REPLICATIONS * seconds
    result = {"goodput": round(requests["ok"] / simulated, 2), "error_share": round(1 - requests["ok_share"], 4)}
    result |= rounded(requests, "p50_ms", "p99_ms")
    queues = [metrics for metrics in run.get("components", {}).values() if "published" in metrics]
    if queues:
        queue = max(queues, key=lambda metrics: metrics["published"])
        result["queue"] = {"throughput": round(queue["delivered"] / simulated, 2)}
        result["queue"] |= rounded(queue, "delay_mean_ms", "delay_p99_ms")
    return result


def prediction(gameday, folder, spec, recordings):
    with tempfile.TemporaryDirectory() as directory:
        scenario, result = Path(directory) / "x.ron", {"periods": {}}
        call(gameday, "import", *spec.get("configuration", []), *recordings, "--out", scenario, cwd=folder)
        workload = workload_name(simulate(gameday, scenario, 10, replications=1))
        for period in spec["periods"]:
            overrides = [f"workloads.{workload}.rate={period['rate']}/s", *period.get("set", [])]
            run = simulate(gameday, scenario, period["seconds"], overrides)
            result["periods"][period["name"]] = summary(run, workload, period["seconds"])
            if period["name"] == spec.get("bottleneck_period", "overload"):
                result["bottleneck"] = bottleneck(run, scenario.parent / "results")
        return result


def write(gameday, folder, is_first):
    path = folder / ("first-try.json" if is_first else "predicted.json")
    if is_first and path.exists():
        raise SystemExit(f"{path} exists, and a first try cannot be repeated")
    gameday = Path(gameday).resolve() if Path(gameday).is_file() else gameday
    spec = json.loads((folder / "system.json").read_text())
    variants = {MAIN: spec["recordings"]} | spec.get("variants", {})
    predict = third_party.prediction if spec.get("third_party") else prediction
    predictions = {name: predict(gameday, folder, spec, files) for name, files in variants.items()}
    path.write_text(json.dumps(predictions, indent=2) + "\n")
    print(f"Wrote {path}")
