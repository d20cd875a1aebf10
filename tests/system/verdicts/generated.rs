//! Tests the verdict on generated systems: one that loses a service for good never passes, and its healthy twin does.

use std::ops::Range;
use std::sync::atomic::AtomicBool;

use gameday_analysis::report::report;
use gameday_loader::text::Source;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use sim_core::results::Verdict;
use sim_core::{Draw, RequestRng};

use crate::support::{assert_rate, sampled};

const LOADS: [&str; 5] = [
    r#"rate: "20/s""#,
    r#"users: (count: 4, think: "180ms")"#,
    r#"rate: "4/s", visit: (requests: 5, think: "500ms")"#,
    r#"rate: "20/s", connection: (protocol: Grpc, clients: 2)"#,
    r#"rate: "20/s", policies: [Timeout("2s")]"#,
];
/// How `front` reaches `back`: (component, step of `front`, step of `back`).
const LINKS: [(&str, &str, &str); 9] = [
    ("Lock(holders: 100)", "CALL", WORK),
    (r#"Pool(to: "back", max: 8)"#, r#"Use(of: "link", steps: [CALL])"#, WORK),
    ("Lock(holders: 8)", r#"Use(of: "link", steps: [CALL])"#, WORK),
    (r#"Cache(entries: 20, ttl: "2s")"#, r#"Use(of: "link", steps: [CALL])"#, WORK),
    (r#"Queue(to: "back/get", prefetch: 4)"#, r#"Use(of: "link")"#, WORK),
    (r#"Stream(to: "back/get", partitions: 4)"#, r#"Use(of: "link")"#, WORK),
    ("Database()", "CALL", r#"Work("5ms"), Use(of: "link", to: "write")"#),
    ("Llm(gpu: A100)", "CALL", r#"Work("1ms"), Use(of: "link")"#),
    ("Lock(holders: 100)", r#"Fallback(of: [(to: "back/get", policies: [Timeout("500ms")])], or_default: true)"#, WORK),
];
const WORK: &str = r#"Work(Exponential(mean: "20ms"))"#;
const POLICIES: [&str; 6] = [
    "",
    r#"Timeout("500ms")"#,
    r#"Retry(attempts: 2), Timeout("500ms")"#,
    "CircuitBreaker()",
    r#"Hedge(after: "100ms")"#,
    "Bulkhead(at_once: 10)",
];
const SETTINGS: [&str; 7] = [
    "",
    "balancer: LeastConnections,",
    r#"probes: (readiness: (period: "5s")),"#,
    "shedding: CoDel(),",
    "cores: 2,",
    "discipline: Lifo,",
    "outliers: (),",
];
const LOSSES: [&str; 4] = ["Pause", "Partition", r#"Errors("100%")"#, "Slow(100000.0)"];
const CHECKS: [&str; 4] = [
    r#"(slo: "users", good: "99%", within: "1s")"#,
    r#"(metric: "error_rate", below: "1%")"#,
    r#"(metric: "latency.p99", below: "1s")"#,
    r#"(metric: "latency.mean", below: "500ms")"#,
];

fn scenario(seed: u64, is_lost: bool) -> String {
    let mut rng = RequestRng::new(seed);
    let mut pick = |count: usize| (rng.unit() * count as f64) as usize;
    let (component, step, work) = LINKS[pick(LINKS.len())];
    let step =
        step.replace("CALL", &format!(r#"Call(to: "back/get", policies: [{}])"#, POLICIES[pick(POLICIES.len())]));
    let [front, back] = [(); 2].map(|()| SETTINGS[pick(SETTINGS.len())]);
    let (load, check, loss) = (LOADS[pick(LOADS.len())], CHECKS[pick(CHECKS.len())], LOSSES[pick(LOSSES.len())]);
    let fault = format!(r#"(what: {loss}, target: (service: "back"), when: At("{}s"))"#, 60 + pick(120));
    format!(
        r#"Scenario(
            name: "generated", duration: "4min", seed: {seed}, replications: {}, components: {{"link": {component}}},
            services: {{
                "front": (replicas: 2, workers: 8, {front} endpoints: {{"get": [Work("2ms"), {step}]}}),
                "back": (replicas: 2, workers: 4, {back} endpoints: {{"get": [{work}]}}),
            }},
            workloads: {{
                "users": (to: "front/get", {load}, keys: Uniform(keys: 500), prompt: (mean: 50), output: (mean: 3)),
            }},
            faults: [{}], expect: [{check}],
        )"#,
        [1, 1, 3][pick(3)],
        if is_lost { &fault } else { "" },
    )
}

fn verdict(seed: u64, is_lost: bool) -> Verdict {
    let text = scenario(seed, is_lost);
    let loaded = gameday_analysis::parse(&Source::new("generated", &text), "".as_ref());
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    report(&loaded, &(), &AtomicBool::new(false)).assessment.verdict()
}

/// 500 seeds, starting at `GAMEDAY_FIRST_SEED` or at 0.
fn all_seeds() -> Range<u64> {
    let first = std::env::var("GAMEDAY_FIRST_SEED").map_or(0, |seed| seed.parse().unwrap());
    first..first + 500
}

#[test]
fn a_permanent_loss_always_fails() {
    let seeds = sampled("commands", all_seeds());
    let missed: Vec<&u64> = seeds.par_iter().filter(|seed| verdict(**seed, true) != Verdict::Fail).collect();
    assert!(missed.is_empty(), "seeds {missed:?}, such as {}", scenario(*missed[0], true));
}

#[test]
fn at_least_95_percent_of_the_healthy_twins_pass() {
    assert_rate(&sampled("commands", all_seeds()), all_seeds(), |seeds| {
        let others: Vec<&u64> = seeds.par_iter().filter(|seed| verdict(**seed, false) != Verdict::Pass).collect();
        if others.len() * 20 <= seeds.len() {
            return Ok(());
        }
        Err(format!("seeds {others:?}, such as {}", scenario(*others[0], false)))
    });
}
