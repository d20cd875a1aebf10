//! Decides whether a setting that is not modelled, and that a change leaves alone, can hide a regression.
//!
//! For example, an unread `WEB_CONCURRENCY` matters if the CPU limit falls, but not if a disruption budget is added. Nearly
//! every real service has such a setting, and both versions have it alike. It therefore puts only those changes in doubt
//! that concern the same topic. A drill that shows a gain is no excuse, because it lacks the setting too.

use std::collections::BTreeMap;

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

/// Adds each of the `gaps` of an imported service to `review` as a doubt, or as a note if it is unrelated or `accepted`.
pub(super) fn weigh(gaps: &[String], accepted: &BTreeMap<String, String>, review: &mut Review) {
    let open = review.changes.iter().filter(|own| own.is_modelled && !own.change.raises_resources());
    let open = Vec::from_iter(open.map(|own| (&own.change.object, topics(&own.change.object, &own.change.field))));
    let mut unrelated = 0;
    for gap in gaps {
        // The message is "introduction: position: object: field = value (reason)".
        let mut parts = gap.splitn(4, ": ").skip(2);
        let (object, field) = (parts.next().unwrap_or_default(), parts.next());
        let own = field.map(|field| topics(object, field.split(" (").next().unwrap_or(field))).unwrap_or_default();
        let is_related = |(changed, change): &(&String, Vec<usize>)| {
            let is_same_topic = change.is_empty() || own.is_empty() || own.iter().any(|topic| change.contains(topic));
            is_same_topic && !are_other_workloads(changed, object)
        };
        // The old version is deployed, so the objects that it refers to exist, even if they are not in the files.
        let is_reference = ["import it if it exists", "unless it exists"].iter().any(|words| gap.contains(words));
        let counts = !is_reference && open.iter().any(is_related);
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

/// Whether a `changed` object, such as `Deployment web`, and the object of a gap are two different workloads.
fn are_other_workloads(changed: &str, of_gap: &str) -> bool {
    let is_workload =
        |own: &&str| ["Deployment ", "StatefulSet ", "DaemonSet "].iter().any(|kind| own.starts_with(kind));
    // In a gap, the name may end in its namespace.
    [changed, of_gap].iter().all(is_workload) && !of_gap.starts_with(changed)
}

/// The indices of the topics of a `field`. The names of the `object` and of a container say nothing about them.
fn topics(object: &str, field: &str) -> Vec<usize> {
    let kind = object.split(' ').next().unwrap_or_default();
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
