"""Six hosts of a Redis Cluster. Each even member starts as a master, with the next member as its replica."""

from connection import Connection, Failure
from lookup import first_answer
from redis_servers import SLOT, RedisServers
from resp import PORT, Redis, ask
from rig.network import peer_address

SLOT_RANGES = {0: "0 5460", 2: "5461 10922", 4: "10923 16383"}


class Cluster(RedisServers):
    size = 6
    members = (0, 1)

    async def set_up(self) -> None:
        common = ["cluster-enabled yes", f"cluster-node-timeout {self.settings['node_timeout_seconds'] * 1000:.0f}"]
        for node in range(self.size):
            self.create(node, common)
        for node in range(self.size):
            await self.wait_until(ask, None, node, f"CLUSTER SET-CONFIG-EPOCH {node + 1}")
            for other in range(node):
                await ask(None, node, f"CLUSTER MEET {peer_address(other)} {PORT}")

        for master, slots in SLOT_RANGES.items():
            await ask(None, master, f"CLUSTER ADDSLOTSRANGE {slots}")
            name = await ask(None, master, "CLUSTER MYID")
            await self.wait_until(ask, None, master + 1, f"CLUSTER REPLICATE {name}")

        for master in SLOT_RANGES:
            await self.wait_until(self.has_replicas, master, 1)
        for node in range(self.size):
            await self.wait_until(self.knows_everyone, node)

    async def knows_everyone(self, node: int) -> bool:
        replicas = (await ask(None, node, "CLUSTER NODES")).count("slave")
        return replicas == len(SLOT_RANGES) and "cluster_state:ok" in await ask(None, node, "CLUSTER INFO")

    async def switch_over(self, leader: int) -> str:
        (follower,) = set(self.members) - {leader}
        return str(await ask(None, follower, "CLUSTER FAILOVER"))

    async def look_up(self, source: int) -> Connection:
        ranges = await first_answer(ask(source, node, "CLUSTER SLOTS") for node in range(self.size))
        for first, last, owner, *_ in ranges:
            if first <= SLOT <= last:
                return Redis(source, self.member_at(owner[0]))
        raise Failure("no_primary")
