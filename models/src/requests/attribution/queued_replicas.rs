//! Samples at which replicas of a service requests wait for a worker or a core.
//!
//! The mean utilisation of a service hides one saturated shard among idle ones. This sample shows it, and the key that
//! most of its requests have.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ReplicaId, ServiceId};
use gameday_algorithms::place::RegionId;
use sim_core::sim::Cx;

use crate::world::{Fact, World};

/// The replicas of a service that have queued requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueuedReplicas {
    /// The number of replicas whose queue is longer than a tenth of the longest.
    pub servers: u32,
    /// The region of these replicas, if they are all in the same one.
    pub region: Option<RegionId>,
    /// The shard of these replicas, if they all serve the same one.
    pub shard: Option<u16>,
}

/// The replicas that have queued requests, if at least a quarter of their service has none.
#[derive(Clone, Debug, PartialEq)]
pub struct HotSpot {
    pub service: ServiceId,
    /// Each replica with its shard, if the service has several shards.
    pub replicas: Vec<(ReplicaId, Option<u16>)>,
    /// The key of most requests at these replicas, and their number.
    pub top_key: (u64, u32),
    /// The number of all requests at these replicas.
    pub requests: u32,
}

impl World {
    pub(super) fn sample_queues(&mut self, cx: &mut Cx<'_, World>) {
        let mut spots = Vec::new();
        for service in self.servers.services().ids() {
            let queued = self.queued_replicas(service);
            let Some(lines) = self.summarise_queues(&queued) else { continue };
            cx.emit(Fact::Lined { service, lines });

            if 4 * queued.len() <= 3 * self.servers[service].levels.running.value() as usize {
                let replicas = queued.into_iter().map(|id| (id, self.shard_of(id))).collect();
                spots.push(HotSpot { service, replicas, top_key: (0, 0), requests: 0 });
            }
        }

        if !spots.is_empty() {
            self.count_keys(&mut spots);
        }
        self.requests.note_hot_spots(cx.now, spots);
    }

    /// The replicas whose queue is longer than a tenth of the longest.
    fn queued_replicas(&self, id: ServiceId) -> Vec<ReplicaId> {
        let service = &self.servers[id];
        if service.levels.waiting.value() == 0 && service.levels.busy.value() <= 1 {
            return Vec::new();
        }

        let longest = service.all_replicas().map(|id| self.queue_length(id)).max().unwrap_or(0);
        service.all_replicas().filter(|id| 10 * self.queue_length(*id) > longest).collect()
    }

    fn queue_length(&self, id: ReplicaId) -> usize {
        let replica = &self.servers[id];
        replica.wait_queue.len() + replica.cgroup.map_or(0, |cgroup| self.servers.cpus.queue_length(cgroup))
    }

    fn shard_of(&self, id: ReplicaId) -> Option<u16> {
        let replica = &self.servers[id];
        let service = &self.servers[replica.service];
        (service.upstreams.len() > usize::from(service.subsets())).then(|| replica.upstream / service.subsets())
    }

    fn summarise_queues(&self, queued: &[ReplicaId]) -> Option<QueuedReplicas> {
        let each = queued.iter().map(|id| QueuedReplicas {
            servers: 1,
            region: Some(self.servers[*id].settings.place.region),
            shard: self.shard_of(*id),
        });
        each.reduce(|all, next| QueuedReplicas {
            servers: all.servers + 1,
            region: all.region.filter(|_| all.region == next.region),
            shard: all.shard.filter(|_| all.shard == next.shard),
        })
    }

    fn count_keys(&self, spots: &mut [HotSpot]) {
        let mut spot_of = BTreeMap::new();
        for (index, spot) in spots.iter().enumerate() {
            spot_of.extend(spot.replicas.iter().map(|(id, _)| (*id, index)));
        }

        let mut counts: BTreeMap<(usize, u64), u32> = BTreeMap::new();
        for task in self.requests.tasks.iter() {
            if let Some(index) = spot_of.get(&task.replica) {
                *counts.entry((*index, task.key)).or_default() += 1;
            }
        }

        for ((index, key), count) in counts {
            let spot = &mut spots[index];
            spot.requests += count;
            if count > spot.top_key.1 {
                spot.top_key = (key, count);
            }
        }
    }
}
