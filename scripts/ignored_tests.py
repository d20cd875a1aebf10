#!/usr/bin/env python3
"""Runs tests that `cargo test` ignores: those that need another program, and the selected long ones.

GAMEDAY_FULL=reviews selects a whole long suite, and GAMEDAY_SAMPLE=7 one part of each. CONTRIBUTING.md lists them.
"""

import os
import re
import subprocess
import sys
import zlib
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# The whole workspace is named, so that this shares the build of the README's command.
CARGO_TEST = ["cargo", "test", "--release", "--workspace", "--no-fail-fast", "--test=system", "--test=integration", "--"]


def parts_by_suite() -> dict[str, int]:
    lines = (ROOT / "tests/suites.txt").read_text().splitlines()
    return {name: int(parts) for name, parts in (line.split() for line in lines if not line.startswith("#"))}


def ignored_tests() -> list[tuple[str, str]]:
    """The name of each test that states a reason for being ignored, and that reason."""
    # With --bench, the harness runs no test, and prints each one's reason.
    listing = subprocess.run([*CARGO_TEST, "--bench"], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout
    return re.findall(r"^test (\S+) \.\.\. ignored, (.+)$", listing, re.MULTILINE)


def is_selected(test: str, reason: str, parts: dict[str, int]) -> bool:
    if not reason.startswith("long suite: "):
        # Any other test needs a file from an earlier step, or is only for people.
        return reason.startswith("needs ") and not reason.startswith("needs the path")

    suite = reason.removeprefix("long suite: ")
    if {"all", suite} & set(os.environ.get("GAMEDAY_FULL", "").split(",")):
        return True
    sample = os.environ.get("GAMEDAY_SAMPLE")
    return sample is not None and zlib.crc32(test.encode()) % parts[suite] == int(sample) % parts[suite]


def main() -> int:
    parts = parts_by_suite()
    for name in os.environ.get("GAMEDAY_FULL", "").split(","):
        if name not in {"", "all", *parts}:
            sys.exit(f"GAMEDAY_FULL takes `all`, or a list of: {', '.join(parts)}")

    selected = [test for test, reason in ignored_tests() if is_selected(test, reason, parts)]
    if not selected:
        sys.exit("the test harness listed no test to run")
    return subprocess.run([*CARGO_TEST, "--ignored", "--exact", *selected], cwd=ROOT, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
