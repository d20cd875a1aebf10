//! Maps the incidents of a replication to the parts of the health timeline that they concern.

use std::ops::Range;

use language::layout::Layout;
use models::component::ComponentId;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::{State, Track, mark_bad};
use crate::figures::Replication;
use crate::figures::troubles::requests::rates::Count;
use crate::figures::troubles::{signals, troubles};
use crate::measure::Meter;
use crate::measure::slow::Outcomes;

/// The incidents of a replication, worst first.
pub(super) struct Incidents<'a> {
    layout: &'a Layout<'a>,
    run: &'a Meter,
    all: Vec<DegradedPeriod>,
}

impl<'a> Incidents<'a> {
    pub(super) fn of(layout: &'a Layout<'a>, replication: &'a Replication) -> Incidents<'a> {
        Incidents { layout, run: &replication.measure.run, all: troubles(layout, replication) }
    }

    /// The fraction of bad requests of the whole system, during any incident of requests.
    pub(super) fn requests(&self) -> Track {
        let count = |step: &Outcomes| Count { bad: (step.failed + step.late) as f64, all: step.all() as f64 };
        let counts: Vec<Count> = self.run.outcomes.iter().map(count).collect();
        let mut track = vec![None; counts.len()];
        for incident in self.all.iter().rev().filter(|incident| incident.harm() == Harm::Requests) {
            let steps = self.steps(incident);
            mark_bad("requests", &counts[steps.clone()], &mut track[steps]);
        }
        track
    }

    /// The incidents of degraded responses of one workload, or of all.
    pub(super) fn responses(&self, workload: Option<&str>) -> Track {
        self.track(&|harm, subject| harm == Harm::DegradedResponses && workload.is_none_or(|name| name == subject))
    }

    /// The incidents of a component's messages or data.
    pub(super) fn of_component(&self, name: &str) -> Track {
        let is_of_others =
            |harm| matches!(harm, Harm::Requests | Harm::DegradedResponses | Harm::BlockedDrain | Harm::BlockedRollout);
        self.track(&|harm, subject| subject == name && !is_of_others(harm))
    }

    /// The incidents of the messages that a service consumes, and of its drains and rollouts.
    pub(super) fn of_service(&self, name: &str) -> Track {
        let (layout, scenario) = (self.layout, self.layout.scenario);
        self.track(&|harm, subject| match harm {
            Harm::Backlog | Harm::DeadLetters | Harm::Redelivery => {
                let component = scenario.components.get_index_of(subject).map(|index| ComponentId(index as u16));
                component.and_then(|id| signals::consumer(layout, id)) == Some(layout.service(name))
            }
            Harm::BlockedDrain => subject == name,
            Harm::BlockedRollout => {
                let mut releases = layout.releases.iter().zip(&scenario.releases);
                releases.any(|(title, release)| title == subject && release.service == name)
            }
            _ => false,
        })
    }

    fn track(&self, concerns: &dyn Fn(Harm, &str) -> bool) -> Track {
        let mut track = vec![None; self.run.steps.len()];
        for incident in self.all.iter().rev().filter(|incident| concerns(incident.harm(), &incident.subject)) {
            let (harm, size) = (incident.harm(), incident.size());
            let unit = if size == 1 { harm.unit().trim_end_matches('s') } else { harm.unit() };
            let evidence = format!("{} of {}: {size} {unit}", harm.label(), incident.subject);
            track[self.steps(incident)].fill(Some((State::Degraded, 1.0, evidence)));
        }
        track
    }

    /// The steps that overlap an incident.
    fn steps(&self, incident: &DegradedPeriod) -> Range<usize> {
        // Times in seconds are rounded, which must not add a step.
        const ROUNDING: f64 = 1e-6;
        let (from, to) = (incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(f64::INFINITY));
        let first = self.run.steps.partition_point(|step| step.end.as_secs_f64() <= from + ROUNDING);
        first..self.run.steps.partition_point(|step| step.start().as_secs_f64() < to - ROUNDING).max(first)
    }
}
