//! Explains blocked drains and rollouts.

use gameday_loader::layout::Caller;
use models::amount::Amount;
use models::cluster::{DelayedCommand, ReplicaSetId, Unready};
use models::consensus::ConsensusGroupId;
use models::pod::budget::{BudgetStatus, DisruptionBudget};
use models::requests::attribution::Part;
use models::rollout::{Rolling, Rollout};
use models::self_healing::{Affected, Cause};
use models::stateful::PodManagement;
use sim_core::cause_kind::CauseKind;
use sim_core::results::DegradedPeriod;
use sim_core::root_cause::Evidence;

use super::{Chain, Finding};
use crate::diagnosis::root_cause::{Analysis, name};
use crate::incidents::blocked_operations::{Obstacle, drains, rollouts};
use crate::metrics::Replication;

fn is_same(incident: &DegradedPeriod, other: &DegradedPeriod) -> bool {
    (&incident.subject, incident.from_s, incident.to_s) == (&other.subject, other.from_s, other.to_s)
}

impl Analysis<'_> {
    pub(super) fn why_drain_is_blocked(&self, replication: &Replication, incident: &DegradedPeriod) -> Chain {
        let found = drains(self.layout, replication).into_iter().find(|(drain, _)| is_same(drain, incident));
        let Some((_, refused)) = found else { return Chain::default() };
        let Some(refused) = refused else {
            let at = Part::Service(self.layout.service(&incident.subject));
            return self.waits_for_control_plane(at, "the drain", incident);
        };
        let setting = match self.layout.scenario.services[&incident.subject].budget {
            Some(DisruptionBudget::MinAvailable(amount)) => format!("MinAvailable({amount})"),
            Some(DisruptionBudget::MaxUnavailable(amount)) => format!("MaxUnavailable({amount})"),
            None => return Chain::default(),
        };
        let BudgetStatus { expected, desired, healthy, .. } = refused.budget;
        let claim = format!("the PodDisruptionBudget of {}, {setting}, allows no eviction", incident.subject);
        let budget = self
            .found(CauseKind::DisruptionBudget, Part::Service(refused.service), claim)
            .noting(format!("{healthy} of {expected} pods are ready, and it requires {desired} to stay ready"));
        // A disruption budget that requires every pod is itself the root cause, because more ready pods would not help.
        if desired >= expected {
            return budget.root();
        }
        // Blame the control plane if it delayed a command for this service for over half the time in which evictions
        // were refused.
        let delays = self.measure.cluster.delayed.iter().filter(|command| command.service == Some(refused.service));
        let overlap = |command: &DelayedCommand| {
            let from = command.issued.max(refused.first);
            let to = command.applied.unwrap_or(refused.last).min(refused.last);
            to.as_secs_f64() - from.as_secs_f64()
        };
        if 2.0 * delays.map(overlap).fold(0.0, f64::max) > refused.last.since(refused.first).as_secs_f64() {
            let what = format!("the eviction or replacement of pods of {}", incident.subject);
            return budget.or_deeper(self.waits_for_control_plane(Part::Service(refused.service), &what, incident));
        }
        budget
            .or_deeper(refused.unready.map(|(set, why)| self.why_not_ready(replication, set, why)).unwrap_or_default())
    }

    pub(super) fn why_rollout_is_blocked(&self, replication: &Replication, incident: &DegradedPeriod) -> Chain {
        let found = rollouts(self.layout, replication).into_iter().find(|(rollout, _)| is_same(rollout, incident));
        let Some((_, stall)) = found else { return Chain::default() };
        let release = &incident.subject;
        let service = &self.layout.scenario.releases[usize::from(stall.release.0)].service;
        let at = Part::Service(self.layout.service(service));
        match stall.obstacle {
            Obstacle::Analysis(sets) => {
                let counts = sets.iter().filter_map(|set| self.measure.releases.versions.get(&set.0));
                let until = |counts: &Vec<gameday_engine::measure::release::VersionCount>| {
                    let earlier = counts.iter().rfind(|count| Some(count.at.as_secs_f64()) <= incident.from_s);
                    earlier.map_or(0, |count| count.requests)
                };
                let claim = format!("the analysis of {release} is inconclusive, so the rollout waits for an operator");
                let served: u64 = counts.map(until).sum();
                let requests = format!("requests served by the new version until then: {served}");
                self.found(CauseKind::InconclusiveAnalysis, at, claim).noting(requests).root()
            }
            Obstacle::Pods { is_past_deadline, unready } => {
                let deadline = is_past_deadline.then(|| Evidence::Seen("its progress deadline has passed".to_owned()));
                let claim = format!("the rollout of {release} waits for pods to become ready");
                let pods = unready.map(|(set, why)| self.why_not_ready(replication, set, why));
                let stateful = self.layout.scenario.services[service].stateful;
                let ordered = stateful.filter(|set| set.pod_management == PodManagement::OrderedReady).map(|_| {
                    Evidence::Seen("with OrderedReady, even a rollback waits until the unready pod is deleted".into())
                });
                let lacks_room = matches!(unready, Some((_, Unready::Unschedulable | Unready::OverQuota)));
                let kept = (lacks_room && self.keeps_old_pods(stall.release.0.into())).then(|| {
                    Evidence::Seen("`max_unavailable` rounds down to 0 pods, so no old pod makes room".into())
                });
                self.found(CauseKind::NoProgress, at, claim)
                    .with(deadline)
                    .with(ordered)
                    .with(kept)
                    .because(pods.unwrap_or_default())
            }
            Obstacle::ControlPlane => self.waits_for_control_plane(at, &format!("the rollout of {release}"), incident),
            Obstacle::Suspended => {
                let claim = format!("{release} is in Git, but an operator has suspended the GitOps controller");
                self.found(CauseKind::GitOpsSuspended, at, claim).root()
            }
            Obstacle::Redeployed(times) => {
                let claim = format!("{release} rolls itself back, but Git still has it, so GitOps deploys it again");
                self.found(CauseKind::GitOpsLoop, at, claim)
                    .noting(format!("times that it was deployed again: {times}"))
                    .root()
            }
        }
    }

    /// Whether the rolling update of a release removes an old pod only once a new one is ready.
    fn keeps_old_pods(&self, release: usize) -> bool {
        let release = &self.layout.scenario.releases[release];
        let service = &self.layout.scenario.services[&release.service];
        let allowed = match release.rollout.as_ref().or(service.rollout.as_ref()) {
            _ if service.stateful.is_some() => return false,
            Some(Rollout::Rolling(rolling)) => rolling.max_unavailable,
            Some(_) => return false,
            None => Rolling::default().max_unavailable,
        };
        match allowed {
            Amount::Count(count) => count == 0,
            Amount::Percent(percent) => percent.saturating_mul(service.replica_count()) < 100,
        }
    }

    fn waits_for_control_plane(&self, at: Part, what: &str, incident: &DegradedPeriod) -> Chain {
        let from = incident.from_s.unwrap_or(0.0);
        let to = incident.to_s.unwrap_or(f64::INFINITY);
        let is_leaderless = self.measure.cluster.leaders.iter().any(|(group, meter)| {
            let log = &meter.log.0;
            let end = |index: usize| log.get(index + 1).map_or(f64::INFINITY, |(time, _)| time.as_secs_f64());
            let mut gaps = log.iter().enumerate().filter(|(_, (_, leader))| leader.is_none());
            matches!(group, ConsensusGroupId::ControlPlane | ConsensusGroupId::RegionalControlPlane(_))
                && gaps.any(|(index, (time, _))| time.as_secs_f64() < to && end(index) > from)
        });
        let why = match (is_leaderless, self.layout.scenario.api()) {
            (true, _) => "which has no leader",
            (false, Some(_)) => "whose API server is overloaded",
            (false, None) => "which is slow to commit changes",
        };
        self.found(CauseKind::ControlPlane, at, format!("{what} waits for the control plane, {why}")).root()
    }

    fn why_not_ready(&self, replication: &Replication, set: ReplicaSetId, why: Unready) -> Chain {
        let pods = &self.layout.pods[usize::from(set.0)];
        let service = pods.service;
        let set_name = &pods.name;
        let finding = |kind, claim| self.found(kind, Part::Service(service), claim);
        let root = |cause| Finding { cause, at: Some(Part::Service(service)) }.root();
        if let Some(cause) = self.stall(service) {
            return root(cause);
        }
        let blocking = || self.blocking_container(service).map(root);
        match why {
            Unready::OverQuota => {
                finding(CauseKind::Quota, format!("a ResourceQuota has no room for more pods of {set_name}")).root()
            }
            Unready::Unschedulable => {
                let unfit = replication.unplaced.iter().find(|(other, ..)| *other == set);
                let unfit = unfit.map(|(.., unfit)| Evidence::Seen(unfit.to_string().trim_end_matches('.').to_owned()));
                finding(CauseKind::Unschedulable, format!("no node has room for pods of {set_name}")).with(unfit).root()
            }
            Unready::Restarting(Cause::MissingDependency) => {
                let mut lacked = self.measure.cluster.missing_dependencies.0.iter().rev();
                let needed = lacked.find(|(_, (pod, _))| matches!(pod, Affected::Pod(other, _) if *other == set));
                let needed = needed.map(|(_, (_, needed))| {
                    let at = Part::Service(*needed);
                    self.found(CauseKind::NoBackend, at, format!("{} is not available", name(self.layout, at))).root()
                });
                let claim = format!("pods of {set_name} cannot start without a service that they need");
                finding(CauseKind::MissingDependency, claim).because(needed.unwrap_or_default())
            }
            Unready::Restarting(cause) => {
                let claim = format!("pods of {set_name} keep restarting ({})", cause.label().replace('_', " "));
                finding(CauseKind::CrashLoop, claim)
                    .or_deeper(self.restarting_container(service).map(root).unwrap_or_default())
            }
            Unready::NodeDown => {
                finding(CauseKind::LostNode, format!("pods of {set_name} are on nodes that are down")).root()
            }
            Unready::FailingProbe => {
                let probes = self.sites(&|caller, callee| caller == Caller::Probes && callee == service);
                finding(CauseKind::FailingProbe, format!("pods of {set_name} fail their probes"))
                    .or_deeper(blocking().unwrap_or_else(|| self.explain_calls(&probes)))
            }
            _ => finding(CauseKind::SlowStart, format!("pods of {set_name} are still starting"))
                .or_deeper(blocking().unwrap_or_default()),
        }
    }
}
