"""Builds Kubernetes objects for experiments. Node a1 is the first of zone a."""

import json

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
WEB = {"app": "web"}


def item(version, kind, name, **fields):
    return dict(apiVersion=version, kind=kind, metadata={"name": name}, **fields)


def app(name="web", replicas=3, cpu="500m", kind="Deployment", surge=None, stop=5, spec=(), main=(), labels=(), **pod):
    container = {"name": "main", "image": f"example/{name}:v1", "ports": [{"containerPort": 8080}],
                     "resources": {"requests": {"cpu": cpu, "memory": "128Mi"}} if cpu else {},
                     "readinessProbe": {"tcpSocket": {"port": 8080}, "initialDelaySeconds": 10, "periodSeconds": 1},
                     "lifecycle": {"preStop": {"sleep": {"seconds": stop}}}}
    spec = dict(spec, selector={"matchLabels": {"app": name}},
                template={"metadata": {"labels": dict(labels, app=name)}, "spec": dict(pod, containers=[container | dict(main)])})
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    if surge:
        spec["strategy"] = {"rollingUpdate": {"maxSurge": surge[0], "maxUnavailable": surge[1]}}
    return item("apps/v1", kind, name, spec=spec)


def pdb(labels=WEB, **spec):
    return item("policy/v1", "PodDisruptionBudget", "-".join(labels.values()), spec=dict(spec, selector={"matchLabels": labels}))


def spread(key=ZONE, labels=WEB, **more):
    return {"topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule",
                                               "labelSelector": {"matchLabels": labels}} | more]}


def apart(name="web", key=HOST, rule="podAntiAffinity", **more):
    return {"affinity": {rule: {"requiredDuringSchedulingIgnoredDuringExecution": [
        {"topologyKey": key, "labelSelector": {"matchLabels": {"app": name}}} | more]}}}


def tolerate(seconds=None, keys=("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")):
    return {"tolerations": [dict(key=key, operator="Exists", effect="NoExecute", **({"tolerationSeconds": seconds} if seconds else {}))
                            for key in keys]}


def hpa(low, high, **spec):
    return item("autoscaling/v2", "HorizontalPodAutoscaler", "web", spec=dict(
        spec, minReplicas=low, maxReplicas=high, scaleTargetRef={"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        metrics=[{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}]))


def quota(**hard):
    return item("v1", "ResourceQuota", "team", spec={"hard": hard})


def priority(name, value, **more):
    return item("scheduling.k8s.io/v1", "PriorityClass", name, value=value, **more)


def experiment(name, seconds, objects, *steps, nodes="a1 b1 c1", cpu="4", pods="110", settle=25, node_specs=()):
    """Gives the objects their own namespace, region and nodes, so that experiments can share a control plane."""
    room, machines = {"cpu": cpu, "memory": "16Gi", "pods": pods}, []
    for node in nodes.split():
        machines.append(item("v1", "Node", f"{name}-{node}", spec=dict(node_specs).get(node, {}), status={"capacity": room, "allocatable": room}))
        machines[-1]["metadata"]["labels"] = {"rig": name, HOST: f"{name}-{node}", ZONE: f"{name}-{node[0]}", "topology.kubernetes.io/region": name}
    objects = objects + [item("v1", "Service", "web", spec={"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 8080}]})]
    objects = json.loads(json.dumps(objects))
    for one in objects:
        if one["kind"] not in ("PriorityClass", "RuntimeClass"):
            one["metadata"]["namespace"] = name
        if "template" in one.get("spec", {}) or one["kind"] == "Pod":
            one["spec"].get("template", one)["spec"].setdefault("nodeSelector", {})["rig"] = name
    return {"name": name, "seconds": seconds, "settle": settle, "steps": steps,
                       "objects": [item("v1", "Namespace", name)] + machines + objects}


