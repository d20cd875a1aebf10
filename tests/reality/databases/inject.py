"""Carries out the faults of a schedule."""

import asyncio
import signal
import time
from contextlib import suppress

from connection import Failure
from rig.network import LinkFault, Router
from roles import leaders
from schedules import Fault
from system import System


def cut(side: set[int], hosts: int) -> LinkFault:
    return LinkFault({(a, b) for a in range(hosts) for b in range(hosts) if (a in side) != (b in side)})


async def act(fault: Fault, member: int, system: System, router: Router) -> str | None:
    """Returns the server's reply to a switchover."""
    end = time.monotonic() + fault.seconds
    match fault.kind:
        case "kill" | "stop":
            # A shutdown that outlasts the fault delays the restart.
            await system.end(member, signal.SIGKILL if fault.kind == "kill" else signal.SIGTERM)
            await asyncio.sleep(end - time.monotonic())
            system.start(member)
        case "pause":
            system.send_signal(member, signal.SIGSTOP)
            await asyncio.sleep(end - time.monotonic())
            system.send_signal(member, signal.SIGCONT)
        case "slow":
            # A server that is demoted meanwhile closes the connection.
            with suppress(Failure):
                await system.run_slow_command(member, fault.seconds)
        case "cut":
            side = {member, *(system.size + client for client in fault.clients)}
            await router.apply(cut(side, len(router.devices)), fault.seconds)
        case "switchover":
            try:
                return await system.switch_over(member)
            except OSError as error:
                return str(error)
    return None


async def inject(fault: Fault, system: System, router: Router, start: float, unix_start: float) -> dict[str, object]:
    """Returns the fault's entry in the timeline."""
    await asyncio.sleep(start + fault.start_seconds - time.monotonic())
    leader = leaders(system.changes(unix_start))[-1]
    member = leader if fault.target == "leader" else router.rng.choice(sorted(set(system.members) - {leader}))

    began = round(time.monotonic() - start, 2)
    reply = await act(fault, member, system, router)
    entry = {"kind": fault.kind, "member": member, "from": began, "to": round(time.monotonic() - start, 2)}
    return entry | {"reply": reply} if reply else entry
