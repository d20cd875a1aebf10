//! Finds the gaps of a scenario that one replication exposed.

use std::collections::{BTreeMap, BTreeSet};

use language::inputs::Inputs;
use language::layout::{Layout, each_call};
use language::schema::{Allowance, Exposure, PodCondition, PodOwner, split_reference};
use language::text::{Code, Problem, key};
use language::validate::{self, KnownGap};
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
    fn new(kind: ConditionKind, problem: Problem) -> ExposedGap {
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
        let is_allowed = inputs.allowances().contains(&Allowance::NoEffect(subject.clone()));
        found.push(ExposedGap { subject, is_allowed, ..ExposedGap::new(ConditionKind::NoEffect, problem) });
    }
    found.extend(scenario.min_resilience_score.map(|_| unscored()));
    let cluster = &replication.measure.cluster;
    // A drain that a budget blocks is reported as such, and more time would not end it.
    if cluster.nodes_to_replace > 0 && !cluster.refusals.iter().any(|own| own.is_open(replication.end)) {
        let message = format!("the run ends with {} of the nodes still to be replaced", cluster.nodes_to_replace);
        let problem = Problem::new(Code::Unmeasured, "duration", message).help("lengthen the run, or raise `surge`");
        found.push(ExposedGap::new(ConditionKind::Gap, problem));
    }
    found.extend(unobserved_losses(layout, inputs, replication));
    let gaps = validate::gaps(scenario, inputs).into_iter();
    let gaps = gaps.filter(|gap| gap.is_scheduled || occurred(layout, replication, gap));
    found.extend(
        gaps.map(|gap| ExposedGap { service: gap.service, ..ExposedGap::new(ConditionKind::Gap, gap.problem) }),
    );
    found
}

/// Finds the services of a live cluster that nothing calls, and that end the run without a ready pod or, for a
/// StatefulSet, without a majority. The real system may well need them.
fn unobserved_losses(layout: &Layout<'_>, inputs: &Inputs, replication: &Replication) -> Vec<ExposedGap> {
    let (scenario, extensions) = (layout.scenario, &inputs.extensions);
    let mut unready: BTreeMap<usize, usize> = BTreeMap::new();
    for (set, _) in &replication.measure.cluster.unready {
        *unready.entry(layout.pods[usize::from(set.0)].service.0.into()).or_default() += 1;
    }
    let mut called = BTreeSet::new();
    if !unready.is_empty() {
        each_call(scenario, &mut |_, to, _| _ = called.insert(split_reference(to).0.to_owned()));
    }
    let loss = |(index, unready): (usize, usize)| {
        let (name, service) = scenario.services.get_index(index)?;
        let pods = extensions.running(name);
        let before = pods.iter().filter(|pod| pod.condition == PodCondition::Ready).count();
        let after = pods.len().saturating_sub(unready);
        let needed = if service.stateful.is_some() { pods.len() / 2 + 1 } else { 1 };
        (after < needed && before >= needed && !called.contains(name) && extensions.owner(name) != PodOwner::Nobody)
            .then(|| {
                let message = format!(
                    "{name} ends the run with {after} of its {} pods ready, and no call shows what that breaks",
                    pods.len()
                );
                let problem = Problem::new(Code::Unmeasured, format!("services.{}", key(name)), message)
                    .help("add the calls to it, or remove its `running` if nothing needs it");
                ExposedGap { service: Some(name.clone()), ..ExposedGap::new(ConditionKind::Gap, problem) }
            })
    };
    unready.into_iter().filter_map(loss).collect()
}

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
