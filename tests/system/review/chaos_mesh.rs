//! Tests the export of faults as Chaos Mesh experiments, and their import.

use super::{edited, scratch};

#[test]
fn faults_are_exported_to_chaos_mesh_and_imported_again() {
    let scratch = scratch();
    scratch.code_and_output(&["import", "shop.yaml", "--out", "one.ron"]);
    let faults = r#"[
        (what: Crash, target: (service: "web", count: 1), when: At("1min")),
        (what: Latency(delay: "250ms"), target: (service: "orders"), from: (service: "web"), when: At("90s"), lasts: "20s"),
        (what: MemoryStress("100MiB"), target: (service: "orders", percent: "50%"), when: At("2min"), lasts: "1min"),
    ]"#;
    let drain = faults.replace("    ]", r#"(what: Drain, target: (service: "web"), when: At("5min"))]"#);
    let (_, output) = scratch.code_and_output(&[
        "run",
        "one.ron",
        "--cap",
        "1",
        "--export",
        "chaos-mesh",
        "--set",
        &format!("faults={drain}"),
    ]);
    assert!(output.contains("kubectl drain"), "{output}");
    let (code, output) = scratch.code_and_output(&[
        "import",
        "shop.yaml",
        "results/one/chaos-mesh.yaml",
        "--strict",
        "--out",
        "two.ron",
    ]);
    assert_eq!(code, 0, "{output}");
    let faults_of = |file: &str, overrides: &[String]| {
        let mut faults =
            gameday_analysis::load(scratch.0.join(file).to_str().unwrap(), overrides).unwrap().scenario.faults;
        faults.iter_mut().for_each(|fault| fault.name = None);
        faults
    };
    // Expect the latency fault's source and target to be swapped, because the export applies the delay to responses.
    let faults = edited(faults, r#""orders"), from: (service: "web")"#, r#""web"), from: (service: "orders")"#);
    assert_eq!(faults_of("two.ron", &[]), faults_of("one.ron", &[format!("faults={faults}")]));
}

#[test]
fn a_network_fault_with_only_a_source_is_exported_for_that_services_outgoing_traffic() {
    let scratch = scratch();
    scratch.code_and_output(&["import", "shop.yaml", "--out", "one.ron"]);
    let fault = r#"faults=[(what: Loss(share: "10%"), from: (service: "web"), when: At("1min"), lasts: "20s")]"#;
    scratch.code_and_output(&["run", "one.ron", "--cap", "1", "--no-report", "--export", "chaos-mesh", "--set", fault]);
    let manifest = scratch.read("results/one/chaos-mesh.yaml");
    for line in ["kind: \"NetworkChaos\"", "app: \"web\"", "direction: \"to\"", "loss: \"10\""] {
        assert!(manifest.contains(line), "{line} in {manifest}");
    }
}

#[test]
fn a_one_way_partition_keeps_its_direction() {
    let scratch = scratch();
    scratch.code_and_output(&["import", "shop.yaml", "--out", "one.ron"]);
    for (side, direction) in [("target", "from"), ("from", "to")] {
        let fault = format!(r#"faults=[(what: Partition(one_way: true), {side}: (service: "web"), when: At("9min"))]"#);
        scratch.code_and_output(&[
            "run",
            "one.ron",
            "--cap",
            "1",
            "--no-report",
            "--export",
            "chaos-mesh",
            "--set",
            &fault,
        ]);
        assert!(scratch.read("results/one/chaos-mesh.yaml").contains(&format!("direction: {direction:?}")), "{side}");
    }
}

#[test]
fn an_experiment_never_lasts_longer_than_the_simulated_fault() {
    let scratch = scratch();
    scratch.write(
        "guard.ron",
        r#"Scenario(
            name: "guarded",
            duration: "10min",
            nodes: { "general": (count: 2, cpu: "8", memory: "16Gi") },
            services: { "api": (replicas: 4, pod: (cpu: "1"), endpoints: { "get": [Work("1ms")] }) },
            workloads: { "users": (to: "api/get", rate: "20/s", policies: [Timeout("1s")]) },
            steady_state: { "served": (workload: "users", good: "95%") },
        )"#,
    );
    let pause = r#"what: Pause, target: (service: "api")"#;
    let export = |guard: bool, faults: &str| {
        let [guard, faults] = [format!("guard={guard}"), format!("faults=[{faults}]")];
        let options = ["--reps", "1", "--no-report", "--export", "chaos-mesh", "--set", &guard, "--set", &faults];
        let (_, output) = scratch.code_and_output(&[&["run", "guard.ron"], &options[..]].concat());
        (scratch.read("results/guard/chaos-mesh.yaml"), output)
    };

    // The guard aborts the first fault and prevents the second.
    let (manifest, output) =
        export(true, &format!(r#"({pause}, when: At("1min")), (name: "later", {pause}, when: At("5min"))"#));
    assert!(manifest.contains(r#"duration: "2s""#) && !manifest.contains("Workflow"), "{manifest}");
    for warning in ["is exported without `guard`", "later is not exported: it was never active"] {
        assert!(manifest.contains(warning) && output.contains(warning), "{warning} in {manifest}{output}");
    }

    let crash = r#"(name: "crash", what: Crash, target: (service: "api", count: 1), when: At("75s"))"#;
    let (manifest, _) = export(false, &format!(r#"({pause}, when: At("1min"), until: Begins("crash")), {crash}"#));
    assert!(manifest.contains(r#"deadline: "15s""#) && manifest.contains("without `until`"), "{manifest}");
    assert!(!manifest.contains("540s"), "{manifest}");

    let (manifest, _) = export(false, &format!(r#"({pause}, when: At("9min"), lasts: "1h")"#));
    assert!(manifest.contains(r#"duration: "60s""#), "{manifest}");
}
