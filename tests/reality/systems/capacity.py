"""Finds the highest rate at which a system meets its SLO."""

import math
from collections.abc import Callable

STEP = 1.3  # widens the bracket; two bisections then narrow it to 7%
PRECISION = 1.075
LOWEST_RATE = 1


def search(holds: Callable[[float], bool], rate: float) -> float:
    """Returns the highest rate that held, or 0 if none did."""
    low, high = 0.0, math.inf
    while high > low * PRECISION and rate >= LOWEST_RATE:
        rate = round(rate, 2)
        low, high = (rate, high) if holds(rate) else (low, rate)
        rate = low * STEP if high == math.inf else high / STEP if low == 0 else math.sqrt(low * high)
    return low
