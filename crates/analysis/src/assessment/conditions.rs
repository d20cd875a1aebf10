//! Judges the conditions that a pass needs besides the checks.
//!
//! Harm that was observed fails a run, in whichever replication it occurred. Evidence that is missing makes the run
//! inconclusive, and the condition names what would supply it.

use indexmap::IndexMap;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::Verdict;
use sim_core::stats::mean;

use super::evidence::{Evidence, IncidentRecord, whole_seconds};
use super::incident_endings::Ending;
use super::pile_up::CERTAIN;

/// A condition, with what a search needs to move towards a pass.
pub(super) struct AssessedCondition {
    pub(super) condition: Condition,
    /// The relative headroom. It is negative for a condition that does not pass.
    pub(super) margin: f64,
    /// Whether more replications would not make the condition pass.
    pub(super) is_certain: bool,
}

impl From<Condition> for AssessedCondition {
    fn from(condition: Condition) -> AssessedCondition {
        AssessedCondition { condition, margin: -1.0, is_certain: true }
    }
}

/// The conditions of a run, worst first.
pub(super) fn assess(replications: &[&Evidence]) -> Vec<AssessedCondition> {
    if let Some(reason) = replications.iter().find_map(|evidence| evidence.incomplete.clone()) {
        return vec![
            Condition::new(ConditionKind::Incomplete, "", Verdict::Inconclusive, reason, String::new()).into(),
        ];
    }
    let mut found = Vec::from_iter(abort(replications));
    found.extend(incidents(replications));
    let has_outage = found.iter().any(|condition| condition.harm == Some(Harm::Requests));
    found.extend(steady_states(replications));
    found.extend(missed(replications));
    found.extend(gaps(replications, &found));
    let mut found: Vec<AssessedCondition> = found.into_iter().map(AssessedCondition::from).collect();
    found.extend(overload(replications).filter(|_| !has_outage));
    found.order_by_key(|own| (own.condition.verdict == Verdict::Pass, own.condition.verdict != Verdict::Fail));
    found
}

/// The clause ", in 2 of 5 replications". Empty for a single replication.
pub(super) fn in_replications(count: usize, all: usize) -> String {
    if all > 1 { format!(", in {count} of {all} replications") } else { String::new() }
}

/// Creates a condition with `verdict`, or a passing one if the scenario allows what `message` describes.
fn unless_allowed(is_allowed: bool, mut condition: Condition) -> Condition {
    if is_allowed {
        condition.verdict = Verdict::Pass;
        condition.message += " (allowed)";
        condition.help.clear();
    }
    condition
}

fn incidents(replications: &[&Evidence]) -> Vec<Condition> {
    // For each kind of harm and subject: the worst incident, and the indices of the replications that have one.
    let mut open: IndexMap<(Harm, &str), (&IncidentRecord, Vec<usize>)> = IndexMap::new();
    for (index, evidence) in replications.iter().enumerate() {
        for incident in evidence.incidents.iter().filter(|incident| incident.ending >= Ending::TooRecent) {
            let (worst, indices) = open.entry((incident.harm, &incident.subject)).or_insert((incident, Vec::new()));
            if (!incident.is_allowed, incident.ending) > (!worst.is_allowed, worst.ending) {
                *worst = incident;
            }
            indices.extend((indices.last() != Some(&index)).then_some(index));
        }
    }
    open.into_values().map(|(worst, indices)| incident(worst, indices.len(), replications.len())).collect()
}

fn incident(incident: &IncidentRecord, count: usize, replications: usize) -> Condition {
    let IncidentRecord { harm, subject, from_s, .. } = incident;
    let what = format!("{} of {subject}", harm.label());
    let since = from_s.map_or("the start".to_owned(), |from_s| whole_seconds(from_s).to_string());
    let named = if incident.is_nameable { format!("{subject}.{}", harm.id()) } else { harm.id().to_owned() };
    let accept = format!("if that is intended, add `allow: [Harm({named:?})]`");
    let (verdict, message, help) = match incident.ending {
        _ if harm.is_permanent() => (Verdict::Fail, format!("{what}: this harm cannot be undone"), accept),
        Ending::Lasting => (Verdict::Fail, format!("{what}: not recovered since {since}"), accept),
        _ => (
            Verdict::Inconclusive,
            format!("{what}: the run ends too soon to show a recovery from the incident at {since}"),
            "lengthen the run".to_owned(),
        ),
    };
    let message = message + &in_replications(count, replications);
    let mut condition = Condition::new(ConditionKind::Unrecovered, subject, verdict, message, help);
    condition.harm = Some(*harm);
    unless_allowed(incident.is_allowed, condition)
}

fn overload(replications: &[&Evidence]) -> Option<AssessedCondition> {
    let samples = || replications.iter().filter_map(|evidence| evidence.pile_up);
    let excess = mean(samples().map(|own| own.excess));
    let noise = mean(samples().map(|own| own.noise));
    if !(samples().any(|own| own.is_plausible) && excess > noise) {
        return None;
    }
    let is_certain = excess > CERTAIN * noise;
    let (verdict, help) = match is_certain {
        true => (Verdict::Fail, "add capacity or, if that is intended, `allow: [Harm(\"requests\")]`"),
        false => (Verdict::Inconclusive, "use a longer run or more replications"),
    };
    let message = format!("requests pile up, so a longer run would fail: {excess:.0} more than usual wait at the end");
    let mut condition = Condition::new(ConditionKind::Overload, "", verdict, message, help.to_owned());
    condition.harm = Some(Harm::Requests);
    Some(AssessedCondition { condition, margin: 1.0 - excess / noise, is_certain })
}

fn steady_states(replications: &[&Evidence]) -> Vec<Condition> {
    let condition = |(index, first): (usize, &super::evidence::SteadyStateRecord)| {
        let name = &first.name;
        let violations: Vec<_> = replications.iter().filter_map(|own| own.steady_states.get(index)?.violated).collect();
        let Some((at, duration)) = violations.first() else {
            let message = format!("the steady state {name} held");
            return Condition::new(ConditionKind::SteadyState, name, Verdict::Pass, message, String::new());
        };
        let message = format!(
            "the steady state {name} was violated for {}, first at {at}{}",
            whole_seconds(duration.as_secs_f64().ceil()),
            in_replications(violations.len(), replications.len())
        );
        let help = format!("if that is intended, add `allow: [SteadyState({name:?})]`");
        unless_allowed(first.is_allowed, Condition::new(ConditionKind::SteadyState, name, Verdict::Fail, message, help))
    };
    replications[0].steady_states.iter().enumerate().map(condition).collect()
}

fn abort(replications: &[&Evidence]) -> Option<Condition> {
    let aborts: Vec<_> = replications.iter().filter_map(|evidence| evidence.abort.as_ref()).collect();
    let first = aborts.first()?;
    let message = format!(
        "the guard aborted the experiment at {}, because the steady state {} was violated{}",
        first.at,
        first.steady_state,
        in_replications(aborts.len(), replications.len())
    );
    let help = "if that is intended, add `allow: [Abort]`".to_owned();
    let condition = Condition::new(ConditionKind::Abort, &first.steady_state, Verdict::Fail, message, help);
    Some(unless_allowed(first.is_allowed, condition))
}

/// The faults and operator actions that had no effect in any replication.
fn missed(replications: &[&Evidence]) -> Vec<Condition> {
    let mut counts: IndexMap<(&str, &str), usize> = IndexMap::new();
    for missed in replications.iter().flat_map(|evidence| &evidence.missed) {
        *counts.entry((&missed.kind, &missed.name)).or_default() += 1;
    }
    let always = replications[0].missed.iter().filter(|own| counts[&(&*own.kind, &*own.name)] == replications.len());
    let conditions = always.map(|missed| {
        let message = format!("the {} {} hit nothing: {}", missed.kind, missed.name, missed.reason.explanation());
        let help = missed.reason.remedy().to_owned();
        let condition = Condition::new(ConditionKind::NoEffect, &missed.name, Verdict::Inconclusive, message, help);
        unless_allowed(missed.is_allowed, condition)
    });
    conditions.collect()
}

/// The gaps that any replication exposed. A fault that is `known` to have hit nothing is not listed again.
fn gaps(replications: &[&Evidence], known: &[Condition]) -> Vec<Condition> {
    let mut found = IndexMap::new();
    for gap in replications.iter().flat_map(|evidence| &evidence.gaps) {
        found.entry((gap.kind, &gap.subject)).or_insert(gap);
    }
    known.iter().for_each(|condition| _ = found.shift_remove(&(condition.kind, &condition.subject)));
    let conditions = found.into_values().map(|gap| {
        let (message, help) = (gap.message.clone(), gap.help.clone());
        let mut condition = Condition::new(gap.kind, &gap.subject, Verdict::Inconclusive, message, help);
        condition.service.clone_from(&gap.service);
        unless_allowed(gap.is_allowed, condition)
    });
    conditions.collect()
}
