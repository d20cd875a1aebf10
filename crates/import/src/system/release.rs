//! Additional rollout settings that the public [`Strategy`](super::Strategy) type has no fields for.

use std::collections::BTreeMap;

use crate::value_origin::{Origin, Sourced};

#[derive(Clone, Debug, Default)]
pub(crate) struct Release {
    /// The number of old ReplicaSets that are kept.
    pub(crate) history_limit: Option<Sourced<u32>>,
    pub(crate) aborts_at_deadline: Option<Sourced<bool>>,
    /// How long the new pods stay after an abort.
    pub(crate) abort_delay_seconds: Option<Sourced<f64>>,
    /// How long the old pods of a canary stay after its promotion.
    pub(crate) scale_down_delay_seconds: Option<Sourced<f64>>,
    /// Whether the stable version shrinks as the canary grows.
    pub(crate) scales_stable: Option<Sourced<bool>>,
    pub(crate) min_pods: Option<Sourced<u32>>,
    pub(crate) preview_replicas: Option<Sourced<u32>>,
    /// The percentage of the traffic that Flagger shifts from the canary back to the primary in each interval of a
    /// promotion.
    pub(crate) promotion_step: Option<Sourced<u32>>,
    /// Whether Flagger selects the requests for the new version by their headers.
    pub(crate) is_matched: bool,
    /// The analysis that runs during all steps of a canary.
    pub(crate) background: Option<Analysis>,
    /// The analyses among the steps of a canary, by the index of the step.
    pub(crate) steps: BTreeMap<usize, Analysis>,
    /// The analyses that run before and after a blue-green switch.
    pub(crate) before: Option<Analysis>,
    pub(crate) after: Option<Analysis>,
}

/// Checks of a new version, which roll it back if they fail.
#[derive(Clone, Debug)]
pub(crate) struct Analysis {
    pub(crate) checks: Vec<Sourced<Check>>,
    pub(crate) schedule: Schedule,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Check {
    /// The highest fraction of requests that may fail.
    ErrorRate(f64),
    /// The highest latency at a quantile.
    Latency { quantile: f64, seconds: f64 },
}

/// The measurement interval of an analysis, and its limits for success and failure.
#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    pub(crate) interval_seconds: Option<Sourced<f64>>,
    /// The number of measurements. `None` continues until the release ends.
    pub(crate) count: Sourced<Option<u32>>,
    /// The number of failed measurements allowed. -1 means no limit.
    pub(crate) failure_limit: Option<Sourced<i32>>,
    pub(crate) inconclusive_limit: Option<Sourced<u32>>,
    pub(crate) success_limit: Option<Sourced<u32>>,
}

impl Schedule {
    /// Whether two schedules have equal values, ignoring where the values came from.
    pub(crate) fn is_like(&self, other: &Schedule) -> bool {
        fn value<T: Copy>(setting: Option<&Sourced<T>>) -> Option<T> {
            setting.map(|setting| setting.value)
        }
        let values = |schedule: &Schedule| {
            let limits = [&schedule.inconclusive_limit, &schedule.success_limit].map(|limit| value(limit.as_ref()));
            (
                value(schedule.interval_seconds.as_ref()),
                schedule.count.value,
                value(schedule.failure_limit.as_ref()),
                limits,
            )
        };
        values(self) == values(other)
    }

    pub(crate) fn origins(&self) -> impl Iterator<Item = &Origin> {
        let limits = [&self.inconclusive_limit, &self.success_limit].into_iter().flatten().map(|limit| &limit.origin);
        let interval = self.interval_seconds.iter().map(|interval| &interval.origin);
        limits.chain(interval).chain(self.failure_limit.iter().map(|limit| &limit.origin)).chain([&self.count.origin])
    }
}

/// The value of `traffic_routing` for a canary without a traffic router.
pub(crate) const BY_REPLICA_COUNT: &str = "by replica count";

/// The name of the Argo Rollouts step that ends a manual scaling of the canary, so that its replica count follows its
/// traffic weight again.
pub(crate) const MATCH_TRAFFIC: &str = "setCanaryScale";

/// Whether a pod count, such as "2" or "25%", is zero.
pub(crate) fn is_zero(pods: &str) -> bool {
    pods.trim_end_matches('%') == "0"
}
