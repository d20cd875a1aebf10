"""Puts running systems through their periods, and measures them."""

import asyncio
import contextlib
import itertools
import json
import multiprocessing
import signal
import sys
import tempfile
import time
from pathlib import Path

import backlog
import capacity
import load
import recordings
from running import System, links

WARM_UP = 40  # seconds of calm load, after which the JIT compilers have settled
FLUSH = 6  # seconds; the SDKs export spans every 5 s
RECOVERY = 11  # seconds; longer than nginx's fail_timeout and HAProxy's three health checks
RUNS = 3  # of each bad period and of the search for the capacity, in a third-party system
CAPACITY_SECONDS = 15
IDLE_CORES = 0.1
LONGEST_DRAIN = 60  # seconds


def messages(system):
    """The consumer's log: when each message was published and processed."""
    if system.application:
        return system.application.jobs(system) if "consumer" in system.spec else []
    logs = [system.run / f"{instance.name}.log" for instance in system.replicas(system.spec.get("consumer"))]
    return [json.loads(line) for log in logs for line in log.read_text().splitlines() if line.endswith("}")]


def wait_until_idle(system):
    processed = None
    while processed != (processed := len(messages(system))):
        time.sleep(1)


def drain(system: System) -> None:
    """Waits until the system stops using the CPU, because it goes on with requests that the clients gave up."""

    def used() -> float:
        return sum(seconds for name, seconds in system.cpu_seconds().items() if name != "load generator")

    for _ in range(LONGEST_DRAIN):
        before = used()
        time.sleep(1)
        if used() - before < IDLE_CORES:
            return
    print(f"warning: {system.folder.name} is still busy after {LONGEST_DRAIN} s", flush=True)


def queue_summary(system, start, seconds):
    delays = [m["processed"] - m["published"] for m in messages(system) if start <= m["processed"] <= start + seconds]
    return {
        "throughput": round(len(delays) / seconds, 2),
        "delay_mean_ms": round(1000 * sum(delays) / len(delays), 1) if delays else None,
        "delay_p50_ms": load.percentile_ms(delays, 0.5),
        "delay_p99_ms": load.percentile_ms(delays, 0.99),
    }


def evidence(system, end, seconds):
    values = {}
    for name, query in system.spec.get("evidence", {}).items():
        reply = system.ask_prometheus("query", query=query.replace("$period", f"{seconds}s"), time=end)
        series = json.loads(reply)["data"]["result"]
        values[name] = round(float(series[0]["value"][1]), 3) if series else None
    return values


def run(system, period, seed=""):
    """Runs one period on an idle system, and leaves it idle. Returns the start time and the measurements."""
    seconds, slow = period["seconds"], period.get("slow")
    if "lose" in period:
        if (lost := system.replicas(period["lose"])[-1].name) in system.processes:
            system.kill(lost)
            time.sleep(period.get("detection", RECOVERY))
        else:
            time.sleep(period.get("pause", 0))
    for link in links(slow) if slow else []:
        system.relays[link].delay = slow["ms"] / 1000
    fill = system.application.request if system.application else load.numbered
    seed = f"{system.folder.name} {period['name']}{seed}"
    requests = load.plan(system.spec["routes"], period["rate"], seconds, seed, fill)
    timeout = system.spec.get("timeout", load.TIMEOUT)
    before, start = system.cpu_seconds(), time.time()
    after = asyncio.run(load.play(requests, system.entry, seconds, system.cpu_seconds, timeout, system.headers))
    for relay in system.relays.values():
        relay.delay = 0
    (drain if system.application else wait_until_idle)(system)
    result = {"rate": period["rate"], "seconds": seconds} | load.summary(requests, seconds)
    if "slo" in system.spec:
        result["good_share"] = load.good_share(requests, system.spec["slo"]["within_ms"])
    if "consumer" in system.spec:
        result["queue"] = queue_summary(system, start, seconds)
        if system.application:
            result["queue"] |= backlog.summary(messages(system), start, seconds)
    result["cores"] = {name: round((after[name] - before[name]) / seconds, 3) for name in after}
    result["evidence"] = evidence(system, start + seconds, seconds)
    print(system.folder.name, period["name"], json.dumps(result), flush=True)
    if not all(request.is_ok for request in requests) and period.get("load", 0) > 1 and not system.application:
        time.sleep(RECOVERY)
    return start, result


def save(out, name, result):
    path = out / "measured.json"
    measured = json.loads(path.read_text()) if path.exists() else {}
    path.write_text(json.dumps(measured | {name: result}, indent=2) + "\n")


def calm(system, periods, out):
    time.sleep(FLUSH)
    system.collector.batches.clear()
    log_offset = (system.run / "access.log").stat().st_size
    start, result = run(system, periods[0])
    time.sleep(FLUSH)
    recordings.write(system, out / "calm", start, periods[0]["seconds"], log_offset)
    save(out, "calm", result)


def find_capacity(system: System, number: int, out: Path) -> float:
    steps, is_smoke_test = itertools.count(), out != system.folder

    def holds(rate: float) -> bool:
        period = {"name": "capacity", "rate": rate, "seconds": 1 if is_smoke_test else CAPACITY_SECONDS}
        result = run(system, period, f" {number} {next(steps)}")[1]
        return result["good_share"] >= system.spec["slo"]["good"] and not result.get("queue", {}).get("backlog_grows")

    if is_smoke_test:
        rate = system.spec["periods"][0]["rate"]
        return rate if holds(rate) else 0
    return capacity.search(holds, 0.8 * system.spec["capacity"])


def measure(system, periods, out):
    if system.application:
        # This comes first, because a lost replica does not return.
        save(out, "capacity", {"runs": [find_capacity(system, n, out) for n in range(RUNS)]})
    for period in periods[1:]:
        if system.application:
            save(out, period["name"], {"runs": [run(system, period, f" {n}")[1] for n in range(RUNS)]})
        else:
            save(out, period["name"], run(system, period)[1])


def drive(action, folder, tools, is_smoke_test, barrier):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        with contextlib.closing(System(folder, tools)) as system:
            periods, out = system.spec["periods"], folder
            warm_up = {"seconds": WARM_UP} | system.spec.get("warm_up", {})
            if is_smoke_test:
                out, warm_up = Path(tempfile.mkdtemp(prefix=f"{folder.name}-smoke-test-")), {"seconds": 4}
                brief = {"rate": periods[0]["rate"], "seconds": 6 if action is calm else 1}
                periods = [period | brief for period in periods]
                print(f"Writing to {out}", flush=True)
            system.start()
            barrier.wait()
            run(system, periods[0] | {"name": "warm-up"} | warm_up)
            action(system, periods, out)
    except BaseException:
        barrier.abort()
        raise


def together(action, folders, tools, is_smoke_test):
    """Runs each system from its own process. The load starts when all of them are up."""
    barrier = multiprocessing.Barrier(len(folders))
    children = [multiprocessing.Process(target=drive, args=(action, f, tools, is_smoke_test, barrier)) for f in folders]
    for process in children:
        process.start()
    for process in children:
        process.join()
    if failed := [folder.name for folder, process in zip(folders, children) if process.exitcode]:
        raise SystemExit(f"failed: {', '.join(failed)}")
