//! A piecewise-linear rate, and a clock that converts expected arrivals into time.
//!
//! A Poisson process with a varying rate is a unit-rate process on a rescaled time axis: the next arrival occurs when
//! the integral of the rate has grown by an exponential draw (inversion, Çınlar 1975). On a linear piece this is a
//! quadratic with a closed-form solution, so no thinning or iteration is needed.
//!
//! Constants, steps, ramps and spikes are already piecewise linear. A wave is approximated by 256 straight segments per
//! period, with an error of at most 75 millionths of its amplitude and an exact mean over each period. A ramp that is
//! multiplied by another varying factor is also split into 256 segments.

use sim_core::Time;

/// The number of straight segments that approximate one period of a wave, or one ramp that is multiplied by another
/// factor.
const CHORDS: u128 = 256;

/// A request rate over time, as the sum of several terms. Each term is a base rate multiplied by time-varying factors.
#[derive(Clone, Debug, Default)]
pub(super) struct Curve {
    pub(super) terms: Vec<Term>,
}

/// One term of a rate curve: a base rate per second, multiplied by time-varying factors.
#[derive(Clone, Debug)]
pub(super) struct Term {
    pub(super) per_second: f64,
    pub(super) factors: Vec<Factor>,
}

/// A dimensionless function of time.
#[derive(Clone, Debug)]
pub(super) enum Factor {
    /// Linear interpolation between knots in time order, and constant before the first and after the last.
    Line(Vec<Knot>),
    /// The wave `1 + amplitude * cos(2π * (time - peak_at) / period)`. All times are in nanoseconds.
    Wave { amplitude: f64, period: u64, peak_at: u64 },
}

/// A point at which a piecewise-linear function changes slope or jumps. It holds the values just before and just after
/// the time `at` (in ns).
#[derive(Clone, Copy, Debug)]
pub(super) struct Knot {
    pub(super) at: u64,
    pub(super) before: f64,
    pub(super) after: f64,
}

/// A function's values just before and just after an instant. They differ only where the function jumps.
#[derive(Clone, Copy, Debug)]
struct OneSidedLimits {
    before: f64,
    after: f64,
}

impl Factor {
    fn at(&self, now: u64) -> OneSidedLimits {
        match self {
            Factor::Line(knots) => line_at(knots, now),
            Factor::Wave { amplitude, period, peak_at } => {
                let phase = wave_phase(now, *period, *peak_at) as f64 / *period as f64;
                let value = 1.0 + amplitude * libm::cos(std::f64::consts::TAU * phase);
                // Clamp at zero: with an amplitude of 1, rounding can make the wave's lowest point slightly negative.
                OneSidedLimits { before: value.max(0.0), after: value.max(0.0) }
            }
        }
    }

    fn max(&self) -> f64 {
        match self {
            Factor::Line(knots) => knots.iter().fold(0.0, |max, knot| knot.before.max(knot.after).max(max)),
            Factor::Wave { amplitude, .. } => 1.0 + amplitude,
        }
    }

    /// Returns the end time of the linear segment that starts at `now`. If `fine` is set, each ramp is also split into
    /// `CHORDS` segments.
    fn segment_end(&self, now: u64, fine: bool) -> u64 {
        match self {
            Factor::Line(knots) => {
                let next = knots.partition_point(|knot| knot.at <= now);
                let Some(end) = knots.get(next) else { return u64::MAX };
                let begin = next.checked_sub(1).map(|index| &knots[index]);
                match begin {
                    Some(begin) if fine && begin.after != end.before => {
                        begin.at + next_chord(now - begin.at, end.at - begin.at)
                    }
                    _ => end.at,
                }
            }
            Factor::Wave { period, peak_at, .. } => {
                let phase = wave_phase(now, *period, *peak_at);
                now.saturating_add(next_chord(phase, *period) - phase)
            }
        }
    }

    /// The time until which the factor stays zero, if it is zero from `now` on.
    fn zero_until(&self, now: u64) -> Option<u64> {
        let Factor::Line(knots) = self else { return None };
        let end = knots.get(knots.partition_point(|knot| knot.at <= now));
        let zero = line_at(knots, now).after == 0.0 && end.is_none_or(|end| end.before == 0.0);
        zero.then(|| end.map_or(u64::MAX, |end| end.at))
    }
}

fn line_at(knots: &[Knot], now: u64) -> OneSidedLimits {
    let next = knots.partition_point(|knot| knot.at <= now);
    if next == 0 {
        let value = knots.first().map_or(1.0, |knot| knot.before);
        return OneSidedLimits { before: value, after: value };
    }
    let begin = knots[next - 1];
    if begin.at == now {
        return OneSidedLimits { before: begin.before, after: begin.after };
    }
    let value = knots.get(next).map_or(begin.after, |end| {
        begin.after + (end.before - begin.after) * ((now - begin.at) as f64 / (end.at - begin.at) as f64)
    });
    OneSidedLimits { before: value, after: value }
}

/// Nanoseconds since the last peak.
fn wave_phase(now: u64, period: u64, peak_at: u64) -> u64 {
    let now = now % period;
    let peak = peak_at % period;
    if now >= peak { now - peak } else { now + (period - peak) }
}

/// Divides `length` into 256 equal segments, and returns the first segment boundary after `offset`, rounded up.
fn next_chord(offset: u64, length: u64) -> u64 {
    let length = u128::from(length);
    let index = u128::from(offset) * CHORDS / length + 1;
    // The cast is safe: the result exceeds `length` by at most one 256th of it, so it fits in a `u64`.
    (index * length).div_ceil(CHORDS) as u64
}

impl Term {
    fn at(&self, now: u64) -> OneSidedLimits {
        let start = OneSidedLimits { before: self.per_second, after: self.per_second };
        self.factors.iter().map(|factor| factor.at(now)).fold(start, |product, factor| OneSidedLimits {
            before: product.before * factor.before,
            after: product.after * factor.after,
        })
    }

    fn segment_end(&self, now: u64) -> u64 {
        // While one factor is zero, the product is too, so skip the segments of the others.
        if let Some(until) = self.factors.iter().filter_map(|factor| factor.zero_until(now)).max() {
            return until;
        }
        let fine = self.factors.len() > 1;
        self.factors.iter().map(|factor| factor.segment_end(now, fine)).min().unwrap_or(u64::MAX)
    }
}

impl Curve {
    /// The rate per second just after `now`.
    pub(super) fn rate_at(&self, now: Time) -> f64 {
        self.at(now.as_nanos()).after
    }

    fn at(&self, now: u64) -> OneSidedLimits {
        self.terms.iter().map(|term| term.at(now)).fold(OneSidedLimits { before: 0.0, after: 0.0 }, |sum, term| {
            OneSidedLimits { before: sum.before + term.before, after: sum.after + term.after }
        })
    }

    fn segment_end(&self, now: u64) -> u64 {
        self.terms.iter().map(|term| term.segment_end(now)).min().unwrap_or(u64::MAX)
    }

    /// Returns the linear segment from `begin` to the curve's next change of slope, or to `limit` if that is earlier.
    fn segment(&self, begin: u64, limit: u64) -> Segment {
        let bend = self.segment_end(begin);
        let end = bend.min(limit);
        let rate = self.at(begin).after * 1e-9;
        // The curve's last segment never ends and has a constant rate, so reuse the starting rate instead of evaluating
        // the curve at its end.
        let rate_end = if bend == u64::MAX { rate } else { self.at(end).before * 1e-9 };
        Segment { begin, end, slope: Slope::new((end - begin) as f64, rate, rate_end) }
    }

    /// An upper bound on the rate per second.
    pub(super) fn max(&self) -> f64 {
        let max = |term: &Term| term.factors.iter().fold(term.per_second, |product, factor| product * factor.max());
        self.terms.iter().map(max).sum()
    }

    /// The area under the rate, that is the expected number of arrivals, from `begin` to `end`.
    pub(super) fn area(&self, begin: Time, end: Time) -> f64 {
        let mut now = begin.as_nanos();
        let end = end.as_nanos();
        let mut area = 0.0;
        while now < end {
            let segment = self.segment(now, end);
            area += segment.slope.area;
            now = segment.end;
        }
        area
    }
}

/// A rate that changes linearly over an interval.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Slope {
    pub(super) rate: f64,
    pub(super) slope: f64,
    /// `1 / slope`, or `1 / rate` if the rate is constant. Multiplying is cheaper than dividing.
    inverse: f64,
    /// Whether the rate changes so little that subtracting two of its values would lose floating-point precision.
    gentle: bool,
    /// The integral of the rate over the interval.
    pub(super) area: f64,
}

impl Slope {
    /// Creates a rate that changes linearly from `rate` to `rate_end` over `length`. Any consistent units can be used.
    pub(super) fn new(length: f64, rate: f64, rate_end: f64) -> Slope {
        let rise = rate_end - rate;
        let slope = if rise == 0.0 { 0.0 } else { rise / length };
        let inverse = if slope == 0.0 { 1.0 / rate } else { 1.0 / slope };
        let gentle = rise.abs() < 1e-4 * rate;
        Slope { rate, slope, inverse, gentle, area: (rate + rate_end) * 0.5 * length }
    }

    /// The offset at which the integral of the rate reaches `area`, which is at most [`Slope::area`].
    #[inline]
    pub(super) fn position(&self, area: f64) -> f64 {
        if self.slope == 0.0 {
            return area * self.inverse;
        }
        // Solve rate * x + slope * x^2 / 2 = area for x. If the rate barely changes, use the form that avoids
        // subtracting nearly equal values.
        let rate_there = (self.rate * self.rate + 2.0 * self.slope * area).max(0.0).sqrt();
        if self.gentle { 2.0 * area / (self.rate + rate_there) } else { (rate_there - self.rate) * self.inverse }
    }
}

/// A linear segment of a curve, in nanoseconds and arrivals per nanosecond.
#[derive(Clone, Copy, Debug)]
struct Segment {
    begin: u64,
    end: u64,
    slope: Slope,
}

/// Finds the time at which a given number of arrivals is expected, by integrating a rate curve.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    curve: Curve,
    segment: Segment,
    /// The integral of the rate from the start of the segment to the clock's position.
    area: f64,
    last: u64,
    halt: u64,
    end: u64,
}

impl Clock {
    /// Creates a clock at time zero. It stops at the first segment boundary at or after `end`. Without that limit, the
    /// search for the next arrival on a periodic curve with a very low rate could take almost forever.
    pub(super) fn new(curve: Curve, end: Time) -> Clock {
        let segment = curve.segment(0, u64::MAX);
        Clock { curve, segment, area: 0.0, last: 0, halt: u64::MAX, end: end.as_nanos() }
    }

    /// Advances the clock until the integral of the rate has grown by `area` expected arrivals, and returns the new
    /// time. The time never decreases. Returns `None` if the clock first reaches the time set by `halt_at`, or the end
    /// of the run.
    #[inline(always)]
    pub(super) fn advance(&mut self, area: f64) -> Option<Time> {
        self.area += area;
        if self.area >= self.segment.slope.area {
            self.find_segment()?;
        }
        let offset = (self.segment.slope.position(self.area) + 0.5) as u64;
        // Rounding can shift the time by a nanosecond, so make sure that it is not earlier than the previous arrival.
        self.last = self.last.max((self.segment.begin.saturating_add(offset)).min(self.segment.end));
        Some(Time::from_nanos(self.last))
    }

    /// Advances to the segment that contains the next arrival. Returns `None` if the time set by `halt_at`, or the end
    /// of the run, comes first.
    #[cold]
    fn find_segment(&mut self) -> Option<()> {
        while self.area >= self.segment.slope.area {
            self.area -= self.segment.slope.area;
            if self.segment.end >= self.end {
                self.area = f64::INFINITY;
                return None;
            }
            if self.segment.end >= self.halt {
                self.area = 0.0;
                return None;
            }
            self.segment = self.curve.segment(self.segment.end, self.halt);
        }
        Some(())
    }

    /// Sets the time at which the clock next pauses, such as the end of a traffic phase. The clock must have reached
    /// its previous pause, or not have advanced yet.
    pub(super) fn halt_at(&mut self, halt: u64) {
        let begin = if self.halt == u64::MAX { self.segment.begin } else { self.segment.end };
        self.halt = halt;
        self.segment = self.curve.segment(begin, halt);
    }

    /// Whether no arrivals can follow the current segment, because the run has ended or the rate stays at zero.
    pub(super) fn is_spent(&self) -> bool {
        let now = self.segment.end;
        now >= self.end || (self.curve.segment_end(now) == u64::MAX && self.curve.at(now).after == 0.0)
    }

    /// Returns the pause time that `halt_at` last set, in nanoseconds.
    pub(super) fn halt(&self) -> u64 {
        self.halt
    }
}
