//! Reads how a Service is reached, and whether the calls of a pod pass through a mesh proxy.
//!
//! Not read: Istio's ambient mode, and meshes that inject their proxy into every namespace.

use super::{Object, is_together};
use crate::connections::{Access, is_multiplexed};
use crate::system::{Port, Service, System, Workload};
use crate::yaml::{Node, Wrong};

/// Reads the protocols and the traffic policies of a Service, and notes those that are not imported.
pub(super) fn access(object: &Object<'_>, service: &Service, system: &mut System) -> Result<Access, Wrong> {
    let spec = object.node.key("spec");
    let pods = || service.workloads.iter().filter_map(|name| system.workload(name)).flat_map(|one| &one.members);
    let is_http2 = |node: &Node, port: &Port| match node.key("appProtocol").text() {
        Some(protocol) => is_multiplexed(protocol),
        None => {
            is_multiplexed(&node.key("name").text_or(""))
                || is_multiplexed(&port.target_port)
                || pods().any(|member| member.multiplexed_ports.contains(&port.target_port))
        }
    };
    let ports = spec.key("ports").items()?.iter().zip(&service.ports).enumerate();
    let multiplexed = ports.filter(|(_, (node, port))| is_http2(node, port)).map(|(index, _)| index).collect();
    let is_headless = spec.key("clusterIP").text() == Some("None");

    let mut note = |text: &str| system.note(&service.name, text);
    let distribution = spec.key("trafficDistribution").text();
    let is_known = matches!(distribution, Some("PreferClose" | "PreferSameZone" | "PreferSameNode"));
    match distribution {
        Some(_) if is_headless => note("trafficDistribution is not imported: a headless Service bypasses kube-proxy"),
        Some("PreferSameNode") => note("PreferSameNode is imported as same-zone routing, which is its fallback"),
        Some(other) if !is_known => note(&format!("trafficDistribution {other} is not imported")),
        _ => {}
    }
    let annotations = object.node.at("metadata.annotations");
    let hints = ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];
    if hints.iter().any(|key| annotations.key(key).text_or("").eq_ignore_ascii_case("auto")) {
        note("topology-aware hints are not imported; `routing: (locality: PreferClose)` approximates them");
    }
    if spec.key("sessionAffinity").text() == Some("ClientIP") {
        note("sessionAffinity is not imported, so load can be spread more evenly than in the cluster");
    }
    for policy in ["internalTrafficPolicy", "externalTrafficPolicy"] {
        if spec.key(policy).text() == Some("Local") {
            note(&format!("{policy} Local is not imported, so calls reach pods on any node"));
        }
    }
    Ok(Access { multiplexed, is_headless, prefers_zone: is_known && !is_headless })
}

/// Whether the `metadata` of a pod template or a Namespace turns the injection of a mesh proxy on or off.
pub(super) fn injection(metadata: &Node) -> Option<bool> {
    let value = |key: &str| ["labels", "annotations"].iter().find_map(|at| metadata.key(at).key(key).text());
    let switches = [
        "sidecar.istio.io/inject",
        "istio-injection",
        "linkerd.io/inject",
        "kuma.io/sidecar-injection",
        "consul.hashicorp.com/connect-inject",
    ];
    let switched = switches.into_iter().filter_map(value).map(|value| !matches!(value, "false" | "disabled")).max();
    switched.or(value("istio.io/rev").map(|_| true))
}

/// Applies the injection setting of each Namespace to its workloads that have none of their own.
pub(super) fn inherit_injection(objects: &[Object<'_>], workloads: &mut [Workload]) {
    let namespaces: Vec<&Node> =
        objects.iter().filter(|object| object.kind() == "Namespace").map(|one| one.node.key("metadata")).collect();
    for workload in workloads {
        let is_own = |metadata: &&&Node| is_together(&metadata.key("name").text_or(""), &workload.namespace);
        // A workload without a namespace belongs to a Namespace only if there is no choice.
        if let [metadata] = namespaces.iter().filter(is_own).collect::<Vec<_>>()[..] {
            workload.is_meshed = workload.is_meshed.or(injection(metadata));
        }
    }
}
