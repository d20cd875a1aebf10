//! Tests that diagnoses and pod states do not depend on the sampling interval.

use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use super::controllers::simulate;
use crate::support;

/// The kind and the place of the worst incident's root cause, and the paths of its triggers.
fn diagnosis(results: &Results) -> String {
    let root = results.troubles.first().and_then(|incident| incident.why.chain.last());
    let triggers = results.triggers.iter().take(1).flat_map(|found| &found.events).map(|event| event.path.clone());
    format!("{:?} after {:?}", root.map(|cause| (&cause.kind, &cause.at)), Vec::from_iter(triggers))
}

#[test]
#[ignore = "long suite: scenarios"]
fn built_in_scenarios_have_one_diagnosis_at_three_intervals() {
    let mut differences = Vec::new();
    for (name, _) in support::sampled_library() {
        let mut loaded = support::load_built_in(name);
        loaded.scenario.replications = 1;
        let usual = support::run_shared(&loaded);
        if usual.troubles.is_empty() {
            continue;
        }

        let step = loaded.scenario.step();
        for other in [step / 2, step * 2] {
            loaded.scenario.sample_every = Some(other);
            let found = diagnosis(&support::simulate(&loaded));
            if found != diagnosis(&usual) {
                differences.push(format!("{name} at {other}: {found}, not {}", diagnosis(&usual)));
            }
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}

fn day(sample_every: &str, faults: &str) -> Results {
    simulate(&format!(
        r#"duration: "24h", sample_every: "{sample_every}", nodes: {{ "hosts": (count: 1, cpu: "4", memory: "8GiB") }},
        services: {{ "vm": (endpoints: {{ "job": [Work("10ms")] }}) }},
        workloads: {{ "probe": (to: "vm", rate: "12/min", policies: [Timeout("1s")]) }}, faults: [{faults}]"#
    ))
}

#[test]
fn the_first_of_two_faults_in_one_interval_is_the_trigger() {
    let faults = r#"(name: "first", what: Errors("100%"), target: (service: "vm"), when: At("3h2min30s"), lasts: "20min"),
        (name: "second", what: Errors("100%"), target: (service: "vm"), when: At("3h4min"), lasts: "5min")"#;
    for interval in ["10s", "5min", "30min"] {
        let text = reports::describe_trigger(&day(interval, faults), 0);
        assert_eq!(text.as_deref(), Some("Preceded by: fault first."), "{interval}");
    }
}

#[test]
fn an_outage_between_two_samples_is_in_the_pod_states() {
    let results = day("1h", r#"(what: LoseNodes, when: At("3h10min"), lasts: "20s")"#);
    let mut rows = results.entries("pod_states", ["kind", "t_s", "down"]);
    rows.retain(|[kind, ..]| *kind == "service");
    assert_eq!(rows, [["service", "0", "0"], ["service", "11400", "1"], ["service", "14400", "0"]]);
}

#[test]
fn a_coarse_incident_with_two_causes_keeps_its_first_trigger() {
    let results = simulate(
        r#"duration: "10min", sample_every: "1min",
        services: {
            "api": (workers: 50, endpoints: { "get": [Call(to: "a"), Call(to: "b")] }),
            "a": (endpoints: { "get": [Work("1ms")] }),
            "b": (endpoints: { "get": [Work("1ms")] }),
        },
        workloads: { "users": (to: "api", rate: "50/s") },
        faults: [
            (name: "first", what: Errors("90%"), target: (service: "a"), when: At("305s"), lasts: "20s"),
            (name: "second", what: Errors("90%"), target: (service: "b"), when: At("395s"), lasts: "22s"),
        ]"#,
    );
    let text = reports::describe_trigger(&results, 0).unwrap();
    assert!(text.contains("fault first"), "{text}");
}
