//! Tests the probes of a run's initial pods, and stopping a run while those pods are being scheduled.

use std::cell::Cell;
use std::path::Path;

use gameday_engine::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use sim_core::results::Results;
use sim_core::sim::Sim;
use sim_core::{Seed, Time};

fn load(text: &str) -> Loaded {
    let loaded = gameday_analysis::parse(&Source::new("pods.ron", text.to_owned()), Path::new(""));
    loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)))
}

/// Runs twenty servers with the given probes, some of which query a single database.
fn run(probes: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "probes", duration: "2min", sample_every: "1s",
            services: {{
                "web": (
                    replicas: 20, pod: (startup: "5s"), probes: ({probes}),
                    endpoints: {{ "get": [Work("1ms")], "health": [], "load": [Call(to: "db/read")] }},
                ),
                "db": (replicas: 1, workers: 1, endpoints: {{ "read": [Work("1s")] }}),
            }},
            workloads: {{ "crowd": (to: "web/get", rate: "100/s") }},
        )"#
    );
    let loaded = load(&text);
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn value(results: &Results, subject: &str, name: &str) -> f64 {
    let found =
        results.figures.iter().find(|measured| measured.metric.subject == subject && measured.metric.name == name);
    found.unwrap_or_else(|| panic!("no {name} of {subject}")).value
}

#[test]
fn initial_pods_start_ready() {
    let startup = r#"startup: (endpoint: "load", period: "5s", timeout: "5s", failure_threshold: 2)"#;
    for probes in [
        r#"readiness: (endpoint: "health", period: "2s", success_threshold: 3)"#.to_owned(),
        r#"readiness: (endpoint: "health", initial_delay: "30s"), startup: (initial_delay: "10s")"#.to_owned(),
        startup.to_owned(),
    ] {
        let results = run(&probes);
        assert_eq!(value(&results, "crowd", "failed"), 0.0, "{probes}");
        assert_eq!(value(&results, "web", "replicas.mean"), 20.0, "ready all the time: {probes}");
    }
}

#[test]
fn probes_of_initial_pods_are_staggered() {
    // Twenty probes of one second each, every 30 s. If they all ran at once, the last would wait for 19 s.
    let results = run(r#"readiness: (endpoint: "load", period: "30s", timeout: "15s", failure_threshold: 1)"#);
    assert!(value(&results, "db", "wait.p99") < 5_000.0);
}

#[test]
fn a_stop_request_interrupts_initial_scheduling() {
    let Loaded { scenario, inputs, .. } = load(
        r#"Scenario(
            name: "crowded", duration: "1s",
            nodes: { "general": (count: 10, cpu: "100", memory: "100Gi") },
            services: { "web": (replicas: 500, pod: (cpu: "1", memory: "1Gi"), endpoints: { "get": [] }) },
            workloads: { "crowd": (to: "web/get", rate: "1/s") },
        )"#,
    );
    let world = assemble::assemble(&scenario, &inputs, Seed::new(1));
    let mut sim = Sim::new(world, ());
    let polls = Cell::new(0);
    let stopped = || {
        polls.set(polls.get() + 1);
        polls.get() > 20
    };
    sim.prime(|world, cx| world.start_unless(cx, &stopped));
    assert!(polls.get() < 25, "it asked {} times", polls.get());
    assert_eq!(sim.pending(), 0, "nothing has begun");
    assert_eq!(sim.now(), Time::ZERO);
}
