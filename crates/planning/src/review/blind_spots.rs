//! Detects configuration changes that can affect traffic in ways that no fault drill would reveal. They make a review
//! inconclusive.

use import::changes::{Action, Change};

use super::renames::Rename;

/// The kinds of Kubernetes objects that receive or route incoming traffic.
const ENTRANCES: [&str; 7] = ["Service", "Ingress", "Gateway", "HTTPRoute", "GRPCRoute", "Route", "VirtualService"];
const WORKLOADS: [&str; 2] = ["Deployment", "StatefulSet"];
/// The endings of the fields that limit the runs of a Job.
const RUN_LIMITS: [&str; 4] = ["DeadlineSeconds", "concurrencyPolicy", "backoffLimit", "restartPolicy"];
/// The fields of a pod that restrict the nodes on which it can run.
const PLACEMENT: [&str; 4] = [".nodeSelector", ".nodeName", ".affinity", ".runtimeClassName"];
/// The endings of the annotations that make a cloud load balancer public or internal.
const EXPOSURE: [&str; 4] = ["/scheme", "-load-balancer-scheme", "-load-balancer-internal", "/load-balancer-type"];
/// The fields of a pod or a Compose service that decide what a host name resolves to.
const RESOLUTION: [&str; 6] = ["dnsPolicy", "dnsConfig", "hostAliases", "dns", "dns_search", "extra_hosts"];
/// The Kubernetes kinds that are safe to rename: they hold no data, and only other imported settings refer to their
/// names.
const RENAMEABLE: &str = "Deployment Rollout DaemonSet PodDisruptionBudget HorizontalPodAutoscaler Ingress HTTPRoute \
                          VirtualService DestinationRule";

/// Explains why the simulated fault drills cannot show the effect of a change. `None` if they can, or if the change is
/// harmless, as more resources are.
pub(super) fn reason(change: &Change, is_modelled: bool, renames: &[Rename]) -> Option<String> {
    let reason = change.omitted.clone().or_else(|| of_imported(change, is_modelled, renames).map(str::to_owned));
    reason.filter(|_| !change.raises_resources())
}

fn of_imported(change: &Change, is_modelled: bool, renames: &[Rename]) -> Option<&'static str> {
    let kind = change.object.split(' ').next()?;
    let section = change.field.split(['.', '[']).next()?;
    let is_removed = change.action == Action::Removed;
    let is_renamed = change.field == "metadata.name";
    let is_request = change.field.ends_with(".resources") || change.field.contains(".resources.requests");
    let limits_runs = RUN_LIMITS.iter().any(|ending| change.field.ends_with(ending));
    let names_server = change.field.to_lowercase().ends_with("address");
    match (kind, section) {
        (_, "spec") if change.field.contains(".imagePullSecrets") && is_removed => {
            Some("it is safe only if the nodes can pull the images without it")
        }
        (_, "spec") | ("", "services") if !is_modelled && changes_resolution(change) => {
            Some("it is safe only if host names still resolve to the right servers")
        }
        ("Service", _) if change.field == "spec.externalName" && change.action == Action::Changed => {
            Some("it is safe only if the new host can replace the old one")
        }
        ("Ingress", "spec") if change.field.ends_with("].backend") && is_removed => {
            Some("Kubernetes rejects a path without a backend")
        }
        ("Job" | "CronJob", _) if limits_runs && change.action != Action::Added && !is_modelled => {
            Some("it decides what happens when a run fails or hangs, which is not simulated")
        }
        ("ScaledObject" | "AnalysisTemplate", _) if names_server && change.action == Action::Changed => {
            Some("it is safe only if this server answers the queries")
        }
        ("Job" | "CronJob", _) if needs_other_nodes(change) => Some("it is safe only if a node can still run the job"),
        ("Job" | "CronJob", _) => {
            change.lowers_resources().then_some("it is safe only if the job needs no more than that")
        }
        (_, "") if is_removed && (ENTRANCES.contains(&kind) || WORKLOADS.contains(&kind)) => {
            Some("clients outside these files can depend on it")
        }
        ("Service", _) if is_renamed => Some("clients outside these files can depend on it"),
        ("Service" | "Ingress", "metadata") if EXPOSURE.iter().any(|ending| change.field.ends_with(ending)) => {
            Some("it decides which clients can reach the load balancer")
        }
        ("Service", "spec") if changes_reach(change) => Some("it decides which clients can reach the Service"),
        ("StatefulSet" | "PersistentVolumeClaim", _) if is_renamed => Some("with a new name, it gets empty volumes"),
        (_, "spec") if is_request && is_removed => {
            Some("without requests, it is safe only if its node is never saturated or out of memory")
        }
        ("NetworkPolicy" | "AuthorizationPolicy", "" | "spec") if !is_removed && !is_modelled => {
            Some("it can block clients outside these files")
        }
        ("", "workloads" | "faults") if !is_modelled => {
            Some("both versions get the load and the faults of the old one; test the new ones with `gameday run`")
        }
        ("", "") => None,
        _ if is_renamed && RENAMEABLE.split_whitespace().any(|renameable| renameable == kind) => None,
        _ if !is_modelled && change.bears_on_resilience && !is_cosmetic(change, renames) => {
            Some("the simulation does not use it")
        }
        _ => None,
    }
}

/// Whether a host name may resolve differently after `change`.
fn changes_resolution(change: &Change) -> bool {
    // The name of a Compose service comes before its fields.
    let mut keys = change.field.split(['.', '[']).skip(if change.object.is_empty() { 2 } else { 1 });
    let keeps_cluster_dns = change.after.as_deref() == Some("ClusterFirstWithHostNet");
    keys.any(|key| RESOLUTION.contains(&key)) && !keeps_cluster_dns
}

/// Whether clients outside the cluster may lose their way to a Service after `change`.
fn changes_reach(change: &Change) -> bool {
    let field = change.field.as_str();
    let was_exposed = change.before.as_deref().is_some_and(|own| ["LoadBalancer", "NodePort"].contains(&own));
    // A load balancer also has node ports.
    let stays_exposed = change.after.as_deref() == Some("LoadBalancer");
    match change.action {
        _ if field == "spec.type" => was_exposed && !stays_exposed,
        _ if ["spec.loadBalancerIP", "spec.loadBalancerClass"].contains(&field) => true,
        // Without any range, all clients are allowed.
        Action::Removed if field == "spec.loadBalancerSourceRanges" => false,
        _ if field.starts_with("spec.loadBalancerSourceRanges") => true,
        Action::Added => false,
        _ => field.starts_with("spec.externalIPs") || field.ends_with(".nodePort"),
    }
}

/// Whether fewer nodes may be able to run a pod after `change`.
fn needs_other_nodes(change: &Change) -> bool {
    let is_restricted = change.action != Action::Removed && PLACEMENT.iter().any(|own| change.field.contains(own));
    // A toleration without a key or an effect matches all of them.
    let narrows = [".key", ".effect"].iter().any(|ending| change.field.ends_with(ending));
    let tolerates_less = (change.action != Action::Added || narrows) && change.field.contains(".tolerations");
    is_restricted || tolerates_less || change.needs_scarce_resources()
}

/// Whether `change` makes the import guess differently, so that the drills differ even if the real system does not. Such a
/// change has a [`reason`], and any address that it breaks is a mistake.
///
/// Without a workload, the import guesses other callers and callees. Without an Ingress, or the annotation that has revealed
/// its controller, it guesses clients that neither retry nor time out.
pub(super) fn changes_guesses(change: &Change) -> bool {
    let kind = change.object.split(' ').next().unwrap_or_default();
    let is_hint = kind == "Ingress" && change.field.starts_with("metadata.annotations") && change.omitted.is_some();
    let is_whole = change.field.is_empty() && (kind == "Ingress" || WORKLOADS.contains(&kind));
    change.action == Action::Removed && (is_whole || is_hint)
}

/// Whether a change is cosmetic: it affects only labels, annotations or an image, or is part of a rename.
fn is_cosmetic(change: &Change, renames: &[Rename]) -> bool {
    let field = change.field.as_str();
    // A changed selector, autoscaler target or container name may be part of a rename. Treating it as one is safe,
    // because the importer reports any selector or target that no longer matches.
    let is_reference = ["spec.selector", "spec.scaleTargetRef.name"].iter().any(|path| field.starts_with(path))
        || field.ends_with("].name") && field.contains(".containers[") && field.matches('[').count() == 1;
    let is_renaming =
        |rename: &Rename| [&change.before, &change.after] == [&Some(rename.old.clone()), &Some(rename.new.clone())];
    ["metadata.labels", "metadata.annotations"].iter().any(|path| field.contains(path))
        || field.ends_with(".image")
        || renames
            .iter()
            .any(|rename| is_reference || field == format!("services.{}", rename.new) && is_renaming(rename))
}
