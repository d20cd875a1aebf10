"""Generates experiments from a seed. Each cluster has a history, and gameday gets only a dump of the result."""

import random

from manifests import (
    HOST,
    ZONE,
    apart,
    app,
    experiment,
    pdb,
    priority,
    quota,
    spread,
    tolerate,
)

NODES = ["a1 b1 c1", "a1 a2 b1 b2", "a1 a2 b1 c1", "a1 b1 b2 c1 c2"]
REVISION = ["pod-template-hash"]


def placement(rng, name, kind):
    """Returns the scheduling rules of a pod template."""
    options = [{}, {"nodeTaintsPolicy": "Honor"}, {"minDomains": 3}, {"whenUnsatisfiable": "ScheduleAnyway"}]
    revision = {"matchLabelKeys": REVISION} if kind == "Deployment" and rng.random() < 0.4 else {}
    rules = [
        {},
        {},
        spread(rng.choice([ZONE, HOST]), {"app": name}, **rng.choice(options), **revision),
        apart(name, rng.choice([ZONE, HOST, HOST]), **revision),
        {"main": {"ports": [{"containerPort": 8080, "hostPort": 9000 + len(name)}]}},
    ]
    return rng.choice(rules) | rng.choice([{}, {}, tolerate(20, ["repair"])])


def workload(rng, name):
    kind = rng.choice(["Deployment"] * 3 + ["StatefulSet"])
    rules = placement(rng, name, kind)
    replicas = rng.randint(1, 3 if {"affinity", "main"} & set(rules) else 5)
    spec = {"podManagementPolicy": "Parallel"} if kind == "StatefulSet" else {}
    surge = rng.choice([None, (1, 0), (0, 1), (2, 1)]) if kind == "Deployment" else None
    cpu = rng.choice(["200m", "500m", "900m"])
    return app(name, replicas, cpu, kind, surge, rng.choice([5, 10]), spec, labels={"tier": "x"}, **rules)


def cluster(rng, name):
    """Returns the objects, the nodes, the workloads, and the steps that come before the dump."""
    nodes = rng.choice(NODES).split()
    apps = [workload(rng, own) for own in ["web", "cart", "search"][: rng.randint(1, 3)]]
    names = [own["metadata"]["name"] for own in apps]
    budgets = [{"maxUnavailable": 1}, {"minAvailable": 1}, {"minAvailable": "50%"}, {"minAvailable": 2}]
    objects = [pdb({"app": own}, **rng.choice(budgets)) for own in names if rng.random() < 0.5]
    if not objects and rng.random() < 0.5:
        objects = [pdb({"tier": "x"}, maxUnavailable=rng.randint(1, 2))]
    if rng.random() < 0.2:
        objects.append(quota(pods=str(sum(own["spec"]["replicas"] for own in apps) + rng.randint(0, 2))))
    elif rng.random() < 0.4:
        objects.append(app("agent", cpu="300m", kind="DaemonSet", tolerations=rng.choice([[], [{"operator": "Exists"}]])))
    if rng.random() < 0.2:
        objects.append(priority(name, 1000, preemptionPolicy=rng.choice(["Never", "PreemptLowerPriority"])))
        apps[0]["spec"]["template"]["spec"]["priorityClassName"] = name
    # The nodes that are cordoned at first stay emptier than the others.
    late = rng.sample(nodes, rng.randint(0, len(nodes) - 1))
    history = [(0, "uncordon", node) for node in late[rng.random() < 0.3 :]]
    deployments = [own["metadata"]["name"] for own in apps if own["kind"] == "Deployment"]
    if deployments and rng.random() < 0.2:
        history.append((0, "release", rng.choice(deployments), "never"))
    options = {"nodes": " ".join(nodes), "cpu": rng.choice(["2", "4"]), "settle": 40}
    options["node_specs"] = {node: {"unschedulable": True} for node in late}
    return objects + apps, options, names, history


def operation(rng, names, nodes):
    name, node = rng.choice(names), rng.choice(nodes)
    choices = [
        ("drain", node),
        ("drain", node),
        ("release", name, "v2"),
        ("release", name, "v2", rng.choice(["100m", "1200m"])),
        ("scale", name, rng.randint(1, 7)),
        ("taint", node, "repair"),
    ]
    return rng.choice(choices)


def operations(seed):
    """One operation on a generated cluster."""
    rng, name = random.Random(seed), f"g{seed}"
    objects, options, names, history = cluster(rng, name)
    step = (10, *operation(rng, names, options["nodes"].split()))
    return [experiment(name, 140, objects, *history, step, **options) | {"dump": True}]


def drains(seed):
    """A drain of each node of a generated cluster. Each gets its own copy of the cluster."""
    found = []
    for node in cluster(random.Random(seed), "")[1]["nodes"].split():
        name = f"d{seed}-{node}"
        objects, options, _, history = cluster(random.Random(seed), name)
        found.append(experiment(name, 110, objects, *history, (10, "drain", node), **options) | {"dump": True})
    return found
