"""Schedules of faults, generated from a system and a seed or read from JSON. `schedules.py sentinel-1` prints one."""

import json
import math
import random
import sys
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from rig.faults import BaseFault, check_choice

SETTINGS = {
    "sentinel": {"down_after_seconds", "failover_timeout_seconds", "min_replicas_to_write", "persistent"},
    "cluster": {"node_timeout_seconds", "persistent"},
    "patroni": {"ttl", "loop_wait", "retry_timeout", "persistent"},
}
# The kinds of faults, with their weights.
KINDS = {"kill": 2, "stop": 1, "pause": 2, "slow": 1, "cut": 3, "switchover": 1}
LEADER_ONLY = ("slow", "switchover")
TARGETS = ("leader", "follower")
CUT_CLIENTS: tuple[list[int], ...] = ([], [0], [1])

Settings = dict[str, int]


@dataclass(frozen=True)
class Fault(BaseFault):
    # The clients that are on the target's side of a cut.
    clients: list[int] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.check(KINDS, ["leader"] if self.kind in LEADER_ONLY else TARGETS)
        check_choice(self.clients, CUT_CLIENTS if self.kind == "cut" else [[]])
        if (self.kind == "switchover") != (self.seconds == 0):
            raise ValueError(f"seconds must be 0 for a switchover, and only for it: {self}")


@dataclass(frozen=True)
class Schedule:
    name: str
    system: str
    seed: int
    seconds: float
    settings: Settings
    faults: list[Fault]

    def __post_init__(self) -> None:
        check_choice(self.system, SETTINGS)
        if set(self.settings) != SETTINGS[self.system]:
            raise ValueError(f"the settings of {self.system} are {', '.join(sorted(SETTINGS[self.system]))}")

        end = 0.0
        for fault in self.faults:
            if fault.start_seconds < end:
                raise ValueError(f"{fault} starts before the previous fault has ended")
            end = fault.start_seconds + fault.seconds
        if self.seconds <= end:
            raise ValueError("a schedule needs a positive duration, and must outlast its faults")


def parse(text: str) -> Schedule:
    fields: dict[str, Any] = json.loads(text)
    fields["faults"] = [Fault(**fault) for fault in fields["faults"]]
    return Schedule(**fields)


@dataclass(frozen=True)
class Timing:
    """The limits of a generated schedule, in seconds."""

    shortest_fault: float
    longest_fault: float
    # The time that the system gets to settle after each fault.
    calm: float
    shortest_schedule: int
    longest_schedule: int


def draw_settings(rng: random.Random, system: str) -> tuple[Settings, Timing]:
    if system == "patroni":
        ttl, loop_wait, retry_timeout = rng.choice(((20, 5, 5), (30, 10, 10)))
        return {"ttl": ttl, "loop_wait": loop_wait, "retry_timeout": retry_timeout}, Timing(2, ttl + 20, 30, 60, 130)

    detection = rng.choice((3, 5))
    timing = Timing(detection / 5, detection * 3, 22, 70, 85)
    if system == "cluster":
        return {"node_timeout_seconds": detection}, timing
    return {
        "down_after_seconds": detection,
        "failover_timeout_seconds": rng.choice((10, 180)),
        "min_replicas_to_write": rng.choice((0, 0, 1)),
    }, timing


def draw_fault(rng: random.Random, kind: str, start: float, timing: Timing) -> Fault:
    target = "leader" if kind in LEADER_ONLY or rng.random() < 0.75 else "follower"
    longest = min(timing.longest_fault, timing.longest_schedule - timing.calm - start)
    seconds = 0 if kind == "switchover" else round(rng.uniform(timing.shortest_fault, longest), 2)
    return Fault(kind, target, start, seconds, rng.choice(CUT_CLIENTS) if kind == "cut" else [])


def generate(system: str, seed: int) -> Schedule:
    """Draws the settings, and one or two faults with calm after each."""
    rng = random.Random(f"{system} {seed}")
    settings, timing = draw_settings(rng, system)
    settings["persistent"] = rng.random() >= 0.25

    kinds = rng.choices(list(KINDS), list(KINDS.values()), k=rng.randint(1, 2))
    if not settings["persistent"] and "kill" not in kinds:
        kinds[rng.randrange(len(kinds))] = "kill"

    faults = []
    settled = 5.0
    for kind in kinds:
        fault = draw_fault(rng, kind, round(settled + rng.uniform(0, 2), 2), timing)
        faults.append(fault)
        settled = fault.start_seconds + fault.seconds + timing.calm

    seconds = max(timing.shortest_schedule, math.ceil(settled))
    return Schedule(f"{system}-{seed}", system, seed, seconds, settings, faults)


def read_schedule(source: str) -> Schedule:
    """The source is a name such as sentinel-1, or a file."""
    system, _, seed = source.partition("-")
    return generate(system, int(seed)) if system in SETTINGS and seed.isdecimal() else parse(Path(source).read_text())


if __name__ == "__main__":
    print(json.dumps(asdict(read_schedule(sys.argv[1])), indent=1))
