//! Explains the backlogs and the lost records that the brokers of a hosted stream or queue cause.

use models::component::ComponentId;
use models::requests::attribution::{Mechanism, Part};

use super::{Chain, Finding, LOOKBACK};
use crate::metrics::root_cause::Analysis;

impl Analysis<'_> {
    /// Why records do not get through the brokers of a component, if it has a host and they do not.
    pub(super) fn why_brokers_hold_up(&self, id: ComponentId) -> Option<Chain> {
        let site = self.host_site(id)?;
        let calls = self.explain_calls(&[site]);

        let Some(cause) = self.partition_problem(id) else {
            let is_upstream = self.reading(id, "buffered") > self.reading(id, "lag").max(self.reading(id, "waiting"));
            return is_upstream.then_some(calls);
        };
        let outage = self.looking_back(LOOKBACK).outage(self.callee(site));
        Some(Finding { cause, at: Some(Part::Component(id)) }.or_deeper(outage.map_or(calls, Finding::root)))
    }

    /// Why a stream has lost acknowledged records, if it has a host.
    pub(super) fn why_brokers_lost(&self, id: ComponentId) -> Option<Chain> {
        let host = self.callee(self.host_site(id)?);
        let (at, _) = self.settings_of(id);

        let (kind, claim) = if self.was_at_work(Mechanism::UncleanElection(id)) {
            ("unclean election", format!("replicas of {at} that were not in sync became leaders (unclean_election)"))
        } else if self.was_at_work(Mechanism::LeaderWithoutData(id)) {
            ("lost replicas", format!("the last in-sync replica of a partition of {at} returned without its volume"))
        } else if self.was_at_work(Mechanism::LossyFailover(id)) {
            ("failover", format!("{at} failed over to replicas that lacked acknowledged records (acks: Leader)"))
        } else {
            return None;
        };
        let outage = self.looking_back(LOOKBACK).outage(host).map(Finding::root).unwrap_or_default();
        Some(self.found(kind, Part::Component(id), claim).or_deeper(outage))
    }
}
