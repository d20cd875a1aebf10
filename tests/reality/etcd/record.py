"""Runs schedules of faults on real etcd, and writes FOLDER/NAME.json for each. Needs root, and etcd on the PATH."""

import sys
from pathlib import Path

from rig.recorder import Rig, record
from schedules import Schedule, generate, parse


def read_schedule(source: str) -> Schedule:
    return generate(int(source)) if source.isdecimal() else parse(Path(source).read_text())


RIG = Rig(
    description=__doc__,
    script=Path(__file__).with_name("run.py"),
    margin_seconds=120,
    metavar="SEED|FILE",
    read_schedule=read_schedule,
    programs={"etcd": 2},
)

if __name__ == "__main__":
    sys.exit(record(RIG))
