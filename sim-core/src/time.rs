//! Simulated time: [`Time`] is an instant and [`SimDuration`] a duration, both in whole nanoseconds in a `u64`.
//!
//! Integers are used because floating-point sums depend on their order, and simultaneous events must compare equal. The
//! range is 584 years. In a file, a duration must have a unit, as in `"250ms"` or `"1h30min"`.

use std::fmt;
use std::iter::Sum;
use std::ops::{Add, AddAssign, Div, Mul, Sub};
use std::str::FromStr;

use crate::units::{self, parse_error};

/// An instant of virtual time: nanoseconds since the run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

/// A length of virtual time in nanoseconds.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SimDuration(u64);

// Prints `Span` instead of `SimDuration`, because the fingerprints of stored runs hash this output and must not change.
impl fmt::Debug for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Span").field(&self.0).finish()
    }
}

impl Time {
    /// The beginning of every run.
    pub const ZERO: Time = Time(0);
    /// An instant later than any event, which stands for "never".
    pub const MAX: Time = Time(u64::MAX);

    /// The instant `nanos` nanoseconds after the start of the run.
    pub const fn from_nanos(nanos: u64) -> Time {
        Time(nanos)
    }

    /// Nanoseconds since the start of the run.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Seconds since the start of the run, for display and plots.
    pub fn as_secs_f64(self) -> f64 {
        SimDuration(self.0).as_secs_f64()
    }

    /// How long after `earlier` this instant is; zero if it is not after it.
    pub const fn since(self, earlier: Time) -> SimDuration {
        SimDuration(self.0.saturating_sub(earlier.0))
    }
}

impl SimDuration {
    /// A duration of zero.
    pub const ZERO: SimDuration = SimDuration(0);
    /// A duration longer than any run.
    pub const MAX: SimDuration = SimDuration(u64::MAX);

    /// A duration of whole nanoseconds.
    pub const fn from_nanos(nanos: u64) -> SimDuration {
        SimDuration(nanos)
    }

    /// A duration of whole microseconds.
    pub const fn from_micros(micros: u64) -> SimDuration {
        SimDuration(micros * 1_000)
    }

    /// A duration of whole milliseconds.
    pub const fn from_millis(millis: u64) -> SimDuration {
        SimDuration(millis * 1_000_000)
    }

    /// A duration of whole seconds.
    pub const fn from_secs(secs: u64) -> SimDuration {
        SimDuration(secs * 1_000_000_000)
    }

    /// A duration of `secs` seconds, rounded to the nearest nanosecond. Negative values and NaN give zero, and overflow
    /// gives [`SimDuration::MAX`].
    pub fn from_secs_f64(secs: f64) -> SimDuration {
        SimDuration::from_nanos_f64(secs * 1e9)
    }

    /// A duration of `nanos` nanoseconds, rounded to the nearest integer. Negative values and NaN give zero, and
    /// overflow gives [`SimDuration::MAX`].
    pub fn from_nanos_f64(nanos: f64) -> SimDuration {
        // `as` saturates, and maps NaN to zero.
        SimDuration((nanos + 0.5) as u64)
    }

    /// The duration in nanoseconds.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Milliseconds, for display and plots.
    pub fn as_millis_f64(self) -> f64 {
        self.0 as f64 / 1e6
    }

    /// Seconds, for display and plots.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// This duration multiplied by `factor`, rounded to the nearest nanosecond. It saturates like
    /// [`SimDuration::from_nanos_f64`].
    pub fn scale(self, factor: f64) -> SimDuration {
        SimDuration::from_nanos_f64(self.0 as f64 * factor)
    }

    /// Subtracts `other` from this duration, returning zero if `other` is longer.
    pub const fn saturating_sub(self, other: SimDuration) -> SimDuration {
        SimDuration(self.0.saturating_sub(other.0))
    }
}

/// Addition saturates, so `Time::MAX`, which means "never", stays `Time::MAX`.
impl Add<SimDuration> for Time {
    type Output = Time;
    fn add(self, span: SimDuration) -> Time {
        Time(self.0.saturating_add(span.0))
    }
}

impl Add for SimDuration {
    type Output = SimDuration;
    fn add(self, other: SimDuration) -> SimDuration {
        SimDuration(self.0.saturating_add(other.0))
    }
}

impl AddAssign for SimDuration {
    fn add_assign(&mut self, other: SimDuration) {
        *self = *self + other;
    }
}

/// Panics if `other` is longer, because a negative duration means that an invariant is broken.
impl Sub for SimDuration {
    type Output = SimDuration;
    fn sub(self, other: SimDuration) -> SimDuration {
        assert!(other <= self, "a duration cannot be negative: {self} - {other}");
        SimDuration(self.0 - other.0)
    }
}

impl Mul<u64> for SimDuration {
    type Output = SimDuration;
    fn mul(self, factor: u64) -> SimDuration {
        SimDuration(self.0.saturating_mul(factor))
    }
}

impl Div<u64> for SimDuration {
    type Output = SimDuration;
    fn div(self, divisor: u64) -> SimDuration {
        SimDuration(self.0 / divisor)
    }
}

impl Sum for SimDuration {
    fn sum<I: Iterator<Item = SimDuration>>(spans: I) -> SimDuration {
        spans.fold(SimDuration::ZERO, Add::add)
    }
}

/// Units that are read but never written, so that earlier releases can read what this one writes. A year has 365 days,
/// as in Prometheus.
const LONG_UNITS: &[(&str, u64)] = &[("y", 365 * UNITS[0].1), ("w", 7 * UNITS[0].1)];

const UNITS: &[(&str, u64)] = &[
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("min", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Reads `"250ms"`, `"1.5s"` or several parts from large to small, `"1h30min"`.
impl FromStr for SimDuration {
    type Err = String;
    fn from_str(text: &str) -> Result<SimDuration, String> {
        const EXPECTED: &str =
            "a duration with a unit (y, w, d, h, min, s, ms, us, ns), such as \"250ms\" or \"1h30min\"";
        let mut total = 0.0;
        let mut exact: u64 = 0;
        let mut rest = text.trim();
        let mut scale_before = u64::MAX;
        if rest.is_empty() {
            return Err(parse_error(text, EXPECTED));
        }
        while !rest.is_empty() {
            let (number, unit, after) = units::split_quantity(rest).ok_or_else(|| parse_error(text, EXPECTED))?;
            let &(_, scale) = LONG_UNITS
                .iter()
                .chain(UNITS)
                .find(|(name, _)| *name == unit)
                .ok_or_else(|| parse_error(text, EXPECTED))?;
            if scale >= scale_before {
                return Err(parse_error(text, EXPECTED));
            }
            scale_before = scale;
            match number.parse::<u64>() {
                Ok(whole) => exact = exact.saturating_add(whole.saturating_mul(scale)),
                Err(_) => total += number.parse::<f64>().map_err(|_| parse_error(text, EXPECTED))? * scale as f64,
            }
            rest = after.trim_start();
        }
        match SimDuration(exact) + SimDuration::from_nanos_f64(total) {
            SimDuration::MAX => Err(parse_error(text, "a duration of at most 584 years, 213503d")),
            span => Ok(span),
        }
    }
}

/// Writes the shortest exact form: `250ms`, `1h30min`, `1500us`.
impl fmt::Display for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return f.write_str("0s");
        }
        let mut rest = self.0;
        let mut out = String::new();
        for &(name, scale) in UNITS {
            // Write the sub-second part in a single unit, the largest that divides it exactly: 1500us, not 1ms500us.
            let below_second = scale < 1_000_000_000;
            if rest >= scale && (!below_second || rest.is_multiple_of(scale)) {
                out.push_str(&format!("{}{name}", rest / scale));
                rest %= scale;
            }
        }
        f.pad(&out)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        SimDuration(self.0).fmt(f)
    }
}

units::serde_as_text!(SimDuration, "a duration with a unit, such as \"250ms\"", schema_name = "Span");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_and_formatted_with_units() {
        for (text, nanos) in [
            ("250ms", 250_000_000),
            ("1.5s", 1_500_000_000),
            ("0s", 0),
            ("1h30min", 5_400_000_000_000),
            ("10 min", 600_000_000_000),
            ("2d", 172_800_000_000_000),
            ("3us", 3_000),
        ] {
            assert_eq!(text.parse::<SimDuration>().unwrap(), SimDuration(nanos), "{text}");
        }
        for span in [0, 1, 1_500, 250_000_000, 1_500_000_000, 5_400_000_000_000, 61_001_000_000] {
            let shown = SimDuration(span).to_string();
            assert_eq!(shown.parse::<SimDuration>().unwrap(), SimDuration(span), "{shown}");
        }
        assert_eq!(SimDuration(1_500_000_000).to_string(), "1s500ms");
    }

    #[test]
    fn a_duration_without_a_valid_unit_is_rejected() {
        for text in ["", "250", "ms", "250 m", "-1s", "1ms1s", "1e3s", "NaNs", "1.2.3s"] {
            let error = text.parse::<SimDuration>().unwrap_err().to_string();
            assert!(error.contains("a duration with a unit"), "{text}: {error}");
        }
    }

    #[test]
    fn time_arithmetic_saturates() {
        assert_eq!(Time::MAX + SimDuration(1), Time::MAX);
        assert_eq!(Time(5).since(Time(9)), SimDuration::ZERO);
        assert_eq!(SimDuration::from_secs_f64(-1.0), SimDuration::ZERO);
        assert_eq!(SimDuration::from_secs_f64(f64::INFINITY), SimDuration::MAX);
    }
}
