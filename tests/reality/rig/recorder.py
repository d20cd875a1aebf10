"""The command line that runs schedules, and writes FOLDER/NAME.json for each."""

import argparse
import json
import math
import platform
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from rig.isolation import run_isolated
from rig.network import CONGESTION_CONTROL


@dataclass(frozen=True)
class Rig:
    description: str
    # The script that carries out one run.
    script: Path
    # The time allowed for starting the servers and for the last writes.
    margin_seconds: float
    # How an argument names a schedule, and the function that reads it. A schedule has a `name` and `seconds`.
    metavar: str
    read_schedule: Callable[[str], Any]
    # Each program that must be on the PATH, with the position of the version among the words of `--version`.
    programs: dict[str, int]


def read_options(rig: Rig) -> argparse.Namespace:
    def read_schedule(source: str) -> Any:
        try:
            return rig.read_schedule(source)
        except (OSError, KeyError, TypeError, ValueError) as error:
            raise argparse.ArgumentTypeError(f"{source}: {error!r}") from error

    parser = argparse.ArgumentParser(description=rig.description)
    parser.add_argument("folder", type=Path)
    parser.add_argument("schedules", nargs="+", type=read_schedule, metavar=rig.metavar)
    parser.add_argument("--runs", type=int, default=3, help="runs of each schedule (default: 3)")
    parser.add_argument("--jobs", type=int, default=1, help="runs at the same time (default: 1)")
    parser.add_argument("--stagger", type=float, default=0, help="least seconds between two starts (default: 0)")
    options = parser.parse_args()

    if min(options.runs, options.jobs) < 1:
        parser.error("--runs and --jobs must be at least 1")
    if not 0 <= options.stagger < math.inf:
        parser.error("--stagger must be finite and at least 0")
    for program in rig.programs:
        if not shutil.which(program):
            parser.error(f"{program} is not on the PATH")
    return options


def describe_system(programs: dict[str, int]) -> dict[str, str]:
    versions = {
        program: subprocess.check_output([program, "--version"], text=True).split()[position].removeprefix("v=")
        for program, position in programs.items()
    }
    return {**versions, "linux": platform.release().split("-")[0], "congestion_control": CONGESTION_CONTROL}


def record(rig: Rig) -> int:
    options = read_options(rig)
    system = describe_system(rig.programs)
    options.folder.mkdir(parents=True, exist_ok=True)
    turn = threading.Lock()

    def run(schedule: Any, repetition: int) -> object:
        with turn:
            time.sleep(options.stagger)
        return run_isolated(rig.script, asdict(schedule), repetition, schedule.seconds + rig.margin_seconds)

    status = 0
    pool = ThreadPoolExecutor(options.jobs)
    try:
        pending = [
            (schedule, [pool.submit(run, schedule, repetition) for repetition in range(options.runs)])
            for schedule in options.schedules
        ]
        for schedule, runs in pending:
            try:
                recording = {"schedule": asdict(schedule), "system": system, "runs": [run.result() for run in runs]}
            except subprocess.SubprocessError as error:
                print(f"{schedule.name} was not recorded: {error}", file=sys.stderr)
                status = 1
                continue
            path = options.folder / f"{schedule.name}.json"
            path.write_text(json.dumps(recording) + "\n")
            print(path, flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return status
