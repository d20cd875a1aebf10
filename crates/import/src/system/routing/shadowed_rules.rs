//! Detects routing rules that an earlier rule shadows, without comparing every pair of rules in the table.

use std::collections::{BTreeMap, BTreeSet};

use super::{PathMatch, RequestMatch};

/// An index of the match conditions of routing rules. The outer key is a match's first host, method or scheme
/// condition, or "" if it has none. The inner key is its path.
#[derive(Default)]
pub(super) struct MatchIndex {
    by_scope: BTreeMap<String, BTreeMap<String, Vec<RequestMatch>>>,
    path_lengths: BTreeSet<usize>,
}

impl MatchIndex {
    pub(super) fn insert(&mut self, condition: &RequestMatch) {
        if !condition.needs_header {
            let by_path = self.by_scope.entry(condition.scope.first().cloned().unwrap_or_default()).or_default();
            by_path.entry(path(condition).to_owned()).or_default().push(condition.clone());
            self.path_lengths.insert(path(condition).len());
        }
    }

    /// Whether any indexed match [covers](RequestMatch::covers) `condition`, and so shadows it.
    pub(super) fn covers(&self, condition: &RequestMatch) -> bool {
        let path = path(condition);
        let prefixes = || self.path_lengths.range(..=path.len()).filter_map(|length| path.get(..*length));
        let scopes = condition.scope.iter().map(String::as_str).chain([""]);
        let tables = scopes.filter_map(|scope| self.by_scope.get(scope));
        let candidates = tables.flat_map(|by_path| prefixes().filter_map(|prefix| by_path.get(prefix)));
        candidates.flatten().any(|other| other.covers(condition))
    }
}

fn path(condition: &RequestMatch) -> &str {
    match &condition.path {
        PathMatch::Any => "",
        PathMatch::Prefix(path) | PathMatch::Exact(path) | PathMatch::Regex(path) => path,
    }
}
