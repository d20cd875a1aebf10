//! Tests that a mesh's sidecar is in the scenario, however it is injected.

use gameday_loader::schema::PodContainer;
use models::pod::container::ContainerKind;

use super::*;

const ISTIO: &str = "sidecar.istio.io/inject: 'true'";
const LINKERD: &str = "linkerd.io/inject: enabled";

fn namespace(metadata: &str) -> String {
    object("v1", "Namespace", &format!("shop, {metadata}"), "")
}

fn sidecars(parts: &[&str]) -> Vec<PodContainer> {
    scenario(parts).services["web"].pod.containers.clone()
}

#[test]
fn every_way_to_enable_injection_gives_the_same_sidecar() {
    let plain = deployment("web", APP);
    let expected = sidecars(&[&annotated("web", ISTIO, "", APP)]);
    let [proxy] = &expected[..] else { panic!("{expected:?}") };
    assert_eq!((proxy.name.as_str(), proxy.kind), ("istio-proxy", ContainerKind::NativeSidecar));
    assert!(proxy.work.is_some() && proxy.cpu.unwrap().as_milli() == 100);

    for text in [
        annotated("web", "", ISTIO, APP),
        annotated("web", "istio.io/rev: canary", "", APP),
        plain.clone() + &namespace("labels: { istio-injection: enabled }"),
        plain.clone() + &namespace("labels: { istio.io/rev: canary }"),
        annotated("web", ISTIO, "", &format!("{APP}, {{ name: istio-proxy, image: auto }}")),
    ] {
        assert_eq!(format!("{:?}", sidecars(&[&text])), format!("{expected:?}"), "{text}");
    }
    for text in [annotated("web", "", LINKERD, APP), plain + &namespace(&format!("annotations: {{ {LINKERD} }}"))] {
        assert_eq!(sidecars(&[&text])[0].name, "linkerd-proxy", "{text}");
    }
}

#[test]
fn a_pod_that_opts_out_or_is_in_ambient_mode_has_no_sidecar() {
    for text in [
        annotated("web", "sidecar.istio.io/inject: 'false'", "", APP)
            + &namespace("labels: { istio-injection: enabled }"),
        annotated("web", ISTIO, "", APP) + &namespace("labels: { istio-injection: disabled }"),
        annotated("web", ISTIO, "", APP).replace("spec: { containers", "spec: { hostNetwork: true, containers"),
        deployment("web", APP) + &namespace("labels: { istio.io/dataplane-mode: ambient }"),
    ] {
        assert!(sidecars(&[&text]).is_empty(), "{text}");
    }
}

#[test]
fn one_annotation_replaces_all_of_istios_resources_and_an_override_only_its_own() {
    let pods = annotated("web", ISTIO, "sidecar.istio.io/proxyMemory: 64Mi", APP);
    let proxy = &sidecars(&[&pods])[0];
    assert_eq!((proxy.cpu, proxy.cpu_limit, proxy.memory.unwrap().count()), (None, None, 64 << 20));
    assert!(manifests(&[&pods]).omission("proxyMemory").is_none());

    let written = "{ name: istio-proxy, image: auto, resources: { requests: { cpu: 3 } } }";
    let proxy = &sidecars(&[&annotated("web", ISTIO, "", &format!("{APP}, {written}"))])[0];
    assert_eq!((proxy.cpu.unwrap().as_milli(), proxy.cpu_limit), (3_000, None));
    assert_eq!(proxy.memory.unwrap().count(), 128 << 20);
}

#[test]
fn an_ordinary_sidecar_cuts_requests_in_a_rollout_unless_it_waits() {
    let application = "{ name: app, image: example/shop, readinessProbe: { tcpSocket: { port: 80 } },
        lifecycle: { preStop: { sleep: { seconds: 10 } } } }";
    let failed = |annotations: &str| {
        let pods = annotated("web", "", &format!("{LINKERD}, {annotations}"), application);
        failed_in_rollout(&[&pods, &service("web", "NodePort", "{ port: 80 }")])
    };
    let ordinary = "config.linkerd.io/proxy-enable-native-sidecar: 'false'";
    assert_eq!(failed(""), 0.0);
    assert!(failed(ordinary) > 0.0);
    assert_eq!(failed(&format!("{ordinary}, config.alpha.linkerd.io/proxy-wait-before-exit-seconds: '10'")), 0.0);
}

#[test]
fn the_sidecar_of_another_mesh_is_reported() {
    let imported = manifests(&[&deployment("web", APP), &namespace("labels: { kuma.io/sidecar-injection: enabled }")]);
    assert!(imported.omission("kuma-sidecar").is_some_and(|omission| omission.affects_traffic), "{}", imported.text);
}
