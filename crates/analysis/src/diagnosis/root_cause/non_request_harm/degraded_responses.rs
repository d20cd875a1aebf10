//! Explains degraded responses, from the record of the fallbacks and components that degraded them.

use std::ops::Range;

use models::component::HarmSignal;
use models::requests::attribution::{DegradedAt, Part};
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use sim_core::cause_kind::CauseKind;

use super::Chain;
use crate::diagnosis::root_cause::{Analysis, CERTAIN, name, ranked};

/// At most this many places are checked for a common root cause.
const PLACES_COMPARED: usize = 5;

impl Analysis<'_> {
    pub(super) fn why_degraded(&self, workload: WorkloadId) -> Chain {
        // The incident of a consumer is listed under one workload, but its messages may come from others.
        let own = Some(self.degrading_places(Some(workload))).filter(|places| !places.is_empty());
        let places = own.unwrap_or_else(|| self.degrading_places(None));
        let Some(&(place, _)) = places.first() else { return Chain::default() };
        let chain = self.explain_calls(&self.replaced_calls(place));
        // Add up the places that share a root cause, because one failing dependency often triggers several fallbacks.
        let has_same_root = |other| other == place || self.explain_calls(&self.replaced_calls(other)).1 == chain.1;
        let compared = || places.iter().take(PLACES_COMPARED);
        let all: f64 = compared().map(|(_, rate)| rate).sum();
        let same: f64 = compared().filter(|(other, _)| has_same_root(*other)).map(|(_, rate)| rate).sum();
        let (at, claim) = match place {
            DegradedAt::Fallback(site) => {
                let from = self.layout.caller(self.layout.sites[usize::from(site.0)].caller);
                let to = Part::Service(self.callee(site));
                (to, format!("{from} falls back because its calls to {} fail", name(self.layout, to)))
            }
            DegradedAt::Component(id) => {
                (Part::Component(id), format!("{} serves stale data or a fallback", self.settings_of(id).0))
            }
        };
        self.found(CauseKind::Fallback, at, claim).certain_if(same >= CERTAIN * all).because(chain)
    }

    /// The call sites whose responses are replaced at `place`.
    fn replaced_calls(&self, place: DegradedAt) -> Vec<SiteId> {
        match place {
            DegradedAt::Fallback(site) => vec![site],
            DegradedAt::Component(id) => self.sites_inside(id),
        }
    }

    /// Ranks the places that degraded the responses of `workload`, or of all workloads, by how much their rate has
    /// risen since before the incident.
    fn degrading_places(&self, workload: Option<WorkloadId>) -> Vec<(DegradedAt, f64)> {
        let rates = |steps: Range<usize>| {
            let seconds = self.seconds(&steps);
            let all = self.measure.causes[steps].iter().flat_map(|step| &step.degraded);
            let own = all.filter(move |((_, of), _)| workload.is_none() || *of == workload);
            own.map(move |((place, _), count)| (*place, *count as f64 / seconds))
        };
        let earlier = (self.onset / 2 > 0).then(|| rates(0..self.onset / 2)).into_iter().flatten();
        let rises = ranked(rates(self.during.clone()).chain(earlier.map(|(place, rate)| (place, -rate))));
        ranked(rises.into_iter().map(|(place, rise)| (place, rise.min(self.unintended_rate_max(place)))))
    }

    /// The highest rate at which responses can be degraded at `place` against its design. A cache that serves stale
    /// data on purpose does harm only while its refreshes fail.
    fn unintended_rate_max(&self, place: DegradedAt) -> f64 {
        let DegradedAt::Component(id) = place else { return f64::INFINITY };
        let is_by_design = |signal: &HarmSignal| matches!(signal, HarmSignal::DegradedByDesign { .. });
        if !self.settings_of(id).1.harms().iter().any(is_by_design) {
            return f64::INFINITY;
        }
        self.failed_attempts(&self.sites_inside(id)) / self.seconds(&self.during)
    }
}
