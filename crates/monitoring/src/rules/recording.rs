//! Labels the results of recording rules, and writes the results of all rules to the store.

use std::collections::BTreeMap;

use sim_core::Time;

use crate::alert_template::Template;
use crate::memo::{Memo, Positions};
use crate::promql::{EvaluationError, Item};
use crate::series::{Identity, SeriesId, Store, Symbol};

/// Turns the results of a recording rule into its series.
#[derive(Clone, Debug, Default)]
pub(super) struct Recording {
    /// The rule's name and labels, once they are interned.
    changes: Vec<(Symbol, Symbol)>,
    /// Caches the output labels for each series that the query returns.
    labelled: Memo<Identity, Identity>,
    distinct: Positions<Identity>,
}

impl Recording {
    /// Applies the recording rule's `name` and `labels` to its `results`.
    pub(super) fn recorded(
        &mut self,
        (name, labels): (&str, &[(String, Template)]),
        mut results: Vec<Item>,
        store: &mut Store,
    ) -> Result<Vec<Item>, EvaluationError> {
        let symbols = &mut store.symbols;
        if self.changes.is_empty() {
            self.changes.push((Symbol::NAME, symbols.intern(name)));
            for (label, value) in labels {
                self.changes.push((symbols.intern(label), symbols.intern(&value.expand(&BTreeMap::new(), 0.0))));
            }
        }
        self.distinct.clear();
        for Item { identity, .. } in &mut results {
            *identity = *self.labelled.get_or(*identity, || symbols.with(*identity, &self.changes));
            if !self.distinct.insert(*identity, 0) {
                return Err(EvaluationError::DuplicateRecordedSeries);
            }
        }
        Ok(results)
    }
}

/// The series that a rule writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Writer {
    series: Memo<Identity, SeriesId>,
    /// The series that the rule wrote in its previous evaluation.
    written: Vec<SeriesId>,
}

impl Writer {
    /// Appends the rule's results, and marks the series that it no longer returns as stale.
    pub(super) fn write(&mut self, items: &[Item], store: &mut Store, at: Time) {
        let before = self.written.len();
        for &Item { identity, value } in items {
            let series = *self.series.get_or(identity, || store.find(identity));
            store.append(series, at, value);
            self.written.push(series);
        }
        let (old, new) = self.written.split_at(before);
        if old != new {
            // Mark all of the previous evaluation's series as stale. Series that were just written again are
            // unaffected, because the store ignores a second sample with the same timestamp.
            old.iter().for_each(|series| store.end(*series, at));
        }
        self.written.drain(..before);
    }
}
