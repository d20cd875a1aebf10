"""A TCP connection that pipelines requests. Subclasses supply the protocol."""

import asyncio
import socket
from abc import ABC, abstractmethod
from collections import deque
from typing import Any, Self

from hosts import create_socket
from rig.network import direct_address, peer_address


class Failure(OSError):
    """A request failed. The first word of the message says why."""


class Connection(ABC):
    def __init__(self, source: int | None, member: int, port: int) -> None:
        """Connects in the background: from a host through the router, or without a source from the rig directly."""
        self.member = member
        self.pending: deque[asyncio.Future[Any]] = deque()
        self.unsent = b""
        self.writer: asyncio.StreamWriter | None = None
        self.closed_because: str | None = None
        self.is_draining = False
        self.task = asyncio.create_task(self.serve(source, port))

    @abstractmethod
    def encode(self, command: str) -> bytes: ...

    @abstractmethod
    async def read_reply(self, reader: asyncio.StreamReader) -> Any:
        """Returns the next reply, or a Failure if that is an error after which the connection can still be used."""

    async def serve(self, source: int | None, port: int) -> None:
        address = direct_address(self.member) if source is None else peer_address(self.member)
        endpoint = socket.socket() if source is None else create_socket(source)
        endpoint.setblocking(False)
        endpoint.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            await asyncio.get_running_loop().sock_connect(endpoint, (address, port))
            reader, self.writer = await asyncio.open_connection(sock=endpoint)
            self.writer.write(self.unsent)
            while True:
                self.deliver(await self.read_reply(reader))
        except Failure as error:
            self.close(str(error))
        except ConnectionRefusedError:
            self.close("refused")
        except (OSError, EOFError):
            self.close("reset")
        finally:
            (self.writer or endpoint).close()

    def deliver(self, reply: Any) -> None:
        if not self.pending:
            raise Failure("unsolicited reply")

        future = self.pending.popleft()
        if not future.done():
            future.set_result(reply)
        if self.is_draining:
            self.drain()

    def send(self, data: bytes) -> asyncio.Future[Any]:
        if self.writer:
            self.writer.write(data)
        else:
            self.unsent += data
        self.pending.append(asyncio.get_running_loop().create_future())
        return self.pending[-1]

    async def request(self, command: str) -> Any:
        if self.closed_because:
            raise Failure(self.closed_because)

        reply = await self.send(self.encode(command))
        if isinstance(reply, Failure):
            raise reply
        return reply

    def drain(self) -> None:
        """Closes the connection once the requests in flight have their replies."""
        self.is_draining = True
        if not self.pending:
            self.close()

    def close(self, reason: str = "abandoned") -> None:
        """Fails the requests in flight, and all later ones."""
        self.closed_because = self.closed_because or reason
        self.task.cancel()
        while self.pending:
            self.deliver(Failure(self.closed_because))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
