//! Anomaly detection against the median and median absolute deviation (MAD) of a sliding window.
//!
//! The baseline tolerates up to 50% outliers. If most samples are identical, every other value is an anomaly.
//!
//! Source: Hampel, "The Influence Curve and its Role in Robust Estimation" (1974).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::stats::median_high;

use super::sliding_window::Recent;
use super::{Detect, Settings, values_in};

/// The ratio of the standard deviation to the median absolute deviation in a normal distribution.
const NORMAL: f64 = 1.4826;

/// Compares each sample with the median and median absolute deviation of a sliding window. Robust to outliers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MedianMad {
    /// Length of the sliding window. Default: 10min.
    pub window: SimDuration,
}

impl Default for MedianMad {
    fn default() -> MedianMad {
        MedianMad { window: SimDuration::from_secs(600) }
    }
}

impl Settings for MedianMad {
    fn training(&self) -> SimDuration {
        self.window
    }

    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Recent::new(values_in(self.window, every), |mut values| {
            let median = |values: &mut [f64]| median_high(values).unwrap_or(f64::NAN);
            let usual = median(&mut values);
            values.iter_mut().for_each(|value| *value = (*value - usual).abs());
            (usual, NORMAL * median(&mut values))
        }))
    }
}
