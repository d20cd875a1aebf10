//! Explains the backlogs and the lost records that the brokers of a hosted stream or queue cause.

use models::component::ComponentId;
use models::requests::attribution::{Mechanism, Part};
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Evidence;

use super::{Chain, Finding, LOOKBACK};
use crate::diagnosis::root_cause::Analysis;
use crate::diagnosis::root_cause::chain::Chain as CauseChain;

impl Analysis<'_> {
    /// Why records do not get through the brokers of a component, if it has a host and they do not.
    pub(super) fn why_brokers_hold_up(&self, id: ComponentId) -> Option<Chain> {
        let site = self.host_site(id)?;
        let calls = self.explain_calls(&[site]);

        let Some(cause) = self.partition_problem(id) else {
            let is_upstream = self.reading(id, "buffered") > self.reading(id, "lag").max(self.reading(id, "waiting"));
            return is_upstream.then_some(calls);
        };
        let outage = self.earlier_outage(self.callee(site));
        Some(Finding { cause, at: Some(Part::Component(id)) }.or_deeper(outage.map_or(calls, Finding::root)))
    }

    /// The fault or the rollout that left the partitions on the pods of `host` in a bad state. It can be over before
    /// the harm begins.
    fn earlier_outage(&self, host: ServiceId) -> Option<Finding> {
        let earlier = self.looking_back(LOOKBACK);
        if let Some(outage) = earlier.outage(host) {
            return Some(outage);
        }

        let rollout = Finding { cause: earlier.rollout_of(host)?, at: Some(Part::Service(host)) };
        let seen = "without a readiness probe, it stops the next pod before the last one has started";
        Some(rollout.with(self.service(host).probes.readiness.is_none().then(|| Evidence::Seen(seen.to_owned()))))
    }

    pub(in crate::diagnosis::root_cause) fn explain_earlier_outage(&self, chain: &mut CauseChain, host: ServiceId) {
        if let Some(finding) = self.earlier_outage(host) {
            chain.push(finding.cause, Part::Service(host));
        }
    }

    /// Why a stream has lost acknowledged records, if it has a host.
    pub(super) fn why_brokers_lost(&self, id: ComponentId) -> Option<Chain> {
        let host = self.callee(self.host_site(id)?);
        let (at, _) = self.settings_of(id);

        let (kind, claim) = if self.was_at_work(Mechanism::UncleanElection(id)) {
            (
                CauseKind::UncleanElection,
                format!("replicas of {at} that were not in sync became leaders (unclean_election)"),
            )
        } else if self.was_at_work(Mechanism::LeaderWithoutData(id)) {
            (
                CauseKind::LostReplicas,
                format!("the last in-sync replica of a partition of {at} returned without its volume"),
            )
        } else if self.was_at_work(Mechanism::LossyFailover(id)) {
            (
                CauseKind::Failover,
                format!("{at} failed over to replicas that lacked acknowledged records (acks: Leader)"),
            )
        } else {
            return None;
        };
        let outage = self.earlier_outage(host).map(Finding::root).unwrap_or_default();
        Some(self.found(kind, Part::Component(id), claim).or_deeper(outage))
    }
}
