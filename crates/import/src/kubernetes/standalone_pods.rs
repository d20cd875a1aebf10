//! Reads the pods that no workload in the files describes: bare pods, static pods and those of Jobs.
//!
//! The pods of one owner become one workload. A Job only takes room on the nodes, and runs for the whole scenario.

use super::Object;
use super::field_values::count;
use super::live_state::is_live_pod;
use super::placement::HOST;
use super::workload::{ONE_SHOT, REPLICAS_MAX, free_name, with_pods};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{Requirement, Strategy, Toleration};
use crate::value_origin::Sourced;
use crate::yaml::ParseError;

/// The namespace of a pod, and the kind and the name of its owner. A static pod has the kind `Node`, and its own name
/// without that of its node.
pub(super) fn group(pod: &Object<'_>) -> (String, String, String) {
    let owners = pod.node.at("metadata.ownerReferences").items().unwrap_or_default();
    let owner = owners.iter().find_map(|own| Some((own.key("kind").peek()?, own.key("name").peek()?)));
    // Before Kubernetes 1.17, only an annotation marked a static pod.
    let is_mirror = !pod.node.at("metadata.annotations").key("kubernetes.io/config.mirror").is_null();
    let node = pod.node.at("spec.nodeName").peek().filter(|_| is_mirror);
    let (kind, name) = match owner.or(node.map(|node| ("Node", node))) {
        Some(("Node", node)) => {
            ("Node", pod.own_name().strip_suffix(node).unwrap_or(pod.own_name()).trim_end_matches('-'))
        }
        Some(owner) => owner,
        None => ("Pod", pod.own_name()),
    };
    (pod.namespace(), kind.to_owned(), name.to_owned())
}

pub(super) fn pod(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let has_nodes = !reading.kubernetes.machines.is_empty();
    let is_hook = !object.node.at("metadata.annotations").key("helm.sh/hook").is_null();
    let is_one_shot = is_hook || matches!(object.node.at("spec.restartPolicy").peek(), Some("Never" | "OnFailure"));
    if is_one_shot && !(has_nodes && is_live_pod(object)) {
        let omission = Omission::new(object.node.location.clone(), "Pod", &object.name(reading), "spec.restartPolicy");
        reading.system.ledger.report(omission.reason(ONE_SHOT));
        object.node.accept();
        return Ok(());
    }
    let group = group(object);
    let (_, owner, name) = &group;
    let node = object.node.at("spec.nodeName").peek().filter(|_| owner == "Node");
    if let Some(&position) = reading.kubernetes.pod_groups.get(&group) {
        let workload = &mut reading.system.workloads[position];
        workload.replicas += 1;
        let hosts = workload.placement.required.iter_mut().flat_map(|term| &mut term.value);
        hosts.for_each(|hosts| hosts.values.extend(node.map(str::to_owned)));
        object.node.accept();
        return Ok(());
    }
    if !object.node.at("metadata.uid").is_null() || !object.node.at("status.phase").is_null() {
        // In a Pod from a cluster, `nodeName` records the scheduler's choice, and is no constraint.
        object.node.at("spec.nodeName").accept();
    }
    let mut workload = with_pods(object, if is_one_shot { "Job" } else { "Pod" }, object.node, reading)?;
    workload.replicas = workload.origins.keep("replicas", Sourced::new(1, object.node.place()));
    if let Some(node) = node {
        workload.name = free_name(name, &object.namespace(), "Pod", reading);
        "DaemonSet".clone_into(&mut workload.kind);
        workload.own_name.clone_from(name);
        workload.is_static = true;
        // The kubelet runs a static pod whatever taints its node has.
        let any = Toleration { key: None, value: None, effect: None, seconds: None };
        workload.placement.tolerations.drain(..).for_each(|own| reading.system.ledger.accept(&own.origin));
        workload.placement.tolerations.push(Sourced::default_of("Kubernetes", any));
        object.node.at("metadata.annotations").accept();
        workload.strategy = Some(Strategy::OnDelete);
        workload.placement.required = vec![Sourced::new(vec![Requirement::equal(HOST, node)], object.node.place())];
    } else if owner == "Pod" && has_nodes {
        workload.placement.is_bare = true;
    } else if owner == "Pod" {
        object
            .node
            .key("kind")
            .omit("the scenario replaces the pod if it is evicted or lost, which Kubernetes does not");
    } else if !is_one_shot {
        object.node.key("kind").omit("its controller is not in the files, so it is imported as a Deployment");
    }
    reading.kubernetes.pod_groups.insert(group, reading.system.workloads.len());
    reading.system.add_workload(workload);
    Ok(())
}

/// Reads the manifest of a Job, if the files have Nodes on which it takes room. In a dump, its pods stand for it.
pub(super) fn job(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    if !reading.kubernetes.machines.is_empty() && object.node.key("status").is_null() && !spec.key("suspend").is_true()
    {
        let mut workload = with_pods(object, "Job", spec.key("template"), reading)?;
        let pods = count(spec.key("parallelism"), 1.0..=REPLICAS_MAX)?.unwrap_or(Sourced::new(1, object.node.place()));
        workload.replicas = workload.origins.keep("replicas", pods);
        reading.system.add_workload(workload);
    }
    Ok(())
}
