"""Clients that send open-loop writes at fixed intervals on one connection. No write is retried."""

import asyncio
import math
import time
from collections import Counter

from connection import Connection, Failure
from resp import Redis
from system import System

WRITES_PER_SECOND = 20
# The clients in the order of their numbers.
TIMEOUT_SECONDS = {"patient": 30, "quick": 0.5}


class Client:
    def __init__(self, name: str, host: int, system: System, start: float) -> None:
        self.name = name
        self.host = host
        self.system = system
        self.start = start
        self.connection: Connection | None = None
        self.lookup: asyncio.Task[Connection] | None = None
        # The time in the schedule at which each write was acknowledged, in that order.
        self.acknowledged: dict[int, float] = {}
        self.errors: Counter[str] = Counter()
        # How late a write was sent. More than a few milliseconds means that the machine was busy.
        self.max_lag_ms = 0.0

    def adopt(self, connection: Connection) -> Connection:
        if self.connection:
            self.connection.drain()
        self.connection = connection
        return connection

    async def look_up(self) -> Connection:
        return self.adopt(await self.system.look_up(self.host))

    async def connect(self) -> Connection:
        if self.connection:
            return self.connection
        if self.lookup is None or self.lookup.done():
            self.lookup = asyncio.create_task(self.look_up())
        return await asyncio.shield(self.lookup)

    def redirect(self, moved: str) -> Connection:
        """Follows an error of the form "MOVED SLOT ADDRESS:PORT"."""
        member = self.system.member_at(moved.split()[2].partition(":")[0])
        if self.connection and self.connection.member == member:
            return self.connection
        return self.adopt(Redis(self.host, member))

    async def write(self, number: int, due: float) -> None:
        self.max_lag_ms = max(self.max_lag_ms, (time.monotonic() - due) * 1000)
        connection = None
        try:
            async with asyncio.timeout_at(due + TIMEOUT_SECONDS[self.name]):
                connection = await self.connect()
                while moved := await self.request(connection, number):
                    connection = self.redirect(moved)
        except (Failure, TimeoutError) as error:
            self.errors[str(error).partition(" ")[0] or "timeout"] += 1
            if connection:
                connection.close()
            if connection is self.connection:
                self.connection = None
        else:
            self.acknowledged[number] = time.monotonic() - self.start

    async def request(self, connection: Connection, number: int) -> str | None:
        """Sends a write, and returns the redirection if the server replies with one."""
        try:
            await connection.request(self.system.write_command(self.name, number))
        except Failure as error:
            if str(error).startswith("MOVED "):
                return str(error)
            raise
        return None

    async def send(self, seconds: float) -> None:
        async with asyncio.TaskGroup() as group:
            for number in range(math.ceil(seconds * WRITES_PER_SECOND)):
                due = self.start + number / WRITES_PER_SECOND
                await asyncio.sleep(due - time.monotonic())
                group.create_task(self.write(number, due))
