"""Measures how often the snapshot of `test` notices an edit to a system, and prints a Markdown table.

    python3 tests/chance/snapshots.py GAMEDAY FIRST..END

The check of each system is so loose that only the snapshot can notice an edit. The true harm of a system is its mean
over 200 replications with a seed of their own.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import families
from calibrate import TRUTH_SEED, judge

HARM = "Four times the mean harm, if at least one replication in five has harm"
HARMLESS = "Renamed or reordered services, or another seed"
LATENCY = "A stored latency moves by 10%, without random faults"
# The numbers that set how much harm there is, but not the latency of an ordinary request.
KNOBS = re.compile(
    r'(?:lasts: "|error_rate: "|bad_keys: "|startup: "|After\("|load_time: "|level: |factor: "600%", mean: ")([\d.]+)'
)


def test(binary, folder, scenario, *options):
    Path(folder, "s.ron").write_text(scenario)
    line = [binary, "test", "s.ron", "--format", "json", "--progress", "none", "--threads", "1", *options]
    done = subprocess.run(line, cwd=folder, capture_output=True, text=True, check=False)
    return json.loads(done.stdout)["tests"][0]


def loose(number):
    is_metric = isinstance(families.make(number)["within"], tuple)
    text = families.text(number, 1e7 if is_metric else 99)
    return text if "allow:" in text else text.replace("expect:", 'allow: [Harm("requests")], expect:')


def seeded(scenario, seed):
    return scenario.replace("Scenario(", f"Scenario(seed: {seed}, ", 1)


def true_harm(binary, number, scenario):
    """The mean harm, or None if the scenario is invalid."""
    try:
        value = judge(binary, scenario, TRUTH_SEED, "run --reps 200")["checks"][0]["value"]
    except (RuntimeError, KeyError):
        return None
    return value if isinstance(families.make(number)["within"], tuple) else 100 - value


def harmful_pair(binary, number, scenario):
    """A milder version of the system, with a quarter of its harm or a little less."""
    harm = true_harm(binary, number, scenario) if KNOBS.search(scenario) else None
    for divisor in (3, 4, 5, 7, 12) if harm else ():
        mild = KNOBS.sub(lambda found, by=divisor: found[0].removesuffix(found[1]) + f"{float(found[1]) / by:.3f}", scenario)
        less = true_harm(binary, number, mild)
        if less and harm >= 4 * less:
            return mild
    return None


def harmless_edits(number, scenario):
    services = families.make(number)["services"]
    first, separator, rest = re.split(r'(?<=\}\),)\s*(?="\w+": \()|($)', services, maxsplit=1)
    renamed = scenario.replace('"api', '"backend').replace('"db', '"store').replace('"web', '"front')
    edits = [seeded(renamed, number), seeded(scenario, number + 1)]
    return edits + ([] if separator == "" else [seeded(scenario.replace(services, rest + first), number)])


def stored(folder, key):
    """The text after `key` in the snapshot."""
    found = re.search(rf"^{re.escape(key)}: (.*)", Path(folder, "snapshots/s.test.snap").read_text(), re.MULTILINE)
    return found and found[1]


def trials(binary, number):
    """Returns the kind of each edit to one system, and the changes that its snapshot reported."""
    scenario = loose(number)
    found = []
    with tempfile.TemporaryDirectory() as folder:
        if test(binary, folder, seeded(scenario, number), "--update")["status"] != "pass":
            return []
        for edit in harmless_edits(number, scenario):
            changes = test(binary, folder, edit)["changes"]
            own = re.compile(r"^(added|removed): .*\b(api|backend|db|store|web|front)\b")
            found.append((HARMLESS, [change for change in changes if not own.search(change)]))

        if "faults:" not in scenario:
            delay = 0.1 * float(stored(folder, "users.latency.p50").split()[0])
            slower = scenario.replace('"get": [', f'"get": [Sleep("{delay:.3f}ms"), ', 1)
            found.append((LATENCY, test(binary, folder, seeded(slower, number))["changes"]))

        if mild := harmful_pair(binary, number, scenario):
            test(binary, folder, seeded(mild, number), "--update")
            counts = re.search(r"in (\d+) of (\d+)", stored(folder, "users.bad_requests") or "in 0 of 1")
            if not counts or 5 * int(counts[1]) >= int(counts[2]):
                found.append((HARM, test(binary, folder, seeded(scenario, number))["changes"]))

    for kind, changes in found:
        if bool(changes) == (kind == HARMLESS):
            print(f"{families.make(number)['family']} {number}: {kind}: {changes}", file=sys.stderr)
    return found


def main():
    binary = os.path.abspath(sys.argv[1])
    first, end = map(int, sys.argv[2].split(".."))

    changed = defaultdict(list)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for found in pool.map(lambda number: trials(binary, number), range(first, end)):
            for kind, changes in found:
                changed[kind].append(bool(changes))

    print("| Edit | The snapshot changes |\n|---|---|")
    for kind in (HARM, HARMLESS, LATENCY):
        print(f"| {kind} | {sum(changed[kind])} of {len(changed[kind])} |")


if __name__ == "__main__":
    main()
