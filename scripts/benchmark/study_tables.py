"""The benchmarks of commands that run many variants of one scenario."""

import statistics
from collections.abc import Callable

import systems
from process import Command, Usage, side_by_side
from small_shops import PLAIN, SHOPS, Shop
from tables import UNHURRIED, Setup, growth_of, header, row


def both_builds(setup: Setup, arguments: Command, rounds: int) -> list[Usage]:
    return side_by_side([[binary, *arguments] for binary in (setup.build, setup.baseline)], rounds)


def comparison(name: str, pairs: list[list[Usage]]) -> None:
    """Prints the medians of the times and of their ratios. Each pair is this build's usage, and the baseline's."""
    builds = list(zip(*pairs, strict=True))
    times = [f"{statistics.median(usage.cpu_seconds for usage in usages):.3g} s" for usages in builds]
    memory = [f"{max(usage.megabytes for usage in usages):.0f} MB" for usages in builds]
    ratio = statistics.median(old.cpu_seconds / new.cpu_seconds for new, old in pairs)

    header("Work", "CPU time", "Baseline", "Times as fast", "Memory")
    row(name, *times, f"{ratio:.2f}", " against ".join(memory))


def capacity(setup: Setup) -> None:
    """Each system runs once, because the median over the systems already evens out the noise."""
    files = [setup.write(f"shop{seed}.ron", shop.text(seed)) for seed, shop in enumerate(SHOPS)]
    pairs = [both_builds(setup, ["capacity", file, *UNHURRIED], rounds=1) for file in files]
    comparison(f"`capacity`, median of {len(files)} generated systems", pairs)


def sweep(setup: Setup) -> None:
    arguments: Command = [
        *("sweep", systems.SHOP, "--set", "duration=1min", "--reps", "2"),
        *("--param", "services.frontend.replicas=2..6:5"),
        *("--param", "services.search.replicas=2..5:4"),
        *("--param", "workloads.browsers.rate=20/s..40/s:5"),
    ]
    comparison("A sweep of 200 one-minute runs of the shop", [both_builds(setup, arguments, setup.rounds)])


def experiments(setup: Setup) -> None:
    shop = Shop(PLAIN, "fixed", "slo99", minutes=1, rate=10)
    entry = '"slow-#": (faults: [(what: Slow(1.#1), target: (service: "back"), when: At("5s"), lasts: "5s")])'
    files = [
        setup.write(f"experiments{count}.ron", shop.text(1, f"experiments: {{{systems.each(count, entry)}}}"))
        for count in (50, 500)
    ]

    header("Command", "50 experiments", "500 experiments", "Time", "Memory")
    for verb in ("check", "test"):
        row(f"`{verb}`", *growth_of(setup, [[setup.build, verb, file] for file in files]))


TABLES: dict[str, Callable[[Setup], None]] = {"capacity": capacity, "sweep": sweep, "experiments": experiments}
