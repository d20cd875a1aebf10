//! Change-point detection with cumulative sums (CUSUM): small deviations in one direction accumulate.
//!
//! A level shift of two standard deviations rarely produces an outlier, but is detected after about five samples. After
//! an alert the detector learns the new level, so a lasting shift fires once.
//!
//! Source: Page, "Continuous Inspection Schemes" (1954). The start time of the change is not estimated.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::Welford;
use sim_core::{SettingsError, SimDuration};

use super::{Detect, Settings, in_deviations, values_in};

/// The most that one sample adds to a sum, in standard deviations. It limits the effect of a single outlier.
const STEP_MAX: f64 = 10.0;

/// CUSUM change-point detection: accumulates small deviations in one direction from the current level.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangePoint {
    /// Time over which the detector learns a new level. Default: 10min.
    pub window: SimDuration,
    /// Deviation per sample that is ignored, in standard deviations. Set it to half of the shift to detect. Default: 1.
    pub slack: f64,
}

impl Default for ChangePoint {
    fn default() -> ChangePoint {
        ChangePoint { window: SimDuration::from_secs(600), slack: 1.0 }
    }
}

impl Settings for ChangePoint {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.slack > 0.0 {
            Ok(())
        } else {
            Err(SettingsError::at("slack", format_args!("must be greater than 0, or random noise accumulates")))
        }
    }

    fn training(&self) -> SimDuration {
        self.window
    }

    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        let learn = values_in(self.window, every) as u64;
        Box::new(Sums { learn, slack: self.slack, baseline: Welford::default(), up: 0.0, down: 0.0 })
    }
}

#[derive(Clone, Debug)]
struct Sums {
    learn: u64,
    slack: f64,
    baseline: Welford,
    up: f64,
    down: f64,
}

impl Detect for Sums {
    fn deviation(&mut self, value: f64) -> f64 {
        if self.baseline.count() < self.learn {
            self.baseline.record(value);
            return 0.0;
        }
        let residual = value - self.baseline.mean();
        let step = in_deviations(residual, self.baseline.variance().sqrt()).min(STEP_MAX).copysign(residual);
        self.up = (self.up + step - self.slack).max(0.0);
        self.down = (self.down - step - self.slack).max(0.0);
        self.up.max(self.down)
    }

    fn alarmed(&mut self) {
        (self.baseline, self.up, self.down) = (Welford::default(), 0.0, 0.0);
    }
}
