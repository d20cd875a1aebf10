//! Exponential decay over time: a sample of age `age` has weight exp(-age / tau).
//!
//! Samples arrive at uneven intervals, so their weight must depend on elapsed time, not on the sample count (Eckner,
//! "Algorithms for Unevenly Spaced Time Series").

use sim_core::SimDuration;

/// The weight of a sample of this `age`: 1 when it is new, and 1/e after `tau`.
pub(crate) fn decay_factor(age: SimDuration, tau: SimDuration) -> f64 {
    if age == SimDuration::ZERO { 1.0 } else { libm::exp(-(age.as_nanos() as f64 / tau.as_nanos() as f64)) }
}
