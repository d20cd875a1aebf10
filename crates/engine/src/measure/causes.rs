//! Records the inputs of root-cause analysis for each sampling interval: the causes of failed and slow requests, the
//! retries, and the queues.

use std::collections::BTreeMap;

use models::component::ComponentId;
use models::place::RegionId;
use models::requests::attribution::{
    DeclinedFailover, DegradationCause, DegradedResponse, Holder, HotSpot, Kind, Part, QueuedReplicas, Repeat,
    ReplicaStates, ReplicationLag,
};
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::World;
use sim_core::Time;

use super::Measure;

/// The exact time at which a symptom first made a request of a workload fail or become slow, in each sampling interval.
pub type Onsets = BTreeMap<(usize, WorkloadId, (Part, Kind)), Time>;

/// The root cause data of one sampling interval.
#[derive(Clone, Debug, Default)]
pub struct StepCauses {
    /// The failed and slow client requests, by cause and origin.
    pub bad: BTreeMap<(DegradationCause, (WorkloadId, RegionId)), BadRequests>,
    /// The number of retries and other extra attempts, by call site and reason.
    pub repeats: BTreeMap<(SiteId, Repeat), u64>,
    /// The requests that occupied each resource at the end of the sampling interval. The next field, `queues`, has the
    /// queues at that time.
    pub holders: Vec<(Holder, u64)>,
    pub queues: Vec<(ServiceId, QueuedReplicas)>,
    /// The services whose queues were at only some replicas. `None` if the queues were not sampled.
    pub hot_spots: Option<Vec<HotSpot>>,
    /// The services that have replicas in an abnormal state at the end of the sampling interval.
    pub states: Vec<(ServiceId, ReplicaStates)>,
    /// The replicas that lagged too much to become the primary.
    pub declined: Vec<DeclinedFailover>,
    /// The number of responses that were degraded at each place.
    pub degraded: Vec<(DegradedResponse, u64)>,
    /// The databases whose followers lag by at least a second at the end of the sampling interval.
    pub lags: Vec<(ComponentId, ReplicationLag)>,
    /// The cumulative number of calls from each call site at the end of the sampling interval.
    pub calls: Vec<u64>,
    /// The attempt counts of each service.
    pub services: Vec<Attempts>,
}

/// Counts of failed and slow requests.
#[derive(Clone, Copy, Debug, Default)]
pub struct BadRequests {
    pub failed: u64,
    pub late: u64,
}

/// The cumulative attempt counts of a service at the end of a sampling interval.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts {
    pub sent: u64,
    pub started: u64,
    /// The attempts being processed at the end of the sampling interval.
    pub busy: u64,
}

impl StepCauses {
    /// Counts a failed or slow client request.
    pub(super) fn count(&mut self, client: (WorkloadId, RegionId), cause: DegradationCause, failed: bool) {
        let bad = self.bad.entry((cause, client)).or_default();
        *(if failed { &mut bad.failed } else { &mut bad.late }) += 1;
    }
}

impl BadRequests {
    pub fn all(self) -> f64 {
        (self.failed + self.late) as f64
    }
}

impl Measure {
    pub(super) fn note_onset(&mut self, workload: WorkloadId, cause: DegradationCause, at: Time) {
        let first = self.onsets.entry((self.step_at(at), workload, (cause.at, cause.kind))).or_insert(at);
        *first = at.min(*first);
    }

    /// After the run, copies the degraded responses, hot spots and replication lags from `world` into the record of
    /// each sampling interval.
    pub(super) fn read_observations(&mut self, world: &World, now: Time) {
        let from = self.measured_from.unwrap_or(Time::MAX);
        let mut degraded = world.degraded_responses(now).filter(|(at, ..)| *at > from).peekable();
        let mut lags = world.replication_lags(now).filter(|(at, ..)| *at > from).peekable();
        let mut spots = world.hot_spots().iter().filter(|(at, _)| *at > from).peekable();
        for (seen, step) in self.causes.iter_mut().zip(&self.run.steps) {
            while let Some((_, sample)) = spots.next_if(|(at, _)| *at <= step.end) {
                seen.hot_spots = Some(sample.clone());
            }
            let responses = std::iter::from_fn(|| degraded.next_if(|(at, ..)| *at <= step.end));
            seen.degraded = responses.map(|(_, response, count)| (response, count)).collect();
            let sampled = std::iter::from_fn(|| lags.next_if(|(at, ..)| *at <= step.end));
            seen.lags = sampled.map(|(_, id, lag)| (id, lag)).collect();
        }
    }

    /// After the run, copies the history of replica states from `world` into the record of each sampling interval.
    pub(super) fn read_replica_states(&mut self, world: &World) {
        let mut changes = world.replica_states().iter().peekable();
        let mut declined = world.declined_failovers().iter().peekable();
        let mut current: Vec<(ServiceId, ReplicaStates)> = Vec::new();
        for (seen, step) in self.causes.iter_mut().zip(&self.run.steps) {
            while let Some(&(_, service, states)) = changes.next_if(|(at, ..)| *at <= step.end) {
                current.retain(|(other, _)| *other != service);
                current.extend((states != ReplicaStates::default()).then_some((service, states)));
            }
            seen.states.clone_from(&current);
            seen.declined =
                std::iter::from_fn(|| declined.next_if(|failover| failover.at <= step.end).copied()).collect();
        }
    }
}
