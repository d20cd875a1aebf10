//! Tests connection pools: their overhead, their exhaustion, and which servers their connections go to.

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::text::Source;
use models::service::ServiceId;
use models::world::World;
use sim_core::{Seed, Sim, Time};

use super::result_helpers::{assert_between, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn an_exhausted_pool_blocks_unrelated_requests() {
    let served = |more: &[&str]| {
        let results = support::run("pool-exhaustion", more);
        for incident in &results.troubles {
            assert_eq!(incident.trigger.as_deref(), Some("fault Slow database"), "{incident:?}");
        }
        ["browsers", "buyers"].map(|workload| value(&results, workload, "good_share"))
    };
    let [browsers, buyers] = served(&[]);
    assert_between(browsers, 65.0, 75.0);
    assert_between(buyers, 62.0, 72.0);
    let [browsers, buyers] = served(&[r#"components.connections.timeout="250ms""#]);
    assert!(browsers > 99.9);
    assert_between(buyers, 76.0, 86.0);
    assert!(served(&["components.connections.max=20"])[0] < 75.0, "more connections do not make a database faster");
}

type PoolSim = Sim<World, ()>;

/// Starts two shop replicas and two database replicas with a pool between them. `more` has further scenario fields.
fn start(pool: &str, database: &str, more: &str) -> PoolSim {
    let text = format!(
        r#"Scenario(
            name: "Pools", duration: "20min",
            regions: {{ "here": (city: "paris", zones: 2) }},
            components: {{ "pool": {pool} }},
            services: {{
                "shop": (replicas: 2, pod: (startup: "5s"), endpoints: {{ "buy": [Use(of: "pool", steps: [Call(to: "database/write", policies: [Timeout("1s")])])] }}),
                "database": (replicas: 2, {database} pod: (startup: "5s"), endpoints: {{ "write": [Work("20ms")], "login": [Work("50ms")] }}),
            }},
            workloads: {{ "buyers": (to: "shop/buy", rate: "100/s", policies: [Timeout("5s")]) }},
            {more}
        )"#
    );
    let loaded = gameday_analysis::parse(&Source::new("pools.ron", &text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|error| panic!("{}", error.render(false)));
    let mut sim = Sim::new(assemble(&loaded.scenario, &loaded.inputs, Seed::new(1)), ());
    sim.prime(World::start);
    sim
}

/// Runs until `until` seconds, and checks the world's invariants after each second.
fn run_until(sim: &mut PoolSim, until: u64) {
    for second in sim.now().since(Time::ZERO).as_secs_f64() as u64 + 1..=until {
        sim.run_until(Time::from_nanos(second * 1_000_000_000));
        sim.world().check();
    }
}

/// Returns the number of requests that each database server has received.
fn served(sim: &PoolSim) -> Vec<u64> {
    sim.world().replicas_of(ServiceId(1), sim.now()).map(|(taken, _)| taken).collect()
}

/// Open connections are not rebalanced, so a new server is idle until they are reopened.
#[test]
fn a_new_server_gets_no_requests_until_pooled_connections_expire() {
    let grows = r#"actions: [(do: Scale(service: "database", to: 4), when: At("2min"))],"#;
    let mut sim = start(r#"Pool(to: "database", max: 5, lifetime: "5min")"#, "", grows);
    run_until(&mut sim, 280);
    let before = served(&sim);
    assert!(before.len() == 4 && before[..2].iter().all(|served| *served > 1_000), "{before:?}");
    assert_eq!(before[2..], [0, 0]);
    run_until(&mut sim, 420);
    assert!(served(&sim).iter().all(|served| *served > 500), "{:?}", served(&sim));
}

/// Pools, servers and balancers agree on the open connections throughout all faults and releases, and traffic recovers
/// afterwards.
#[test]
#[ignore = "long suite: scenarios"]
fn pools_servers_and_balancers_track_the_same_open_connections_during_faults_and_releases() {
    let disruptions = r#"faults: [
        (what: Crash, target: (service: "database", count: 1), when: At("1min")),
        (what: Crash, target: (service: "shop", count: 1), when: At("2min")),
        (what: Disconnect, target: (service: "database"), when: At("3min")),
        (what: LoseZone, when: At("4min"), lasts: "1min"),
        (what: Slow(20.0), target: (service: "database"), when: At("10min"), lasts: "30s"),
        (what: Partition, target: (service: "database", count: 1), from: (service: "shop"), when: At("12min"), lasts: "30s"),
    ],
    releases: [(service: "database", version: (name: "v2"), when: At("14min")), (service: "shop", version: (name: "v2"), when: At("16min"))],"#;
    for pool in [
        r#"Pool(to: "database", max: 5)"#,
        r#"Pool(to: "database", max: 8, min: 2, idle_timeout: "10s", lifetime: "30s", connect: "database/login")"#,
        r#"PgBouncer(to: "database", max: 12, min: 3, lifetime: "1min", timeout: "2s")"#,
        r#"PgBouncer(to: "database", max: 4, shared: false, clients: 20, reserve: (size: 2, after: "1s"), connect: "database/login")"#,
    ] {
        let mut sim = start(pool, "connections: 12,", disruptions);
        run_until(&mut sim, 1_140);
        let before: u64 = served(&sim).iter().sum();
        run_until(&mut sim, 1_200);
        let last: u64 = served(&sim).iter().sum::<u64>() - before;
        assert!((5_500..6_600).contains(&last), "{pool}: {last} of some 6,000 in the last minute");
    }
}
