"""Measures the time, memory and instructions of whole processes."""

import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

Command = Sequence[str | Path]

# A failed check, or a finding of `search`, is a result like any other.
RESULT_CODES = (0, 4, 99)


class Usage(NamedTuple):
    seconds: float
    cpu_seconds: float
    megabytes: float

    def __str__(self) -> str:
        return f"{self.seconds:.3g} s, {self.megabytes:.0f} MB"


def wait(process: "subprocess.Popen[str]", start: float) -> Usage:
    """Waits for a process that began at `start`, by `time.perf_counter`."""
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    megabytes = usage.ru_maxrss * (1 if sys.platform == "darwin" else 1_024) / 1e6
    return Usage(time.perf_counter() - start, usage.ru_utime + usage.ru_stime, megabytes)


def run(command: Command) -> tuple[Usage, str]:
    """Runs a command in an empty directory, and returns its usage and everything that it printed."""
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as output:
        start = time.perf_counter()
        silence = subprocess.DEVNULL
        process = subprocess.Popen(command, cwd=directory, stdin=silence, stdout=output, stderr=output, text=True)
        usage = wait(process, start)
        output.seek(0)
        printed = output.read()
    if process.returncode not in RESULT_CODES:
        sys.exit(f"{' '.join(map(str, command))} exited with {process.returncode}:\n{printed[-2000:]}")
    return usage, printed


def side_by_side(commands: Sequence[Command], rounds: int) -> list[Usage]:
    """Runs the commands in turn, and returns the median times and the highest peak memory of each."""
    return medians([[run(command)[0] for command in commands] for _ in range(rounds)])


def medians(usages: Sequence[Sequence[Usage]]) -> list[Usage]:
    """The median times and the highest peak memory in each column of `usages`, which has a row for each round."""
    return [
        Usage(
            statistics.median(one.seconds for one in runs),
            statistics.median(one.cpu_seconds for one in runs),
            max(one.megabytes for one in runs),
        )
        for runs in zip(*usages, strict=True)
    ]


def instructions(command: Command) -> int:
    _, printed = run(["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null", *command])
    found = re.search(r"refs: +([\d,]+)", printed)
    if not found:
        sys.exit(f"Valgrind printed no count:\n{printed}")
    return int(found[1].replace(",", ""))
