//! Adds connection settings to a generated scenario.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::{Draw, RequestRng};

const PROTOCOLS: &[&str] = &[
    "protocol: Http1",
    "keepalive: 0",
    "keepalive: 2, reuse: Fifo",
    "protocol: Http2",
    "protocol: Grpc",
    r#"protocol: Grpc, min_connections: 2, ping: (interval: "2s", timeout: "1s")"#,
];
const ROUTES: &[&str] = &[
    "balancing: L4",
    "balancing: L7",
    "balancing: L7",
    "balancing: L7, resolve: AtStart",
    "balancing: L7, resolve: OnReconnect",
    r#"resolve: Every("5s")"#,
    "resolve: OnReconnect",
];
const CLIENT_SETTINGS: &[&str] = &[
    r#"idle_timeout: "1s""#,
    "max_connections: 3",
    "max_requests: 5",
    r#"connect_timeout: "2s""#,
    "round_trips: 3",
    r#"connect_time: "20ms""#,
];
const SERVER_SETTINGS: &[&str] = &[
    r#"idle_timeout: "300ms""#,
    "max_streams: 2",
    r#"max_age: "3s""#,
    r#"max_age_grace: "10ms""#,
    "worker_connections: 12",
];

fn client(rng: &mut RequestRng) -> String {
    let mut fields = vec![PROTOCOLS[rng.below(PROTOCOLS.len())], ROUTES[rng.below(ROUTES.len())]];
    fields.extend(CLIENT_SETTINGS.iter().filter(|_| rng.chance(0.3)));
    fields.join(", ")
}

/// Adds randomly chosen connection settings to the scenario `text`, keeping only those that leave it valid.
pub(super) fn extend(seed: u64, text: &str) -> String {
    let mut rng = RequestRng::new(seed).branch(1);
    let load = |source: &Source| gameday_analysis::parse(&Source::new("swarm", source.text()), Path::new(".")).ok();
    let mut source = Source::new("swarm", text);
    let scenario = load(&source).expect("a generated scenario is valid").scenario;
    let mut overrides = Vec::new();
    for (name, service) in &scenario.services {
        let upstreams: Vec<String> =
            service.callees().iter().map(|to| format!("{to:?}: ({})", client(&mut rng))).collect();
        overrides.push(format!("services.{name}.upstreams={{{}}}", upstreams.join(", ")));
    }
    for name in scenario.workloads.keys() {
        overrides.push(format!("workloads.{name}.connection=(clients: {}, {})", 1 + rng.below(4), client(&mut rng)));
    }
    for name in scenario.services.keys() {
        // Try two random sets of server settings. The last valid set is kept.
        for _ in 0..2 {
            let fields: Vec<&str> = SERVER_SETTINGS.iter().copied().filter(|_| rng.chance(0.4)).collect();
            overrides.push(format!("services.{name}.server=({})", fields.join(", ")));
        }
    }
    for change in overrides.iter().filter(|_| rng.chance(0.7)) {
        if let Some(changed) = source.set(change).ok().filter(|changed| load(changed).is_some()) {
            source = changed;
        }
    }
    source.text().to_owned()
}
