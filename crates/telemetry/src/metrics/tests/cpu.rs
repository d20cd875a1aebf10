use super::*;

fn container(labels: &str, cores: f64) -> Value {
    counter(&format!("container_cpu_usage_seconds_total{{job='kubelet',instance='node',{labels}}}"), cores)
}

#[track_caller]
fn assert_usage(metrics: &Metrics, cores: f64, replicas: Option<f64>) {
    let all = metrics.cpu(None, &resolve);
    let usage = all.iter().find(|usage| usage.service == known("shop")).unwrap_or_else(|| panic!("{all:?}"));
    close(usage.cores, cores);
    assert_eq!(usage.replicas, replicas);
}

#[test]
fn pod_cpu_usage_excludes_the_pod_cgroup_and_sidecars() {
    for (pod, main) in [("shop-6d5f-x2k9q", "app"), ("shop-0", "app"), ("release-store-5d8c7b9f64-h2x4q", "shop")] {
        let metrics = read(&[
            container(&format!("pod='{pod}',container='{main}'"), 0.5),
            container(&format!("pod='{pod}',container='istio-proxy'"), 0.2),
            container(&format!("pod='{pod}',container='POD'"), 0.01),
            container(&format!("pod='{pod}'"), 0.71),
            container("id='/'", 4.0),
            counter("process_cpu_seconds_total{job='shop',instance='a'}", 0.1),
        ]);
        assert_usage(&metrics, 0.5, Some(1.0));
        has_note(&metrics, &["not used", "process_cpu_seconds_total"]);
    }
}

#[test]
fn container_cpu_is_attributed_by_pod_name_before_container_name() {
    let metrics = read(&[
        container("pod='shop-0',container='shop'", 0.5),
        container("pod='shop-0',container='nginx'", 0.2),
        container("pod='admin-0',container='shop'", 0.3),
    ]);
    assert_usage(&metrics, 0.5, Some(1.0));
    has_note(&metrics, &["sidecar nginx"]);
    has_note(&metrics, &["match no service: admin"]);
}

#[test]
fn docker_per_core_and_total_cpu_series_are_not_double_counted() {
    let compose = "container_label_com_docker_compose_service='shop'";
    let all = [
        container(&format!("{compose},name='a',cpu='total'"), 0.5),
        container(&format!("{compose},name='a',cpu='cpu00'"), 0.5),
        container("name='my-project-shop-2',cpu='cpu00'", 0.25),
        container("name='my-project-shop-2',cpu='cpu01'", 0.25),
    ];
    assert_usage(&read(&all), 1.0, Some(2.0));
}

#[test]
fn a_pod_counts_as_a_replica_only_while_it_has_samples() {
    let late = counter_in("container_cpu_usage_seconds_total{pod='shop-1',container='shop'}", 0.5, 90, 120);
    let metrics = read(&[container("pod='shop-0',container='shop'", 0.5), late]);
    assert_usage(&metrics, 0.625, Some(1.25));
    let last = &metrics.cpu(Some(&(START + 100.0..START + 120.0)), &resolve)[0];
    assert_eq!((last.cores, last.replicas), (1.0, Some(2.0)));
}

#[test]
fn cpu_usage_is_read_from_process_metrics_recording_rules_and_queries() {
    let mode = |state: &str| {
        counter(&format!("process_cpu_time_seconds_total{{job='shop',instance='a',state='{state}'}}"), 0.25)
    };
    assert_usage(&read(&["user", "system", "wait"].map(mode)), 0.5, Some(1.0));
    assert_usage(&read(&[counter("jvm_cpu_time_seconds_total{service_name='shop'}", 0.5)]), 0.5, None);
    let rule = "node_namespace_pod_container:container_cpu_usage_seconds_total:sum_irate{pod='shop-0',container='a'}";
    assert_usage(&read(&[level(rule, 0.5)]), 0.5, Some(1.0));
    assert_usage(&files(&[("cpu.json", &[level("{service='shop'}", 1.5)])]), 1.5, None);
    assert_usage(&files(&[("cpu.json", &[level("{}", 1.5)]), ("all.json", &plain())]), 1.5, None);
    for other in ["process_cpu_seconds_total{job='shop',instance='a:9187'}", "node_cpu_seconds_total{job='shop'}"] {
        assert_eq!(read(&[counter(other, 0.5)]).cpu(None, &resolve), []);
    }
}

#[test]
fn cpu_throttling_is_reported_in_an_import_note() {
    let of =
        |name: &str, rate| counter(&format!("container_cpu_cfs_{name}_total{{pod='shop-0',container='shop'}}"), rate);
    has_note(&read(&[of("periods", 8.0), of("throttled_periods", 2.0)]), &["shop throttled it in 25%"]);
    assert_eq!(read(&[of("periods", 8.0), of("throttled_periods", 0.0)]).notes(&resolve), [""; 0]);
}
