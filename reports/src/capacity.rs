//! Plots latency and goodput against load, and marks the limits that `gameday capacity` has found.

use crate::plot::{self, Plot};

/// The metrics of a system at a range of loads. Rates are in requests per second.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Curve {
    /// The measured points, in ascending order of load.
    pub points: Vec<LoadPoint>,
    /// The current load.
    pub today: f64,
    /// The highest rate at which the checks pass.
    pub limit: Option<f64>,
    /// The highest rate at which the system recovers from an overload.
    pub recovery_limit: Option<f64>,
    /// The latency threshold of the SLO, in milliseconds.
    pub latency_ms: Option<f64>,
    /// The percentage of good requests that the SLO requires.
    pub good_share: Option<f64>,
}

/// The metrics at one load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LoadPoint {
    pub(crate) rate: f64,
    pub(crate) good_share: Option<f64>,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p99_ms: Option<f64>,
}

impl LoadPoint {
    /// Creates a point from the offered `rate`, the percentage of good requests, and the p50 and p99 latencies.
    pub fn new(rate: f64, good_share: Option<f64>, (p50_ms, p99_ms): (Option<f64>, Option<f64>)) -> LoadPoint {
        LoadPoint { rate, good_share, p50_ms, p99_ms }
    }
}

impl Curve {
    /// Draws the curve. `None` if it has no points.
    pub fn plot(&self) -> Option<Plot> {
        plot::capacity_for_page(self).pop().map(|plot| plot.wide)
    }
}
