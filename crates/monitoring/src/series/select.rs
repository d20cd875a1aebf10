//! Resolves selectors to series incrementally: each selector examines each new series only once.

use std::collections::BTreeMap;
use std::ops::Range;

use indexmap::IndexMap;

use super::{Block, Identity, Store, Symbol};
use crate::matcher::{Comparison, Matcher};
use crate::memo::Mixed;

/// The label that holds a histogram bucket's upper bound. Series that differ only in this label are stored together.
pub(super) const BOUND: &str = "le";

/// A handle to a cached selection in a [`Store`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SelectionId(usize);

/// The series that match a selector, among the tables examined so far.
#[derive(Clone, Debug, Default)]
struct Selection {
    /// The matching series, as (table index, column range), in order of creation.
    found: Vec<(usize, Range<usize>)>,
    /// The number of series in `found`.
    count: usize,
    /// The number of tables that have been examined.
    seen: usize,
}

/// An index of the tables by their values for a fixed list of labels.
#[derive(Clone, Debug, Default)]
struct Index {
    tables: IndexMap<Vec<Symbol>, Vec<usize>, Mixed>,
    /// The number of tables indexed so far.
    seen: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Selections {
    by_key: IndexMap<String, Selection, Mixed>,
    /// One index for each list of labels that a selector compares with `=`.
    indexes: BTreeMap<Vec<Symbol>, Index>,
}

/// A run of series that match a selector and are stored in adjacent columns of one block.
pub(crate) struct Found<'a> {
    pub(crate) block: &'a Block,
    pub(crate) columns: Range<usize>,
    /// The identity of the series in each of the `columns`.
    pub(crate) identities: &'a [Identity],
}

impl Store {
    /// Returns a handle to the cached list of series that match a selector, creating an empty list if there is none.
    /// `key` identifies the selector.
    pub(crate) fn selection(&mut self, key: &str) -> SelectionId {
        let entry = self.selections.by_key.entry(key.to_owned());
        let id = SelectionId(entry.index());
        entry.or_default();
        id
    }

    /// Updates a selector's cached matches with any series created since the last call. Returns the number of matching
    /// series.
    #[inline]
    pub(crate) fn select(&mut self, id: SelectionId, matchers: &[Matcher]) -> usize {
        if self.selections.by_key[id.0].seen < self.tables.len() {
            self.extend_selection(id, matchers);
        }
        self.selections.by_key[id.0].count
    }

    fn extend_selection(&mut self, id: SelectionId, matchers: &[Matcher]) {
        let Store { symbols, tables, identities, selections, .. } = self;
        let matchers: Vec<(&Matcher, Symbol)> =
            matchers.iter().map(|matcher| (matcher, symbols.intern(&matcher.label))).collect();
        let (of_columns, of_table): (Vec<_>, Vec<_>) =
            matchers.into_iter().partition(|(matcher, _)| matcher.label == BOUND);
        let (equal, others): (Vec<_>, Vec<_>) =
            of_table.into_iter().partition(|(matcher, _)| matcher.comparison == Comparison::Equal);

        let index = selections.indexes.entry(equal.iter().map(|(_, label)| *label).collect()).or_default();
        for (number, table) in tables.iter().enumerate().skip(index.seen) {
            let values = equal.iter().map(|(_, label)| symbols.get(identities[table.first], *label));
            index.tables.entry(values.collect()).or_default().push(number);
        }
        index.seen = tables.len();

        let selection = &mut selections.by_key[id.0];
        let seen = std::mem::replace(&mut selection.seen, tables.len());
        let values: Option<Vec<Symbol>> = equal.iter().map(|(matcher, _)| symbols.find(&matcher.value)).collect();
        let Some(candidates) = values.and_then(|values| index.tables.get(&values)) else { return };
        let accepts = |matchers: &[(&Matcher, Symbol)], series: usize| {
            matchers
                .iter()
                .all(|(matcher, label)| matcher.matches(symbols.text(symbols.get(identities[series], *label))))
        };
        let new = &candidates[candidates.partition_point(|number| *number < seen)..];
        for &number in new.iter().filter(|number| accepts(&others, tables[**number].first)) {
            let table = &tables[number];
            for column in (0..table.block.width()).filter(|column| accepts(&of_columns, table.first + column)) {
                match selection.found.last_mut() {
                    Some((last, columns)) if (*last, columns.end) == (number, column) => columns.end += 1,
                    _ => selection.found.push((number, column..column + 1)),
                }
                selection.count += 1;
            }
        }
    }

    /// Visits the series that [`Store::select`] has found, in the order of their creation.
    #[inline]
    pub(crate) fn visit(&self, id: SelectionId, mut visit: impl FnMut(Found<'_>)) {
        for (number, columns) in &self.selections.by_key[id.0].found {
            let table = &self.tables[*number];
            let identities = &self.identities[table.first..][columns.clone()];
            if table.split.is_empty() {
                visit(Found { block: &table.block, columns: columns.clone(), identities });
                continue;
            }
            for (block, identities) in table.split[columns.clone()].iter().zip(identities.chunks(1)) {
                visit(Found { block, columns: 0..1, identities });
            }
        }
    }

    /// Whether there ever was a series that all of `matchers` accept.
    pub(crate) fn has(&self, matchers: &[&Matcher]) -> bool {
        let symbols = &self.symbols;
        let labels: Vec<Option<Symbol>> = matchers.iter().map(|matcher| symbols.find(&matcher.label)).collect();
        self.identities.iter().any(|series| {
            let value = |label: &Option<Symbol>| label.map_or("", |label| symbols.text(symbols.get(*series, label)));
            matchers.iter().zip(&labels).all(|(matcher, label)| matcher.matches(value(label)))
        })
    }
}
