"""One run of the schedule on standard input. Prints its results as JSON. record.py starts it."""

import asyncio
import json
import random
import signal
import sys
import time

import load
from members import Cluster
from rig import isolation
from rig.network import LinkFault, Router
from schedules import Fault, Schedule, parse

SETTLE_SECONDS = 3


def link_fault(fault: Fault, targets: list[int], members: list[int]) -> LinkFault:
    outgoing = {(target, member) for target in targets for member in members}
    incoming = {(member, target) for target, member in outgoing}
    links = {"from": outgoing, "to": incoming, "both": outgoing | incoming}[fault.direction]
    return LinkFault(links, 1 if fault.kind == "cut" else fault.loss, fault.delay_ms)


async def inject(fault: Fault, cluster: Cluster, router: Router, start: float) -> None:
    await asyncio.sleep(start + fault.start_seconds - time.monotonic())
    targets = cluster.resolve(fault.target, router.rng)
    running = cluster.running.intersection(targets)
    end = time.monotonic() + fault.seconds

    if fault.kind == "kill":
        await asyncio.gather(*map(cluster.kill, running))
        await asyncio.sleep(end - time.monotonic())
        await asyncio.gather(*map(cluster.start, running))
    elif fault.kind == "pause":
        processes = [cluster.processes[member] for member in running]
        for process in processes:
            process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(end - time.monotonic())
        for process in processes:
            process.send_signal(signal.SIGCONT)
    else:
        await router.apply(link_fault(fault, targets, cluster.members), end - time.monotonic())


async def run(schedule: Schedule, repetition: int) -> dict[str, object]:
    router = Router(schedule.members, random.Random(f"loss {schedule.seed} {repetition}"))
    cluster = Cluster(schedule.members, isolation.STATE)
    await asyncio.gather(*map(cluster.start, cluster.members))
    for member in cluster.members:
        if error := await load.put(member, "ready"):
            raise RuntimeError(f"member {member} did not become ready: {error}")
    await asyncio.sleep(SETTLE_SECONDS)

    first_term = max(cluster.leaders())
    start = time.monotonic()
    async with asyncio.TaskGroup() as group:
        faults = [group.create_task(inject(fault, cluster, router, start)) for fault in schedule.faults]
        sending = group.create_task(load.send(cluster, schedule, start))
        await asyncio.sleep(schedule.seconds)
        elections = sum(term > first_term for term in cluster.leaders())
        writes = await sending
        for task in faults:
            task.cancel()

    cluster.check_alive()
    return {"elections": elections, **load.summarise(writes)}


if __name__ == "__main__":
    isolation.enter()
    print(json.dumps(asyncio.run(run(parse(sys.stdin.read()), int(sys.argv[1])))))
