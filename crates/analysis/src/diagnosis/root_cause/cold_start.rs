//! Determines whether requests wait or fail because a service has scaled to zero.

use models::requests::attribution::Part;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Evidence;

use super::chain::Chain;
use super::{Analysis, LIKELY, name};

/// A cold start is taken to affect requests for this many sampling intervals, counted from the interval in which a
/// replica becomes ready.
const READY_MARGIN_STEPS: usize = 2;

impl Analysis<'_> {
    /// Extends `chain` with a cold start if waiting for the service's first replica takes much of the analysed period.
    pub(super) fn explain_cold_start(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let Some(seconds) = self.cold_start(id) else { return false };
        let at = Part::Service(id);
        let claim = format!("{} has a cold start from zero replicas", name(self.layout, at));
        let wait = format!("its first replica is ready about {seconds:.0} s after requests arrive");
        let reason = self.unschedulable(id).or_else(|| self.blocking_container(id)).map(|cause| cause.claim);
        let evidence = std::iter::once(wait).chain(reason).map(Evidence::Seen).collect();
        let cause = self.finding(CauseKind::ColdStart, at, claim, evidence);
        if chain.root().kind == CauseKind::NoBackend {
            return chain.push(cause, at);
        }
        // Replace the overload cause, because a service without replicas only appears to be saturated.
        chain.replace_root(cause, at);
        true
    }

    /// Measures the cold start: the seconds from the first requests to a service scaled to zero until a replica is
    /// ready.
    fn cold_start(&self, id: ServiceId) -> Option<f64> {
        let service = self.service(id);
        let start = self.during.start;
        // Report no cold start if the service is not autoscaled, or if its pods terminated, because the terminations
        // are then the cause.
        if !self.layout.scenario.is_scaled(service) || !self.incidents(id, &self.during).is_empty() {
            return None;
        }
        let counts = |step: usize| self.desired_and_ready(id, &(step..step + 1));
        let is_idle = |step: &usize| self.demand(id, &(*step..step + 1)) == 0.0 && counts(*step).0 == 0.0;
        // Search backwards for the last time that the service was idle, because the cold start can begin well before
        // the incident. The incident shows only when the first requests end, and they may wait until the first replica
        // is ready.
        let recent = self.lead_up(start).start;
        let mut earlier = (0..start).rev().take_while(|step| *step >= recent || counts(*step).1 == 0.0);
        let first = match earlier.find(is_idle) {
            Some(idle) => idle + 1,
            None if service.replica_count() == 0 && (0..recent).all(|step| counts(step).1 == 0.0) => 0,
            None => return None,
        };
        let ready = (first..self.measure.run.steps.len()).find(|step| counts(*step).1 > 0.0)?;
        let is_long = (ready + READY_MARGIN_STEPS).saturating_sub(start) as f64 >= LIKELY * self.during.len() as f64;
        is_long.then(|| self.seconds(&(first..ready + 1)))
    }
}
