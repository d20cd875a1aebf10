"""Three hosts, each with a redis-server and a Sentinel."""

from connection import Connection, Failure
from lookup import first_answer
from redis_servers import RedisServers
from resp import PORT, Redis, ask
from rig.network import peer_address

SENTINEL_PORT = 26379
NAME = "main"
QUORUM = 2


class Sentinel(RedisServers):
    size = 3
    members = (0, 1, 2)

    async def set_up(self) -> None:
        common = [f"min-replicas-to-write {self.settings['min_replicas_to_write']}"]
        self.create(0, common)
        await self.wait_until(self.is_primary, 0)
        for member in self.members[1:]:
            self.create(member, [*common, f"replicaof {peer_address(0)} {PORT}"])
        await self.wait_until(self.has_replicas, 0, 2)

        lines = [
            f"port {SENTINEL_PORT}",
            f"sentinel monitor {NAME} {peer_address(0)} {PORT} {QUORUM}",
            f"sentinel down-after-milliseconds {NAME} {self.settings['down_after_seconds'] * 1000:.0f}",
            f"sentinel failover-timeout {NAME} {self.settings['failover_timeout_seconds'] * 1000:.0f}",
        ]
        for member in self.members:
            config = self.write_config(member, "sentinel.conf", lines)
            self.spawn(member, ["redis-server", str(config), "--sentinel"], f"sentinel{member}")
        for member in self.members:
            await self.wait_until(self.knows_everyone, member)

    async def knows_everyone(self, member: int) -> bool:
        return "slaves=2,sentinels=3" in await ask(None, member, "INFO sentinel", SENTINEL_PORT)

    async def switch_over(self, leader: int) -> str:
        return str(await ask(None, 0, f"SENTINEL FAILOVER {NAME}", SENTINEL_PORT))

    async def look_up(self, source: int) -> Connection:
        question = f"SENTINEL get-master-addr-by-name {NAME}"
        address, _ = await first_answer(ask(source, member, question, SENTINEL_PORT) for member in self.members)

        # This step has a time limit of its own, because a silent Sentinel uses up that of the first.
        connection = Redis(source, self.member_at(address))
        try:
            role, *_ = await first_answer([connection.request("ROLE")])
            if role != "master":
                raise Failure("no_primary")
        except Failure:
            connection.close()
            raise
        return connection
