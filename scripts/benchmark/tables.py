"""The benchmarks. Each prints one table."""

import re
import statistics
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import cluster_dumps
import configurations
import manifests
import recordings
import sessions
import systems
from builds import build, build_baseline
from manual_tables import header, row
from process import Command, Usage, instructions, medians, run, side_by_side
from systems import System

# A table about the cost of one simulation must not let the budget of `run` fill the time.
ONCE: Command = ["--reps", "1"]
UNHURRIED = ["--budget", "10h"]


@dataclass(frozen=True)
class Setup:
    build: Path
    baseline: Path
    rounds: int
    scratch: Path
    # The number of generated systems in the table `shortcuts`.
    systems: int

    def write(self, name: str, text: str) -> Path:
        (self.scratch / name).write_text(text)
        return self.scratch / name


def cpu_row(name: str, new: Usage, old: Usage) -> None:
    """A row of a table with the header of `cpu_header`."""
    compared = [f"{old.cpu_seconds:.3g} s, {old.megabytes:.0f} MB", f"{new.cpu_seconds / old.cpu_seconds:.2f}"]
    row(name, f"{new.cpu_seconds:.3g} s", f"{new.megabytes:.0f} MB", baseline=compared)


def cpu_header() -> None:
    header("Work", "CPU time", "Peak memory", baseline=["Baseline", "Ratio of CPU times"])


def both_builds(setup: Setup, arguments: Command, rounds: int) -> list[Usage]:
    return side_by_side([[binary, *arguments] for binary in (setup.build, setup.baseline)], rounds)


def simulate(binary: Path, scenario: Path) -> Command:
    """Simulates without a report, in a way that every release supports."""
    return [binary, "snapshot", scenario, "--update"]


def instructions_per_request(setup: Setup, binary: Path, text: str, durations: tuple[str, str]) -> int:
    """The difference between a short and a long run, which leaves out the start-up."""
    counts = []
    snapshot = setup.scratch / "snapshots/counted.snap"
    for duration in durations:
        # A comparison with the previous snapshot would count too.
        snapshot.unlink(missing_ok=True)
        scenario = setup.write("counted.ron", re.sub(r'duration: "\w+"', f'duration: "{duration}"', text, count=1))
        count = instructions(simulate(binary, scenario))
        lines = snapshot.read_text().splitlines()
        counts.append((count, next(int(line.split()[1]) for line in lines if line.startswith("requests "))))
    (short, few), (long, many) = counts
    return (long - short) // (many - few)


def request_cost(setup: Setup) -> None:
    header("Scenario", "Instructions per request", baseline=["Baseline", "Ratio"])
    for name, text, durations in [
        ("`fleet`: 1,000 replicas and a timeout", systems.fleet(has_network=False), ("100ms", "300ms")),
        ("The same with network latency", systems.fleet(has_network=True), ("100ms", "300ms")),
        ("`worldcup98`", systems.world_cup(), ("20s", "60s")),
        ("The shop, with about seven calls per request", systems.SHOP.read_text(), ("2min", "6min")),
        ("`black-friday`", systems.black_friday(), ("1min", "2min")),
        ("Imported services", systems.SHOP.with_name("imported.ron").read_text(), ("2min", "6min")),
        ("`chaos-monkey`", (systems.ROOT / "scenarios/chaos-monkey.ron").read_text(), ("2min", "4min")),
        ("A Raft store", systems.raft_store(), ("20s", "50s")),
    ]:
        new, old = (instructions_per_request(setup, one, text, durations) for one in (setup.build, setup.baseline))
        row(name, f"{new:,}", baseline=[f"{old:,}", f"{new / old:.3f}"])


def runs(setup: Setup) -> None:
    cpu_header()
    for name, size in [("worldcup98", "45.5 million requests"), ("black-friday", "3.9 million on 1,000 replicas")]:
        cpu_row(f"`run {name}`: {size}", *both_builds(setup, ["run", name], setup.rounds))


def speed(setup: Setup) -> None:
    header("Work", "Time and memory", baseline=["Baseline", "Times as fast"])
    shop = setup.write("shop.ron", systems.readme_shop())
    million = setup.write("million.ron", systems.MILLION.read_text())
    stream = manifests.stream(setup.scratch / "objects.yaml", 5_000)
    cases: list[tuple[str, list[Command], int]] = [
        ("The README's shop", [simulate(setup.build, shop), simulate(setup.baseline, shop)], 15 * setup.rounds),
        ("2 s at a million req/s", [simulate(one, million) for one in (setup.build, setup.baseline)], setup.rounds),
        ("Import 5,000 objects", [[one, "import", stream] for one in (setup.build, setup.baseline)], setup.rounds),
    ]
    for name, commands, rounds in cases:
        new, old = side_by_side(commands, rounds)
        row(name, new, baseline=[old, f"{old.seconds / new.seconds:.2f}"])


def overhead(setup: Setup) -> None:
    header("Work", "With it", "Simulation alone", "Ratio")

    def alone(system: System) -> Command:
        return simulate(setup.build, system.write(setup.scratch))

    large, pods, quiet = System(services=1_000), System(pods=300, duration="10min"), System(duration="10h", rate=1)
    cases: list[tuple[str, Command, System]] = [
        ("The report of 1,000 services", [setup.build, "run", large.write(setup.scratch), *ONCE], large),
        ("Three alert rules on 3,000 pods", alone(replace(pods, has_alerts=True)), pods),
        ("Ten SLOs over ten quiet hours", alone(replace(quiet, has_slos=True)), quiet),
    ]
    for name, command, system in cases:
        whole, simulation = side_by_side([command, alone(system)], setup.rounds)
        row(name, whole, simulation, f"{whole.seconds / simulation.seconds:.1f}")


def budgets(setup: Setup) -> None:
    header("Command", "Services", "Budget", "Took")
    for verb, services, budget in [("advise", 200, "1min"), ("advise", 1_000, "10s"), ("search", 1_000, "10s")]:
        scenario = System(services=services, rate=10, is_failing=verb == "advise").write(setup.scratch)
        check = ["--expect", "run.ok_share > 99%"] if verb == "search" else []
        row(f"`{verb}`", f"{services:,}", budget, run([setup.build, verb, scenario, "--budget", budget, *check])[0])


def answers(setup: Setup) -> None:
    cpu_header()
    old = manifests.stream(setup.scratch / "old.yaml", 30 * manifests.OBJECTS_PER_SERVICE)
    # A harmless change takes longest, because every drill is repeated with each guess varied.
    one = setup.write("one.yaml", old.read_text().replace("{cpu: '1',", "{cpu: '2',", 1))
    every = setup.write("all.yaml", old.read_text().replace("{cpu: '1',", "{cpu: '2',"))
    cases: list[tuple[str, Command]] = [
        ("`run` of the shop, with its report", ["run", systems.SHOP]),
        ("1,000 replications of the shop", ["run", systems.SHOP, "--reps", "1000"]),
        ("`test` of the shop with random crashes", ["test", systems.HERE / "shop-crashes.ron"]),
        ("`capacity` of the shop", ["capacity", systems.SHOP, *UNHURRIED]),
        ("`capacity --for 8x`", ["capacity", systems.SHOP, "--for", "8x", *UNHURRIED]),
        ("`review`, one of 30 services changed", ["review", old, one, *UNHURRIED]),
        ("`review`, all 30 changed", ["review", old, every, *UNHURRIED]),
    ]
    for name, arguments in cases:
        cpu_row(name, *both_builds(setup, arguments, setup.rounds))


def availability(setup: Setup) -> None:
    cpu_header()
    folder = Path(__file__).resolve().parent
    raft: Command = [systems.ROOT / "tests/availability/closed-forms.ron", "--experiment", "raft-5"]
    shop: Command = ["availability", folder / "shop-year.ron", "--ci-width", "15%"]
    idle: Command = ["--duration", "1y", "--set", "workloads.customers.rate=10/h"]
    work: dict[str, Command] = {
        "A year of the shop, ±15%": [*shop, "--set", 'expect=[(metric: "availability", above: "99%")]'],
        "The same, ±15% for each workload's SLO": shop,
        "A year of 1,000 servers, ±15%": ["availability", folder / "fleet-year.ron", "--ci-width", "15%"],
        "Five Raft members, ±10%": ["availability", *raft, "--ci-width", "10%"],
        "`run` of an idle year of 1,000 servers": ["run", folder / "fleet-year.ron", *idle, *ONCE],
    }

    for name, arguments in work.items():
        cpu_row(name, *both_builds(setup, arguments, setup.rounds))


def custom(setup: Setup) -> None:
    header("Instructions", "With it", "Without", "Ratio")
    black_friday = setup.write("friday.ron", systems.black_friday())
    command: Command = [setup.build, "run", black_friday, *ONCE, "--no-report", "--duration", "7min", "--set"]
    fault = 'faults=[(what: Slow(1.1), target: (service: "cart"), when: {})]'
    plain = instructions([*command, fault.format('At("1min")')])
    for name, settings in [
        ("the CPU and the pods", 'metrics: {"x": "shop.cpu"}, code: "if now == 60 && x > 0 { inject(targets()) }"'),
        ("a latency", 'metrics: {"x": "crowd.p99"}, code: "if now == 60 && x > 0 { inject() }"'),
    ]:
        count = instructions([*command, fault.format(f"Script({settings})")])
        row(f"Black Friday, with a fault script that reads {name}", f"{count:,}", f"{plain:,}", f"{count / plain:.3f}")

    steps = '{"a": (to: "shop/browse"), "b": (to: "shop/browse"), "c": (to: "shop/browse"), "d": (to: "shop/buy")}'
    journey, plain = (
        instructions([*command, f'workloads={{"crowd": ({workload}, arrivals: Deterministic)}}'])
        for workload in [
            f'rate: "60/s", visit: (think: "500ms", patience: Exponential(mean: "1h"), steps: {steps})',
            'rate: "240/s", mix: {"shop/browse": 3, "shop/buy": 1}',
        ]
    )
    row("Its requests as journeys with patience", f"{journey:,}", f"{plain:,}", f"{journey / plain:.3f}")


def hosting(setup: Setup) -> None:
    header("Instructions", "With it", "Without", "Ratio")
    folder = Path(__file__).resolve().parent
    run: Command = [setup.build, "run", *ONCE, "--no-report"]

    # The difference between two durations leaves out the cost of starting.
    counts = []
    for changes in [[], ["--set", "components.log.host=None", "--set", "components.log.replication=()"]]:
        command = [*run, folder / "hosted-stream.ron", *changes, "--duration"]
        counts.append((instructions([*command, "200s"]) - instructions([*command, "100s"])) // 100_000)
    row("A record through three brokers", f"{counts[0]:,}", f"{counts[1]:,}", f"{counts[0] / counts[1]:.2f}")

    shop = (folder / "shop.ron").read_text()
    pods = '"kafka": (replicas: 3, stateful: (), endpoints: {"produce": []}), "billing": (endpoints: {"charge": []}),'
    with_pods = shop.replace("services: {", f'services: {{ {pods} "idle": (endpoints: {{"publish": []}}),')
    stream = 'Stream(to: "billing", partitions: 1000, host: "kafka", replication: (factor: 3))'
    with_stream = with_pods.replace('"publish": []', '"publish": [Use(of: "log")]')
    with_stream = with_stream.replace("components: {", f'components: {{ "log": {stream},')

    idle = instructions([*run, setup.write("idle.ron", with_stream)])
    for name, text in [("the shop", shop), ("the shop and the stream's three services", with_pods)]:
        plain = instructions([*run, setup.write("plain.ron", text)])
        row(f"An idle stream of 1,000 partitions, beside {name}", f"{idle:,}", f"{plain:,}", f"{idle / plain:.3f}")


def play(setup: Setup) -> None:
    header("At minute 30 of `black-friday`", "Time and memory", baseline=["Baseline", "Times as fast"])
    for name, entries, fields in [
        ("More load", "actions", 'do: Load(workload: "crowd", to: "200%")'),
        ("A killed pod", "faults", 'what: Crash, target: (service: "shop", count: 1)'),
        ("A lost zone", "faults", "what: LoseZone"),
    ]:
        steps = [{"go_to": 1_800}, {"act": {"list": entries, "name": name, "fields": fields}}]
        (usage, new), (base, old) = (sessions.play(one, "black-friday", steps) for one in (setup.build, setup.baseline))
        row(name, usage._replace(seconds=new), baseline=[base._replace(seconds=old), f"{old / new:.1f}"])


def threads(setup: Setup) -> None:
    header("Work", "One thread", "Two threads", "Times as fast")
    objects = manifests.stream(setup.scratch / "ten.yaml", 10 * manifests.OBJECTS_PER_SERVICE)
    for name, verb, file in [("`audit` of ten services", "audit", objects), ("`capacity`", "capacity", systems.SHOP)]:
        one, two = side_by_side([[setup.build, verb, file, "--threads", count] for count in "12"], setup.rounds)
        row(name, one, two, f"{one.seconds / two.seconds:.2f}")


def cluster_dump(setup: Setup) -> None:
    header("Nodes", "Pods", "Import", "Drain of one node")
    drain = 'faults=[(what: Drain, target: (node: "node-1"), when: At("10s"))]'
    for nodes in (100, 1_000):
        dump = cluster_dumps.dump(setup.scratch / f"dump{nodes}.json", nodes)
        scenario = setup.scratch / f"dump{nodes}.ron"
        imported, _ = run([setup.build, "import", dump, "--out", scenario])
        drained, _ = run([setup.build, "run", scenario, *ONCE, "--no-report", "--set", drain])
        row(f"{nodes:,}", f"{nodes * cluster_dumps.PODS_PER_NODE:,}", imported, drained)


def scripts(setup: Setup) -> None:
    header("Strategy", "As a script", "Built in", "Ratio")
    black_friday: Command = [setup.build, "run", "black-friday", "--no-report", "--set"]
    fleet = setup.write("fleet.ron", systems.fleet(has_network=False))
    # Each script restates the built-in strategy, so that the simulations do the same work.
    threshold = f'Script(file: "{systems.ROOT}/scripts/benchmark/threshold.rhai", min: 100, max: 1000)'
    two = 'Script(code: "let a = sample(); let b = sample(a); if in_flight(b) < in_flight(a) { b } else { a }")'
    cases: list[tuple[str, Command, str, list[str]]] = [
        (
            "An autoscaler in Black Friday",
            black_friday,
            "services.shop.autoscaler",
            [threshold, 'Threshold(min: 100, max: 1000, step: Pods(200), cooldown_in: "5min")'],
        ),
        ("Power of two choices in Black Friday", black_friday, "services.shop.balancer", [two, "PowerOfChoices"]),
        (
            "Power of two choices in `fleet`",
            [setup.build, "run", fleet, *ONCE, "--no-report", "--set"],
            "services.site.balancer",
            [two, "PowerOfChoices"],
        ),
    ]
    for name, command, path, values in cases:
        scripted, built_in = side_by_side([[*command, f"{path}={value}"] for value in values], setup.rounds)
        row(name, scripted, built_in, f"{scripted.seconds / built_in.seconds:.2f}")
    # The autoscaler's share is smaller than the noise of elapsed times.
    name, command, path, values = cases[0]
    own, other = (instructions([*command, f"{path}={value}", "--duration", "20min"]) for value in values)
    row(f"{name}, instructions of 20 min", f"{own:,}", f"{other:,}", f"{own / other:.3f}")


def ratios(usual: Usage, large: Usage) -> list[object]:
    """The usage of a usual and of a large input, and the ratios of their time and memory."""
    return [usual, large, f"{large.seconds / usual.seconds:.1f}", f"{large.megabytes / usual.megabytes:.1f}"]


def growth_of(setup: Setup, commands: list[Command]) -> list[object]:
    return ratios(*side_by_side(commands, setup.rounds))


def growth(setup: Setup) -> None:
    header("Command", "Input", "Usual", "Ten times", "Time", "Memory")

    def of(system: System) -> Path:
        return system.write(setup.scratch)

    def failing(factor: int) -> Path:
        return of(System(services=100 * factor, rate=10, is_failing=True))

    log = recordings.access_log(setup.scratch / "short.log", 10)
    workers = "services.s0.workers=8,16"
    cases: list[tuple[str, str, Callable[[int], Command]]] = [
        ("check", "100 services", lambda n: [failing(n)]),
        ("run", "100 services", lambda n: [of(System(services=100 * n))]),
        ("run", "100 services, 10 failing", lambda n: [failing(n)]),
        ("run", "300 pods with alerts", lambda n: [of(System(pods=30 * n, duration="10min", has_alerts=True))]),
        ("run", "100 faults and windows", lambda n: [setup.write(f"teams{n}.ron", systems.teams(100 * n))]),
        ("run", "100 incidents that page", lambda n: [systems.paging_teams(100 * n, setup.scratch)]),
        ("check", "100 queues and streams", lambda n: [setup.write(f"queues{n}.ron", systems.queues(100 * n))]),
        ("run", "10 min", lambda n: [of(System(duration=f"{10 * n}min"))]),
        ("sweep", "100 services", lambda n: [failing(n), "--param", workers, "--reps", "2"]),
        ("advise", "100 services", lambda n: [failing(n), "--runs", "20"]),
        ("search", "100 services", lambda n: [of(System(services=100 * n, rate=10)), "--runs", "6"]),
        ("import", "10 min of a log", lambda n: [recordings.access_log(setup.scratch / f"{n}.log", 600 * n)]),
        ("import", "`--into` 50 services", lambda n: [log, "--into", of(System(services=50 * n, is_guessed=True))]),
    ]
    for verb, name, arguments in cases:
        command: Command = [setup.build, verb, *(ONCE if verb == "run" else [])]
        row(f"`{verb}`", name, *growth_of(setup, [[*command, *arguments(factor)] for factor in (1, 10)]))
    played = [of(System(services=100 * factor, rate=50 * factor)) for factor in (1, 10)]
    usages = [[sessions.play(setup.build, scenario)[0] for scenario in played] for _ in range(setup.rounds)]
    row("`play`", "100 services", *ratios(*medians(usages)))


def interruption(setup: Setup) -> None:
    header("Command", "Input", "Longest time from Ctrl-C to the exit")
    failing = System(services=1_000, rate=10, is_failing=True).write(setup.scratch)
    queues, teams = setup.write("queues.ron", systems.queues(1_000)), setup.write("teams.ron", systems.teams(1_000))
    cases: list[tuple[str, str, Command]] = [
        ("run", "1,000 queues and streams", [queues]),
        ("run", "1,000 faults and windows", [teams]),
        ("sweep", "1,000 services", [failing, "--param", "services.s0.workers=8,16"]),
        ("advise", "1,000 services", [failing]),
        ("search", "1,000 services", [System(services=1_000, rate=10).write(setup.scratch)]),
        ("capacity", "1,000 services", [failing]),
    ]
    for verb, name, arguments in cases:
        waits = [sessions.time_to_stop([setup.build, verb, *arguments], after) for after in (0.3, 1, 2.5, 5)]
        if all(wait is None for wait in waits):
            sys.exit(f"`{verb}` of {name} ended before it could be interrupted")
        row(f"`{verb}`", name, f"{max(wait or 0 for wait in waits):.1f} s")


def import_growth(setup: Setup) -> None:
    header("Import of", "100 services", "1,000 services", "Time", "Memory")
    for name, files in configurations.SHAPES.items():
        folders = [configurations.write(setup.scratch / f"{name}-{count}", files(count)) for count in (100, 1_000)]
        row(name, *growth_of(setup, [[setup.build, "import", folder] for folder in folders]))


def traces(setup: Setup) -> None:
    header("Import of traces", "100 MB", "1 GB")
    for form in recordings.FORMATS:
        paths = (recordings.traces(setup.scratch / "traces.json", form, megabytes) for megabytes in (100, 1_000))
        row(form.name, *(run([setup.build, "import", path])[0] for path in paths))


def kernel_rows(program: Path) -> list[list[str]]:
    """The cells of the table that a build of tests/peers prints."""
    printed = subprocess.run([program], check=True, stdout=subprocess.PIPE, text=True).stdout
    return [line.strip("| ").split(" | ") for line in printed.splitlines() if line.startswith("| ")]


def kernel(_: Setup) -> None:
    programs = [build(systems.ROOT / "tests/peers", "peers"), build_baseline("tests/peers", "peers")]
    new, old = map(kernel_rows, programs)

    header("Workload", *new[0][1:], baseline=[f"{engine} at the baseline" for engine in old[0][1:]])
    for cells, earlier in zip(new[1:], old[1:], strict=True):
        row(*cells, baseline=earlier[1:])


def feedback(setup: Setup) -> None:
    header("Work", "Seconds", "Compared with", "Seconds", "Ratio")
    teams = setup.write("teams.ron", systems.teams(100))
    edit = statistics.median(sessions.edit_to_diagnostics(setup.build, teams, setup.rounds))
    check = side_by_side([[setup.build, "check", teams]], setup.rounds)[0].seconds
    row("Diagnostics after an edit of 200 services", f"{edit:.3g}", "`check`", f"{check:.3g}", f"{edit / check:.2f}")
    shop = setup.write("shop.ron", (systems.ROOT / "tests/fixtures/composition/shop.ron").read_text())
    template = setup.write("service.ron", (systems.ROOT / "src/templates/service.ron").read_text())
    peak = systems.ROOT / "scenarios/black-friday.ron"
    for name, file in [("`black-friday`", peak), ("a shop with experiments", shop), ("the template `service`", template)]:
        tests: list[Command] = [
            [setup.build, "test", file, "--out", setup.scratch / f"{file.stem}-{number}"]
            for number in range(setup.rounds)
        ]
        first, second = (usage.seconds for usage in medians([[run(own)[0], run(own)[0]] for own in tests]))
        row(f"A second `test` of {name}", f"{second:.3g}", "The first", f"{first:.3g}", f"{second / first:.2g}")


# The tables that count instructions.
COUNTED = {"instructions", "scripts", "custom", "hosting"}

TABLES: dict[str, Callable[[Setup], None]] = {
    "runs": runs,
    "instructions": request_cost,
    "speed": speed,
    "overhead": overhead,
    "feedback": feedback,
    "budgets": budgets,
    "interruption": interruption,
    "answers": answers,
    "availability": availability,
    "play": play,
    "threads": threads,
    "cluster-dump": cluster_dump,
    "scripts": scripts,
    "custom": custom,
    "hosting": hosting,
    "growth": growth,
    "import": import_growth,
    "traces": traces,
    "kernel": kernel,
}
