//! The statistics of each container over time.

use std::collections::BTreeMap;

use models::cluster::ContainerStats;
use models::service::ServiceId;
use models::world::World;
use sim_core::Time;

use super::Measure;

/// For each service and container, the end time and the statistics of each sampling interval.
pub(super) type ContainerHistory = BTreeMap<(ServiceId, u8), Vec<(Time, ContainerStats)>>;

pub(super) fn by_container(world: &World, now: Time) -> ContainerHistory {
    let mut all = ContainerHistory::new();
    for (at, service, container, stats) in world.container_history(now) {
        all.entry((service, container)).or_default().push((at, stats));
    }
    all
}

impl Measure {
    /// The statistics of a container in the intervals that end after `from` and no later than `to`. The main container
    /// has the index 0.
    pub fn container_stats(&self, service: ServiceId, container: u8, from: Time, to: Time) -> ContainerStats {
        let samples = self.containers.get(&(service, container)).map_or(&[][..], Vec::as_slice);
        let first = samples.partition_point(|(at, _)| *at <= from && from > Time::ZERO);
        let samples = samples[first..].iter().take_while(|(at, _)| *at <= to);
        samples.fold(ContainerStats::default(), |sum, (_, stats)| sum.plus(*stats))
    }
}
