//! Explains why a service is overloaded.
//!
//! Utilisation is load times service time, divided by the number of replicas. The analysis follows whichever of these
//! three factors has changed the most since the baseline. It starts with the first seconds of the overload, because
//! retries, OOM kills and failing probes change the other factors later. They can also keep an overload going after its
//! trigger has ended.

use std::ops::Range;

use models::requests::attribution::{Held, Kind, Part};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::root_cause::Evidence;

use super::baseline::CHANGED;
use super::chain::Chain;
use super::{Analysis, is_overload, ranked};

/// If a service becomes saturated although its baseline utilisation was below this fraction, random variation is ruled
/// out as the cause.
const MOSTLY_IDLE: f64 = 0.6;

/// One of the three quantities that determine a service's utilisation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Factor {
    Load,
    ServiceTime,
    Replicas,
}

impl Analysis<'_> {
    /// Extends `chain` with the change that overloaded a service, or else with a limit that was always too low.
    pub(super) fn explain_overload(&self, chain: &mut Chain, id: ServiceId) {
        let steps = self.overloaded(id).unwrap_or_else(|| self.during.clone());
        let sites = self.sites_to(id);
        let has_hot_keys = self.explain_hot_keys(chain, id);
        let explain = |chain: &mut Chain, part: &Analysis<'_>, factor: Factor| match factor {
            Factor::Load => {
                !has_hot_keys && self.explain_imbalance(chain, id)
                    || self.behind_limit(chain, id, &|chain| part.explain_load(chain, &sites))
            }
            Factor::ServiceTime => part.explain_service_time(chain, id),
            Factor::Replicas => part.explain_missing(chain, id),
        };
        let explain_from_start = |chain: &mut Chain, steps: &Range<usize>| {
            self.earliest_first(steps).iter().any(|part| {
                part.factors(id).into_iter().any(|(factor, _)| explain(chain, part, factor))
                    || part.explain_load(chain, &sites)
            })
        };
        let is_restricted = !has_hot_keys && self.explain_restricted_routing(chain, id);
        if is_restricted
            || self.explain_reset_replicas(chain, id)
            || explain_from_start(chain, &steps)
            || self.build_up(id, steps.start).is_some_and(|earlier| explain_from_start(chain, &earlier))
            || has_hot_keys
            || self.explain_imbalance(chain, id)
            || self.explain_misses(chain, id)
            || self.explain_limit(chain, id)
            || self.explain_expensive_endpoint(chain, id)
        {
            return;
        }
        // Mark the root cause as uncertain in two cases. If the service has spare capacity, its short queue is probably
        // a symptom of another problem. If it was mostly idle before, the analysis has missed the change that saturated
        // it.
        if self.has_headroom(id) || self.before(|steps| self.utilisation(id, steps)) < MOSTLY_IDLE {
            chain.root().is_certain = false;
        }
    }

    /// Returns the sampling intervals just before `onset` in which a service already held more requests than usual.
    /// They matter because a brief trigger can end before the service saturates.
    fn build_up(&self, id: ServiceId, onset: usize) -> Option<Range<usize>> {
        let held = |steps: &Range<usize>| self.gauge(id, Gauge::Busy, steps) + self.gauge(id, Gauge::Waiting, steps);
        let usual = self.before(held);
        let first = (0..onset).rev().take_while(|step| held(&(*step..step + 1)) > CHANGED * usual).last()?;
        Some(first..onset)
    }

    /// Whether a service has a finite capacity, is not saturated, and has a mean queue of less than one request.
    pub(super) fn has_headroom(&self, id: ServiceId) -> bool {
        self.utilisation(id, &self.during).is_finite()
            && self.overloaded(id).is_none()
            && self.gauge(id, Gauge::Waiting, &self.during) < 1.0
    }

    /// Finds which of load, service time and replica count have clearly worsened, each with its ratio to the baseline,
    /// largest first.
    fn factors(&self, id: ServiceId) -> Vec<(Factor, f64)> {
        let load = self.risen(&|steps| self.first_attempts(id, steps)).map(|(before, during)| during / before);
        let time = match self.service_time_evidence(id, &self.during) {
            Some(Evidence::Changed { before, during, .. }) => Some(during / before),
            _ => None,
        };
        let replicas = Some(self.before(|steps| self.serving(id, steps)) / self.serving(id, &self.during));
        let all = [
            (Factor::Load, load),
            (Factor::ServiceTime, time),
            (Factor::Replicas, replicas.filter(|times| *times >= CHANGED.sqrt())),
        ];
        ranked(all.into_iter().filter_map(|(factor, times)| Some((factor, times?))))
    }

    /// Extends `chain` with the reason for a service's longer service time: a dependency, or its own replicas.
    fn explain_service_time(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let blocked = self
            .kept_by(Held::Place(at))
            .filter(|link| link.cause.kind != Kind::LongWork && !(link.cause.at == at && is_overload(link.cause.kind)));
        blocked.is_some_and(|link| self.extend(chain, link))
            || self.replicas(id, |states| states.slow) > 0.0 && self.extend_at(chain, Kind::SlowServer, at)
            || self.slower(&self.reached_from(&[id]), None).is_some_and(|(slower, cause)| {
                // Blame the service's own slowness only if it runs a new version. Otherwise the slowness may just be an
                // effect of more concurrent requests.
                (slower != id || self.new_version(id).is_some()) && chain.push(cause, Part::Service(slower))
            })
    }
}
