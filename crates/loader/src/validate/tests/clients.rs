//! Tests of the settings that conflict with persistent `clients`.

use super::rendered_errors;

fn errors_for(workload: &str) -> String {
    let text = format!(
        "Scenario(name: \"x\", duration: \"1min\", regions: {{ \"a\": (city: \"paris\"), \"b\": (city: \"london\") }}, \
         services: {{ \"s\": (endpoints: {{ \"e\": [Work(\"1ms\")] }}) }}, \
         workloads: {{ \"w\": (to: \"s/e\", {workload}) }})"
    );
    rendered_errors(&text).unwrap_or_default()
}

#[test]
fn workload_with_persistent_clients_rejects_conflicting_settings() {
    assert_eq!(errors_for("clients: (count: 9, wait: \"2s\", heartbeat: \"5s\")"), "");
    for (more, field) in [
        ("rate: \"5/s\"", "workloads.w.rate"),
        ("users: (count: 3, think: \"1s\")", "workloads.w.users"),
        ("visit: (requests: 3, think: \"1s\")", "workloads.w.visit"),
        ("keys: Uniform(keys: 5)", "workloads.w.keys"),
        ("origins: { \"a\": 1, \"b\": 2 }", "workloads.w.origins"),
        ("policies: [Hedge()]", "workloads.w.policies"),
    ] {
        let output = errors_for(&format!("clients: (count: 9), {more}"));
        assert!(output.contains(&format!("at {field}")), "{more}: {output}");
    }
    let none = errors_for("clients: (count: 0)");
    assert!(none.contains("must be at least 1") && none.contains("at workloads.w.clients.count"), "{none}");
}
