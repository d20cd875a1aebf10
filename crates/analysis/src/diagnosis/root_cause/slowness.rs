//! Explains why requests are slow although they do not queue.
//!
//! The slowest part of a request may always have been slow, so the analysis blames the part that takes longer than in
//! the baseline.

use std::ops::Range;

use gameday_loader::layout::Caller;
use models::cluster::ReplicaSetId;
use models::requests::attribution::{DegradationCause, Kind, Part};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Cause;

use super::baseline::CHANGED;
use super::chain::Chain;
use super::{Analysis, Link, MENTIONED, ranked, versioned};

/// A service is a candidate cause of a slowdown if its rise in service time is within this factor of the largest rise
/// of any service.
const RISE_RATIO_MAX: f64 = 2.0;

impl Analysis<'_> {
    /// Extends `chain` with the deeper cause of `last`. That cause is one of: slow replicas, long processing, network
    /// distance, or an expired time limit at the service.
    pub(super) fn explain_slowness(&self, chain: &mut Chain, id: ServiceId, last: &DegradationCause) {
        if last.kind == Kind::LongWork && self.explain_cold_cache(chain, &self.sites_to(id)) {
            return;
        }
        let is_hampered = self.replicas(id, |states| states.slow) > 0.0;
        let may_be_normal = last.kind != Kind::SlowServer
            || self
                .earliest_first(&self.during)
                .iter()
                .all(|part| part.service_time_evidence(id, &part.during).is_none());
        let mut repeats = self.steps().iter().flat_map(|step| step.repeats.keys());
        let is_retried = last.kind == Kind::Expired && repeats.any(|(site, _)| Some(*site) == last.site);
        let distant = (last.kind == Kind::Distance || is_retried).then_some(id);
        let slower = may_be_normal.then(|| self.slower(&chain.reached, distant)).flatten();
        match slower {
            Some((slower, cause)) if slower != id => chain.replace_root(cause, Part::Service(slower)),
            Some((_, cause)) if last.kind != Kind::SlowServer && self.new_version(id).is_some() => {
                chain.replace_root(cause, last.at);
            }
            _ if last.kind == Kind::LongWork && is_hampered => {
                let slow =
                    Link { cause: DegradationCause { kind: Kind::SlowServer, ..*last }, share: 1.0, is_certain: false };
                chain.replace_root(self.cause(&slow, None), last.at);
            }
            _ => {}
        }
    }

    /// Finds the service at which a slowdown originates.
    ///
    /// The candidates are the `reached` services whose service time rose the most. The origin is a candidate that calls
    /// no other candidate. `distant` names a service whose callers are slow only because of network distance or
    /// retries, so those callers are skipped too.
    pub(super) fn slower(&self, reached: &[bool], distant: Option<ServiceId>) -> Option<(ServiceId, Cause)> {
        let rise = |id: ServiceId| {
            let each = |steps: &Range<usize>| self.ms_per_request(id, Gauge::Busy, steps);
            let before = self.before(each);
            let during = each(&self.during);
            if during.is_finite() && during > CHANGED * before { during - before } else { 0.0 }
        };
        let all = (0..).map(ServiceId).zip(reached).filter(|(_, is_reached)| **is_reached);
        let rises = ranked(all.map(|(id, _)| (id, rise(id))));
        let most = || rises.iter().filter(|(_, rise)| *rise >= rises[0].1 / RISE_RATIO_MAX).map(|(id, _)| *id);
        let explains = |id: ServiceId| most().any(|other| other == id) || distant == Some(id);
        let calls_such = |id: &ServiceId| {
            self.layout.sites.iter().any(|site| site.caller == Caller::Service(*id) && explains(site.callee))
        };
        // Require evidence of a longer service time. This excludes a service whose requests are slower only because
        // more of them share its cores.
        let id = most().find(|id| !calls_such(id) && self.service_time_evidence(*id, &self.during).is_some())?;
        let at = Part::Service(id);
        let claim = format!("{} is slower than before", versioned(self.layout, at, self.new_version(id)));
        let evidence = self.service_time_evidence(id, &self.during).into_iter().collect();
        Some((id, Cause { is_certain: false, ..self.finding(CauseKind::Slower, at, claim, evidence) }))
    }

    /// Finds a version of the service that serves requests during the analysed period, but served none for most of the
    /// baseline period.
    pub(super) fn new_version(&self, id: ServiceId) -> Option<ReplicaSetId> {
        let served_until = |set: ReplicaSetId, step: usize| {
            let counts = self.measure.releases.versions.get(&set.0).map_or(&[][..], Vec::as_slice);
            counts.iter().rfind(|count| count.at.as_secs_f64() <= self.time(step)).map_or(0, |count| count.requests)
        };
        let served = |set| served_until(set, self.during.end).saturating_sub(served_until(set, self.during.start));
        let sets = ranked(self.layout.pods_of(id).map(|set| (set, served(set) as f64)));
        let all: f64 = sets.iter().map(|(_, count)| count).sum();
        let is_new = |(set, count): &(ReplicaSetId, f64)| {
            self.is_released(*set) && served_until(*set, self.onset / 2) == 0 && *count >= MENTIONED * all
        };
        sets.into_iter().find(is_new).map(|(set, _)| set)
    }

    /// Whether this replica set runs a released version rather than the service's initial version.
    pub(super) fn is_released(&self, set: ReplicaSetId) -> bool {
        let pods = &self.layout.pods[usize::from(set.0)];
        pods.version != self.service(pods.service).first_version()
    }
}
