//! Runs the benchmark workloads on gameday's kernel, with the same code that `cargo bench` times.

use sim_core::SimDuration;

use crate::worlds::{self, Tally};

pub(crate) fn mm1(horizon_s: f64) -> Tally {
    worlds::mm1(SimDuration::from_secs_f64(horizon_s))
}

pub(crate) fn phold(objects: u32, horizon_s: f64) -> Tally {
    worlds::phold(objects, SimDuration::from_secs_f64(horizon_s))
}

pub(crate) fn cancel(horizon_s: f64) -> Tally {
    worlds::cancel(SimDuration::from_secs_f64(horizon_s))
}
