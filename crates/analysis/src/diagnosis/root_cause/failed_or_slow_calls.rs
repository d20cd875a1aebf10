//! Explains why a set of calls fails or is slow, whether or not client requests are affected.

use models::requests::attribution::{DegradationCause, Held, Kind, Part};
use models::requests::plan::SiteId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::root_cause::Why;

use super::{Analysis, DOMINANT_SHARE, Link, REPLICA_PRESENT, SEEN_MIN, links};

/// If at least this fraction of a set of calls fails, the analysis follows their failures. Otherwise it follows their
/// delays.
const FAILING: f64 = 0.02;
/// Missing replicas are blamed only if `running / missing` is at most this ratio. A value of 2 means that at least a
/// third of the replicas are missing.
const RUNNING_PER_MISSING_MAX: f64 = 2.0;

impl Analysis<'_> {
    /// Explains why calls to service `id` fail or are slow. Returns the causal chain and the part of the system that is
    /// the root cause.
    pub(super) fn explain_service(&self, id: ServiceId) -> (Why, Option<Part>) {
        self.explain_calls(&self.sites_to(id))
    }

    /// Explains why calls from the call sites `sites` fail or are slow. Returns the causal chain and the part of the
    /// system that is the root cause.
    ///
    /// The chain is empty if the calls succeed at their normal speed.
    pub(super) fn explain_calls(&self, sites: &[SiteId]) -> (Why, Option<Part>) {
        let callees: Vec<ServiceId> = sites.iter().map(|site| self.callee(*site)).collect();
        self.explain_links(self.first_causes(sites), None, &self.reached_from(&callees))
    }

    /// Returns the direct causes of failures at the call sites `sites`, most frequent first. If few calls failed,
    /// returns the causes of their delays instead.
    pub(super) fn first_causes(&self, sites: &[SiteId]) -> Vec<Link> {
        let failed: f64 = self.seen(sites, Held::Failure).iter().map(|(_, count)| count).sum();
        if failed >= SEEN_MIN.max(FAILING * self.calls(sites, &self.during) * self.seconds(&self.during)) {
            return self.failures(sites, &|_| true);
        }
        let delays = links(self.seen(sites, Held::Call).into_iter());
        if delays.first().is_some_and(|link| link.share >= DOMINANT_SHARE) {
            return delays;
        }
        // Fall back to the callee's state, because samples can be missing: calls without policies are not sampled, and
        // a consumer that is down gets no calls.
        let shown = links(sites.iter().filter_map(|site| Some((Some(self.state_of_callee(*site)?), SEEN_MIN))));
        if shown.is_empty() { delays } else { shown }
    }

    /// The causes of failed attempts at `sites` that satisfy `keep`. The most frequent comes first.
    pub(super) fn failures(&self, sites: &[SiteId], keep: &dyn Fn(&DegradationCause) -> bool) -> Vec<Link> {
        links(self.seen(sites, Held::Failure).into_iter().filter(|(cause, _)| cause.as_ref().is_some_and(keep)))
    }

    fn seen(&self, sites: &[SiteId], held: fn(SiteId) -> Held) -> Vec<(Option<DegradationCause>, f64)> {
        let holders = sites.iter().flat_map(|site| self.holders(held(*site)));
        holders.map(|(holder, count)| (holder.kept_by, count)).collect()
    }

    /// Infers a cause from the state of the service that `site` calls.
    fn state_of_callee(&self, site: SiteId) -> Option<DegradationCause> {
        let id = self.callee(site);
        let running = self.gauge(id, Gauge::Running, &self.during);
        let missing = self.replicas(id, |states| states.down + states.lost + states.pending + states.unready);
        let kind = match () {
            () if self.replicas(id, |states| states.paused) >= REPLICA_PRESENT => Kind::Paused,
            () if self.replicas(id, |states| states.slow) >= REPLICA_PRESENT => Kind::SlowServer,
            () if missing >= REPLICA_PRESENT && RUNNING_PER_MISSING_MAX * missing >= running => Kind::NoBackend,
            () if self.overloaded(id).is_some() => Kind::Queue,
            () if self.service_time_evidence(id, &self.during).is_some() => Kind::LongWork,
            () => return None,
        };
        let version = self.new_version(id).filter(|_| kind == Kind::SlowServer);
        Some(DegradationCause { kind, at: Part::Service(id), site: Some(site), version })
    }
}
