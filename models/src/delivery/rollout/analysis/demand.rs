//! What an analysis demands of the traffic: without so many requests its measurements say nothing.

use sim_core::SimDuration;

use super::{Analysis, Check};

/// Requests that the new version needs in each interval, and its share of the traffic then.
#[derive(Clone, Debug, PartialEq)]
pub struct Demand {
    /// Where the analysis stands in the rollout's settings.
    pub place: String,
    /// The new version's share, in percent.
    pub percent: f64,
    /// From one measurement to the next.
    pub interval: SimDuration,
    /// What the settings call that time.
    pub setting: &'static str,
    /// How many it needs.
    pub requests: u64,
}

impl Demand {
    /// Nothing if it puts up with measurements that say nothing, or adds up what they bring.
    pub(in crate::delivery::rollout) fn of(place: &str, percent: u32, analysis: &Analysis) -> Option<Demand> {
        let Analysis { interval, min_requests: requests, count, inconclusive_limit, .. } = *analysis;
        let adds_up = analysis.checks.iter().all(|check| matches!(check, Check::MannWhitney(_)));
        let puts_up = count.is_some_and(|count| count <= inconclusive_limit);
        let place = place.to_owned();
        (!adds_up && !puts_up).then(|| Demand {
            place,
            percent: percent.into(),
            interval,
            setting: "interval",
            requests,
        })
    }
}
