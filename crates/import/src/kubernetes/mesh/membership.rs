//! Determines which pods are in a service mesh, from their containers, their labels and their Namespace's labels.
//!
//! Sources: Istio 1.32's injection webhook and ambient labels; the injection annotations of Linkerd, Kuma and Consul.

use std::collections::BTreeMap;

use crate::kubernetes::Object;
use crate::system::{Membership, System};
use crate::value_origin::Sourced;
use crate::yaml::Node;

/// Each mesh with the name of its proxy container, and the labels or annotations that turn it on.
const MESHES: &[(Membership, &str, &[&str])] = &[
    (Membership::Istio, "istio-proxy", &["sidecar.istio.io/inject", "istio-injection", "istio.io/rev"]),
    (Membership::Linkerd, "linkerd-proxy", &["linkerd.io/inject"]),
    (Membership::OtherMesh, "kuma-sidecar", &["kuma.io/sidecar-injection"]),
    (Membership::OtherMesh, "consul-dataplane", &["consul.hashicorp.com/connect-inject"]),
    (Membership::Ambient, "", &["istio.io/dataplane-mode"]),
];

pub(super) fn read(objects: &[Object<'_>], system: &mut System) {
    let namespaces = objects.iter().filter(|object| object.kind() == "Namespace");
    let namespaces: BTreeMap<String, &Node> =
        namespaces.map(|object| (object.node.at("metadata.name").text_or(""), object.node)).collect();
    // An object without a namespace is assigned to a Namespace only if the files define exactly one.
    let namespace_of = |name: &str| match namespaces.values().next() {
        Some(only) if name.is_empty() && namespaces.len() == 1 => Some(*only),
        _ => namespaces.get(name).copied(),
    };
    let mut templates = BTreeMap::new();
    for object in objects {
        let template = if object.kind() == "Pod" { object.node } else { object.node.at("spec.template") };
        if !template.is_null() {
            templates.insert((object.namespace(), object.node.at("metadata.name").text_or("")), template);
        }
    }
    for object in objects {
        let namespace = object.namespace();
        let own = object.node.at("metadata.name").text_or("");
        // Try the name with and without a namespace suffix, which the importer adds if the same name occurs in several
        // namespaces.
        let names = [format!("{own}-{namespace}"), own.clone()];
        if object.kind() == "Service" && object.group().is_empty() {
            let nodes = [Some(object.node), namespace_of(&namespace)];
            let waypoint = nodes.into_iter().flatten().find_map(|node| label(node, "istio.io/use-waypoint").text());
            let name = names.into_iter().find(|name| system.service(name).is_some());
            system.network.waypoints.extend(name.filter(|_| waypoint.is_some_and(|name| name != "none")));
            continue;
        }
        let referenced = object.node.at("spec.workloadRef.name").peek().map_or(own, str::to_owned);
        let is_in_namespace =
            |name: &String| system.workload(name).is_some_and(|workload| workload.namespace == namespace);
        if let Some(name) = names.into_iter().find(is_in_namespace)
            && let Some(template) = templates.get(&(namespace.clone(), referenced))
        {
            system.network.members.insert(name, membership(template, namespace_of(&namespace)));
        }
    }
}

/// Looks up `key` in the labels of an object or a pod template, and then in its annotations.
fn label<'a>(node: &'a Node, key: &str) -> &'a Node {
    let label = node.at("metadata.labels").key(key);
    let annotation = node.at("metadata.annotations").key(key);
    if label.is_null() { annotation } else { label }
}

/// A pod's mesh membership, or `None` if the files do not determine it.
fn membership(pod: &Node, namespace: Option<&Node>) -> Option<Sourced<Membership>> {
    let containers = ["spec.containers", "spec.initContainers"].map(|path| pod.at(path).items().unwrap_or_default());
    let switch = |node: &Node, keys: &[&str]| {
        let read = |key: &&str| {
            let label = label(node, key);
            Some(Sourced::new(!matches!(label.text()?, "false" | "disabled" | "none"), label.place()))
        };
        // Use the first key that is set, but read them all, because the importer reports unread fields as not modelled.
        keys.iter().filter_map(read).reduce(|first, _| first)
    };
    let mut found = None;
    let mut outside = None;
    for (mesh, container, keys) in MESHES {
        let proxy = containers.iter().copied().flatten().find(|node| node.key("name").peek() == Some(container));
        let own = switch(pod, keys);
        let inherited = namespace.and_then(|namespace| switch(namespace, keys));
        // Istio injects no sidecar if the Namespace disables injection, or if the pod uses the host network.
        let is_forbidden = inherited.as_ref().is_some_and(|is_on| !is_on.value) && *mesh == Membership::Istio;
        let mut is_on = if is_forbidden { inherited } else { own.or(inherited) };
        if pod.at("spec.hostNetwork").peek() == Some("true") {
            is_on = Some(Sourced::new(false, pod.at("spec.hostNetwork").place()));
        }
        match proxy.map(|proxy| Sourced::new(true, proxy.place())).or(is_on) {
            Some(is_on) if is_on.value => found = found.or(Some(is_on.with(*mesh))),
            Some(is_on) if matches!(mesh, Membership::Istio | Membership::Ambient) => {
                outside = Some(is_on.with(Membership::Outside));
            }
            _ => {}
        }
    }
    found.or(outside)
}
