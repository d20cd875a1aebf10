//! Tests the trigger of an incident under a fault that picks its victims at random.

use super::controllers::simulate;

#[test]
fn a_fault_that_was_often_harmless_is_the_trigger_when_it_hits_the_only_replica() {
    let results = simulate(
        r#"duration: "3h", sample_every: "5s",
        services: {
            "idle": (replicas: 9, endpoints: { "get": [] }),
            "api": (replicas: 1, pod: (startup: "20s"), endpoints: { "get": [Work("1ms")] }),
        },
        workloads: { "users": (to: "api", rate: "3/s") },
        faults: [(what: Crash, target: (count: 1), when: Every(interval: "4min", from: "2min"))]"#,
    );

    assert!(!results.troubles.is_empty());
    for incident in &results.troubles {
        assert!(incident.trigger.as_ref().is_some_and(|trigger| trigger.contains("Crash")), "{incident:?}");
    }
}

#[test]
fn a_repeated_fault_triggers_an_incident_with_its_first_injection() {
    let results = simulate(
        r#"duration: "6min", sample_every: "5s",
        services: { "api": (replicas: 3, pod: (startup: "100s"), endpoints: { "get": [Work("1ms")] }) },
        workloads: { "users": (to: "api", rate: "10/s") },
        faults: [(what: Crash, target: (count: 1), when: Times(["2min", "160s", "200s"]))]"#,
    );

    assert_eq!(results.triggers[0].events[0].at_s, 120.0);
}
