//! Explains blocked drains and rollouts.

use language::layout::Caller;
use models::cluster::{ReplicaSetId, Unready};
use models::incident::{Affected, Cause};
use models::pod::budget::{BudgetStatus, DisruptionBudget};
use models::requests::setback::Part;
use models::rollout::Reason;
use models::stateful::PodManagement;
use sim_core::results::DegradedPeriod;
use sim_core::why::Evidence;

use super::{Chain, Finding};
use crate::figures::Replication;
use crate::figures::troubles::blocked::{drains, rollouts};
use crate::figures::why::{Inquiry, name};

fn is_same(one: &DegradedPeriod, other: &DegradedPeriod) -> bool {
    (&one.subject, one.from_s, one.to_s) == (&other.subject, other.from_s, other.to_s)
}

impl Inquiry<'_> {
    pub(super) fn why_drain_is_blocked(&self, replication: &Replication, incident: &DegradedPeriod) -> Chain {
        let found = drains(self.layout, replication).into_iter().find(|(one, _)| is_same(one, incident));
        let Some((_, refused)) = found else { return Chain::default() };
        let setting = match self.layout.scenario.services[&incident.subject].budget {
            Some(DisruptionBudget::MinAvailable(amount)) => format!("MinAvailable({amount})"),
            Some(DisruptionBudget::MaxUnavailable(amount)) => format!("MaxUnavailable({amount})"),
            None => return Chain::default(),
        };
        let BudgetStatus { expected, desired, healthy, .. } = refused.budget;
        let claim = format!("the PodDisruptionBudget of {}, {setting}, allows no eviction", incident.subject);
        let budget = self
            .found("disruption budget", Part::Service(refused.service), claim)
            .noting(format!("{healthy} of {expected} pods are ready, and it requires {desired} to stay ready"));
        // More ready pods would not help a budget that requires them all.
        let unready = refused.unready.filter(|_| desired < expected);
        budget.or_deeper(unready.map(|(set, why)| self.why_not_ready(replication, set, why)).unwrap_or_default())
    }

    pub(super) fn why_rollout_is_blocked(&self, replication: &Replication, incident: &DegradedPeriod) -> Chain {
        let found = rollouts(self.layout, replication).into_iter().find(|(one, _)| is_same(one, incident));
        let Some((_, stall)) = found else { return Chain::default() };
        let release = &incident.subject;
        let service = &self.layout.scenario.releases[usize::from(stall.release.0)].service;
        let at = Part::Service(self.layout.service(service));
        if stall.reason == Some(Reason::Inconclusive) {
            let counts = stall.sets.iter().filter_map(|set| self.measure.releases.versions.get(&set.0));
            let until = |counts: &Vec<crate::measure::release::VersionCount>| {
                let earlier = counts.iter().rfind(|count| Some(count.at.as_secs_f64()) <= incident.from_s);
                earlier.map_or(0, |count| count.requests)
            };
            let claim = format!("the analysis of {release} is inconclusive, so the rollout waits for an operator");
            let requests = format!("requests served by the new version until then: {}", counts.map(until).sum::<u64>());
            return self.found("inconclusive analysis", at, claim).noting(requests).root();
        }
        let deadline = stall.reason.map(|_| Evidence::Seen("its progress deadline has passed".to_owned()));
        let claim = format!("the rollout of {release} waits for pods to become ready");
        let pods = stall.unready.map(|(set, why)| self.why_not_ready(replication, set, why));
        let stateful = self.layout.scenario.services[service].stateful;
        let ordered = stateful.filter(|set| set.pod_management == PodManagement::OrderedReady).map(|_| {
            Evidence::Seen("with OrderedReady, even a rollback waits until the unready pod is deleted".to_owned())
        });
        self.found("no progress", at, claim).with(deadline).with(ordered).because(pods.unwrap_or_default())
    }

    fn why_not_ready(&self, replication: &Replication, set: ReplicaSetId, why: Unready) -> Chain {
        let pods = &self.layout.pods[usize::from(set.0)];
        let (service, of) = (pods.service, &pods.name);
        let finding = |kind, claim| self.found(kind, Part::Service(service), claim);
        let root = |cause| Finding { cause, at: Some(Part::Service(service)) }.root();
        if let Some(cause) = self.holdup(service) {
            return root(cause);
        }
        let blocking = || self.blocking_container(service).map(root);
        match why {
            Unready::Unschedulable => {
                let unfit = replication.unplaced.iter().find(|(other, ..)| *other == set);
                let unfit = unfit.map(|(.., unfit)| Evidence::Seen(unfit.to_string().trim_end_matches('.').to_owned()));
                finding("unschedulable", format!("no node has room for pods of {of}")).with(unfit).root()
            }
            Unready::Restarting(Cause::MissingDependency) => {
                let mut lacked = self.measure.cluster.lacked.0.iter().rev();
                let needed = lacked.find(|(_, (pod, _))| matches!(pod, Affected::Pod(other, _) if *other == set));
                let needed = needed.map(|(_, (_, needed))| {
                    let at = Part::Service(*needed);
                    self.found("no backend", at, format!("{} is not available", name(self.layout, at))).root()
                });
                let claim = format!("pods of {of} cannot start without a service that they need");
                finding("missing dependency", claim).because(needed.unwrap_or_default())
            }
            Unready::Restarting(cause) => {
                let claim = format!("pods of {of} keep restarting ({})", cause.label().replace('_', " "));
                finding("crash loop", claim).or_deeper(self.restarting_container(service).map(root).unwrap_or_default())
            }
            Unready::NodeDown => finding("lost node", format!("pods of {of} are on nodes that are down")).root(),
            Unready::FailingProbe => {
                let probes = self.sites(&|caller, callee| caller == Caller::Probes && callee == service);
                finding("failing probe", format!("pods of {of} fail their probes"))
                    .or_deeper(blocking().unwrap_or_else(|| self.explain_calls(&probes)))
            }
            _ => finding("slow start", format!("pods of {of} are still starting"))
                .or_deeper(blocking().unwrap_or_default()),
        }
    }
}
