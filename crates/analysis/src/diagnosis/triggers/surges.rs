//! Finds increases in traffic, both those that a workload's settings define and those measured in a run.
//!
//! A counterfactual run can remove an increase that the settings define. It then holds the earlier rate until the
//! increase is over. Recorded and bursty arrivals have no such increases.

use gameday_loader::schema::{Scenario, Workload};
use models::traffic::{Arrivals, Profile, Shape};
use sim_core::digits::grouped;
use sim_core::order::Order;
use sim_core::trigger::Event;
use sim_core::{Rate, Ratio, SimDuration, Time};

use crate::incidents::requests::StepCounts;

/// The number of points at which a rate profile is sampled to find its peak.
const SAMPLES: u64 = 64;
/// A wave is a surge if its peak exceeds this multiple of its initial rate.
const WAVE_RISE_MIN: f64 = 1.1;
/// The search for a rise in measured traffic ends this many sampling intervals after the incident's start.
const LOOKAHEAD_STEPS: f64 = 3.0;
/// A rise in traffic counts as a surge only if it reaches this multiple of the usual request rate.
const RISE_MIN: f64 = 1.2;
/// A rise in traffic counts as a surge only if the request count exceeds the usual count by at least this many standard
/// deviations.
const RISE_SIGMAS: f64 = 5.0;
/// A surge begins at the first sampling interval whose rate exceeds the usual rate by `peak rise / ONSET_DIVISOR`.
const ONSET_DIVISOR: f64 = 4.0;

/// An increase in traffic that a workload's settings define.
#[derive(Clone)]
pub struct Surge {
    /// When the rate begins to rise.
    pub(super) from: SimDuration,
    /// When the rate is back at its earlier level, or the end of the run.
    pub(super) to: SimDuration,
    /// The path to the rate profile that rises, as a list of indices into nested `Sum` and `Shaped` profiles.
    place: Vec<usize>,
}

/// The increases in a workload's traffic that begin within `duration`.
pub fn for_workload(workload: &Workload, duration: SimDuration) -> Vec<Surge> {
    let mut surges = Vec::new();
    match (&workload.arrivals, &workload.rate) {
        (Arrivals::Herd(herd), _) => {
            let to = if herd.every.is_some() { duration } else { herd.at + herd.within };
            surges.push(Surge { from: herd.at, to, place: Vec::new() });
        }
        (_, Some(profile)) => collect(profile, &[], duration, &mut surges),
        _ => {}
    }
    surges.retain(|surge| surge.from < duration);
    surges
}

fn collect(profile: &Profile, place: &[usize], end: SimDuration, surges: &mut Vec<Surge>) {
    let below = |index: usize| [place, &[index]].concat();
    let periods = match profile {
        Profile::Constant(_) => Vec::new(),
        Profile::Steps(points) => rises(&levels(points, Rate::as_per_second), false, end),
        Profile::Ramp(points) => rises(&levels(points, Rate::as_per_second), true, end),
        Profile::Spike { base, peak, at, rise, hold, fall } => {
            Vec::from_iter((peak.as_per_second() > base.as_per_second()).then_some((*at, *at + *rise + *hold + *fall)))
        }
        Profile::Wave { .. } => {
            let rises = peak(profile, SimDuration::ZERO, end) > WAVE_RISE_MIN * profile.rate_at(Time::ZERO);
            Vec::from_iter(rises.then_some((SimDuration::ZERO, end)))
        }
        Profile::Shaped { by, .. } => {
            return by
                .iter()
                .enumerate()
                .for_each(|(index, shape)| collect(&as_profile(shape), &below(index), end, surges));
        }
        Profile::Sum(parts) => {
            return parts.iter().enumerate().for_each(|(index, part)| collect(part, &below(index), end, surges));
        }
    };
    surges.extend(periods.into_iter().map(|(from, to)| Surge { from, to, place: place.to_vec() }));
}

/// Converts a traffic shape to a rate profile with a base rate of one request per second.
fn as_profile(shape: &Shape) -> Profile {
    let rate = |ratio: Ratio| Rate::per_second(ratio.fraction());
    let points = |points: &[(SimDuration, Ratio)]| points.iter().map(|(at, ratio)| (*at, rate(*ratio))).collect();
    match *shape {
        Shape::Steps(ref steps) => Profile::Steps(points(steps)),
        Shape::Ramp(ref ramp) => Profile::Ramp(points(ramp)),
        Shape::Spike { peak, at, rise, hold, fall } => {
            Profile::Spike { base: rate(Ratio::ONE), peak: rate(peak), at, rise, hold, fall }
        }
        Shape::Wave { amplitude, period, peak_at } => {
            Profile::Wave { mean: rate(Ratio::ONE), amplitude, period, peak_at }
        }
    }
}

fn levels<T: Copy>(points: &[(SimDuration, T)], level: fn(T) -> f64) -> Vec<(SimDuration, f64)> {
    points.iter().map(|(at, value)| (*at, level(*value))).collect()
}

/// Finds the periods from each rise in `points` until the level falls back. A ramp's rise starts at the previous point,
/// and consecutive rising segments count as one rise.
fn rises(points: &[(SimDuration, f64)], is_ramp: bool, end: SimDuration) -> Vec<(SimDuration, SimDuration)> {
    let is_higher = |index: usize| index > 0 && points[index].1 > points[index - 1].1;
    let period = |index: usize| {
        let back = points[index..].iter().find(|(_, level)| *level <= points[index - 1].1);
        (points[index - usize::from(is_ramp)].0, back.map_or(end, |(at, _)| *at))
    };
    (1..points.len()).filter(|index| is_higher(*index) && !(is_ramp && is_higher(index - 1))).map(period).collect()
}

fn peak(profile: &Profile, from: SimDuration, to: SimDuration) -> f64 {
    let at = |sample: u64| Time::ZERO + from + to.saturating_sub(from) / SAMPLES * sample;
    (0..=SAMPLES).map(|sample| profile.rate_at(at(sample))).fold(0.0, f64::max)
}

impl Surge {
    /// Whether the surge `other` is nested in this surge: it belongs to the same rate profile, starts later and ends no
    /// later.
    pub fn includes(&self, other: &Surge) -> bool {
        self.place == other.place && self.from < other.from && other.to <= self.to
    }

    /// Returns the workload's rate before this surge and its peak rate, in requests per second. The search for the peak
    /// stops at `until`, or at the next rise if that is earlier.
    pub(super) fn rates(&self, workload: &Workload, until: SimDuration) -> Option<(f64, f64)> {
        let profile = workload.rate.as_ref()?;
        let tick = SimDuration::from_nanos(1);
        let further =
            for_workload(workload, until).into_iter().filter(|other| self.includes(other)).map(|other| other.from);
        let until = further.fold(until.min(self.to), SimDuration::min).saturating_sub(tick);
        Some((profile.rate_at(Time::ZERO + self.from.saturating_sub(tick)), peak(profile, self.from, until)))
    }

    /// Creates the trigger event for this surge in the workload with this index.
    pub fn event(&self, scenario: &Scenario, index: usize) -> Event {
        let workload = &scenario.workloads[index];
        let description = match (&workload.arrivals, self.rates(workload, scenario.duration)) {
            (Arrivals::Herd(herd), _) if herd.count == 1 => "a request".to_owned(),
            (Arrivals::Herd(herd), _) => format!("a burst of {} requests", grouped(u64::from(herd.count))),
            (_, rates) => describe(rates.unwrap_or_default()),
        };
        event(scenario, index, description, self.from.as_secs_f64())
    }

    /// Removes this surge from `workload` by keeping the earlier rate throughout it. `duration` is the length of the
    /// run.
    pub fn remove(&self, workload: &mut Workload, duration: SimDuration) {
        match (&mut workload.arrivals, &mut workload.rate) {
            (Arrivals::Herd(herd), _) => herd.at = duration,
            (_, Some(profile)) => self.flatten(profile, &self.place),
            _ => {}
        }
    }

    fn flatten(&self, profile: &mut Profile, place: &[usize]) {
        let initial = |profile: &Profile| profile.rate_at(Time::ZERO);
        match profile {
            Profile::Constant(_) => {}
            Profile::Steps(points) => self.hold(points, false, Rate::as_per_second),
            Profile::Ramp(points) => self.hold(points, true, Rate::as_per_second),
            Profile::Spike { base, peak, .. } => *peak = *base,
            Profile::Wave { .. } => *profile = Profile::Constant(Rate::per_second(initial(profile))),
            Profile::Sum(parts) => self.flatten(&mut parts[place[0]], &place[1..]),
            Profile::Shaped { by, .. } => match &mut by[place[0]] {
                Shape::Steps(points) => self.hold(points, false, Ratio::fraction),
                Shape::Ramp(points) => self.hold(points, true, Ratio::fraction),
                Shape::Spike { peak, .. } => *peak = Ratio::ONE,
                wave @ Shape::Wave { .. } => {
                    *wave = Shape::Steps(vec![(SimDuration::ZERO, Ratio::new(initial(&as_profile(wave))))]);
                }
            },
        }
    }

    fn hold<T: Copy>(&self, points: &mut [(SimDuration, T)], is_ramp: bool, level: fn(T) -> f64) {
        let first = points.partition_point(|(at, _)| *at < self.from) + usize::from(is_ramp);
        let earlier = points[first - 1].1;
        let raised = points[first..].iter_mut().take_while(|(_, value)| level(*value) > level(earlier));
        raised.for_each(|(_, value)| *value = earlier);
    }
}

/// Creates the trigger event for a traffic increase in the workload with this index. It names the workload if there are
/// several.
pub(super) fn event(scenario: &Scenario, index: usize, mut description: String, at_s: f64) -> Event {
    let (name, _) = scenario.workloads.get_index(index).expect("the workload exists");
    if scenario.workloads.len() > 1 {
        description.push_str(&format!(" in workload {name}"));
    }
    Event::new(description, format!("workloads.{}", gameday_loader::text::key(name)), None, at_s)
}

/// Describes a surge, for example "a traffic increase from 99 to 240 req/s".
pub(super) fn describe((before, after): (f64, f64)) -> String {
    let text = |rate: f64| match rate < 10.0 {
        true => ((10.0 * rate).round() / 10.0).to_string(),
        false => grouped(rate.round() as u64),
    };
    format!("a traffic increase from {} to {} req/s", text(before), text(after))
}

/// Looks for a significant rise in the measured request rate between `since` and `onset`. Returns the end time of the
/// sampling interval in which the rise began, and the rates before and after the rise.
pub(super) fn measured(steps: &[StepCounts], since: f64, onset: f64) -> Option<(f64, (f64, f64))> {
    let rate = |step: &StepCounts| step.begun / (step.to - step.from);
    // Take the usual rate from the period just before `since`, so that growth over hours does not count as a sudden
    // rise.
    let shortly = since - (onset - since);
    let mut before: Vec<f64> = steps.iter().filter(|step| step.to <= since && step.to > shortly).map(rate).collect();
    before.order_by(f64::total_cmp);
    let usual = *before.get(before.len() / 2)?;
    let length = steps[0].to - steps[0].from;
    let near = || steps.iter().filter(|step| step.to > since && step.from < onset + LOOKAHEAD_STEPS * length);
    let most = near().map(rate).fold(0.0, f64::max);
    // Ignore a rise that is small, or within the noise of a Poisson count of requests.
    if most < RISE_MIN * usual || (most - usual) * length < RISE_SIGMAS * (usual * length).max(1.0).sqrt() {
        return None;
    }
    let risen = near().find(|step| rate(step) > usual + (most - usual) / ONSET_DIVISOR)?;
    // Estimate the rate after the surge as the median of the high-traffic intervals, because the maximum is noisy.
    let mut high: Vec<f64> = near().map(rate).filter(|rate| *rate > (usual + most) / 2.0).collect();
    high.order_by(f64::total_cmp);
    // Round both rates to two significant digits, because such a short sample supports no more.
    let [usual, most] = [usual, high[high.len() / 2]].map(|rate| {
        let grain = libm::exp10(libm::floor(libm::log10(rate.max(1.0))) - 1.0).max(1.0);
        (rate / grain).round() * grain
    });
    (most > usual).then_some((risen.to, (usual, most)))
}
