//! Resolves the metric names in a study's settings: the metrics to report, to optimise, to constrain and to estimate
//! with a required precision.

use gameday_analysis::metrics::Catalogue;
use gameday_loader::schema::Scenario;
use gameday_loader::text::{Code, Diagnostics};
use sim_core::metric_value::{Attention, Metric};

use super::definition::Request;
use super::file_options::Replications;
use super::objectives::{Goal, Limit};
use super::plan::Repeat;

const REPLICATIONS_MAX: u32 = 100_000;

impl Request {
    pub(super) fn resolved_metrics(&self, known: &Catalogue) -> Result<Vec<Metric>, Diagnostics> {
        if self.metrics.is_empty() {
            return Ok(known
                .metrics()
                .iter()
                .filter(|metric| matches!(metric.attention, Attention::Loss | Attention::Headline))
                .cloned()
                .collect());
        }
        let mut metrics: Vec<Metric> = Vec::new();
        for (index, text) in self.metrics.iter().enumerate() {
            let found = known
                .find(text)
                .map_err(|why| self.error_at(Code::UnknownReference, &format!("metrics[{index}]"), why))?;
            if !metrics.contains(found) {
                metrics.push(found.clone());
            }
        }
        Ok(metrics)
    }

    /// The goal. A sweep of estimates has a default: the cheapest design that meets its checks.
    pub(super) fn resolved_goal(&self, known: &Catalogue, scenario: &Scenario) -> Result<Option<Goal>, Diagnostics> {
        let prices_nines = scenario.estimate_over.is_some() && !scenario.expect.is_empty() && self.variants.is_empty();
        let Some(text) = self.goal.as_deref().or(prices_nines.then_some("min period_cost")) else { return Ok(None) };
        let goal = Goal::parse(text, known);
        Ok(Some(goal.map_err(|error| self.error_at(Code::UnknownReference, "goal", error.to_string()))?))
    }

    pub(super) fn resolved_limits(&self, known: &Catalogue) -> Result<Vec<Limit>, Diagnostics> {
        let limit = |(index, text): (usize, &String)| {
            let path = format!("subject_to[{index}]");
            Limit::parse(text, known).map_err(|error| self.error_at(Code::UnknownReference, &path, error.to_string()))
        };
        self.limits.iter().enumerate().map(limit).collect()
    }

    pub(super) fn repeat(&self, metrics: &[Metric], known: &Catalogue) -> Result<Repeat, Diagnostics> {
        let fail = |message: String| self.error_at(Code::InvalidValue, "replications", message);
        match &self.replications {
            Replications::Constant(times @ 1..=REPLICATIONS_MAX) => Ok(Repeat::Times(*times)),
            Replications::Constant(times) => {
                Err(fail(format!("replications must be from 1 to {REPLICATIONS_MAX}, found {times}")))
            }
            Replications::Auto(precision) => {
                if precision.least < 2 || precision.cap < precision.least || precision.cap > REPLICATIONS_MAX {
                    let range = format!("both must be from 2 to {REPLICATIONS_MAX}, and `least` must not exceed `cap`");
                    return Err(fail(format!(
                        "`least` is {} and `cap` is {}: {range}",
                        precision.least, precision.cap
                    )));
                }
                if precision.ci_width.fraction() <= 0.0 {
                    return Err(fail("`ci_width` must be greater than zero, such as \"2%\"".to_owned()));
                }
                let index = |text: &String| {
                    let found = known.find(text).map_err(|why| fail(why.into()))?;
                    metrics
                        .iter()
                        .position(|metric| metric == found)
                        .ok_or_else(|| fail(format!("`{text}` is not among the study's metrics")))
                };
                let watched = precision.metrics.iter().map(index).collect::<Result<Vec<_>, _>>()?;
                let watched = if watched.is_empty() { (0..metrics.len()).collect() } else { watched };
                Ok(Repeat::Until(precision.clone(), watched))
            }
        }
    }
}
