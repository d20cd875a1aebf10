//! Detects incidents of failed, slow and hanging requests, worst first.
//!
//! A request is bad if it fails or exceeds its latency threshold. It counts in the sampling interval in which that
//! happens (`measure::slow`). An average over the run can hide an outage, and a single interval proves little. The test
//! therefore uses segments of the run in which the rate of bad requests is constant ([`elevated_rates`]). Bad intervals that are
//! close together form one incident. Incidents are ranked by the number and the percentage of bad requests. The
//! constants were tuned on the scenario library.
//!
//! Each replication is analysed separately.

pub(crate) mod elevated_rates;
pub(crate) mod pooled_workloads;
pub(crate) mod small_parts;

use std::ops::Range;

use gameday_engine::measure::demand::Unsent;
use gameday_engine::measure::objective::{Objective, SlowBudget};
use gameday_engine::measure::slow::Outcomes;
use gameday_engine::measure::{Meter, StepMetrics};
use gameday_loader::layout::Layout;
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Notice};

use self::elevated_rates::{Count, Tolerance};
use self::pooled_workloads::Pool;
use crate::metrics::Replication;

/// The smallest fraction of failed or slow requests that counts as an incident. A smaller SLO error budget overrides
/// it.
pub(crate) const BAD: f64 = 0.01;
/// The fraction of slow requests that is harmful if the scenario states no latency threshold.
const SLOW: f64 = 0.05;
/// Trims the edges of an incident: the rate of bad requests in its first and last sampling intervals must be at least
/// this fraction of its peak rate.
const OF_WORST: f64 = 0.1;
/// The ranking weight of a region's incident, relative to a workload's. It is below 1, so that an incident is reported
/// by region only if that region is much worse off.
const OF_REGION: f64 = 0.6;
/// The longest gap between bad requests within one incident, as (fraction of the run, seconds). The shorter of the two
/// applies.
pub(crate) const PAUSE: (f64, f64) = (0.05, 60.0);
/// An incident needs at least this many bad requests, unless it is an outage.
const FEW: f64 = 10.0;
/// The thresholds for an outage: the minimum fraction of bad requests, their minimum number, and the minimum duration
/// in seconds.
const OUTAGE: (f64, f64, f64) = (0.5, 3.0, 30.0);
/// A period is large enough for an incident if its bad requests are at least this fraction of all requests of the run.
const OF_ALL: f64 = 0.001;
/// A period that does not reach `OF_ALL` is still large enough for an incident if it reaches both of these minimums:
/// (fraction of its requests that are bad, duration in seconds).
const OF_PERIOD: (f64, f64) = (0.1, 5.0);
/// A period of at most this many seconds is a burst.
const BURST_MAX_S: f64 = 10.0;
/// A period before or after an incident counts as healthy only if it has enough traffic to tell: at the incident's
/// error rate, it would have had at least this many bad requests.
const EXPECTED_MIN: f64 = 5.0;
/// A milder phase just before or after an incident is reported separately only if it is long enough. The minimum length
/// is this multiple of the gap that ends an incident (`PAUSE`).
const MILD_PHASE_PAUSES: f64 = 2.0;
/// Caps the rate of bad requests below 1, so that the log-likelihood of a good request stays finite.
const RATE_MAX: f64 = 0.999;
/// An intermittent incident is described as bursty if its affected sampling intervals average at least this many bad
/// requests.
const BURST_SIZE_MIN: f64 = 2.0;

/// The requests of one sampling interval; times are in seconds.
pub(crate) struct StepCounts {
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) begun: f64,
    pub(crate) failed: f64,
    late: f64,
    /// The requests whose outcome was decided in the sampling interval.
    pub(crate) ended: f64,
}

impl StepCounts {
    pub(crate) fn bad(&self) -> f64 {
        self.failed + self.late
    }
}

/// Extracts the request counts of each sampling interval from `meter`.
pub(crate) fn step_counts(meter: &Meter) -> Vec<StepCounts> {
    let step = |(step, outcomes): (&StepMetrics, &Outcomes)| StepCounts {
        from: step.start().as_secs_f64(),
        to: step.end.as_secs_f64(),
        begun: step.begun as f64,
        failed: outcomes.failed as f64,
        late: outcomes.late as f64,
        ended: outcomes.all() as f64,
    };
    meter.steps.iter().zip(&meter.outcomes).map(step).collect()
}

/// The incidents of failed or slow requests in a replication, worst first.
pub(super) fn incidents(layout: &Layout<'_>, replication: &Replication) -> Vec<DegradedPeriod> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let mut found: Vec<(f64, DegradedPeriod)> = Vec::new();
    let mut add = |kind: &str, subject: &str, weight: f64, stream: Stream<'_>| {
        for steps in stream.periods() {
            let count = Count::sum(&stream.counts[steps.clone()]);
            found.push((weight * count.bad * count.rate() * count.rate(), stream.incident(kind, subject, steps)));
        }
    };
    for ((name, meter), log) in scenario.workloads.keys().zip(&measure.workloads).zip(&measure.slow) {
        let _span = tracing::debug_span!("workload", name).entered();
        add("workload", name, 1.0, Stream::new(meter, log.objective, 0.0));
    }
    let of_all = measure.slow.iter().map(|log| log.objective).reduce(Objective::loosest);
    if let Some(objective) = of_all.filter(|_| scenario.regions.len() > 1) {
        for (name, meter) in scenario.regions.keys().zip(&measure.regions) {
            let _span = tracing::debug_span!("region", name).entered();
            add("region", name, OF_REGION, Stream::new(meter, objective, 0.0));
        }
    }
    // The sort is stable, so a workload comes before a region of equal weight.
    found.order_by(|a, b| b.0.total_cmp(&a.0));
    let mut reported: Vec<DegradedPeriod> = Vec::new();
    for (_, incident) in found {
        // If a workload's incident overlaps a region's, keep only the higher-ranked one, because each request is
        // counted under both.
        if !reported.iter().any(|known| known.kind != incident.kind && overlap(known, &incident)) {
            reported.push(incident);
        } else {
            tracing::debug!(
                subject = incident.subject,
                from_s = incident.from_s,
                "incident dismissed: overlaps a worse one"
            );
        }
    }
    for pool in Pool::all(measure) {
        let (meter, Some(objective)) = (pool.meter(measure), pool.objective(measure)) else { continue };
        let _span = tracing::debug_span!("pool", name = pool.name).entered();
        let stream = Stream::new(&meter, objective, 0.0);
        for incident in
            stream.periods().into_iter().map(|steps| stream.incident(pooled_workloads::KIND, pool.name, steps))
        {
            if !reported.iter().any(|known| overlap(known, &incident)) {
                reported.push(incident);
            }
        }
    }
    reported
}

pub(crate) fn overlap(a: &DegradedPeriod, b: &DegradedPeriod) -> bool {
    let begins_before_end =
        |a: &DegradedPeriod, b: &DegradedPeriod| a.from_s.unwrap_or(0.0) < b.to_s.unwrap_or(f64::INFINITY);
    begins_before_end(a, b) && begins_before_end(b, a)
}

/// A series of request outcomes, evaluated against its SLO to find incidents.
pub(crate) struct Stream<'a> {
    meter: &'a Meter,
    /// The numbers of bad requests and of all requests in each sampling interval. They include the requests that
    /// blocked clients would have sent.
    pub(crate) counts: Vec<Count>,
    /// The number of slow requests among the bad requests of each sampling interval.
    late: Vec<u64>,
    /// For each sampling interval with an elevated rate of bad requests, the index of the interval at which its
    /// constant-rate segment starts.
    segments: Vec<Option<usize>>,
    /// The smallest harmful fraction of bad requests.
    floor: f64,
}

impl<'a> Stream<'a> {
    /// Evaluates the requests in `meter` against `objective`. A steady rate of bad requests up to `budget_min` is
    /// accepted even if the objective is stricter.
    pub(crate) fn new(meter: &'a Meter, objective: Objective, budget_min: f64) -> Stream<'a> {
        let tolerance = |budget: f64| Tolerance { floor: budget.min(BAD), budget: budget.max(budget_min) };
        let blocked = blocked(meter);
        let counts = |bad: &dyn Fn(usize, &Outcomes) -> u64| -> Vec<Count> {
            let count = |(at, (step, blocked)): (usize, (&Outcomes, &Count))| Count {
                bad: bad(at, step) as f64 + blocked.bad,
                all: step.all() as f64 + blocked.all,
            };
            meter.outcomes.iter().zip(&blocked).enumerate().map(count).collect()
        };
        let of_failures = tolerance(objective.failure_budget.unwrap_or(BAD));
        let failing = elevated_rates::elevated(&counts(&|_, step| step.failed + step.severe), of_failures);
        let (of_slow, slow) = match objective.slow_budget {
            SlowBudget::Unstated => (Tolerance { floor: SLOW, budget: SLOW }, counts(&|_, step| step.late)),
            SlowBudget::Percentile(budget) => (tolerance(budget), counts(&|_, step| step.late)),
            SlowBudget::Slo(budget) => (tolerance(budget), counts(&|_, step| step.late + step.failed)),
        };
        let slow = elevated_rates::elevated(&slow, of_slow);
        let is_stated = objective.slow_budget != SlowBudget::Unstated;
        let mut late: Vec<u64> =
            meter.outcomes.iter().map(|step| if is_stated { step.late } else { step.severe }).collect();
        for at in slow.iter().flat_map(|segment| segment.steps.clone()) {
            late[at] = meter.outcomes[at].late;
        }
        let mut segments = vec![None; late.len()];
        for segment in failing.iter().chain(&slow) {
            for start in &mut segments[segment.steps.clone()] {
                *start = Some(start.unwrap_or(usize::MAX).min(segment.steps.start));
            }
        }
        let counts = counts(&|at, step| step.failed + late[at]);
        Stream { meter, counts, late, segments, floor: of_failures.floor.min(of_slow.floor) }
    }

    /// Finds the incidents in these requests, and returns each as a range of sampling intervals.
    pub(crate) fn periods(&self) -> Vec<Range<usize>> {
        let is_bad = |at: &usize| {
            self.segments[*at].is_some() && self.counts[*at].bad > 0.0 && self.counts[*at].rate() >= self.floor
        };
        let bad: Vec<usize> = (0..self.counts.len()).filter(is_bad).collect();
        let is_joined = |a: &usize, b: &usize| {
            self.seconds(a + 1..*b) <= self.pause() || self.segments[*a..*b].iter().all(Option::is_some)
        };
        let mut groups: Vec<(&[usize], f64)> = bad.chunk_by(is_joined).map(|group| (group, 0.0)).collect();
        let mut periods = Vec::new();
        while let Some((group, lasts_min)) = groups.pop() {
            let Some(worst) = self.worst(&mut group.iter().copied()) else { continue };
            let is_core = self.core(group, worst);
            let (Some(first), Some(last)) = (group.iter().position(&is_core), group.iter().rposition(&is_core)) else {
                continue;
            };
            let steps = group[first]..group[last] + 1;
            if self.seconds(steps.clone()) >= lasts_min && self.is_large(steps.clone()) {
                periods.push(steps);
            }
            // A milder phase before or after is a separate incident, unless it is only a short ramp up or down.
            groups.extend([&group[..first], &group[last + 1..]].map(|rest| (rest, MILD_PHASE_PAUSES * self.pause())));
        }
        periods
    }

    /// Returns a filter for the sampling intervals in `group` whose bad request rate is comparable to that of interval
    /// `worst`. If `worst` has few bad requests, its rate is unreliable, so it is pooled with its neighbours.
    fn core(&self, group: &[usize], worst: usize) -> impl Fn(&usize) -> bool + '_ {
        let mut count = self.counts[worst];
        if count.bad < FEW {
            let same = group.iter().filter(|at| self.segments[**at] == self.segments[worst]);
            let (from, to) = same.fold((worst, worst), |(from, to), at| (from.min(*at), to.max(*at)));
            count = Count::sum(&self.counts[from..=to]);
        }
        move |at| self.counts[*at].rate() >= OF_WORST * count.rate()
    }

    /// The sampling interval with the highest rate of bad requests, preferring intervals with enough bad requests for a
    /// reliable rate.
    fn worst(&self, steps: &mut dyn Iterator<Item = usize>) -> Option<usize> {
        let weight = |at: &usize| (self.counts[*at].bad >= FEW, self.counts[*at].rate());
        steps.max_by(|a, b| weight(a).partial_cmp(&weight(b)).expect("rates are never NaN"))
    }

    fn is_large(&self, steps: Range<usize>) -> bool {
        let count = Count::sum(&self.counts[steps.clone()]);
        let lasted = self.seconds(steps);
        let all = self.meter.steps.iter().map(|step| step.begun).sum::<u64>() as f64;
        let is_wide = count.bad >= OF_ALL.min(self.floor) * all;
        // A burst is judged as if it filled one interval of the minimum duration.
        let is_burst = lasted <= BURST_MAX_S;
        let depth = if is_burst { count.rate() * lasted / OF_PERIOD.1 } else { count.rate() };
        let is_deep = depth >= OF_PERIOD.0;
        let is_outage = count.rate() >= OUTAGE.0 && count.bad >= OUTAGE.1 && lasted >= OUTAGE.2;
        let is_incident = is_outage || (count.bad >= FEW && (is_wide || is_deep));
        tracing::debug!(
            is_incident,
            is_outage,
            bad = count.bad,
            bad_min = FEW,
            wide_bad_min = OF_ALL.min(self.floor) * all,
            rate = count.rate(),
            deep_rate_min = OF_PERIOD.0,
            lasted_s = lasted,
            deep_min_s = OF_PERIOD.1,
            "tested whether bad requests are widespread, deep or an outage"
        );
        is_incident
    }

    fn seconds(&self, steps: Range<usize>) -> f64 {
        let steps = &self.meter.steps[steps];
        steps.first().zip(steps.last()).map_or(0.0, |(first, last)| last.end.since(first.start()).as_secs_f64())
    }

    fn two_steps(&self) -> f64 {
        2.0 * self.seconds(0..1) + 1e-9
    }

    fn pause(&self) -> f64 {
        (PAUSE.0 * self.seconds(0..self.counts.len())).min(PAUSE.1).max(self.two_steps())
    }

    fn incident(&self, kind: &str, subject: &str, steps: Range<usize>) -> DegradedPeriod {
        let outcomes = &self.meter.outcomes[steps.clone()];
        let failed: u64 = outcomes.iter().map(|step| step.failed).sum();
        let late: u64 = self.late[steps.clone()].iter().sum();
        // The unsent requests are failed or late in the same proportion as those that blocked their senders.
        let mut unsent = Unsent::default();
        self.meter.unsent.get(steps.clone()).unwrap_or_default().iter().for_each(|step| unsent.add(step));
        let unsent_failed = (unsent.bad() as f64 * failed as f64 / (failed + late).max(1) as f64) as u64;
        let failed = failed + unsent_failed;
        let late = late + unsent.bad() - unsent_failed;
        let count = Count::sum(&self.counts[steps.clone()]);
        let limit_s = self.meter.threshold.as_secs_f64();
        let worst = self.worst(&mut steps.clone()).unwrap_or(steps.start);
        let is_bad = |at: &usize| self.counts[*at].bad > 0.0 && self.counts[*at].rate() >= self.floor;
        let bad: Vec<usize> = steps.clone().filter(is_bad).collect();
        // The time before or after the incident counts as healthy if it is longer than any gap within the incident, and
        // has significantly fewer bad requests than the incident's rate predicts.
        let pauses = bad.windows(2).map(|pair| self.seconds(pair[0] + 1..pair[1]) + 1e-9);
        let quiet = pauses.fold(self.two_steps(), f64::max);
        let is_healthy = |outside: Range<usize>, unknown: f64| {
            let seconds = self.seconds(outside.clone());
            let requests = Count::sum(&self.counts[outside]);
            let by_requests = (requests.all - requests.bad) * -libm::log1p(-count.rate().min(RATE_MAX));
            let by_time = seconds * count.bad / self.seconds(steps.clone());
            seconds > quiet + unknown && by_requests.max(by_time) >= EXPECTED_MIN
        };
        // For a latency incident, do not count the run's first `limit_s` seconds as healthy, because no request can be
        // late yet.
        let unknown = if late > failed { limit_s } else { 0.0 };
        let start = |at: usize| self.meter.steps[at].start().as_secs_f64();
        let end = self.meter.steps[steps.end - 1].end.as_secs_f64();
        let with_requests = self.counts[steps.clone()].iter().filter(|count| count.all > 0.0).count();
        DegradedPeriod {
            kind: kind.to_owned(),
            subject: subject.to_owned(),
            from_s: is_healthy(0..steps.start, unknown).then(|| start(steps.start)),
            to_s: is_healthy(steps.end..self.counts.len(), 0.0).then_some(end),
            failed,
            late,
            ended: outcomes.iter().map(Outcomes::all).sum::<u64>() + unsent.good + unsent.bad(),
            limit_s,
            worst: (self.counts[worst].rate(), start(worst)),
            in_bursts: 2 * bad.len() < with_requests && count.bad >= BURST_SIZE_MIN * bad.len() as f64,
            trigger: None,
            why: Default::default(),
            in_force: Vec::new(),
            notice: Notice::default(),
        }
    }
}

/// The requests that were not sent in each sampling interval, because their clients were blocked.
///
/// If requests are so rare that an interval of an outage has neither a sent nor an [unsent](Meter::unsent) one, the
/// interval gets the mean number so far, up to one. The outage would otherwise fall apart into short pieces.
fn blocked(meter: &Meter) -> Vec<Count> {
    let mut is_blocked = false;
    let mut requests = 0;
    let blocked = |(at, step): (usize, &Outcomes)| {
        requests += step.all();
        is_blocked = step.overdue > 0 && if step.all() > 0 { step.late + step.failed > 0 } else { is_blocked };
        let filler = if is_blocked && step.all() == 0 { (requests as f64 / (at + 1) as f64).min(1.0) } else { 0.0 };
        let unsent = meter.unsent.get(at).copied().unwrap_or_default();
        let bad = filler.max(unsent.bad() as f64);
        Count { bad, all: bad + unsent.good as f64 }
    };
    meter.outcomes.iter().enumerate().map(blocked).collect()
}
