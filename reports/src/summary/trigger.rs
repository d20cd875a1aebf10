//! Describes the trigger of an incident, and says whether it is inferred or confirmed by counterfactual runs.

use sim_core::results::Results;
use sim_core::trigger::{Attribution, Event, Role, Status};

use super::incident::{Fact, PRECEDED_BY};
use crate::format;

/// The maximum number of candidate trigger events listed on one line.
const NAMED_MAX: usize = 4;
/// A fault that began more than this many seconds after an incident did not start it. The start is only an estimate.
const LATE_S: f64 = 30.0;

/// Describes the trigger of the incident with this index in [`Results::troubles`], in labelled sentences such as
/// "Trigger: fault Slow database (confirmed): the incident disappears without it."
///
/// Returns `None` if there is no such incident, or nothing is known about its trigger.
pub fn describe_trigger(results: &Results, index: usize) -> Option<String> {
    results.troubles.get(index)?;
    let sentences: Vec<String> =
        facts(results, index).iter().map(|(label, text)| format!("{label}: {text}.")).collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// Returns the labelled summary lines that describe what triggered the incident with this index.
pub(crate) fn facts(results: &Results, index: usize) -> Vec<Fact> {
    let Some(found) = results.triggers.iter().find(|found| found.incident == index) else {
        return Vec::from_iter(results.troubles[index].trigger.clone().map(|trigger| (PRECEDED_BY, trigger)));
    };
    let list = |label, role, describe: &dyn Fn(&Event) -> String, rest: &str| {
        let events: Vec<String> = found.with_role(role).map(describe).collect();
        (!events.is_empty()).then(|| (label, format!("{}{rest}", format::list(&events, NAMED_MAX))))
    };
    let name = |event: &Event| event.description.clone();
    let caveat = if found.status == Status::Inferred { "" } else { ", which could not be tested" };
    let began = results.troubles[index].from_s.unwrap_or(0.0);
    // The incident began at some time within its first sampling interval. One that has no start can have begun in any
    // of the first three, because so short a time before it does not count as healthy.
    let unknown = if results.troubles[index].from_s.is_some() { 0 } else { 2 };
    let times = results.series.iter().flat_map(|series| &series.groups).take(1).flat_map(|group| &group.t_s);
    let latest = times.copied().filter(|end| *end > began).nth(unknown).unwrap_or(began).max(began + LATE_S);
    let is_late = |event: &Event| event.path.starts_with("faults") && event.at_s > latest;
    let suspects = match found.with_role(Role::Suspect).all(is_late) {
        true => list("Began before", Role::Suspect, &name, ", which may have made it worse, but did not start it"),
        false => list(PRECEDED_BY, Role::Suspect, &name, caveat),
    };
    let facts = [
        conclusion(found).map(|text| ("Trigger", text)),
        suspects,
        list("Made worse by", Role::Aggravates, &with_effect, ""),
        list("Ruled out", Role::Refuted, &name, ": the incident also occurs without it"),
        list("Not tested", Role::Untested, &name, ", individually"),
    ];
    facts.into_iter().flatten().collect()
}

/// Describes the result of rerunning the scenario without each suspected trigger. Returns `None` if there are suspects
/// but the trigger is only inferred, because that case gets a separate line.
fn conclusion(found: &Attribution) -> Option<String> {
    let causes: Vec<String> = found.with_role(Role::Cause).map(|event| event.description.clone()).collect();
    let all = if causes.len() == 2 { "both" } else { "all of them" };
    let effect = match found.joint_reduction {
        Some(reduction) if reduction < 0.995 => format!("shrinks by {}", percent(reduction)),
        _ => "disappears".to_owned(),
    };
    Some(match found.status {
        Status::Inferred if found.events.is_empty() => {
            "none found among the faults, releases and changes of load".to_owned()
        }
        Status::Inferred => return None,
        Status::Confirmed => format!("{} (confirmed): the incident {effect} without it", causes.concat()),
        Status::Together => {
            format!("{} together (confirmed): removing any one prevents the incident", format::list(&causes, NAMED_MAX))
        }
        Status::Either => {
            format!("{} (confirmed): the incident {effect} only if {all} are removed", causes.join(" or "))
        }
        Status::Contributes if causes.len() == 1 => {
            format!("{} contributes (confirmed): the incident {effect} without it", causes.concat())
        }
        Status::Contributes => {
            let each: Vec<String> = found.with_role(Role::Cause).map(with_effect).collect();
            let jointly = found.joint_reduction.map(|_| format!(": the incident {effect} if {all} are removed"));
            format!("{} contribute (confirmed){}", format::list(&each, NAMED_MAX), jointly.unwrap_or_default())
        }
        Status::NoEvent if found.joint_reduction.is_none() => {
            "none (confirmed): there is no event to remove, so the cause is configuration or load".to_owned()
        }
        Status::NoEvent => "none (confirmed): the incident also occurs with all events removed, so the cause is \
                            configuration or load"
            .to_owned(),
        _ => "not confirmed: the runs without each event were inconclusive".to_owned(),
    })
}

/// Describes an event and how much the incident shrinks without it: "fault Slow database (40% smaller without it)".
fn with_effect(event: &Event) -> String {
    let effect = event.reduction.map(|reduction| format!(" ({} smaller without it)", percent(reduction)));
    format!("{}{}", event.description, effect.unwrap_or_default())
}

fn percent(fraction: f64) -> String {
    format!("{:.0}%", 100.0 * fraction)
}
