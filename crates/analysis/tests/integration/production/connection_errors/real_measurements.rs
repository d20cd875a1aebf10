//! Compares the connection model with measurements of HAProxy 2.6.12, grpcio 1.86.1 and nginx 1.22.1 from
//! `tests/reality/`.

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::service::ServiceId;
use models::world::World;
use sim_core::{Seed, Sim, SimDuration, Time};

use super::metric;
use crate::support;

fn parse(text: &str) -> Loaded {
    let loaded =
        gameday_analysis::parse(&Source::new("recorded.ron", text), Path::new(&support::incident_scenarios::path("")));
    loaded.unwrap_or_else(|problems| panic!("{}", problems.render(false)))
}

/// Simulates the experiment in `grpc_scale_out.py`, and returns each server's percentage of the requests before and
/// after the scale-out.
fn grpc_shares(server: &str) -> [[f64; 4]; 2] {
    let loaded = parse(&format!(
        r#"Scenario(name: "gRPC through a TCP proxy", duration: "44s",
            services: {{ "server": (replicas: 2, server: ({server}), endpoints: {{ "get": [Work("1ms")] }}) }},
            workloads: {{ "clients": (to: "server/get", rate: "200/s", connection: (protocol: Grpc, clients: 5)) }},
            actions: [(do: Scale(service: "server", to: 4), when: At("12s"))])"#
    ));
    let mut sim = Sim::new(assemble(&loaded.scenario, &loaded.inputs, Seed::new(1)), ());
    sim.prime(World::start);
    let mut started = |second: u64| {
        sim.run_until(Time::ZERO + SimDuration::from_secs(second));
        let mut counts = [0.0; 4];
        for (count, (started, _)) in counts.iter_mut().zip(sim.world().replicas_of(ServiceId(0), sim.now())) {
            *count = started as f64;
        }
        counts
    };
    [(2, 12), (14, 44)].map(|(from, to)| {
        let before = started(from);
        let after = started(to);
        let counts: [f64; 4] = std::array::from_fn(|server| after[server] - before[server]);
        counts.map(|count| 100.0 * count / counts.iter().sum::<f64>())
    })
}

#[test]
fn grpc_load_per_server_matches_measurements_behind_haproxy() {
    for (server, real) in [
        ("", [[60.0, 40.0, 0.0, 0.0], [60.0, 40.0, 0.0, 0.0]]),
        (r#"max_age: "1s""#, [[50.0, 50.0, 0.0, 0.0], [25.0, 24.9, 24.9, 25.2]]),
    ] {
        let simulated = grpc_shares(server);
        let mut pairs = real.as_flattened().iter().zip(simulated.as_flattened());
        assert!(pairs.all(|(real, simulated)| (simulated - real).abs() <= 0.1 * real), "{server}: {simulated:?}");
    }
}

#[test]
fn the_number_of_keep_alive_races_matches_measurements_behind_nginx() {
    let resend = r#"Retry(attempts: 10, first: "0s", retry_on: [ConnectionError])"#;
    // `fewest` and `most` count the keep-alive races in two runs of real nginx. They differ because the outcome is
    // uncertain for a request at the very edge of the race window. `documented` is the simulated count in
    // tests/reality/README.md. It must match exactly, because the arrivals are replayed.
    for (proxy, server, policies, fewest, most, documented) in [
        ("60s", "300ms", "", 39.0, 42.0, 37.0),
        ("60s", "300ms", resend, 38.0, 42.0, 36.0),
        ("300ms", "300ms", "", 38.0, 42.0, 37.0),
        ("260ms", "300ms", "", 21.0, 25.0, 21.0),
        ("150ms", "300ms", "", 0.0, 0.0, 0.0),
        ("300ms", "60s", "", 0.0, 0.0, 0.0),
    ] {
        let results = support::simulate(&parse(&format!(
            r#"Scenario(name: "Keep-alive race", duration: "121s",
                network: (same_node: "40ms", same_zone: "40ms", same_region: "40ms"),
                services: {{
                    "nginx": (workers: None, endpoints: {{ "pass": [Call(to: "app/get", policies: [{policies}])] }},
                        upstreams: {{ "app": (balancing: L7, keepalive: 32, idle_timeout: "{proxy}",
                            round_trips: 0) }}),
                    "app": (server: (idle_timeout: "{server}"), endpoints: {{ "get": [] }}),
                }},
                workloads: {{
                    "users": (to: "nginx/pass", arrivals: Times(file: "keep-alive-arrivals.csv", column: "t_ms")),
                }})"#
        )));
        let races = metric(&results, "service", "app", "attempts") - metric(&results, "service", "app", "ok");
        assert!((0.9 * fewest..=1.1 * most).contains(&races), "proxy {proxy}, server {server}: {races}");
        assert_eq!(races, documented, "proxy {proxy}, server {server}");
        assert_eq!(metric(&results, "workload", "users", "failed"), if policies == resend { 0.0 } else { races });
    }
}
