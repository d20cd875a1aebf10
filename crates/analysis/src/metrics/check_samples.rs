//! Measures each `expect` entry in one replication. The [assessment](crate::assessment) judges these samples.

use gameday_availability::Unavailability;
use gameday_engine::measure::Tally;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Bound, During, Expect, Scenario, Step, walk};
use serde::{Deserialize, Serialize};
use sim_core::metric_value::{Better, Metric, MetricValue};
use sim_core::results::Check;
use sim_core::{SimDuration, metric};

use super::alerts::AlertSample;
use super::check_metrics::{catalogue_of, nameable, tallies};
use super::confidence_intervals::latency::{self, PackedBatch, Statistic};
use super::derived_values::{self, Totals};
use super::{Catalogue, Replication, aggregation};
use crate::incidents::detect_incidents;

/// A check on the mean latency of successful requests may leave out at most this fraction of the demand. A percentile
/// may leave out the fraction above it.
const LEFT_OUT_MAX: f64 = 0.01;

/// What a check requires. It is the same in every replication.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rule {
    /// The identifier in [`Check::figure`].
    pub(crate) figure: String,
    /// The name in text, such as "users SLO within 500ms".
    pub(crate) name: String,
    pub(crate) demand: String,
    pub(crate) during: During,
    pub(crate) unit: String,
    pub(crate) below: Option<f64>,
    pub(crate) above: Option<f64>,
    /// The target of an SLO, in percent.
    pub(crate) at_least: Option<f64>,
    /// The latency threshold of an SLO, in milliseconds.
    pub(crate) within_ms: Option<f64>,
    /// Whether the metric counts events.
    pub(crate) is_count: bool,
    /// Whether the metric is the largest value of something.
    #[serde(default)]
    pub(crate) is_maximum: bool,
    /// Whether the check verifies that a failure is reproduced, such as "error_rate above 20%".
    pub(crate) expects_harm: bool,
    /// The statistic of [`CheckSample::latency`] that the check depends on.
    pub(crate) statistic: Option<Statistic>,
}

/// The value of a check in one replication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Observation {
    /// The metric has no observations.
    #[default]
    Missing,
    /// The check's window contains no sampling interval.
    EmptyWindow,
    /// The metric is a latency, and no request succeeded.
    NoSuccess,
    Value(f64),
}

/// The measurements of one check in one replication.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct CheckSample {
    pub(crate) rule: Rule,
    pub(crate) observation: Observation,
    /// The value in each batch of the replication, if it has one.
    pub(crate) batches: Vec<Option<f64>>,
    /// The latencies of each batch, if the check depends on them.
    pub(crate) latency: Option<Vec<PackedBatch>>,
    /// For a latency of successful requests: the fraction of the demand that it leaves out and that no other check
    /// covers, and the largest acceptable fraction.
    pub(crate) left_out: Option<(f64, f64)>,
    /// The number of requests, for a percentage of them, or for a count of failed ones in a scenario with random errors.
    pub(crate) trials: Option<u64>,
    /// For a percentage of requests: the [latency](super::queue_limits) from which queueing can make requests bad.
    #[serde(default)]
    pub(crate) queue_limit_ms: Option<f64>,
    /// The number of requests that [share one call](super::batched_calls).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) batch_size: Option<f64>,
    /// For a metric of journeys: those that the run has cut short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unfinished_journeys: Option<super::journeys::Unfinished>,
    /// Whether a fault or an incident may have affected the check's window.
    pub(crate) is_disrupted: bool,
    pub(crate) alerts: Option<AlertSample>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) estimated: Option<Estimated>,
}

impl Observation {
    /// The value, which is infinite if no request succeeded.
    pub(crate) fn value(self) -> Option<f64> {
        match self {
            Observation::Missing | Observation::EmptyWindow => None,
            Observation::NoSuccess => Some(f64::INFINITY),
            Observation::Value(value) => Some(value),
        }
    }
}

/// The metrics that checks can name in one window.
struct Window {
    during: During,
    values: Vec<MetricValue>,
    names: Catalogue,
}

/// Measures every check. `whole` holds the metrics of the whole run. Also returns the metric that each check names.
pub(crate) fn samples(
    layout: &Layout<'_>,
    replication: &Replication,
    whole: &[MetricValue],
) -> Vec<(CheckSample, Option<MetricValue>)> {
    let scenario = layout.scenario;
    let windows = windows(layout, replication, whole);
    let find = |expect: &Expect| {
        let window = windows.iter().find(|window| window.during == expect.during)?;
        Some((window, &window.values[window.names.position(expect.metric.as_deref()?).ok()?]))
    };
    let found: Vec<_> = scenario.expect.iter().map(find).collect();
    let shares = scenario.expect.iter().zip(&found).filter_map(|(expect, found)| {
        let subject = match (&expect.slo, found) {
            (Some(workload), _) => Subject::find(scenario, "workload", workload),
            (_, Some((_, own))) if limits_failures(expect, &own.metric) => subject(layout, &own.metric),
            _ => None,
        };
        Some((expect.during, subject?))
    });
    let has_random_errors = has_random_errors(scenario);
    let queue_limit = super::queue_limits::shortest(scenario, &replication.measure);
    let batch_sizes = super::batched_calls::mean_sizes(layout, &replication.measure, whole);
    let sampler = Sampler { layout, replication, limited_failures: shares.collect(), has_random_errors, queue_limit };
    let sample = |(expect, found): (&Expect, &Option<(&Window, &MetricValue)>)| {
        let mut sample = match (&expect.slo, found) {
            (Some(workload), _) => sampler.objective(expect, workload),
            (None, Some((window, value))) => sampler.metric(expect, value, &window.values),
            (None, None) => CheckSample { rule: metric_rule(expect, None), ..CheckSample::default() },
        };
        sample.rule.expects_harm |= scenario.task.is_some();
        let of_slo = expect.slo.as_ref().and_then(|workload| Subject::find(scenario, "workload", workload));
        let checked = of_slo.or_else(|| subject(layout, &found.as_ref()?.1.metric));
        sample.batch_size = checked.and_then(|subject| batch_sizes.get(&subject).copied());
        sample.is_disrupted = sampler.is_disrupted(expect.during);
        // Nothing can fail in an empty window, so its value would pass the check without evidence.
        if replication.measure.windows.covered(expect.during).is_some_and(|covered| covered.ends.is_empty()) {
            sample.observation = Observation::EmptyWindow;
        }
        (sample, found.map(|(_, value)| value.clone()))
    };
    scenario.expect.iter().zip(&found).map(sample).collect()
}

/// Computes the metrics of each window that a check on a metric uses.
fn windows(layout: &Layout<'_>, replication: &Replication, whole: &[MetricValue]) -> Vec<Window> {
    let scenario = layout.scenario;
    let totals = std::cell::LazyCell::new(|| Totals::new(layout, replication));
    let mut windows: Vec<Window> = Vec::new();
    for during in scenario.expect.iter().filter(|expect| expect.metric.is_some()).map(|expect| expect.during) {
        if windows.iter().any(|window| window.during == during) {
            continue;
        }
        let values = match replication.measure.windows.subjects(during) {
            Some(subjects) => nameable(layout, (replication, &totals), during, subjects),
            None => {
                let derived = derived_values::metrics(layout, (replication, &totals), during, &Subject::all(scenario));
                [whole, &derived].concat()
            }
        };
        windows.push(Window { during, names: catalogue_of(scenario, &values), values });
    }
    windows
}

fn subject(layout: &Layout<'_>, metric: &Metric) -> Option<Subject> {
    Subject::find(layout.scenario, &metric.kind, &metric.subject)
}

/// The requests of a batch that have an outcome, including those that hang and those that blocked users did not send.
pub(super) fn demand(tally: &Tally) -> u64 {
    tally.ended() + tally.overdue + tally.unsent()
}

/// Whether the check says how many requests may or must fail.
fn limits_failures(expect: &Expect, metric: &Metric) -> bool {
    let shares = [metric::OK_SHARE, metric::GOOD_SHARE, metric::ERROR_RATE, metric::FAILED];
    shares.contains(&metric.name.as_str()) && (expect.above.is_some() || expect.below.is_some())
}

/// Whether the scenario makes some responses fail by chance, so that a short run may see none of them.
fn has_random_errors(scenario: &Scenario) -> bool {
    let of_services = scenario
        .services
        .values()
        .flat_map(|service| service.groups.iter().filter_map(|group| group.error_rate).chain([service.error_rate]));
    let of_versions = scenario.releases.iter().flat_map(|own| [own.version.error_rate, own.version.bad_keys]);
    let mut has_failing_step = false;
    for steps in scenario.services.values().flat_map(|service| service.endpoints.values()) {
        walk("", steps, &mut |_, step| {
            has_failing_step |= matches!(step, Step::Fail(_)) || matches!(step, Step::Answer(own) if !own.is_served());
        });
    }
    has_failing_step
        || of_services.chain(of_versions).any(|share| share.fraction() > 0.0)
        || scenario.injections().any(|spec| spec.what.properties().fails_responses)
}

struct Sampler<'a> {
    layout: &'a Layout<'a>,
    replication: &'a Replication,
    /// The windows and subjects whose failures a check limits.
    limited_failures: Vec<(During, Subject)>,
    has_random_errors: bool,
    queue_limit: Option<SimDuration>,
}

impl Sampler<'_> {
    fn objective(&self, expect: &Expect, workload: &str) -> CheckSample {
        let rule = slo_rule(expect, workload);
        let subject = Subject::find(self.layout.scenario, "workload", workload);
        let tallies = subject.map_or(&[][..], |subject| tallies(&self.replication.measure, subject, expect.during));
        let share = |tally: &Tally| tally.success_ratio(expect.within).map(|share| 100.0 * share);
        let sample = CheckSample {
            observation: share(&Tally::total(tallies)).map_or(Observation::Missing, Observation::Value),
            batches: tallies.iter().map(share).filter(Option::is_some).collect(),
            trials: subject.filter(|_| rule.at_least != Some(100.0)).map(|subject| self.trials(subject, expect.during)),
            rule,
            ..CheckSample::default()
        };
        self.with_latencies(sample, subject, expect.within)
    }

    /// Adds the latencies to a check on a percentage of requests, if a long queue can make requests bad.
    fn with_latencies(
        &self,
        mut sample: CheckSample,
        subject: Option<Subject>,
        threshold: Option<SimDuration>,
    ) -> CheckSample {
        let rule = &mut sample.rule;
        let good = rule.at_least.or(rule.above).or(rule.below.map(|percent| 100.0 - percent));
        let good = good.filter(|percent| rule.unit == "%" && *percent > 0.0 && *percent < 100.0);
        let limit = threshold.into_iter().chain(self.queue_limit).min();
        let (Some(good), Some(subject), Some(limit)) = (good, subject, limit) else { return sample };

        let tallies = tallies(&self.replication.measure, subject, rule.during);
        rule.statistic = Some(Statistic::Percentile(good / 100.0));
        sample.latency = Some(tallies.iter().map(|tally| PackedBatch::of(tally, false)).collect());
        sample.queue_limit_ms = Some(1e3 * limit.as_secs_f64());
        sample
    }

    /// Measures a check on the metric `found`, which is one of the `values` of its window.
    fn metric(&self, expect: &Expect, found: &MetricValue, values: &[MetricValue]) -> CheckSample {
        let rule = metric_rule(expect, Some(&found.metric));
        let batches = latency::batches(self.layout, self.replication, expect.during, &found.metric);
        let limits_count = found.metric.name == metric::FAILED && rule.above.is_none() && rule.during == During::Whole;
        let has_trials = limits_count && self.has_random_errors || aggregation::is_share_of_requests(&found.metric);
        let of_trials = subject(self.layout, &found.metric).filter(|_| has_trials);
        let sample = CheckSample {
            queue_limit_ms: None,
            batch_size: None,
            trials: of_trials
                .map(|subject| self.trials(subject, expect.during))
                .or_else(|| self.other_trials(&found.metric)),
            observation: observe(found, values),
            batches: found.sections.iter().map(|value| value.is_finite().then_some(*value)).collect(),
            latency: batches,
            left_out: self.left_out(&rule, &found.metric),
            alerts: AlertSample::new(self.layout, self.replication, &found.metric, (rule.above, rule.below)),
            estimated: None,
            unfinished_journeys: super::journeys::unfinished(
                self.layout.scenario,
                &self.replication.measure,
                &found.metric,
            ),
            is_disrupted: false,
            rule,
        };

        let with_threshold = of_trials.filter(|_| found.metric.name == metric::GOOD_SHARE);
        let threshold = with_threshold.map(|subject| subject.meter(&self.replication.measure).threshold);
        self.with_latencies(sample, of_trials, threshold)
    }

    fn trials(&self, subject: Subject, during: During) -> u64 {
        tallies(&self.replication.measure, subject, during).iter().map(demand).sum()
    }

    /// The number of observations behind a percentage of journeys, of a fault or of a component.
    fn other_trials(&self, metric: &Metric) -> Option<u64> {
        if metric.kind == "workload" {
            return super::journeys::journeys_behind(self.layout.scenario, &self.replication.measure, metric);
        }
        if metric.kind == "fault" {
            return super::chaos::requests_behind(self.layout, self.replication, metric);
        }

        let component = self.layout.scenario.components.get_index_of(&metric.subject)?;
        let meters = &self.replication.measure.components[component];
        let meter = meters.iter().find(|meter| meter.reading.name == metric.name)?;
        matches!(meter.reading.kind, models::component::Kind::Share).then_some(meter.all.weight as u64)
    }

    /// For an upper limit on the latency of successful requests, measures the demand that the latency says nothing
    /// about: the requests that failed, unless another check limits those, and the slow ones that were not sent.
    fn left_out(&self, rule: &Rule, metric: &Metric) -> Option<(f64, f64)> {
        let limit_ms = rule.below.filter(|_| metric.name.starts_with("latency."))?;
        let subject = subject(self.layout, metric)?;
        let total = Tally::total(tallies(&self.replication.measure, subject, rule.during));
        let demand = (total.ended() + total.unsent()).max(1) as f64;
        let failed = (1.0 - total.success_ratio(None)?).min(self.unlimited_failures(rule.during, subject) / demand);
        let slow = total.unsent_slower_than(SimDuration::from_nanos_f64(1e6 * limit_ms)) / demand;
        Some((failed + slow, if let Statistic::Percentile(q) = rule.statistic? { 1.0 - q } else { LEFT_OUT_MAX }))
    }

    /// An upper bound on the failures of `subject` in the window `during` that no check limits.
    fn unlimited_failures(&self, during: During, subject: Subject) -> f64 {
        let is_limited = |own: Subject| {
            let mut limits =
                self.limited_failures.iter().filter(|(window, _)| [during, During::Whole].contains(window));
            limits.any(|(_, other)| [own, Subject::Run].contains(other))
        };
        let workloads =
            Subject::all(self.layout.scenario).into_iter().filter(|own| matches!(own, Subject::Workload(_)));
        let (limited, others): (Vec<Subject>, Vec<Subject>) = workloads.partition(|own| is_limited(*own));
        let failures = |own: Subject| {
            let total = Tally::total(tallies(&self.replication.measure, own, During::Whole));
            (1.0 - total.success_ratio(None).unwrap_or(1.0)) * (total.ended() + total.unsent()) as f64
        };
        match subject {
            _ if is_limited(subject) => 0.0,
            // The failures of a service, a region or the run reach the workloads, whose checks then limit them.
            Subject::Workload(_) => f64::INFINITY,
            _ if limited.is_empty() => f64::INFINITY,
            _ => others.into_iter().map(failures).sum(),
        }
    }

    fn is_disrupted(&self, during: During) -> bool {
        let windows = &self.replication.measure.windows;
        let incidents = detect_incidents(self.layout, self.replication);
        if during != During::BeforeFaults {
            return windows.saw_fault() || !incidents.is_empty();
        }
        // No fault has been injected yet, so only an incident that starts within the window counts.
        let end = windows.covered(during).and_then(|covered| covered.ends.last()).map_or(0.0, |end| end.as_secs_f64());
        incidents.iter().any(|incident| incident.from_s.unwrap_or(0.0) < end)
    }
}

pub(crate) fn slo_rule(expect: &Expect, workload: &str) -> Rule {
    let within = expect.within.map(|within| format!(" within {within}")).unwrap_or_default();
    let good = expect.good.map(|good| good.fraction());
    Rule {
        figure: Check::slo_id(workload, &within),
        name: format!("{workload} SLO{within}"),
        demand: expect.good.map(|good| format!("at least {good}")).unwrap_or_default(),
        during: expect.during,
        unit: "%".to_owned(),
        at_least: good.map(|good| 100.0 * good),
        within_ms: expect.within.map(|within| within.as_secs_f64() * 1e3),
        ..Rule::default()
    }
}

/// The rule of a check on `metric`, which is `None` if the run did not report it.
pub(crate) fn metric_rule(expect: &Expect, metric: Option<&Metric>) -> Rule {
    let text = expect.metric.clone().unwrap_or_default();
    let figure = match metric {
        Some(metric) if Catalogue::is_cost_fallback(&text, metric) => format!("{text} ({})", metric.name),
        _ => text,
    };
    let unit = metric.map(|metric| metric.unit.clone()).unwrap_or_default();
    let read = |limit: &Option<Bound>| limit.as_ref()?.in_unit(&unit).ok();
    let sides = [("above", &expect.above), ("below", &expect.below)];
    let demands = sides.iter().filter_map(|(side, limit)| Some(format!("{side} {}", limit.as_ref()?.0.trim())));
    Rule {
        name: figure.clone(),
        figure,
        demand: demands.collect::<Vec<_>>().join(", "),
        during: expect.during,
        below: read(&expect.below),
        above: read(&expect.above),
        is_count: metric.is_some_and(aggregation::is_count),
        is_maximum: metric.is_some_and(aggregation::is_maximum),
        expects_harm: metric.is_some_and(|metric| match metric.better {
            Better::Lower => expect.below.is_none(),
            Better::Higher => expect.above.is_none(),
            Better::Neither => false,
        }),
        statistic: metric.and_then(Statistic::of),
        unit,
        ..Rule::default()
    }
}

fn observe(MetricValue { metric, value, .. }: &MetricValue, others: &[MetricValue]) -> Observation {
    let none_served = |other: &MetricValue| {
        let Metric { kind, subject, name, .. } = &other.metric;
        (kind, subject, name.as_str()) == (&metric.kind, &metric.subject, metric::OK_SHARE) && other.value == 0.0
    };
    if value.is_finite() {
        Observation::Value(*value)
    } else if *value == f64::INFINITY || metric.name.starts_with("latency.") && others.iter().any(none_served) {
        Observation::NoSuccess
    } else {
        Observation::Missing
    }
}

/// The estimate of a metric whose value is `offset + factor × unavailability`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Estimated {
    pub(crate) unavailability: Unavailability,
    pub(crate) offset: f64,
    pub(crate) factor: f64,
}

impl Estimated {
    pub(crate) fn at(&self, unavailability: f64) -> f64 {
        self.offset + self.factor * unavailability
    }
}
