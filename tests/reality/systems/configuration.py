"""Reads the services of a Compose file or of Kubernetes manifests, so that what runs is what is imported."""

import shlex
from dataclasses import dataclass

import yaml


@dataclass
class Service:
    name: str
    image: str  # without the tag
    command: list
    env: dict
    replicas: int
    port: int  # 0 if it does not listen
    mounted: str  # the contents of its configuration file


def read(path):
    documents = list(yaml.safe_load_all(path.read_text()))
    if "services" in documents[0]:
        return [compose(path.parent, name, spec) for name, spec in documents[0]["services"].items()]
    maps = {d["metadata"]["name"]: d["data"] for d in documents if d["kind"] == "ConfigMap"}
    return [deployment(d, maps) for d in documents if d["kind"] == "Deployment"]


def compose(folder, name, spec):
    command = spec.get("command", [])
    shared = (folder / spec["env_file"]).read_text().split() if "env_file" in spec else []
    files = [folder / volume.split(":")[0] for volume in spec.get("volumes", []) if volume.startswith("./")]
    return Service(
        name=name,
        image=spec["image"].split(":")[0],
        command=shlex.split(command) if isinstance(command, str) else command,
        env=dict(line.split("=", 1) for line in shared) | spec.get("environment", {}),
        replicas=spec.get("deploy", {}).get("replicas", 1),
        port=int((spec.get("expose") or spec.get("ports", ["0"]))[0].split(":")[-1]),
        mounted="".join(file.read_text() for file in files),
    )


def deployment(document, maps):
    pod = document["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    shared = {k: v for source in container.get("envFrom", []) for k, v in maps[source["configMapRef"]["name"]].items()}
    return Service(
        name=document["metadata"]["name"],
        image=container["image"].split(":")[0],
        command=container.get("command", []) + container.get("args", []),
        env=shared | {variable["name"]: variable["value"] for variable in container.get("env", [])},
        replicas=document["spec"]["replicas"],
        port=container["ports"][0]["containerPort"],
        mounted="".join(text for v in pod.get("volumes", []) for text in maps[v["configMap"]["name"]].values()),
    )
