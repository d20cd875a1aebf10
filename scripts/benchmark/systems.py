"""Generates scenarios, or takes them from the repository."""

import re
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
MILLION = HERE / "million-a-second.ron"
SHOP = HERE / "shop.ron"

# In each team of ten services, the ones that each member calls. A request makes ten calls.
CALLEES = {0: [1, 2, 3], 1: [4, 5], 2: [6, 7], 3: [8, 9]}


@dataclass(frozen=True)
class System:
    """Teams of ten services with probes, autoscalers, retries and timeouts."""

    services: int = 10
    pods: int = 3
    rate: int = 50
    duration: str = "1min"
    has_alerts: bool = False
    has_slos: bool = False
    # A fifth of the calls to the last service of each team fail, and a check fails with them.
    is_failing: bool = False
    # The service times are marked as guesses, which `import --into` may replace.
    is_guessed: bool = False

    def service(self, number: int) -> str:
        team = number - number % 10
        callees = [team + member for member in CALLEES.get(number % 10, [])]
        calls = "".join(f'Call(to: "s{to}/get", policies: [Retry(attempts: 2), Timeout("1s")]),\n' for to in callees)
        errors = 'error_rate: "20%",' if self.is_failing and number % 10 == 9 else ""
        return f""""s{number}": (
            replicas: {self.pods}, workers: 16, {errors}
            pod: (cpu: "500m", memory: "256MiB", startup: "5s"),
            probes: (readiness: (period: "10s"), liveness: (period: "10s")),
            autoscaler: Hpa(min: {self.pods}, max: {3 * self.pods}, cpu: "70%"),
            endpoints: {{ "get": [
                Work(LogNormal(mean: "2ms", cv: 0.8)),{" // guess" if self.is_guessed else ""}
                {calls}] }},
        ),\n"""

    def write(self, directory: Path) -> Path:
        numbers = range(self.services)
        mix = ", ".join(f'"s{number}/get": 1' for number in numbers[::10])
        slos = ", ".join(f'"s{number}": (objective: "99.9%")' for number in numbers)
        fields = [
            f'name: "{self.services} services", duration: "{self.duration}"',
            f"services: {{\n{''.join(map(self.service, numbers))}}}",
            f'workloads: {{ "users": (mix: {{ {mix} }}, rate: "{self.rate}/s") }}',
        ]
        if self.has_alerts:
            (directory / "alerts.yaml").write_text((HERE / "alerts.yaml").read_text())
            fields.append('monitoring: (rules: ["alerts.yaml"])')
        if self.has_slos:
            fields.append(f"monitoring: (slos: {{ {slos} }})")
        if self.is_failing:
            fields.append('expect: [(slo: "users", good: "99%", within: "1s")]')
        path = directory / f"system-{len(list(directory.iterdir()))}.ron"
        path.write_text("Scenario(\n" + ",\n".join(fields) + ",\n)\n")
        return path


def extract(source: str, pattern: str) -> str:
    found = re.search(pattern, (ROOT / source).read_text(), re.DOTALL)
    if not found:
        raise LookupError(f"{source} no longer has the scenario of this benchmark")
    return found[1]


def readme_shop() -> str:
    return extract("README.md", r"<!-- file: shop\.ron -->\n```ron\n(.*?)```")


def fleet(has_network: bool) -> str:
    """The scenario whose instructions tests/instructions.rs counts."""
    text = extract("scenarios/benches/paths/mod.rs", r'const FLEET: &str = r#"(.*?)"#;')
    return text.replace("services: {", 'regions: { "here": (zones: 3) }, services: {', 1) if has_network else text


def world_cup() -> str:
    text = (ROOT / "scenarios/worldcup98.ron").read_text()
    return text.replace('"data/', f'"{ROOT}/scenarios/data/').replace('sample_every: "1min"', 'sample_every: "2s"')


def black_friday() -> str:
    """Without its checks, whose windows lie beyond a short run."""
    text = (ROOT / "scenarios/black-friday.ron").read_text()
    return re.sub(r"\n    expect: \[.*?\n    \],", "", text, flags=re.DOTALL)


def raft_store() -> str:
    """Without its faults, and without the setting for them that the baseline lacks."""
    text = (ROOT / "scenarios/raft-kv.ron").read_text().replace(", retry_writes: true", "")
    return re.sub(r"\n    faults: \[.*?\n    \],", "", text, flags=re.DOTALL)


def each(count: int, entry: str) -> str:
    """`count` copies of `entry`, in which `#` is the number of the copy."""
    return "".join(entry.replace("#", str(number)) + ",\n" for number in range(count))


def teams(count: int) -> str:
    """Independent pairs of services, each with a workload, a fault and a check in a window of its own."""
    services = '"front#": (endpoints: {"get": [Call(to: "back#")]}), "back#": (endpoints: {"get": [Work("1ms")]})'
    workload = '"users#": (to: "front#", rate: "10/s")'
    fault = '(what: Errors("80%"), target: (service: "back#"), when: At("15s"), lasts: "10s")'
    check = '(metric: "back#.p99", below: "1s", during: Between("#ms", "10s"))'
    return (
        f'Scenario(name: "teams", duration: "40s", sample_every: "1s", services: {{{each(count, services)}}}, '
        f"workloads: {{{each(count, workload)}}}, faults: [{each(count, fault)}], expect: [{each(count, check)}])"
    )


def paging_teams(count: int, directory: Path) -> Path:
    """Teams whose incidents each fire an alert, and a check that all of them page in time."""
    rule = 'sum by (job) (rate(http_requests_total{status=~"5.."}[10s])) > 1'
    (directory / "errors.yaml").write_text(f"groups: [{{name: all, rules: [{{alert: Errors, expr: '{rule}'}}]}}]\n")
    monitoring = 'monitoring: (rules: ["errors.yaml"], scrape_interval: "5s", evaluation_interval: "5s")'
    text = teams(count).replace('duration: "40s"', 'duration: "90s"').replace('lasts: "10s"', 'lasts: "1min"')
    checks = f'{monitoring}, expect: [(metric: "pager.delay", below: "1min")])'
    path = directory / f"paging-{count}.ron"
    path.write_text(text[: text.index("expect: ")] + checks)
    return path


def queues(count: int) -> str:
    """Independent producers, each with a queue, a stream and their consumer."""
    services = (
        '"producer#": (endpoints: {"get": [Use(of: "queue#"), Use(of: "stream#")]}), '
        '"consumer#": (endpoints: {"process": [Work("5ms")]})'
    )
    components = '"queue#": Queue(to: "consumer#"), "stream#": Stream(to: "consumer#", partitions: 4)'
    workload = '"users#": (to: "producer#", rate: "10/s")'
    return (
        f'Scenario(name: "queues", duration: "1min", services: {{{each(count, services)}}}, '
        f"components: {{{each(count, components)}}}, workloads: {{{each(count, workload)}}})"
    )
