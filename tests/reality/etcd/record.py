"""Runs schedules of faults on real etcd, and writes FOLDER/NAME.json for each. Needs root, and etcd on the PATH."""

import argparse
import json
import platform
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path

from network import CONGESTION_CONTROL
from schedules import Schedule, generate, parse

# setpriv and --kill-child end a run even if this process is killed.
ISOLATE = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
# The time allowed for starting the cluster and for the last writes.
MARGIN_SECONDS = 120


def read_schedule(source: str) -> Schedule:
    try:
        return generate(int(source)) if source.isdecimal() else parse(Path(source).read_text())
    except (OSError, KeyError, TypeError, ValueError) as error:
        raise argparse.ArgumentTypeError(f"{source}: {error!r}") from error


def run_isolated(schedule: Schedule, repetition: int) -> object:
    command = [*ISOLATE, sys.executable, str(Path(__file__).with_name("run.py")), str(repetition)]
    timeout = schedule.seconds + MARGIN_SECONDS
    return json.loads(subprocess.check_output(command, input=json.dumps(asdict(schedule)), text=True, timeout=timeout))


def describe_system() -> dict[str, str]:
    return {
        "etcd": subprocess.check_output(["etcd", "--version"], text=True).splitlines()[0].split()[-1],
        "linux": platform.release().split("-")[0],
        "congestion_control": CONGESTION_CONTROL,
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("schedules", nargs="+", type=read_schedule, metavar="SEED|FILE")
    parser.add_argument("--runs", type=int, default=3, help="runs of each schedule (default: 3)")
    parser.add_argument("--jobs", type=int, default=1, help="runs at the same time (default: 1)")
    options = parser.parse_args()
    if min(options.runs, options.jobs) < 1:
        parser.error("--runs and --jobs must be at least 1")
    if not shutil.which("etcd"):
        parser.error("etcd is not on the PATH")

    system = describe_system()
    options.folder.mkdir(parents=True, exist_ok=True)
    status = 0
    pool = ThreadPoolExecutor(options.jobs)
    try:
        pending = [
            (schedule, [pool.submit(run_isolated, schedule, repetition) for repetition in range(options.runs)])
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


if __name__ == "__main__":
    sys.exit(main())
