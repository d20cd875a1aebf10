//! Estimates agree with plain runs of generated systems, whose faults are frequent enough for such runs.
#![expect(clippy::print_stdout, reason = "the manual quotes the counts")]

use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use models::world::{Fact, World};
use rayon::prelude::*;
use sim_core::sim::Observer;
use sim_core::stats::Interval;
use sim_core::{Draw, Seed, SimDuration, Time};

use super::{first_measure, parse, seeds};
use crate::support::assert_rate;

const FAULTS: [&str; 4] = ["crash", "node", "slow", "cache"];
const RUNS: u64 = 10;

fn system(seed: u64) -> String {
    let mut rng = Seed::new(seed).stream("system");
    let mut pick = |choices: &[&'static str]| choices[rng.below(choices.len())];
    format!(
        r#"Scenario(name: "generated", seed: {seed}, duration: "12h", estimate_over: "12h", regions: {{ "eu": (zones: 3) }}, {}
        defaults: (workers: 2, queue: 20, pod: (cpu: "1", startup: "{}"), probes: (readiness: (period: "5s"))),
        components: {{
            "cache": Cache(shared: true, entries: 100, ttl: "{}"),
            "rows": Database(replication: Leader(failover: After("{}"))),
            "jobs": Queue(to: "worker/do", prefetch: 2),
        }},
        services: {{
            "web": (replicas: 2, autoscaler: Hpa(min: {}, max: 6), endpoints: {{
                "read": [Work(LogNormal(mean: "{}", cv: 0.5)), Use(of: "cache", steps: [Call(to: "db/read", policies: [Retry(attempts: {}), Timeout("700ms")])])],
                "write": [Work("50ms"), Call(to: "db/write", policies: [Timeout("700ms")]), Use(of: "jobs")],
            }}),
            "db": (replicas: {}, endpoints: {{ "read": [Use(of: "rows", to: "read"), Work("{}")], "write": [Use(of: "rows", to: "write"), Work("40ms")] }}),
            "worker": (replicas: {}, endpoints: {{ "do": [Work("200ms")] }}),
        }},
        workloads: {{ "users": (mix: {{ "web/read": 4, "web/write": 1 }}, rate: {}, keys: Zipf(keys: 200, exponent: 1.0),
            policies: [Retry(attempts: {}, elsewhere: true), Timeout("1500ms")]) }},
        faults: [
            (name: "crash", what: {}, when: {}),
            (name: "node", what: LoseNodes, when: Each(mean: "{}"), lasts: {}),
            (name: "slow", what: Slow({}), target: (service: "{}", count: 1), when: Random(mean: "{}"), lasts: Exponential(mean: "2min")),
            (name: "cache", what: Crash, target: (component: "cache"), when: Random(mean: "4h"), lasts: "{}"),
        ],
        expect: [(slo: "users", good: "90%", within: "2s")])"#,
        pick(&["", r#"nodes: { "all": (count: 6, cpu: "4", memory: "16Gi") },"#]),
        pick(&["5s", "20s", "45s"]),
        pick(&["30s", "2min"]),
        pick(&["10s", "30s", "90s"]),
        pick(&["1", "2", "3"]),
        pick(&["30ms", "100ms", "200ms"]),
        pick(&["2", "3"]),
        pick(&["2", "3"]),
        pick(&["30ms", "120ms"]),
        pick(&["1", "2"]),
        pick(&[r#""2/s""#, r#""3/s""#, r#"Wave(mean: "2/s", amplitude: "60%", period: "4h")"#]),
        pick(&["1", "2", "3"]),
        pick(&["Crash", "DeletePods"]),
        pick(&[
            r#"Each(mean: "12h")"#,
            r#"Random(mean: "1h"), target: (count: 1)"#,
            r#"Monkey(level: 0.05, every: "30min")"#
        ]),
        pick(&["12h", "24h"]),
        pick(&[r#""2min""#, r#"LogNormal(mean: "10min", cv: 0.5)"#, r#""20min""#]),
        pick(&["3.0", "8.0", "20.0"]),
        pick(&["web", "db"]),
        pick(&["2h", "6h"]),
        pick(&["30s", "3min"]),
    )
}

/// Counts the bad requests by the fault that last began or ended.
#[derive(Default)]
struct Blame {
    requests: f64,
    bad: [f64; 4],
    latest: usize,
}

impl Observer<World> for Blame {
    fn fact(&mut self, _: Time, fact: &Fact) {
        match *fact {
            Fact::Injected { fault, .. } | Fact::Reverted { fault, .. } => self.latest = fault.0.into(),
            Fact::Returned { customer: Some(_), outcome, latency, .. } => {
                self.requests += 1.0;
                self.bad[self.latest] += f64::from(!outcome.is_ok() || latency > SimDuration::from_secs(2));
            }
            _ => {}
        }
    }
}

/// The unavailability of plain runs, and their top cause if it is significantly ahead of every other.
fn plain(loaded: &Loaded) -> (Interval, Option<&'static str>) {
    let runs = Vec::from_iter((0..RUNS).map(|index| {
        let scenario = Scenario { seed: RUNS * loaded.scenario.seed + index, ..loaded.scenario.clone() };
        gameday_analysis::simulation::observe(&scenario, &loaded.inputs, Blame::default(), &Default::default()).unwrap()
    }));
    let interval = |value: &dyn Fn(&Blame) -> f64| Interval::of(&Vec::from_iter(runs.iter().map(value)), 0.95).unwrap();

    let is_ahead =
        |fault: usize, other: usize| fault == other || interval(&|blame| blame.bad[fault] - blame.bad[other]).low > 0.0;
    let top = (0..4).find(|fault| (0..4).all(|other| is_ahead(*fault, other)));
    (interval(&|blame| blame.bad.iter().sum::<f64>() / blame.requests), top.map(|fault| FAULTS[fault]))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "five days take long without optimisation")]
fn estimates_agree_with_plain_runs() {
    assert_rate(&seeds(20), 0..20, |seeds| {
        let compare = |seed: &u64| {
            let loaded = parse(&system(*seed));
            let (estimate, cause) = first_measure(&loaded);
            let (plain, top) = plain(&loaded);

            let agrees = estimate.low <= plain.high && plain.low <= estimate.high;
            println!(
                "{seed}: agrees: {agrees}; estimate {:.2e} to {:.2e}, {cause}; plain {:.2e} to {:.2e}, {top:?}",
                estimate.low, estimate.high, plain.low, plain.high
            );
            (agrees, top.is_none_or(|name| name == cause))
        };
        let results: Vec<(bool, bool)> = seeds.par_iter().map(compare).collect();

        let agreeing = results.iter().filter(|(agrees, _)| *agrees).count();
        assert!(results.iter().all(|(_, has_same_cause)| *has_same_cause), "a top cause differs");
        if 20 * agreeing >= 17 * seeds.len() { Ok(()) } else { Err(format!("only {agreeing} agree")) }
    });
}
