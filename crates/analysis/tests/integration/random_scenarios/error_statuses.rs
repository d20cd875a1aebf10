//! Adds error statuses, and policies that select on them, to a generated scenario.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::{Draw, RequestRng};

/// Text substitutions, as (from, to), that may be applied to a generated scenario to make it use error statuses.
const REWRITES: &[(&str, &str)] = &[
    ("Retry(attempts", "Retry(retry_on: [GatewayError, NoReplica], attempts"),
    ("Retry(jitter", "Retry(retry_on: [ConnectFailure, Status(429)], jitter"),
    ("CircuitBreaker(", "CircuitBreaker(counts: GatewayError, "),
    ("Answer(Error)", "Fail(503)"),
    ("(what: Errors(", "(status: 503, what: Errors("),
    ("(what: Script(", "(status: 429, what: Script("),
];
const SERVICE_SETTINGS: &[&str] = &[
    "statuses=(dependency: Nginx)",
    "statuses=(error: 503, overload: 429, dependency: Envoy)",
    "health=(statuses: [502, 503])",
    r#"outliers=(in_a_row: 0, gateway_errors: 2, share_max: "100%")"#,
    r#"error_rate="10%""#,
];

/// Adds random error statuses and status-based policies to a scenario, keeping only those that validate.
pub(super) fn extend(seed: u64, text: &str) -> String {
    let mut rng = RequestRng::new(seed);
    let load = |text: &str| gameday_analysis::parse(&Source::new("swarm", text), Path::new(".")).ok();
    let services = load(text).expect("a generated scenario is valid").scenario.services;
    let mut text = text.to_owned();
    for (old, new) in REWRITES {
        let changed = text.replace(old, new);
        if rng.chance(0.7) && load(&changed).is_some() {
            text = changed;
        }
    }
    let settings = services
        .keys()
        .flat_map(|name| SERVICE_SETTINGS.iter().map(move |setting| format!("services.{name}.{setting}")));
    for setting in settings.filter(|_| rng.chance(0.3)) {
        let changed = Source::new("swarm", &text).set(&setting).ok();
        if let Some(changed) = changed.filter(|changed| load(changed.text()).is_some()) {
            text = changed.text().to_owned();
        }
    }
    text
}
