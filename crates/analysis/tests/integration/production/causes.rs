//! Tests the root causes, triggers and release verdicts that are reported for common production incidents.

use sim_core::results::{DegradedPeriod, Results};

use crate::support::incident_scenarios::run;

fn worst(results: &Results) -> &DegradedPeriod {
    results.troubles.first().expect("there is an incident")
}

/// Formats a causal chain as the kind and location of each cause, from the symptom to the root cause.
fn chain(incident: &DegradedPeriod) -> String {
    incident.why.chain.iter().map(|cause| format!("{} at {}", cause.kind, cause.at)).collect::<Vec<_>>().join(" < ")
}

/// The terminal summary, without line wrapping.
fn summary(results: &Results) -> String {
    reports::terminal::summary(results, 200, false).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// An override that injects a fault into a component after one minute.
fn fault(what: &str, component: &str, lasts: &str) -> String {
    format!(r#"faults=[(what: {what}, target: (component: "{component}"), when: At("1min"), lasts: "{lasts}")]"#)
}

#[track_caller]
fn assert_trigger(incident: &DegradedPeriod, part: &str) {
    assert!(incident.trigger.as_ref().is_some_and(|trigger| trigger.contains(part)), "{incident:#?}");
}

#[test]
fn failures_from_stale_addresses_and_warm_up_are_attributed_to_the_release() {
    let late_exit = [r#"services.app.pod.termination=(pre_stop: "60s", grace_period: "90s")"#];
    let cases: [(&str, &[&str], &str); 3] = [
        ("stale-after-release", &[], "app v2"),
        ("stale-after-release", &late_exit, "app v2"),
        ("warm-up-release", &[], "api v2"),
    ];
    for (name, overrides, release) in cases {
        let results = run(name, overrides);
        assert_trigger(worst(&results), release);
        let harmed = results.figure("release", release, "harmed").expect("it is measured").value;
        assert!(harmed > 500.0 && harmed >= worst(&results).failed as f64, "{name}: {harmed}");
    }
}

#[test]
fn the_summary_omits_the_zero_failure_count_of_a_release_that_only_slows_requests() {
    let results = run("warm-up-release", &["workloads.users.policies=[]", "workloads.users.rate=100/s"]);
    assert_eq!(worst(&results).failed, 0);
    assert!(!summary(&results).contains("incident 0 ") && !summary(&results).contains("incidents 0 "));
    assert_trigger(worst(&results), "api v2");
}

#[test]
fn diagnosis_blames_a_missing_primary_on_the_outage_of_its_lease_store() {
    for overrides in [&[][..], &["faults[0].lasts=30s"]] {
        let results = run("lease-store-outage", overrides);
        assert_eq!(chain(worst(&results)), "no primary at db < no leader at etcd < no quorum at etcd");
        assert_trigger(worst(&results), "etcd");
    }
    assert_trigger(worst(&run("lease-store-outage", &[&fault("Partition", "etcd", "90s")])), "etcd");
}

#[test]
fn diagnosis_blames_an_overload_on_network_latency_to_a_shared_lock() {
    let results = run("distant-lock", &[]);
    assert_eq!(chain(worst(&results)), "overload at api < wait at mutex < network at mutex");
    assert_trigger(worst(&results), "Latency");
}

#[test]
fn a_harmless_delay_to_a_lock_is_not_blamed_for_a_surge() {
    let surge = r#"workloads.users.rate=Steps([("0s", "40/s"), ("70s", "150/s")])"#;
    let results = run("distant-lock", &[&fault(r#"Latency(delay: "1ms")"#, "mutex", "1min"), surge]);
    assert!(chain(worst(&results)).ends_with("traffic at users"), "{}", chain(worst(&results)));
    assert_trigger(worst(&results), "traffic");
}

#[test]
fn a_cold_start_from_zero_is_the_root_cause() {
    assert_eq!(chain(worst(&run("idle-function", &[]))), "cold start at fn");
    assert_eq!(chain(worst(&run("idle-function", &["workloads.users.policies=[]"]))), "cold start at fn");
    let unheld = run("idle-function", &["services.fn.proxy=(maxconn: 10, hold: false)"]);
    assert_eq!(chain(worst(&unheld)), "no backend at fn < cold start at fn");
}

#[test]
fn a_rebalance_loop_is_blamed_on_the_poll_interval_and_not_on_the_spike() {
    let results = run("throttled-poll", &[]);
    assert_eq!(results.troubles.len(), 2);
    for incident in &results.troubles {
        assert!(chain(incident).ends_with("poll interval at events"), "{}", chain(incident));
        assert!(incident.why.metastable.is_some(), "{incident:#?}");
    }
    assert_trigger(worst(&results), "traffic");
}

#[test]
fn a_slow_component_is_distinguished_from_an_unreachable_one() {
    let root = |results: &Results| worst(results).why.chain.last().expect("it has a cause").claim.clone();
    assert_eq!(root(&run("slow-cache", &[])), "redis is up, but slow to reach");
    assert_eq!(root(&run("slow-cache", &[&fault("Partition", "redis", "1min")])), "redis is down or hard to reach");
    assert_eq!(root(&run("blocked-publishers", &[])), "orders is down or hard to reach");
}

#[test]
fn the_summary_describes_throttling_as_waiting_for_cpu_rather_than_contention() {
    let output = summary(&run("warm-up-release", &["workloads.users.policies=[]", "workloads.users.rate=100/s"]));
    assert!(output.contains("requests wait for CPU at api") && !output.contains("contention slows"), "{output}");
}

#[test]
fn the_summary_of_an_intermittent_outage_reports_downtime_instead_of_mean_ready_replicas() {
    let output = summary(&run("blocked-publishers", &[]));
    assert!(output.contains("of the time, none of its replicas is ready"), "{output}");
    assert!(!output.contains("desired replicas are ready") && !output.contains("1 pod termination"), "{output}");
}
