//! Goals on the incidents of a run: permanent harm must not occur, and any other harm must end in time.
//!
//! Harm is defined by [`sim_core::harm`] and detected by the run. This module only compares incidents with a deadline.

use gameday_analysis::assessment::IncidentRecord;
use gameday_loader::schema::{Bound, During, Expect};
use sim_core::SimDuration;
use sim_core::harm::Harm;

use crate::goal::{CLEARLY, Measured};

/// A goal that is met is reported as using at most this fraction of its error budget, because 1 or more would mean that
/// it was missed.
const PASSING_USE_MAX: f64 = 0.99;

/// An incident of one run.
#[derive(Clone, Debug, PartialEq)]
pub struct Incident {
    /// The kind of harm.
    pub harm: Harm,
    /// The affected workload, region, component, service or release.
    pub subject: String,
    /// The start in seconds. `None` if the incident was present from the start of the run.
    pub from_s: Option<f64>,
    /// The end in seconds. `None` if the incident lasted until the end of the run.
    pub to_s: Option<f64>,
    /// The number of harmed [units](Harm::unit).
    pub size: u64,
}

impl Incident {
    pub(crate) fn from_record(IncidentRecord { harm, subject, from_s, to_s, size, .. }: &IncidentRecord) -> Incident {
        Incident { harm: *harm, subject: subject.clone(), from_s: *from_s, to_s: *to_s, size: *size }
    }

    /// Whether the harm remains at the end of the run.
    pub(crate) fn is_lasting(&self) -> bool {
        self.harm.is_permanent() || self.to_s.is_none()
    }

    fn end(&self) -> f64 {
        self.to_s.unwrap_or(f64::INFINITY)
    }
}

/// The times against which the recovery of a run is judged.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    /// The end of the last fault.
    pub(crate) cleared: SimDuration,
    /// The end of the run.
    pub(crate) end: SimDuration,
    /// The sampling interval.
    pub(crate) step: SimDuration,
}

/// The goal for one kind of harm.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct HarmGoal {
    pub(crate) harm: Harm,
    /// The time allowed for recovery after the last fault. `None` for permanent harm.
    pub(crate) within: Option<SimDuration>,
    /// The time at which the last incident with this kind of harm ends in a run without faults. Faults are not blamed
    /// for incidents that end by then.
    baseline_end: SimDuration,
}

impl HarmGoal {
    /// A goal for each kind of permanent harm.
    pub(crate) fn permanent() -> impl Iterator<Item = HarmGoal> {
        Harm::ALL.iter().filter(|harm| harm.is_permanent()).map(|harm| HarmGoal::new(*harm, None))
    }

    /// A recovery goal for each kind of harm that is not permanent.
    pub(crate) fn recovery(within: SimDuration) -> impl Iterator<Item = HarmGoal> {
        Harm::ALL.iter().filter(|harm| !harm.is_permanent()).map(move |harm| HarmGoal::new(*harm, Some(within)))
    }

    fn new(harm: Harm, within: Option<SimDuration>) -> HarmGoal {
        HarmGoal { harm, within, baseline_end: SimDuration::ZERO }
    }

    /// Avoids blaming faults for incidents that also occur without them. The recovery deadline is extended to the end
    /// of the last incident of this kind in `baseline`, a fault-free run that must meet the goal.
    pub(crate) fn excuse(&mut self, baseline: &[Incident]) {
        let ends = baseline.iter().filter(|incident| incident.harm == self.harm).filter_map(|incident| incident.to_s);
        self.baseline_end = self.baseline_end.max(SimDuration::from_millis((1e3 * ends.fold(0.0, f64::max)) as u64));
    }

    /// Returns the time by which incidents must have ended, rounded up to a multiple of the sampling interval like the
    /// bounds of a check's window.
    fn deadline(&self, timing: Timing) -> Option<SimDuration> {
        let deadline = (timing.cleared + self.within?).max(self.baseline_end);
        Some(timing.step * deadline.as_nanos().div_ceil(timing.step.as_nanos()))
    }

    /// Builds the `expect` entry that makes `gameday run` judge this goal as the search does.
    pub(crate) fn check(&self, timing: Timing) -> Expect {
        Expect {
            metric: Some(self.harm.metric().to_owned()),
            below: Some(Bound("1".to_owned())),
            during: self.deadline(timing).map_or(During::Whole, |deadline| During::Between(deadline, timing.end)),
            ..Expect::default()
        }
    }

    /// The incident that comes closest to violating the goal: the largest if the harm is permanent, or else the last.
    pub(crate) fn worst<'a>(&self, incidents: &'a [Incident]) -> Option<&'a Incident> {
        let rank = |incident: &Incident| if self.within.is_some() { incident.end() } else { incident.size as f64 };
        let of_kind = incidents.iter().filter(|incident| incident.harm == self.harm);
        of_kind.reduce(|worst, other| if rank(other) > rank(worst) { other } else { worst })
    }

    /// Measures the goal's result. For permanent harm, this is the total size of the incidents. For other harm, it is
    /// the time from the end of the last fault to the end of the last incident.
    pub(crate) fn measure(&self, incidents: &[Incident], timing: Timing) -> Measured {
        let Some(deadline) = self.deadline(timing) else {
            let of_kind = incidents.iter().filter(|incident| incident.harm == self.harm);
            return Measured::count(of_kind.map(|incident| incident.size).sum(), self.harm.unit());
        };
        let [cleared, deadline, run_end] = [timing.cleared, deadline, timing.end].map(SimDuration::as_secs_f64);
        let end = self.worst(incidents).map_or(0.0, Incident::end);
        let value = (end.min(run_end) - cleared).max(0.0);
        let share = value / (deadline - cleared);
        let is_ongoing = end.is_infinite();
        let fails = end > deadline + timing.step.as_secs_f64() / 2.0;
        let used = match (is_ongoing, fails) {
            (true, _) => share.max(CLEARLY),
            (false, true) => share,
            (false, false) => share.min(PASSING_USE_MAX),
        };
        Measured { value, unit: "s".to_owned(), used, fails, is_ongoing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_is_counted_from_the_last_fault() {
        let [cleared, end, step, within] = [100, 200, 5, 18].map(SimDuration::from_secs);
        let timing = Timing { cleared, end, step };
        let mut goal = HarmGoal::new(Harm::Backlog, Some(within));
        let until = |to_s| [Incident { harm: Harm::Backlog, subject: String::new(), from_s: None, to_s, size: 9 }];
        let judge = |goal: &HarmGoal, to_s| {
            let measured = goal.measure(&until(to_s), timing);
            (measured.value, measured.is_met(), measured.is_clearly_missed())
        };
        assert_eq!(goal.check(timing).during, During::Between(SimDuration::from_secs(120), end));
        assert_eq!(judge(&goal, Some(90.0)), (0.0, true, false));
        assert_eq!(judge(&goal, Some(120.0)), (20.0, true, false));
        assert_eq!(judge(&goal, Some(125.0)), (25.0, false, true));
        assert_eq!(judge(&goal, None), (100.0, false, true));
        goal.excuse(&until(Some(150.0)));
        assert_eq!(judge(&goal, Some(150.0)), (50.0, true, false));
    }
}
