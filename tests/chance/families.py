"""Families of small systems in which chance decides the harm. A seed selects the family and its sizes."""

import random

ZONES = 'regions: { "eu": (city: "frankfurt", zones: 3) },'


def work(ms):
    return f'Work(LogNormal(mean: "{ms:g}ms", cv: 0.5))'


def front(steps, more="", replicas=2):
    return f'"web": (replicas: {replicas}, workers: None, {more} endpoints: {{ "get": [Work("1ms"), {steps}] }}),'


def back(replicas, ms, more="", name="api"):
    return f'"{name}": (replicas: {replicas}, {more} endpoints: {{ "get": [{work(ms)}] }}),'


def system(services, rest="", rate=None, load="", within="500ms", seconds=90, to='to: "web/get",'):
    return {
        "services": services, "rest": rest, "rate": rate, "load": load, "within": within, "seconds": seconds, "to": to,
    }


CALL = 'Call(to: "api/get", policies: [Timeout("1s")])'


def random_faults(r, rate):
    what = r.choice(["Partition", "Pause", 'Errors("60%")'])
    return system(
        front(CALL + ', Call(to: "db/get", policies: [Timeout("1s")])') + back(r.randint(3, 6), 10) + back(1, 5, name="db"),
        f'faults: [(what: {what}, target: (count: 1), when: Random(mean: "{r.randint(25, 50)}s", until: "55s"), lasts: "8s")],')


def placement(r, rate):
    place = r.choice(["what: LoseZone, target: (zone: 1)", "what: LoseNodes, target: (node: 2)", "what: LoseNodes, target: (count: 1)"])
    return system(
        front(CALL, 'pod: (cpu: "500m"),', 3) + back(r.randint(1, 2), 10, 'pod: (cpu: "1"),'),
        ZONES + f'nodes: {{ "main": (count: {r.choice([3, 6, 9])}, cpu: "4", memory: "16Gi") }},'
        f'faults: [({place}, when: At("20s"), lasts: "15s")],')


def hot_shard(r, rate):
    shards = r.randint(3, 8)
    return system(
        front(CALL) + f'"api": (replicas: {shards}, endpoints: {{ "get": [{work(4)}, Use(of: "data")] }}),',
        f'components: {{ "data": Database(sharding: Modulo(shards: {shards}), records: 1000) }},'
        'faults: [(what: Pause, target: (service: "api", count: 1), when: At("20s"), lasts: "20s")],',
        load=f"keys: Zipf(keys: 1000, exponent: {r.choice([1.2, 1.6, 2.0])}),")


def primary(r, rate):
    return system(
        front('Call(to: "db/write", policies: [Timeout("1s")])')
        + f'"db": (replicas: {r.choice([3, 5])}, endpoints: {{ "write": [{work(3)}, Use(of: "data", to: "write")] }}),',
        ZONES + 'components: { "data": Database(replication: Leader(synchronous: Any(1), failover: After("15s"))) },'
        'faults: [(what: Pause, target: (service: "db", count: 1), when: At("20s"), lasts: "10s")],')


def raft_fault(r, rate):
    target = r.choice(["member: Number(1)", "member: Follower", "count: 1"])
    return system(
        front(CALL) + '"api": (workers: None, endpoints: { "get": [Use(of: "kv", to: "put")] }),',
        ZONES + 'components: { "kv": Store(group: (members: 3)) },'
        f'faults: [(what: Pause, target: (component: "kv", {target}), when: At("15s"), lasts: "15s")],', seconds=60)


def raft_place(r, rate):
    """No fault. The election decides how far the leader is from the clients."""
    far = r.choice(["tokyo", "singapore", "sydney"])
    return system(
        front(CALL, 'regions: ["eu"],') + '"api": (regions: ["eu"], workers: None, endpoints: { "get": [Use(of: "kv", to: "put")] }),',
        f'regions: {{ "eu": (city: "frankfurt"), "uk": (city: "london"), "far": (city: "{far}") }},'
        'components: { "kv": Store(group: (members: 3, regions: ["eu", "uk", "far"])) },',
        within="150ms", seconds=60)


def partitions(r, rate):
    """A consumer stops, and the records of its partitions wait."""
    return system(
        front('Use(of: "events")')
        + f'"api": (replicas: {r.randint(3, 5)}, workers: 1, endpoints: {{ "get": [{work(10)}] }}),',
        'components: { "events": Stream(to: "api/get", partitions: 8, assignor: CooperativeSticky) },'
        'faults: [(what: Pause, target: (service: "api", count: 1), when: At("20s"), lasts: "20s")],',
        load=f"keys: Zipf(keys: 500, exponent: {r.choice([1.3, 1.8])}),", within=("events.delay.mean", "ms"))


def hashing(r, rate):
    """No fault. Sticky sessions of a few large customers."""
    replicas = r.randint(4, 6)
    return system(
        front(CALL) + back(replicas, round(1000 * r.uniform(1.7, 2.2) / rate), "workers: 1, queue: 20, balancer: ConsistentHash(),"),
        load=f"keys: Uniform(keys: {replicas + r.randint(0, 3)}),", within="1s")


def hashing_fault(r, rate):
    return system(
        front(CALL) + back(r.randint(4, 8), 10, "balancer: ConsistentHash(),"),
        'faults: [(what: Pause, target: (service: "api", pod: 1), when: At("20s"), lasts: "20s")],',
        load=f"keys: Zipf(keys: 1000, exponent: {r.choice([1.4, 2.0])}),")


def connections(r, rate):
    """No fault. Each of a few clients has one gRPC connection, and two of them can share a server."""
    clients = r.randint(2, 3)
    return system(
        front(CALL, 'upstreams: { "api": (protocol: Grpc) },', clients)
        + back(clients + r.randint(2, 4), round(550 * clients / rate), "workers: 1, queue: 3, balancer: Random,"),
        within="1s")


def connections_fault(r, rate):
    return system(
        front(CALL, 'upstreams: { "api": (protocol: Grpc) },', 2) + back(r.randint(4, 8), 10, "balancer: Random,"),
        'faults: [(what: Pause, target: (service: "api", pod: 0), when: At("20s"), lasts: "15s")],')


def neighbour(r, rate):
    """No fault. The scheduler may put the API beside a busy batch worker."""
    return system(
        front(CALL, 'pod: (cpu: "100m"),', 1) + back(1, round(500 / rate), 'pod: (cpu: "100m"),')
        + '"batch": (workers: 4, pod: (cpu: "100m"), endpoints: { "run": [Work("400ms")] }),',
        f'nodes: {{ "main": (count: {r.randint(2, 3)}, cpu: "1", memory: "8Gi") }},',
        load='), "jobs": (to: "batch/run", users: (count: 2, think: "10ms"),', within="300ms")


def canary(r, rate):
    errors = r.choice([8, 10, 12])
    return system(
        front(CALL) + back(4, 10, 'pod: (startup: "2s"), rollout: Canary(steps: [SetWeight(20), Pause("20s")], '
                           'analysis: (checks: [ErrorRate(max: "5%")], interval: "15s", min_requests: 10)),'),
        f'releases: [(service: "api", when: At("10s"), version: (name: "v2", error_rate: "{errors}%"))],'
        'allow: [Harm("requests")],', seconds=120)


def bad_keys(r, rate):
    """A release fails for a few keys, and one of them may be a popular one."""
    return system(
        front(CALL) + back(3, 10, 'pod: (startup: "2s"),'),
        f'releases: [(service: "api", when: At("10s"), version: (name: "v2", bad_keys: "{r.choice([1, 2])}%"))],'
        'allow: [Harm("requests")],', load=f"keys: Zipf(keys: 10000, exponent: {r.choice([1.0, 1.2])}),")


def spot(r, rate):
    return system(
        front(CALL, 'pod: (cpu: "500m", startup: "5s"),') + back(r.randint(1, 2), 10, 'pod: (cpu: "1", startup: "15s"),'),
        f'nodes: {{ "spot": (count: 4, cpu: "4", memory: "16Gi", provision: "20s", '
        f'spot: (lifetime: Exponential(mean: "{r.choice([10, 20])}min"), notice: "2s")) }}, allow: [Harm("requests")],', seconds=120)


def autoscaler(r, rate):
    """No fault. New pods take a varying time to start."""
    return system(
        front(CALL) + back(1, round(1000 * 0.55 * 2 / rate), f'workers: 1, pod: (cpu: "1", startup: LogNormal(mean: "{r.randint(8, 15)}s", cv: 1.0)), '
                           'autoscaler: Hpa(min: 1, max: 4, cpu: "60%"),'),
        rate=f'Steps([("0s", "{rate // 2}/s"), ("20s", "{rate}/s")])', within="1s", seconds=150)


def script(r, rate):
    code = r.choice(["if now == 20 { inject(shuffled(targets())[0]); }",
                     "if now > 10 && now < 50 && random() < 0.01 { inject(targets()[0]); }",
                     "if now == 20 { inject(busiest()); }"])
    return system(
        front(CALL) + back(3, 10),
        f'faults: [(what: Pause, target: (service: "api"), when: Script(code: "{code}"), lasts: "10s")],')


def journey(r, rate):
    return system(
        front(CALL) + back(r.randint(3, 5), 10) + back(1, 20, name="pay"),
        'faults: [(what: Pause, target: (count: 1), when: At("30s"), lasts: "15s")], warm_up: "15s",',
        rate=f'"{rate // 3}/s"', to='visit: (think: "1s", patience: "3s", steps: { "look": (to: "web/get"), "again": (to: "web/get"), '
        '"pay": (to: "pay/get", on_error: Repeat(after: "1s")) }),', within=("users.journeys.lost_share", "%"))


def probe_phase(r, rate):
    """A fixed pause of a fixed pod. The phase of its liveness probe decides whether it is restarted."""
    return system(
        front(CALL) + back(1, 10, f'pod: (startup: "{r.randint(40, 60)}s"), probes: (liveness: (period: "10s", failure_threshold: 1)),'),
        f'faults: [(what: Pause, target: (service: "api"), when: At("20s"), lasts: "{r.randint(3, 4)}s")],', seconds=150)


def retry_storm(r, rate):
    """A short, fixed slowdown. The queue that it leaves decides whether retries keep the service overloaded."""
    return system(
        front('Call(to: "api/get", policies: [Retry(attempts: 3, first: "10ms"), Timeout("1s")])')
        + back(1, round(1000 * r.uniform(0.55, 0.65) / rate, 1), "workers: 1,"),
        f'faults: [(what: Slow(2.5), target: (service: "api"), when: At("20s"), lasts: "{r.choice([2, 2.5])}s")],'
        'allow: [Harm("requests")],', within="1s")


def breaker(r, rate):
    """No fault. Steady errors can open a circuit breaker."""
    return system(
        front('Call(to: "api/get", policies: [Retry(attempts: 3, first: "5ms"), '
              'CircuitBreaker(window: Calls(10), minimum_calls: 10, failures: "50%", wait: "20s", trials: 2)])', replicas=1)
        + back(2, 10, f'error_rate: "{r.choice([6, 7])}%",'), 'allow: [Harm("requests")],')


def monkey(r, rate):
    return system(
        front(CALL, 'pod: (startup: "5s"),', 3) + back(r.randint(2, 4), 10, 'pod: (startup: "10s"), probes: (readiness: ()),'),
        ZONES + f'faults: [(what: Crash, when: Monkey(level: {r.choice([0.05, 0.1])}, every: "15s", until: "50s"))],', seconds=120)


def lock_convoy(r, rate):
    """A rare, long transaction holds the lock that every request needs."""
    hold = f'Mixture([({rate * r.choice([200, 400, 800])}, Constant("3ms")), (1, Uniform(low: "3s", high: "12s"))])'
    return system(
        front(f'Use(of: "row", steps: [Sleep({hold})])'),
        'components: { "row": Lock(timeout: "1s") }, allow: [Harm("requests")],', seconds=60)


def cached_error(r, rate):
    """A cache keeps a rare error of its origin, and the key may be a popular one."""
    return system(
        front(f'Use(of: "pages", steps: [{CALL}])') + back(2, 10, f'error_rate: "{r.choice([0.5, 1])}%",'),
        f'components: {{ "pages": Cache(shared: true, ttl: "5s", negative_ttl: "{r.randint(20, 30)}s") }},'
        'allow: [Harm("requests")],', load=f"keys: Zipf(keys: 50, exponent: {r.choice([1.5, 2.0])}),", seconds=60)


def bursts(r, rate):
    """A rare burst of arrivals, of random length, overflows a short queue."""
    phases = f'(factor: "100%", mean: "{r.choice([150, 300, 600])}s"), (factor: "600%", mean: "{r.randint(3, 6)}s")'
    return system(
        f'"web": (workers: 1, queue: 10, endpoints: {{ "get": [{work(round(350 / rate))}] }}),',
        'allow: [Harm("requests")],', load=f"arrivals: Bursty(phases: [{phases}]),", seconds=60)


def pool_deadlock(r, rate):
    """Each request takes a second connection, so a chance cluster of arrivals deadlocks the pool."""
    inner = 'Use(of: "pool", steps: [Call(to: "db/get")])'
    return system(
        front(f'Use(of: "pool", steps: [Sleep("{1000 * r.uniform(0.17, 0.25) / rate:.1f}ms"), {inner}])', replicas=1)
        + back(1, 1, name="db"),
        f'components: {{ "pool": Pool(to: "db", max: 5, timeout: "{r.randint(1, 2)}s") }}, allow: [Harm("requests")],',
        seconds=60)


def model_swap(r, rate):
    """A rare request for a second model evicts the popular one from their shared GPU."""
    model = f'Batcher(on: "gpus", memory: "60%", load_time: "{r.randint(3, 6)}s", time: [(1, "4ms"), (32, "20ms")])'
    return system(
        '"web": (workers: None, endpoints: { "get": [Use(of: "popular")], "other": [Use(of: "rare")] }),',
        f'components: {{ "gpus": Gpus(), "popular": {model}, "rare": {model} }},'
        'warm_up: "10s", allow: [Harm("requests")],',
        to=f'mix: {{ "web/get": {rate * r.choice([150, 300, 600])}, "web/other": 1 }},', seconds=70)


FAMILIES = [random_faults, placement, hot_shard, primary, raft_fault, raft_place, partitions, hashing, hashing_fault,
            connections, connections_fault, neighbour, canary, bad_keys, spot, autoscaler, script, journey, probe_phase,
            retry_storm, breaker, monkey, lock_convoy, cached_error, bursts, pool_deadlock, model_swap]


def make(seed):
    r = random.Random(seed)
    family = FAMILIES[seed % len(FAMILIES)]
    rate = r.choice([20, 24, 30, 40])
    return dict(family(r, rate), family=family.__name__, base_rate=rate)


def text(seed, limit=1.0):
    """`limit` is the allowed harm: the percentage of bad requests, or the limit on the family's metric."""
    s = make(seed)
    if isinstance(s["within"], tuple):
        check = f'(metric: "{s["within"][0]}", below: "{limit:.4f}{s["within"][1]}")'
    else:
        check = f'(slo: "users", good: "{100 - limit:.4f}%", within: "{s["within"]}")'
    rate = s["rate"] or f'"{s["base_rate"]}/s"'
    return (f'Scenario(name: "{s["family"]} {seed}", duration: "{s["seconds"]}s", services: {{ {s["services"]} }}, {s["rest"]}\n'
            f'workloads: {{ "users": ({s["to"]} rate: {rate}, policies: [Timeout("2s")], {s["load"]}) }},\nexpect: [{check}])\n')
