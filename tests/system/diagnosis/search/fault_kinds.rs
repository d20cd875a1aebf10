//! Tests the fault search on systems with one weakness each. Only one kind of fault exposes each weakness.

use serde_json::json;
use sim_core::harm::Harm;

use super::Search;

/// Asserts that a default search finds `fault`, and that the same search without its `kind` finds nothing.
fn assert_only(name: &str, kind: &str, (harm, roots): (Harm, &[&str]), fault: &str) {
    let file = format!("search/{name}");
    let search = Search::new(name, &file, &[]);
    search.assert_reproduces(harm, roots);
    assert_eq!(search.data["finding"]["faults"], json!([fault]));

    let scope = &search.data["scope"];
    let kinds = |counts: &str| scope[counts].as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let unreached = scope["untested"]["not_reached"].as_array().cloned().unwrap_or_default();
    let unreached = unreached.iter().map(|kind| kind.as_str().unwrap().to_owned());
    let mut others: Vec<String> = kinds("injected").into_iter().chain(kinds("hit_nothing")).chain(unreached).collect();
    others.retain(|other| other != kind);
    let without = Search::new(name, &file, &["--set", &format!("search.faults={others:?}"), "--runs", "80"]);
    without.assert_output(0, &["Goals met"]);
    assert!(without.data["scope"]["untested"]["excluded"].as_array().unwrap().contains(&json!(kind)));
}

#[test]
fn an_injected_drain_exposes_a_disruption_budget_that_allows_no_eviction() {
    let fault = r#"(what: Drain, target: (service: "db", count: 1), when: At("12s"))"#;
    assert_only("drain", "Drain", (Harm::BlockedDrain, &["db"]), fault);
}

#[test]
fn injected_memory_pressure_exposes_a_crash_loop() {
    let fault = r#"(what: MemoryStress("175MiB"), target: (service: "recs"), when: At("12s"), lasts: "38s")"#;
    assert_only("memory", "MemoryStress", (Harm::DegradedResponses, &["recs"]), fault);
}

#[test]
fn search_finds_that_a_dns_failure_causes_dead_letters() {
    let fault = r#"(what: DnsFailure(share: "50%"), target: (service: "smtp"), when: At("30s"), lasts: "1s")"#;
    assert_only("dns", "DnsFailure", (Harm::DeadLetters, &["smtp"]), fault);
}

#[test]
fn search_finds_that_an_expired_certificate_causes_dead_letters() {
    let fault = r#"(what: ExpiredCertificate, target: (service: "smtp"), when: At("30s"), lasts: "1s")"#;
    assert_only("certificate", "ExpiredCertificate", (Harm::DeadLetters, &["smtp"]), fault);
}

#[test]
fn an_injected_traffic_surge_exposes_a_tight_rate_limit() {
    let fault = r#"(do: Load(workload: "users", to: "300%"), when: At("10s"), lasts: "5s")"#;
    assert_only("surge", "Load", (Harm::DeadLetters, &["users", "mailer", "smtp"]), fault);
}

#[test]
fn a_saved_traffic_surge_failure_keeps_existing_actions_and_is_replayed_by_the_next_search() {
    let own = r#"actions=[(do: Scale(service: "smtp", to: 3), when: At("5s"))]"#;
    let arguments = ["--set", own, "--set", r#"search.faults=["Load"]"#];
    let search = Search::new("own-actions", "search/surge", &arguments);
    let finding = search.scratch.read("out/finding-1.ron");
    assert!(finding.contains("(do: Scale(") && finding.contains("(do: Load("), "{finding}");
    let file = super::path("search/surge.ron");
    let (code, again) = search.scratch.code_and_output(&[&["search", &file, "--out", "out"][..], &arguments].concat());
    assert!(code == 99 && again.contains("Goal violated again"), "{again}");
}

#[test]
fn a_search_with_an_slo_goal_skips_faults_that_take_down_a_single_point_of_failure() {
    let search = Search::new("confined", "search/drain", &["--expect", "ok_share > 50%", "--runs", "4"]);
    assert_eq!(search.data["scope"]["untested"]["no_redundancy"], json!(["DnsFailure", "ExpiredCertificate"]));
}
