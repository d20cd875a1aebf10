"""Runs a system's configuration without containers: each replica is a process with its own port on 127.0.0.1."""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request
from dataclasses import dataclass
from pathlib import Path

import configuration
import network
import servers


@dataclass
class Instance:
    service: configuration.Service
    name: str
    port: int
    address: str  # stands for the container's address in the recordings


class System:
    def __init__(self, folder, tools):
        self.folder, self.tools = folder, tools
        self.spec = json.loads((folder / "system.json").read_text())
        self.is_kubernetes = self.spec["configuration"][0] == "kubernetes.yaml"
        self.ports = iter(range(self.spec["first_port"], self.spec["first_port"] + 50))
        self.processes, self.instances, self.relays = {}, [], {}
        for service in configuration.read(folder / self.spec["configuration"][0]):
            for n in range(1, service.replicas + 1):
                address = f"192.0.2.{10 + len(self.instances)}"
                self.instances.append(Instance(service, f"{service.name}-{n}", self.new_port(), address))
        self.entry = next(i.port for i in self.instances if i.service.image in servers.PROXIES)
        self.collector, self.prometheus = network.Collector(self.new_port()), self.new_port()
        for slow in (period["slow"] for period in self.spec["periods"] if "slow" in period):
            (callee,) = self.replicas(slow["to"])
            self.relays[slow["from"], slow["to"]] = network.Relay(self.new_port(), callee.port)
        self.run = Path(tempfile.mkdtemp(prefix=f"{folder.name}-"))
        self.run.chmod(0o755)
        programs = [tools / p for p in ("bin", "python/bin", "conda/bin", "debian/usr/sbin")]
        self.env = {
            "PATH": os.pathsep.join([*map(str, programs), os.environ["PATH"]]),
            "HOME": self.run,
            "LANG": "C.UTF-8",
            "NODE_PATH": tools / "node/node_modules",
            "PYTHONDONTWRITEBYTECODE": "1",
        }

    def new_port(self):
        port = next(self.ports)
        socket.create_server(("127.0.0.1", port)).close()  # fails if another program has the port
        return port

    def replicas(self, service):
        return [instance for instance in self.instances if instance.service.name == service]

    def start(self):
        for instance in self.instances:
            if instance.service.image in servers.STORES:
                servers.STORES[instance.service.image](self, instance)
        for instance in self.instances:
            if instance.service.command:
                command = [self.localise(instance, word) for word in instance.service.command]
                env = {name: self.localise(instance, value) for name, value in instance.service.env.items()}
                self.spawn(instance.name, command, instance.port, env=env, cwd=self.folder / "src")
        for instance in self.instances:
            if instance.service.image in servers.PROXIES:
                servers.PROXIES[instance.service.image](self, instance)
        servers.prometheus(self, self.prometheus)

    def localise(self, instance, text):
        """Replaces the addresses in an argument or a variable with those on loopback."""

        def address(match):
            if match[0].startswith("collector.example"):
                return f"127.0.0.1:{self.collector.server_port}/{instance.name}"
            (callee,) = self.replicas(match[1])
            return f"127.0.0.1:{self.relays.get((instance.service.name, match[1]), callee).port}"

        text = re.sub(rf"^(0\.0\.0\.0:)?{instance.service.port}$", rf"\g<1>{instance.port}", text)
        return re.sub(r"(?<=[/@])([a-z][\w.-]*):\d+", address, text).replace("0.0.0.0", "127.0.0.1")

    def spawn(self, name, command, port, env=None, cwd=None, user=None, output=None):
        """Starts a process, and waits until it listens."""
        log = self.run / f"{name}.log"
        with open(self.run / (output or log), "a") as out, open(log, "a") as errors:
            options = {"env": self.env | (env or {}), "cwd": cwd or self.run, "user": user, "process_group": 0}
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=errors, **options)
        self.processes[name] = process
        deadline = time.monotonic() + 180
        while process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                return
            time.sleep(0.2)
        raise SystemExit(f"{name} did not start:\n{log.read_text()[-3000:]}")

    def kill(self, name):
        process = self.processes.pop(name)
        with contextlib.suppress(ProcessLookupError):
            # PostgreSQL's children leave the process group, so it must stop them itself.
            os.killpg(process.pid, signal.SIGQUIT if process.args[0] == "postgres" else signal.SIGKILL)
        process.wait()

    def close(self):
        for name in reversed(list(self.processes)):
            self.kill(name)
        shutil.rmtree(self.run)

    def cpu_seconds(self):
        used = {name: cpu_seconds(process.pid) for name, process in self.processes.items()}
        return used | {"load generator": time.process_time()}

    def ask_prometheus(self, path, **parameters):
        url = f"http://127.0.0.1:{self.prometheus}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as reply:
            return reply.read().decode()


def cpu_seconds(pid):
    """The CPU time of a process and its descendants."""
    try:
        ticks = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:15]
        children = [c for file in Path(f"/proc/{pid}/task").glob("*/children") for c in file.read_text().split()]
    except OSError:
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(map(cpu_seconds, children))
