//! Tests how clients with persistent connections are spread over replicas, and the effect of adding and removing
//! replicas.

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::text::Source;
use models::world::World;
use sim_core::results::Results;
use sim_core::{Seed, Sim, Time};

use super::result_helpers::{assert_between, at, points, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn a_reconnect_storm_overloads_login_unless_clients_back_off() {
    let run = |experiment: &[&str]| support::run("reconnect-storm", experiment);
    let connected = |results: &Results, time| at(&points(results, "connected", "phones", "connected"), time);
    let storm = run(&[]);
    assert_eq!([connected(&storm, 120.0), value(&storm, "phones", "cut")], [100_000.0; 2]);
    assert_between(connected(&storm, 240.0), 15_000.0, 25_000.0);
    assert_eq!(connected(&storm, 240.0), connected(&storm, 480.0), "nobody gets in any more");

    let backoff =
        r#"workloads.phones.policies=[Retry(attempts: 20, first: "5s", max: "2min", jitter: Full), Timeout("10s")]"#;
    let backoff = run(&[backoff]);
    assert_eq!([connected(&backoff, 480.0), value(&backoff, "phones", "failed")], [100_000.0, 0.0]);
    let short = run(&["services.login.queue=400"]);
    assert_eq!(connected(&short, 300.0), 100_000.0, "who waits is still there when it is their turn");

    // Losing one of twenty servers causes no reconnection storm. Its clients reconnect to the other servers.
    let single_crash = run(&["faults[0].what=Crash", "faults[0].target.count=1"]);
    assert_eq!([value(&single_crash, "phones", "cut"), value(&single_crash, "phones", "failed")], [5_000.0, 0.0]);
    assert_eq!(connected(&single_crash, 140.0), 100_000.0);
}

/// Clients, servers and balancers agree on the open connections, regardless of how a server terminates.
#[test]
fn clients_servers_and_balancers_track_the_same_open_connections_during_faults_and_releases() {
    let text = r#"Scenario(
        name: "Comings and goings",
        duration: "10min",
        regions: { "here": (city: "paris", zones: 2) },
        services: { "gateway": (
            replicas: 6, workers: Some(2), connections: 120, balancer: LeastConnections,
            pod: (startup: "5s"), endpoints: { "connect": [Work("5ms")] },
        ) },
        workloads: {
            "phones": (to: "gateway/connect", clients: (count: 400), policies: [Timeout("2s")]),
            "agents": (to: "gateway/connect", clients: (count: 200, wait: Uniform(low: "0s", high: "9s"), heartbeat: "10s"), policies: [Timeout("5s")]),
        },
        faults: [
            (what: Crash, target: (service: "gateway", count: 2), when: At("1min")),
            (what: LoseZone, when: At("2min"), lasts: "1min"),
            (what: Disconnect, target: (service: "gateway", count: 3), when: At("5min")),
        ],
        releases: [(service: "gateway", version: (name: "v2"), when: At("7min"))],
    )"#;
    let loaded = gameday_analysis::parse(&Source::new("phones.ron", text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|error| panic!("{}", error.render(false)));
    let mut sim = Sim::new(assemble(&loaded.scenario, &loaded.inputs, Seed::new(1)), ());
    sim.prime(World::start);
    for second in 1..=600 {
        sim.run_until(Time::from_nanos(second * 1_000_000_000));
        sim.world().check();
    }
    assert_eq!(sim.world().clients_away(sim.now()).count(), 0, "all are back in the end");
}

/// Rotating a signing key invalidates all sessions, so every reconnecting client must log in.
#[test]
fn cached_sessions_avoid_logins_until_the_key_is_rotated() {
    let logins = |faults: &str| {
        let text = format!(
            r#"Scenario(
                name: "Sessions",
                duration: "3min",
                components: {{ "sessions": Cache(entries: 500, shared: true) }},
                services: {{
                    "gateway": (replicas: 2, endpoints: {{ "connect": [Use(of: "sessions", steps: [Call(to: "login/check")])] }}),
                    "login": (endpoints: {{ "check": [Work("1ms")] }}),
                }},
                workloads: {{ "phones": (to: "gateway/connect", clients: (count: 500)) }},
                faults: [{faults} (what: Disconnect, target: (service: "gateway"), when: Every(interval: "1min", from: "1min", until: "150s"))],
            )"#
        );
        let loaded = gameday_analysis::parse(&Source::new("sessions.ron", text), Path::new(""));
        let loaded = loaded.unwrap_or_else(|error| panic!("{}", error.render(false)));
        let results = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
        assert_eq!(value(&results, "phones", "cut"), 1_000.0);
        results.figure("service", "login", "attempts").expect("it is there").value
    };
    assert_eq!(logins(""), 500.0);
    assert_eq!(logins(r#"(what: Flush("sessions"), when: At("90s")),"#), 1_000.0);
}
