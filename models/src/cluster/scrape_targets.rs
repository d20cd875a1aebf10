//! Pods as scrape targets of a monitoring system: decides whether each scrape succeeds.
//!
//! A scrape fails like any other request: if the process is unreachable, is not listening or hangs, or if its queue is
//! full or too slow. Monitoring then reports the pod as down, whatever its actual state. The result is computed from
//! the current state without sending a request, so that observation does not change the simulation.
//!
//! Source: Prometheus, which scrapes every pod that has an address, with a timeout of 10 s.

use gameday_algorithms::ids::{PodId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{Place, Reachability};
use sim_core::{SimDuration, Time};

use super::api_objects::{NodeObject, PodObject, WorkloadObject};
use super::container_stats::ContainerStats;
use crate::chaos::Side;
use crate::cpu::CpuUsage;
use crate::requests::meter::RequestMeter;
use crate::world::World;

/// The timeout of a scrape.
const TIMEOUT: SimDuration = SimDuration::from_secs(10);

/// A pod as a scrape target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scraped {
    /// The pod's replica set.
    pub replica_set: ReplicaSetId,
    /// The pod's number in its replica set.
    pub serial: u32,
    /// The replica that the pod runs.
    pub replica: ReplicaId,
    /// Whether the scrape succeeds.
    pub answers: bool,
    /// The replica's cumulative CPU time in nanoseconds. Replica ids are reused, so this includes earlier pods with the
    /// same id.
    pub worked: u64,
}

impl World {
    /// Returns all pods that have a node, as a monitoring system at `from` sees them.
    pub fn scraped(&self, now: Time, from: Place) -> impl Iterator<Item = Scraped> {
        self.cluster.pods.ids().filter_map(move |pod| {
            let record = &self.cluster.pods[pod];
            let replica = record.replica?;
            Some(Scraped {
                replica_set: record.replica_set,
                serial: record.serial,
                replica,
                answers: self.answers_scrape(now, from, pod, replica),
                worked: u64::try_from(self.servers.cpu_time(now, replica)).unwrap_or(u64::MAX),
            })
        })
    }

    /// Returns the status of each pod.
    pub fn pod_objects(&self, now: Time) -> Vec<PodObject> {
        let object = |pod: PodId| {
            let record = &self.cluster.pods[pod];
            let main = |replica: ReplicaId| CpuUsage {
                used: self.servers.cpu_time(now, replica) as f64 / 1e9,
                ..self.servers.cpu_usage_at(now, replica)
            };
            self.cluster.pod_object(pod, &|container| {
                let cpu = match &record.containers[container].sidecar {
                    Some(sidecar) => sidecar.cpu_usage(now, &self.servers),
                    None => record.replica.map(main).unwrap_or_default(),
                };
                (cpu, self.container_memory(pod, container, now))
            })
        };
        self.cluster.pods.ids().map(object).collect()
    }

    /// Returns the status of each Deployment and StatefulSet.
    pub fn workload_objects(&self) -> Vec<WorkloadObject> {
        let heads = self.cluster.replica_sets.ids().filter(|id| self.cluster.head_of(*id) == *id);
        heads.map(|head| self.cluster.workload_object(head)).collect()
    }

    /// Returns the status of each node, for monitoring that runs at `from`.
    pub fn node_objects(&self, from: Place) -> Vec<NodeObject> {
        let links = self.chaos.links();
        self.cluster.node_objects(&|place| {
            links.usually_respond(Side::Watcher(from), Side::Node(place.node), TIMEOUT, &self.servers, &self.cluster)
        })
    }

    /// Makes `meter` count every request, and disables the request fast path, which would bypass it. Call this before
    /// the world starts.
    pub fn set_request_meter(&mut self, meter: RequestMeter) {
        self.requests.meter = Some(Box::new(meter));
        self.disable_fast_path();
    }

    /// Returns the meter of [`set_request_meter`](Self::set_request_meter).
    pub fn request_meter(&self) -> Option<&RequestMeter> {
        self.requests.meter.as_deref()
    }

    /// Returns the statistics of each container for each sampling interval up to `now`, as (end of the interval,
    /// service, container index, statistics).
    ///
    /// Only services whose pods have several containers are included. The main container has the index 0.
    pub fn container_history(&self, now: Time) -> impl Iterator<Item = (Time, ServiceId, u8, ContainerStats)> {
        self.cluster.containers.history(now)
    }

    fn answers_scrape(&self, now: Time, from: Place, pod: PodId, id: ReplicaId) -> bool {
        let replica = &self.servers[id];
        let in_time = || match replica.wait_queue.next() {
            // The scrape succeeds if the queue has room and its next request has waited less than the timeout. A new
            // request would wait at least that long.
            Some(next) => {
                now.since(self.requests[next].reached()) < TIMEOUT && replica.wait_queue.len() < replica.room()
            }
            None => replica.has_free_worker() || replica.room() > 0,
        };
        let rng = self.cluster.pods[pod].rng.branch(now.as_nanos());
        let (monitor, target) = (Side::Watcher(from), Side::Replica(id));
        // No scrape can have timed out yet under a fault that is younger than the timeout.
        let disturbed_since = self.chaos.links().disturbed_since(monitor, target, &self.servers, &self.cluster);
        let is_too_early = disturbed_since.is_some_and(|time| now < time + TIMEOUT);

        replica.pod == Some(pod)
            && replica.reachability == Reachability::Listening
            && !replica.is_paused()
            && in_time()
            && (is_too_early || self.message_delays(now).round_trips(1, monitor, target, rng) < TIMEOUT)
    }
}
