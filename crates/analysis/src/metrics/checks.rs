//! Evaluates the `expect` entries of a scenario as pass, fail or inconclusive.
//!
//! A check applies to a metric over the whole run or over a time window. The metric's [estimate](super::confidence_intervals) is a
//! range of values. The check passes if the whole range meets the limit, fails if the whole range misses it, and is
//! inconclusive otherwise. The range is normally the confidence interval. If the data does not support a confidence
//! interval, a more cautious range is used. The results do not show that range.
//!
//! A fault or an incident widens the range, although the variation that it causes is not sampling noise. In a run with
//! a fault or an incident, a check therefore fails if its observed value misses the limit. The exception is a latency
//! check on a queue under constant load, because the random busy periods of such a queue are sampling noise.
//!
//! If a check requires a count below 1, the count must be zero in every replication, not only on average.
//!
//! A check on an alert or on notifications passes only if there is no [objection](alerts::objection): a reason to doubt
//! that the simulated value would hold in production.
//!
//! A violated consistency guarantee of a store is always reported as a failed check.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use gameday_engine::measure::subject::Subject;
use gameday_engine::measure::windows::Covered;
use gameday_engine::measure::{Measure, Readings, ServiceMeter, Tally};
use language::inputs::Inputs;
use language::layout::Layout;
use language::schema::{Bound, During, Expect, Scenario, Service, Workload};
use models::consensus::ConsensusGroupId;
use models::raft::check::Rule;
use models::traffic::{Arrivals, Profile};
use sim_core::harm::Harm;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::{Check, DegradedPeriod, Verdict};
use sim_core::{SimDuration, Time, metric};

use super::confidence_intervals::{self, Support, latency};
use super::derived_values::Totals;
use super::{Catalogue, Replication, alerts, derived_values, detect_incidents, load, stream};

/// Evaluates every `expect` entry of the scenario.
pub fn checks(layout: &Layout<'_>, replications: &[Replication]) -> Vec<Check> {
    // Several checks usually share a window, so the metrics of each window are cached.
    let mut parts: Vec<(During, Vec<Vec<MetricValue>>, OnceCell<Catalogue>)> = Vec::new();
    let mut checks = violated_guarantees(layout, replications);
    let totals: Vec<Totals> = replications.iter().map(|replication| Totals::new(layout, replication)).collect();
    for expect in &layout.scenario.expect {
        let known = parts.iter().position(|(during, ..)| *during == expect.during).unwrap_or_else(|| {
            let list =
                |replication: (&Replication, &Totals)| match replication.0.measure.windows.subjects(expect.during) {
                    Some(subjects) => nameable(layout, replication, expect.during, subjects),
                    None => nameable(layout, replication, expect.during, &Subject::all(layout.scenario)),
                };
            parts.push((expect.during, replications.iter().zip(&totals).map(list).collect(), OnceCell::new()));
            parts.len() - 1
        });
        checks.extend(check(layout, expect, (&parts[known].1, &parts[known].2), replications));
    }
    checks
}

/// A failed check for each consensus group that violated a guarantee. These are too serious to need an `expect` entry.
fn violated_guarantees(layout: &Layout<'_>, replications: &[Replication]) -> Vec<Check> {
    let of_run = |replication: &Replication| replication.measure.cluster.violations.0.clone();
    let mut runs: BTreeMap<ConsensusGroupId, Vec<(Time, Rule)>> = BTreeMap::new();
    for (at, (group, rule)) in replications.iter().flat_map(of_run) {
        runs.entry(group).or_default().push((at, rule));
    }
    let check = |(group, broken): (ConsensusGroupId, Vec<(Time, Rule)>)| {
        let (at, rule) = broken[0];
        let at = SimDuration::from_secs(at.as_nanos() / 1_000_000_000);
        let what = match rule {
            Rule::Linearizable => "a response missed an earlier write (a stale read or a lost write)",
            Rule::Acknowledged => "an acknowledged write was lost",
            Rule::Liveness => "no leader was elected although no fault was active",
            rule => rule.label(),
        };
        let times = match replications.len() {
            1 => String::new(),
            all => format!(", in {} of {all} replications", broken.len()),
        };
        Check {
            figure: Check::guarantees_id(layout.consensus_settings(group).0),
            demand: "kept".to_owned(),
            during: During::Whole.to_string(),
            value: None,
            low: None,
            high: None,
            unit: String::new(),
            verdict: Verdict::Fail,
            reason: format!("{what}, first at {at}{times}"),
        }
    };
    runs.into_iter().map(check).collect()
}

/// Evaluates one check. `metrics` has the metrics of its window in each replication.
fn check(
    layout: &Layout<'_>,
    expect: &Expect,
    (metrics, names): (&[Vec<MetricValue>], &OnceCell<Catalogue>),
    replications: &[Replication],
) -> Option<Check> {
    let scenario = layout.scenario;
    let during = expect.during;
    let mut label = name(expect);
    let mut is_latency = false;
    let mut occurrences = 0;
    let mut objection = None;
    // Ignore replications in which the check's window is empty. Nothing can fail in an empty window, so counting it
    // would pass the check without evidence.
    let measured = |values: &mut dyn Iterator<Item = f64>| -> Vec<f64> {
        let values =
            values.zip(replications).filter(|(value, replication)| !value.is_nan() && !is_empty(replication, during));
        values.map(|(value, _)| value).collect()
    };
    let (bounds, estimate) = match &expect.slo {
        Some(workload) => {
            let seen: Vec<_> =
                replications.iter().map(|replication| good(scenario, replication, workload, expect)).collect();
            let values = measured(&mut seen.iter().map(|(value, _)| *value));
            (
                Bounds::for_objective(expect)?,
                confidence_intervals::from_values(&values, &seen.first()?.1, replications.len(), "%"),
            )
        }
        None => {
            let text = expect.metric.as_deref()?;
            let first = metrics.first()?;
            let at = names.get_or_init(|| catalogue_of(scenario, first)).position(text).ok()?;
            let found = &metrics[0][at];
            is_latency = found.metric.unit == "ms";
            if Catalogue::is_cost_fallback(text, &found.metric) {
                label = format!("{text} ({})", found.metric.name);
            }
            let values = measured(&mut metrics.iter().map(|list| observed(list, at)));
            let bounds = Bounds::for_metric(expect, &found.metric.unit)?;
            if found.metric.counted && bounds.below == Some(1.0) && replications.len() > 1 {
                occurrences = values.iter().filter(|count| **count >= 1.0).count();
            }
            objection = alerts::objection(layout, &found.metric, (bounds.above, bounds.below), &values, replications);
            (bounds, confidence_intervals::estimate(layout, replications, during, found, &values))
        }
    };
    let is_disrupted = || replications.iter().any(|replication| is_disrupted(layout, replication, during));
    let is_steady = || replications.iter().all(|replication| is_steady(layout, replication));
    let (verdict, reason) = match estimate {
        None if replications.iter().all(|replication| is_empty(replication, during)) => {
            (Verdict::Inconclusive, format!("the window ({during}) contains no measured sampling interval"))
        }
        None => (Verdict::Inconclusive, "the metric has no observations".to_owned()),
        Some(_) if occurrences > 0 => {
            (Verdict::Fail, format!("the count is not zero in {occurrences} of {} replications", replications.len()))
        }
        Some(estimate) => match bounds.judge(estimate.range.0, estimate.range.1) {
            Verdict::Inconclusive
                if bounds.judge(estimate.value, estimate.value) == Verdict::Fail
                    && is_disrupted()
                    && !(is_latency && is_steady()) =>
            {
                (Verdict::Fail, "the observed value misses the limit in a run with a fault or an incident".to_owned())
            }
            Verdict::Inconclusive => (Verdict::Inconclusive, doubt(estimate.support).to_owned()),
            Verdict::Pass if may_be_lucky(scenario, expect, replications) && (!is_disrupted() || is_steady()) => {
                (Verdict::Inconclusive, FEW_BUSY_PERIODS_FOR_SLO.to_owned())
            }
            verdict if estimate.value.is_infinite() => (verdict, "no request succeeded".to_owned()),
            verdict => (verdict, String::new()),
        },
    };
    let objection = objection.filter(|_| verdict != Verdict::Fail);
    // Omit the value if this is an alerting check that cannot pass because the value is unreliable (`objection`). The
    // value itself may meet the limit, which would mislead readers and any study that evaluates checks by value.
    let estimate = estimate.filter(|_| objection.is_none());
    let (verdict, reason) = objection.unwrap_or((verdict, reason));
    let (low, high) = estimate.and_then(|estimate| estimate.interval()).unzip();
    Some(Check {
        figure: label,
        demand: bounds.demand,
        during: during.to_string(),
        value: estimate.map(|estimate| estimate.value),
        low,
        high,
        unit: bounds.unit,
        verdict,
        reason,
    })
}

const FEW_BUSY_PERIODS_FOR_SLO: &str = "latency is near the threshold, and the run has too few independent busy periods \
                                        to show how often it is exceeded; use a longer run or more replications";

/// Explains why a check whose estimated range includes its limit is inconclusive, and how to get a verdict.
fn doubt(support: Support) -> &'static str {
    match support {
        Support::Interval | Support::Value => {
            "the confidence interval includes the limit; more replications will narrow it"
        }
        Support::CorrelatedBatches => {
            "no confidence interval: the metric drifts during the run, and the limit is within its range; use several \
             replications"
        }
        Support::FewBusyPeriods => {
            "no confidence interval: the slow requests come from too few independent busy periods; use a longer run or \
             more replications"
        }
        Support::FewRequests => {
            "no confidence interval: too few requests were measured; use a longer run or more replications"
        }
    }
}

/// Whether a latency SLO may have been met by luck, because no long queue happened to form during the run. Such a run
/// has few or no slow requests, so the confidence interval for their percentage is too narrow and too low.
fn may_be_lucky(scenario: &Scenario, expect: &Expect, replications: &[Replication]) -> bool {
    let workload = expect.slo.as_deref().and_then(|name| scenario.workloads.get_index_of(name));
    let (Some(workload), Some(good), Some(within)) = (workload, expect.good, expect.within) else { return false };
    latency::may_exceed(replications, workload, expect.during, good.fraction(), within.as_secs_f64() * 1e3)
}

/// Whether a fault or an incident may have affected this part of the replication.
fn is_disrupted(layout: &Layout<'_>, replication: &Replication, during: During) -> bool {
    let windows = &replication.measure.windows;
    if during != During::BeforeFaults {
        return windows.saw_fault() || !detect_incidents(layout, replication).is_empty();
    }
    // No fault has been injected yet, so only an incident that starts within the window counts.
    let end = windows.covered(during).and_then(|covered| covered.ends.last()).map_or(0.0, |end| end.as_secs_f64());
    detect_incidents(layout, replication).iter().any(|incident| incident.from_s.unwrap_or(0.0) < end)
}

/// Whether the replication is a plain queueing network under constant load, whose only incidents are random busy
/// periods. An incident counts as a busy period if no request failed and the queues drained afterwards.
fn is_steady(layout: &Layout<'_>, replication: &Replication) -> bool {
    let scenario = layout.scenario;
    let is_constant = |workload: &Workload| {
        matches!(workload.rate, Some(Profile::Constant(_))) && workload.arrivals == Arrivals::default()
    };
    let is_busy_period = |incident: &DegradedPeriod| {
        incident.harm() == Harm::Requests && incident.failed == 0 && incident.to_s.is_some()
    };
    !scenario.has_cluster()
        && scenario.components.is_empty()
        && scenario.workloads.values().all(is_constant)
        && detect_incidents(layout, replication).iter().all(is_busy_period)
}

/// The value of the metric at index `at`. A latency is infinite if there were requests and none succeeded.
fn observed(list: &[MetricValue], at: usize) -> f64 {
    let MetricValue { metric, value, .. } = &list[at];
    let none_served = |other: &MetricValue| {
        let Metric { kind, subject, name, .. } = &other.metric;
        (kind, subject, name.as_str()) == (&metric.kind, &metric.subject, metric::OK_SHARE) && other.value == 0.0
    };
    if value.is_nan() && metric.name.starts_with("latency.") && list.iter().any(none_served) {
        f64::INFINITY
    } else {
        *value
    }
}

/// Whether the window contains no sampling interval.
fn is_empty(replication: &Replication, during: During) -> bool {
    replication.measure.windows.covered(during).is_some_and(|covered| covered.ends.is_empty())
}

/// The percentage of a workload's requests that met the SLO. Returns the overall value and the value of each batch,
/// from which the batch-means confidence interval is computed.
fn good(scenario: &Scenario, replication: &Replication, workload: &str, expect: &Expect) -> (f64, Vec<f64>) {
    let Some(index) = scenario.workloads.get_index_of(workload) else { return (f64::NAN, Vec::new()) };
    let tallies = tallies(&replication.measure, Subject::Workload(index), expect.during);
    let share = |tally: &Tally| tally.success_ratio(expect.within).map(|share| 100.0 * share);
    (share(&Tally::total(tallies)).unwrap_or(f64::NAN), tallies.iter().filter_map(share).collect())
}

/// Returns the request outcomes of `subject` in the period `during`, split into batches for the batch-means confidence
/// interval. For a time window, batches exist only for the subjects that the window's checks name.
pub(super) fn tallies(measure: &Measure, subject: Subject, during: During) -> &[Tally] {
    match during {
        During::Whole => &subject.meter(measure).sections,
        _ => measure.windows.requests(during, subject).map_or(&[], |requests| &requests.tallies),
    }
}

/// Returns all metrics if `during` is the whole run. For a time window, returns only the request and load metrics of
/// `subjects`.
fn window_metrics(
    layout: &Layout<'_>,
    (replication, totals): (&Replication, &Totals),
    during: During,
    subjects: &[Subject],
) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let Some(covered) = measure.windows.covered(during) else { return super::metrics(layout, replication) };
    let mut list = Vec::new();
    for &subject in subjects {
        let (kind, name) = subject.label(scenario);
        list.extend(stream(kind, name, tallies(measure, subject, during), covered.span, totals.predicts));
        if let Subject::Service(index) = subject {
            list.extend(gauges(name, &scenario.services[index], &measure.services[index], covered));
        }
    }
    list
}

fn gauges(name: &str, service: &Service, meter: &ServiceMeter, covered: &Covered) -> Vec<MetricValue> {
    let gauges = meter.gauges.each_ref().map(|readings| readings.of_steps(&covered.ends));
    let mean = |readings: &Readings| super::mean(readings.steps.iter().map(|(_, mean)| *mean));
    load(name, &gauges, service, &mean)
}

/// Every metric that a scenario reports for the whole run or for a window.
///
/// The list comes from an empty replication, because every replication has the same metrics in the same order.
pub fn known(layout: &Layout<'_>, during: During) -> Vec<Metric> {
    let empty = empty_replication(layout);
    let metrics =
        window_metrics(layout, (&empty, &Totals::new(layout, &empty)), during, &Subject::all(layout.scenario));
    metrics.into_iter().map(|value| value.metric).collect()
}

/// Every metric that a check or a study can name: the [`known`] ones, those of alerts, derived metrics and aliases.
pub fn catalogue(layout: &Layout<'_>, inputs: &Inputs, during: During) -> Catalogue {
    let empty = empty_replication(layout);
    let mut metrics = nameable(layout, (&empty, &Totals::new(layout, &empty)), during, &Subject::all(layout.scenario));
    if during == During::Whole {
        metrics.extend(alerts::unmeasured(inputs.watch.iter().flat_map(|watch| watch.names()).collect()));
    }
    catalogue_of(layout.scenario, &metrics)
}

fn catalogue_of(scenario: &Scenario, values: &[MetricValue]) -> Catalogue {
    Catalogue::new(values.iter().map(|value| value.metric.clone()).collect(), !scenario.nodes.is_empty())
}

/// The reported metrics of a window, followed by the derived ones.
fn nameable(
    layout: &Layout<'_>,
    replication: (&Replication, &Totals),
    during: During,
    subjects: &[Subject],
) -> Vec<MetricValue> {
    let mut list = window_metrics(layout, replication, during, subjects);
    list.extend(derived_values::metrics(layout, replication, during, subjects));
    list
}

fn empty_replication(layout: &Layout<'_>) -> Replication {
    Replication {
        measure: Measure::new(layout),
        end: sim_core::Time::ZERO,
        replicas: Vec::new(),
        node_hours: Vec::new(),
        on_demand_hours: Vec::new(),
        warm: Default::default(),
        unplaced: Vec::new(),
        alerts: None,
        telemetry: Default::default(),
        incidents: Default::default(),
    }
}

fn name(expect: &Expect) -> String {
    match (&expect.slo, expect.within) {
        (Some(workload), Some(within)) => Check::slo_id(workload, &format!(" within {within}")),
        (Some(workload), None) => Check::slo_id(workload, ""),
        (None, _) => expect.metric.clone().unwrap_or_default(),
    }
}

/// The limits of a check, in its metric's unit.
struct Bounds {
    below: Option<f64>,
    above: Option<f64>,
    at_least: Option<f64>,
    unit: String,
    demand: String,
}

impl Bounds {
    /// The bounds of an SLO check.
    fn for_objective(expect: &Expect) -> Option<Bounds> {
        let good = expect.good?;
        let at_least = Some(100.0 * good.fraction());
        let demand = format!("at least {good}");
        Some(Bounds { below: None, above: None, at_least, unit: "%".to_owned(), demand })
    }

    /// The bounds of a check on a metric in `unit`.
    fn for_metric(expect: &Expect, unit: &str) -> Option<Bounds> {
        let read = |limit: &Option<Bound>| limit.as_ref().map(|limit| limit.in_unit(unit)).transpose().ok();
        let texts = [("above", &expect.above), ("below", &expect.below)];
        let texts =
            texts.iter().filter_map(|(side, limit)| limit.as_ref().map(|limit| format!("{side} {}", limit.0.trim())));
        let demand = texts.collect::<Vec<_>>().join(", ");
        let below = read(&expect.below)?;
        let above = read(&expect.above)?;
        Some(Bounds { below, above, at_least: None, unit: unit.to_owned(), demand })
    }

    /// The verdict on a metric whose value is between `low` and `high`.
    fn judge(&self, low: f64, high: f64) -> Verdict {
        // For each limit: whether the whole range meets it, and whether the whole range misses it.
        let sides = [
            self.below.map(|limit| (high < limit, low >= limit)),
            self.above.map(|limit| (low > limit, high <= limit)),
            self.at_least.map(|limit| (low >= limit, high < limit)),
        ];
        let mut sides = sides.into_iter().flatten();
        match (sides.clone().all(|(keeps, _)| keeps), sides.any(|(_, breaks)| breaks)) {
            (true, _) => Verdict::Pass,
            (_, true) => Verdict::Fail,
            _ => Verdict::Inconclusive,
        }
    }
}
