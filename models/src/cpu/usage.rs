//! Records how much CPU each service's pods used in each sampling interval, and why they did not get more.

use gameday_algorithms::ids::ServiceId;
use gameday_algorithms::support::table::Id;
use sim_core::Time;

use super::cgroup::{CORE, Counters};

/// The CPU statistics of a service's pods over an interval. Times are in CPU seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CpuUsage {
    /// The number of CFS periods that elapsed in pods with a CPU limit. Periods in which a pod is idle are not counted.
    pub periods: u64,
    /// The number of CFS periods in which a pod used up its quota.
    pub throttled_periods: u64,
    /// CPU time used.
    pub used: f64,
    /// CPU time that runnable threads did not get because their quota was spent.
    pub throttled: f64,
    /// CPU time that runnable threads did not get because their node was saturated.
    pub starved: f64,
    /// The extra CPU time that requests needed because their process was still warming up.
    pub warm_up: f64,
    /// The noisy neighbour. On the node where a pod of this service was most starved of CPU, it is the other service
    /// that used the most CPU.
    pub neighbour: Option<ServiceId>,
}

impl CpuUsage {
    /// Computes the CPU usage between two snapshots of a cgroup's counters.
    pub(super) fn between(earlier: &Counters, later: &Counters) -> CpuUsage {
        let seconds = |time: u128| float(time) / (CORE as f64 * 1e9);
        CpuUsage {
            periods: later.periods - earlier.periods,
            throttled_periods: later.throttled_periods - earlier.throttled_periods,
            used: seconds(later.used - earlier.used),
            throttled: seconds(later.throttled - earlier.throttled),
            starved: seconds(later.starved - earlier.starved),
            ..CpuUsage::default()
        }
    }

    /// Adds the statistics of other pods or of another interval. The result has the `neighbour` of whichever operand
    /// has more `starved` time.
    #[must_use]
    pub fn plus(self, other: CpuUsage) -> CpuUsage {
        let (first, second) = if other.starved > self.starved { (other, self) } else { (self, other) };
        CpuUsage {
            periods: self.periods + other.periods,
            throttled_periods: self.throttled_periods + other.throttled_periods,
            used: self.used + other.used,
            throttled: self.throttled + other.throttled,
            starved: self.starved + other.starved,
            warm_up: self.warm_up + other.warm_up,
            neighbour: first.neighbour.or(second.neighbour),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// The usage of each service since the latest sample.
    open: Vec<CpuUsage>,
    pub(super) samples: Vec<(Time, ServiceId, CpuUsage)>,
}

impl History {
    pub(super) fn add(&mut self, service: ServiceId, usage: CpuUsage) {
        self.open.resize(self.open.len().max(service.index() + 1), CpuUsage::default());
        self.open[service.index()] = self.open[service.index()].plus(usage);
    }

    /// Ends the current sampling interval at `now`, and stores each service's usage as a sample.
    pub(super) fn close(&mut self, now: Time) {
        let all = (0..).map(ServiceId).zip(self.open.drain(..)).filter(|(_, usage)| *usage != CpuUsage::default());
        self.samples.extend(all.map(|(service, usage)| (now, service, usage)));
    }
}

/// Converts a CPU time. It almost always fits in 63 bits, which the processor converts in one instruction.
#[inline]
pub(crate) fn float(time: u128) -> f64 {
    #[cold]
    #[inline(never)]
    fn of_large(time: u128) -> f64 {
        time as f64
    }
    i64::try_from(time).map_or_else(|_| of_large(time), |time| time as f64)
}
