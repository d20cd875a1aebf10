"""Runs schedules of faults on Redis Sentinel, Redis Cluster and Patroni, and writes FOLDER/NAME.json for each.

Needs root, and redis-server, etcd, patroni and PostgreSQL's programs on the PATH. The user nobody must be able to run
the last two. If KEEP_LOGS names a folder, the servers' logs are copied there.
"""

import sys
from pathlib import Path

from rig.recorder import Rig, record
from schedules import read_schedule

RIG = Rig(
    description=__doc__,
    script=Path(__file__).with_name("run.py"),
    margin_seconds=240,
    metavar="SYSTEM-SEED|FILE",
    read_schedule=read_schedule,
    programs={"redis-server": 2, "postgres": 2, "patroni": 1, "etcd": 2},
)

if __name__ == "__main__":
    sys.exit(record(RIG))
