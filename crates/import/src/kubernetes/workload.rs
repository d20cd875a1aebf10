//! Reads the objects that run pods, and their pod templates.
//!
//! Sources: Kubernetes 1.33 (`apps/v1`, `core/v1`) and OpenShift's `DeploymentConfig`. Jobs, and pods that run to
//! completion, are one-shot work. They get no traffic, and are listed in the import report.

use super::containers::members;
use super::field_values::{KUBERNETES, OrDefault, count, only, unmodelled};
use super::{Object, labels, placement, update_strategy};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{ContainerRole, PodPorts, Workload, namespaces_match};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

/// The maximum number of replicas of a service in a scenario.
pub(super) const REPLICAS_MAX: f64 = 100_000.0;
pub(super) const ONE_SHOT: &str = "one-shot work gets no traffic, and its load on other services is not modelled";

/// Reads a controller that has a pod template.
pub(super) fn workload(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    let reference = spec.key("workloadRef");
    let adopted = reference.key("name").peek().and_then(|_| target(reference, &object.namespace(), reading).ok());
    let mut workload = match adopted {
        Some(position) => adopt(object, position, reading),
        None => with_pods(object, object.kind(), spec.key("template"), reading)?,
    };
    if let (None, Some(name)) = (adopted, reference.key("name").text()) {
        reading.system.note(&workload.name, format!("workloadRef refers to {name}, which is not in the files"));
        reference.omit("its Deployment is not in the files");
    }
    let replicas = count(spec.key("replicas"), 0.0..=REPLICAS_MAX)?;
    // A DeploymentConfig without `replicas` has 0, because OpenShift's API server sets no default.
    let replicas = match object.kind() {
        "DeploymentConfig" => replicas.or_default_of("OpenShift", 0),
        _ => replicas.or_default_of(KUBERNETES, 1),
    };
    only(spec.key("test"), "false", "it has no pods except during a release; the scenario keeps them running");
    workload.replicas = workload.origins.keep("replicas", replicas);
    only(spec.key("paused"), "false", "a release is not paused");
    update_strategy::read(spec, &mut workload, reading)?;
    workload.stateful = super::stateful_set::read(&workload, spec, reading)?;
    if workload.kind == "DaemonSet" {
        object.node.key("kind").omit("unlike in Kubernetes, a drain evicts its pods, and a new node gets none");
    }
    match adopted {
        Some(position) => reading.system.workloads[position] = workload,
        None => reading.system.add_workload(workload),
    }
    Ok(())
}

/// Reads a Pod whose controller, if it has one, is not in the files. The pods of one controller become one workload.
pub(super) fn pod(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let is_hook = !object.node.at("metadata.annotations").key("helm.sh/hook").is_null();
    if is_hook || matches!(object.node.at("spec.restartPolicy").peek(), Some("Never" | "OnFailure")) {
        let omission = Omission::new(object.node.location.clone(), "Pod", &object.name(reading), "spec.restartPolicy");
        reading.system.ledger.report(omission.reason(ONE_SHOT));
        object.node.accept();
        return Ok(());
    }
    let owner = object.controllers().next().map(|(kind, name)| (object.namespace(), format!("{kind}/{name}")));
    if let Some(&position) = owner.as_ref().and_then(|owner| reading.kubernetes.pod_owners.get(owner)) {
        reading.system.workloads[position].replicas += 1;
        object.node.accept();
        return Ok(());
    }
    if !object.node.at("metadata.uid").is_null() || !object.node.at("status.phase").is_null() {
        // Ignore `nodeName`: in a Pod exported from a cluster, it records the scheduler's choice rather than a
        // constraint.
        object.node.at("spec.nodeName").accept();
    }
    let mut workload = with_pods(object, "Pod", object.node, reading)?;
    workload.replicas = workload.origins.keep("replicas", Sourced::new(1, object.node.place()));
    object.node.key("kind").omit(match owner {
        Some(_) => "its controller is not in the files, so it is imported as a Deployment",
        None => "the scenario replaces the pod if it is evicted or lost, which Kubernetes does not",
    });
    reading.kubernetes.pod_owners.extend(owner.map(|owner| (owner, reading.system.workloads.len())));
    reading.system.add_workload(workload);
    Ok(())
}

/// Creates a workload of `kind` from the pod `template`. Its replica count and rollout strategy are not set yet.
pub(super) fn with_pods(
    object: &Object<'_>,
    kind: &str,
    template: &Node,
    reading: &mut Reading<'_>,
) -> Result<Workload, ParseError> {
    let pod = template.key("spec");
    let mut workload = Workload {
        name: free_name(object, kind, reading),
        own_name: object.own_name().to_owned(),
        kind: kind.to_owned(),
        namespace: object.namespace(),
        labels: labels(template.at("metadata.labels"))?,
        init_containers: pod.key("initContainers").items()?.len(),
        restart: "always".to_owned(),
        progress_deadline_seconds: 600.0,
        placement: placement::read(pod, reading)?,
        ports: PodPorts::read(pod),
        service_account: pod.key("serviceAccountName").text_or(pod.key("serviceAccount").peek().unwrap_or("default")),
        ..Workload::default()
    };
    workload.origins.keep("", Sourced::new((), object.node.place()));
    let grace = pod.key("terminationGracePeriodSeconds").seconds_setting()?.or_default_of(KUBERNETES, 30.0);
    workload.termination_grace_period_seconds = workload.origins.keep("termination_grace_period_seconds", grace);
    workload.members = members(template, &workload, reading)?;
    for member in
        workload.members.iter().filter(|member| matches!(member.role, ContainerRole::Main | ContainerRole::Sidecar))
    {
        workload.containers.push(member.container.clone());
        workload.pre_stop_seconds = member.pre_stop_seconds.max(workload.pre_stop_seconds);
    }
    workload.image = workload.main_member().map_or_else(String::new, |main| main.image.clone());
    super::command_and_environment::read(pod, &mut workload, reading)?;
    if workload.main().is_some_and(|main| !main.has_request("cpu")) {
        reading.system.note(&workload.name, "no CPU request is set");
    }
    workload.placement.claim = super::stateful_set::mounted(pod, &workload.namespace, reading)?;
    report(pod)?;
    Ok(workload)
}

/// Reports the settings of a pod that are known not to be modelled.
fn report(pod: &Node) -> Result<(), ParseError> {
    only(pod.key("restartPolicy"), "Always", "containers are always restarted");
    only(pod.key("hostNetwork"), "false", "pods that share the ports of their node are not kept apart");
    unmodelled(pod.key("resources"), "only the requests and limits of containers are modelled");
    unmodelled(pod.key("overhead"), "only the requests of containers count for scheduling");
    for volume in pod.key("volumes").items()? {
        volume.at("emptyDir.sizeLimit").omit("a pod is not evicted for its use of disk space");
    }
    Ok(())
}

/// A unique workload name for an object. Appends the kind, and then a number, if the name is taken.
fn free_name(object: &Object<'_>, kind: &str, reading: &Reading<'_>) -> String {
    let name = object.name(reading);
    let with_kind = format!("{name}-{}", kind.to_lowercase());
    let numbered = (2..).map(|number| format!("{with_kind}-{number}"));
    let mut names = [name, with_kind.clone()].into_iter().chain(numbered);
    names.find(|name| reading.system.workload(name).is_none()).expect("the sequence of names is infinite")
}

/// Builds an Argo Rollout's workload from the Deployment in its `workloadRef`. The Deployment then runs no pods of its
/// own.
fn adopt(object: &Object<'_>, position: usize, reading: &mut Reading<'_>) -> Workload {
    let deployment = reading.system.workloads[position].clone();
    let is_of_pods = |field: &str| field == "termination_grace_period_seconds";
    let mut workload = Workload { kind: object.kind().to_owned(), origins: Default::default(), ..deployment.clone() };
    for (field, origin) in deployment.origins.iter() {
        match is_of_pods(field) {
            true => workload.origins.keep(field, Sourced::new((), origin.clone())),
            false => reading.system.ledger.accept(origin),
        }
    }
    workload.origins.keep("", Sourced::new((), object.node.place()));
    workload.release = Default::default();
    if object.name(reading) != deployment.name {
        workload.name = free_name(object, object.kind(), reading);
        object.own_name().clone_into(&mut workload.own_name);
    }
    workload
}

/// A reference to a workload that is not in the files.
pub(super) struct MissingTarget {
    pub(super) name: String,
}

/// Finds the index of the workload that `reference`, such as a `scaleTargetRef`, identifies by its `name` and `kind`.
pub(super) fn target(reference: &Node, namespace: &str, reading: &Reading<'_>) -> Result<usize, MissingTarget> {
    let name = reading.qualified_name(&reference.key("name").text_or(""), namespace);
    let kind = reference.key("kind").text();
    reference.key("apiVersion").accept();
    let find = |name: &str| {
        let position = reading.system.workload_position(name)?;
        let workload = &reading.system.workloads[position];
        let is_match =
            kind.is_none_or(|kind| kind == workload.kind) && namespaces_match(&workload.namespace, namespace);
        is_match.then_some(position)
    };
    find(&name).or_else(|| find(&format!("{name}-{}", kind?.to_lowercase()))).ok_or(MissingTarget { name })
}
