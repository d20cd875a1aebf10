//! An index of the rules that can produce series matching a selector.
//!
//! It avoids scanning every rule for a metric. Rule generators often emit one rule per service, all recording the same
//! metric with a different label value.

use std::collections::BTreeMap;

use super::Rule;
use crate::matcher::Comparison;
use crate::promql::Selector;

/// The rules that write one metric, each with associated data of type `T`.
pub(super) struct Writers<'a, T> {
    rules: Vec<(&'a Rule, T)>,
    /// An index for each label that a selector has matched on, built on demand.
    by_label: BTreeMap<String, ByValue>,
}

/// An index of rules for one label: `fixed` groups the rules that always write the same value, and `any` lists the
/// rest.
#[derive(Default)]
struct ByValue {
    fixed: BTreeMap<String, Vec<usize>>,
    any: Vec<usize>,
}

impl<T> Default for Writers<'_, T> {
    fn default() -> Self {
        Writers { rules: Vec::new(), by_label: BTreeMap::new() }
    }
}

impl<'a, T: Copy> Writers<'a, T> {
    pub(super) fn push(&mut self, rule: &'a Rule, more: T) {
        self.rules.push((rule, more));
    }

    /// Returns the rules that may write series matching `selector`, in order. If the index rules them all out, falls
    /// back to the first rule, whose query can then be used to explain why nothing matches.
    pub(super) fn for_selector(&mut self, selector: &Selector) -> Vec<(&'a Rule, T)> {
        let mut fewest: Option<Vec<usize>> = None;
        for matcher in
            selector.labels().filter(|matcher| matcher.comparison == Comparison::Equal && self.rules.len() > 1)
        {
            let by_value = self.by_label.entry(matcher.label.clone());
            let ByValue { fixed, any } = by_value.or_insert_with(|| index(&self.rules, &matcher.label));
            let fixed = fixed.get(&matcher.value).map_or(&[][..], Vec::as_slice);
            if fixed.len() + any.len() < fewest.as_ref().map_or(self.rules.len(), Vec::len) {
                fewest = Some([fixed, any].concat());
            }
        }
        let mut indices = fewest.unwrap_or_else(|| (0..self.rules.len()).collect());
        indices.sort_unstable();
        indices.extend(indices.is_empty().then_some(0));
        let rules = indices.into_iter().filter_map(|index| self.rules.get(index).copied());
        rules.filter(|(rule, _)| rule.may_write(selector)).collect()
    }
}

fn index<T>(rules: &[(&Rule, T)], label: &str) -> ByValue {
    let mut by_value = ByValue::default();
    for (index, (rule, _)) in rules.iter().enumerate() {
        let own = rule.fixed_labels().find(|(name, _)| *name == label).map(|(_, value)| value.to_owned());
        match own.or_else(|| rule.query.only_value(label).filter(|_| rule.label(label).is_none())) {
            Some(value) => by_value.fixed.entry(value).or_default().push(index),
            None => by_value.any.push(index),
        }
    }
    by_value
}
