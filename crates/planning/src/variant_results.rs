//! A trial: the checks and metrics that are kept from the replications of one variant of a scenario.

use gameday_analysis::run::Run;
use gameday_experiments::study::Record;
use language::schema::{Bound, During, Expect, Scenario};
use serde::{Deserialize, Serialize};
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::{Check, Results, Verdict};

use crate::load_scaling;
use crate::results::CheckValue;

/// The metrics that a trial stores for the run, each workload, each service and the cluster. The run's harm metrics are
/// stored too.
const KEPT: [(&str, &[&str]); 4] = [
    ("run", &["requests", "rate", "unfinished", "good_share", "latency.mean", "latency.p50", "latency.p99"]),
    ("workload", &["requests", "unfinished", "rate", "good_share", "latency.p50", "latency.p99"]),
    ("service", &["rate", "attempts", "utilisation", "cpu", "replicas.mean"]),
    ("cluster", &["nodes", "node_hours", "cost", "pods.pending"]),
];
/// The utilisation, in percent, at which a service counts as saturated.
///
/// A run is checked for a growing backlog if a service is saturated. It is also checked if the number of requests in
/// flight grows by more than the factor `GROWTH` from the second quarter of the run to the last.
const SATURATED: f64 = 90.0;
const GROWTH: f64 = 1.5;
/// The number of intervals into which a run is split. The busiest interval gives the peak CPU use.
const PARTS: usize = 10;
/// A run may end with some extra requests in flight by chance. This noise level is estimated as `sqrt(total requests) /
/// BACKLOG_NOISE_DIVISOR`, and is allowed for when detecting a backlog.
const BACKLOG_NOISE_DIVISOR: f64 = 2.0;
/// A growing backlog is statistically significant if the excess in-flight requests exceed this multiple of the noise
/// level.
const CERTAIN_BACKLOG: f64 = 2.0;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Trial {
    pub(crate) checks: Vec<CheckValue>,
    /// Why the variant is invalid, or exceeded a limit of the simulator.
    pub(crate) error: Option<String>,
    /// The causes of the worst incident, root cause first, as (where it occurred, description).
    pub(crate) causes: Vec<(String, String)>,
    /// The stored metrics, as (kind of owner such as "service", owner's name, metric name, value).
    metrics: Vec<(String, String, String, f64)>,
}

impl Trial {
    pub(crate) fn failed(error: String) -> Trial {
        Trial { error: Some(error), ..Trial::default() }
    }

    pub(crate) fn from_run(scenario: &Scenario, Run { results, overload, .. }: Run) -> Trial {
        if let Some(error) = overload {
            return Trial::failed(error);
        }
        // `results.checks` begins with automatic checks for violated data store guarantees, which have no `expect`
        // entry. Pair them with `None`, so that the remaining checks line up with `scenario.expect`.
        let implicit = results.checks.len().saturating_sub(scenario.expect.len());
        let expectations = std::iter::repeat_n(None, implicit).chain(scenario.expect.iter().map(Some));
        let checks = results.checks.iter().zip(expectations).map(|(check, expect)| judge(check, expect)).collect();
        let chain = results.troubles.iter().take(1).flat_map(|incident| incident.why.chain.iter().rev());
        let causes = chain.map(|cause| (cause.at.clone(), cause.claim.clone())).collect();
        let mut trial = Trial { checks, error: None, causes, metrics: metrics(&results) };
        let is_saturated = trial.busiest().first().is_some_and(|(_, percent)| *percent >= SATURATED);
        if load_scaling::is_constant(scenario) && (is_saturated || piles_up(&results)) {
            trial.checks.extend(trial.growing_backlog());
        }
        trial
    }

    pub(crate) fn metric(&self, kind: &str, subject: &str, name: &str) -> Option<f64> {
        self.metrics
            .iter()
            .find(|entry| (&*entry.2, &*entry.1, &*entry.0) == (name, subject, kind))
            .map(|entry| entry.3)
    }

    /// The percentage of a service's workers or CPU that is busy, whichever is higher.
    pub(crate) fn utilisation(&self, service: &str) -> Option<f64> {
        ["utilisation", "cpu"].iter().filter_map(|name| self.metric("service", service, name)).reduce(f64::max)
    }

    /// The services with their utilisation, busiest first. In a tie, CPU utilisation ranks above worker utilisation,
    /// because workers may only be waiting for other services.
    pub(crate) fn busiest(&self) -> Vec<(&str, f64)> {
        let loads =
            self.metrics.iter().filter(|entry| entry.0 == "service" && ["utilisation", "cpu"].contains(&&*entry.2));
        let mut loads: Vec<_> = loads.collect();
        sim_core::order::Order::order_by(&mut loads[..], |a, b| b.3.total_cmp(&a.3).then(a.2.cmp(&b.2)));
        loads.into_iter().map(|entry| (entry.1.as_str(), entry.3)).collect()
    }

    pub(crate) fn passes(&self) -> bool {
        self.error.is_none() && self.checks.iter().all(|check| check.passes)
    }

    /// Whether the trial's pass or fail verdict is statistically significant, so sampling error cannot explain it.
    pub(crate) fn is_certain(&self) -> bool {
        match self.passes() {
            true => self.checks.iter().all(|check| check.is_certain),
            false => self.error.is_some() || self.checks.iter().any(|check| !check.passes && check.is_certain),
        }
    }

    /// Returns the smallest relative headroom of any check. It is negative if a check fails.
    pub(crate) fn margin(&self) -> f64 {
        let own = |check: &CheckValue| match check.margin {
            Some(margin) if (margin >= 0.0) == check.passes => margin,
            _ if check.passes => 0.0,
            _ => -1.0,
        };
        if self.error.is_some() { f64::MIN } else { self.checks.iter().map(own).fold(1.0, f64::min) }
    }

    /// Returns a failed check if requests are piling up. A short run can end before the backlog violates any other
    /// check.
    fn growing_backlog(&self) -> Option<CheckValue> {
        let of_run = |name| self.metric("run", "", name);
        // By Little's law, a steady system has about rate × mean latency requests in flight. Any unfinished requests
        // beyond that number are the backlog.
        let excess = of_run("unfinished")? - of_run("rate")? * of_run("latency.mean")? / 1e3;
        let noise = of_run("requests")?.sqrt() / BACKLOG_NOISE_DIVISOR;
        (excess > noise).then(|| CheckValue {
            check: "no growing backlog".to_owned(),
            value: of_run("unfinished"),
            unit: "requests".to_owned(),
            passes: false,
            is_certain: excess > CERTAIN_BACKLOG * noise,
            margin: Some(1.0 - excess / noise),
            reason: "requests pile up, so a longer run would fail".to_owned(),
        })
    }
}

/// Whether the total number of requests in the services is still growing late in the first replication.
fn piles_up(results: &Results) -> bool {
    let columns =
        || results.series("queue").into_iter().flat_map(|series| &series.groups).flat_map(|group| &group.values);
    let quarter = |at: usize| -> f64 {
        let mean = |values: &Vec<f64>| {
            sim_core::stats::mean(values[at * values.len() / 4..(at + 1) * values.len() / 4].iter().copied())
        };
        columns().map(mean).sum()
    };
    quarter(3) > GROWTH * quarter(1)
}

fn judge(check: &Check, expect: Option<&Expect>) -> CheckValue {
    let margin_of = |value: Option<f64>| margin(expect?, &check.unit, value?);
    let margin = margin_of(check.value);
    let passes =
        check.verdict == Verdict::Pass || check.verdict != Verdict::Fail && margin.is_some_and(|margin| margin > 0.0);
    // Treat a failed check as uncertain if part of its confidence interval meets the limit. That can happen because, in
    // a run with an incident, the verdict uses only the observed value.
    let could_pass = [check.low, check.high].into_iter().filter_map(margin_of).any(|margin| margin > 0.0);
    let is_certain = match check.verdict {
        Verdict::Pass => true,
        Verdict::Fail => !could_pass || margin.is_some_and(|margin| margin > 0.0),
        Verdict::Inconclusive => check.value.is_none(),
    };
    let name = check.slo().map_or_else(|| check.figure.clone(), |(workload, within)| format!("{workload} SLO{within}"));
    let window = if check.during == During::Whole.to_string() { String::new() } else { format!(", {}", check.during) };
    CheckValue {
        check: format!("{name} ({}{window})", check.demand),
        value: check.value.filter(|value| value.is_finite()),
        unit: check.unit.clone(),
        passes,
        is_certain,
        margin,
        reason: check.reason.clone(),
    }
}

/// Returns the headroom between `value` and the check's limit, as a fraction of the limit. For a lower limit on a
/// percentage, returns the unused fraction of the error budget.
fn margin(expect: &Expect, unit: &str, value: f64) -> Option<f64> {
    let limit = |bound: &Option<Bound>| bound.as_ref()?.in_unit(unit).ok();
    let share = |room: f64, of: f64| (room / of.abs().max(1e-9)).clamp(-1e9, 1e9);
    let least = expect.good.map(|good| 100.0 * good.fraction()).or(limit(&expect.above));
    let above = least.map(|least| share(value - least, if unit == "%" { 100.0 - least } else { least }));
    let below = limit(&expect.below).map(|most| share(most - value, most));
    above.into_iter().chain(below).reduce(f64::min).filter(|margin| !margin.is_nan())
}

fn metrics(results: &Results) -> Vec<(String, String, String, f64)> {
    let is_kept = |kind: &str, name: &str| KEPT.iter().any(|(own, names)| *own == kind && names.contains(&name));
    let kept = results.figures.iter().filter(|MetricValue { metric: Metric { kind, name, .. }, .. }| {
        is_kept(kind, name) || kind == "run" && name.starts_with("harm.")
    });
    let mut all: Vec<_> = kept
        .map(|entry| (entry.metric.kind.clone(), entry.metric.subject.clone(), entry.metric.name.clone(), entry.value))
        .collect();
    if let Some(series) = results.series("utilisation")
        && let Some(column) = series.columns.iter().position(|column| column.name == "cpu")
    {
        for group in &series.groups {
            let values = &group.values[column];
            let means = values.chunks(values.len().div_ceil(PARTS).max(1));
            let peak = means.map(|part| sim_core::stats::mean(part.iter().copied())).fold(f64::NAN, f64::max);
            all.push(("service".to_owned(), group.subject.clone(), "cpu.peak".to_owned(), peak));
        }
    }
    all.retain(|entry| entry.3.is_finite());
    all
}

impl Record for Trial {
    fn text(&self) -> String {
        serde_json::to_string(self).expect("a trial has only text and finite numbers") + "\n"
    }

    fn parse(text: &str) -> Option<Trial> {
        serde_json::from_str(text).ok()
    }
}
