//! Decides, before a run, which parts of a query can have data.
//!
//! If a selector matches no simulated series, every expression that uses it is empty too, except that `or` needs only
//! one side and `unless` only its left side. `absent()` of such a selector would always return a result, as would a
//! default such as `or vector(0)`. Neither says anything about the simulated system, so both count as having no data.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::binary::Operator;
use super::expression::{Expression, Grouping, Kind, Matching, Side};
use super::functions::{Evaluation, SpecialFunction};
use super::{Query, Selector};
use crate::matcher::{Comparison, Matcher};

/// Where the value of an expression comes from, from least to most informative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Data {
    /// The expression needs series that are not simulated.
    Missing,
    /// The expression tests for the absence of series that are not simulated.
    Absence,
    /// The value is only a fallback, such as `or vector(0)`, for series that are not simulated.
    Default,
    /// The expression needs no series.
    Constant,
    Simulated,
}

/// The result of statically checking whether the simulation supplies the series that an expression needs.
#[derive(Clone, Debug)]
pub(crate) struct Coverage {
    pub(crate) data: Data,
    /// Why the expression, or a part of it, has no data. Without duplicates.
    pub(crate) gaps: Vec<String>,
    /// Whether the simulation could miss results that the expression has in production. This happens if part of it,
    /// such as one side of `or`, has no data.
    pub(crate) is_partial: bool,
    /// Whether the simulation could give results that the expression lacks in production. This happens if the right
    /// side of `unless` has no data, for example.
    pub(crate) is_excessive: bool,
}

/// A callback that reports whether the simulation supplies series for a selector.
pub(crate) type Lookup<'a> = &'a mut dyn FnMut(&Selector) -> Coverage;

impl Coverage {
    pub(crate) const fn new(data: Data) -> Coverage {
        Coverage { data, gaps: Vec::new(), is_partial: false, is_excessive: false }
    }

    pub(crate) fn missing(reason: String) -> Coverage {
        Coverage { gaps: vec![reason], ..Coverage::new(Data::Missing) }
    }

    /// Marks the coverage as uncertain for `reason`: the expression may have too few or too many results.
    pub(crate) fn uncertain(self, reason: String) -> Coverage {
        let data = self.data;
        self.merge(Coverage { is_partial: true, is_excessive: true, ..Coverage::missing(reason) }, data)
    }

    /// Adjusts the coverage for a value computed from all input series, such as a sum. Missing or extra inputs can make
    /// it wrong in either direction.
    fn combined(self) -> Coverage {
        let is_inexact = self.is_partial || self.is_excessive;
        Coverage { is_partial: is_inexact, is_excessive: is_inexact, ..self }
    }

    pub(crate) fn has_data(&self) -> bool {
        self.data >= Data::Constant
    }

    fn merge(mut self, other: Coverage, data: Data) -> Coverage {
        for gap in other.gaps {
            if !self.gaps.contains(&gap) {
                self.gaps.push(gap);
            }
        }
        let is_partial = self.is_partial || other.is_partial;
        let is_excessive = self.is_excessive || other.is_excessive;
        Coverage { data, gaps: self.gaps, is_partial, is_excessive }
    }

    /// Combines the data availability of the two operands of a PromQL `or`, which needs data on only one side.
    pub(crate) fn or(self, other: Coverage) -> Coverage {
        let is_one_sided = self.has_data() != other.has_data();
        let data = match self.data.max(other.data) {
            Data::Constant if is_one_sided => Data::Default,
            data => data,
        };
        let merged = self.merge(other, data);
        let is_excessive = merged.is_excessive || data == Data::Default;
        Coverage { is_partial: merged.is_partial || is_one_sided, is_excessive, ..merged }
    }

    /// Combines the data availability of two operands, for an operator that needs data on both sides.
    fn and(self, other: Coverage) -> Coverage {
        match (self.data.min(other.data), self.data.max(other.data)) {
            (Data::Missing | Data::Absence, _) if self.has_data() => other,
            (Data::Missing | Data::Absence, _) if other.has_data() => self,
            (Data::Default, Data::Simulated) | (Data::Constant, Data::Simulated) => self.merge(other, Data::Simulated),
            (least, _) => self.merge(other, least),
        }
    }

    fn unless(self, exception: Coverage) -> Coverage {
        // Swap `is_partial` and `is_excessive` for the right operand of `unless`. Series missing from that operand
        // cause extra results, and extra series in it cause missing results.
        let is_excessive = exception.is_partial || !exception.has_data();
        let exception = Coverage { is_partial: exception.is_excessive, is_excessive, ..exception };
        match self.data {
            Data::Constant if !exception.has_data() => Coverage { data: Data::Absence, ..exception },
            Data::Constant => exception,
            Data::Simulated => self.merge(exception, Data::Simulated),
            _ => self,
        }
    }
}

impl Query {
    /// Checks whether the simulation supplies the data that this query needs. Only results that satisfy the label
    /// matchers in `wanted` are considered.
    pub(crate) fn coverage(&self, wanted: &[Matcher], lookup: Lookup<'_>) -> Coverage {
        match &self.unsupported {
            Some(error) => Coverage::missing(error.message.clone()),
            None => coverage(&self.expression, wanted, lookup),
        }
    }

    /// Returns the value that `label` has in every result of the query, if the query's selectors fix it to a single
    /// value.
    pub(crate) fn only_value(&self, label: &str) -> Option<String> {
        // To find the selectors that supply the label, push a matcher with a sentinel value down through the query, and
        // see which selectors it reaches.
        let probe = [Matcher::new(label, Comparison::Equal, "\0").ok()?];
        let mut values = BTreeSet::new();
        let found = self.coverage(&probe, &mut |selector| {
            let equal =
                selector.labels().filter(|matcher| matcher.label == label && matcher.comparison == Comparison::Equal);
            match equal.collect::<Vec<_>>()[..] {
                [own, .., last] if last.value == probe[0].value => {
                    values.insert(own.value.clone());
                    Coverage::new(Data::Missing)
                }
                _ => Coverage::new(Data::Simulated),
            }
        });
        values.pop_first().filter(|_| values.is_empty() && found.data <= Data::Absence)
    }

    /// Removes the parts that have no data, so that `absent()` of a metric that is not simulated has no result.
    pub(crate) fn prune(&mut self, lookup: Lookup<'_>) {
        if self.unsupported.is_none() {
            prune(Arc::make_mut(&mut self.expression), lookup);
        }
    }
}

fn prune(expression: &mut Expression, lookup: Lookup<'_>) {
    let found = coverage(expression, &[], lookup);
    if found.data <= Data::Absence && expression.kind() == Kind::Vector {
        *expression = Expression::Empty;
    } else if !found.gaps.is_empty() {
        expression.operands_mut().into_iter().for_each(|operand| prune(operand, lookup));
    }
}

fn coverage(expression: &Expression, wanted: &[Matcher], lookup: Lookup<'_>) -> Coverage {
    match expression {
        Expression::Number(_) => Coverage::new(Data::Constant),
        Expression::Empty => Coverage::new(Data::Missing),
        Expression::Select(selector) | Expression::Range { of: selector, .. } if wanted.is_empty() => lookup(selector),
        Expression::Select(selector) | Expression::Range { of: selector, .. } => lookup(&selector.narrowed(wanted)),
        Expression::Subquery { of, .. } | Expression::Negative(of) => coverage(of, wanted, lookup),
        Expression::Absent { of, .. } => match coverage(of, &[], lookup) {
            found if found.has_data() => found.combined(),
            found => Coverage { data: Data::Absence, ..found },
        },
        Expression::Replace { of, label, .. }
        | Expression::Join { of, label, .. }
        | Expression::ValueToLabel { of, label } => coverage(of, &retained(wanted, &|name| name != label), lookup),
        Expression::Call { function, arguments } => {
            let drops_bound = matches!(function.evaluation, Evaluation::Special(SpecialFunction::HistogramQuantile));
            let wanted = retained(wanted, &|name| !(drops_bound && name == "le"));
            arguments.iter().fold(Coverage::new(Data::Constant), |all, argument| {
                all.and(coverage(argument, if argument.kind() == Kind::Scalar { &[] } else { &wanted }, lookup))
            })
        }
        Expression::Aggregate { aggregation, number, of, grouping } => {
            let keeps = |name: &str| aggregation.keeps_labels() || grouping.has(name);
            match wanted.iter().find(|matcher| !keeps(&matcher.label) && !matcher.matches("")) {
                Some(lost) => Coverage::missing(format!("a recording rule aggregates the label {} away", lost.label)),
                None => coverage(of, &retained(wanted, &keeps), lookup).combined().and(coverage(number, &[], lookup)),
            }
        }
        Expression::Binary { operator, sides, matching, .. } => binary(*operator, sides, matching, wanted, lookup),
    }
}

fn binary(
    operator: Operator,
    sides: &[Expression; 2],
    matching: &Matching,
    wanted: &[Matcher],
    lookup: Lookup<'_>,
) -> Coverage {
    let [left, right] = sides;
    if operator == Operator::Or {
        return coverage(left, wanted, lookup).or(coverage(right, wanted, lookup));
    }
    let are_vectors = sides.iter().all(|side| side.kind() == Kind::Vector);
    let inherited = retained(wanted, &|name| match &matching.many {
        Some((_, copied)) => !copied.iter().any(|label| label == name),
        None => operator.is_set_operator() || matching.labels.has(name),
    });
    let (of_left, of_right) = if left.kind() == Kind::Scalar || matches!(matching.many, Some((Side::Right, _))) {
        (
            coverage(left, &[], lookup),
            coverage(right, if right.kind() == Kind::Scalar { &[] } else { &inherited }, lookup),
        )
    } else {
        (coverage(left, &inherited, lookup), coverage(right, &[], lookup))
    };
    match operator {
        Operator::Unless => of_left.unless(of_right),
        // If the numerator is only a fallback such as `or vector(0)`, treat the whole ratio as a fallback too.
        Operator::Divide if of_left.data == Data::Default && of_right.has_data() => of_left,
        _ if are_vectors && wanted.is_empty() && [of_left.data, of_right.data] == [Data::Simulated; 2] => {
            unmatched(sides, matching, lookup).unwrap_or_else(|| of_left.and(of_right))
        }
        _ => of_left.and(of_right),
    }
}

/// Reports missing data if a join can never match, because one side always has an `on` label and the other never does.
fn unmatched(sides: &[Expression; 2], matching: &Matching, lookup: Lookup<'_>) -> Option<Coverage> {
    let Grouping::By(labels) = &matching.labels else { return None };
    // Skip the check if both sides contain joins of their own, to keep the analysis linear in the size of the
    // expression.
    if sides.iter().all(Expression::has_join) {
        return None;
    }
    let [simple, other] = if sides[0].has_join() { [&sides[1], &sides[0]] } else { [&sides[0], &sides[1]] };
    for label in labels.iter().filter(|label| *label != "__name__") {
        let mut can = |side, comparison| {
            Matcher::new(label, comparison, "").is_ok_and(|matcher| coverage(side, &[matcher], lookup).has_data())
        };
        let mut both_can = |comparison| can(simple, comparison) && can(other, comparison);
        if !both_can(Comparison::Unequal) && !both_can(Comparison::Equal) {
            return Some(Coverage::missing(format!("only one side of on({label}) has the label {label}")));
        }
    }
    None
}

fn retained(matchers: &[Matcher], keeps: &dyn Fn(&str) -> bool) -> Vec<Matcher> {
    matchers.iter().filter(|matcher| keeps(&matcher.label)).cloned().collect()
}
