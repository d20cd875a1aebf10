//! Tests that an incident's inferred trigger matches its root cause, both in the affected part of the system and in the
//! kind of effect.

use rayon::prelude::*;
use sim_core::harm::Harm;
use sim_core::results::Results;

use super::{decoy, fault, faults, parse, shop, summary, text};
use crate::support::generated::{Case, seeds};
use crate::support::incident_scenarios::run;
use crate::support::simulate;

/// Asserts that the run has incidents, and that all of them have this trigger.
#[track_caller]
fn assert_trigger(results: &Results, trigger: Option<&str>) {
    assert!(!results.troubles.is_empty());
    for incident in &results.troubles {
        assert_eq!(incident.trigger.as_deref(), trigger, "{incident:#?}");
    }
}

#[test]
fn inference_blames_a_slow_release_rather_than_a_later_small_delay() {
    assert_trigger(&run("slow-release", &[]), Some("release geo v2"));
}

#[test]
fn inference_blames_a_dropped_table_rather_than_a_simultaneous_slowdown() {
    assert_trigger(&run("dropped-table", &["components.tickets.backup=(every: \"1d\")"]), Some("fault Flush"));
}

#[test]
fn inference_blames_the_harmful_fault_rather_than_harmless_ones_at_the_same_service() {
    let cause = fault("cause", "Errors(\"50%\")", "store", 60);
    for what in ["Slow(1.1)", "Slow(2.0)", "Latency(delay: \"200ms\")", "Errors(\"0.1%\")", "CpuStress(\"10%\")"] {
        assert_trigger(
            &simulate(&shop(&faults(&[cause.clone(), fault("decoy", what, "store", 60)]))),
            Some("fault cause"),
        );
    }
}

#[test]
fn inference_does_not_blame_a_harmless_fault_even_if_no_other_trigger_exists() {
    // Traffic grows slowly from the start, and saturates the store after two minutes.
    let wave = r#"Wave(mean: "70/s", amplitude: "90%", period: "6min", peak_at: "3min")"#;
    for what in ["Latency(delay: \"2ms\")", "Slow(1.05)"] {
        let results = simulate(&parse(&text(wave, &faults(&[fault("decoy", what, "shop", 100)]))));
        assert!(results.troubles[0].trigger.as_ref().is_some_and(|trigger| trigger.starts_with("a traffic increase")));
        let results = simulate(&parse(&text("\"150/s\"", &faults(&[fault("decoy", what, "store", 0)]))));
        assert_trigger(&results, None);
        assert!(summary(&results).contains("Trigger none found among"), "{}", summary(&results));
    }
}

#[test]
fn triggers_are_inferred_for_backlogs_poison_records_and_blocked_drains() {
    assert_trigger(&run("slow-consumer", &[]), Some("fault Slow mailer"));
    assert_trigger(&run("poison-record", &[]), Some("release billing v2"));
    assert_trigger(&run("blocked-drain", &[]), Some("operator action Drain db"));
    assert_trigger(&run("backlog-flood", &[]), Some("fault Pause indexer"));
}

#[test]
fn a_trigger_is_inferred_even_if_its_harm_appears_minutes_later() {
    // A failed message is delivered again after five minutes, and the leak takes ten minutes to exhaust the memory.
    let system = |more: &str| {
        simulate(&parse(&format!(
            r#"Scenario(
                name: "late", duration: "20min",
                components: {{ "jobs": Queue(to: "worker/do", visibility_timeout: "5min") }},
                services: {{
                    "api": (
                        memory: (base: "100MiB", per_request: "1kB", limit: "200MiB"), pod: (startup: "30s"),
                        endpoints: {{ "add": [Work("1ms"), Use(of: "jobs")] }},
                    ),
                    "worker": (replicas: 2, endpoints: {{ "do": [Sleep("10ms")] }}),
                }},
                workloads: {{ "users": (to: "api/add", rate: "3/s") }},
                {more}
            )"#
        )))
    };
    let decoy = fault("decoy", "Latency(delay: \"2ms\")", "api", 700);
    let errors = system(&faults(&[fault("errors", "Errors(\"100%\")", "worker", 120), decoy.clone()]));
    assert!(errors.troubles.iter().all(|incident| incident.harm() != Harm::Requests));
    assert_trigger(&errors, Some("fault errors"));
    let release =
        r#"releases: [(service: "api", when: At("2min"), version: (name: "v2", leak: (per_hour: "600MiB")))],"#;
    let leak = system(&format!("{} {release}", faults(&[decoy])));
    let late = leak.troubles.iter().find(|incident| incident.from_s > Some(600.0)).expect("the pod is killed");
    assert_eq!(late.trigger.as_deref(), Some("release api v2"));
}

#[test]
fn a_harmless_event_is_inferred_as_the_trigger_in_at_most_2_percent_of_generated_systems() {
    let seeds = seeds(0..24);
    let is_blamed = |seed: &&u64| {
        let case = Case::generate(**seed);
        let decoy = decoy(&case);
        let all = simulate(&case.load(&case.harmed)).triggers;
        let named: Vec<_> = all.iter().map(|found| found.events.first().map(|event| &event.description)).collect();
        let is_blamed = all.iter().flat_map(|found| &found.events).any(|event| event.path == decoy);
        eprintln!("seed {seed}: {}: {named:?}{}", case.change, if is_blamed { " (decoy)" } else { "" });
        is_blamed
    };
    let blamed: Vec<&u64> = seeds.par_iter().filter(is_blamed).collect();
    assert!(50 * blamed.len() <= seeds.len(), "the decoy is named in at most 2%: {blamed:?}");
}
