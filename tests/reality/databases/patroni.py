"""Three hosts with Patroni and PostgreSQL, and a fourth with etcd."""

import asyncio
import json
import pwd
import shutil
import signal
from typing import Any

import hosts
from connection import Connection, Failure
from lookup import first_answer
from postgres import PORT, Postgres, query
from rig.network import direct_address, namespace, peer_address
from roles import LogFormat
from system import System

# PostgreSQL refuses to run as root.
USER = pwd.getpwnam("nobody")
REST_PORT = 8008
ETCD_HOST = 3
ETCD_ADDRESS = f"{peer_address(ETCD_HOST)}:2379"


async def call(member: int, request: str, body: str = "") -> str:
    """Calls Patroni's REST API from the rig, and returns the body of the response."""
    reader, writer = await asyncio.open_connection(direct_address(member), REST_PORT)
    try:
        writer.write(f"{request} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        return (await reader.read()).decode().partition("\r\n\r\n")[2]
    finally:
        writer.close()


class Patroni(System):
    size = 4
    members = (0, 1, 2)
    log_format = LogFormat(
        r"([\d-]+ [\d:.]+) \w+ \[\d+\]",
        "%Y-%m-%d %H:%M:%S.%f",
        {
            "primary": "ready to accept connections",
            "replica": "ready to accept read-only connections",
            "stopped": r"received \w+ shutdown request",
        },
    )

    def config(self, member: int) -> dict[str, Any]:
        folder, address = self.folder(member), peer_address(member)
        timers = {name: self.settings[name] for name in ("ttl", "loop_wait", "retry_timeout")}
        rewind = {"use_pg_rewind": True, "parameters": {"wal_log_hints": "on"}}
        return {
            "scope": "main",
            "name": namespace(member),
            "etcd3": {"host": ETCD_ADDRESS},
            "restapi": {"listen": f"0.0.0.0:{REST_PORT}", "connect_address": f"{address}:{REST_PORT}"},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {**timers, "postgresql": rewind}},
            "postgresql": {
                "listen": f"{address},{direct_address(member)}:{PORT}",
                "connect_address": f"{address}:{PORT}",
                "data_dir": str(folder / "data"),
                "pgpass": str(folder / "pgpass"),
                "parameters": {"unix_socket_directories": str(folder)},
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["host all all samenet trust", "host replication all samenet trust"],
            },
        }

    def create(self, member: int) -> None:
        self.folder(member).mkdir()
        shutil.chown(self.folder(member), USER.pw_uid, USER.pw_gid)
        # JSON is a subset of YAML.
        (self.folder(member) / "patroni.yml").write_text(json.dumps(self.config(member)))
        self.start(member)

    def start(self, member: int) -> None:
        data = self.folder(member) / "data"
        if not self.settings["persistent"] and data.exists():
            shutil.rmtree(data)
        as_user = ["setpriv", f"--reuid={USER.pw_uid}", f"--regid={USER.pw_gid}", "--clear-groups"]
        self.spawn(member, [*as_user, "patroni", str(self.folder(member) / "patroni.yml")])

    async def set_up(self) -> None:
        urls = [f"--{flag}-client-urls=http://{ETCD_ADDRESS}" for flag in ("listen", "advertise")]
        self.spawn(ETCD_HOST, ["etcd", f"--data-dir={self.folder(ETCD_HOST)}", *urls], "etcd")
        await self.wait_until(self.etcd_is_ready)
        self.create(0)
        await self.wait_until(self.is_primary, 0)

        for member in self.members[1:]:
            self.create(member)
        await self.wait_until(self.has_replicas)
        await query(0, "CREATE TABLE writes (client text, number integer)")

    async def etcd_is_ready(self) -> bool:
        return "ready to serve client requests" in self.log("etcd").read_text()

    async def has_replicas(self) -> bool:
        """Both replicas must be streaming, and be registered in etcd as running."""
        states = [member["state"] for member in json.loads(await call(0, "GET /cluster")).get("members", [])]
        if sum(state in ("running", "streaming") for state in states) < len(self.members):
            return False
        return await query(0, "SELECT state FROM pg_stat_replication") == ["streaming"] * 2

    def cycle_seconds(self) -> float:
        return self.settings["loop_wait"]

    def send_signal(self, member: int, number: signal.Signals) -> None:
        """As in a container, SIGTERM goes to Patroni, which shuts PostgreSQL down. The others reach every process."""
        if number == signal.SIGTERM:
            super().send_signal(member, number)
            return

        if number == signal.SIGKILL:
            # No process may react to the death of another.
            hosts.signal_all(member, signal.SIGSTOP)
        hosts.signal_all(member, number)

    async def run_slow_command(self, leader: int, seconds: float) -> None:
        await query(leader, f"SELECT pg_sleep({seconds})")

    async def switch_over(self, leader: int) -> str:
        return await call(leader, "POST /switchover", json.dumps({"leader": namespace(leader)}))

    async def look_up(self, source: int) -> Connection:
        async def if_writable(connection: Postgres) -> Postgres:
            if not await connection.is_writable():
                raise Failure("no_primary")
            return connection

        unused = [Postgres(source, member) for member in self.members]
        try:
            primary = await first_answer(map(if_writable, unused))
            unused.remove(primary)
            return primary
        finally:
            for connection in unused:
                connection.close()

    def write_command(self, client: str, number: int) -> str:
        return f"INSERT INTO writes VALUES ('{client}', {number})"

    async def is_primary(self, member: int) -> bool:
        return await query(member, "SELECT pg_is_in_recovery()") == ["f"]

    async def read_back(self, member: int, client: str) -> set[int]:
        return set(map(int, await query(member, f"SELECT number FROM writes WHERE client = '{client}'")))
