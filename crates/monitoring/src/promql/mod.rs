//! The subset of PromQL that alerting rules use. A query is parsed once and evaluated at instants.
//!
//! ```text
//! text ──▶ lex ──▶ parse ──▶ Query ──▶ evaluate(store, now) ──▶ elements, each with labels and a value
//! ```
//!
//! Source: Prometheus 3 and its test suite. These features are parsed but not evaluated: native histograms, `@` with a
//! timestamp, trigonometric functions, `info`, `limitk`, `limit_ratio` and `sort_by_label`. The experimental syntax is
//! rejected: `anchored` and `smoothed` ranges, fill modifiers and duration arithmetic.

mod aggregate;
mod binary;
mod calendar;
mod cost;
pub(crate) mod data_availability;
pub(crate) mod empty_result_causes;
mod evaluate;
mod expression;
mod functions;
mod histogram;
pub(crate) mod lex;
mod parse;
mod query_cache;
mod selector;
#[cfg(test)]
mod tests;
pub(crate) mod time_dependence;

use std::fmt;
use std::sync::Arc;

use sim_core::{SimDuration, Time};

use self::expression::Expression;
pub(crate) use self::query_cache::QueryState;
pub use self::selector::{NoSeries, Selector};
use crate::limits::{self, LimitExceeded};
use crate::series::{Identity, Labels, Store, millis};

/// Prometheus' lookback delta, in milliseconds: how long the latest sample of a series stays visible.
const LOOK_BACK: i64 = 5 * 60_000;

/// Whether a range selector includes a sample that lies exactly at the start of its window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Windows {
    /// Excludes a sample at the start of the window, as in Prometheus 3. A 5-minute window holds 10 samples at 30 s
    /// intervals.
    #[default]
    LeftOpen,
    /// Includes a sample at the start, as in Prometheus 2. A 5-minute window can hold 11 samples at 30 s intervals.
    Closed,
}

/// Settings for all queries, from Prometheus' `global` section or implied by its version.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Settings {
    /// How often rules are evaluated, and the step of subqueries that name none. Default 1min.
    pub evaluation_interval: SimDuration,
    /// Whether a range includes a sample at the very start of its window. Default: no, as in Prometheus 3.
    pub windows: Windows,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { evaluation_interval: SimDuration::from_secs(60), windows: Windows::default() }
    }
}

impl Settings {
    /// The step, in milliseconds, for subqueries that do not specify their own.
    fn default_step(&self) -> i64 {
        millis(Time::ZERO + self.evaluation_interval).max(1)
    }
}

/// An error in a PromQL expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The byte offset of the error in the expression.
    pub at: usize,
    /// The error message.
    pub message: String,
}

impl ParseError {
    fn new(at: usize, message: impl Into<String>) -> ParseError {
        ParseError { at, message: message.into() }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (character {})", self.message, self.at + 1)
    }
}

/// Why the evaluation of a query or rule failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvaluationError {
    #[error(transparent)]
    Limit(#[from] LimitExceeded),
    #[error("{}", .0.message)]
    Unsupported(ParseError),
    #[error("the result contains several series with the same labels")]
    DuplicateResults,
    #[error("found duplicate series on the \"one\" side of the match")]
    DuplicatesOnOneSide,
    #[error(
        "multiple matches for the same labels: many-to-one matching needs group_left or group_right, and \
         unique result labels"
    )]
    MultipleMatches,
    #[error("several alerts have the same labels")]
    DuplicateAlerts,
    #[error("several recorded series have the same labels")]
    DuplicateRecordedSeries,
    #[error("{count} results exceed the group's limit of {limit}")]
    GroupLimit { count: usize, limit: usize },
}

/// One element of a query's result vector.
#[derive(Clone, Debug, PartialEq)]
pub struct Element {
    /// The labels of the series. [`Store::label_strings`] converts them to strings.
    pub labels: Labels,
    /// The sample value.
    pub value: f64,
}

/// An [`Element`] with interned labels.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item {
    pub(crate) identity: Identity,
    pub(crate) value: f64,
}

/// A parsed expression.
#[derive(Clone, Debug)]
pub struct Query {
    expression: Arc<Expression>,
    /// The first feature in the query that is valid in Prometheus but that gameday cannot evaluate.
    unsupported: Option<ParseError>,
}

impl Query {
    /// Parses an expression whose value is a vector or a number.
    ///
    /// # Errors
    ///
    /// If the expression is invalid, uses an unsupported feature, or has too many subquery steps.
    pub fn parse(text: &str) -> Result<Query, ParseError> {
        let query = Query::parse_valid(text)?;
        let excess =
            limits::too_many_steps(query.steps(&Settings::default())).map(|message| ParseError::new(0, message));
        query.unsupported.clone().or(excess).map_or(Ok(query), Err)
    }

    /// Parses any valid PromQL expression. Unlike [`Query::parse`], it accepts unsupported features, which fail only at
    /// evaluation.
    pub(crate) fn parse_valid(text: &str) -> Result<Query, ParseError> {
        parse::parse(text)
    }

    /// The names of the metrics that this query selects by exact name.
    pub fn metrics(&self) -> Vec<&str> {
        self.selectors().into_iter().filter_map(Selector::metric).collect()
    }

    /// The query's series selectors, in the order in which they are written.
    pub fn selectors(&self) -> Vec<&Selector> {
        let mut found = Vec::new();
        self.expression.each(&mut |expression| {
            if let Expression::Select(selector) | Expression::Range { of: selector, .. } = expression {
                found.push(selector);
            }
        });
        found
    }

    /// The names of the functions and aggregations that this query uses.
    pub fn functions(&self) -> Vec<&'static str> {
        let mut found = Vec::new();
        self.expression.each(&mut |expression| found.extend(expression.function()));
        found
    }

    /// Evaluates the query at `now`. A scalar result is returned as one element without labels.
    ///
    /// # Errors
    ///
    /// Evaluation failed, for example because a vector match is ambiguous.
    pub fn evaluate(&self, store: &mut Store, settings: &Settings, now: Time) -> Result<Vec<Element>, String> {
        let items =
            self.evaluate_with(store, settings, now, &mut QueryState::default()).map_err(|error| error.to_string())?;
        let element = |Item { identity, value }| Element { labels: store.symbols.labels(identity), value };
        Ok(items.into_iter().map(element).collect())
    }

    /// Evaluates the query at `now`, reusing the caches in `state` from earlier evaluations on the same store.
    pub(crate) fn evaluate_with(
        &self,
        store: &mut Store,
        settings: &Settings,
        now: Time,
        state: &mut QueryState,
    ) -> Result<Vec<Item>, EvaluationError> {
        match &self.unsupported {
            Some(feature) => Err(EvaluationError::Unsupported(feature.clone())),
            None => evaluate::evaluate(&self.expression, store, settings, now, state),
        }
    }
}

/// Formats a number as Prometheus does, with `+Inf` and `-Inf` for infinities.
pub(crate) fn format_number(value: f64) -> String {
    if value.is_infinite() { format!("{}Inf", if value > 0.0 { '+' } else { '-' }) } else { value.to_string() }
}
