"""Compares how Linux and gameday divide one core between two busy processes with different priorities.

    python3 tests/reality/cpu_shares.py target/release/gameday

Linux gives each nice value a weight. The scenario gives the pods CPU requests in the same ratio.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

# From `sched_prio_to_weight` in the kernel's sched/core.c.
WEIGHTS = {0: 1024, 1: 820, 5: 335, 10: 110}
SECONDS = 10
TOLERANCE = 0.1

SCENARIO = """Scenario(
    name: "CPU shares",
    duration: "10s",
    nodes: {{ "one": (count: 1, cpu: "1", memory: "1GiB") }},
    services: {{
        "high": (workers: 1, pod: (cpu: "{high}m"), endpoints: {{ "spin": [Work("100ms")] }}),
        "low": (workers: 1, pod: (cpu: "{low}m"), endpoints: {{ "spin": [Work("100ms")] }}),
    }},
    workloads: {{ "a": (to: "high/spin", rate: "20/s"), "b": (to: "low/spin", rate: "20/s") }},
)"""


def spin(nice: int, core: int, until: float) -> int:
    """Starts a busy process, and returns its id."""
    child = os.fork()
    if child == 0:
        os.sched_setaffinity(0, {core})
        os.nice(nice)
        while time.monotonic() < until:
            pass
        os._exit(0)
    return child


def real_share(nice: int) -> float:
    """Returns the low-priority process's share of the CPU time of both."""
    core, until = min(os.sched_getaffinity(0)), time.monotonic() + SECONDS
    children = [spin(0, core, until), spin(nice, core, until)]
    high, low = (usage.ru_utime + usage.ru_stime for usage in (os.wait4(child, 0)[2] for child in children))
    return low / (high + low)


def simulated_share(gameday: str, nice: int) -> float:
    """Returns the same for two pods on a node with one core."""
    with tempfile.TemporaryDirectory() as folder:
        scenario = Path(folder, "shares.ron")
        scenario.write_text(SCENARIO.format(high=WEIGHTS[0] // 2, low=WEIGHTS[nice] // 2), encoding="utf-8")
        command = [gameday, "run", str(scenario), "--format", "json", "--out", str(Path(folder, "results"))]
        results = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
    high, low = (float(results["services"][name]["cpu"]) for name in ("high", "low"))
    return low / (high + low)


def main() -> int:
    """Prints both shares for each nice value, and fails if they differ by more than the tolerance."""
    agrees = True
    for nice in (1, 5, 10):
        real, simulated = real_share(nice), simulated_share(sys.argv[1], nice)
        print(f"nice {nice}: real {real:.1%}, simulated {simulated:.1%}")
        agrees &= abs(simulated / real - 1) <= TOLERANCE
    return 0 if agrees else 1


if __name__ == "__main__":
    sys.exit(main())
