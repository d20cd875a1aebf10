//! A rate over time as a scenario file writes it.
//!
//! Either a rate with a course of its own (`Steps`, `Ramp`, `Spike`, `Wave`), or a plain rate that is
//! `Shaped` by percentages, which multiply: a daily wave times a weekly wave times a spike reads
//!
//! ```ron
//! Shaped(rate: "1000/s", by: [
//!     Wave(amplitude: "60%", period: "1d", peak_at: "20h"),
//!     Wave(amplitude: "15%", period: "7d", peak_at: "5d"),
//!     Spike(peak: "400%", at: "4d20h", rise: "2min", hold: "30min", fall: "20min"),
//! ])
//! ```
//!
//! It says how many arrivals to expect; the process ([`Arrivals`](super::Arrivals)) says when they come.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::units::{Rate, Ratio};
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use super::curve::{Curve, Factor, Knot, Term};
use crate::support::refuse::refuse;

/// A rate over time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Profile {
    /// The same rate always: `Constant("1000/s")`.
    Constant(Rate),
    /// Each rate from its time on: `Steps([("0s", "1000/s"), ("5min", "14000/s")])`.
    Steps(Vec<(SimDuration, Rate)>),
    /// Straight lines between the points, level before the first and after the last.
    Ramp(Vec<(SimDuration, Rate)>),
    /// From `base` up to `peak` and back.
    Spike {
        /// The rate before and after.
        base: Rate,
        /// The rate at the top.
        peak: Rate,
        /// When it leaves the base.
        at: SimDuration,
        /// How long it takes to the top; at once by default.
        #[serde(default)]
        rise: SimDuration,
        /// How long it stays there.
        hold: SimDuration,
        /// How long it takes back to the base; at once by default.
        #[serde(default)]
        fall: SimDuration,
    },
    /// A cosine around `mean`: a day, a week.
    Wave {
        /// The rate around which it swings.
        mean: Rate,
        /// How far it swings to either side, as a share of the mean; at most 100 %.
        amplitude: Ratio,
        /// From peak to peak.
        period: SimDuration,
        /// When a peak is; at the beginning by default.
        #[serde(default)]
        peak_at: SimDuration,
    },
    /// A rate times each of the shapes.
    Shaped {
        /// The rate that 100 % stands for.
        rate: Rate,
        /// What it is multiplied by.
        by: Vec<Shape>,
    },
    /// All of these together.
    Sum(Vec<Profile>),
}

/// A share over time, to multiply a rate by.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Shape {
    /// Each share from its time on.
    Steps(Vec<(SimDuration, Ratio)>),
    /// Straight lines between the points, level before the first and after the last.
    Ramp(Vec<(SimDuration, Ratio)>),
    /// From 100 % to `peak` and back.
    Spike {
        /// The share at the top; below 100 % it is a dip.
        peak: Ratio,
        /// When it leaves 100 %.
        at: SimDuration,
        /// How long it takes to the top; at once by default.
        #[serde(default)]
        rise: SimDuration,
        /// How long it stays there.
        hold: SimDuration,
        /// How long it takes back to 100 %; at once by default.
        #[serde(default)]
        fall: SimDuration,
    },
    /// A cosine around 100 %.
    Wave {
        /// How far it swings to either side; at most 100 %.
        amplitude: Ratio,
        /// From peak to peak.
        period: SimDuration,
        /// When a peak is; at the beginning by default.
        #[serde(default)]
        peak_at: SimDuration,
    },
}

impl Profile {
    /// The rate, in arrivals a second, from `now` on.
    pub fn rate_at(&self, now: Time) -> f64 {
        self.curve().rate_at(now)
    }

    /// The mean rate, in arrivals a second, between `begin` and `end`; zero if that is no time.
    pub fn rate_mean(&self, begin: Time, end: Time) -> f64 {
        let length = end.since(begin);
        if length == SimDuration::ZERO { 0.0 } else { self.curve().area(begin, end) / length.as_secs_f64() }
    }

    /// A rate, in arrivals a second, that it never exceeds.
    pub fn rate_max(&self) -> f64 {
        self.curve().max()
    }

    /// The shortest time in which it repeats itself, if it does.
    pub fn period_min(&self) -> Option<SimDuration> {
        match self {
            Profile::Wave { period, .. } => Some(*period),
            Profile::Shaped { by, .. } => by.iter().filter_map(Shape::period).min(),
            Profile::Sum(parts) => parts.iter().filter_map(Profile::period_min).min(),
            Profile::Constant(_) | Profile::Steps(_) | Profile::Ramp(_) | Profile::Spike { .. } => None,
        }
    }

    /// Gives it the same course in `factor` times the time.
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

    /// Says what is wrong with the settings, if anything: the place, then the complaint.
    pub fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Profile::Constant(_) => Ok(()),
            Profile::Steps(points) => check_steps(points),
            Profile::Ramp(points) => check_points(points),
            Profile::Spike { at, rise, hold, fall, .. } => check_spike(*at, *rise, *hold, *fall),
            Profile::Wave { amplitude, period, .. } => check_wave(*amplitude, *period),
            Profile::Shaped { by, .. } => check_each("by", by, Shape::validate),
            Profile::Sum(parts) if parts.is_empty() => {
                Err(SettingsError::new(format_args!("a sum needs at least one part")))
            }
            Profile::Sum(parts) => check_each("Sum", parts, Profile::validate),
        }
    }

    forward_check!(pub fn check(&self));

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
        // A term of rate zero would only add bends.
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
            // A rise or fall of no length is a jump.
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
        later => Err(SettingsError::at(
            "[0]",
            format_args!("the first step must be at 0s, not at {later}: what comes before it?"),
        )),
    }
}

fn check_points<T>(points: &[(SimDuration, T)]) -> Result<(), SettingsError> {
    refuse!(points.is_empty(), "[0]", "at least one point is needed");
    let unordered = points.windows(2).position(|pair| pair[1].0 <= pair[0].0);
    unordered.map_or(Ok(()), |index| {
        let (before, after) = (points[index].0, points[index + 1].0);
        Err(SettingsError::at(
            &format!("[{}]", index + 1),
            format_args!("{after} must come after the point before it, {before}"),
        ))
    })
}

fn check_spike(at: SimDuration, rise: SimDuration, hold: SimDuration, fall: SimDuration) -> Result<(), SettingsError> {
    refuse!(rise + hold + fall == SimDuration::ZERO, "hold", "a spike that neither rises, holds nor falls is none");
    refuse!(at + rise + hold + fall == SimDuration::MAX, "at", "the spike ends after the end of time");
    Ok(())
}

fn check_wave(amplitude: Ratio, period: SimDuration) -> Result<(), SettingsError> {
    refuse!(amplitude > Ratio::ONE, "amplitude", "{amplitude} is above 100%: the rate would fall below zero");
    refuse!(period == SimDuration::ZERO, "period", "must be longer than 0s");
    Ok(())
}
