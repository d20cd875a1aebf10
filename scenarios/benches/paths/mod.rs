//! The scenarios of the request-path benchmark: 1,000 replicas with and without a network, and the World Cup trace.
//! `cargo bench` times them, and tests/instructions.rs and scripts/benchmark count their instructions.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use gameday_loader::Loaded;
use gameday_loader::text::Source;

/// 1,000 replicas at 70% utilisation, with a power-of-two-choices balancer and a timeout that rarely fires.
const FLEET: &str = r#"Scenario(
    name: "Request path",
    duration: "4s",
    sample_every: "50ms",
    services: {
        "site": (
            replicas: 1000,
            workers: 4,
            balancer: PowerOfChoices(choices: 2),
            endpoints: { "page": [Work(Exponential(mean: "10ms"))] },
        ),
    },
    workloads: {
        "customers": (to: "site/page", rate: "280000/s", policies: [Timeout("1s")]),
    },
)"#;

/// Loads the `FLEET` scenario, which sends about 1.1 million requests. Each request takes two events: its arrival and
/// the end of its work.
pub(crate) fn fleet() -> Loaded {
    parse(FLEET)
}

/// Like [`fleet`], with a network delay of 0.5 ms each way, which makes four events per request.
pub(crate) fn fleet_apart() -> Loaded {
    let region = r#"regions: { "here": (zones: 3) }, services: {"#;
    parse(&FLEET.replacen("services: {", region, 1))
}

/// Like [`fleet`], with five policies around each call, all of which track call outcomes.
pub(crate) fn fleet_guarded() -> Loaded {
    let stack = r#"policies: [
        CircuitBreaker(), Bulkhead(at_once: 4000), Retry(budget: Share("20%")),
        RateLimit(by: TokenBucket(rate: "400000/s", size: 10000)), Timeout("1s"),
    ]"#;
    parse(&FLEET.replacen(r#"policies: [Timeout("1s")]"#, stack, 1))
}

/// Like [`fleet`], with CPU limits and four pods per node.
pub(crate) fn fleet_limited() -> Loaded {
    let nodes = r#"nodes: { "pool": (count: 250, cpu: "16", memory: "64GiB") }, services: {"#;
    let pod = r#"workers: 4, pod: (cpu: "3500m", cpu_limit: "3500m"),"#;
    parse(&FLEET.replacen("services: {", nodes, 1).replacen("workers: 4,", pod, 1))
}

fn parse(text: &str) -> Loaded {
    gameday_analysis::parse(&Source::new("request path", text), Path::new("")).expect("the scenario is valid")
}

/// Runs a scenario, and returns the number of requests and the digest.
pub(crate) fn run(loaded: &Loaded) -> (u64, u64) {
    let run = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &AtomicBool::new(false));
    (run.results.requests, run.results.digest)
}
