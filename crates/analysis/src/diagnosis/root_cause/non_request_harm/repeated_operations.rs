//! Traces repeated operations to the retries, hedges or redeliveries of their callers.

use gameday_loader::layout::Caller;
use models::component::ComponentId;
use models::requests::attribution::{Part, Repeat};
use models::requests::plan::SiteId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Evidence;

use super::{Chain, RISEN};
use crate::diagnosis::root_cause::{Analysis, CERTAIN, kinds, name, ranked};
use crate::incidents::call_paths::{Graph, Node};
use sim_core::stats::mean;

/// How far back to search, in seconds, for the extra attempts that made operations run more than once. The shortest
/// period with enough attempts to explain the repeats is used.
const IN_FLIGHT: [f64; 4] = [10.0, 60.0, 300.0, 1_800.0];

impl Analysis<'_> {
    /// Counts the extra attempts at the given call sites, by site and kind (retry or hedge). A kind of `None` means
    /// that a queue redelivered a message.
    fn repeat_sources(&self, sites: &[SiteId]) -> Vec<((SiteId, Option<Repeat>), f64)> {
        let resent = self.steps().iter().flat_map(|step| &step.repeats).filter(|((site, _), _)| sites.contains(site));
        let resent = resent.map(|(&(site, how), count)| ((site, Some(how)), *count as f64));
        let redelivered = sites.iter().filter_map(|site| {
            let Caller::Component(queue) = self.layout.sites[usize::from(site.0)].caller else { return None };
            Some(((*site, None), self.redeliveries(queue).0))
        });
        ranked(resent.chain(redelivered))
    }

    pub(super) fn why_repeated(&self, id: ComponentId, size: f64) -> Chain {
        let (at, settings) = self.settings_of(id);
        let sites: Vec<SiteId> =
            Graph::new(self.layout).above(Node::component(id)).iter().filter_map(|edge| edge.site).collect();
        let is_enough = |recent: &Analysis<'_>| {
            recent.repeat_sources(&sites).iter().map(|(_, count)| count).sum::<f64>() >= size / 2.0
        };
        let mut periods = IN_FLIGHT.iter().map(|seconds| self.looking_back(*seconds));
        let recent = periods.find(is_enough).unwrap_or_else(|| self.clone());
        let sources = recent.repeat_sources(&sites);
        let no_keys = settings.properties().deduplicates == Some(false);
        let symptom = self
            .found(CauseKind::RepeatedOperation, Part::Component(id), format!("{at} runs operations again"))
            .with(no_keys.then(|| Evidence::Seen("it has no idempotency keys".to_owned())));
        let Some(&((site, how), count)) = sources.first() else { return symptom.because(Chain::default()) };
        let is_certain = count >= CERTAIN * sources.iter().map(|(_, count)| count).sum::<f64>();
        let caller = self.layout.sites[usize::from(site.0)].caller;
        let callee = self.callee(site);
        let from = self.layout.caller(caller);
        let to = name(self.layout, Part::Service(callee));
        let (mut why, root) = match (caller, how) {
            (Caller::Component(queue), None) => recent.why_redelivered(queue),
            (_, Some(Repeat::Shadow)) => {
                let claim = format!("shadow traffic to {to} repeats requests");
                self.found(CauseKind::ShadowTraffic, Part::Service(callee), claim).root()
            }
            (_, how) => {
                let how = how.unwrap_or(Repeat::Retry);
                let claim = format!("{} from {from} to {to} repeat requests that are not idempotent", how.label());
                let mut source = self.found(kinds::of_repeat(how), Part::Service(callee), claim);
                source.cause.at = from.to_owned();
                source.at = if let Caller::Service(id) = caller { Some(Part::Service(id)) } else { None };
                // Look for a deeper cause of hedges only if the callee slowed down, because hedges are also sent at
                // normal latency.
                let has_cause = how == Repeat::Retry || self.has_slowed_down(site);
                source.or_deeper(if has_cause { recent.explain_calls(&[site]) } else { Chain::default() })
            }
        };
        why.chain.iter_mut().take(1).for_each(|cause| cause.is_certain &= is_certain);
        symptom.because((why, root))
    }

    /// Whether the latency of the callee of `site` has risen.
    fn has_slowed_down(&self, site: SiteId) -> bool {
        let calls = &self.measure.services[usize::from(self.callee(site).0)].calls.steps;
        let p95 = |steps: &std::ops::Range<usize>| {
            mean(calls[steps.clone()].iter().filter_map(|step| Some(step.quantiles?[1] as f64)))
        };
        p95(&self.during) > RISEN * self.before(p95)
    }
}
