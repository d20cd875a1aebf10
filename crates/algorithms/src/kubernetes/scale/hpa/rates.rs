//! Applies the rate limits and the replica bounds to one scaling step.
//!
//! The arithmetic matches horizontal.go, including its floating-point error: 100 pods plus 10% gives 111, because 1.1
//! is stored as slightly more than 1.1 and the result is rounded up.

use sim_core::Time;

use super::behavior::{Directions, Policy, Rules, Select};
use super::changes::Changes;
use crate::kubernetes::scale::{Bounds, Reason};

/// For an HPA without a `behavior` field, one scale-up multiplies the replica count by at most this factor.
pub const LEGACY_SCALE_UP_FACTOR: u32 = 2;
/// For an HPA without a `behavior` field, one scale-up may always reach this replica count, even if that multiplies the
/// count by more than `LEGACY_SCALE_UP_FACTOR`.
pub const LEGACY_SCALE_UP_MINIMUM: u32 = 4;

/// The recent scaling events in both directions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recent {
    /// The scale-ups.
    pub ups: Changes,
    /// The scale-downs.
    pub downs: Changes,
}

impl Recent {
    /// Reconstructs the replica count at the start of the policy's period, by undoing the scaling events since then.
    fn at_start(&self, now: Time, current: u32, policy: &Policy) -> i64 {
        let period = policy.period();
        i64::from(current) - self.ups.within(now, period) + self.downs.within(now, period)
    }

    /// Returns the highest replica count that the scale-up rules allow. It can be below `current`.
    pub fn up_limit(&self, now: Time, current: u32, rules: &Rules) -> i64 {
        let limits = rules.policies.iter().map(|policy| {
            let start = self.at_start(now, current, policy);
            match *policy {
                Policy::Pods { value, .. } => start + i64::from(value),
                Policy::Percent { value, .. } => (start as f64 * (1.0 + value.fraction())).ceil() as i64,
            }
        });
        match rules.select {
            Select::Max => limits.max(),
            Select::Min => limits.min(),
            Select::Disabled => None,
        }
        .unwrap_or(i64::from(current))
    }

    /// Returns the lowest replica count that the scale-down rules allow. It can be above `current`, or negative.
    pub fn down_limit(&self, now: Time, current: u32, rules: &Rules) -> i64 {
        let limits = rules.policies.iter().map(|policy| {
            let start = self.at_start(now, current, policy);
            match *policy {
                Policy::Pods { value, .. } => start - i64::from(value),
                // Round towards zero, so that a small replica set can still shrink.
                Policy::Percent { value, .. } => (start as f64 * (1.0 - value.fraction())) as i64,
            }
        });
        match rules.select {
            Select::Max => limits.min(),
            Select::Min => limits.max(),
            Select::Disabled => None,
        }
        .unwrap_or(i64::from(current))
    }

    /// Applies the `behavior` rate limits and the bounds to `desired`. Returns the count and the limit that applied.
    pub fn limit(&self, now: Time, current: u32, desired: u32, bounds: Bounds, rules: &Directions) -> (u32, Reason) {
        if desired > current {
            let rate = self.up_limit(now, current, &rules.up).clamp(i64::from(current), i64::from(u32::MAX)) as u32;
            let (most, reason) =
                if bounds.max > rate { (rate, Reason::ScaleUpLimit) } else { (bounds.max, Reason::TooManyReplicas) };
            if desired > most {
                return (most, reason);
            }
        } else if desired < current {
            let rate = self.down_limit(now, current, &rules.down).clamp(0, i64::from(current)) as u32;
            let (fewest, reason) =
                if bounds.min < rate { (rate, Reason::ScaleDownLimit) } else { (bounds.min, Reason::TooFewReplicas) };
            if desired < fewest {
                return (fewest, reason);
            }
        }
        (desired, Reason::DesiredWithinRange)
    }
}

/// Limits `desired` for an HPA without `behavior`: one step can double the count (or raise it to 4), or lower it by any
/// amount within the bounds.
pub fn limit_without_behavior(current: u32, desired: u32, bounds: Bounds) -> (u32, Reason) {
    let rate = current.saturating_mul(LEGACY_SCALE_UP_FACTOR).max(LEGACY_SCALE_UP_MINIMUM);
    if desired < bounds.min {
        (bounds.min, Reason::TooFewReplicas)
    } else if desired > bounds.max.min(rate) {
        let reason = if bounds.max > rate { Reason::ScaleUpLimit } else { Reason::TooManyReplicas };
        (bounds.max.min(rate), reason)
    } else {
        (desired, Reason::DesiredWithinRange)
    }
}
