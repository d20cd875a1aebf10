//! Decides whether a setting that is not modelled, and that a change leaves alone, can hide a regression.
//!
//! For example, an unread `WEB_CONCURRENCY` matters if the CPU limit falls, but not if a disruption budget is added. Nearly
//! every real service has such a setting, and both versions have it alike. It therefore puts only those changes in doubt
//! that concern the same topic. A drill that shows a gain is no excuse, because it lacks the setting too.

use std::collections::BTreeMap;

use gameday_spec::schema::Scenario;
use gameday_spec::validate;
use import::Omission;
use import::changes::Change;
use sim_core::rng::hash_name;

use super::results::Review;

/// The words that mark a change or a setting as part of each topic: capacity, memory, the start and stop of pods,
/// placement, and calls.
const TOPICS: [&str; 5] = [
    "replica scale cpu resources worker thread concurren process pool queue connect limit max_ volume",
    "memory resources heap xmx worker process buffer",
    "lifecycle grace shutdown terminat drain deregist stop signal start strategy rollout minready probe health budget \
     volume timeout",
    "affinity zone topology toleration node priority schedul volume",
    "dns timeout retr keepalive connect upstream probe health proxy ingress route virtualservice destinationrule",
];
const WORKLOADS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];

/// The `omissions` that an imported `scenario` lists under `not_modelled`, by the message of their gap.
pub(super) fn omissions_by_message<'a>(
    scenario: &Scenario,
    omissions: &'a [Omission],
) -> BTreeMap<String, &'a Omission> {
    let by_entry = BTreeMap::from_iter(omissions.iter().map(|omission| (omission.to_string(), omission)));

    let mut by_message = BTreeMap::new();
    // The gaps of a scenario start with its own entries, in their order.
    for (entry, gap) in scenario.not_modelled.iter().zip(validate::gaps(scenario)) {
        if let Some(omission) = by_entry.get(&entry.0.what) {
            by_message.insert(gap.problem.message, *omission);
        }
    }
    by_message
}

/// Adds each of the `gaps` of an imported service to `review` as a doubt, or as a note if it is unrelated or `accepted`.
///
/// A gap that is not among the `omissions`, such as an unreadable file, is related to every change.
pub(super) fn weigh(
    gaps: &[String],
    omissions: &BTreeMap<String, &Omission>,
    accepted: &BTreeMap<String, String>,
    review: &mut Review,
) {
    let modelled = review.changes.iter().filter(|reviewed| reviewed.is_modelled).map(|reviewed| &reviewed.change);
    let changes = Vec::from_iter(modelled.filter(|change| !change.raises_resources()));

    let mut unrelated = 0;
    for gap in gaps {
        let omission = omissions.get(gap);
        let counts = changes.iter().any(|change| omission.is_none_or(|omission| is_related(omission, change)));
        let id = id(gap);
        match accepted.get(&id) {
            _ if !counts => unrelated += 1,
            Some(reason) => review.notes.push(format!("{id} is accepted ({reason}): {gap}.")),
            None => review.doubts.push(format!(
                "In the new version, {gap}. To rule it out, give {id} a reason under `accepted` in gameday.ron."
            )),
        }
    }
    let note =
        format!("Unchanged settings that are not modelled, and concern other topics than the change: {unrelated}.");
    review.notes.extend((unrelated > 0).then(|| format!("{note} `gameday audit` lists them.")));
}

/// Whether the setting that `omission` leaves out can alter the effect of `change`.
fn is_related(omission: &Omission, change: &Change) -> bool {
    // The old version is deployed, so the objects that it refers to exist, even if they are not in the files.
    if omission.names_missing_object() {
        return false;
    }

    let (kind, name) = change.object.split_once(' ').unwrap_or((&change.object, ""));
    let are_workloads = WORKLOADS.contains(&kind) && WORKLOADS.contains(&omission.kind.as_str());
    // The name of an omission may end in its namespace.
    let is_same_object = omission.kind == kind && omission.name.starts_with(name);
    if are_workloads && !is_same_object {
        return false;
    }
    if omission.field.is_empty() {
        return true;
    }

    let setting = format!("{} {}", omission.field, omission.value.as_deref().unwrap_or_default());
    let of_setting = topics(&omission.kind, &setting);
    let of_change = topics(kind, &change.field);
    of_setting.is_empty() || of_change.is_empty() || of_setting.iter().any(|topic| of_change.contains(topic))
}

/// The indices of the topics of a `field` in an object of this `kind`. A container's name says nothing about them.
fn topics(kind: &str, field: &str) -> Vec<usize> {
    let field =
        field.split_once("ontainers[").and_then(|(_, rest)| rest.split_once(']')).map_or(field, |(_, rest)| rest);
    let text = format!("{kind} {field}").to_lowercase();
    (0..TOPICS.len()).filter(|at| TOPICS[*at].split(' ').any(|word| text.contains(word))).collect()
}

/// The id with which a `gap` can be accepted. It stays the same if the setting moves to another line.
fn id(gap: &str) -> String {
    let without_line = |part: &&str| part.parse::<u32>().is_err();
    format!("gap-{:08x}", hash_name(&String::from_iter(gap.split(':').filter(without_line))) as u32)
}
