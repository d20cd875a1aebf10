"""A network namespace for each member, and a router that drops and delays the IP packets between them.

Peer traffic leaves through a TUN device, so the sender's kernel does not learn of a drop. Each member also has a veth
pair to the rig, which no fault reaches.
"""

import asyncio
import fcntl
import os
import random
import socket
import struct
import subprocess
from dataclasses import dataclass

TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
MTU = 1500
# Linux's default. The host may have another.
CONGESTION_CONTROL = "cubic"
IPV4_DESTINATION = slice(16, 20)


def namespace(member: int) -> str:
    return f"member{member}"


def peer_address(member: int) -> str:
    return f"10.0.0.{member + 1}"


def direct_address(member: int) -> str:
    return f"10.1.{member}.2"


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


def create_host(member: int) -> int:
    """Creates a member's namespace and links, and returns the descriptor of its TUN device."""
    host = namespace(member)
    ip(f"netns add {host}")
    ip(f"-n {host} link set lo up")

    ip(f"link add {host} type veth peer name direct netns {host}")
    ip(f"address add 10.1.{member}.1/24 dev {host}")
    ip(f"link set {host} up")
    ip(f"-n {host} address add {direct_address(member)}/24 dev direct")
    ip(f"-n {host} link set direct up")

    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"members", IFF_TUN | IFF_NO_PI))
    ip(f"link set members netns {host}")
    ip(f"-n {host} address add {peer_address(member)}/24 dev members")
    ip(f"-n {host} link set members mtu {MTU} up")
    ip(f"-n {host} route replace 10.0.0.0/24 dev members congctl {CONGESTION_CONTROL}")
    return device


@dataclass(frozen=True)
class LinkFault:
    # The pairs of a sender and a receiver whose packets it acts on.
    links: set[tuple[int, int]]
    # The probability that it drops a packet, which is 1 for a cut.
    loss: float = 1
    delay_ms: float = 0


class Router:
    def __init__(self, members: int, rng: random.Random) -> None:
        self.rng = rng
        self.faults: list[LinkFault] = []
        self.routes = {socket.inet_aton(peer_address(member)): member for member in range(members)}
        self.devices = [create_host(member) for member in range(members)]
        for member, device in enumerate(self.devices):
            asyncio.get_running_loop().add_reader(device, self.forward, member)

    def forward(self, sender: int) -> None:
        packet = os.read(self.devices[sender], MTU)
        receiver = self.routes.get(packet[IPV4_DESTINATION])
        if packet[0] >> 4 != 4 or receiver is None:
            return

        delay_ms = 0.0
        for fault in self.faults:
            if (sender, receiver) in fault.links:
                if fault.loss == 1 or self.rng.random() < fault.loss:
                    return
                delay_ms += fault.delay_ms

        if delay_ms:
            asyncio.get_running_loop().call_later(delay_ms / 1000, os.write, self.devices[receiver], packet)
        else:
            os.write(self.devices[receiver], packet)

    async def apply(self, fault: LinkFault, seconds: float) -> None:
        self.faults.append(fault)
        await asyncio.sleep(seconds)
        self.faults.remove(fault)
