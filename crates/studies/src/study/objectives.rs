//! Parses the goal and the limits of a study, such as `min cost` and `p99 < 250ms`.

use gameday_analysis::metrics::aggregation;
use gameday_analysis::metrics::{Catalogue, NameError};
use gameday_loader::schema::Bound;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Metric;

/// Why a goal or limit is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum ObjectiveError {
    #[error("invalid goal `{text}`: write `min METRIC` or `max METRIC`, such as `min cost`")]
    InvalidGoal { text: String },
    #[error("invalid limit `{text}`: write a metric, < or > and a value, such as `p99 < 250ms`")]
    InvalidLimit { text: String },
    #[error("{}", String::from(.0.clone()))]
    UnknownMetric(NameError),
    #[error("{message}")]
    InvalidBound { message: String },
}

/// The metric that a study optimises.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Goal {
    /// The metric.
    pub metric: Metric,
    /// Whether the metric is minimised rather than maximised.
    pub least: bool,
}

impl Goal {
    /// Reads `min cost` or `max ok_share`.
    pub(super) fn parse(text: &str, known: &Catalogue) -> Result<Goal, ObjectiveError> {
        let (way, metric) = text.trim().split_once(' ').unwrap_or(("", ""));
        let least = match way {
            "min" => true,
            "max" => false,
            _ => return Err(ObjectiveError::InvalidGoal { text: text.to_owned() }),
        };
        Ok(Goal { metric: known.find(metric.trim()).map_err(ObjectiveError::UnknownMetric)?.clone(), least })
    }

    /// Converts a metric value to a score for which higher is better.
    pub(super) fn score(&self, value: f64) -> f64 {
        if self.least { -value } else { value }
    }
}

/// A limit that the winner of a study must meet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Limit {
    /// The metric.
    pub metric: Metric,
    /// Whether the limit is an upper bound rather than a lower bound.
    pub below: bool,
    /// The limit, in the metric's unit.
    pub value: f64,
    /// The limit as the user wrote it.
    pub text: String,
}

impl Limit {
    /// Reads `p99 < 250ms`.
    pub(super) fn parse(text: &str, known: &Catalogue) -> Result<Limit, ObjectiveError> {
        let at = text.find(['<', '>']).ok_or_else(|| ObjectiveError::InvalidLimit { text: text.to_owned() })?;
        let metric = known.find(text[..at].trim()).map_err(ObjectiveError::UnknownMetric)?.clone();
        let amount = text[at + 1..].trim_start_matches('=').trim();
        let value = Bound(amount.to_owned())
            .in_unit(&metric.unit)
            .map_err(|message| ObjectiveError::InvalidBound { message })?;
        Ok(Limit { metric, below: text[at..].starts_with('<'), value, text: text.trim().to_owned() })
    }

    /// The [`excess`](Self::excess) of a metric with these `values` in its replications. NaN if it has none.
    ///
    /// As for a check, a count that must be below 1 must be zero in every replication, and a maximum must
    /// meet its limit in each.
    pub(super) fn excess_over(&self, values: &[f64]) -> f64 {
        let known = values.iter().copied().filter(|value| !value.is_nan());
        let means_never =
            aggregation::is_count(&self.metric) && self.below && self.value == 1.0 && !self.text.contains("<=");
        if means_never || aggregation::is_maximum(&self.metric) {
            known.map(|value| self.excess(value)).fold(f64::NAN, f64::max)
        } else {
            self.excess(sim_core::stats::mean(known))
        }
    }

    /// How far `value` is beyond the limit, as a fraction of the limit. Zero or negative if the limit is met.
    ///
    /// A value of exactly 1 meets `<= 1`, but misses `< 1` by the smallest possible amount.
    pub(super) fn excess(&self, value: f64) -> f64 {
        if value == self.value && !["<=", ">="].iter().any(|operator| self.text.contains(operator)) {
            return f64::MIN_POSITIVE;
        }
        let beyond = if self.below { value - self.value } else { self.value - value };
        beyond / self.value.abs().max(f64::MIN_POSITIVE)
    }

    /// Whether replications with these `values` meet the constraint.
    pub fn is_met(&self, values: &[f64]) -> bool {
        self.excess_over(values) <= 0.0
    }
}

#[cfg(test)]
mod tests {
    use sim_core::metric_value::{Better, MetricValue};

    use super::*;

    fn known() -> Catalogue {
        let specs = [("run", "latency.p99", "ms"), ("run", "ok_share", "%"), ("cluster", "cost", "$")];
        let metrics = specs.map(|(kind, name, unit)| MetricValue::new(kind, "", name, unit, 0.0).lower().metric);
        Catalogue::new(metrics.into(), true)
    }

    #[test]
    fn a_value_at_the_limit_meets_it_only_if_the_operator_includes_equality() {
        for (operator, is_met) in [("<", false), ("<=", true), (">", false), (">=", true)] {
            for value in [0.0, 99.0] {
                let limit = Limit::parse(&format!("ok_share {operator} {value}%"), &known()).unwrap();
                assert_eq!(limit.excess(value) <= 0.0, is_met, "{}", limit.text);
            }
        }
    }

    #[test]
    fn goals_and_limits_are_parsed_in_the_unit_of_their_metric() {
        let goal = Goal::parse("min cost", &known()).unwrap();
        assert_eq!((goal.metric.better, goal.score(3.0)), (Better::Lower, -3.0));
        let limit = Limit::parse("p99 < 0.25s", &known()).unwrap();
        assert_eq!((limit.value, limit.excess(500.0), limit.excess(200.0) < 0.0), (250.0, 1.0, true));
        let limit = Limit::parse("ok_share >= 99%", &known()).unwrap();
        assert_eq!((limit.value, limit.below), (99.0, false));
        for (text, why) in [("p99", "invalid limit"), ("p99 < 5/s", "250ms"), ("p98 < 5ms", "did you mean")] {
            assert!(Limit::parse(text, &known()).unwrap_err().to_string().contains(why), "{text}");
        }
        assert!(Goal::parse("cost", &known()).unwrap_err().to_string().contains("invalid goal"));
    }
}
