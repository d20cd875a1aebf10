//! Generates arrivals from recorded request counts per interval, the form in which access logs are often published.
//!
//! Within an interval, the rate consists of two linear segments that meet in the middle. Their integral is the
//! interval's count. The rate at the boundary between two intervals is the mean of the two intervals' rates. It is
//! capped at twice the smaller of the two, so that no segment goes negative. The rate is therefore continuous, whereas
//! spreading each count evenly would cause a jump at every boundary.
//!
//! Given an interval's count, Poisson arrival times are independent draws from a density proportional to the rate. They
//! are generated in order, without storage or sorting (Bentley and Saxe 1980). Suppose that `n` arrivals remain, and
//! `u` is a uniform random number from 0 to 1. The next arrival is placed so that the fraction `u^(1/n)` of the
//! remaining probability mass lies after it. The inverse cumulative distribution converts that position to a time.
//! Every interval gets exactly its count.

use std::sync::Arc;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::units::Ratio;
use sim_core::ziggurat::exponential;
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::rate_curve::Slope;
use super::recordings::CountTrace;
use super::{Arrive, BuildContext, Settings};
use crate::support::validation::refuse;

/// The maximum total number of requests. Above 2^53, an `f64` cannot represent every integer.
const REQUESTS_MAX: f64 = (1_u64 << 53) as f64;

/// Arrivals generated from recorded request counts per interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Counts {
    /// Path of the CSV file. It needs a header, a time column (`t_s`, `t_ms`, `t_us` or `t_ns`) with the start of each
    /// interval, and a column of counts. A Grafana export, with dates in a column `Time`, is also accepted.
    pub file: String,
    /// Name of the column with the counts. If the name is like `requests_per_s`, `rps` or `rpm`, the values are read as
    /// rates instead. In a file with dates, values with a unit or a fractional part are also read as rates, and a
    /// column of counts needs a name that ends in `count`. Default: `requests`, or the only series of a Grafana export.
    #[serde(default = "column_default")]
    pub column: String,
    /// Percentage of the recorded traffic to generate. Rounding remainders carry over to the next interval. Default:
    /// 100%.
    #[serde(default = "scale_default")]
    pub scale: Ratio,
    /// Offset in the recording at which the run starts. If it falls inside an interval, that interval's earlier
    /// arrivals are skipped. Default: 0s.
    #[serde(default)]
    pub from: SimDuration,
}

pub(crate) fn column_default() -> String {
    "requests".to_owned()
}

pub(crate) fn scale_default() -> Ratio {
    Ratio::ONE
}

/// The probability density of arrival times within one recorded interval, as two linear halves with a total area of 1.
#[derive(Clone, Copy, Debug, Default)]
struct Density {
    halves: [Slope; 2],
    half_length: f64,
}

impl Density {
    /// Builds the arrival density of an interval with `count` requests, from the counts of the intervals `before` and
    /// `after` it. `count` must not be zero.
    fn new(length: f64, before: u64, count: u64, after: u64) -> Density {
        // Compute the rate at the boundary with each neighbouring interval, relative to this interval's mean rate.
        let edge = |neighbour: u64| {
            let share = neighbour as f64 / count as f64;
            ((1.0 + share) * 0.5).min(2.0 * share).min(2.0)
        };
        let left = edge(before);
        let right = edge(after);
        let middle = 2.0 - (left + right) * 0.5;
        let half = length * 0.5;
        let slope = |begin: f64, end: f64| Slope::new(half, begin / length, end / length);
        Density { halves: [slope(left, middle), slope(middle, right)], half_length: half }
    }

    /// The inverse cumulative density: the offset in the interval before which the fraction `share` of arrivals lies.
    fn position(&self, share: f64) -> f64 {
        let [first, second] = &self.halves;
        if share < first.area { first.position(share) } else { self.half_length + second.position(share - first.area) }
    }
}

#[derive(Clone)]
struct Running {
    trace: Arc<CountTrace>,
    scale: f64,
    /// The offset in the recording at which the run starts, in nanoseconds.
    from: u64,
    /// The index of the next recorded interval.
    next: usize,
    /// The recorded total of all intervals before `next`.
    total: u64,
    /// The offset in the recording at which the current interval starts, in nanoseconds.
    begin: u64,
    density: Density,
    /// Arrivals still to come in the present interval.
    remaining: u64,
    /// The fraction of the current interval's probability mass that lies after the latest arrival.
    beyond: f64,
    last: u64,
}

impl Running {
    fn new(trace: Arc<CountTrace>, scale: f64, from: u64) -> Running {
        let next = (from / trace.interval.as_nanos()) as usize;
        let total = trace.counts.iter().take(next).sum();
        let density = Density::default();
        Running { trace, scale, from, next, total, begin: 0, density, remaining: 0, beyond: 1.0, last: 0 }
    }

    /// Scales a recorded total to a number of arrivals, rounded to the nearest.
    fn scaled(&self, total: u64) -> u64 {
        (total as f64 * self.scale + 0.5) as u64
    }

    /// Moves on to the next interval that has arrivals; `None` at the end of the recording.
    #[cold]
    fn enter_interval(&mut self) -> Option<()> {
        let counts = &self.trace.counts;
        while self.remaining == 0 {
            let count = *counts.get(self.next)?;
            let total = self.total + count;
            self.remaining = self.scaled(total) - self.scaled(self.total);
            self.total = total;
            self.next += 1;
            if self.remaining == 0 {
                continue;
            }
            let present = self.next - 1;
            // The rate is assumed to be constant beyond both ends of the recording.
            let before = present.checked_sub(1).map_or(count, |index| counts[index]);
            let after = counts.get(self.next).copied().unwrap_or(count);
            let length = self.trace.interval.as_nanos();
            self.begin = present as u64 * length;
            self.density = Density::new(length as f64, before, count, after);
            self.beyond = 1.0;
        }
        Some(())
    }

    /// Generates the next arrival time, in nanoseconds from the start of the recording.
    #[inline(always)]
    fn next_recorded(&mut self, rng: &mut Rng) -> Option<u64> {
        if self.remaining == 0 {
            self.enter_interval()?;
        }
        self.beyond *= exp_minus(exponential(rng) / self.remaining as f64);
        self.remaining -= 1;
        let offset = (self.density.position(1.0 - self.beyond) + 0.5) as u64;
        // Clamp the time, so that rounding cannot move an arrival past the end of its interval or before the previous
        // arrival.
        let offset = offset.min(self.trace.interval.as_nanos() - 1);
        self.last = self.last.max(self.begin + offset);
        Some(self.last)
    }
}

impl Arrive for Running {
    #[inline(always)]
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        loop {
            let recorded = self.next_recorded(rng)?;
            if recorded >= self.from {
                return Some(Time::from_nanos(recorded - self.from));
            }
        }
    }
}

/// Computes `exp(-x)`. For small `x`, which is the usual case, it uses a Taylor series that is accurate to 4e-14.
#[inline]
fn exp_minus(x: f64) -> f64 {
    if x < 1.0 / 1024.0 { 1.0 - x * (1.0 - x * (0.5 - x * (1.0 / 6.0))) } else { libm::exp(-x) }
}

impl Settings for Counts {
    fn validate(&self, BuildContext { traces, .. }: &BuildContext) -> Result<(), SettingsError> {
        let trace = traces.counts(&self.file, &self.column);
        let trace =
            trace.ok_or_else(|| SettingsError::at("file", format_args!("{:?} has not been read", self.file)))?;
        let length = trace.interval * trace.counts.len() as u64;
        refuse!(self.from >= length, "from", "must be before the end of {:?} ({length})", self.file);
        let total = trace.counts.iter().sum::<u64>() as f64 * self.scale.fraction();
        refuse!(
            total > REQUESTS_MAX,
            "scale",
            "{} of {:?} exceeds the maximum of 2^53 requests",
            self.scale,
            self.file
        );
        Ok(())
    }

    fn have_own_times(&self) -> bool {
        true
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        let trace = context.traces.counts(&self.file, &self.column);
        let trace = Arc::clone(trace.expect("a recording of counts has not been read"));
        Box::new(Running::new(trace, self.scale.fraction(), self.from.as_nanos()))
    }
}

#[cfg(test)]
mod tests;
