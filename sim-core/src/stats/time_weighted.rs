//! The time-weighted mean of an integer gauge, such as a queue length or the number of busy workers or replicas.
//!
//! The gauge's integral over simulated time is an integer. It is therefore exact, does not depend on how often the
//! gauge is set, and can be checked against Little's law. If the gauge changes by `d` at time `t`, its integral at any
//! later time `now` changes by `d * (now - t)`. Besides the current value, only the sum of `d * t` is stored, so an
//! update costs one addition.

use crate::time::Time;

/// An integer gauge and its integral over simulated time.
///
/// The default gauge is zero from the start of the run. Changes must be made in chronological order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeWeighted {
    value: u64,
    began: Time,
    /// The sum, over all changes, of the size of the change multiplied by the time at which it was made. The gauge's
    /// integral is `value * now - shortfall`.
    shortfall: i128,
}

impl TimeWeighted {
    /// Creates a gauge that starts at time `now` with `value`.
    pub fn new(now: Time, value: u64) -> TimeWeighted {
        TimeWeighted { value, began: now, shortfall: i128::from(value) * i128::from(now.as_nanos()) }
    }

    /// Sets the gauge to `value` at time `now`.
    pub fn set(&mut self, now: Time, value: u64) {
        let change = i128::from(value) - i128::from(self.value);
        self.shortfall += change * i128::from(now.as_nanos());
        self.value = value;
    }

    /// Increments the gauge at time `now`.
    #[inline]
    pub fn rise(&mut self, now: Time) {
        self.value += 1;
        self.shortfall += i128::from(now.as_nanos());
    }

    /// Decrements the gauge at time `now`.
    ///
    /// # Panics
    ///
    /// If the gauge is already zero.
    #[inline]
    pub fn fall(&mut self, now: Time) {
        assert!(self.value > 0, "a gauge cannot fall below zero");
        self.value -= 1;
        self.shortfall -= i128::from(now.as_nanos());
    }

    /// The gauge's current value.
    pub fn value(&self) -> u64 {
        self.value
    }

    /// The gauge's integral from its start to `now`, in value times nanoseconds. `now` must not be before the last
    /// change.
    pub fn integral(&self, now: Time) -> u128 {
        let integral = i128::from(self.value) * i128::from(now.as_nanos()) - self.shortfall;
        u128::try_from(integral).expect("a gauge is never read before its last change")
    }

    /// The gauge's time-weighted mean from its start to `now`, or its current value if no time has passed.
    pub fn mean(&self, now: Time) -> f64 {
        let nanos = now.since(self.began).as_nanos();
        if nanos == 0 { self.value as f64 } else { self.integral(now) as f64 / nanos as f64 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mean_weighs_each_value_by_how_long_it_lasted() {
        let at = Time::from_nanos;
        let mut busy = TimeWeighted::new(at(100), 2);
        busy.set(at(110), 7);
        busy.set(at(110), 4);
        busy.set(at(130), 0);
        assert_eq!(busy.integral(at(140)), 2 * 10 + 4 * 20);
        assert_eq!((busy.mean(at(140)), busy.value()), (2.5, 0));
        busy.rise(at(150));
        busy.rise(at(160));
        busy.fall(at(190));
        assert_eq!(busy.integral(at(200)), 100 + 10 + 2 * 30 + 10);
    }

    #[test]
    fn large_values_over_long_times_stay_exact() {
        let year = Time::from_nanos(31_557_600_000_000_000);
        let mut bytes = TimeWeighted::new(Time::ZERO, u64::MAX);
        bytes.set(year, 1);
        let exact = u128::from(u64::MAX) * u128::from(year.as_nanos());
        assert_eq!(bytes.integral(Time::from_nanos(year.as_nanos() + 5)), exact + 5);
    }
}
