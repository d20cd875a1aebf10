//! Records the value of each of the scenario's checks as a metric, and judges those values.
//!
//! A check must pass on two means: the mean of all replications that were run, and the mean of the first N, where N is
//! the scenario's `replications` setting. The second mean is what `gameday run` reports once the change is applied.

use gameday_analysis::derived_metrics::Row;
use gameday_analysis::metrics::{self, Replication};
use language::layout::Layout;
use language::schema::{Bound, During, Expect, Scenario};
use sim_core::metric;
use sim_core::metric_value::{Better, Metric, MetricValue};
use sim_core::results::{Check, Verdict};

use super::criteria::record;
use super::runner::mean;
use crate::study::Plan;

/// The metric kind under which check values are recorded. Only replications run by `advise` store them.
pub(in crate::study) const CHECK: &str = "expect";
/// The name of the implicit check that counts how many data stores violated their consistency guarantees.
const GUARANTEES: &str = "violated consistency guarantees";

/// Evaluates each check on one replication, and returns the values as rows to store with its metrics.
pub(in crate::study) fn check_values(scenario: &Scenario, replication: &Replication) -> Vec<Row> {
    let checks = metrics::checks(&Layout::of(scenario), std::slice::from_ref(replication));
    let row = |name: String, value: f64| ([CHECK.to_owned(), String::new(), name], value);
    let violated = checks.iter().filter(|check| check.guarantees_of().is_some()).count();
    // Replace an infinite latency, which means that no request succeeded, with a finite value so that means stay
    // usable.
    let finite = |value: f64| if value.is_finite() { value } else { metric::FAILURE_MS };
    // If a check fails without producing a value, record the worst possible value. For example, `pager.delay` has no
    // value if an incident never paged.
    let worst = |expect: &Expect| if expect.below.is_some() && expect.above.is_none() { f64::INFINITY } else { 0.0 };
    let explicit = scenario.expect.iter().zip(checks.iter().filter(|check| check.guarantees_of().is_none()));
    let values = explicit.filter_map(|(expect, check)| {
        let value = check.value.or((check.verdict == Verdict::Fail).then(|| worst(expect)))?;
        Some(row(check_name(check), finite(value)))
    });
    values.chain([row(GUARANTEES.to_owned(), violated as f64)]).collect()
}

fn check_name(check: &Check) -> String {
    let name = check.slo().map_or_else(|| check.figure.clone(), |(workload, within)| format!("{workload} SLO{within}"));
    if check.during == During::Whole.to_string() { name } else { format!("{name} ({})", check.during) }
}

/// A check, and the index of the metric that holds its value.
pub(super) struct CheckRule {
    pub(super) metric: usize,
    pub(super) demand: String,
    pub(super) is_slo: bool,
    below: Option<f64>,
    above: Option<f64>,
}

impl CheckRule {
    pub(super) fn new(plan: &mut Plan, expect: &Expect, check: &Check) -> CheckRule {
        let read = |bound: &Option<Bound>| bound.as_ref().and_then(|bound| bound.in_unit(&check.unit).ok());
        // Lower the SLO target to the next smaller float, so that a value exactly at the target passes the strict
        // `above` comparison.
        let objective = expect.good.map(|good| (100.0 * good.fraction()).next_down());
        let below = read(&expect.below);
        let above = objective.or(read(&expect.above));
        let is_low = above.is_some_and(|limit| below.is_none() || check.value.is_some_and(|value| value <= limit));
        let metric = MetricValue::new(CHECK, "", &check_name(check), &check.unit, 0.0).metric;
        let metric = record(plan, Metric { better: if is_low { Better::Higher } else { Better::Lower }, ..metric });
        CheckRule { metric, demand: check.demand.clone(), is_slo: expect.slo.is_some(), below, above }
    }

    /// The implicit check that no store violates its consistency guarantees.
    pub(super) fn guarantees(plan: &mut Plan) -> CheckRule {
        let metric = record(plan, MetricValue::new(CHECK, "", GUARANTEES, "stores", 0.0).lower().metric);
        CheckRule { metric, demand: "none".to_owned(), is_slo: false, below: Some(f64::MIN_POSITIVE), above: None }
    }

    /// The verdict on the mean of `values`.
    pub(super) fn verdict(&self, values: &[f64]) -> Verdict {
        match mean(values) {
            value if value.is_nan() => Verdict::Inconclusive,
            value if self.below.is_none_or(|limit| value < limit) && self.above.is_none_or(|limit| value > limit) => {
                Verdict::Pass
            }
            _ => Verdict::Fail,
        }
    }

    /// Returns the mean of a check's per-replication `values`, and its verdict.
    ///
    /// `own` is the scenario's `replications` setting, so `gameday run` would see only that many values. If the check
    /// fails on those first values but not on all of them, the mean and verdict of the first values are returned
    /// instead.
    pub(super) fn judge(&self, values: &[f64], own: usize) -> (f64, Verdict) {
        let first = &values[..own.min(values.len())];
        let only_first_fail = self.verdict(values) != Verdict::Fail && self.verdict(first) == Verdict::Fail;
        let judged = if only_first_fail { first } else { values };
        (mean(judged), self.verdict(judged))
    }

    /// How far `value` is beyond the limit, or zero.
    pub(super) fn shortfall(&self, value: f64) -> f64 {
        let beyond = [self.below.map(|limit| value - limit), self.above.map(|limit| limit - value)];
        beyond.into_iter().flatten().fold(0.0, f64::max)
    }
}

pub(super) fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Pass => 0,
        Verdict::Inconclusive => 1,
        Verdict::Fail => 2,
    }
}
