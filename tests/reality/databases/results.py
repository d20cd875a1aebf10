"""The results of a client, with the times at which it could not write or wrote in vain."""

from itertools import groupby, pairwise

from load import Client

GAP_SECONDS = 1


def gaps(client: Client, seconds: float) -> list[tuple[float, float]]:
    """The start and the end of the schedule count as acknowledgements."""
    times = [0, *(time for time in client.acknowledged.values() if time < seconds), seconds]
    return [(round(start, 2), round(end, 2)) for start, end in pairwise(times) if end - start > GAP_SECONDS]


def lost_ranges(client: Client, kept: set[int]) -> list[tuple[float, float, int]]:
    """Each series of lost writes, as the times of its first and last acknowledgement and its length."""
    ranges = []
    for is_kept, numbers in groupby(client.acknowledged, kept.__contains__):
        if not is_kept:
            times = [round(client.acknowledged[number], 2) for number in numbers]
            ranges.append((times[0], times[-1], len(times)))
    return ranges


def summarise(client: Client, kept: set[int], seconds: float) -> dict[str, object]:
    return {
        "acknowledged": len(client.acknowledged),
        "failed": client.errors.total(),
        "lost": len(client.acknowledged.keys() - kept),
        "seconds_without_writes": round(sum(end - start for start, end in gaps(client, seconds)), 2),
        "errors": dict(client.errors),
    }
