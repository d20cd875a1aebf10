//! The statistics of the connections to each service over time.

use models::connection::ConnectionStats;
use models::service::ServiceId;
use models::world::World;
use sim_core::Time;

use super::Measure;

/// For each service, the end time and the connection statistics of each sampling interval.
pub(super) type ConnectionHistory = Vec<Vec<(Time, ConnectionStats)>>;

pub(super) fn by_service(world: &World) -> ConnectionHistory {
    let mut all = ConnectionHistory::new();
    for &(at, service, stats) in world.connection_history() {
        all.resize(all.len().max(usize::from(service.0) + 1), Vec::new());
        all[usize::from(service.0)].push((at, stats));
    }
    all
}

impl Measure {
    /// The sampling intervals of a service that end after `from` and no later than `to`. There are none if neither the
    /// service nor its callers have connection settings.
    pub fn connection_samples(&self, service: ServiceId, from: Time, to: Time) -> &[(Time, ConnectionStats)] {
        let samples = self.connections.get(usize::from(service.0)).map_or(&[][..], Vec::as_slice);
        let samples = &samples[samples.partition_point(|(at, _)| *at <= from)..];
        &samples[..samples.partition_point(|(at, _)| *at <= to)]
    }

    /// Sums the counters of [the sampling intervals](Self::connection_samples). Gauges have their last value.
    pub fn connection_stats(&self, service: ServiceId, from: Time, to: Time) -> ConnectionStats {
        let mut sum = ConnectionStats::default();
        self.connection_samples(service, from, to).iter().for_each(|(_, stats)| sum.add(stats));
        sum
    }
}
