//! Anomaly detection against the mean and standard deviation of a sliding window (z-score).
//!
//! This is the simplest detector. An outlier widens the baseline until it leaves the window.
//!
//! Source: Shewhart's control charts (1931), with a sliding window.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::stats::Welford;

use super::sliding_window::Recent;
use super::{Detect, Settings, values_in};

/// Compares each sample with the mean and standard deviation of a sliding window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ZScore {
    /// Length of the sliding window. Default: 10min.
    pub window: SimDuration,
}

impl Default for ZScore {
    fn default() -> ZScore {
        ZScore { window: SimDuration::from_secs(600) }
    }
}

impl Settings for ZScore {
    fn training(&self) -> SimDuration {
        self.window
    }

    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Recent::new(values_in(self.window, every), |values| {
            let usual: Welford = values.into_iter().collect();
            (usual.mean(), usual.variance().sqrt())
        }))
    }
}
