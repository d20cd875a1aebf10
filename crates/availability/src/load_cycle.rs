//! The load of a scenario as a cycle that repeats, and that a simulation can enter at any point.
//!
//! The cycle is the longest wave of any rate. If a rate varies in another way, the cycle also covers the `duration`.

use std::sync::Arc;

use gameday_spec::inputs::Inputs;
use gameday_spec::schema::{Scenario, Workload};
use models::requests::workload::{ArrivalStream, Source};
use models::spec::Arrivals;
use models::traffic::{Arrive, BuildContext, Profile, Shape};
use sim_core::{Draw, Rate, Rng, Seed, SimDuration, Time};

use crate::minutes;

/// Each batch simulates the whole of a cycle up to this length.
pub(crate) const SHORT_CYCLE: SimDuration = minutes(30);
/// The rates are tabulated in steps of about this length, unless that needs too few or too many.
const STEP: SimDuration = SimDuration::from_secs(10);
const STEPS_MIN: u64 = 600;
const STEPS_MAX: u64 = 100_000;
/// A batch that starts this long before a peak is as welcome as one that starts in it.
const LEAD: SimDuration = minutes(2);

pub(crate) struct LoadCycle {
    /// Zero if the load is constant.
    pub(crate) length: SimDuration,
    step: SimDuration,
    /// The arrivals per second of each workload in each step.
    rates: Vec<Arc<[f64]>>,
    /// The probability that a batch starts in each step. Half of it is spread evenly, and half goes to the peaks.
    starts: Vec<f64>,
}

impl LoadCycle {
    pub(crate) fn new(scenario: &Scenario, inputs: &Inputs) -> LoadCycle {
        let lengths = scenario.workloads.values().map(|workload| match &workload.rate {
            _ if has_own_times(workload) => scenario.duration,
            Some(profile) => cycle_of(profile, scenario.duration),
            None => SimDuration::ZERO,
        });
        let length = lengths.max().unwrap_or_default();
        let count = match length {
            SimDuration::ZERO => 1,
            _ => (length.as_nanos() / STEP.as_nanos()).clamp(STEPS_MIN, STEPS_MAX),
        };
        let step = (length / count).max(SimDuration::from_millis(1));

        let tabulate = |workload| tabulate(workload, &inputs.traffic_context(workload, length), step, count).into();
        let rates: Vec<Arc<[f64]>> = scenario.workloads.values().map(tabulate).collect();
        let starts =
            start_probabilities(&rates, count as usize, (LEAD.as_nanos() / step.as_nanos()).min(count) as usize);
        LoadCycle { length, step, rates, starts }
    }

    pub(crate) fn mean_rate(&self, workload: usize) -> f64 {
        sim_core::stats::mean(self.rates[workload].iter().copied())
    }

    /// The arrivals per second of each workload at a `point` of the cycle.
    pub(crate) fn rates_at(&self, point: SimDuration) -> Vec<f64> {
        self.rates.iter().map(|rates| rates[(point.as_nanos() / self.step.as_nanos()) as usize % rates.len()]).collect()
    }

    /// The lowest and the highest rate of any workload in the `span` after `point`, relative to its rate at that point.
    pub(crate) fn range_ahead(&self, point: SimDuration, span: SimDuration) -> (f64, f64) {
        let first = (point.as_nanos() / self.step.as_nanos()) as usize;
        let count = (span.min(self.length).as_nanos() / self.step.as_nanos()) as usize + 1;

        let mut range = (1.0_f64, 1.0_f64);
        for rates in &self.rates {
            for index in first..=first + count {
                let ratio = (rates[index % rates.len()] + 1e-12) / (rates[first % rates.len()] + 1e-12);
                range = (range.0.min(ratio), range.1.max(ratio));
            }
        }
        range
    }

    /// The point of the cycle at this `quantile` of the starts of batches, with its likelihood ratio.
    pub(crate) fn start(&self, mut quantile: f64) -> (SimDuration, f64) {
        if self.length <= SHORT_CYCLE {
            return (self.length.scale(quantile), 1.0);
        }

        let mut index = 0;
        while index + 1 < self.starts.len() && quantile >= self.starts[index] {
            quantile -= self.starts[index];
            index += 1;
        }
        let probability = self.starts[index];
        (self.step.scale(index as f64 + quantile / probability), 1.0 / (probability * self.starts.len() as f64))
    }

    /// The sources of the workloads, for [`World::start_traffic`](models::world::World::start_traffic).
    pub(crate) fn sources(
        &self,
        scenario: &Scenario,
        inputs: &Inputs,
        entry: Entry,
        seed: Seed,
    ) -> Vec<Option<Source>> {
        let mut sources = Vec::new();
        for ((name, workload), rates) in scenario.workloads.iter().zip(&self.rates) {
            let peak = rates.iter().copied().fold(0.0, f64::max);
            sources.push(match &workload.users {
                Some(users) => {
                    Some(Source::Closed { users: users.count, think: users.think.sampler(&inputs.recordings) })
                }
                None if peak == 0.0 => None,
                None => {
                    let process = if has_own_times(workload) { &Arrivals::default() } else { &workload.arrivals };
                    let profile = Some(Profile::Constant(Rate::per_second(peak)));
                    let arrivals = Thinned {
                        at_peak: process.build(&BuildContext { profile, ..BuildContext::default() }),
                        peak,
                        rates: rates.clone(),
                        step: self.step,
                        entry,
                        is_constant: rates.iter().all(|rate| *rate == peak),
                        has_risen: false,
                        credit: matches!(process, Arrivals::Deterministic(_)).then_some(0.0),
                    };
                    let rng = seed.stream(&format!("workload/{name}/arrivals"));
                    Some(Source::Open(Box::new(ArrivalStream::new(Box::new(arrivals), rng))))
                }
            });
        }
        sources
    }
}

fn has_own_times(workload: &Workload) -> bool {
    workload.arrivals.have_own_times() || matches!(workload.arrivals, Arrivals::Herd(_))
}

fn cycle_of(profile: &Profile, duration: SimDuration) -> SimDuration {
    let of_shape = |shape: &Shape| if let Shape::Wave { period, .. } = shape { *period } else { duration };
    match profile {
        Profile::Constant(_) => SimDuration::ZERO,
        Profile::Wave { period, .. } => *period,
        Profile::Shaped { by, .. } => by.iter().map(of_shape).max().unwrap_or_default(),
        Profile::Sum(parts) => parts.iter().map(|profile| cycle_of(profile, duration)).max().unwrap_or_default(),
        Profile::Steps(_) | Profile::Ramp(_) | Profile::Spike { .. } => duration,
    }
}

fn tabulate(workload: &Workload, context: &BuildContext, step: SimDuration, count: u64) -> Vec<f64> {
    let mut rates = vec![0.0; count as usize];
    if has_own_times(workload) {
        let mut arrivals = workload.arrivals.build(context);
        let mut rng = Seed::new(0).stream("arrivals");
        while let Some(time) = arrivals.next(&mut rng).filter(|time| *time < Time::ZERO + step * count) {
            rates[(time.as_nanos() / step.as_nanos()) as usize] += 1.0 / step.as_secs_f64();
        }
    } else if let Some(profile) = &workload.rate {
        for (index, rate) in (0..).zip(&mut rates) {
            *rate = profile.rate_mean(Time::ZERO + step * index, Time::ZERO + step * (index + 1));
        }
    }
    rates
}

fn start_probabilities(workloads: &[Arc<[f64]>], count: usize, lead: usize) -> Vec<f64> {
    let mut scores = vec![1e-9; count];
    for rates in workloads {
        let mean = sim_core::stats::mean(rates.iter().copied());
        let peak = rates.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        for (index, score) in scores.iter_mut().enumerate() {
            let ahead = (index..=index + lead).map(|index| rates[index % count]).fold(mean, f64::max);
            *score += libm::pow((ahead - mean) / peak, 4.0);
        }
    }

    let total: f64 = scores.iter().sum();
    scores.iter().map(|score| (1.0 / count as f64 + score / total) / 2.0).collect()
}

/// How the traffic of a simulation begins.
#[derive(Clone, Copy, Default)]
pub(crate) struct Entry {
    pub(crate) at: Time,
    /// The point of the cycle at that time.
    pub(crate) point: SimDuration,
    /// The time in which the traffic rises from nothing.
    pub(crate) ramp: SimDuration,
}

/// Generates arrivals at the peak rate, and keeps the share that the cycle calls for.
#[derive(Clone)]
struct Thinned {
    at_peak: Box<dyn Arrive>,
    peak: f64,
    rates: Arc<[f64]>,
    step: SimDuration,
    entry: Entry,
    /// Whether the cycle is always at its peak, and whether the ramp is over. Every arrival is then kept.
    is_constant: bool,
    has_risen: bool,
    /// For evenly spaced arrivals, the part of a request that is due.
    credit: Option<f64>,
}

impl Arrive for Thinned {
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        loop {
            let elapsed = self.at_peak.next(rng)?.since(Time::ZERO);
            let index = (self.entry.point + elapsed).as_nanos() / self.step.as_nanos();
            let mut share = self.rates[index as usize % self.rates.len()] / self.peak;
            self.has_risen = elapsed >= self.entry.ramp;
            if !self.has_risen {
                share *= elapsed.as_secs_f64() / self.entry.ramp.as_secs_f64();
            }

            self.credit = self.credit.map(|credit| credit.fract() + share);
            if share >= 1.0 || self.credit.map_or_else(|| rng.chance(share), |credit| credit >= 1.0) {
                return Some(self.entry.at + elapsed);
            }
        }
    }

    fn extend(&mut self, rng: &mut Rng, to: &mut Vec<Time>, count: usize) {
        if !self.is_constant || !self.has_risen {
            return to.extend(std::iter::from_fn(|| self.next(rng)).take(count));
        }

        let first = to.len();
        self.at_peak.extend(rng, to, count);
        for time in &mut to[first..] {
            *time = self.entry.at + time.since(Time::ZERO);
        }
    }
}
