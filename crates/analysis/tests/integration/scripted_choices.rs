//! A script cannot pass because chance made it spare the victim that matters.

use std::collections::BTreeSet;

use gameday_test_support::WrittenTables;
use sim_core::results::{Results, Verdict};

use crate::helpers::run_with;

/// Only `web` has an SLO, which one pause breaks.
const TWO_SERVICES: &str = r#"Scenario(name: "two", duration: "2min",
    services: {
        "web": (replicas: 1, endpoints: { "get": [Work(Exponential(mean: "20ms"))] }),
        "jobs": (replicas: 1, endpoints: { "run": [Work(Exponential(mean: "20ms"))] }),
        "mail": (replicas: 1, probes: (readiness: (period: "1s")),
            pod: (startup: Uniform(low: "1s", high: "19s")), endpoints: { "send": [Work("1ms")] }),
    },
    workloads: { "users": (to: "web/get", rate: "30/s"), "batch": (to: "jobs/run", rate: "30/s") },
    expect: [(slo: "users", good: "95%", within: "2s")],
    faults: [])"#;
/// The replacement is ready at 20 s in about half of the replications.
const REPLACE_MAIL: &str = r#"(what: DeletePods, target: (service: "mail"), when: At("10s")),"#;

const DATABASE: &str = r#"Scenario(name: "database", duration: "3min", regions: { "eu": (zones: 3) },
    components: { "rows": Database(replication: Leader(failover: After("5s"))) },
    services: { "db": (replicas: 3, endpoints: { "write": [Use(of: "rows", to: "write")] }) },
    workloads: { "users": (to: "db/write", rate: "30/s", policies: [Timeout("1s")]) },
    expect: [(slo: "users", good: "60%", within: "2s")],
    faults: [])"#;

/// Runs `code` at 20 s. It can pause the pods `web` and `jobs`.
fn pause(other_fault: &str, script_settings: &str, code: &str, setting: &str) -> Results {
    let code = format!("if now == 20 {{ let pods = targets(); let web = pods[0]; let jobs = pods[1]; {code} }}");
    let when = format!("Script({script_settings} code: {code:?})");
    let faults = format!(r#"faults=[{other_fault} (what: Pause, target: (), lasts: "20s", when: {when})]"#);
    run_with(TWO_SERVICES, &[&faults, setting])
}

fn last_victim(results: &Results) -> String {
    results.entries("faults", ["hit"]).last().unwrap()[0].to_owned()
}

#[test]
fn no_run_passes_if_chance_decides_the_kind_of_victim() {
    let metrics = r#"period: "10s", metrics: { "first_rate": "users.rate", "second_rate": "batch.rate" },"#;

    for (other_fault, settings, spares_web) in [
        ("", "", "busiest() == jobs"),
        ("", "", "jobs.cpu > web.cpu"),
        ("", "", "jobs.in_flight > web.in_flight"),
        ("", metrics, "first_rate > second_rate"),
        (REPLACE_MAIL, "", "pods.len() == 3 && pods[2].is_ready"),
    ] {
        let code = format!("inject(if {spares_web} {{ jobs }} else {{ web }});");
        let mut victims = BTreeSet::new();
        for seed in 1..=8 {
            let results = pause(other_fault, settings, &code, &format!("seed={seed}"));
            assert_ne!(results.verdict(), Verdict::Pass, "{spares_web}, seed {seed}");
            victims.insert(last_victim(&results));
        }

        assert_eq!(victims.len(), 2, "{spares_web}");
        assert_eq!(pause(other_fault, settings, &code, "replications=45").verdict(), Verdict::Fail, "{spares_web}");
    }
}

#[test]
fn a_script_that_always_spares_a_kind_of_victim_passes_with_45_replications() {
    let verdict = |setting: &str| pause("", "", "inject(jobs);", setting).verdict();

    assert_eq!(verdict("replications=44"), Verdict::Inconclusive);
    assert_eq!(verdict("replications=45"), Verdict::Pass);
}

#[test]
fn a_victim_that_the_target_draws_must_be_hit_however_many_replications_spare_it() {
    let faults =
        r#"faults=[(what: Pause, target: (count: 1), lasts: "1s", when: Script(code: "if now == 20 { inject(); }"))]"#;
    let results = run_with(TWO_SERVICES, &[faults, "services.jobs.replicas=999", "duration=40s", "replications=45"]);

    assert_eq!(results.verdict(), Verdict::Inconclusive);
}

#[test]
fn a_script_that_hits_each_kind_of_victim_passes_in_one_replication() {
    for (what, code) in [
        ("LoseZone", "for turn in 0..3 { if now == 20 + 40 * turn { inject(targets()[turn]); } }"),
        ("Slow(1.1)", "for turn in 0..3 { if now == 20 + turn { inject(targets()[2 - turn]); } }"),
        ("Pause", "if now == 20 || now == 80 { inject(leader()); }"),
    ] {
        let faults = format!(r#"faults=[(what: {what}, lasts: "15s", when: Script(code: "{code}"))]"#);
        assert_eq!(run_with(DATABASE, &[&faults]).verdict(), Verdict::Pass, "{code}");
    }
}
