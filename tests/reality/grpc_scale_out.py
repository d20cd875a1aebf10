"""Compares how gRPC load is shared before and after a scale-out, behind HAProxy in TCP mode and in gameday.

    pip install grpcio
    python3 tests/reality/grpc_scale_out.py target/release/gameday

Five clients with one channel each call two servers. Two more servers are then enabled. HAProxy balances connections,
not requests, so the new servers get load only if a maximum connection age makes the clients reconnect.
"""

import asyncio
import json
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import grpc

CLIENTS, SERVERS, RATE = 5, 4, 10
SCALE_AT, END = 12, 44
# The first seconds after the start and after the scale-out are left out.
PERIODS = {"before": (2, SCALE_AT), "after": (SCALE_AT + 2, END)}
TOLERANCE = 0.1

# Each request, as its time in seconds and the index of its server.
Requests = list[tuple[float, int]]

HAPROXY = """global
    maxconn 100
    stats socket {folder}/admin level admin
defaults
    mode tcp
    timeout connect 5s
    timeout client 1h
    timeout server 1h
listen grpc
    bind 127.0.0.1:{port}
    balance roundrobin
"""

SCENARIO = """Scenario(
    name: "gRPC through a TCP proxy",
    duration: "{end}s",
    services: {{ "server": (replicas: 2, {server} endpoints: {{ "get": [Work("1ms")] }}) }},
    workloads: {{
        "clients": (to: "server/get", rate: "{rate}/s", connection: (protocol: Grpc, clients: {clients})),
    }},
    actions: [(do: Scale(service: "server", to: {servers}), when: At("{scale_at}s"))],
)"""


def free_port() -> int:
    """Returns a loopback port that is not in use."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


async def serve(index: int, max_age: int | None) -> tuple[grpc.aio.Server, int]:
    """Starts a server that responds with its index, and returns it with its port."""

    async def get(_request: bytes, _context: object) -> bytes:
        return bytes([index])

    handler = grpc.method_handlers_generic_handler("test", {"get": grpc.unary_unary_rpc_method_handler(get)})
    options = [("grpc.max_connection_age_ms", max_age * 1000)] if max_age else []
    server = grpc.aio.server(handlers=[handler], options=options)
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    return server, port


async def client(port: int, start: float, offset: float) -> Requests:
    """Sends requests at a fixed rate on one channel. A failed request ends the script."""
    # Channels of one process would otherwise share a connection.
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    requests = []
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}", options=options) as channel:
        get = channel.unary_unary("/test/get")
        for number in range(END * RATE):
            at = (number + offset) / RATE
            await asyncio.sleep(start + at - time.monotonic())
            requests.append((at, (await get(b"", timeout=5))[0]))
    return requests


async def scale_out(folder: str, at: float) -> None:
    """Enables the servers that HAProxy has not used so far."""
    await asyncio.sleep(at - time.monotonic())
    with socket.socket(socket.AF_UNIX) as admin:
        admin.connect(f"{folder}/admin")
        admin.sendall(";".join(f"enable server grpc/s{index}" for index in range(2, SERVERS)).encode() + b"\n")
        admin.recv(1024)


async def real(max_age: int | None) -> Requests:
    """Runs the clients and servers with HAProxy between them."""
    servers, port = [await serve(index, max_age) for index in range(SERVERS)], free_port()
    with tempfile.TemporaryDirectory() as folder:
        config = HAPROXY.format(folder=folder, port=port)
        for index, (_, server_port) in enumerate(servers):
            config += f"    server s{index} 127.0.0.1:{server_port} {'disabled' if index >= 2 else ''}\n"
        Path(folder, "haproxy.cfg").write_text(config, encoding="utf-8")
        haproxy = await asyncio.create_subprocess_exec("haproxy", "-db", "-q", "-f", f"{folder}/haproxy.cfg")
        try:
            start = time.monotonic() + 2
            clients = asyncio.gather(*(client(port, start, index / CLIENTS) for index in range(CLIENTS)))
            await scale_out(folder, start + SCALE_AT)
            return [request for requests in await clients for request in requests]
        finally:
            haproxy.terminate()
            await haproxy.wait()
            for server, _ in servers:
                await server.stop(None)


def simulated(gameday: str, max_age: int | None) -> Requests:
    """Runs the equivalent scenario, and reads each request's replica from its trace."""
    server = f'server: (max_age: "{max_age}s"),' if max_age else ""
    text = SCENARIO.format(
        end=END, server=server, rate=CLIENTS * RATE, clients=CLIENTS, servers=SERVERS, scale_at=SCALE_AT
    )
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "grpc.ron").write_text(text, encoding="utf-8")
        command = [gameday, "run", f"{folder}/grpc.ron", "--export", "trace", "--trace-every", "1"]
        subprocess.run([*command, "--out", f"{folder}/results"], check=True, capture_output=True)
        events = json.loads(Path(folder, "results/trace.json").read_bytes())["traceEvents"]
    attempts = [attempt for event in events for attempt in event["args"].get("attempts", [])]
    return [(attempt["sent_us"] / 1e6, attempt["replica"]) for attempt in attempts if "replica" in attempt]


def shares(requests: Requests, period: tuple[int, int]) -> list[float]:
    """Returns each server's share of the requests in a period."""
    servers = [server for at, server in requests if period[0] <= at < period[1]]
    return [servers.count(index) / len(servers) for index in range(SERVERS)]


def main() -> int:
    """Prints both sets of shares, and fails if one differs by more than the tolerance."""
    agrees = True
    for max_age in (None, 1):
        both = asyncio.run(real(max_age)), simulated(sys.argv[1], max_age)
        for name, period in PERIODS.items():
            measured, predicted = (shares(requests, period) for requests in both)
            print(f"maximum age {f'{max_age} s' if max_age else 'none'}, {name} the scale-out")
            for label, row in (("real", measured), ("simulated", predicted)):
                print(f"  {label:9}", *(f"{share:6.1%}" for share in row))
            agrees &= all(abs(one - other) <= TOLERANCE * one for one, other in zip(measured, predicted, strict=True))
    return 0 if agrees else 1


if __name__ == "__main__":
    sys.exit(main())
