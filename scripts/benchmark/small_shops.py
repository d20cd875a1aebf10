"""Generates healthy systems of two services, which differ in their components, traffic and checks."""

from dataclasses import dataclass

WORK = {"fixed": '"20ms"', "random": 'Exponential(mean: "20ms")', "skewed": 'LogNormal(p50: "15ms", p99: "90ms")'}
CHECKS = {
    "slo99": '(slo: "users", good: "99%", within: "1s")',
    "slo999": '(slo: "users", good: "99.9%", within: "1s")',
    "errors": '(metric: "error_rate", below: "1%")',
    "p99": '(metric: "latency.p99", below: "500ms")',
    "p95+errors": '(metric: "latency.p95", below: "300ms"), (metric: "error_rate", below: "1%")',
}


@dataclass(frozen=True)
class Design:
    store: str = ""
    # The step of the front end, in which `CALL` is the call to the back end.
    web_step: str = "CALL"
    back_step: str = ""
    back_settings: str = ""


PLAIN = Design()
CACHE = Design('Cache(entries: 200, ttl: "10s", shared: true)', 'Use(of: "store", steps: [CALL])')
DATABASE = Design('Database(replication: Leader(failover: After("10s")))', back_step='Use(of: "store", to: "write")')
QUEUE = Design('Queue(to: "back/get", prefetch: 4)', 'Use(of: "store")')
STREAM = Design('Stream(to: "back/get", partitions: 6)', 'Use(of: "store")')
RAFT = Design("Store(group: (members: 3), check: true)", back_step='Use(of: "store", to: "put")')
AUTOSCALER = Design(back_settings='cores: 1, autoscaler: Hpa(min: 3, max: 10, cpu: "60%"),')


@dataclass(frozen=True)
class Shop:
    design: Design
    work: str
    check: str
    minutes: int
    # The load is either a rate per second or a number of users.
    rate: int = 0
    users: int = 0
    timeout: str = ""
    errors: str = "0%"
    has_zones: bool = False

    def text(self, seed: int, fields: str = "") -> str:
        timeout = f'Timeout("{self.timeout}")' if self.timeout else ""
        call = f'Call(to: "back/get", policies: [Retry(attempts: 3, elsewhere: true), {timeout}])'
        users = f'users: (count: {self.users}, think: Exponential(mean: "1s"))'
        load = users if self.users else f'rate: "{self.rate}/s"'
        regions = 'regions: {"main": (zones: 3)},' if self.has_zones else ""
        components = f'components: {{"store": {self.design.store}}},' if self.design.store else ""

        return f"""Scenario(
            name: "Shop", duration: "{self.minutes}min", seed: {seed}, {regions} {components}
            services: {{
                "web": (replicas: 2, workers: 32, error_rate: "{self.errors}",
                    endpoints: {{"get": [Work("3ms"), {self.design.web_step.replace("CALL", call)}]}}),
                "back": (replicas: 3, workers: 4, probes: (readiness: (period: "2s")), {self.design.back_settings}
                    pod: (cpu: "1", startup: "10s", termination: (pre_stop: "5s")),
                    endpoints: {{"get": [Work({WORK[self.work]}), {self.design.back_step}]}}),
            }},
            workloads: {{"users": (to: "web/get", {load}, keys: Zipf(keys: 2000, exponent: 0.9))}},
            expect: [{CHECKS[self.check]}],
            {fields}
        )"""


SHOPS = [
    Shop(PLAIN, "skewed", "errors", minutes=5, rate=50, timeout="2s", has_zones=True),
    Shop(CACHE, "skewed", "p95+errors", minutes=2, rate=20, timeout="1s", errors="0.01%", has_zones=True),
    Shop(DATABASE, "fixed", "p95+errors", minutes=2, rate=5),
    Shop(QUEUE, "fixed", "p99", minutes=3, rate=20, errors="0.01%"),
    Shop(STREAM, "random", "slo99", minutes=5, rate=20),
    Shop(RAFT, "fixed", "slo99", minutes=5, rate=20),
    Shop(AUTOSCALER, "fixed", "p99", minutes=5, rate=5, errors="0.01%", has_zones=True),
    Shop(PLAIN, "fixed", "slo99", minutes=3, rate=20, errors="0.1%"),
    Shop(PLAIN, "random", "slo99", minutes=5, users=20, timeout="2s", errors="0.1%", has_zones=True),
    Shop(CACHE, "random", "slo999", minutes=5, users=50, timeout="2s", errors="0.01%", has_zones=True),
    Shop(DATABASE, "skewed", "errors", minutes=5, users=5, errors="0.1%"),
    Shop(QUEUE, "random", "slo99", minutes=5, users=50, errors="0.1%"),
    Shop(STREAM, "skewed", "errors", minutes=5, users=50, errors="0.01%", has_zones=True),
    Shop(RAFT, "random", "slo99", minutes=5, users=20, timeout="2s"),
    Shop(AUTOSCALER, "fixed", "slo99", minutes=3, users=5, timeout="1s", errors="0.01%"),
    Shop(PLAIN, "random", "slo99", minutes=2, users=20, has_zones=True),
]
