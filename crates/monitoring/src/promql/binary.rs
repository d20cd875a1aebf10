//! PromQL binary operators and vector matching.
//!
//! Two elements match if their labels are equal, ignoring the metric name, or comparing only the labels in `on`. A
//! comparison filters elements, or returns 1 or 0 with `bool`. NaN (0/0) compares false, so an alert on a ratio does
//! not fire when there is no traffic.

use super::expression::{Grouping, Matching, Side};
use super::{EvaluationError, Item};
use crate::memo::{Memo, Positions};
use crate::series::{Identity, Symbol, Symbols};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Atan2,
    Power,
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    And,
    Or,
    Unless,
}

use Operator::{
    Add, And, AtLeast, AtMost, Atan2, Divide, Equal, Greater, Less, Multiply, Or, Power, Remainder, Subtract, Unequal,
    Unless,
};

/// Each operator with its token and precedence.
const OPERATORS: [(&str, u8, Operator); 16] = [
    ("or", 1, Or),
    ("and", 2, And),
    ("unless", 2, Unless),
    ("==", 3, Equal),
    ("!=", 3, Unequal),
    ("<", 3, Less),
    ("<=", 3, AtMost),
    (">", 3, Greater),
    (">=", 3, AtLeast),
    ("+", 4, Add),
    ("-", 4, Subtract),
    ("*", 5, Multiply),
    ("/", 5, Divide),
    ("%", 5, Remainder),
    ("atan2", 5, Atan2),
    ("^", 6, Power),
];

impl Operator {
    pub(super) fn find(text: &str) -> Option<(u8, Operator)> {
        let found = OPERATORS.iter().find(|(sign, ..)| *sign == text);
        found.map(|(_, precedence, operator)| (*precedence, *operator))
    }

    pub(super) fn is_comparison(self) -> bool {
        matches!(self, Equal | Unequal | Less | AtMost | Greater | AtLeast)
    }

    /// Whether this is a set operator: `and`, `or` or `unless`.
    pub(super) fn is_set_operator(self) -> bool {
        matches!(self, And | Or | Unless)
    }

    /// Applies the operator. Returns `None` if it is a comparison that is false.
    fn apply(self, left: f64, right: f64) -> Option<f64> {
        let is_true = match self {
            Equal => left == right,
            Unequal => left != right,
            Less => left < right,
            AtMost => left <= right,
            Greater => left > right,
            AtLeast => left >= right,
            _ => true,
        };
        let value = match self {
            Add => left + right,
            Subtract => left - right,
            Multiply => left * right,
            Divide => left / right,
            Remainder => left % right,
            Atan2 => libm::atan2(left, right),
            Power => libm::pow(left, right),
            _ => left,
        };
        is_true.then_some(value)
    }

    /// Applies the operator. With the `bool` modifier, a comparison returns 1 or 0 instead of filtering.
    pub(super) fn value(self, is_bool: bool, left: f64, right: f64) -> Option<f64> {
        let result = self.apply(left, right);
        if is_bool { Some(f64::from(u8::from(result.is_some()))) } else { result }
    }
}

/// Applies an operator to a vector and a scalar, which is the operand on `side`. The elements keep their labels.
pub(super) fn with_number(
    mut vector: Vec<Item>,
    number: f64,
    side: Side,
    (operator, is_bool): (Operator, bool),
) -> Vec<Item> {
    vector.retain_mut(|item| {
        let (left, right) = if side == Side::Left { (number, item.value) } else { (item.value, number) };
        let Some(value) = operator.value(is_bool, left, right) else { return false };
        // A filtering comparison keeps the vector element's value, whichever side the vector is on.
        if is_bool || !operator.is_comparison() {
            item.value = value;
        }
        true
    });
    vector
}

/// The labels of a grouping clause, as interned symbols.
#[derive(Clone, Debug)]
pub(super) enum GroupingLabels {
    By(Vec<Symbol>),
    /// The labels to drop. The first is always `__name__`.
    Without(Vec<Symbol>),
}

impl GroupingLabels {
    pub(super) fn new(grouping: &Grouping, symbols: &mut Symbols) -> GroupingLabels {
        let mut known = |labels: &[String]| labels.iter().map(|label| symbols.intern(label)).collect::<Vec<_>>();
        match grouping {
            Grouping::By(labels) => GroupingLabels::By(known(labels)),
            Grouping::Without(labels) => GroupingLabels::Without([vec![Symbol::NAME], known(labels)].concat()),
        }
    }

    /// Keeps only the labels that the grouping selects. The metric name is kept only if `by` or `on` lists it.
    pub(super) fn select(&self, identity: Identity, symbols: &mut Symbols) -> Identity {
        match self {
            GroupingLabels::By(names) => symbols.filtered(identity, names, true),
            GroupingLabels::Without(names) => symbols.filtered(identity, names, false),
        }
    }
}

/// Matches the elements of two vectors.
#[derive(Clone, Debug)]
pub(super) struct Join {
    counted: GroupingLabels,
    /// The signature of each series: the labels on which it is matched.
    signatures: Memo<Identity, Identity>,
    /// An index of one operand's elements by their matching labels, in which the other operand's elements are looked
    /// up.
    lookup: Positions<Identity>,
    /// The labels of `group_left` or `group_right`, once they are interned.
    included: Option<Vec<Symbol>>,
    /// The labels of the result for each pair of series.
    results: Memo<(Identity, Identity), Identity>,
    /// The matches made so far, for detecting duplicates. Each key is a pair: the labels that matched, and the labels
    /// of the result. The second is empty without `group_left` or `group_right`.
    matched: Positions<(Identity, Identity)>,
}

impl Join {
    pub(super) fn new(matching: &Matching, symbols: &mut Symbols) -> Join {
        let (signatures, lookup, included, results, matched) = Default::default();
        Join { counted: GroupingLabels::new(&matching.labels, symbols), signatures, lookup, included, results, matched }
    }

    /// The labels on which a series is matched.
    pub(super) fn signature(&mut self, identity: Identity, symbols: &mut Symbols) -> Identity {
        *self.signatures.get_or(identity, || self.counted.select(identity, symbols))
    }

    /// Indexes the elements of `side` by their matching labels. Returns false if two elements have the same matching
    /// labels.
    fn index(&mut self, side: &[Item], symbols: &mut Symbols) -> bool {
        self.lookup.clear();
        let mut are_distinct = true;
        for (at, item) in side.iter().enumerate() {
            let signature = self.signature(item.identity, symbols);
            are_distinct &= self.lookup.insert(signature, at);
        }
        are_distinct
    }

    /// Applies `and`, `or` or `unless`.
    pub(super) fn apply_set_operator(
        &mut self,
        operator: Operator,
        sides: [Vec<Item>; 2],
        symbols: &mut Symbols,
    ) -> Vec<Item> {
        let [mut left, mut right] = sides;
        let (filtered, other) = if operator == Or { (&mut right, &left) } else { (&mut left, &right) };
        if !filtered.is_empty() {
            self.index(other, symbols);
            filtered.retain(|item| {
                let signature = self.signature(item.identity, symbols);
                self.lookup.get(signature).is_some() == (operator == And)
            });
        }
        if operator == Or {
            left.append(&mut right);
        }
        left
    }

    /// Applies an arithmetic or comparison operator to each pair of matching elements.
    ///
    /// # Errors
    ///
    /// The match is ambiguous: it is many-to-many, or many-to-one without `group_left` or `group_right`.
    pub(super) fn apply_to_vectors(
        &mut self,
        (operator, is_bool): (Operator, bool),
        [left, right]: [Vec<Item>; 2],
        matching: &Matching,
        symbols: &mut Symbols,
    ) -> Result<Vec<Item>, EvaluationError> {
        // Return before the duplicate check: as in Prometheus, duplicates on one side are not an error if the other
        // side is empty.
        if left.is_empty() || right.is_empty() {
            return Ok(Vec::new());
        }
        let is_swapped = matches!(matching.many, Some((Side::Right, _)));
        let (many_side, one_side) = if is_swapped { (right, left) } else { (left, right) };
        let included = matching.many.iter().flat_map(|(_, labels)| labels);
        self.included.get_or_insert_with(|| included.map(|label| symbols.intern(label)).collect());
        if !self.index(&one_side, symbols) {
            return Err(EvaluationError::DuplicatesOnOneSide);
        }
        self.matched.clear();
        let has_many = matching.many.is_some();
        let mut results = Vec::with_capacity(many_side.len());
        for item in many_side {
            let signature = self.signature(item.identity, symbols);
            let Some(other) = self.lookup.get(signature).map(|at| one_side[at]) else { continue };
            let own = if is_bool || !operator.is_comparison() { item.identity.unnamed() } else { item.identity };
            let identity = self.result(own, other.identity, has_many, symbols);
            // Several elements may match the same element on the other side only with `group_left` or `group_right`,
            // and their result labels must then differ.
            if !self.matched.insert((signature, if has_many { identity } else { Identity::NONE }), 0) {
                return Err(EvaluationError::MultipleMatches);
            }
            let (left, right) = if is_swapped { (other.value, item.value) } else { (item.value, other.value) };
            results.extend(operator.value(is_bool, left, right).map(|value| Item { identity, value }));
        }
        Ok(results)
    }

    /// The labels of the result for the series `own` and its match.
    fn result(&mut self, own: Identity, other: Identity, has_many: bool, symbols: &mut Symbols) -> Identity {
        *self.results.get_or((own, other), || match &self.counted {
            _ if has_many => {
                let included = self.included.iter().flatten().map(|label| (*label, symbols.get(other, *label)));
                let changes: Vec<(Symbol, Symbol)> = included.collect();
                symbols.with(own, &changes)
            }
            GroupingLabels::By(names) => symbols.filtered(own, names, true),
            // Do not drop `__name__` here, because a filtering comparison keeps it.
            GroupingLabels::Without(names) => symbols.filtered(own, &names[1..], false),
        })
    }
}
