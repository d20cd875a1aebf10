//! Tests the import of ResourceQuotas and Pod Security levels.

use super::*;

const RESTRICTED: (&str, &str) = (
    "securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }",
    "securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }",
);

/// The reasons for which a namespace with this `level` refuses a pod.
fn refusals(level: &str, pod: &str, container: &str) -> Vec<String> {
    let labels = format!("labels: {{ pod-security.kubernetes.io/enforce: {level} }}");
    let namespace = format!("{{ apiVersion: v1, kind: Namespace, metadata: {{ name: shop, {labels} }} }}");
    let api = deployment("api", "", pod, container).replacen("name: api", "name: api, namespace: shop", 1);
    let imported = manifests(&[&namespace, &api]);
    imported.draft.omissions().iter().filter(|own| own.is_mistake()).filter_map(|own| own.reason.clone()).collect()
}

#[test]
fn a_pod_that_violates_the_enforced_level_is_a_mistake() {
    let (pod, container) = RESTRICTED;
    let root = container.replace("allowP", "runAsNonRoot: false, allowP");
    for (level, pod, container, rule) in [
        ("baseline", "hostPID: true", "", "namespaces of the host"),
        ("baseline", "", "securityContext: { privileged: true }", "privileged"),
        ("baseline", "", "securityContext: { capabilities: { add: [NET_ADMIN] } }", "capability"),
        ("baseline", "volumes: [{ name: v, hostPath: { path: /var } }]", "", "hostPath"),
        ("baseline", "", "ports: [{ containerPort: 80, hostPort: 80 }]", "host ports"),
        ("baseline", "", "livenessProbe: { tcpSocket: { host: db, port: 80 } }", "`host`"),
        ("restricted", "", "", "allowPrivilegeEscalation"),
        ("restricted", pod, &root, "runAsNonRoot"),
        ("restricted", "securityContext: { runAsNonRoot: true }", container, "seccompProfile"),
        ("restricted", pod, &container.replace("ALL", "KILL"), "drop ALL"),
    ] {
        let found = refusals(level, pod, container);
        assert!(matches!(&found[..], [reason] if reason.contains(rule)), "{rule}: {found:?}");
    }
}

#[test]
fn a_pod_that_meets_the_enforced_level_is_no_mistake() {
    let (pod, container) = RESTRICTED;
    let chown = "securityContext: { capabilities: { add: [CHOWN] } }";
    for (level, pod, container) in
        [("privileged", "hostPID: true", ""), ("baseline", "", chown), ("restricted", pod, container)]
    {
        assert_eq!(refusals(level, pod, container), [""; 0], "{level}");
    }
}

#[test]
fn a_quota_limits_the_pods_and_requires_their_requests() {
    let quota = object("v1", "ResourceQuota", "team", "spec: { hard: { requests.cpu: '1' } }");
    let imported = manifests(&[&deployment("api", "replicas: 2", "", REQUEST), &quota]);
    assert_complete(&imported);
    let scaled = imported.run(&[r#"actions=[(do: Scale(service: "api", to: 4), when: At("1s"))]"#]);
    assert_eq!(metric(&scaled, "service", "api", "replicas.mean"), 2.0);
    assert_reports(&manifests(&[&deployment("api", "", "", ""), &quota]), "requests.cpu", "creates no pod");
}
