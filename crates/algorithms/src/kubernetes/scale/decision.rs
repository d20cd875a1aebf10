//! The output of an autoscaler: a replica count and the reason for it.

use std::fmt;

use crate::support::labelled::labelled;

/// The result of one evaluation of an autoscaler.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Decision {
    /// The new desired replica count. Return [`Reading::desired`](super::Reading::desired) to change nothing.
    pub replicas: u32,
    /// The reason for this count, which is recorded when the count changes.
    pub reason: Reason,
    /// The load forecast, if the autoscaler makes one.
    pub forecast: Option<Forecast>,
}

impl Decision {
    /// Creates a decision without a forecast.
    pub const fn new(replicas: u32, reason: Reason) -> Decision {
        Decision { replicas, reason, forecast: None }
    }
}

/// A load forecast, recorded in the results.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Forecast {
    /// The predicted load at the end of the horizon, in requests per second.
    pub value: f64,
    /// The relative error of an earlier forecast, |predicted - actual| / actual. That forecast is the one whose target
    /// time has passed since the last decision. `None` if there was no such forecast or the actual load was zero.
    pub error: Option<f64>,
}

labelled! {
    /// The reason for a scaling decision. The HPA's variants are named after the reasons in its status conditions.
    pub enum Reason {
        /// The deployment has no autoscaler.
        NotScaled,
        /// The recommended count was within all limits.
        DesiredWithinRange,
        /// The count was limited by the maximum.
        TooManyReplicas,
        /// The count was raised to the minimum.
        TooFewReplicas,
        /// The count was limited by the scale-up rate.
        ScaleUpLimit,
        /// The count was limited by the scale-down rate.
        ScaleDownLimit,
        /// A lower recommendation within the stabilisation window held back a scale-up.
        ScaleUpStabilized,
        /// A higher recommendation within the stabilisation window held back a scale-down.
        ScaleDownStabilized,
        /// The current replica count was read successfully.
        SucceededGetScale,
        /// No recent recommendation prevents scaling.
        ReadyForNewScale,
        /// The replica count was changed.
        SucceededRescale,
        /// At least one metric was available.
        ValidMetricFound,
        /// Scaling is disabled, because the deployment was manually scaled to zero while its minimum is higher.
        ScalingDisabled,
        /// A CPU or memory metric was unavailable.
        FailedGetResourceMetric,
        /// A per-pod metric was unavailable.
        FailedGetPodsMetric,
        /// An object metric was unavailable.
        FailedGetObjectMetric,
        /// An external metric was unavailable.
        FailedGetExternalMetric,
        /// Utilisation was above the upper threshold.
        AboveThreshold,
        /// Utilisation was below the lower threshold.
        BelowThreshold,
        /// Utilisation was between the thresholds.
        BetweenThresholds,
        /// The cooldown after the last change has not expired.
        Cooldown,
        /// The schedule determined the count.
        Schedule,
        /// The current load determined the count.
        PresentLoad,
        /// The forecast load determined the count.
        Forecast,
        /// Work arrived, so the deployment was scaled up from idle.
        Activated,
        /// There was no work for the cooldown period, so the deployment was scaled to zero.
        Deactivated,
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.label())
    }
}
