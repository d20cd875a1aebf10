//! Tests of the settings that conflict with persistent `clients`.

use super::complaints;

fn said(workload: &str) -> String {
    let text = format!(
        "Scenario(name: \"x\", duration: \"1min\", regions: {{ \"a\": (city: \"paris\"), \"b\": (city: \"london\") }}, \
         services: {{ \"s\": (endpoints: {{ \"e\": [Work(\"1ms\")] }}) }}, \
         workloads: {{ \"w\": (to: \"s/e\", {workload}) }})"
    );
    complaints(&text).unwrap_or_default()
}

#[test]
fn what_does_not_go_with_clients_is_named() {
    assert_eq!(said("clients: (count: 9, wait: \"2s\", heartbeat: \"5s\")"), "");
    for (more, field) in [
        ("rate: \"5/s\"", "workloads.w.rate"),
        ("users: (count: 3, think: \"1s\")", "workloads.w.users"),
        ("visit: (requests: 3, think: \"1s\")", "workloads.w.visit"),
        ("keys: Uniform(keys: 5)", "workloads.w.keys"),
        ("origins: { \"a\": 1, \"b\": 2 }", "workloads.w.origins"),
        ("policies: [Hedge()]", "workloads.w.policies"),
    ] {
        let said = said(&format!("clients: (count: 9), {more}"));
        assert!(said.contains(&format!("at {field}")), "{more}: {said}");
    }
    let none = said("clients: (count: 0)");
    assert!(none.contains("must be at least 1") && none.contains("at workloads.w.clients.count"), "{none}");
}
