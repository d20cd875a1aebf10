//! Tests the HPA on pods with several containers, and the fixes that `advise` finds for it.

use super::{metric, run};
use crate::support::fixtures::containers::{overloaded, scaled};

fn replicas(sidecars: &str, metrics: &str) -> f64 {
    metric(&run(&scaled(sidecars, metrics)), "service", "api", "replicas.desired.end")
}

const POD: &str = r#"cpu: "28%""#;
const APP: &str = r#"metrics: [ContainerCpu(container: "app", utilization: "28%")]"#;

#[test]
fn the_hpa_scales_on_utilisation_only_if_every_long_running_container_has_a_cpu_request() {
    assert_eq!(replicas("", POD), 4.0);
    assert_eq!(replicas(r#"(name: "a")"#, POD), 1.0);
    assert_eq!(replicas(r#"(name: "a", kind: NativeSidecar)"#, POD), 1.0);
    assert_eq!(replicas(r#"(name: "a", kind: Init)"#, POD), 4.0);
    assert_eq!(replicas(r#"(name: "a")"#, r#"metrics: [Cpu(average: "28m")]"#), 4.0);
}

#[test]
fn pod_utilisation_sums_usage_and_requests_without_init_containers() {
    assert_eq!(replicas(r#"(name: "a", cpu: "100m")"#, POD), 2.0);
    assert_eq!(replicas(r#"(name: "a", kind: Init, cpu: "4")"#, POD), 4.0);
    assert_eq!(replicas(r#"(name: "a", cpu: "100m", work: "10ms")"#, POD), 4.0);
}

#[test]
fn a_container_metric_ignores_the_other_containers() {
    for sidecar in [r#"(name: "a")"#, r#"(name: "a", cpu: "2")"#, r#"(name: "a", usage: (cpu: "1"))"#] {
        assert_eq!(replicas(sidecar, APP), 4.0, "{sidecar}");
    }
    let proxy = r#"(name: "a", cpu: "100m", work: "5ms", memory: "100MiB", usage: (memory: "90MiB"))"#;
    assert_eq!(replicas(proxy, r#"metrics: [ContainerCpu(container: "a", utilization: "28%")]"#), 2.0);
    assert_eq!(replicas(proxy, r#"metrics: [ContainerMemory(container: "a", utilization: "50%")]"#), 10.0);
}

#[test]
fn hpa_with_one_failing_metric_scales_up_but_not_down() {
    let both = format!(r#"{POD}, {APP}, downscale_stabilization: "0s""#);
    assert_eq!(replicas(r#"(name: "a")"#, &both), 4.0);
    let many = scaled(r#"(name: "a")"#, &both).replace("autoscaler:", "replicas: 8, autoscaler:");
    assert_eq!(metric(&run(&many), "service", "api", "replicas.desired.end"), 8.0);
}

#[test]
fn diagnosis_blames_the_sidecar_whose_missing_cpu_request_blocks_the_hpa() {
    let results = run(&overloaded());
    let root = &results.troubles[0].why.chain.last().unwrap().claim;
    assert!(root.ends_with("because container logs has no CPU request"), "{root}");
}

#[test]
fn a_missing_cpu_request_is_not_blamed_if_the_hpa_scales_up_on_another_metric() {
    let memory = r#"memory: (base: "1MiB", per_request: "0B", limit: "1GiB"), workers: 1,"#;
    for (sidecar, metrics) in [
        (r#"(name: "logs", cpu: "1m")"#, r#"cpu: "50%", memory: "80%""#),
        (r#"(name: "logs")"#, &format!("{POD}, {APP}")),
    ] {
        let text = scaled(sidecar, metrics).replace(r#"cpu: "100m""#, r#"cpu: "1", memory: "1GiB""#);
        let text = text.replace("autoscaler:", &format!("{memory} autoscaler:")).replace("10ms", "100ms");
        let results = run(&text.replace(r#""10/s""#, r#"Ramp([("0s", "2/s"), ("30s", "2/s"), ("31s", "15/s")])"#));
        assert!(metric(&results, "service", "api", "replicas.desired.max") > 1.0, "{metrics}");
        let chain = &results.troubles[0].why.chain;
        assert!(!chain.is_empty() && chain.iter().all(|cause| cause.kind.label() != "missing request"), "{chain:?}");
    }
}
