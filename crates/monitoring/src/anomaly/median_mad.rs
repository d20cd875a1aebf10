//! Usual is the median of the last while, give or take the median distance from it.
//!
//! Up to half of the values may be odd and it still knows what is usual. But where most values are the same, each other one is odd.
//!
//! Source: Hampel, "The Influence Curve and its Role in Robust Estimation" (1974).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

use super::recent::Recent;
use super::{Detect, Settings, values_in};

/// Standard deviations in a median distance, if values are normally distributed.
const NORMAL: f64 = 1.4826;

/// The median of the last while, which a few outliers do not shift.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MedianMad {
    /// How far back it looks. Default 10min.
    pub window: SimDuration,
}

impl Default for MedianMad {
    fn default() -> MedianMad {
        MedianMad { window: SimDuration::from_secs(600) }
    }
}

impl Settings for MedianMad {
    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Recent::new(values_in(self.window, every), |mut values| {
            let usual = median(&mut values);
            values.iter_mut().for_each(|value| *value = (*value - usual).abs());
            (usual, NORMAL * median(&mut values))
        }))
    }
}

/// The value in the middle, the upper one of two; puts the values into another order.
fn median(values: &mut [f64]) -> f64 {
    let middle = values.len() / 2;
    *values.select_nth_unstable_by(middle, f64::total_cmp).1
}
