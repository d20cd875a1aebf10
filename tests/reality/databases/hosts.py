"""Sockets and processes in the network namespace of a host."""

import ctypes
import os
import signal
import socket
import subprocess
from contextlib import suppress
from pathlib import Path

from rig.isolation import STATE
from rig.network import namespace

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def namespace_file(host: int) -> Path:
    return STATE / "netns" / namespace(host)


def switch_namespace(descriptor: int) -> None:
    if LIBC.setns(descriptor, CLONE_NEWNET) != 0:
        raise RuntimeError(f"setns failed: {os.strerror(ctypes.get_errno())}")


def create_socket(host: int) -> socket.socket:
    """A socket stays in the namespace in which it was created, so one process can be the client on several hosts."""
    with open("/proc/thread-self/ns/net", "rb") as own, namespace_file(host).open("rb") as other:
        switch_namespace(other.fileno())
        try:
            return socket.socket()
        finally:
            switch_namespace(own.fileno())


def spawn(host: int, command: list[str], log: Path) -> subprocess.Popen[bytes]:
    # Servers would take settings and proxies from the environment. The times in their logs are read as UTC.
    environment = {"PATH": os.environ["PATH"], "TZ": "UTC"}
    command = ["ip", "netns", "exec", namespace(host), *command]
    with log.open("ab") as output:
        return subprocess.Popen(command, stdout=output, stderr=output, cwd=STATE, env=environment)


def processes(host: int) -> set[int]:
    """The processes on a host. /proc lists only those of this run."""
    found = set()
    for folder in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (folder / "ns/net").samefile(namespace_file(host)):
                found.add(int(folder.name))
    return found


def signal_all(host: int, number: signal.Signals) -> None:
    """Signals every process on a host, including those that are forked meanwhile."""
    signalled: set[int] = set()
    while remaining := processes(host) - signalled:
        for process in remaining:
            with suppress(ProcessLookupError):
                os.kill(process, number)
        signalled |= remaining
