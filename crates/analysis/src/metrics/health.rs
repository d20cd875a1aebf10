//! The health timeline: whether each part of the system was up, degraded or down in each sampling interval, and why.
//!
//! - Each part is degraded during the [incidents](super::detect_incidents()) that affect it. Bad (failed or slow)
//!   requests affect the system and its workloads. Harm to messages or data affects a component and its consumer. A
//!   blocked drain or rollout affects a service.
//! - A workload is judged by its requests, and a service also by the calls to it. Either is down if at least 50% of
//!   those requests or calls are bad.
//! - A service is down while no replica is ready. It is degraded while fewer than 75% are ready (the default
//!   availability threshold of a Kubernetes Deployment), or while its p95 latency is over three times the baseline.
//! - A node pool is down while no node is ready, and degraded while any node is not ready.
//! - A component is down while its consensus group has no leader or no replica of its data is intact. It is degraded if
//!   it loses data, a replica is not intact, its hit ratio halves, or a lower-is-better reading rises tenfold.
//!
//! The baseline is the median over the run, or over its first tenth if that was worse. A percentile or a ratio is noisy
//! in a single interval. It therefore counts only in periods where it is worse than the baseline significantly more
//! often than elsewhere. A state improves only after six consecutive better intervals. A part that is always slow is
//! not detected, because it has no healthy baseline.

mod incidents;

use gameday_engine::measure::StepMetrics;
use gameday_engine::measure::cluster::LeaderMeter;
use gameday_engine::measure::component_metrics::ReadingMeter;
use gameday_loader::layout::Layout;
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::metric_spec::Kind;
use sim_core::logs::{Health, HealthPeriod};
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use self::incidents::Incidents;
use super::{Replication, component_readings};
use crate::incidents::requests::elevated_rates::{self, Count, Tolerance};
use crate::incidents::requests::{BAD, Stream};

/// A part of the system is down if at least this fraction of its requests is bad, or if it has no leader for this
/// fraction of a sampling interval.
const DOWN: f64 = 0.5;
/// A service is degraded if less than this fraction of its replicas is ready.
const AVAILABLE: f64 = 0.75;
/// A sampling interval counts as slow if its p95 latency exceeds this multiple of the baseline.
const SLOW: f64 = 3.0;
/// A sampling interval needs at least this many events, such as requests, to change the health state by itself.
const EVENTS_MIN: u64 = 20;
/// A noisy value, such as a percentile, affects the health state only if it is persistently worse than its baseline. It
/// must be worse in at least 50% of a period's sampling intervals. Below 60%, that fraction must also be well above the
/// background rate.
const PERSISTENT: Tolerance = Tolerance { floor: 0.5, budget: 0.6 };
/// A noisy value affects the health state only if it is worse than its baseline in at least this many sampling
/// intervals. Fewer prove little, because queueing makes consecutive intervals correlated.
const STEPS_MIN: f64 = 4.0;
/// A health state is upgraded only after this many consecutive healthier sampling intervals.
const SETTLED: usize = 6;
/// The limit for a component metric where lower is better, as a pair: (factor, margin). The metric is unhealthy if it
/// exceeds `factor * baseline + margin`.
const MUCH: (f64, f64) = (10.0, 10.0);

/// A health observation in one sampling interval: the state that it implies, its severity within that state, and its
/// description.
type Finding = (Health, f64, String);

/// The findings of one health signal, indexed by sampling interval. The list may end before the run does.
type Track = Vec<Option<Finding>>;

/// Lists each period in which a part of the system stayed in one state, with the evidence
/// from its worst sampling interval.
pub(super) fn periods(layout: &Layout<'_>, replication: &Replication) -> Vec<HealthPeriod> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let steps = &measure.run.steps;
    let mut timeline = Timeline { steps, rows: Vec::new() };
    let incidents = Incidents::new(layout, replication);
    timeline.add("run", "", &[incidents.requests(), incidents.responses(None), slow(steps)]);
    // Add rows per workload only if there are several workloads. A single workload's rows would duplicate those of the
    // whole run.
    if scenario.workloads.len() > 1 {
        for ((name, meter), log) in scenario.workloads.keys().zip(&measure.workloads).zip(&measure.slow) {
            let _span = tracing::debug_span!("health", workload = name).entered();
            let requests = bad("requests", &Stream::new(meter, log.objective, 0.0));
            timeline.add("workload", name, &[requests, incidents.responses(Some(name)), slow(&meter.steps)]);
        }
    }
    for (index, (name, meter)) in scenario.services.keys().zip(&measure.services).enumerate() {
        let pods = super::cluster::pods_over_time(layout, index, &measure.cluster);
        let ready = steps.iter().map(|step| missing("replicas", counts_at(&pods, step.end)?, AVAILABLE)).collect();
        // Callers may retry failed calls, so a service does not count as unhealthy just because its steady error rate
        // exceeds the SLO's error budget.
        let _span = tracing::debug_span!("health", service = name).entered();
        let calls = bad("calls", &Stream::new(&meter.calls, meter.slow.objective, BAD));
        timeline.add("service", name, &[calls, ready, incidents.of_service(name), slow(&meter.calls.steps)]);
    }
    for (name, counts) in scenario.nodes.keys().zip(&measure.cluster.pools) {
        let ready = steps.iter().map(|step| missing("nodes", counts_at(counts, step.end)?, 1.0)).collect();
        timeline.add("pool", name, &[ready]);
    }
    for (index, name) in scenario.components.keys().enumerate() {
        let mut tracks = vec![incidents.of_component(name)];
        tracks.extend(measure.components[index].iter().map(|meter| readings(meter, steps)));
        if let Some(leaders) = measure.cluster.leaders.get(&ConsensusGroupId::Component(ComponentId(index as u16))) {
            tracks.push(steps.iter().map(|step| leaderless(leaders, step, replication.end)).collect());
        }
        timeline.add("component", name, &tracks);
    }
    timeline.rows
}

struct Timeline<'a> {
    steps: &'a [StepMetrics],
    rows: Vec<HealthPeriod>,
}

impl Timeline<'_> {
    /// Adds a row for each period in which `subject` stayed in one health state.
    fn add(&mut self, kind: &'static str, subject: &str, tracks: &[Track]) {
        let findings = |at: usize| tracks.iter().filter_map(|track| track.get(at)?.clone()).collect();
        let found: Vec<Finding> = (0..self.steps.len()).map(|at| combine(findings(at))).collect();
        let mut periods: Vec<(Health, Time, Time, &Finding)> = Vec::new();
        let mut state = Health::Up;
        for (at, (step, finding)) in self.steps.iter().zip(&found).enumerate() {
            let soon = found[at..].iter().take(SETTLED).map(|(state, ..)| *state).max().unwrap_or(Health::Up);
            state = finding.0.max(soon.min(state));
            match periods.last_mut().filter(|(last, ..)| *last == state) {
                Some((_, _, to, worst)) => {
                    *to = step.end;
                    if (finding.0, finding.1) > (worst.0, worst.1) {
                        *worst = finding;
                    }
                }
                None => periods.push((state, step.start(), step.end, finding)),
            }
        }
        let row = |(state, from, to, (.., evidence)): (Health, Time, Time, &Finding)| HealthPeriod {
            kind,
            subject: subject.to_owned(),
            state,
            from_s: from.as_secs_f64(),
            to_s: to.as_secs_f64(),
            evidence: evidence.clone(),
        };
        self.rows.extend(periods.into_iter().map(row));
    }
}

/// Combines the findings of a sampling interval, worst first.
fn combine(mut found: Vec<Finding>) -> Finding {
    found.order_by(|a, b| b.0.cmp(&a.0).then(b.1.total_cmp(&a.1)));
    let (state, weight) = found.first().map_or((Health::Up, 0.0), |(state, weight, _)| (*state, *weight));
    (state, weight, found.into_iter().map(|(.., evidence)| evidence).collect::<Vec<_>>().join("; "))
}

/// Marks the periods in which many of the requests in `stream` failed or were slow.
fn bad(what: &str, stream: &Stream<'_>) -> Track {
    let mut track = vec![None; stream.counts.len()];
    for period in stream.periods() {
        mark_bad(what, &stream.counts[period.clone()], &mut track[period]);
    }
    track
}

/// Marks each sampling interval of an incident as degraded or down. The incident is split into segments with a constant
/// rate of failed or slow requests, and each segment's rate decides its state.
fn mark_bad(what: &str, counts: &[Count], track: &mut [Option<Finding>]) {
    for segment in elevated_rates::segments(counts) {
        let share = segment.count.rate();
        let state = if share >= DOWN { Health::Down } else { Health::Degraded };
        let evidence = format!("{}% of {what} failed or were slow", short(100.0 * share));
        track[segment.steps].fill(Some((state, share, evidence)));
    }
}

/// The sampling intervals in which successful requests took much longer than usual.
fn slow(steps: &[StepMetrics]) -> Track {
    let p95 = |step: &StepMetrics| step.quantiles.map(|[_, p95, _]| p95 as f64);
    let baseline = baseline_of(&steps.iter().filter_map(p95).collect::<Vec<_>>());
    let finding = |step: &StepMetrics| {
        let p95 = p95(step).filter(|p95| *p95 > SLOW * baseline)?;
        let evidence = format!("p95 latency {} ms (baseline {} ms)", short(p95 / 1e6), short(baseline / 1e6));
        // Give high latency the lowest severity, because bad requests and missing replicas are more informative.
        Some((Health::Degraded, 0.0, evidence))
    };
    let is_certain = |at: usize| {
        steps[at].ok >= EVENTS_MIN && steps[at].quantiles.is_some_and(|[median, ..]| median as f64 > SLOW * baseline)
    };
    significant(steps.iter().map(finding).collect(), &|at| steps[at].ok > 0, &is_certain)
}

/// Filters noise out of `track`. A finding is kept if `is_certain` accepts its sampling interval, or if it lies in a
/// period with significantly more findings than usual.
fn significant(track: Track, is_observed: &dyn Fn(usize) -> bool, is_certain: &dyn Fn(usize) -> bool) -> Track {
    let count = |at: usize| Count { bad: f64::from(track[at].is_some()), all: f64::from(is_observed(at)) };
    let counts: Vec<Count> = (0..track.len()).map(count).collect();
    let mut kept: Track = (0..track.len()).map(|at| track[at].clone().filter(|_| is_certain(at))).collect();
    for segment in
        elevated_rates::elevated(&counts, PERSISTENT).into_iter().filter(|segment| segment.count.bad >= STEPS_MIN)
    {
        // Fill gaps with the previous finding, so that sampling intervals without events do not split the unhealthy
        // period.
        let last = segment.steps.clone().rfind(|at| track[*at].is_some()).unwrap_or(segment.steps.start);
        let mut latest = None;
        for at in segment.steps.start..=last {
            latest = track[at].clone().or(latest);
            kept[at].clone_from(&latest);
        }
    }
    kept
}

/// Marks the sampling intervals in which a component's metric is far from its baseline.
fn readings(meter: &ReadingMeter, steps: &[StepMetrics]) -> Track {
    let values = component_readings::over_time(meter, steps);
    let known: Vec<f64> = values.iter().copied().filter(|value| value.is_finite()).collect();
    let baseline = if meter.reading.better == Better::Lower { baseline_of(&known) } else { median(&known) };
    let mut track: Track = values.iter().map(|value| unusual(meter, *value, baseline)).collect();
    let is_observed = |at: usize| values[at].is_finite();
    let sum = |at: usize| meter.steps[at].1;
    match meter.reading.kind {
        Kind::Loss(_) | Kind::Level(_) => track,
        Kind::Count(_) => significant(track, &is_observed, &|at| sum(at).sum >= u128::from(EVENTS_MIN)),
        Kind::Span => significant(track, &is_observed, &|at| sum(at).weight >= u128::from(EVENTS_MIN)),
        Kind::Share => {
            // Ignore the sampling intervals before the ratio first reaches its baseline: a cache starts empty, which is
            // not unhealthy.
            let filled = values.iter().position(|value| *value >= baseline).unwrap_or(0);
            if meter.reading.better == Better::Higher {
                track[..filled].fill(None);
            }
            let is_certain = |at: usize| sum(at).weight as f64 * baseline / 100.0 >= (5 * EVENTS_MIN) as f64;
            significant(track, &is_observed, &is_certain)
        }
    }
}

/// Reports a degraded or down state if `ready / wanted` is below `enough`. The counts are of replicas or nodes.
fn missing(what: &str, (wanted, ready): (u32, u32), enough: f64) -> Option<Finding> {
    let share = f64::from(ready) / f64::from(wanted);
    let state = if ready == 0 { Health::Down } else { Health::Degraded };
    (wanted > 0 && share < enough).then(|| (state, 1.0 - share, format!("{ready} of {wanted} {what} ready")))
}

/// Reports an unhealthy state if `value`, a sample of a component's metric, is far from its baseline.
fn unusual(meter: &ReadingMeter, value: f64, baseline: f64) -> Option<Finding> {
    let name = meter.reading.name;
    let kind = meter.reading.kind;
    let better = meter.reading.better;
    let is_odd = match (kind, better) {
        (Kind::Loss(_), _) => value > 0.0,
        (Kind::Level(_), Better::Higher) => value < baseline,
        (Kind::Share, Better::Higher) => value < 0.5 * baseline,
        (_, Better::Lower) => value > MUCH.0 * baseline + MUCH.1,
        _ => false,
    };
    if !is_odd {
        return None;
    }

    let unit = match kind {
        Kind::Count(unit) | Kind::Loss(unit) => format!(" {unit}/s"),
        Kind::Level(unit) => format!(" {unit}"),
        Kind::Share => "%".to_owned(),
        Kind::Span => " ms".to_owned(),
    };
    let is_gone = better == Better::Higher && matches!(kind, Kind::Level(_)) && value == 0.0;
    let state = if is_gone { Health::Down } else { Health::Degraded };
    let weight = if value > baseline { 1.0 - baseline / value } else { 1.0 - value / baseline };
    let name = name.replace('_', " ");
    Some((state, weight, format!("{name} {}{unit} (baseline {}{unit})", short(value), short(baseline))))
}

/// Reports an unhealthy state if a consensus group had no leader during part of a sampling interval.
fn leaderless(leaders: &LeaderMeter, step: &StepMetrics, end: Time) -> Option<Finding> {
    let from = step.start();
    let ends = leaders.log.0.iter().skip(1).map(|(at, _)| *at).chain([end]);
    let without = leaders.log.0.iter().zip(ends).filter(|((_, leader), _)| leader.is_none());
    let in_step =
        without.map(|((since, _), until)| until.min(step.end).since((*since).max(from).min(until.min(step.end))));
    let missing = in_step.fold(SimDuration::ZERO, |sum, span| sum + span);
    let share = missing.as_secs_f64() / step.length.as_secs_f64();
    let state = if share >= DOWN { Health::Down } else { Health::Degraded };
    (missing > SimDuration::ZERO).then(|| (state, share, format!("no leader for {} s", short(missing.as_secs_f64()))))
}

/// The latest desired and ready counts sampled at or before `time`.
fn counts_at(counts: &[(Time, u32, u32)], time: Time) -> Option<(u32, u32)> {
    let next = counts.partition_point(|(at, ..)| *at <= time);
    counts[..next].last().map(|&(_, wanted, ready)| (wanted, ready))
}

/// Returns the baseline of a metric where lower is better: the median of all `values`, or the median of their first
/// tenth if that is higher.
fn baseline_of(values: &[f64]) -> f64 {
    median(values).max(median(&values[..values.len().div_ceil(10)]))
}

/// The lower median of `values`, or infinity if there are none.
fn median(values: &[f64]) -> f64 {
    sim_core::stats::median_low(&mut values.to_vec()).unwrap_or(f64::INFINITY)
}

/// Formats a number with one decimal place, or with none if it is zero or at least 100.
fn short(value: f64) -> String {
    if value >= 100.0 || value == 0.0 { format!("{value:.0}") } else { format!("{value:.1}") }
}
