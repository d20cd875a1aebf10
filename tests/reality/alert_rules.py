"""Runs a rule file on six incidents, and checks that promtool fires the same alerts on the exported series.

    python3 tests/reality/alert_rules.py target/release/gameday RULES.yaml [--mixin]

The file may be a PrometheusRule object. With --mixin, it must hold the rules of the Kubernetes mixin, such as
manifests/kubernetesControlPlane-prometheusRule.yaml of kube-prometheus, and the alerts must be those of cases.json.
"""

import csv
import json
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import yaml

FILES = Path(__file__).resolve().parent.parent / "support/fixtures/series"
EPOCH = 946_684_800
SCRAPE_S = 15
DURATION_S = 34 * 60


def input_series(export: Path) -> list[dict[str, str]]:
    """The scraped series in promtool's notation, one value per second, with a staleness marker in each gap.

    Samples are a second early, so that the closed windows of Prometheus 2 hold the same samples as those of version 3.
    """
    samples: dict[str, dict[int, str]] = {}
    for line in export.read_text().splitlines():
        if not line.startswith(("#", "gameday_")):
            series, value, time = line.rsplit(" ", 2)
            samples.setdefault(series, {})[round(float(time)) - EPOCH] = f"{float(value):f}"
    times = range(SCRAPE_S, DURATION_S + 1, SCRAPE_S)
    return [
        {"series": series, "values": " ".join(f"_x{SCRAPE_S - 1} {values.get(time, 'stale')}" for time in times)}
        for series, values in samples.items()
    ]


def promtool_disagreement(folder: Path, alerts: list[dict[str, str]], names: set[str]) -> str:
    """Compares the number of firing instances of each alert in `names` once a minute."""
    tests = []
    for time in range(60, DURATION_S + 1, 60):
        firing = Counter(
            alert["alert"] for alert in alerts if float(alert["firing_s"]) <= time < float(alert["ended_s"] or "inf")
        )
        tests.append(
            {
                "expr": f'count by (alertname) (ALERTS{{alertstate="firing", alertname=~"{"|".join(sorted(names))}"}})',
                "eval_time": f"{time}s",
                "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": n} for name, n in firing.items()],
            }
        )
    test = {"interval": "1s", "input_series": input_series(folder / "out/openmetrics.txt"), "promql_expr_test": tests}
    suite = {"rule_files": ["rules.yaml"], "evaluation_interval": f"{SCRAPE_S}s", "tests": [test]}
    (folder / "test.yaml").write_text(json.dumps(suite))
    command = ["promtool", "test", "rules", "test.yaml"]
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    return (result.stdout + result.stderr) if result.returncode else ""


def main() -> int:
    gameday, document = Path(sys.argv[1]).resolve(), yaml.safe_load(Path(sys.argv[2]).read_text())
    rules = document.get("spec", document)
    # A rule on the absence of a job that is not simulated fires in promtool, and gameday reports it as not evaluable.
    alerting = [rule for group in rules["groups"] for rule in group["rules"] if "alert" in rule]
    names = {rule["alert"] for rule in alerting} - {rule["alert"] for rule in alerting if "absent(" in rule["expr"]}
    failed = False
    for name, case in json.loads((FILES / "cases.json").read_text()).items():
        with tempfile.TemporaryDirectory() as temporary:
            folder = Path(temporary)
            (folder / "rules.yaml").write_text(yaml.safe_dump(rules))
            overrides = [word for override in case["set"] for word in ("--set", override)]
            options = ["--rules", "rules.yaml", "--export", "openmetrics", "--out", "out", "--quiet", *overrides]
            command = [str(gameday), "run", str(FILES / "cluster.ron"), *options]
            subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=True)
            table = folder / "out/alerts.csv"
            rows = list(csv.DictReader(table.read_text().splitlines())) if table.exists() else []
            fired = sorted({row["alert"] for row in rows if row["firing_s"]})
            compared = [row for row in rows if row["firing_s"] and row["alert"] in names]
            disagreement = promtool_disagreement(folder, compared, names)
        print(f"{name}: {', '.join(fired) or 'no alert'}; promtool {'disagrees' if disagreement else 'agrees'}")
        print(disagreement[:2000], end="")
        is_unexpected = "--mixin" in sys.argv and fired != case["mixin"]
        if is_unexpected:
            print(f"  expected {', '.join(case['mixin']) or 'no alert'}")
        failed |= is_unexpected or bool(disagreement)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
