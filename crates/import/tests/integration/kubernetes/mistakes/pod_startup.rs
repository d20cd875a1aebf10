//! Tests that the importer reports workloads whose pods would never start, or would be killed while starting.

use super::*;

#[test]
fn import_warns_about_zero_replicas_with_an_hpa_but_not_with_keda() {
    let with = |scaler: String| [deployment("api", "replicas: 0", "", REQUEST), scaler].join("\n---\n");
    let hpa = "spec: { scaleTargetRef: { kind: Deployment, name: api }, minReplicas: 2, maxReplicas: 4 }";
    assert_mistake(&with(object("autoscaling/v2", "HorizontalPodAutoscaler", "api", hpa)), "replicas: 0", "disabled");
    let keda = "spec: { scaleTargetRef: { name: api }, minReplicaCount: 2,
        triggers: [{ type: cpu, metricType: Utilization, metadata: { value: '50' } }] }";
    assert_correct(&with(object("keda.sh/v1alpha1", "ScaledObject", "api", keda)));
}

#[test]
fn import_warns_about_a_liveness_probe_that_leaves_too_little_startup_time() {
    let with = |delay: u32| {
        let probe = format!("tcpSocket: {{ port: 8080 }}, failureThreshold: 1, initialDelaySeconds: {delay}");
        shop(&[("tcpSocket: { port: 8080 }", &probe)], &[])
    };
    assert_mistake(&with(1), "livenessProbe", "can hide a crash loop");
    assert_correct(&with(3));
    assert!(manifests(&[&with(3)]).text.contains("Its liveness probe can kill it after 3 s"));
    assert!(!manifests(&[&with(10)]).text.contains("can kill it"));
}
