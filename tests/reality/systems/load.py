"""Open-loop Poisson load. The number of arrivals and the share of each route are fixed, which reduces the noise."""

import asyncio
import contextlib
import json
import random
import time
from dataclasses import dataclass

TIMEOUT = 60  # seconds


@dataclass
class Request:
    due: float  # seconds since the start of the period, like `sent` and `ended`
    line: str
    body: object = None  # sent as JSON
    sent: float = 0
    ended: float = 0
    is_ok: bool = False


def numbered(route: str, rng: random.Random) -> tuple[str, object]:
    return route.format(id=rng.randrange(1000)), None


def plan(routes, rate, seconds, seed, fill=numbered):
    """`fill` turns a route into a request line and a body."""
    rng, count = random.Random(seed), round(rate * seconds)
    lines = [line for line, share in routes.items() for _ in range(round(share * count))]
    requests = [Request(rng.uniform(0, seconds), *fill(line, rng)) for line in lines]
    return sorted(requests, key=lambda request: request.due)


async def send(request, port, start, timeout, headers):
    request.sent = time.monotonic() - start
    body = "" if request.body is None else json.dumps(request.body)
    fields = {"Host": "app.example", "User-Agent": "load", "Content-Length": len(body), "Connection": "close"}
    fields |= headers | ({"Content-Type": "application/json"} if body else {})
    head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    with contextlib.suppress(OSError):
        async with asyncio.timeout(timeout):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(f"{request.line} HTTP/1.1\r\n{head}\r\n{body}".encode())
                request.is_ok = (await reader.read()).startswith(b"HTTP/1.1 2")
    request.ended = time.monotonic() - start


async def play(requests, port, seconds, at_end, timeout, headers):
    """Returns what `at_end` gave at the end of the period, once every request has ended."""
    start = time.monotonic()
    async with asyncio.TaskGroup() as tasks:
        for request in requests:
            await asyncio.sleep(start + request.due - time.monotonic())
            tasks.create_task(send(request, port, start, timeout, headers))
        await asyncio.sleep(start + seconds - time.monotonic())
        return at_end()


def percentile_ms(seconds, share):
    return round(1000 * sorted(seconds)[int(share * len(seconds))], 1) if seconds else None


def good_share(requests: list[Request], within_ms: float) -> float:
    """The share of all the requests sent that succeeded in time, even if they ended after the period."""
    good = sum(request.is_ok and request.ended - request.sent <= within_ms / 1000 for request in requests)
    return round(good / len(requests), 4)


def summary(requests, seconds):
    """Describes the requests that ended in the period. Latency is that of the successful ones."""
    ended = [request for request in requests if request.ended <= seconds]
    latencies = [request.ended - request.sent for request in ended if request.is_ok]
    return {
        "goodput": round(len(latencies) / seconds, 2),
        "error_share": round(1 - len(latencies) / len(ended), 4) if ended else None,
        "p50_ms": percentile_ms(latencies, 0.5),
        "p99_ms": percentile_ms(latencies, 0.99),
        "generator_lag_p99_ms": percentile_ms([request.sent - request.due for request in requests], 0.99),
    }
