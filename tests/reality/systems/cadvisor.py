"""Stands in for cAdvisor: exports the CPU time of each replica's process tree, as if it were a container."""

import contextlib
import http.server
import os
import threading
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from running import System


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process and its descendants."""
    ticks: list[str] = []
    children: list[str] = []
    with contextlib.suppress(OSError):
        ticks = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:15]
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):
                children += (thread / "children").read_text().split()
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(cpu_seconds(int(child)) for child in children)


class Exporter(http.server.HTTPServer):
    def __init__(self, system: "System", port: int) -> None:
        super().__init__(("127.0.0.1", port), Scrape)
        self.system = system
        self.used: dict[str, float] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def metrics(self) -> str:
        lines = ["machine_cpu_cores 1"]
        for instance in self.system.instances:
            if process := self.system.processes.get(instance.name):
                # A child that exits during the walk is missed once, and the counter must not fall.
                used = self.used[instance.name] = max(self.used.get(instance.name, 0), cpu_seconds(process.pid))
                project = self.system.folder.name
                labels = (
                    f'container_label_com_docker_compose_project="{project}",'
                    f'container_label_com_docker_compose_service="{instance.service.name}",'
                    f'cpu="total",name="{project}-{instance.name}"'
                )
                lines.append(f"container_cpu_usage_seconds_total{{{labels}}} {used:.2f}")
        return "\n".join(lines) + "\n"


class Scrape(http.server.BaseHTTPRequestHandler):
    server: Exporter

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.end_headers()
        self.wfile.write(self.server.metrics().encode())

    def log_message(self, *_: object) -> None:
        pass
