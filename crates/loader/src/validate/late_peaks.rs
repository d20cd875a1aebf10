//! Finds the workloads whose peak comes after the end of the run, so that the run does not test it.

use models::traffic::{Arrivals, Counts, Profile, Shape, Times};
use sim_core::{SimDuration, Time};

use crate::inputs::Inputs;
use crate::schema::Scenario;
use crate::text::{Code, Problem, key};

/// A later rate is a peak if it exceeds the highest rate of the run by this factor.
const HIGHER: f64 = 1.1;
/// A recorded count must also be higher by this many standard deviations of Poisson arrivals.
const NOISE: f64 = 5.0;
/// The number of evenly spaced times at which the rate of the run is read, besides its turning points.
const SAMPLES: u32 = 64;
/// Recorded arrival times are counted in this many intervals per run.
const INTERVALS: u64 = 10;

/// The name of each such workload, with a warning.
pub fn late_peaks<'a>(scenario: &'a Scenario, inputs: &Inputs) -> Vec<(&'a String, Problem)> {
    let mut found = Vec::new();
    for (name, workload) in &scenario.workloads {
        let peak = match (&workload.rate, &workload.arrivals) {
            (Some(profile), _) => of_profile(profile, scenario.duration),
            (None, Arrivals::Counts(counts)) => of_counts(counts, inputs, scenario.duration),
            (None, Arrivals::Times(times)) => of_times(times, inputs, scenario.duration),
            _ => None,
        };

        if let Some(at) = peak {
            let message = format!("the load of {name} peaks at {at}, but the run ends at {}", scenario.duration);
            let help = format!("lengthen the run or, if that is intended, add `allow: [NoEffect({name:?})]`");
            found.push((name, Problem::new(Code::Unmeasured, format!("workloads.{}", key(name)), message).help(help)));
        }
    }
    found
}

fn of_profile(profile: &Profile, duration: SimDuration) -> Option<SimDuration> {
    let (mut within, later): (Vec<_>, Vec<_>) = turning_points(profile).into_iter().partition(|time| *time < duration);
    let rate = |time: &SimDuration| profile.rate_at(Time::ZERO + *time);
    let peak = later.into_iter().min_by(|a, b| rate(b).total_cmp(&rate(a)))?;

    within.extend((0..SAMPLES).map(|index| duration.scale(f64::from(index) / f64::from(SAMPLES))));
    within.push(duration.saturating_sub(SimDuration::from_nanos(1)));
    (rate(&peak) > HIGHER * within.iter().map(rate).fold(0.0, f64::max)).then_some(peak)
}

/// The times at which a part of `profile` can first reach its highest value.
fn turning_points(profile: &Profile) -> Vec<SimDuration> {
    match profile {
        Profile::Constant(_) => Vec::new(),
        Profile::Steps(points) | Profile::Ramp(points) => points.iter().map(|(time, _)| *time).collect(),
        Profile::Spike { at, rise, .. } => top_of_spike(*at + *rise),
        Profile::Wave { period, peak_at, .. } => vec![first_crest(*period, *peak_at)],
        Profile::Shaped { by, .. } => by.iter().flat_map(turning_points_of_shape).collect(),
        Profile::Sum(parts) => parts.iter().flat_map(turning_points).collect(),
    }
}

fn turning_points_of_shape(shape: &Shape) -> Vec<SimDuration> {
    match shape {
        Shape::Steps(points) | Shape::Ramp(points) => points.iter().map(|(time, _)| *time).collect(),
        Shape::Spike { at, rise, .. } => top_of_spike(*at + *rise),
        Shape::Wave { period, peak_at, .. } => vec![first_crest(*period, *peak_at)],
    }
}

/// A spike without `hold` and `fall` is already over at its `top`, so the moment before counts too.
fn top_of_spike(top: SimDuration) -> Vec<SimDuration> {
    vec![top, top.saturating_sub(SimDuration::from_millis(1))]
}

fn first_crest(period: SimDuration, peak_at: SimDuration) -> SimDuration {
    SimDuration::from_nanos(peak_at.as_nanos() % period.as_nanos())
}

fn of_counts(counts: &Counts, inputs: &Inputs, duration: SimDuration) -> Option<SimDuration> {
    let trace = inputs.traces.counts(&counts.file, &counts.column)?;
    let first = (counts.from.as_nanos() / trace.interval.as_nanos()) as usize;
    let end = (counts.from + duration).as_nanos().div_ceil(trace.interval.as_nanos()) as usize;

    let replayed = (0..).zip(trace.counts.get(first..)?.iter().copied());
    let index = first as u64 + later_peak(replayed, (end - first) as u64)?;
    Some((trace.interval * index).saturating_sub(counts.from))
}

fn of_times(times: &Times, inputs: &Inputs, duration: SimDuration) -> Option<SimDuration> {
    let trace = inputs.traces.times(&times.file, &times.column)?;
    let from = Time::ZERO + times.from;
    let interval = SimDuration::from_nanos(duration.as_nanos() / INTERVALS);
    let recorded_ns = interval.scale(times.speed.fraction()).as_nanos().max(1);
    let index_of = |time: &Time| time.since(from).as_nanos() / recorded_ns;

    let replayed = &trace.times[trace.times.partition_point(|time| *time < from)..];
    let groups = replayed.chunk_by(|a, b| index_of(a) == index_of(b));
    let index = later_peak(groups.map(|group| (index_of(&group[0]), group.len() as u64)), INTERVALS)?;
    Some(interval.scale(index as f64))
}

/// The index of the highest of the ordered `counts`, if it clearly exceeds all those before the index `end`.
fn later_peak(counts: impl Iterator<Item = (u64, u64)>, end: u64) -> Option<u64> {
    let mut highest = 0;
    let mut peak = (0, 0);
    for (index, count) in counts {
        if index < end {
            highest = highest.max(count);
        } else if count > peak.1 {
            peak = (index, count);
        }
    }

    let highest = highest as f64;
    (peak.1 as f64 > HIGHER * highest + NOISE * highest.sqrt()).then_some(peak.0)
}
