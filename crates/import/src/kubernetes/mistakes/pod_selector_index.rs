//! Finds the pod selectors that can match a pod, without trying every rule for every call.

use std::collections::BTreeMap;

use crate::system::{Operator, Requirement};

/// Items with label selectors, each indexed by the rarest label that its selector requires.
#[derive(Debug, Default)]
pub(super) struct PeerIndex<T> {
    by_label: BTreeMap<String, BTreeMap<String, Vec<T>>>,
    /// The items whose selectors require no particular value.
    others: Vec<T>,
}

impl<T: Copy> PeerIndex<T> {
    pub(super) fn new(items: &[(T, &[Requirement])]) -> PeerIndex<T> {
        let mut counts: BTreeMap<&Requirement, usize> = BTreeMap::new();
        items
            .iter()
            .flat_map(|(_, selector)| *selector)
            .for_each(|requirement| *counts.entry(requirement).or_default() += 1);
        let mut index = PeerIndex { by_label: BTreeMap::new(), others: Vec::new() };
        for (item, selector) in items {
            match selector
                .iter()
                .filter(|requirement| requirement.operator == Operator::In)
                .min_by_key(|requirement| counts[requirement])
            {
                Some(Requirement { key, values, .. }) => {
                    let by_value = index.by_label.entry(key.clone()).or_default();
                    values.iter().for_each(|value| by_value.entry(value.clone()).or_default().push(*item));
                }
                None => index.others.push(*item),
            }
        }
        index
    }

    /// Returns the items whose selectors may match `labels`. The caller must still check each selector, because there
    /// can be false positives.
    pub(super) fn candidates(&self, labels: &BTreeMap<String, String>) -> impl Iterator<Item = &T> {
        labels.iter().filter_map(|(key, value)| self.by_label.get(key)?.get(value)).flatten().chain(&self.others)
    }
}
