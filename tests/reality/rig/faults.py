"""What the faults of all rigs have in common."""

from collections.abc import Collection
from dataclasses import dataclass


def check_choice(value: object, choices: Collection[object]) -> None:
    if value not in choices:
        raise ValueError(f"{value!r} is not one of {', '.join(map(str, choices))}")


@dataclass(frozen=True)
class BaseFault:
    kind: str
    # A role is resolved when the fault starts. The fault then stays on that member.
    target: str
    start_seconds: float
    seconds: float

    def check(self, kinds: Collection[str], targets: Collection[str]) -> None:
        check_choice(self.kind, kinds)
        check_choice(self.target, targets)
        if self.start_seconds < 0 or self.seconds < 0:
            raise ValueError(f"a value is out of range in {self}")
