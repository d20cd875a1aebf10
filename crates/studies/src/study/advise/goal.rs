//! Chooses the metric that `advise` optimises by default, from the runs of the unchanged scenario.
//!
//! The goal is the first of these that applies: data loss, the harm of the worst incident, a failed check, bad
//! requests, and p99 latency. Data loss comes first because request metrics count a lost but acknowledged write as a
//! success.

use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Attention, Better, Metric, MetricValue};
use sim_core::results::{DegradedPeriod, Results};

use super::criteria::Criteria;
use super::report::Standing;
use super::runner::Runner;
use crate::study::{Goal, Limit};

/// The goal used if the user gives none. [`choose`] may replace it.
pub(super) const DEFAULT: &str = "max good_share";
/// If the baseline has at least this percentage of good requests and no incident, the goal becomes latency.
const NEARLY_ALL: f64 = 99.9;

/// Sets the goal of the plan, and returns the health of the baseline.
pub(super) fn choose(runner: &mut Runner<'_>, criteria: &Criteria, baseline: &Results) -> Standing {
    let plan = &runner.configs.plan;
    let scenario = runner.configs.base();
    let mean = |metric: &Metric| runner.mean(0, plan.index_of(metric));
    let good_share = plan.goal.as_ref().expect("the request has the default goal").metric.clone();
    let good = mean(&good_share);
    let ok = mean(&success_rate());
    let worst = baseline.troubles.first().map(DegradedPeriod::harm);

    let losses = plan.metrics.iter().filter(|metric| metric.attention == Attention::Loss && mean(metric) > 0.0);
    let loss = losses.max_by(|a, b| mean(a).total_cmp(&mean(b)));
    let harm = worst.filter(|harm| *harm != Harm::Requests).map(|harm| &plan.metrics[criteria.metric_of(harm)]);
    let check = criteria.failed_check(runner).filter(|_| worst.is_none()).map(|index| &plan.metrics[index]);
    let p99 = plan.metrics.iter().find(|metric| metric.label() == metric::LATENCY_ALL_P99);
    let has_threshold = scenario.workloads.keys().any(|name| scenario.limit(name).is_some());
    // If no latency threshold is configured, the default may not suit the system. Use the success rate as the goal
    // instead in two cases: almost all successful requests are slow, or most are slow and there are more failed
    // requests than slow ones.
    let is_slow = !has_threshold && ok >= 1.0 && (good < 1.0 || good < ok / 2.0 && ok - good < 100.0 - ok);

    let (metric, standing) = match (loss.or(harm).or(check), p99) {
        (Some(metric), _) => (metric.clone(), Standing::Curable),
        _ if !runner.assess(0, usize::MAX).is_eligible() && !is_slow => (good_share.clone(), Standing::Curable),
        _ if worst.is_none() && good >= 100.0 => (good_share.clone(), Standing::Well),
        (_, Some(p99)) if worst.is_none() && good >= NEARLY_ALL => (p99.clone(), Standing::NearlyWell),
        _ if is_slow => (success_rate(), Standing::Curable),
        _ => (good_share.clone(), Standing::Curable),
    };
    let plan = &mut runner.configs.plan;
    if standing == Standing::NearlyWell {
        let text = format!("{} > {NEARLY_ALL}%", good_share.label());
        plan.limits.push(Limit { metric: good_share, below: false, value: NEARLY_ALL, text });
    }
    plan.goal = Some(Goal { least: metric.better != Better::Higher, metric });
    standing
}

/// The percentage of requests that succeed, however slowly.
pub(super) fn success_rate() -> Metric {
    MetricValue::new("run", "", metric::OK_SHARE, "%", 0.0).higher().metric
}
