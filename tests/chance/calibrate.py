"""Measures how often `run` and `test` pass systems whose true harm is known, and prints a Markdown table.

    python3 tests/chance/calibrate.py GAMEDAY FIRST..END

The true harm of a system is its mean over 400 replications with a seed of their own. A strict SLO allows half of that
harm, so it must not pass. A loose one allows 2.5 times that harm, so it should pass if the system always recovers.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import families

TRUTH_SEED = 1_000_000
# A system with less harm than this percentage has no SLO to test.
HARM_MIN = 0.1
LIMITS = {"Half the true harm": 0.5, "2.5 times the harm": 2.5}
COMMANDS = ["test", "run", "test --cap 8", "run --cap 8"]


def judge(binary, scenario, seed, command):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "s.ron").write_text(scenario.replace("Scenario(", f"Scenario(seed: {seed}, ", 1))
        options = ["--format", "json", "--progress", "none", "--threads", "1"]
        if command.startswith("run"):
            options.append("--no-report")
        done = subprocess.run(
            [binary, *command.split(), "s.ron", *options], cwd=folder, capture_output=True, text=True, check=False
        )
    if not done.stdout:
        raise RuntimeError(done.stderr)
    return json.loads(done.stdout)


def trials(binary, number):
    """Returns the limit, the command and whether it passed, for each trial of one system."""
    system = families.make(number)
    truth = judge(binary, families.text(number), TRUTH_SEED, "run --reps 400")
    value = truth["checks"][0]["value"]
    is_metric = isinstance(system["within"], tuple)
    harm = value if is_metric else 100 - value
    recovers = all(condition["verdict"] != "fail" for condition in truth["conditions"])

    found = []
    for limit, factor in LIMITS.items():
        is_possible = factor * harm < 90 or is_metric and system["within"][1] != "%"
        if harm < HARM_MIN or not is_possible or factor > 1 and not recovers:
            continue
        for index, command in enumerate(COMMANDS):
            # A strict SLO fails early, so more seeds cost little.
            for trial in range(3 if factor < 1 else 1):
                seed = 100 * number + 10 * index + trial
                verdict = judge(binary, families.text(number, factor * harm), seed, command)["verdict"]
                found.append((limit, command, verdict == "pass"))
                if (verdict == "pass") != (factor > 1) and "--cap" not in command:
                    print(f"{system['family']} {number}, seed {seed}: {limit}, {command}: {verdict}", file=sys.stderr)
    return found


def main():
    binary = os.path.abspath(sys.argv[1])
    first, end = map(int, sys.argv[2].split(".."))

    passes = defaultdict(list)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for found in pool.map(lambda number: trials(binary, number), range(first, end)):
            for limit, command, has_passed in found:
                passes[limit, command].append(has_passed)

    print("| SLO | " + " | ".join(f"`{command}` passes" for command in COMMANDS) + " |")
    print("|---" * (len(COMMANDS) + 1) + "|")
    for limit in LIMITS:
        cells = [f"{sum(passes[limit, command])} of {len(passes[limit, command])}" for command in COMMANDS]
        print(f"| {limit} | " + " | ".join(cells) + " |")


if __name__ == "__main__":
    main()
