//! Explains why given calls fail or are slow, whether or not a client request suffers from it.

use language::layout::Caller;
use models::requests::plan::SiteId;
use models::requests::setback::{DegradationCause, Held, Kind, Part};
use models::service::ServiceId;
use sim_core::why::Why;

use super::{Inquiry, Link, SEEN_MIN, links};

/// Failures explain a set of calls from this fraction of the calls on. Below it, their delays do.
const FAILING: f64 = 0.02;

impl Inquiry<'_> {
    /// The causal chain of the failures or delays of all calls to a service, and the part at its root.
    pub(super) fn explain_service(&self, id: ServiceId) -> (Why, Option<Part>) {
        self.explain_calls(&self.sites(&|caller, callee| callee == id && caller != Caller::Probes))
    }

    /// The causal chain of the failures or delays of the calls from `sites`, and the part at its root.
    ///
    /// The chain is empty if the calls succeed at their normal speed.
    pub(super) fn explain_calls(&self, sites: &[SiteId]) -> (Why, Option<Part>) {
        let mut reached = vec![false; self.layout.scenario.services.len()];
        let mut open: Vec<ServiceId> = sites.iter().map(|site| self.callee(*site)).collect();
        while let Some(id) = open.pop() {
            if !std::mem::replace(&mut reached[usize::from(id.0)], true) {
                open.extend(
                    self.sites(&|caller, _| caller == Caller::Service(id)).iter().map(|site| self.callee(*site)),
                );
            }
        }
        self.clone().explain_links(self.first_causes(sites), None, &reached)
    }

    /// The call sites whose caller and callee satisfy `keep`.
    pub(super) fn sites(&self, keep: &dyn Fn(Caller, ServiceId) -> bool) -> Vec<SiteId> {
        let all = (0..).map(SiteId).zip(&self.layout.sites);
        all.filter(|(_, site)| keep(site.caller, site.callee)).map(|(id, _)| id).collect()
    }

    pub(super) fn callee(&self, site: SiteId) -> ServiceId {
        self.layout.sites[usize::from(site.0)].callee
    }

    /// What failed the calls from `sites` or, if few failed, what delayed them. The most frequent comes first.
    pub(super) fn first_causes(&self, sites: &[SiteId]) -> Vec<Link> {
        let seen = |held: fn(SiteId) -> Held| -> Vec<(Option<DegradationCause>, f64)> {
            let holders = sites.iter().flat_map(|site| self.holders(held(*site)));
            holders.map(|(holder, count)| (holder.kept_by, count)).collect()
        };
        let failures = seen(Held::Failure);
        let failed: f64 = failures.iter().map(|(_, count)| count).sum();
        let rate = |site: &SiteId| self.rate(&self.during, |step| step.calls[usize::from(site.0)]);
        let calls = sites.iter().map(rate).sum::<f64>() * self.seconds(&self.during);
        if failed >= SEEN_MIN.max(FAILING * calls) {
            return links(failures.into_iter());
        }
        let delays = links(seen(Held::Call).into_iter());
        if !delays.is_empty() {
            return delays;
        }
        // Calls without policies are not sampled, but a saturated callee delays them all.
        let saturated = sites.iter().filter(|site| self.overloaded(self.callee(**site)).is_some()).map(|site| {
            let at = Part::Service(self.callee(*site));
            (Some(DegradationCause { kind: Kind::Queue, at, site: Some(*site), version: None }), SEEN_MIN)
        });
        links(saturated)
    }
}
