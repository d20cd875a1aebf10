//! Puts a pool and a cache in front of the database of a generated cluster, and makes its primary fail.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::{Draw, RequestRng};

const POOLS: &[&str] = &[
    r#"Pool(to: "DATABASE", max: 3, min: 0, timeout: "2s", fail_fast: true)"#,
    r#"Pool(to: "DATABASE", max: 2, shared: true, fail_fast: true)"#,
    r#"Pool(to: "DATABASE", max: 4, fail_fast: true)"#,
    r#"Pool(to: "DATABASE", max: 4, timeout: "1s")"#,
    r#"PgBouncer(to: "DATABASE", max: 3, mode: Transaction, timeout: "2s")"#,
];
const FAULTS: &[&str] =
    &["Crash", "DeletePods", r#"LoseNodes, lasts: "40s""#, r#"Pause, lasts: "40s""#, r#"Partition, lasts: "40s""#];

/// Adds a connection pool, a cache and a primary failure to the generated scenario `text`. Returns `None` if it has no
/// database that a pool can connect to.
pub(super) fn extend(seed: u64, text: &str) -> Option<String> {
    let mut rng = RequestRng::new(seed).branch(2);
    let load = |source: &Source| gameday_analysis::parse(&Source::new("swarm", source.text()), Path::new(".")).ok();
    let source = Source::new("swarm", text);
    let scenario = load(&source).expect("a generated scenario is valid").scenario;
    let (database, _) = scenario.services.iter().find(|(_, service)| scenario.keeps_data(service))?;
    let pooled = |endpoint| format!(r#"Use(of: "to-data", steps: [Call(to: "DATABASE/{endpoint}")])"#);
    let steps = format!(r#"[Use(of: "of-data", steps: [{}]), {}]"#, pooled("e0"), pooled("e1"));
    let at = scenario.duration.scale(rng.unit() / 2.0).as_nanos() / 1_000_000;
    let what = FAULTS[rng.below(FAULTS.len())];
    let fault = format!(r#"(what: {what}, target: (service: "DATABASE", pod: 0), when: At("{at}ms"))"#);
    let mut overrides = vec![
        "components.rows.sharding=Whole".to_owned(),
        format!("components.to-data={}", POOLS[rng.below(POOLS.len())]),
        r#"components.of-data=Cache(entries: 20, shared: true, server: "DATABASE")"#.to_owned(),
        format!(r#"services.client=(replicas: 2, workers: 8, endpoints: {{"query": {steps}}})"#),
        r#"workloads.queries=(to: "client", rate: "2/s", keys: Uniform(keys: 50))"#.to_owned(),
        if scenario.faults.is_empty() { format!("faults=[{fault}]") } else { format!("faults[0]={fault}") },
    ];
    overrides.extend(scenario.regions.keys().next().map(|region| format!("workloads.queries.from={region}")));
    let set = |source: Source, change: &String| {
        source.set(&change.replace("DATABASE", database)).unwrap_or_else(|error| panic!("{}", error.message))
    };
    let changed = overrides.iter().fold(source, set);
    load(&changed).map(|_| changed.text().to_owned())
}
