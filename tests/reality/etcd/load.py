"""Open-loop Poisson writes through etcd's JSON gateway. Each has its own connection, and none is retried."""

import asyncio
import base64
import json
import math
import random
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from members import CLIENT_PORT, Cluster
from rig.network import direct_address
from schedules import Schedule

WRITES_PER_SECOND = 20
# The same as etcd's own timeout, which a paused member cannot enforce.
CLIENT_TIMEOUT_SECONDS = 7


@dataclass(frozen=True)
class Write:
    latency_ms: float
    error: str | None
    # How late the write was sent. More than a few milliseconds means that the machine was busy.
    lag_ms: float


async def put(member: int, key: str) -> str | None:
    """Writes a key, and returns the error if that fails."""
    encoded = base64.b64encode(key.encode()).decode()
    body = json.dumps({"key": encoded, "value": encoded})
    address = direct_address(member)
    request = f"POST /v3/kv/put HTTP/1.0\r\nHost: {address}\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    try:
        reader, writer = await asyncio.open_connection(address, CLIENT_PORT)
        try:
            writer.write(request.encode())
            response = await reader.read()
        finally:
            writer.close()
    except ConnectionError:
        return "connection lost"

    head, _, content = response.partition(b"\r\n\r\n")
    if not content:
        return "connection lost"
    return None if head.split()[1] == b"200" else str(json.loads(content)["error"])


async def write(cluster: Cluster, number: int, due: float) -> Write:
    lag_ms = (time.monotonic() - due) * 1000
    try:
        async with asyncio.timeout(CLIENT_TIMEOUT_SECONDS):
            # etcd's client waits until it has a connection.
            while not (running := sorted(cluster.running)):
                await asyncio.sleep(0.05)
            error = await put(running[number % len(running)], f"key{number}")
    except TimeoutError:
        error = "client timeout"
    # Measuring from the scheduled time avoids coordinated omission.
    return Write((time.monotonic() - due) * 1000, error, lag_ms)


def arrivals(schedule: Schedule) -> Iterator[float]:
    """The times of the writes in seconds, which are the same in every run and in the replay."""
    rng = random.Random(f"writes {schedule.seed}")
    due = rng.expovariate(WRITES_PER_SECOND)
    while due < schedule.seconds:
        yield due
        due += rng.expovariate(WRITES_PER_SECOND)


async def send(cluster: Cluster, schedule: Schedule, start: float) -> list[Write]:
    writes: list[asyncio.Task[Write]] = []
    for offset in arrivals(schedule):
        await asyncio.sleep(start + offset - time.monotonic())
        writes.append(asyncio.create_task(write(cluster, len(writes), start + offset)))
    return await asyncio.gather(*writes)


def summarise(writes: list[Write]) -> dict[str, object]:
    latencies = sorted(write.latency_ms for write in writes if write.error is None)
    errors = Counter(write.error for write in writes if write.error is not None)

    summary: dict[str, object] = {"writes": len(writes), "failed": errors.total(), "errors": dict(errors)}
    for percent in (50, 90, 99):
        rank = math.ceil(len(latencies) * percent / 100)
        summary[f"p{percent}_ms"] = round(latencies[rank - 1], 1) if latencies else None
    summary["within_1s"] = sum(latency <= 1000 for latency in latencies)
    summary["max_lag_ms"] = round(max((write.lag_ms for write in writes), default=0), 1)
    return summary
