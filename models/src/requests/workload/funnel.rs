//! Counts how far the journeys of a workload get.

use gameday_algorithms::ids::WorkloadId;
use sim_core::Time;

use crate::world::World;

/// The totals since the start of the run.
#[derive(Clone, Debug, Default)]
pub struct Funnel {
    /// The journeys that have reached their end.
    pub completed: u64,
    /// Their total duration in seconds.
    pub completed_seconds: f64,
    /// The counts of each step.
    pub steps: Vec<FunnelStep>,
}

/// The users at one step of a journey.
#[derive(Clone, Copy, Debug, Default)]
pub struct FunnelStep {
    /// Those who have come to it at least once.
    pub reached: u64,
    /// Those who have left by choice after it.
    pub left: u64,
    /// Those who have left because of an error.
    pub failed: u64,
    /// Those whose patience has ended.
    pub gave_up: u64,
    /// Those who are at it or on their way to it at this time, and are not stuck.
    pub present: u64,
    /// Those who are stuck there at the end of the run.
    pub stuck: u64,
}

impl FunnelStep {
    /// The users whom the system has lost at this step.
    pub fn lost(&self) -> u64 {
        self.failed + self.gave_up + self.stuck
    }
}

impl World {
    pub(crate) fn sample_journeys(&mut self, now: Time) {
        for workload in &mut self.requests.workloads {
            if let Some(journeys) = &mut workload.journeys {
                journeys.history.push((now, journeys.funnel()));
            }
        }
    }

    /// The funnel of a workload so far, if it has a journey.
    pub fn funnel(&self, id: WorkloadId) -> Option<Funnel> {
        Some(self.requests.workloads[id].journeys.as_ref()?.funnel())
    }

    /// The funnel of a workload at each sample before `end`, and at the `end`. Empty if it has no journey.
    pub fn funnels(&self, id: WorkloadId, end: Time) -> Vec<(Time, Funnel)> {
        let workload = &self.requests.workloads[id];
        let Some(journeys) = &workload.journeys else { return Vec::new() };

        let mut last = journeys.funnel();
        for (step, current) in journeys.stuck(end, workload.limit) {
            last.steps[step].stuck += 1;
            last.steps[current].present -= 1;
        }
        journeys.history.iter().filter(|(time, _)| *time < end).cloned().chain([(end, last)]).collect()
    }
}
