//! Finds the values that differ each time a chart is rendered, such as those of `randAlphaNum`.

use std::collections::BTreeMap;

use super::object_diff::{Documents, identity};
use super::yaml_field_diff::{self, Difference};
use crate::kubernetes::base64;
use crate::layout::Snapshot;

impl Snapshot {
    /// Whether Helm has rendered a part of this version.
    pub fn has_chart(&self) -> bool {
        self.imported.inputs.has_chart
    }

    /// Records the values that differ in `again`, which is a second rendering of the same files. Returns whether there
    /// are any.
    pub fn find_generated_values(&mut self, again: &Snapshot) -> bool {
        let [first, second] = [&*self, again].map(|snapshot| Documents::from_files(&snapshot.files));
        let mut generated = BTreeMap::new();
        for ((_, first), (_, second)) in first.0.iter().zip(&second.0) {
            for difference in yaml_field_diff::differences(Some(first), Some(second)) {
                let is_encoded = identity(first)[0] == "Secret" && difference.field().starts_with("data");
                let [text, other] = [difference.old, difference.new].map(|node| {
                    let text = node?.peek()?;
                    Some(base64(text).filter(|_| is_encoded).unwrap_or_else(|| text.to_owned()))
                });
                if let (Some(node), Some(text), Some(other)) = (difference.old, text, other) {
                    generated.insert(node.location.clone(), shape(&text, &other));
                }
            }
        }
        self.generated = generated;
        !self.generated.is_empty()
    }
}

/// Whether both versions generate the value in `difference`, and it has the same shape in both.
pub(super) fn is_regenerated([base, head]: [&Snapshot; 2], difference: &Difference<'_>) -> bool {
    let Some((old, new)) = difference.old.zip(difference.new) else { return false };
    base.generated.get(&old.location).is_some_and(|words| head.generated.get(&new.location) == Some(words))
}

/// What two renderings of a value have in common: the words and their separators, with `*` for each generated letter.
fn shape(first: &str, second: &str) -> Vec<String> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"+/=-_".contains(letter);
    let pairs = first.split_inclusive(is_separator).zip(second.split_inclusive(is_separator));
    let masked = |word: &str| word.replace(|letter: char| !is_separator(letter), "*");
    pairs.map(|(first, second)| if first == second { first.to_owned() } else { masked(first) }).collect()
}
