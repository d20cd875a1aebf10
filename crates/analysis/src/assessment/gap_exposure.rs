//! Finds the gaps of a scenario that one replication exposed.

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Allowance, Exposure};
use gameday_loader::text::{Code, Problem};
use gameday_loader::validate::{self, KnownGap};
use models::cluster::ReplicaSetId;
use models::self_healing::Affected;
use serde::{Deserialize, Serialize};
use sim_core::condition::ConditionKind;

use crate::metrics::Replication;

/// Something that the scenario does not model, and that can have changed the result of a replication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ExposedGap {
    pub(super) kind: ConditionKind,
    /// The path of the setting, or the name of the fault.
    pub(super) subject: String,
    pub(super) service: Option<String>,
    pub(super) message: String,
    pub(super) help: String,
    pub(super) is_allowed: bool,
}

impl ExposedGap {
    pub(super) fn new(kind: ConditionKind, problem: Problem) -> ExposedGap {
        let Problem { path, message, help, .. } = problem;
        ExposedGap { kind, subject: path, service: None, message, help: help.unwrap_or_default(), is_allowed: false }
    }
}

pub(super) fn exposed(layout: &Layout<'_>, inputs: &Inputs, replication: &Replication) -> Vec<ExposedGap> {
    let scenario = layout.scenario;
    let mismatch = validate::failed_calibration(scenario).filter(|_| scenario.contradicts_recording());
    let mut found = Vec::from_iter(mismatch.map(|problem| ExposedGap::new(ConditionKind::Calibration, problem)));
    for (index, problem) in validate::fault_gaps(scenario, inputs) {
        let subject = layout.faults[index].clone();
        let is_allowed = layout.scenario.allow.contains(&Allowance::NoEffect(subject.clone()));
        found.push(ExposedGap { subject, is_allowed, ..ExposedGap::new(ConditionKind::NoEffect, problem) });
    }
    for (workload, problem) in validate::late_peaks(scenario, inputs) {
        let subject = workload.clone();
        let is_allowed = scenario.allow.contains(&Allowance::NoEffect(subject.clone()));
        found.push(ExposedGap { subject, is_allowed, ..ExposedGap::new(ConditionKind::NoEffect, problem) });
    }
    found.extend(scenario.min_resilience_score.map(|_| unscored()));
    let cluster = &replication.measure.cluster;
    // A drain that a budget blocks is reported as such, and more time would not end it.
    if cluster.nodes_to_replace > 0 && !cluster.refusals.iter().any(|own| own.is_open(replication.end)) {
        let message = format!("the run ends with {} of the nodes still to be replaced", cluster.nodes_to_replace);
        let problem = Problem::new(Code::Unmeasured, TOO_SHORT, message).help("raise `duration`, or raise `surge`");
        found.push(ExposedGap::new(ConditionKind::Gap, problem));
    }
    if cluster.pods_to_evict > 0 {
        let message = format!("the run ends before a taint evicts {} of the pods", cluster.pods_to_evict);
        let help = "lengthen the run until those pods have stopped, or until the taint is removed";
        found.push(ExposedGap::new(ConditionKind::Gap, Problem::new(Code::Unmeasured, TOO_SHORT, message).help(help)));
    }
    if cluster.pods_to_stop > 0 {
        let message = format!("the run ends before {} of the evicted or deleted pods stop", cluster.pods_to_stop);
        let help = "lengthen the run until those pods have stopped and been replaced";
        found.push(ExposedGap::new(ConditionKind::Gap, Problem::new(Code::Unmeasured, TOO_SHORT, message).help(help)));
    }
    found.extend(super::late_faults::find(layout, replication));
    found.extend(super::cluster_losses::find(layout, replication));
    found.extend(super::idealised_recoveries::find(layout, replication));
    found.extend(super::quota_admission::find(layout, replication));
    let gaps = validate::gaps(scenario).into_iter();
    let gaps = gaps.filter(|gap| gap.is_scheduled || occurred(layout, replication, gap));
    found.extend(
        gaps.map(|gap| ExposedGap { service: gap.service, ..ExposedGap::new(ConditionKind::Gap, gap.problem) }),
    );
    found
}

/// The subject of a gap that a longer run would close.
pub(super) const TOO_SHORT: &str = "duration";

/// The subject of the gap that stands until the scorecard has checked the scenario's minimum score.
pub const UNSCORED: &str = "min_resilience_score";

fn unscored() -> ExposedGap {
    let problem = Problem::new(Code::Unmeasured, UNSCORED, "`min_resilience_score` was not checked");
    ExposedGap::new(ConditionKind::Gap, problem.help("use `gameday run` or `gameday compare` for that"))
}

/// Whether the system itself caused an event that exposes `gap`, such as a restart or a scale-out.
fn occurred(layout: &Layout<'_>, replication: &Replication, gap: &KnownGap) -> bool {
    let cluster = &replication.measure.cluster;
    let service = gap.service.as_deref().map(|name| layout.service(name));
    let is_own = |set: ReplicaSetId| service.is_none_or(|service| layout.pods[usize::from(set.0)].service == service);
    gap.exposed_by.iter().any(|event| match event {
        Exposure::Fault => cluster
            .recoveries
            .0
            .iter()
            .any(|(_, (recovery, _))| matches!(recovery.incident.affected, Affected::Pod(set, _) if is_own(set))),
        Exposure::Scaling => cluster.scalings.0.iter().any(|(_, scaling)| is_own(scaling.replica_set)),
        _ => false,
    })
}
