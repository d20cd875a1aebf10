//! Presents the value of each of the scenario's checks as a metric, so that it can be a goal and be compared in pairs.

use gameday_analysis::assessment::{AssessedCheck, Assessment, CheckId, Evidence, assess};
use gameday_loader::schema::{Bound, Expect};
use sim_core::metric;
use sim_core::metric_value::{Better, Metric, MetricValue};
use sim_core::results::Verdict;

use super::criteria::record;
use crate::study::Plan;

/// The kind of the metrics that hold check values. They are derived from the evidence, and are not stored.
pub(in crate::study) const CHECK: &str = "expect";
/// The name of the implicit check that counts how many data stores violated their consistency guarantees.
const GUARANTEES: &str = "violated consistency guarantees";

/// Sets the `values` of those `metrics` that are checks, from the `evidence` of one replication.
pub(in crate::study) fn fill_check_values(metrics: &[Metric], evidence: &Evidence, values: &mut [f64]) {
    if evidence.incomplete.is_some() || metrics.iter().all(|metric| metric.kind != CHECK) {
        return;
    }
    let assessment = assess(&[evidence]);
    let value_of = |metric: &Metric| {
        if metric.name == GUARANTEES {
            return Some(violations(&assessment).count() as f64);
        }
        let check = &assessment.checks().iter().find(|own| name(own) == metric.name)?.check;
        // A check can fail without a value. For example, `pager.delay` has none if an incident never paged.
        let worst = if metric.better == Better::Lower { f64::INFINITY } else { 0.0 };
        let value = check.value.or((check.verdict == Verdict::Fail).then_some(worst))?;
        // Keep means usable if no request succeeded.
        Some(if value.is_finite() { value } else { metric::FAILURE_MS })
    };
    for (metric, value) in metrics.iter().zip(values).filter(|(metric, _)| metric.kind == CHECK) {
        *value = value_of(metric).unwrap_or(f64::NAN);
    }
}

fn violations(assessment: &Assessment) -> impl Iterator<Item = &AssessedCheck> {
    assessment.checks().iter().filter(|own| matches!(own.id, CheckId::Guarantees(_)))
}

fn name(AssessedCheck { name, window, .. }: &AssessedCheck) -> String {
    window.as_ref().map_or_else(|| name.clone(), |window| format!("{name} ({window})"))
}

/// A check, and the index of the metric that holds its value.
pub(super) struct CheckRule {
    pub(super) metric: usize,
    pub(super) demand: String,
    pub(super) is_slo: bool,
    /// The index of the `expect` entry. `None` for the consistency guarantees of all stores.
    index: Option<usize>,
    below: Option<f64>,
    above: Option<f64>,
}

impl CheckRule {
    /// The rule for the `expect` entry with this index. `found` is its result in the baseline.
    pub(super) fn new(plan: &mut Plan, (index, expect): (usize, &Expect), found: &AssessedCheck) -> CheckRule {
        let check = &found.check;
        let read = |bound: &Option<Bound>| bound.as_ref().and_then(|bound| bound.in_unit(&check.unit).ok());
        let below = read(&expect.below);
        let above = expect.good.map(|good| 100.0 * good.fraction()).or(read(&expect.above));
        let is_low = above.is_some_and(|limit| below.is_none() || check.value.is_some_and(|value| value <= limit));
        let metric = MetricValue::new(CHECK, "", &name(found), &check.unit, 0.0).metric;
        let metric = record(plan, Metric { better: if is_low { Better::Higher } else { Better::Lower }, ..metric });
        CheckRule {
            metric,
            demand: check.demand.clone(),
            is_slo: expect.slo.is_some(),
            index: Some(index),
            below,
            above,
        }
    }

    /// The implicit check that no store violates its consistency guarantees.
    pub(super) fn guarantees(plan: &mut Plan) -> CheckRule {
        let metric = record(plan, MetricValue::new(CHECK, "", GUARANTEES, "stores", 0.0).lower().metric);
        CheckRule { metric, demand: "none".to_owned(), is_slo: false, index: None, below: Some(0.0), above: None }
    }

    /// The result of this check in `assessment`. `None` for guarantees that were kept.
    pub(super) fn result<'a>(&self, assessment: &'a Assessment) -> Option<&'a AssessedCheck> {
        self.index.map_or_else(|| violations(assessment).next(), |index| assessment.expectation(index))
    }

    /// How the check stands in `assessment`, whether or not there are enough replications for a verdict.
    pub(super) fn status(&self, assessment: &Assessment) -> Status {
        match self.result(assessment) {
            Some(own) if own.check.verdict == Verdict::Inconclusive && own.check.value.is_none() => Status::NoData,
            Some(own) if !own.is_acceptable() => Status::Missed,
            _ => Status::Met,
        }
    }

    /// How far `value` is beyond the limit, or zero.
    pub(super) fn shortfall(&self, value: f64) -> f64 {
        let beyond = [self.below.map(|limit| value - limit), self.above.map(|limit| limit - value)];
        beyond.into_iter().flatten().fold(0.0, f64::max)
    }
}

/// Whether the value of a check meets its limit, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    Met,
    NoData,
    Missed,
}
