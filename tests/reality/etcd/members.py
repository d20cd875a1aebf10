"""The etcd processes. Leaders are read from their logs, which works even if a member is paused or cut off."""

import asyncio
import os
import random
import re
import subprocess
from pathlib import Path

from rig.network import direct_address, namespace, peer_address

CLIENT_PORT = 2379


def peer_url(member: int) -> str:
    return f"http://{peer_address(member)}:2380"


class Cluster:
    def __init__(self, size: int, folder: Path) -> None:
        self.members = list(range(size))
        self.folder = folder
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # The members whose client port is open. That includes paused members.
        self.running: set[int] = set()

    def log(self, member: int) -> Path:
        return self.folder / f"{namespace(member)}.log"

    def spawn(self, member: int) -> None:
        name = namespace(member)
        client_url = f"http://{direct_address(member)}:{CLIENT_PORT}"
        peers = ",".join(f"{namespace(peer)}={peer_url(peer)}" for peer in self.members)
        command = ["ip", "netns", "exec", name, "etcd", "--pre-vote", f"--name={name}"]
        command += [f"--data-dir={self.folder / name}", f"--initial-cluster={peers}"]
        command += [f"--listen-peer-urls={peer_url(member)}", f"--initial-advertise-peer-urls={peer_url(member)}"]
        command += [f"--listen-client-urls={client_url}", f"--advertise-client-urls={client_url}"]
        with self.log(member).open("ab") as log:
            # etcd would take settings and proxies from the environment.
            self.processes[member] = subprocess.Popen(command, stdout=log, stderr=log, env={"PATH": os.environ["PATH"]})

    async def start(self, member: int) -> None:
        self.spawn(member)
        while member not in self.running:
            self.check_alive()
            try:
                _, writer = await asyncio.open_connection(direct_address(member), CLIENT_PORT)
            except ConnectionRefusedError:
                await asyncio.sleep(0.02)
            else:
                writer.close()
                self.running.add(member)

    async def kill(self, member: int) -> None:
        self.running.discard(member)
        process = self.processes.pop(member)
        process.kill()
        await asyncio.to_thread(process.wait)

    def check_alive(self) -> None:
        for member, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"member {member} exited:\n{self.log(member).read_text()[-2000:]}")

    def leaders(self) -> dict[int, int]:
        """Maps each term that got a leader to that member."""
        return {
            int(term): member
            for member in self.members
            for term in re.findall(r"became leader at term (\d+)", self.log(member).read_text())
        }

    def resolve(self, target: str, rng: random.Random) -> list[int]:
        """The leader is the last member to have won an election. The follower is a random other running member."""
        if target == "all":
            return self.members
        leaders = self.leaders()
        leader = leaders[max(leaders)]
        return [leader] if target == "leader" else [rng.choice(sorted(self.running - {leader}))]
