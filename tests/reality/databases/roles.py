"""Changes of role. They are read from logs, which disturbs no server and works even if one is paused or cut off."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime


@dataclass(frozen=True, order=True)
class Change:
    unix_time: float
    member: int
    # One of "primary", "replica", "stopped" and "restarted". Redis restarts in the role that it last had.
    role: str


@dataclass(frozen=True)
class LogFormat:
    time_pattern: str
    time_format: str
    # The pattern of the message that announces each role.
    messages: dict[str, str]

    def changes(self, member: int, log: str) -> Iterator[Change]:
        for role, message in self.messages.items():
            for match in re.finditer(f"^{self.time_pattern}.*(?:{message})", log, re.MULTILINE):
                time = datetime.strptime(match[1], self.time_format).replace(tzinfo=UTC)
                yield Change(time.timestamp(), member, role)


def leaders(changes: list[Change]) -> list[int]:
    """The successive leaders, from member 0 on. The leader is the last to be promoted of those not demoted since."""
    succession = [0]
    primaries = [0]
    for change in changes:
        if change.role in ("primary", "replica") and change.member in primaries:
            primaries.remove(change.member)
        if change.role == "primary":
            primaries.append(change.member)
        if primaries and primaries[-1] != succession[-1]:
            succession.append(primaries[-1])
    return succession
