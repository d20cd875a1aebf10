//! Finds out how much history a query reads, and whether it depends on the date or the time of day.
//!
//! A run has no samples before time zero, and its clock corresponds to no real date. So only differences between
//! timestamps, not absolute times, behave as in production.

use super::binary::Operator;
use super::expression::Expression;
use super::functions::{Evaluation, Function, SpecialFunction};
use super::{Query, Selector};

const DATE_FUNCTIONS: [&str; 8] =
    ["minute", "hour", "day_of_week", "day_of_month", "day_of_year", "days_in_month", "month", "year"];
/// The functions that read only the newest samples of their range.
const NEWEST_ONLY: [&str; 3] = ["irate", "idelta", "last_over_time"];

/// How an expression depends on time. Times are in milliseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    /// The shortest and longest time that the expression's selectors look back. `None` if it has no selectors.
    pub(crate) lookback: Option<(i64, i64)>,
    pub(crate) has_offset: bool,
    /// The earliest evaluation time at which the expression reads nothing from before the start of the run.
    pub(crate) complete_from: i64,
    /// Shows whether the expression's value is an absolute time: the number of timestamps that it adds, minus the
    /// number that it subtracts. For example, this is 1 for `time()`, and 0 for the duration `time() - timestamp(up)`.
    pub(crate) timestamps: i32,
    /// The name of the function, such as `hour`, that makes the expression depend on the date or the time of day.
    pub(crate) clock: Option<&'static str>,
}

/// A callback that returns the time dependence (lookback and use of the clock) of the series that a selector reads.
pub(crate) type Lookup<'a> = &'a mut dyn FnMut(&Selector) -> Timing;

impl Timing {
    /// The time dependence of a directly scraped series: it needs no history.
    pub(crate) fn scraped() -> Timing {
        Timing { lookback: Some((0, 0)), ..Timing::default() }
    }

    /// Combines the time dependence (lookback and use of the clock) of two operands.
    pub(crate) fn with(self, other: Timing) -> Timing {
        let lookbacks = self.lookback.into_iter().chain(other.lookback);
        Timing {
            lookback: lookbacks.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))),
            has_offset: self.has_offset || other.has_offset,
            complete_from: self.complete_from.max(other.complete_from),
            timestamps: if self.timestamps == 0 { other.timestamps } else { self.timestamps },
            clock: self.clock.or(other.clock),
        }
    }

    /// Returns the time dependence after applying a range of `length` and an `offset` to this expression. Both make it
    /// read further into the past.
    fn earlier(self, length: i64, offset: i64) -> Timing {
        let by = length.saturating_add(offset.max(0));
        let Some((shortest, longest)) = self.lookback else { return self };
        Timing {
            lookback: Some((shortest.saturating_add(by), longest.saturating_add(by))),
            has_offset: self.has_offset || offset > 0,
            complete_from: self.complete_from.saturating_add(by),
            ..self
        }
    }
}

impl Query {
    pub(crate) fn timing(&self, lookup: Lookup<'_>) -> Timing {
        timing(&self.expression, lookup)
    }
}

fn timing(expression: &Expression, lookup: Lookup<'_>) -> Timing {
    match expression {
        Expression::Number(_) | Expression::Empty => Timing::default(),
        Expression::Select(selector) => lookup(selector).earlier(0, selector.offset),
        Expression::Range { of, length } => lookup(of).earlier(*length, of.offset),
        Expression::Subquery { of, length, offset, .. } => timing(of, lookup).earlier(*length, *offset),
        Expression::Negative(of) => {
            let of = timing(of, lookup);
            Timing { timestamps: of.timestamps.saturating_neg(), ..of }
        }
        Expression::Absent { of, .. } => Timing { timestamps: 0, ..timing(of, lookup) },
        Expression::Replace { of, .. } | Expression::Join { of, .. } | Expression::ValueToLabel { of, .. } => {
            timing(of, lookup)
        }
        Expression::Aggregate { number, of, .. } => timing(of, lookup).with(timing(number, lookup)),
        Expression::Call { function, arguments } => call(function, arguments, lookup),
        Expression::Binary { operator, sides, is_bool, .. } => {
            binary(*operator, *is_bool, timing(&sides[0], lookup), timing(&sides[1], lookup))
        }
    }
}

fn call(function: &'static Function, arguments: &[Expression], lookup: Lookup<'_>) -> Timing {
    let all = arguments.iter().fold(Timing::default(), |all, argument| {
        all.with(match argument {
            Expression::Range { of, .. } if NEWEST_ONLY.contains(&function.name) => lookup(of).earlier(0, of.offset),
            _ => timing(argument, lookup),
        })
    });
    match function.evaluation {
        Evaluation::Special(SpecialFunction::Time | SpecialFunction::Timestamp) => Timing { timestamps: 1, ..all },
        _ if DATE_FUNCTIONS.contains(&function.name) => Timing { timestamps: 0, clock: Some(function.name), ..all },
        _ => all,
    }
}

fn binary(operator: Operator, is_bool: bool, left: Timing, right: Timing) -> Timing {
    let (timestamps, needs_date) = match operator {
        Operator::Add => (left.timestamps.saturating_add(right.timestamps), false),
        Operator::Subtract => (left.timestamps.saturating_sub(right.timestamps), false),
        _ if operator.is_set_operator() => (left.timestamps, false),
        _ if operator.is_comparison() => {
            (if is_bool { 0 } else { left.timestamps }, left.timestamps != right.timestamps)
        }
        _ => (0, left.timestamps != 0 || right.timestamps != 0),
    };
    let both = left.with(right);
    Timing { timestamps, clock: both.clock.or(needs_date.then_some("time")), ..both }
}
