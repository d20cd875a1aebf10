//! Usual is what the last while was like on average, give or take its standard deviation.
//!
//! The plainest of all, and quick to take an outlier for usual: one in the window widens it until it has left.
//!
//! Source: Shewhart's control charts (1931), with a window that moves along.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;
use sim_core::stats::Welford;

use super::recent::Recent;
use super::{Detect, Settings, values_in};

/// The mean of the last while, give or take what it varied by.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ZScore {
    /// How far back it looks. Default 10min.
    pub window: SimDuration,
}

impl Default for ZScore {
    fn default() -> ZScore {
        ZScore { window: SimDuration::from_secs(600) }
    }
}

impl Settings for ZScore {
    fn build(&self, every: SimDuration) -> Box<dyn Detect> {
        Box::new(Recent::new(values_in(self.window, every), |values| {
            let usual: Welford = values.into_iter().collect();
            (usual.mean(), usual.variance().sqrt())
        }))
    }
}
