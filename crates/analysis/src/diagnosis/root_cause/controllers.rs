//! Completes a causal chain with the decision of a controller that was too late or did harm.
//!
//! For example, a chain ends at a rise in traffic that an autoscaler should have absorbed. The autoscaler's decision
//! then becomes the root cause, and the traffic its evidence. If a fault is at the root, the decision is only evidence.

use models::cluster::ReleaseId;
use models::consensus::ConsensusGroupId;
use models::requests::attribution::Part;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;
use sim_core::root_cause::{Cause, Evidence};

use super::{Analysis, LIKELY, ranked};
use crate::metrics::decisions::{Explained, analyses, elections, flapping};

/// The kinds of cause that more replicas would remove.
const SHORTAGES: [CauseKind; 4] =
    [CauseKind::Overload, CauseKind::ColdStart, CauseKind::NoConsumer, CauseKind::SlowConsumer];
/// The kinds of cause that the decision of an autoscaler replaces.
const REPLACED: [CauseKind; 4] =
    [CauseKind::Traffic, CauseKind::MoreTraffic, CauseKind::AutoscalerMaximum, CauseKind::ScaleIn];

/// The name of the evidence that a root cause keeps of the rise in a workload's traffic.
pub(crate) fn traffic_label(workload: &str) -> String {
    format!("traffic from {workload}")
}

impl Analysis<'_> {
    pub(super) fn add_decisions(&self, chain: &mut Vec<Cause>, incident: &DegradedPeriod) {
        if !chain.is_empty() && !self.during.is_empty() {
            self.add_analysis(chain);
            self.add_election(chain, incident);
            if !self.add_flapping(chain) {
                self.add_scaling(chain, incident);
            }
        }
    }

    fn scaled_service(&self, cause: &Cause) -> Option<ServiceId> {
        let scenario = self.layout.scenario;
        scenario.is_scaled(scenario.services.get(&cause.at)?).then(|| self.layout.service(&cause.at))
    }

    fn add_scaling(&self, chain: &mut Vec<Cause>, incident: &DegradedPeriod) {
        let Some(index) = chain.iter().rposition(|cause| SHORTAGES.contains(&cause.kind)) else { return };
        let Some(id) = self.scaled_service(&chain[index]) else { return };
        let Some(mut decision) = self.scaling_cause(id, incident.harm() == Harm::Backlog) else { return };

        let is_replaced = |cause: &Cause| REPLACED.contains(&cause.kind);
        let is_root = chain[index].kind != CauseKind::ColdStart
            && chain[index + 1..].iter().all(|cause| is_replaced(cause) || cause.kind == CauseKind::Unschedulable);
        if !is_root {
            if let Some(Evidence::Seen(settings)) = decision.evidence.first()
                && chain.iter().all(|cause| cause.kind != decision.kind)
            {
                chain[index].evidence.push(Evidence::Seen(format!("{} ({settings})", decision.claim)));
            }
            return;
        }

        for cause in chain.split_off(index + 1) {
            if let (CauseKind::Traffic, [Evidence::Changed { before, during, .. }]) = (cause.kind, &cause.evidence[..])
            {
                decision.evidence.push(super::baseline::change(&traffic_label(&cause.at), "1/s", (*before, *during)));
            } else if cause.kind == decision.kind {
                decision.evidence.extend(cause.evidence);
            } else if !is_replaced(&cause) {
                chain.push(cause);
            }
        }
        chain.push(decision);
    }

    /// Blames a flapping autoscaler for what starting and stopping pods does. Returns whether it did.
    fn add_flapping(&self, chain: &mut Vec<Cause>) -> bool {
        let root = &chain[chain.len() - 1];
        let kinds = [
            CauseKind::Overload,
            CauseKind::AutoscalerMaximum,
            CauseKind::ScaleIn,
            CauseKind::WarmUp,
            CauseKind::ConnectionRefused,
            CauseKind::ConnectionReset,
        ];
        let Some(id) = self.scaled_service(root).filter(|_| kinds.contains(&root.kind)) else { return false };

        let mut all = self.layout.pods_of(id).flat_map(|set| flapping::explain(self.layout, self.measure, set));
        let Some(found) = all.find(|found| self.overlaps(found, 0.0)) else { return false };
        chain.pop_if(|cause| cause.kind == CauseKind::AutoscalerMaximum);
        chain.push(self.decision_cause(&found, Part::Service(id)));
        true
    }

    /// Says why the Raft store at the root had no leader.
    fn add_election(&self, chain: &mut Vec<Cause>, incident: &DegradedPeriod) {
        let root = chain.len() - 1;
        if !self.layout.scenario.components.contains_key(&chain[root].at) {
            return;
        }
        let id = self.layout.component(&chain[root].at);
        let mut all =
            elections::explain(self.layout, self.measure, ConsensusGroupId::Component(id), self.replication.end);
        all.retain(|found| self.overlaps(found, incident.limit_s));

        let gaps = ranked(all.iter().map(|found| (found.kind.label(), found.to.since(found.from).as_secs_f64())));
        let outage_s = incident.share() * self.seconds(&self.during);
        for (rank, (kind, gap_s)) in gaps.into_iter().enumerate() {
            let found = all.iter().find(|found| found.kind.label() == kind).expect("the kind is that of an election");
            if rank == 0 && gap_s >= LIKELY * outage_s {
                chain.push(self.decision_cause(found, Part::Component(id)));
            } else if let Some(root) = chain.last_mut() {
                root.evidence.push(as_evidence(found));
            }
        }

        if let Some(root) = chain.last_mut().filter(|_| incident.failed > 0) {
            root.evidence.extend(self.lost_writes(id));
        }
    }

    /// Says what the analysis of a release did, if the release or its stalled rollout is at the root.
    fn add_analysis(&self, chain: &mut [Cause]) {
        let Some(root) = chain.last_mut() else { return };
        let is_stalled = root.kind == CauseKind::InconclusiveAnalysis;

        let log =
            self.measure.releases.log.iter().take_while(|(at, ..)| at.as_secs_f64() < self.time(self.during.start + 1));
        let release = |id: &ReleaseId| &self.layout.scenario.releases[usize::from(id.0)];
        let Some((since, id, _)) = log.filter(|(_, id, _)| release(id).service == root.at).last() else { return };
        let is_blamed = self.steps().iter().flat_map(|step| step.bad.keys()).any(|(cause, _)| {
            let pods = cause.version.map(|set| &self.layout.pods[usize::from(set.0)]);
            pods.is_some_and(|pods| {
                pods.service == self.layout.service(&root.at) && pods.version == release(id).version.name
            })
        }) && !release(id).version.is_bare();

        let rollouts = analyses::explain(self.layout, self.measure, *id);
        let found = rollouts.iter().find(|found| found.to >= *since).or(rollouts.last());
        root.evidence.extend(found.filter(|_| is_stalled || is_blamed).map(as_evidence));
    }

    /// Whether a decision lies in the analysed period, or at most `lead_s` seconds before it.
    fn overlaps(&self, found: &Explained, lead_s: f64) -> bool {
        found.from.as_secs_f64() <= self.time(self.during.end)
            && found.to.as_secs_f64() + lead_s >= self.time(self.during.start)
    }

    pub(super) fn decision_cause(&self, found: &Explained, at: Part) -> Cause {
        let settings = (!found.settings.is_empty()).then(|| Evidence::Seen(found.settings.clone()));
        self.finding(found.kind, at, found.claim.clone(), Vec::from_iter(settings))
    }
}

fn as_evidence(found: &Explained) -> Evidence {
    Evidence::Seen(format!("{} ({})", found.claim, found.settings))
}
