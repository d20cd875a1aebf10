//! What the values of a metric in several replications mean together.

use sim_core::metric;
use sim_core::metric_value::Metric;

use super::PROBABILITY;
use crate::incidents::queues::{MESSAGE_AGE_MAX, MESSAGE_AGE_WARM};

/// The units that only counts of events have.
const EVENT_UNITS: [&str; 8] = ["times", "strikes", "victims", "probes", "commands", "attempts", "users", PROBABILITY];
/// The counts whose unit is also that of a level, such as requests.
const OTHER_COUNTS: [&str; 5] = [metric::HARMED, metric::API_REFUSED, metric::NODES_SOLD_OUT, "judged", "taken"];

const MAXIMA: [&str; 10] = [
    metric::REPLICAS_READY_MAX,
    metric::REPLICAS_DESIRED_MAX,
    metric::DECISIONS_WAIT_MAX,
    metric::LEADERLESS_MAX,
    MESSAGE_AGE_MAX,
    MESSAGE_AGE_WARM,
    "api.wait.max",
    "away.max",
    "nodes.launch_wait.max",
    "size.max",
];

/// Whether `metric` counts events, so that "below 1" means never.
///
/// [`Metric::counted`] cannot be set for all of these, because the JSON summary would then give their sum instead of
/// their mean.
pub fn is_count(metric: &Metric) -> bool {
    metric.counted || EVENT_UNITS.contains(&metric.unit.as_str()) || OTHER_COUNTS.contains(&metric.name.as_str())
}

/// Whether `metric` is the largest value of something. It is then not averaged over replications.
pub fn is_maximum(metric: &Metric) -> bool {
    MAXIMA.contains(&metric.name.as_str())
}

/// Whether `metric` is the percentage of its subject's requests that have some outcome.
pub(crate) fn is_share_of_requests(metric: &Metric) -> bool {
    let shares = [metric::OK_SHARE, metric::GOOD_SHARE, metric::ERROR_RATE, metric::DEGRADED_SHARE, "accuracy"];
    shares.contains(&metric.name.as_str())
}
