"""Redis's protocol, RESP 2."""

import asyncio
from typing import Any

from connection import Connection, Failure

PORT = 6379


class Redis(Connection):
    def __init__(self, source: int | None, member: int, port: int = PORT) -> None:
        super().__init__(source, member, port)

    def encode(self, command: str) -> bytes:
        words = command.split()
        return (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode()

    async def read_reply(self, reader: asyncio.StreamReader) -> Any:
        line = (await reader.readuntil(b"\r\n")).decode()
        kind, text = line[0], line[1:-2]
        match kind:
            case "-":
                return Failure(text)
            case ":":
                return int(text)
            case "$" | "*" if text == "-1":
                return None
            case "$":
                return (await reader.readexactly(int(text) + 2))[:-2].decode()
            case "*":
                return [await self.read_reply(reader) for _ in range(int(text))]
            case _:
                return text


async def ask(source: int | None, member: int, command: str, port: int = PORT) -> Any:
    """Sends one command on a new connection."""
    with Redis(source, member, port) as connection:
        return await connection.request(command)
