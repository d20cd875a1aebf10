"""Schedules of faults, generated from a seed or read from JSON. `schedules.py SEED` prints one."""

import json
import random
import sys
from dataclasses import asdict, dataclass
from typing import Any

from rig.faults import BaseFault, check_choice

KINDS = ("loss", "delay", "cut", "pause", "kill")
TARGETS = ("leader", "follower", "all")
DIRECTIONS = ("both", "to", "from")
EPISODES = ("loss", "delay", "short cuts", "long cut", "one-way cut", "pause", "kill", "lagging member")


@dataclass(frozen=True)
class Fault(BaseFault):
    # Selects the packets to the target, from it, or both. A fault acts at most once on a packet.
    direction: str = "both"
    # The probability that a fault of the kind "loss" drops a packet.
    loss: float = 0
    # The one-way delay of a fault of the kind "delay".
    delay_ms: float = 0

    def __post_init__(self) -> None:
        self.check(KINDS, TARGETS)
        check_choice(self.direction, DIRECTIONS)
        if self.seconds == 0 or self.delay_ms < 0 or not 0 <= self.loss <= 1:
            raise ValueError(f"a value is out of range in {self}")
        if (self.kind == "loss") != (self.loss > 0) or (self.kind == "delay") != (self.delay_ms > 0):
            raise ValueError(f"loss and delay_ms must be set for their own kind, and only for it: {self}")


@dataclass(frozen=True)
class Schedule:
    name: str
    faults: list[Fault]
    seed: int = 1
    members: int = 3
    seconds: float = 60

    def __post_init__(self) -> None:
        if self.members not in (3, 5) or self.seconds <= 0:
            raise ValueError("a schedule needs 3 or 5 members and a positive duration")


def parse(text: str) -> Schedule:
    fields: dict[str, Any] = json.loads(text)
    fields["faults"] = [Fault(**fault) for fault in fields["faults"]]
    return Schedule(**fields)


def episode(rng: random.Random, start: float, longest: int) -> list[Fault]:
    """Draws the faults of one episode, which lasts at most `longest` seconds."""
    target = rng.choices(TARGETS, weights=(2, 2, 1))[0]
    member = rng.choice(("leader", "follower"))
    seconds = rng.randint(longest // 2, longest)

    match rng.choice(EPISODES):
        case "loss":
            return [Fault("loss", target, start, seconds, loss=rng.choice((0.02, 0.05, 0.1, 0.2, 0.3)))]
        case "delay":
            return [Fault("delay", target, start, seconds, delay_ms=rng.choice((10, 50, 100, 200, 400)))]
        case "short cuts":
            length = rng.choice((0.1, 0.3, 0.5, 0.8))
            offsets = range(0, seconds, rng.randint(2, 5))
            return [Fault("cut", target, round(start + offset, 2), length) for offset in offsets]
        case "long cut":
            return [Fault("cut", target, start, seconds)]
        case "one-way cut":
            return [Fault("cut", member, start, seconds, direction=rng.choice(("to", "from")))]
        case "pause":
            return [Fault("pause", target, start, rng.choice((0.3, 0.7, 3, 5, 10)))]
        case "kill":
            return [Fault("kill", target, start, seconds)]
        case _:
            # A lagging member receives everything late, so its log trails the leader's.
            return [Fault("delay", "follower", start, seconds, direction="to", delay_ms=rng.choice((500, 1000, 2000)))]


def generate(seed: int) -> Schedule:
    """Draws one to three episodes that do not overlap, between 5 s and 50 s."""
    rng = random.Random(seed)
    members = rng.choice((3, 5))
    episodes = rng.randint(1, 3)
    slot_seconds = 48 // episodes

    faults = []
    for index in range(episodes):
        start = round(5 + index * slot_seconds + rng.uniform(0, 2), 2)
        faults += episode(rng, start, slot_seconds - 5)
    return Schedule(f"seed-{seed}", faults, seed, members)


if __name__ == "__main__":
    print(json.dumps(asdict(generate(int(sys.argv[1]))), indent=1))
