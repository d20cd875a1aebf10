"""Compares the keep-alive race between nginx and a server with an idle timeout, in reality and in gameday.

    python3 tests/reality/keep_alive_race.py target/release/gameday

The race needs a request to cross the server's FIN on the wire. That is rare on loopback, so a relay delays all data
and closes by half a round trip. The server is nginx too. Both systems receive the same arrival times.
"""

import asyncio
import contextlib
import functools
import itertools
import json
import random
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

SECONDS, RATE, ROUND_TRIP_MS = 120, 4, 80


class Case(NamedTuple):
    """The idle timeouts of the proxy and the server, and the method of the requests."""

    proxy_ms: int
    server_ms: int
    method: str


CASES = [
    Case(60_000, 300, "POST"),
    Case(60_000, 300, "GET"),
    Case(300, 300, "POST"),
    Case(260, 300, "POST"),
    Case(150, 300, "POST"),
    Case(300, 60_000, "POST"),
]

NGINX = """daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    upstream app {{ server 127.0.0.1:{relay}; keepalive 32; keepalive_timeout {proxy_ms}ms; }}
    server {{
        listen 127.0.0.1:{proxy};
        location / {{ proxy_pass http://app; proxy_http_version 1.1; proxy_set_header Connection ""; }}
    }}
    server {{ listen 127.0.0.1:{server}; keepalive_timeout {server_ms}ms; return 200; }}
}}"""

SCENARIO = """Scenario(
    name: "Keep-alive race",
    duration: "{seconds}s",
    network: (same_node: "{one_way}ms", same_zone: "{one_way}ms", same_region: "{one_way}ms"),
    services: {{
        "nginx": (
            workers: None,
            upstreams: {{ "app": (balancing: L7, keepalive: 32, idle_timeout: "{proxy_ms}ms", round_trips: 0) }},
            endpoints: {{ "pass": [Call(to: "app/get", policies: [{policies}])] }},
        ),
        "app": (server: (idle_timeout: "{server_ms}ms"), endpoints: {{ "get": [] }}),
    }},
    workloads: {{ "users": (to: "nginx/pass", arrivals: Times(file: "arrivals.csv", column: "t_ms")) }},
)"""

# nginx resends an idempotent request that fails on a cached connection, without using up a try.
RESEND = 'Retry(attempts: 10, first: "0s", retry_on: [ConnectionError])'


def free_port() -> int:
    """Returns a loopback port that is not in use."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


async def delay(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    """Forwards data, and finally the close, each after half a round trip."""
    loop, one_way = asyncio.get_running_loop(), ROUND_TRIP_MS / 2000
    with contextlib.suppress(ConnectionError):
        while data := await source.read(4096):
            loop.call_later(one_way, sink.write, data)
    await asyncio.sleep(one_way)
    sink.close()


async def relay(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Connects one connection of the proxy to the server."""
    server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port)
    await asyncio.gather(delay(reader, server_writer), delay(server_reader, writer))


async def status(port: int, method: str, at: float) -> int:
    """Sends a request at the given time, and returns the status of its response."""
    await asyncio.sleep(at - time.monotonic())
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(f"{method} / HTTP/1.0\r\nContent-Length: 0\r\n\r\n".encode())
    response = await reader.read()
    writer.close()
    return int(response.split()[1])


async def real(case: Case, arrivals: list[float]) -> tuple[int, int]:
    """Returns the number of races in nginx's error log, and the number of 502 responses."""
    proxy, server = free_port(), free_port()
    listener = await asyncio.start_server(functools.partial(relay, server), "127.0.0.1", 0)
    ports = {"proxy": proxy, "server": server, "relay": listener.sockets[0].getsockname()[1]}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "nginx.conf").write_text(NGINX.format(**ports, **case._asdict()), encoding="utf-8")
        nginx = await asyncio.create_subprocess_exec("nginx", "-p", folder, "-c", "nginx.conf", "-e", "error.log")
        try:
            start = time.monotonic() + 2
            statuses = await asyncio.gather(*(status(proxy, case.method, start + at) for at in arrivals))
        finally:
            nginx.terminate()
            await nginx.wait()
            listener.close()
        await asyncio.sleep(1)
        log = Path(folder, "error.log").read_text(encoding="utf-8")
    if not set(statuses) <= {200, 502}:
        sys.exit(f"unexpected statuses {set(statuses)}:\n{log}")
    return log.count("while reading response header from upstream"), statuses.count(502)


async def all_real(arrivals: list[float]) -> list[tuple[int, int]]:
    """Runs all cases at the same time, each with its own nginx."""
    return await asyncio.gather(*(real(case, arrivals) for case in CASES))


def simulated(gameday: str, case: Case, arrivals: list[float]) -> tuple[int, int]:
    """Returns the number of reset attempts, and the number of failed requests."""
    policies = RESEND if case.method == "GET" else ""
    text = SCENARIO.format(seconds=SECONDS + 1, one_way=ROUND_TRIP_MS // 2, policies=policies, **case._asdict())
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "race.ron").write_text(text, encoding="utf-8")
        rows = "".join(f"{at * 1000:.3f}\n" for at in arrivals)
        Path(folder, "arrivals.csv").write_text(f"t_ms\n{rows}", encoding="utf-8")
        command = [gameday, "run", f"{folder}/race.ron", "--format", "json", "--out", f"{folder}/results"]
        results = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
    app = results["services"]["app"]
    return round(app["attempts"] - app["ok"]), round(results["workloads"]["users"]["failed"]["total"])


def main() -> int:
    """Prints both counts for each case, and fails if races or failures occur in only one of the systems."""
    draws = random.Random(1)
    times = itertools.accumulate(draws.expovariate(RATE) for _ in itertools.count())
    arrivals = list(itertools.takewhile(lambda at: at < SECONDS, times))
    print(f"{len(arrivals)} requests; counts are real / simulated")
    agrees = True
    for case, measured in zip(CASES, asyncio.run(all_real(arrivals)), strict=True):
        predicted = simulated(sys.argv[1], case, arrivals)
        print(f"proxy {case.proxy_ms} ms, server {case.server_ms} ms, {case.method}:", end=" ")
        print(f"races {measured[0]} / {predicted[0]}, failed requests {measured[1]} / {predicted[1]}")
        agrees &= [count > 0 for count in measured] == [count > 0 for count in predicted]
    return 0 if agrees else 1


if __name__ == "__main__":
    sys.exit(main())
