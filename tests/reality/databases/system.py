"""What a run needs from a replicated system, and the handling of its processes."""

import asyncio
import signal
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import hosts
from connection import Connection
from rig.isolation import STATE
from rig.network import namespace, peer_address
from roles import Change, LogFormat
from schedules import Settings

READY_SECONDS = 90


class System(ABC):
    # The number of hosts without the clients, and the members that hold the data. Member 0 is the first primary.
    size: int
    members: tuple[int, ...]
    log_format: LogFormat

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        # The processes that should be running, by the name of their log.
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    @abstractmethod
    async def set_up(self) -> None:
        """Starts everything, and returns when the system is able to fail over."""

    @abstractmethod
    def start(self, member: int) -> None: ...

    @abstractmethod
    async def run_slow_command(self, leader: int, seconds: float) -> None: ...

    @abstractmethod
    async def switch_over(self, leader: int) -> str:
        """Returns the server's reply."""

    @abstractmethod
    async def look_up(self, source: int) -> Connection:
        """Connects a client's host to the primary, or raises a Failure."""

    @abstractmethod
    def write_command(self, client: str, number: int) -> str: ...

    @abstractmethod
    async def is_primary(self, member: int) -> bool: ...

    @abstractmethod
    async def read_back(self, member: int, client: str) -> set[int]: ...

    def cycle_seconds(self) -> float:
        """The period of the timer that detects failures."""
        return 1

    def member_at(self, address: str) -> int:
        return [peer_address(host) for host in range(self.size)].index(address)

    def folder(self, member: int) -> Path:
        return STATE / namespace(member)

    def log(self, name: str) -> Path:
        return STATE / f"{name}.log"

    def spawn(self, host: int, command: list[str], name: str | None = None) -> None:
        """Without a name, the process is the member's server, which faults act on."""
        name = name or namespace(host)
        self.processes[name] = hosts.spawn(host, command, self.log(name))

    def send_signal(self, member: int, number: signal.Signals) -> None:
        self.processes[namespace(member)].send_signal(number)

    async def end(self, member: int, number: signal.Signals) -> None:
        self.send_signal(member, number)
        await asyncio.to_thread(self.processes.pop(namespace(member)).wait)

    def check_alive(self) -> None:
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"{name} exited:\n{self.log(name).read_text()[-2000:]}")

    async def wait_until(self, condition: Callable[..., Awaitable[object]], *arguments: object) -> None:
        async with asyncio.timeout(READY_SECONDS):
            while True:
                self.check_alive()
                with suppress(OSError):
                    if await condition(*arguments):
                        return
                await asyncio.sleep(0.25)

    def changes(self, since: float) -> list[Change]:
        logs = {member: self.log(namespace(member)).read_text() for member in self.members}
        changes = [change for member, log in logs.items() for change in self.log_format.changes(member, log)]
        return sorted(change for change in changes if change.unix_time >= since)
