//! Maps the incidents of a replication to the parts of the health timeline that they concern.

use std::collections::BTreeMap;
use std::ops::Range;

use gameday_engine::measure::Meter;
use gameday_engine::measure::slow::Outcomes;
use gameday_loader::layout::{Caller, Layout};
use models::component::ComponentId;
use sim_core::harm::Harm;
use sim_core::logs::Health;
use sim_core::results::DegradedPeriod;

use super::{Track, mark_bad};
use crate::incidents::requests::elevated_rates::Count;
use crate::incidents::{component_signals, detect_incidents};
use crate::metrics::Replication;

/// The incidents of a replication, worst first.
pub(super) struct Incidents<'a> {
    run: &'a Meter,
    all: &'a [DegradedPeriod],
    /// The indices of the incidents, by the kind and name of the part that they concern.
    by_part: BTreeMap<(&'static str, String), Vec<usize>>,
}

/// The kind and name of each part that an incident concerns. The whole run has an empty name.
fn parts<'a>(layout: &Layout<'a>, incident: &'a DegradedPeriod) -> Vec<(&'static str, &'a str)> {
    let scenario = layout.scenario;
    let subject = incident.subject.as_str();
    match incident.harm() {
        Harm::Requests => Vec::new(),
        Harm::DegradedResponses => vec![("workload", subject), ("run", "")],
        Harm::BlockedDrain => vec![("service", subject)],
        Harm::BlockedRollout => {
            let releases = layout.releases.iter().zip(&scenario.releases).filter(|(title, _)| *title == subject);
            releases.map(|(_, release)| ("service", release.service.as_str())).collect()
        }
        Harm::Backlog | Harm::DeadLetters | Harm::Redelivery => {
            let component = scenario.components.get_index_of(subject).map(|index| ComponentId(index as u16));
            let consumer = component.and_then(|id| component_signals::consumer(layout, id));
            let consumer = consumer.map(|id| ("service", layout.caller(Caller::Service(id))));
            consumer.into_iter().chain([("component", subject)]).collect()
        }
        _ => vec![("component", subject)],
    }
}

impl<'a> Incidents<'a> {
    pub(super) fn new(layout: &'a Layout<'a>, replication: &'a Replication) -> Incidents<'a> {
        let all = detect_incidents(layout, replication);
        let mut by_part = BTreeMap::<_, Vec<usize>>::new();
        for (index, incident) in all.iter().enumerate() {
            for (kind, name) in parts(layout, incident) {
                by_part.entry((kind, name.to_owned())).or_default().push(index);
            }
        }
        Incidents { run: &replication.measure.run, all, by_part }
    }

    /// Marks the sampling intervals of the incidents of failed or slow requests as degraded or down, depending on the
    /// system-wide fraction of bad requests.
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

    /// Marks the sampling intervals in which `workload` had an incident of degraded responses. `None` selects all
    /// workloads.
    pub(super) fn responses(&self, workload: Option<&str>) -> Track {
        workload.map_or_else(|| self.track("run", ""), |name| self.track("workload", name))
    }

    /// Marks the sampling intervals in which a component had an incident involving its messages or data.
    pub(super) fn of_component(&self, name: &str) -> Track {
        self.track("component", name)
    }

    /// Marks the sampling intervals in which a service had a blocked drain or rollout, or an incident involving the
    /// messages that it consumes.
    pub(super) fn of_service(&self, name: &str) -> Track {
        self.track("service", name)
    }

    fn track(&self, kind: &'static str, name: &str) -> Track {
        let Some(own) = self.by_part.get(&(kind, name.to_owned())) else { return Vec::new() };
        let mut track = vec![None; self.run.steps.len()];
        for incident in own.iter().rev().map(|index| &self.all[*index]) {
            let harm = incident.harm();
            let size = incident.size();
            let unit = if size == 1 { harm.unit().trim_end_matches('s') } else { harm.unit() };
            let evidence = format!("{} of {}: {size} {unit}", harm.label(), incident.subject);
            track[self.steps(incident)].fill(Some((Health::Degraded, 1.0, evidence)));
        }
        track
    }

    /// The sampling intervals that overlap an incident.
    fn steps(&self, incident: &DegradedPeriod) -> Range<usize> {
        // A tolerance in seconds, so that rounding errors in the incident's times do not add a sampling interval.
        const ROUNDING: f64 = 1e-6;
        let from = incident.from_s.unwrap_or(0.0);
        let to = incident.to_s.unwrap_or(f64::INFINITY);
        let first = self.run.steps.partition_point(|step| step.end.as_secs_f64() <= from + ROUNDING);
        first..self.run.steps.partition_point(|step| step.start().as_secs_f64() < to - ROUNDING).max(first)
    }
}
