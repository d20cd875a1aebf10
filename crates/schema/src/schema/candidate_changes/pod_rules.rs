//! Proposes the usual fixes for pods that a quota or a scheduling rule keeps from starting, and for containers
//! that fill their node.

use models::schedule::WhenUnsatisfiable;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Cores};

use crate::schema::Scenario;
use crate::text::key;

impl Scenario {
    /// The candidate changes to the quotas and the scheduling rules.
    pub(super) fn pod_rule_changes(&self) -> Vec<CandidateChange> {
        let mut all = Vec::new();
        for (name, quota) in &self.quotas {
            let cores = |own: Cores| format!("\"{}m\"", own.as_milli().saturating_mul(2));
            let bytes = |own: Bytes| format!("\"{}\"", Bytes::new(own.count().saturating_mul(2)));
            let doubled = [
                ("pods", quota.pods.map(|pods| pods.saturating_mul(2).to_string())),
                ("cpu", quota.cpu.map(cores)),
                ("memory", quota.memory.map(bytes)),
                ("cpu_limit", quota.cpu_limit.map(cores)),
                ("memory_limit", quota.memory_limit.map(bytes)),
            ];
            let fields = doubled.into_iter().filter_map(|(field, value)| Some(format!("{field}: {}", value?)));
            let value = format!("(services: {:?}, {})", quota.services, Vec::from_iter(fields).join(", "));
            all.push(CandidateChange::new(&format!("quotas.{}", key(name)), value, format!("double the quota {name}")));
        }
        for (name, service) in &self.services {
            let is_released = self.releases.iter().any(|release| release.service == *name);
            for (at, own) in service.pod.containers.iter().enumerate() {
                if own.memory_limit.is_none() && own.usage.leak_per_hour.count() > 0 {
                    let limit =
                        own.memory.unwrap_or_default().max(Bytes::new(own.usage.memory.count().saturating_mul(2)));
                    let path = format!("services.{}.pod.containers[{at}].memory_limit", key(name));
                    let about = format!("limit the memory of {} in {name} to {limit}", own.name);
                    all.push(CandidateChange::new(&path, format!("\"{limit}\""), about));
                }
            }
            let mut offer = |field: String, about: &str| {
                let path = format!("services.{}.pod.{field}", key(name));
                all.push(CandidateChange::new(&path, true, format!("{about} for {name}")));
            };
            for (at, spread) in service.pod.spread.iter().enumerate() {
                if spread.otherwise == WhenUnsatisfiable::DoNotSchedule && !spread.honor_taints {
                    offer(
                        format!("spread[{at}].honor_taints"),
                        "leave cordoned and lost nodes out of the topology spread",
                    );
                }
                if is_released && !spread.per_version {
                    offer(format!("spread[{at}].per_version"), "spread the pods of each version separately");
                }
            }
            for (at, rule) in service.pod.apart.iter().enumerate() {
                if is_released && rule.weight.is_none() && !rule.same_version {
                    offer(format!("apart[{at}].same_version"), "keep only the pods of the same version apart");
                }
            }
        }
        all
    }
}
