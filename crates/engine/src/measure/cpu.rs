//! The CPU statistics of each service over time.

use models::cpu::CpuUsage;
use models::service::ServiceId;
use models::world::World;
use sim_core::Time;

use super::Measure;

/// For each service, the end time and the CPU usage of each sampling interval.
pub(super) type CpuHistory = Vec<Vec<(Time, CpuUsage)>>;

pub(super) fn by_service(world: &World) -> CpuHistory {
    let mut all = CpuHistory::new();
    for &(at, service, usage) in world.cpu_history() {
        all.resize(all.len().max(usize::from(service.0) + 1), Vec::new());
        all[usize::from(service.0)].push((at, usage));
    }
    all
}

impl Measure {
    /// The CPU statistics of a service in the intervals that end after `from` and no later than `to`.
    pub fn cpu_usage(&self, service: ServiceId, from: Time, to: Time) -> CpuUsage {
        let samples = self.cpu.get(usize::from(service.0)).map_or(&[][..], Vec::as_slice);
        let samples = samples[samples.partition_point(|(at, _)| *at <= from)..].iter();
        samples.take_while(|(at, _)| *at <= to).fold(CpuUsage::default(), |sum, (_, usage)| sum.plus(*usage))
    }
}
