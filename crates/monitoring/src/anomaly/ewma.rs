//! Anomaly detection against an exponentially weighted moving average (EWMA).
//!
//! Old samples fade gradually instead of dropping out of a window, and only a mean and a variance are stored.
//!
//! Source: Roberts, "Control Chart Tests Based on Geometric Moving Averages" (1959); the variance follows West (1979).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

use super::{Detect, Settings, in_deviations, values_in};

/// Compares each sample with an exponentially weighted moving average.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ewma {
    /// Averaging window. Samples older than this have about one seventh of the total weight in the mean. Default:
    /// 10min.
    pub window: SimDuration,
}

impl Default for Ewma {
    fn default() -> Ewma {
        Ewma { window: SimDuration::from_secs(600) }
    }
}

impl Settings for Ewma {
    fn training(&self) -> SimDuration {
        self.window
    }

    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Average { length: values_in(self.window, every), seen: 0, mean: 0.0, variance: 0.0 })
    }
}

#[derive(Clone, Debug)]
struct Average {
    length: usize,
    seen: usize,
    mean: f64,
    variance: f64,
}

impl Detect for Average {
    fn deviation(&mut self, value: f64) -> f64 {
        let residual = value - self.mean;
        let deviation = if self.seen < self.length { 0.0 } else { in_deviations(residual, self.variance.sqrt()) };
        self.seen += 1;
        // The first samples have equal weights, which avoids a bias towards the initial mean.
        let weight = (1.0 / self.seen as f64).max(2.0 / (self.length + 1) as f64);
        self.mean += weight * residual;
        self.variance = (1.0 - weight) * (self.variance + weight * residual * residual);
        deviation
    }
}
