//! Rate profiles: a workload's request rate over time.
//!
//! A profile is either a rate curve (`Steps`, `Ramp`, `Spike`, `Wave`) or a base rate that is `Shaped` by percentages,
//! which multiply. This one combines a daily wave, a weekly wave and a spike:
//!
//! ```ron
//! Shaped(rate: "1000/s", by: [
//!     Wave(amplitude: "60%", period: "1d", peak_at: "20h"),
//!     Wave(amplitude: "15%", period: "7d", peak_at: "5d"),
//!     Spike(peak: "400%", at: "4d20h", rise: "2min", hold: "30min", fall: "20min"),
//! ])
//! ```
//!
//! The profile gives the expected rate, and the arrival process ([`Arrivals`](super::Arrivals)) gives the individual
//! times.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::units::{Rate, Ratio};
use sim_core::{SettingsError, SimDuration, Time};

use super::rate_curve::{Curve, Factor, Knot, Term};
use crate::support::validation::refuse;

/// A rate profile: the request rate over time.
///
/// Limitations: a wave is approximated by 256 linear pieces per period, with an error of at most 0.0075% of its
/// amplitude.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Profile {
    /// A constant rate, as in `Constant("1000/s")`.
    Constant(Rate),
    /// A rate that steps to a new value at each time, as in `Steps([("0s", "1000/s"), ("5min", "14000/s")])`.
    Steps(Vec<(SimDuration, Rate)>),
    /// A rate interpolated linearly between (time, rate) points, and constant before the first and after the last.
    Ramp(Vec<(SimDuration, Rate)>),
    /// A spike from `base` to `peak` and back.
    Spike {
        /// Rate before and after the spike.
        base: Rate,
        /// Rate at the peak.
        peak: Rate,
        /// Time at which the spike starts.
        at: SimDuration,
        /// Ramp-up time from `base` to `peak`. Default: 0s.
        #[serde(default)]
        rise: SimDuration,
        /// Time spent at the peak.
        hold: SimDuration,
        /// Ramp-down time from `peak` to `base`. Default: 0s.
        #[serde(default)]
        fall: SimDuration,
    },
    /// A cosine wave around `mean`, such as a daily or weekly cycle.
    Wave {
        /// Mean rate.
        mean: Rate,
        /// Amplitude, as a percentage of the mean; at most 100%.
        amplitude: Ratio,
        /// Time between peaks.
        period: SimDuration,
        /// Time of one of the peaks. Default: 0s.
        #[serde(default)]
        peak_at: SimDuration,
    },
    /// A base rate multiplied by one or more shapes.
    Shaped {
        /// Base rate, which corresponds to 100%.
        rate: Rate,
        /// Shapes by which the base rate is multiplied.
        by: Vec<Shape>,
    },
    /// The sum of several rate profiles.
    Sum(Vec<Profile>),
}

/// A percentage that varies over time and multiplies a rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Shape {
    /// A percentage that steps to a new value at each time.
    Steps(Vec<(SimDuration, Ratio)>),
    /// A percentage interpolated linearly between points, and constant before the first and after the last.
    Ramp(Vec<(SimDuration, Ratio)>),
    /// A spike from 100% to `peak` and back.
    Spike {
        /// Percentage at the peak. A value below 100% gives a dip.
        peak: Ratio,
        /// Time at which the spike starts.
        at: SimDuration,
        /// Ramp time from 100% to `peak`. Default: 0s.
        #[serde(default)]
        rise: SimDuration,
        /// Time spent at the peak.
        hold: SimDuration,
        /// Ramp time from `peak` back to 100%. Default: 0s.
        #[serde(default)]
        fall: SimDuration,
    },
    /// A cosine wave around 100%.
    Wave {
        /// Amplitude of the wave, at most 100%.
        amplitude: Ratio,
        /// Time between peaks.
        period: SimDuration,
        /// Time of one of the peaks. Default: 0s.
        #[serde(default)]
        peak_at: SimDuration,
    },
}

impl Profile {
    /// Returns the rate at `now`, in requests per second. At a step, this is the new rate.
    pub fn rate_at(&self, now: Time) -> f64 {
        self.curve().rate_at(now)
    }

    /// Returns the mean rate between `begin` and `end`, in requests per second, or 0 for an empty interval.
    pub fn rate_mean(&self, begin: Time, end: Time) -> f64 {
        let length = end.since(begin);
        if length == SimDuration::ZERO { 0.0 } else { self.curve().area(begin, end) / length.as_secs_f64() }
    }

    /// Returns an upper bound on the rate, in requests per second.
    pub fn rate_max(&self) -> f64 {
        self.curve().max()
    }

    /// Returns the shortest period of any wave in this profile, or `None` if it has no waves.
    pub fn period_min(&self) -> Option<SimDuration> {
        match self {
            Profile::Wave { period, .. } => Some(*period),
            Profile::Shaped { by, .. } => by.iter().filter_map(Shape::period).min(),
            Profile::Sum(parts) => parts.iter().filter_map(Profile::period_min).min(),
            Profile::Constant(_) | Profile::Steps(_) | Profile::Ramp(_) | Profile::Spike { .. } => None,
        }
    }

    /// Stretches the profile in time by `factor`.
    pub fn stretch(&mut self, factor: f64) {
        self.times().into_iter().for_each(|time| *time = time.scale(factor));
    }

    fn times(&mut self) -> Vec<&mut SimDuration> {
        match self {
            Profile::Constant(_) => Vec::new(),
            Profile::Steps(points) | Profile::Ramp(points) => points.iter_mut().map(|(at, _)| at).collect(),
            Profile::Spike { at, rise, hold, fall, .. } => vec![at, rise, hold, fall],
            Profile::Wave { period, peak_at, .. } => vec![period, peak_at],
            Profile::Shaped { by, .. } => by.iter_mut().flat_map(Shape::times).collect(),
            Profile::Sum(parts) => parts.iter_mut().flat_map(Profile::times).collect(),
        }
    }

    /// Validates the profile.
    pub fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Profile::Constant(_) => Ok(()),
            Profile::Steps(points) => check_steps(points),
            Profile::Ramp(points) => check_points(points),
            Profile::Spike { at, rise, hold, fall, .. } => check_spike(*at, *rise, *hold, *fall),
            Profile::Wave { amplitude, period, .. } => check_wave(*amplitude, *period),
            Profile::Shaped { by, .. } => check_each("by", by, Shape::validate),
            Profile::Sum(parts) if parts.is_empty() => {
                Err(SettingsError::new(format_args!("Sum must have at least one profile")))
            }
            Profile::Sum(parts) => check_each("Sum", parts, Profile::validate),
        }
    }

    pub(super) fn curve(&self) -> Curve {
        let mut curve = Curve::default();
        self.add_terms(&mut curve.terms);
        curve
    }

    fn add_terms(&self, terms: &mut Vec<Term>) {
        let (per_second, factors) = match self {
            Profile::Sum(parts) => {
                parts.iter().for_each(|part| part.add_terms(terms));
                return;
            }
            Profile::Constant(rate) => (rate.as_per_second(), Vec::new()),
            Profile::Steps(points) => (1.0, vec![steps(points, Rate::as_per_second)]),
            Profile::Ramp(points) => (1.0, vec![ramp(points, Rate::as_per_second)]),
            Profile::Spike { base, peak, at, rise, hold, fall } => {
                (1.0, vec![spike([base.as_per_second(), peak.as_per_second()], *at, [*rise, *hold, *fall])])
            }
            Profile::Wave { mean, amplitude, period, peak_at } => {
                (mean.as_per_second(), vec![wave(*amplitude, *period, *peak_at)])
            }
            Profile::Shaped { rate, by } => (rate.as_per_second(), by.iter().map(Shape::factor).collect()),
        };
        // Skip a term with a rate of zero: it adds no traffic, but would split the curve into more segments.
        if per_second > 0.0 {
            terms.push(Term { per_second, factors });
        }
    }
}

impl Shape {
    fn times(&mut self) -> Vec<&mut SimDuration> {
        match self {
            Shape::Steps(points) | Shape::Ramp(points) => points.iter_mut().map(|(at, _)| at).collect(),
            Shape::Spike { at, rise, hold, fall, .. } => vec![at, rise, hold, fall],
            Shape::Wave { period, peak_at, .. } => vec![period, peak_at],
        }
    }

    fn period(&self) -> Option<SimDuration> {
        if let Shape::Wave { period, .. } = self { Some(*period) } else { None }
    }

    fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Shape::Steps(points) => check_steps(points),
            Shape::Ramp(points) => check_points(points),
            Shape::Spike { at, rise, hold, fall, .. } => check_spike(*at, *rise, *hold, *fall),
            Shape::Wave { amplitude, period, .. } => check_wave(*amplitude, *period),
        }
    }

    fn factor(&self) -> Factor {
        match self {
            Shape::Steps(points) => steps(points, Ratio::fraction),
            Shape::Ramp(points) => ramp(points, Ratio::fraction),
            Shape::Spike { peak, at, rise, hold, fall } => spike([1.0, peak.fraction()], *at, [*rise, *hold, *fall]),
            Shape::Wave { amplitude, period, peak_at } => wave(*amplitude, *period, *peak_at),
        }
    }
}

fn steps<T: Copy>(points: &[(SimDuration, T)], value: impl Fn(T) -> f64) -> Factor {
    let mut before = points.first().map_or(0.0, |&(_, first)| value(first));
    let knot = |&(at, level): &(SimDuration, T)| {
        let knot = Knot { at: at.as_nanos(), before, after: value(level) };
        before = knot.after;
        knot
    };
    Factor::Line(points.iter().map(knot).collect())
}

fn ramp<T: Copy>(points: &[(SimDuration, T)], value: impl Fn(T) -> f64) -> Factor {
    let knot = |&(at, level): &(SimDuration, T)| Knot { at: at.as_nanos(), before: value(level), after: value(level) };
    Factor::Line(points.iter().map(knot).collect())
}

fn spike([base, peak]: [f64; 2], at: SimDuration, [rise, hold, fall]: [SimDuration; 3]) -> Factor {
    let mut knots: Vec<Knot> = Vec::with_capacity(4);
    for (at, value) in [(at, base), (at + rise, peak), (at + rise + hold, peak), (at + rise + hold + fall, base)] {
        let at = at.as_nanos();
        match knots.last_mut() {
            // A rise or fall that takes no time gives two points at the same instant, so merge them into one jump.
            Some(last) if last.at == at => last.after = value,
            _ => knots.push(Knot { at, before: value, after: value }),
        }
    }
    Factor::Line(knots)
}

fn wave(amplitude: Ratio, period: SimDuration, peak_at: SimDuration) -> Factor {
    Factor::Wave { amplitude: amplitude.fraction(), period: period.as_nanos(), peak_at: peak_at.as_nanos() }
}

fn check_each<T>(
    name: &str,
    parts: &[T],
    check: impl Fn(&T) -> Result<(), SettingsError>,
) -> Result<(), SettingsError> {
    parts
        .iter()
        .enumerate()
        .try_for_each(|(index, part)| check(part).map_err(|error| error.within(&format!("{name}[{index}]"))))
}

fn check_steps<T>(points: &[(SimDuration, T)]) -> Result<(), SettingsError> {
    check_points(points)?;
    match points[0].0 {
        SimDuration::ZERO => Ok(()),
        later => Err(SettingsError::at("[0]", format_args!("the first step must be at 0s, found {later}"))),
    }
}

fn check_points<T>(points: &[(SimDuration, T)]) -> Result<(), SettingsError> {
    refuse!(points.is_empty(), "[0]", "at least one point is required");
    let unordered = points.windows(2).position(|pair| pair[1].0 <= pair[0].0);
    unordered.map_or(Ok(()), |index| {
        let before = points[index].0;
        let after = points[index + 1].0;
        Err(SettingsError::at(
            &format!("[{}]", index + 1),
            format_args!("{after} must be later than the previous point ({before})"),
        ))
    })
}

fn check_spike(at: SimDuration, rise: SimDuration, hold: SimDuration, fall: SimDuration) -> Result<(), SettingsError> {
    refuse!(rise + hold + fall == SimDuration::ZERO, "hold", "`rise`, `hold` or `fall` must be longer than 0s");
    refuse!(at + rise + hold + fall == SimDuration::MAX, "at", "the spike must end before the maximum simulated time");
    Ok(())
}

fn check_wave(amplitude: Ratio, period: SimDuration) -> Result<(), SettingsError> {
    refuse!(amplitude > Ratio::ONE, "amplitude", "must be at most 100%, found {amplitude}");
    refuse!(period == SimDuration::ZERO, "period", "must be longer than 0s");
    Ok(())
}
