//! The minimum traffic that an analysis needs for its measurements to be conclusive.

use sim_core::SimDuration;

use super::{Analysis, Check};

/// The number of requests that the new version needs per interval, and its percentage of the traffic at that stage.
///
/// Scenario validation uses it to detect workloads with too little traffic for an analysis.
#[derive(Clone, Debug, PartialEq)]
pub struct Demand {
    /// The path of the analysis within the rollout's settings. Empty for the settings as a whole.
    pub place: String,
    /// The percentage of traffic that the new version receives, from 0 to 100.
    pub percent: f64,
    /// The time between measurements.
    pub interval: SimDuration,
    /// The name of the field that sets `interval`, for diagnostics.
    pub setting: &'static str,
    /// The number of requests that the new version must receive per interval.
    pub requests: u64,
}

impl Demand {
    /// Returns the traffic that an analysis needs per interval. Returns `None` if there is no minimum. That is the case
    /// if the analysis tolerates every measurement being inconclusive, or if all its checks accumulate requests across
    /// intervals.
    pub(in crate::delivery::rollout) fn for_analysis(place: &str, percent: u32, analysis: &Analysis) -> Option<Demand> {
        let Analysis { interval, min_requests: requests, count, inconclusive_limit, .. } = *analysis;
        let accumulates = analysis.checks.iter().all(|check| matches!(check, Check::MannWhitney(_)));
        let tolerates_inconclusive = count.is_some_and(|count| count <= inconclusive_limit);
        let place = place.to_owned();
        (!accumulates && !tolerates_inconclusive).then(|| Demand {
            place,
            percent: percent.into(),
            interval,
            setting: "interval",
            requests,
        })
    }
}
