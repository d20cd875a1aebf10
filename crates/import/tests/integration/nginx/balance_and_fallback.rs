//! Tests the scenario steps that imported proxies use: `Balance` and `FallbackOn`.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;

use super::{assert_near, error_rate, metric};
use crate::support::simulate;

/// Loads a scenario in which both endpoints of a proxy run `step`. Its backends are `a`, which is down, and `b`.
fn load(step: &str) -> Result<Loaded, String> {
    let text = format!(
        r#"Scenario(name: "Proxy", duration: "30s", services: {{
            "proxy": (workers: None, endpoints: {{ "one": [{step}], "two": [{step}] }}),
            "a": (down: true, endpoints: {{ "get": [Work("1ms")] }}),
            "b": (endpoints: {{ "get": [Work("1ms")] }}),
        }}, workloads: {{ "customers": (mix: {{ "proxy/one": 1, "proxy/two": 1 }}, rate: "10/s") }})"#
    );
    gameday_analysis::parse(&Source::new("proxy.ron", &text), Path::new(".")).map_err(|error| error.to_string())
}

#[test]
fn balance_steps_with_the_same_servers_share_ejection_state() {
    let step = r#"Balance(of: [(to: "a"), (to: "b")], attempts: 1, health: (fail_timeout: "1min"))"#;
    assert_eq!(metric(&simulate(&load(step).unwrap()), "failed"), 1.0);
}

#[test]
fn hedged_call_in_a_balance_step_is_counted_once_against_max_conns() {
    let call = |to: &str| format!(r#"(to: "{to}", policies: [Hedge(after: "500us", elsewhere: false)])"#);
    let step = format!("Balance(of: [{}, {}], max_conns: [3, 3], balancer: LeastConnections())", call("a"), call("b"));
    assert_eq!(error_rate(&simulate(&load(&step).unwrap())), 0.0);
}

#[test]
fn fallback_on_applies_only_to_the_listed_error_classes() {
    let errors = |on: &str| {
        let step = format!(r#"FallbackOn(of: [(to: "a"), (to: "b")], on: [{on}])"#);
        error_rate(&simulate(&load(&step).unwrap()))
    };
    assert_near(errors("Timeout, Status(500)"), 100.0, 0.0);
    assert_near(errors("ConnectionError, NoReplica"), 0.0, 0.0);
}

#[test]
fn invalid_balance_settings_are_rejected() {
    for (setting, message) in [
        ("weights: [1]", "one entry per call"),
        ("weights: [1, 0]", "between 1 and 1000"),
        ("max_conns: [1, 2, 3]", "one entry per call"),
        ("backups: 2", "less than the number of calls"),
        ("attempts: 0", "at least 1"),
        ("balancer: Geographic()", "expected a round-robin"),
        ("retry_on: [Status(404)]", "429 or from 500 to 599"),
    ] {
        let error = load(&format!(r#"Balance(of: [(to: "a"), (to: "b")], {setting})"#)).map(drop).unwrap_err();
        assert!(error.contains(message), "{setting}: {error}");
    }
}
