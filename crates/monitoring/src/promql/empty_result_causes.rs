//! Detects, during a run, subexpressions that receive input series but never produce a result.
//!
//! Such a subexpression stops an alert from ever firing. Examples are a join whose sides never match, a range with too
//! few samples, and `histogram_quantile` without buckets.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::SimDuration;

use super::Item;
use super::binary::Join;
use super::expression::Expression;
use crate::series::{Labels, Symbols};

/// Why a part of a query cannot turn its input into a result.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("a join never matches, because only one side has the label {label}")]
    LabelOnOneSide { label: String },
    #[error("a join never matches, because its sides have different values of {}", .labels.join(", "))]
    DifferentValues { labels: Vec<String> },
    #[error("a range of {length} holds too few samples of {selector}")]
    TooFewSamples { length: SimDuration, selector: String },
}

/// Whether a subexpression produced a result from its input in one evaluation, or why it could not. `None` if it had no
/// input.
pub(super) type Finding = Option<Result<(), Obstacle>>;

/// The problems found so far that keep one query from returning results, or that cap the values it returns.
#[derive(Clone, Debug, Default)]
pub(crate) struct Obstacles {
    /// The status of each subexpression, keyed by its index in [`Expression::each`]. One that has produced a result is
    /// not examined again.
    parts: BTreeMap<usize, Result<(), Obstacle>>,
    /// The highest finite bound of a histogram, if a quantile has reached it.
    ceiling: Option<f64>,
    /// Whether `histogram_quantile` was given series without an `le` label.
    lacks_buckets: bool,
}

impl Obstacles {
    /// If a subexpression has had input but has never produced a result, returns the reason.
    pub(crate) fn blocked(&self) -> Option<String> {
        let lacks_buckets = || "the input of histogram_quantile has no label le".to_owned();
        self.parts
            .values()
            .find_map(|part| part.as_ref().err().map(Obstacle::to_string))
            .or(self.lacks_buckets.then(lacks_buckets))
    }

    /// Returns a warning if a quantile was capped by the highest simulated bucket.
    pub(crate) fn capped(&self) -> Option<String> {
        self.ceiling.map(|bound| format!("a quantile cannot exceed the highest simulated bucket, {bound}"))
    }

    /// Records the `finding` for the subexpression at `position`. Returns whether that subexpression can produce
    /// results.
    pub(super) fn record(&mut self, position: usize, finding: Finding) -> bool {
        let works = matches!(finding, Some(Ok(())));
        self.parts.extend(finding.map(|finding| (position, finding)));
        works
    }

    /// Records two possible problems of a `histogram_quantile` call: its input had no buckets, or a result was capped
    /// at `ceiling`, the highest finite bucket bound.
    pub(super) fn quantiles(&mut self, ceiling: Option<f64>, quantiles: &[Item]) {
        if quantiles.iter().any(|quantile| Some(quantile.value) == ceiling) {
            self.ceiling = ceiling;
        }
        self.lacks_buckets |= ceiling.is_none();
    }
}

/// Checks whether the two sides of a join can ever match, given the `vectors` that they evaluated to.
///
/// A side that filters its series, such as `up == 0`, may select other series later. In that case it is enough that
/// both sides have the same label names, even if the values differ now.
pub(super) fn join(sides: &[Expression; 2], vectors: [&[Item]; 2], join: &mut Join, symbols: &mut Symbols) -> Finding {
    if vectors.iter().any(|side| side.is_empty()) {
        return None;
    }
    let mut labels = |item: &Item| {
        let signature = join.signature(item.identity, symbols);
        symbols.labels(signature)
    };
    let [left, right] = vectors.map(|side| side.iter().map(&mut labels).collect::<BTreeSet<_>>());
    let first_left = left.first()?;
    let first_right = right.first()?;
    let names = |side: &BTreeSet<Labels>| side.iter().map(Labels::names).collect::<BTreeSet<_>>();
    let [of_left, of_right] = [first_left, first_right]
        .map(|labels| labels.names().into_iter().map(|name| symbols.text(name)).collect::<Vec<_>>());
    Some(if names(&left).is_disjoint(&names(&right)) {
        let mut differing = of_left.iter().chain(&of_right);
        let label = differing.find(|name| !of_left.contains(name) || !of_right.contains(name))?;
        Err(Obstacle::LabelOnOneSide { label: label.to_string() })
    } else if left.is_disjoint(&right) && !sides.iter().any(is_filtered) {
        Err(Obstacle::DifferentValues { labels: of_left.into_iter().map(str::to_owned).collect() })
    } else {
        Ok(())
    })
}

/// Whether an expression may filter out some series. A metric with a colon in its name is assumed to be filtered,
/// because it comes from a recording rule.
fn is_filtered(expression: &Expression) -> bool {
    let mut found = false;
    expression.each(&mut |part| {
        found |= match part {
            Expression::Select(of) | Expression::Range { of, .. } => {
                of.labels().next().is_some() || of.metric().is_none_or(|name| name.contains(':'))
            }
            Expression::Binary { operator, .. } => operator.is_comparison() || operator.is_set_operator(),
            Expression::Aggregate { aggregation, .. } => aggregation.keeps_labels(),
            _ => false,
        };
    });
    found
}
