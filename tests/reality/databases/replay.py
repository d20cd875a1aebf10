"""Writes the scenario that repeats a schedule in gameday. `replay.py sentinel-1` prints one."""

import sys

from schedules import Fault, Schedule, generate

# The clients, with their timeouts.
CLIENTS = {"patient": "30s", "quick": "500ms"}
# The shard of the only key in a cluster of three.
SHARD = 1
# How long Patroni takes to start PostgreSQL and to recover its data. Redis starts in under 0.1 s.
PATRONI_STARTUP = "3s"


def database(schedule: Schedule) -> str:
    settings = schedule.settings
    sharding = ""
    if schedule.system == "sentinel":
        down_after, timeout = settings["down_after_seconds"], settings["failover_timeout_seconds"]
        failover = f'Sentinel(down_after: "{down_after}s", failover_timeout: "{timeout}s")'
        if settings["min_replicas_to_write"]:
            failover += f", min_replicas_to_write: {settings['min_replicas_to_write']}"
    elif schedule.system == "cluster":
        sharding = "sharding: Slots(shards: 3),"
        failover = f'RedisCluster(node_timeout: "{settings["node_timeout_seconds"]}s")'
    else:
        failover = 'Lease("etcd")'

    persistence = "AppendOnly" if settings["persistent"] else "Off"
    return f"Database({sharding} records: 1000, replication: Leader(failover: {failover}, persistence: {persistence}))"


def member(schedule: Schedule, role: str, more: str = "") -> str:
    shard = f", shard: {SHARD}" if schedule.system == "cluster" else ""
    return f'(component: "data", member: {role.title()}{shard}{more})'


def cut(schedule: Schedule, fault: Fault) -> list[tuple[str, str]]:
    """The pairs of ends that a cut separates."""
    victim = member(schedule, fault.target)
    if not fault.clients:
        return [("()", victim)]

    inside, outside = (f'(workload: "{name}")' for name in sorted(CLIENTS, reverse=fault.clients == [1]))
    if fault.target == "follower":
        # The client that is cut off with a follower has no use for it.
        return [("()", victim), (inside, '(service: "db")')]

    pairs = [('(service: "db")', victim), (outside, victim), (inside, member(schedule, "follower", ", count: 2"))]
    if schedule.system == "patroni":
        pairs.append(('(component: "etcd")', victim))
    return pairs


def injections(schedule: Schedule) -> tuple[list[str], list[str]]:
    """The faults and the operator actions."""
    faults, actions = [], []
    for fault in schedule.faults:
        target = f"target: {member(schedule, fault.target)}"
        when = f'when: At("{fault.start_seconds}s")'
        lasts = f'lasts: "{fault.seconds}s"'
        if fault.kind == "switchover":
            actions.append(f"(do: Switchover, {target}, {when})")
        elif fault.kind == "stop" and schedule.system == "patroni":
            faults.append(f"(what: DeletePods, {target}, {when})")
        elif fault.kind in ("kill", "stop", "pause"):
            faults.append(f"(what: {'Pause' if fault.kind == 'pause' else 'Crash'}, {target}, {when}, {lasts})")
        elif fault.kind == "cut":
            faults += [f"(what: Partition, from: {a}, target: {b}, {when}, {lasts})" for a, b in cut(schedule, fault)]
    return faults, actions


def scenario(schedule: Schedule) -> str:
    is_redis = schedule.system != "patroni"
    components = f'"data": {database(schedule)},'
    if not is_redis:
        timers = 'lease: "{ttl}s", renew_every: "{loop_wait}s", renew_timeout: "{retry_timeout}s"'
        components += f' "etcd": Store(group: (members: 1), {timers.format(**schedule.settings)}),'

    endpoints = '"write": [Work("50us"), Use(of: "data", to: "write")],'
    workloads = ""
    for name, timeout in CLIENTS.items():
        workloads += f"""
        "{name}": (to: "db/write", rate: "20/s", arrivals: Deterministic, keys: Uniform(keys: 1),
            policies: [Timeout("{timeout}")]),"""
    for index, fault in enumerate(schedule.faults):
        if fault.kind == "slow":
            endpoints += f' "slow{index}": [{"Work" if is_redis else "Sleep"}("{fault.seconds}s"), Use(of: "data")],'
            workloads += f"""
        "slow{index}": (to: "db/slow{index}", keys: Uniform(keys: 1),
            arrivals: Herd(at: "{fault.start_seconds}s", count: 1)),"""

    server = "event_loop: true" if is_redis else f'pod: (startup: "{PATRONI_STARTUP}")'
    faults, actions = injections(schedule)
    return f"""Scenario(
    name: "{schedule.name}", duration: "{schedule.seconds}s", warm_up: "0s", sample_every: "100ms",
    components: {{ {components} }},
    services: {{ "db": (
        replicas: {6 if schedule.system == "cluster" else 3}, workers: None, stateful: (), {server},
        endpoints: {{ {endpoints} }},
    ) }},
    workloads: {{{workloads}
    }},
    faults: [{", ".join(faults)}],
    actions: [{", ".join(actions)}],
    expect: [(metric: "data.lost", below: 1)],
)"""


if __name__ == "__main__":
    system, seed = sys.argv[1].split("-")
    print(scenario(generate(system, int(seed))))
