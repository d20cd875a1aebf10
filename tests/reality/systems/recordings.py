"""Writes the recordings of a calm period, with the configuration's addresses and nothing about this machine."""

import base64
import gzip
import json
import re
import shutil
import socket
from pathlib import Path

import jaeger
from google.protobuf.json_format import MessageToDict
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import (
    ExportTraceServiceRequest,
)

# For each attribute that holds a port: the attributes with the host's name, and with its address.
PORTS = {
    "net.peer.port": ("net.peer.name", "net.peer.ip"),
    "net.host.port": ("net.host.name", "net.host.ip"),
    "server.port": ("server.address", None),
    "network.peer.port": (None, "network.peer.address"),
}


class Names:
    def __init__(self, system):
        self.by_port = {instance.port: instance for instance in system.instances}
        self.by_port |= {relay.port: self.by_port[relay.target] for relay in system.relays.values()}
        self.paths = {
            str(system.folder / "src"): "/app",
            str(system.folder.parent): "/app",
            str(system.tools): "/opt",
            str(system.run): "/data",
            str(Path(shutil.which("node")).resolve()): "/usr/local/bin/node",
        }

    def text(self, text):
        def address(match):
            instance = self.by_port.get(int(match[1]))
            return f"{instance.service.name}:{instance.service.port}" if instance else match[0]

        for path, replacement in self.paths.items():
            text = text.replace(path, replacement)
        return re.sub(r"127\.0\.0\.1:(\d+)", address, text).replace("127.0.0.1", "192.0.2.1")

    def attributes(self, values, reporter):
        """Returns the attributes to replace, as text."""
        changes = {"host.name": reporter, "host.id": reporter, "process.owner": "app"}
        changes["celery.hostname"] = f"{values.get('celery.hostname', '').split('@')[0]}@{reporter}"
        changes["exception.stacktrace"] = "removed"
        for port, (name, address) in PORTS.items():
            if instance := self.by_port.get(int(values.get(port, 0))):
                changes[port] = str(instance.service.port)
                hosts = {name: instance.service.name, address: instance.address}
                changes |= {key: host for key, host in hosts.items() if values.get(key) == "127.0.0.1"}
        return {key: value for key, value in changes.items() if key in values}


def compact(value):
    return json.dumps(value, separators=(",", ":")) + "\n"


def otlp(batches, names):
    """One export request a line, as the Collector's file exporter writes them."""
    lines = []
    for reporter, _, body in batches:
        batch = MessageToDict(ExportTraceServiceRequest.FromString(body), use_integers_for_enums=True)
        resources = [group["resource"] for group in batch["resourceSpans"]]
        spans = [span for group in batch["resourceSpans"] for scope in group["scopeSpans"] for span in scope["spans"]]
        for part in resources + spans + [p for span in spans for p in span.get("events", []) + span.get("links", [])]:
            for key in part.keys() & {"traceId", "spanId", "parentSpanId"}:
                part[key] = base64.b64decode(part[key]).hex()
            typed = {attribute["key"]: attribute["value"] for attribute in part.get("attributes", [])}
            values = {key: value for key in typed for value in typed[key].values()}
            for key, value in names.attributes(values, reporter).items():
                typed[key].update(dict.fromkeys(typed[key], value))
        lines.append(compact(batch))
    return "traces.jsonl", "".join(lines)


def zipkin(batches, names):
    """A list of traces, as Zipkin's /api/v2/traces returns them."""
    traces = {}
    for reporter, _, body in batches:
        for span in json.loads(body):
            span["tags"] |= names.attributes(span["tags"], reporter)
            traces.setdefault(span["traceId"], []).append(span)
    return "zipkin.json", compact(list(traces.values()))


def thrift(batches, names):
    decoded = []
    for reporter, _, body in batches:
        process, spans = jaeger.read(body)
        for part in [process, *spans]:
            changes = names.attributes({tag["key"]: tag["value"] for tag in part["tags"]}, reporter)
            for tag in part["tags"]:
                tag["value"] = type(tag["value"])(changes.get(tag["key"], tag["value"]))
        decoded.append((process, spans))
    return "jaeger.json", compact(jaeger.reply(decoded))


FORMATS = {"/v1/traces": otlp, "/api/v2/spans": zipkin, "/api/traces": thrift}


def write(system, out, start, seconds, log_offset):
    names, batches = Names(system), list(system.collector.batches)
    span = {"start": int(start) + 1, "end": int(start) + seconds, "step": 5}
    files = [
        *(FORMATS[path](batches, names) for path in {path for _, path, _ in batches}),
        ("access.log", (system.run / "access.log").read_bytes()[log_offset:].decode()),
        ("prometheus.json", system.ask_prometheus("query_range", query=system.spec["metrics"], **span)),
    ]
    if missing := set(system.spec["recordings"]) - {f"calm/{name}.gz" for name, _ in files}:
        raise SystemExit(f"nothing was recorded for {', '.join(missing)}")
    out.mkdir(exist_ok=True)
    for name, text in files:
        text = names.text(text)
        (out / f"{name}.gz").write_bytes(gzip.compress(text.encode(), mtime=0))
        if re.search(f'["@]{re.escape(socket.gethostname())}"', text):
            print(f"warning: {out / name}.gz contains this machine's name")
