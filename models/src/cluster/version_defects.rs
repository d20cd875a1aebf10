//! The defects of a version: errors, memory leaks, crashes and degradation under load.
//!
//! Replicas without defects have no overhead. Defects are evaluated when a request completes. The random draw comes
//! from the request's own stream, so a given request to a given version fails in the same way under every rollout
//! strategy. Memory leaks are also checked only when a request completes, so an idle replica that is out of memory
//! survives until then.

use gameday_algorithms::ids::{DefectsId, EndpointId, PodId, ReplicaId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Sampler;
use sim_core::rng::hash_words;
use sim_core::sim::Cx;
use sim_core::{Bytes, Draw, Ratio, SimDuration, Time};

use super::{MAIN, PodEvent};
use crate::world::World;

/// A hash salt that makes the choice of failing keys independent of other uses of keys.
const KEYS: u64 = 0x6b_65_79_73;

/// The defects of a version.
#[derive(Clone, Debug, Default)]
pub struct Defects {
    /// The fraction of requests that fail regardless of load and key.
    pub error_rate: f64,
    /// A memory leak.
    pub leak: Option<Leak>,
    /// The time from the start of the container until its process crashes.
    pub crash_after: Option<Sampler>,
    /// A defect that appears only under load.
    pub under_load: Option<UnderLoad>,
    /// The fraction of keys for which every request fails.
    pub bad_keys: f64,
    /// The endpoints that this version implements differently, as pairs of the original and its replacement.
    pub endpoints: Vec<(EndpointId, EndpointId)>,
}

/// A memory leak. The container is OOM-killed when its memory use exceeds the limit.
///
/// Limitations: memory use is compared with the limit only when a request completes, so an idle replica that is out of
/// memory survives until then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Leak {
    /// The memory leaked per hour since the container started. Default: 0.
    pub per_hour: Bytes,
    /// The memory leaked per accepted request. Default: 0.
    pub per_request: Bytes,
}

/// A defect that appears only under load.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnderLoad {
    /// The concurrency threshold: the defect is active while a replica holds more than this number of requests.
    pub above: u32,
    /// The error rate while the defect is active. Default: 0%.
    #[serde(default)]
    pub error_rate: Ratio,
    /// The multiplier on service time while the defect is active. Default: 1.0.
    #[serde(default = "default_latency")]
    pub latency: f64,
}

fn default_latency() -> f64 {
    1.0
}

impl Defects {
    /// Returns the duration of `work` on a replica that holds `held` requests.
    pub(crate) fn under_load(&self, work: SimDuration, held: u32) -> SimDuration {
        match self.under_load {
            Some(load) if held > load.above => work.scale(load.latency),
            _ => work,
        }
    }
}

impl World {
    /// Registers the defects of a version, and returns the id for its pod template.
    pub fn add_defects(&mut self, defects: Defects) -> DefectsId {
        self.cluster.defects.push(defects)
    }

    /// Called when a pod's main container starts. Resets its leaked memory, and schedules a crash if its version has
    /// that defect.
    pub(crate) fn start_defects(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let template = &self.cluster.replica_sets[record.replica_set].template;
        let Some(defects) = template.defects else { return };
        let replica = record.replica.expect("a pod that runs has a replica");
        let (replica, service) = self.servers.with_service(replica);
        replica.leaked = 0;
        replica.update_request_limit(&service.settings);
        let record = &mut self.cluster.pods[pod];
        record.served_before = replica.taken;
        if let Some(after) = &self.cluster.defects[defects].crash_after {
            let after = after.draw(&mut record.rng);
            self.cluster.schedule_container(cx, pod, MAIN, after, PodEvent::Crash);
        }
    }

    /// Returns the outcome of a request to a defective version, or `None` if the replica is OOM-killed.
    pub(crate) fn defective_outcome(&mut self, cx: &mut Cx<'_, World>, id: TaskId) -> Option<Outcome> {
        let task = &mut self.requests[id];
        let replica = &self.servers[task.replica];
        let defects = replica.settings.defects.expect("the replica has defects");
        let defects = &self.cluster.defects[defects];
        let load = defects.under_load.filter(|load| replica.held() > load.above);
        let error_rate = defects.error_rate.max(load.map_or(0.0, |load| load.error_rate.fraction()));
        let fails_randomly = task.rng.chance(error_rate.max(replica.settings.error_rate));
        let by_key = hash_words(&[task.key, KEYS]) as f64 / u64::MAX as f64;
        let fails = fails_randomly || by_key < defects.bad_keys;
        let leaks = defects.leak.is_some();
        let replica_id = task.replica;
        if leaks && self.leak(cx, replica_id) {
            return None;
        }
        Some(if fails { Outcome::Error } else { Outcome::Ok })
    }

    /// Updates a replica's leaked memory. Returns true if it exceeded its limit and was OOM-killed.
    fn leak(&mut self, cx: &mut Cx<'_, World>, replica_id: ReplicaId) -> bool {
        let replica = &self.servers[replica_id];
        let memory = self.servers[replica.service].settings.memory;
        let (Some(memory), Some(pod)) = (memory, replica.pod) else { return false };
        let leaked = self.leaked(pod, cx.now);
        let (replica, service) = self.servers.with_service(replica_id);
        replica.leaked = leaked.count();
        replica.update_request_limit(&service.settings);
        let taken = replica.leaked.saturating_add(replica.memory_taken());
        let is_full = memory.used(0).count().saturating_add(taken) > memory.limit.count();
        if is_full {
            self.crash(cx, pod, Cause::OutOfMemory);
        }
        is_full
    }

    /// Memory that a pod has leaked since its container started.
    pub(crate) fn leaked(&self, pod: PodId, now: Time) -> Bytes {
        let record = &self.cluster.pods[pod];
        let template = &self.cluster.replica_sets[record.replica_set].template;
        let Some(defects) = template.defects else { return Bytes::default() };
        let leak = self.cluster.defects[defects].leak;
        let (Some(leak), Some(replica)) = (leak, record.replica) else { return Bytes::default() };
        let hours = now.since(record.containers[MAIN].started()).as_secs_f64() / 3_600.0;
        let served = self.servers[replica].taken - record.served_before;
        let by_time = (leak.per_hour.count() as f64 * hours) as u64;
        Bytes::new(by_time.saturating_add(leak.per_request.count().saturating_mul(served)))
    }
}
