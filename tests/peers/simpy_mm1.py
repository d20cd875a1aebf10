"""Times the M/M/1 workload of the `peers` program in SimPy, with a process per customer and a `Resource`.

As for the other engines, an event is an arrival or a departure, however many internal events SimPy needs for it.
The random numbers are Python's, so the result is checked against queueing theory.
"""

import math
import random
import statistics
import sys
import time

import simpy
from simpy.events import ProcessGenerator

ARRIVAL_RATE = 0.9
SERVICE_RATE = 1.0
CUSTOMERS = 200_000
ROUNDS = 5


class Shop:
    def __init__(self) -> None:
        self.environment = simpy.Environment()
        self.server = simpy.Resource(self.environment)
        self.rng = random.Random(1)
        self.response_total = 0.0

    def arrive(self) -> ProcessGenerator:
        for _ in range(CUSTOMERS):
            self.environment.process(self.visit())
            yield self.environment.timeout(self.rng.expovariate(ARRIVAL_RATE))

    def visit(self) -> ProcessGenerator:
        arrival = self.environment.now
        with self.server.request() as request:
            yield request
            yield self.environment.timeout(self.rng.expovariate(SERVICE_RATE))
        self.response_total += self.environment.now - arrival


def nanoseconds_per_customer() -> float:
    shop = Shop()
    shop.environment.process(shop.arrive())

    start = time.perf_counter_ns()
    shop.environment.run()
    elapsed = time.perf_counter_ns() - start

    mean = shop.response_total / CUSTOMERS
    expected = 1 / (SERVICE_RATE - ARRIVAL_RATE)
    if not math.isclose(mean, expected, rel_tol=0.15):
        sys.exit(f"the mean response time is {mean:.2f} s, but theory gives {expected:.2f} s")
    return elapsed / CUSTOMERS


def main() -> None:
    median = statistics.median(nanoseconds_per_customer() for _ in range(ROUNDS))
    print(f"mm1 in SimPy: {median / 2:,.0f} ns per event, {median:,.0f} ns per customer")


if __name__ == "__main__":
    main()
