//! Tests same-zone routing, slow start, deregistration lag and scaling from zero.

mod locality;
mod scale_from_zero;
mod slow_start;

use sim_core::results::Results;

use crate::support::incident_scenarios::{path, run};

fn metric(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).unwrap_or_else(|| panic!("no metric {name} for {kind} {subject}")).value
}

fn failed(results: &Results) -> f64 {
    metric(results, "workload", "users", "failed")
}

#[track_caller]
fn assert_rejected(name: &str, overrides: &[&str], message: &str) {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let Err(diagnostics) = gameday_analysis::load(&path(&format!("{name}.ron")), &overrides) else {
        panic!("{overrides:?} was accepted");
    };
    let text = diagnostics.render(false);
    assert!(text.contains(message), "{text}");
}

/// Whether `advise` would try a change at `path`.
fn is_offered(name: &str, overrides: &[&str], path: &str) -> bool {
    crate::support::incident_scenarios::load(name, overrides)
        .scenario
        .candidate_changes()
        .iter()
        .any(|change| change.path == path)
}

#[test]
fn endpoint_lag_applies_only_to_its_service() {
    let results = run("slow-deregistration", &[]);
    assert!(failed(&results) > 20.0, "{}", failed(&results));
    assert_eq!(metric(&results, "workload", "jobs", "failed"), 0.0);
    assert_eq!(failed(&run("slow-deregistration", &["services.web.pod.termination.pre_stop=25s"])), 0.0);
}

#[test]
fn endpoint_lag_can_be_shorter_than_the_clusters() {
    let results = run("slow-deregistration", &["cluster.endpoint_lag=12s", "services.web.routing.endpoint_lag=1s"]);
    assert_eq!(failed(&results), 0.0);
    assert!(metric(&results, "workload", "jobs", "failed") > 20.0);
}

#[test]
fn endpoint_lag_is_validated() {
    assert_rejected("slow-deregistration", &["services.web.proxy=(check: ())"], "no effect with `proxy.check`");
    let missing = r#"services.web.routing.endpoint_lag=Empirical(file: "no-lag.csv")"#;
    assert_rejected("slow-deregistration", &[missing], "no-lag.csv");
}
