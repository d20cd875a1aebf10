"""One run of the schedule on standard input. Prints its results as JSON. record.py starts it."""

import asyncio
import json
import os
import random
import shutil
import sys
import time
from pathlib import Path

import results
from cluster import Cluster
from inject import inject
from load import TIMEOUT_SECONDS, Client
from patroni import Patroni
from rig import isolation
from rig.network import Router
from roles import leaders
from schedules import Schedule, parse
from sentinel import Sentinel
from system import System

SYSTEMS: dict[str, type[System]] = {"sentinel": Sentinel, "cluster": Cluster, "patroni": Patroni}
SETTLE_SECONDS = 2


async def final_primary(system: System) -> int:
    """Waits until the same member has been the only primary for a while."""
    found: list[int] = []

    async def primaries() -> list[int]:
        answers = await asyncio.gather(*map(system.is_primary, system.members), return_exceptions=True)
        return [member for member, answer in zip(system.members, answers, strict=True) if answer is True]

    async def has_settled() -> bool:
        nonlocal found
        found = await primaries()
        await asyncio.sleep(SETTLE_SECONDS)
        return len(found) == 1 and found == await primaries()

    await system.wait_until(has_settled)
    return found[0]


async def run(schedule: Schedule, repetition: int) -> dict[str, object]:
    system = SYSTEMS[schedule.system](schedule.settings)
    router = Router(system.size + len(TIMEOUT_SECONDS), random.Random(f"{schedule.name} {repetition}"))
    await system.set_up()
    # Without the random part, a fault would meet the system's timers in the same phase in every run.
    await asyncio.sleep(1 + router.rng.uniform(0, system.cycle_seconds()))

    start, unix_start = time.monotonic(), time.time()
    clients = [Client(name, host, system, start) for host, name in enumerate(TIMEOUT_SECONDS, system.size)]
    async with asyncio.TaskGroup() as group:
        faults = [group.create_task(inject(fault, system, router, start, unix_start)) for fault in schedule.faults]
        for client in clients:
            group.create_task(client.send(schedule.seconds))

    primary = await final_primary(system)
    kept = {client: await system.read_back(primary, client.name) for client in clients}
    changes = system.changes(unix_start)
    during = [change for change in changes if change.unix_time < unix_start + schedule.seconds]

    return {
        "failovers": len(leaders(during)) - 1,
        "clients": {client.name: results.summarise(client, kept[client], schedule.seconds) for client in clients},
        "max_lag_ms": round(max(client.max_lag_ms for client in clients), 1),
        "timeline": {
            "faults": [fault.result() for fault in faults],
            "roles": [(round(change.unix_time - unix_start, 2), change.member, change.role) for change in changes],
            "gaps": {client.name: results.gaps(client, schedule.seconds) for client in clients},
            "lost": {client.name: results.lost_ranges(client, kept[client]) for client in clients},
            "final_primary": primary,
        },
    }


def reap_until_exit(child: int) -> int:
    """PostgreSQL's orphans become children of the first process, and a zombie would keep it from restarting."""
    while True:
        process, status = os.wait()
        if process == child:
            return os.waitstatus_to_exitcode(status)


def copy_logs(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for log in isolation.STATE.glob("*.log"):
        shutil.copy(log, folder)


def main() -> int:
    isolation.enter()
    schedule, repetition = parse(sys.stdin.read()), int(sys.argv[1])
    if not (child := os.fork()):
        print(json.dumps(asyncio.run(run(schedule, repetition))))
        return 0

    status = reap_until_exit(child)
    if folder := os.environ.get("KEEP_LOGS"):
        copy_logs(Path(folder, f"{schedule.name}-run{repetition}"))
    return status


if __name__ == "__main__":
    sys.exit(main())
