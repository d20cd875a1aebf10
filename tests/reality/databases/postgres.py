"""PostgreSQL's protocol: simple queries with trust authentication."""

import asyncio
import struct

from connection import Connection, Failure

PORT = 5432
PROTOCOL_VERSION = 3 << 16


def with_length(body: bytes) -> bytes:
    return struct.pack("!i", len(body) + 4) + body


class Postgres(Connection):
    def __init__(self, source: int | None, member: int) -> None:
        super().__init__(source, member, PORT)
        self.parameters: dict[str, str] = {}
        self.greeting = self.send(with_length(struct.pack("!i", PROTOCOL_VERSION) + b"user\0postgres\0\0"))

    async def is_writable(self) -> bool:
        """Decides from the parameters that the server reports on connecting, as libpq does since version 14."""
        await self.greeting
        flags = [self.parameters.get(name) for name in ("in_hot_standby", "default_transaction_read_only")]
        return flags == ["off", "off"] and not self.closed_because

    def encode(self, command: str) -> bytes:
        return b"Q" + with_length(command.encode() + b"\0")

    async def read_reply(self, reader: asyncio.StreamReader) -> list[str]:
        """Returns the rows, which must have one column. Any error ends the connection."""
        rows: list[str] = []
        while True:
            kind, length = struct.unpack("!ci", await reader.readexactly(5))
            body = await reader.readexactly(length - 4)
            match kind:
                case b"D":
                    # The number of columns and the length of the value come first.
                    rows.append(body[6:].decode())
                case b"S":
                    name, value, _ = body.decode().split("\0")
                    self.parameters[name] = value
                case b"E":
                    fields = {field[:1]: field[1:] for field in body.decode().split("\0")}
                    raise Failure(f"{fields['C']} {fields['M']}")
                case b"Z":
                    return rows


async def query(member: int, command: str) -> list[str]:
    """Runs one command on a new connection from the rig."""
    with Postgres(None, member) as connection:
        await connection.greeting
        return list(await connection.request(command))
