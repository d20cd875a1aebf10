"""The rule by which a simulated value agrees with the runs of a real system."""

import statistics

FACTOR = 1.5


def agrees(simulated: float, measured: list[float]) -> bool:
    """Whether the value lies within the spread of the real runs, or within a factor of 1.5 of their mean."""
    mean = statistics.mean(measured)
    return min(measured) <= simulated <= max(measured) or mean / FACTOR <= simulated <= mean * FACTOR
