//! Gives each change of a review the id under which it can be accepted.
//!
//! An id is published with the results, so it depends only on what the output shows. Two edits of a hidden value then
//! look the same if they have the same class. To keep an acceptance from covering later edits too, such an edit gets the
//! first id of a series that the old version has not yet used.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use import::changes::Change;
use sim_core::rng::hash_name;

use super::results::ReviewedChange;

/// Sets the id of each of `changes`, and its reason if it is `accepted`. The old version accepts the `spent` ids.
pub(super) fn assign(
    changes: &mut [ReviewedChange],
    target: &str,
    accepted: &BTreeMap<String, String>,
    spent: &BTreeSet<String>,
) {
    let mut next_numbers = BTreeMap::new();
    for reviewed in changes {
        let Change { object, field, action, before, after, checksum, public_checksum, public_values, position, .. } =
            &reviewed.change;
        let text = format!("{target} {object} {field} {action:?} {before:?} {after:?}");

        if checksum.is_some() {
            let file = Path::new(&position.file).file_name().filter(|_| object.is_empty());
            let file = file.unwrap_or_default().display();
            let series = format!("{text} {public_values:?} {public_checksum} {file} {:?}", reviewed.class);
            let numbers = next_numbers.entry(series.clone()).or_insert(1_u32..);
            let mut ids = numbers.map(|number| id(&format!("{series} #{number}")));
            reviewed.id = ids.find(|id| !spent.contains(id)).expect("finitely many ids are spent");
        } else {
            reviewed.id = id(&text);
        }

        // Up to 0.4.0, the id included the checksum. Such an id still matches, but is never shown.
        let earlier = checksum.and_then(|checksum| accepted.get(&id(&format!("{text} {checksum}"))));
        reviewed.accepted = accepted.get(&reviewed.id).or(earlier).cloned();
    }
}

fn id(text: &str) -> String {
    format!("change-{:08x}", hash_name(text) as u32)
}
