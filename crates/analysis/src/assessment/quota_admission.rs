//! Finds the new pods that a real ResourceQuota would have refused.
//!
//! A simulated quota admits a pod that lacks a request or limit that it counts. Kubernetes refuses that pod, unless a
//! LimitRange gives it a default. Source: `Constraints` in `pkg/quota/v1/evaluator/core/pods.go`.

use gameday_loader::layout::Layout;
use gameday_loader::schema::{Quota, Service};
use gameday_loader::text::{Code, Problem, key};
use sim_core::condition::ConditionKind;

use super::gap_exposure::ExposedGap;
use crate::metrics::Replication;

pub(super) fn find(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let scenario = layout.scenario;

    let mut gaps = Vec::new();
    for ((quota_name, quota), sets) in scenario.quotas.iter().zip(&replication.measure.cluster.admitted_by_quota) {
        for set in sets {
            let pods = &layout.pods[usize::from(set.0)];
            let (name, _) = scenario.services.get_index(usize::from(pods.service.0)).expect("pods have a service");
            let Some(resource) = unset_resource(quota, &scenario.service_at(name, pods.version)) else { continue };

            let message = format!(
                "a container of {} has no {resource}, so the quota {quota_name} would refuse its new pods",
                pods.name
            );
            let help = format!("set the {resource}, or leave {name} out of the quota's `services`");
            let problem = Problem::new(Code::Unmeasured, format!("services.{}.pod", key(name)), message).help(help);
            gaps.push(ExposedGap { service: Some(name.clone()), ..ExposedGap::new(ConditionKind::Gap, problem) });
        }
    }
    gaps
}

/// The first resource that `quota` counts, and that a container of `service` does not set.
fn unset_resource(quota: &Quota, service: &Service) -> Option<&'static str> {
    let pod = service.filled_pod();
    let main = (pod.cpu, pod.cpu_limit, pod.memory, service.memory.map(|memory| memory.limit));
    let others = pod
        .containers
        .iter()
        .map(|container| (container.cpu, container.cpu_limit, container.memory, container.memory_limit));

    // A request defaults to its limit.
    for (cpu, cpu_limit, memory, memory_limit) in others.chain([main]) {
        if quota.cpu.is_some() && cpu.or(cpu_limit).is_none() {
            return Some("CPU request");
        } else if quota.cpu_limit.is_some() && cpu_limit.is_none() {
            return Some("CPU limit");
        } else if quota.memory.is_some() && memory.or(memory_limit).is_none() {
            return Some("memory request");
        } else if quota.memory_limit.is_some() && memory_limit.is_none() {
            return Some("memory limit");
        }
    }
    None
}
