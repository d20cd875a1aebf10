//! Finds the stages of scripted faults that had a victim in no replication, and so were never tested.

use std::collections::BTreeSet;

use gameday_loader::layout::Layout;
use gameday_loader::schema::Allowance;
use gameday_loader::text::{Code, Problem};
use serde::{Deserialize, Serialize};
use sim_core::condition::ConditionKind;
use sim_core::{SimDuration, Time};

use super::evidence::Evidence;
use super::gap_exposure::ExposedGap;
use crate::metrics::Replication;

/// A call that asked for victims in consecutive evaluations of a script.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StageRecord {
    fault: String,
    start: SimDuration,
    /// The line and the column of the call, and its number among those of one evaluation.
    call: [u32; 3],
    has_victims: bool,
    is_allowed: bool,
}

impl StageRecord {
    /// What identifies the stage in every replication.
    fn key(&self) -> (&str, SimDuration, [u32; 3]) {
        (&self.fault, self.start, self.call)
    }

    fn gap(&self) -> ExposedGap {
        let StageRecord { fault, start, call: [line, ..], .. } = self;
        let message = format!("the fault {fault} lacked a victim at {start}, in line {line} of its code");
        let help = "choose victims that exist at that time. Only if the stage is optional, skip it when there are none";
        let problem = Problem::new(Code::Unmeasured, fault.as_str(), message).help(help);
        ExposedGap { is_allowed: self.is_allowed, ..ExposedGap::new(ConditionKind::NoEffect, problem) }
    }
}

pub(super) fn record(layout: &Layout<'_>, replication: &Replication) -> Vec<StageRecord> {
    let mut records = Vec::new();
    for (id, stage) in &replication.measure.chaos.stages {
        let fault = layout.faults[usize::from(id.0)].clone();
        let is_allowed = layout.scenario.allow.contains(&Allowance::NoEffect(fault.clone()));
        let start = stage.start.since(Time::ZERO);
        records.push(StageRecord { fault, start, call: stage.call, has_victims: stage.has_victims, is_allowed });
    }
    records
}

/// One gap for each fault with an untested stage.
pub(super) fn gaps(replications: &[&Evidence]) -> Vec<ExposedGap> {
    let stages = replications.iter().flat_map(|evidence| &evidence.stages);
    let tested = BTreeSet::from_iter(stages.clone().filter(|stage| stage.has_victims).map(StageRecord::key));

    let mut gaps: Vec<ExposedGap> = Vec::new();
    for stage in stages {
        if !tested.contains(&stage.key()) && gaps.iter().all(|gap| gap.subject != stage.fault) {
            gaps.push(stage.gap());
        }
    }
    gaps
}
