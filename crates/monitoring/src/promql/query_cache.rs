//! Caches that a query keeps between evaluations on the same store.
//!
//! A subexpression sees mostly the same series at every evaluation, so it computes their output labels once and
//! afterwards processes only sample values.

use std::sync::Arc;

use indexmap::IndexMap;
use sim_core::order::Order;

use super::binary::{GroupingLabels, Join};
use super::empty_result_causes::Obstacles;
use super::expression::{Expression, Kind};
use super::histogram::Histograms;
use super::{EvaluationError, Item};
use crate::limits::Usage;
use crate::memo::{Memo, Mixed, Positions};
use crate::series::{Identity, Sample, SelectionId, Symbols};

/// The caches, detected problems and resource usage that a query keeps between evaluations.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueryState {
    /// The expression that was last evaluated, and the state of its parts.
    pub(super) parts: Option<(Arc<Expression>, Part)>,
    pub(crate) obstacles: Obstacles,
    pub(crate) usage: Usage,
}

/// The cached state of one subexpression. Each cache is created on first use.
#[derive(Clone, Debug, Default)]
pub(super) struct Part {
    /// The subexpression's index in the pre-order traversal of [`Expression::each`].
    pub(super) position: usize,
    pub(super) is_scalar: bool,
    /// The state of each of [`Expression::operands`].
    pub(super) operands: Vec<Part>,
    /// Whether this subexpression has ever produced a result from its input, so that [`Obstacles`] need not examine it
    /// again.
    pub(super) has_worked: bool,
    /// Whether evaluating this subexpression has no side effects (errors, interned strings or detected problems), so
    /// that it can be skipped.
    pub(super) is_pure: bool,
    pub(super) selection: Option<SelectionId>,
    pub(super) distinct: Option<Box<Positions<Identity>>>,
    pub(super) relabelled: Option<Box<Memo<Identity, Identity>>>,
    pub(super) aggregated: Option<Box<(GroupingLabels, Groups<Item>)>>,
    pub(super) join: Option<Box<Join>>,
    pub(super) histograms: Option<Box<Histograms>>,
    pub(super) steps: Option<Box<Groups<Sample>>>,
}

impl Part {
    /// Creates the initial state of `expression`. `next` holds the expression's pre-order index, and is advanced past
    /// its operands.
    pub(super) fn new(expression: &Expression, next: &mut usize) -> Part {
        let position = std::mem::replace(next, *next + 1);
        let operands = expression.operands().into_iter().map(|operand| Part::new(operand, next)).collect();
        Part { position, is_scalar: expression.kind() == Kind::Scalar, operands, ..Part::default() }
    }

    /// Drops the metric name from each element, as PromQL does after transforming values. Fails if two series then have
    /// the same labels.
    pub(super) fn unnamed(&mut self, mut vector: Vec<Item>) -> Result<Vec<Item>, EvaluationError> {
        let Some(name) = vector.first().map(|item| item.identity.name) else { return Ok(vector) };
        let mut have_one_name = true;
        for item in &mut vector {
            have_one_name &= item.identity.name == name;
            item.identity = item.identity.unnamed();
        }
        // Skip the duplicate check if all series belong to one metric, because they stay distinct without its name.
        if have_one_name { Ok(vector) } else { self.distinct(vector) }
    }

    /// Checks that no two elements have the same labels.
    pub(super) fn distinct(&mut self, vector: Vec<Item>) -> Result<Vec<Item>, EvaluationError> {
        let seen = self.distinct.get_or_insert_default();
        seen.clear();
        if !vector.iter().all(|item| seen.insert(item.identity, 0)) {
            return Err(EvaluationError::DuplicateResults);
        }
        Ok(vector)
    }
}

/// Groups sample values by labels derived from their series, as an aggregation does.
#[derive(Clone, Debug)]
pub(super) struct Groups<T> {
    /// For each series, the index of its group in `groups`.
    numbers: Memo<Identity, usize>,
    groups: IndexMap<Identity, Vec<T>, Mixed>,
    /// The indices of the non-empty groups, in the order in which they received their first value.
    filled: Vec<usize>,
}

impl<T> Default for Groups<T> {
    fn default() -> Groups<T> {
        Groups { numbers: Memo::default(), groups: IndexMap::default(), filled: Vec::new() }
    }
}

impl<T> Groups<T> {
    /// Adds a value of `series`. `group` returns the labels of its group, and is called once for each series.
    #[inline]
    pub(super) fn push(&mut self, series: Identity, group: impl FnOnce() -> Identity, value: T) {
        let number = *self.numbers.get_or(series, || {
            let entry = self.groups.entry(group());
            let number = entry.index();
            entry.or_default();
            number
        });
        let values = &mut self.groups[number];
        if values.is_empty() {
            self.filled.push(number);
        }
        values.push(value);
    }

    /// Sorts the non-empty groups by their labels.
    pub(super) fn sort(&mut self, symbols: &Symbols) {
        let labels = |number: &usize| *self.groups.get_index(*number).expect("groups are never removed").0;
        let compare = |a: &usize, b: &usize| symbols.compare(labels(a), labels(b));
        if !self.filled.is_sorted_by(|a, b| compare(a, b).is_le()) {
            self.filled.order_by(compare);
        }
    }

    /// Passes each group that has values to `take`, and empties it.
    #[inline]
    pub(super) fn drain(&mut self, mut take: impl FnMut(Identity, &mut Vec<T>)) {
        for number in self.filled.drain(..) {
            let (labels, values) = self.groups.get_index_mut(number).expect("groups are never removed");
            take(*labels, values);
            values.clear();
        }
    }
}
