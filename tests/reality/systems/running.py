"""Runs a system's configuration without containers: each replica is a process with its own port on 127.0.0.1."""

import contextlib
import importlib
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
from typing import Any

import cadvisor
import configuration
import network
import servers


@dataclass
class Instance:
    service: configuration.Service
    name: str
    port: int
    address: str  # stands for the container's address in the recordings


def links(slow: dict[str, Any]) -> list[tuple[str, str]]:
    """The callers and the callee of a period's `slow`, whose `from` is a service or a list of them."""
    callers = slow["from"] if isinstance(slow["from"], list) else [slow["from"]]
    return [(caller, slow["to"]) for caller in callers]


class System:
    def __init__(self, folder, tools):
        self.folder, self.tools = folder, tools
        self.spec = json.loads((folder / "system.json").read_text())
        self.is_kubernetes = self.spec["configuration"][0] == "kubernetes.yaml"
        self.application, self.core, self.headers = None, None, {}
        if self.spec.get("third_party"):
            self.application = importlib.import_module(f"{folder.name}.application")
            self.core, *others = sorted(os.sched_getaffinity(0))
            if not others:
                raise SystemExit("a third-party system needs two cores")
            os.sched_setaffinity(0, others)  # inherited by the script's threads, and by Prometheus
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
            for link in links(slow):
                self.relays[link] = network.Relay(self.new_port(), callee.port)
        self.run = Path(tempfile.mkdtemp(prefix=f"{folder.name}-"))
        self.run.chmod(0o755)
        self.user = "nobody" if os.getuid() == 0 else None  # for the servers that refuse to run as root
        programs = [tools / folder.name / p for p in ("python/bin", "conda/bin")]
        programs += [tools / p for p in ("bin", "python/bin", "conda/bin", "debian/usr/sbin")]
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
        if self.application:
            self.application.start(self)
        else:
            for instance in self.instances:
                if instance.service.command:
                    self.launch(instance, cwd=self.folder / "src")
        for instance in self.instances:
            if instance.service.image in servers.PROXIES:
                servers.PROXIES[instance.service.image](self, instance)
        servers.prometheus(self, self.prometheus)

    def launch(self, instance: Instance, env: dict[str, str] | None = None, cwd: Path | None = None) -> None:
        """Starts a replica with the command and the variables of its service, and these variables."""
        command = [self.localise(instance, word) for word in instance.service.command]
        port = instance.port if instance.service.port else None
        self.spawn(instance.name, command, port, env=self.environment(instance) | (env or {}), cwd=cwd)

    def environment(self, instance: Instance) -> dict[str, str]:
        return {name: self.localise(instance, value) for name, value in instance.service.env.items()}

    def execute(
        self, command: list[str], env: dict[str, str] | None = None, text: str = "", user: str | None = None
    ) -> str:
        """Runs a command to its end, with `text` as its input. Returns its output."""
        options = {"env": self.env | (env or {}), "cwd": self.run, "capture_output": True, "text": True}
        result = subprocess.run(command, input=text, user=user, check=False, **options)
        if result.returncode:
            raise SystemExit(f"{command[0]} failed:\n{result.stdout[-3000:]}{result.stderr[-3000:]}")
        return result.stdout

    def give(self, path: Path) -> None:
        if self.user:
            shutil.chown(path, self.user)

    def home(self, instance: Instance) -> Path:
        """A folder for a replica's data, to which `self.user` can write."""
        (path := self.run / instance.name).mkdir(exist_ok=True)
        self.give(path)
        return path

    def sql(self, instance: Instance, statements: str, database: str) -> str:
        address = f"postgresql://{instance.service.env['POSTGRES_USER']}@127.0.0.1:{instance.port}/{database}"
        return self.execute(["psql", "-qAt", "-v", "ON_ERROR_STOP=1", address], text=statements)

    def port_for(self, caller: Instance, service: str) -> int:
        """The port at which a caller reaches a service: that of the relay, if there is one."""
        (callee,) = self.replicas(service)
        return self.relays.get((caller.service.name, service), callee).port

    def localise(self, instance, text):
        """Replaces the addresses in an argument or a variable with those on loopback."""

        def address(match):
            if match[0].startswith("collector.example"):
                return f"127.0.0.1:{self.collector.server_port}/{instance.name}"
            return f"127.0.0.1:{self.port_for(instance, match[1])}"

        if instance.service.port:
            text = re.sub(rf"^(0\.0\.0\.0:)?{instance.service.port}$", rf"\g<1>{instance.port}", text)
        return re.sub(r"(?:^|(?<=[/@]))([a-z][\w.-]*):\d+", address, text).replace("0.0.0.0", "127.0.0.1")

    def spawn(self, name, command, port, env=None, cwd=None, user=None, output=None):
        """Starts a process, and waits until it listens, if it has a port."""
        if self.application and name != "prometheus":
            command = ["taskset", "--cpu-list", str(self.core), *command]
        log = self.run / f"{name}.log"
        with open(self.run / (output or log), "a") as out, open(log, "a") as errors:
            options = {"env": self.env | (env or {}), "cwd": cwd or self.run, "user": user, "process_group": 0}
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=errors, **options)
        self.processes[name] = process
        if port is None:
            return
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
            os.killpg(process.pid, signal.SIGQUIT if "postgres" in process.args else signal.SIGKILL)
        process.wait()

    def close(self):
        for name in reversed(list(self.processes)):
            self.kill(name)
        shutil.rmtree(self.run)

    def cpu_seconds(self):
        used = {name: cadvisor.cpu_seconds(process.pid) for name, process in self.processes.items()}
        return used | {"load generator": time.process_time()}

    def ask_prometheus(self, path, **parameters):
        url = f"http://127.0.0.1:{self.prometheus}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as reply:
            return reply.read().decode()
