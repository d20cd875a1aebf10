"""What Redis with Sentinel and Redis Cluster have in common."""

from pathlib import Path

from resp import ask
from rig.network import direct_address, peer_address
from roles import LogFormat
from system import System

# The hash tag puts all keys into slot 3300, which belongs to the first of three shards.
KEY_PREFIX = "{b}"
SLOT = 3300


class RedisServers(System):
    log_format = LogFormat(
        r"\d+:[MS] (\d+ \w+ \d+ [\d:.]+)",
        "%d %b %Y %H:%M:%S.%f",
        {
            "primary": "MASTER MODE enabled|Failover election won",
            "replica": r"REPLICAOF \S+ enabled|Reconfiguring myself as a replica",
            "stopped": "ready to exit",
            "restarted": "Ready to accept connections",
        },
    )

    def write_config(self, member: int, name: str, lines: list[str]) -> Path:
        folder = self.folder(member)
        folder.mkdir(exist_ok=True)
        common = [f"bind {peer_address(member)} {direct_address(member)}", "protected-mode no", f"dir {folder}"]
        (folder / name).write_text("\n".join([*common, *lines, ""]))
        return folder / name

    def create(self, member: int, lines: list[str]) -> None:
        persistence = "appendonly yes" if self.settings["persistent"] else 'save ""'
        self.write_config(member, "redis.conf", [persistence, "enable-debug-command yes", *lines])
        self.start(member)

    def start(self, member: int) -> None:
        if not self.settings["persistent"]:
            # A full synchronisation leaves this file even if saving is off.
            (self.folder(member) / "dump.rdb").unlink(missing_ok=True)
        self.spawn(member, ["redis-server", str(self.folder(member) / "redis.conf")])

    async def has_replicas(self, member: int, count: int, state: str = "online") -> bool:
        return bool((await ask(None, member, "INFO replication")).count(f"state={state}") == count)

    async def run_slow_command(self, leader: int, seconds: float) -> None:
        await ask(None, leader, f"DEBUG SLEEP {seconds}")

    def write_command(self, client: str, number: int) -> str:
        return f"SADD {KEY_PREFIX}{client} {number}"

    async def is_primary(self, member: int) -> bool:
        return bool((await ask(None, member, "ROLE"))[0] == "master")

    async def read_back(self, member: int, client: str) -> set[int]:
        return set(map(int, await ask(None, member, f"SMEMBERS {KEY_PREFIX}{client}")))
