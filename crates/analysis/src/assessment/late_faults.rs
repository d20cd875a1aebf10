//! Detects faults whose harm lies after the end of the run.
//!
//! For example, the only pod of a service crashes one second before the end, and needs a minute to start. The few
//! requests that fail until then are no incident, and meet any SLO.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::cluster::RecoveryEnd;
use gameday_loader::layout::Layout;
use gameday_loader::text::{Code, Problem};
use models::chaos::FaultId;
use models::self_healing::Affected;
use sim_core::Time;
use sim_core::condition::ConditionKind;

use super::gap_exposure::{ExposedGap, TOO_SHORT};
use super::incident_endings::grace_s;
use crate::incidents::detect_incidents;
use crate::metrics::Replication;

/// A fault shows its first harm within this fraction of the time that a system gets to recover.
const ONSET: f64 = 1.0 / 3.0;
/// A script escalates a fault if its strength, victims or duration reach this multiple of their earlier peak.
const ESCALATION: f64 = 2.0;

pub(super) fn find(layout: &Layout<'_>, replication: &Replication) -> Option<ExposedGap> {
    // An open incident has shown the harm, and has its own condition.
    if detect_incidents(layout, replication).iter().any(|incident| incident.to_s.is_none()) {
        return None;
    }

    let message = first_injection(layout, replication)
        .or_else(|| escalation(layout, replication))
        .or_else(|| lost_service(layout, replication))?;
    let problem = Problem::new(Code::Unmeasured, TOO_SHORT, message).help("raise `duration` by a minute or more");
    Some(ExposedGap::new(ConditionKind::Gap, problem))
}

/// Describes a fault that is first injected just before the end.
fn first_injection(layout: &Layout<'_>, replication: &Replication) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut firsts = replication.measure.chaos.injections.iter().filter(|record| seen.insert(record.fault));
    let onset_s = ONSET * grace_s(replication);

    let late = firsts.find(|record| replication.end.since(record.begun).as_secs_f64() < onset_s)?;
    Some(format!("the run ends just after the fault {} begins", layout.faults[usize::from(late.fault.0)]))
}

/// Describes a fault that its script makes much worse just before the end.
fn escalation(layout: &Layout<'_>, replication: &Replication) -> Option<String> {
    let chaos = &replication.measure.chaos;
    let onset_s = ONSET * grace_s(replication);
    let escalates = |values: &mut dyn Iterator<Item = (Time, f64)>| {
        let (mut earlier, mut late) = (None, 0.0);
        for (time, value) in values {
            let is_late = replication.end.since(time).as_secs_f64() < onset_s;
            let peak = if is_late { &mut late } else { earlier.get_or_insert(0.0) };
            *peak = value.max(*peak);
        }
        late > 0.0 && earlier.is_some_and(|peak| late >= ESCALATION * peak)
    };

    for (id, _) in (0..).map(FaultId).zip(&layout.scenario.faults).filter(|(_, fault)| fault.when.is_scripted()) {
        let records = chaos.injections.iter().filter(|record| record.fault == id);
        let mut victims = BTreeMap::new();
        for record in records.clone() {
            *victims.entry(record.begun).or_insert(0.0) += f64::from(record.victims);
        }
        let mut durations = records
            .map(|record| (record.begun, record.ended.unwrap_or(replication.end).since(record.begun).as_secs_f64()));
        let mut strengths = chaos.strengths.get(&id).into_iter().flatten().copied();

        if escalates(&mut victims.into_iter()) || escalates(&mut durations) || escalates(&mut strengths) {
            return Some(format!("the run ends just after the fault {} gets worse", layout.faults[usize::from(id.0)]));
        }
    }
    None
}

/// Describes a service that has just lost all its pods, and has never got one back.
fn lost_service(layout: &Layout<'_>, replication: &Replication) -> Option<String> {
    let mut lost = BTreeMap::<usize, u32>::new();
    let mut recovered = BTreeSet::new();
    for (_, (recovery, end)) in &replication.measure.cluster.recoveries.0 {
        let Affected::Pod(set, _) = recovery.incident.affected else { continue };
        let service = usize::from(layout.pods[usize::from(set.0)].service.0);
        match end {
            RecoveryEnd::Succeeded => _ = recovered.insert(service),
            RecoveryEnd::Unfinished => *lost.entry(service).or_default() += 1,
            RecoveryEnd::Failed => {}
        }
    }

    lost.retain(|service, _| !recovered.contains(service));
    lost.into_iter().find_map(|(index, count)| {
        let (name, service) = layout.scenario.services.get_index(index)?;
        let steps = &replication.measure.services[index].calls.steps;
        let last_success = steps.iter().rfind(|step| step.ok > 0)?.end;
        let is_recent = replication.end.since(last_success).as_secs_f64() < grace_s(replication);
        let replicas: u32 = service.all_groups().iter().map(|group| group.replicas).sum();
        (is_recent && count >= replicas).then(|| format!("the run ends before any pod of {name} is back"))
    })
}
