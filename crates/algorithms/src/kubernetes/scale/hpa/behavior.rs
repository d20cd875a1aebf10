//! The HPA's `behavior` field: rate limits, stabilisation and tolerance for each scaling direction.
//!
//! If any part of it is set, the API server's defaults fill in the rest. If it is omitted, the controller's older,
//! simpler limits apply.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use super::history::Windows;
use crate::support::validation::refuse;

/// The shortest period that a policy may have.
pub const POLICY_PERIOD_MIN: SimDuration = SimDuration::from_secs(1);
/// The longest period that a policy may have.
pub const POLICY_PERIOD_MAX: SimDuration = SimDuration::from_secs(1_800);
/// The longest stabilisation window.
pub const STABILIZATION_WINDOW_MAX: SimDuration = SimDuration::from_secs(3_600);
/// The period of the default policies.
const POLICY_PERIOD: SimDuration = SimDuration::from_secs(15);

/// The scaling behaviour of a HorizontalPodAutoscaler in each direction.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Behavior {
    /// The rules for scaling up. Default: no stabilisation, and at most 4 pods or 100% per 15s, whichever is more.
    /// Upstream: Kubernetes `spec.behavior.scaleUp`.
    pub scale_up: Option<ScalingRules>,
    /// The rules for scaling down. Default: a window of `downscale_stabilization`, and at most 100% per 15s.
    /// Upstream: Kubernetes `spec.behavior.scaleDown`.
    pub scale_down: Option<ScalingRules>,
}

/// The HPA scaling rules for one direction. Omitted fields take the Kubernetes defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ScalingRules {
    /// The stabilisation window: how long past recommendations hold back scaling in this direction, at most 1h.
    /// Default: 0s for scaling up, `downscale_stabilization` for scaling down.
    /// Upstream: Kubernetes `stabilizationWindowSeconds`.
    pub window: Option<SimDuration>,
    /// The limits on the rate of change. Default: 100% per 15s, and for scaling up also 4 pods per 15s.
    /// Upstream: Kubernetes `policies`.
    pub policies: Option<Vec<Policy>>,
    /// Which policy applies if there are several. Default: `Max`. Upstream: Kubernetes `selectPolicy`.
    pub select: Option<Select>,
    /// The relative deviation from the target that is ignored in this direction. Default: the HPA's `tolerance`.
    /// Upstream: Kubernetes `tolerance`.
    pub tolerance: Option<Ratio>,
}

/// An HPA scaling policy: a limit on the change in replicas per period.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Policy {
    /// Limits the change to a number of pods per period.
    Pods {
        /// The maximum number of pods added or removed per period. Upstream: Kubernetes `policies[].value`.
        value: u32,
        /// The length of the period, from 1s to 30min. Upstream: Kubernetes `policies[].periodSeconds`.
        period: SimDuration,
    },
    /// Limits the change to a percentage of the replica count at the start of the period.
    Percent {
        /// The maximum change per period. It can exceed 100% for scaling up. Upstream: Kubernetes `policies[].value`.
        value: Ratio,
        /// The length of the period, from 1s to 30min. Upstream: Kubernetes `policies[].periodSeconds`.
        period: SimDuration,
    },
}

/// Selects which of several HPA scaling policies applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Select {
    /// Applies the policy that allows the largest change.
    Max,
    /// Applies the policy that allows the smallest change.
    Min,
    /// Disables scaling in this direction.
    Disabled,
}

/// The scaling rules for one direction, with defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Rules {
    /// The stabilisation window.
    pub window: SimDuration,
    /// The limits on the rate of change.
    pub policies: Vec<Policy>,
    /// Selects the policy that applies.
    pub select: Select,
}

/// The scaling rules for both directions, with defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Directions {
    /// The rules for scaling up.
    pub up: Rules,
    /// The rules for scaling down.
    pub down: Rules,
}

impl Policy {
    /// Returns the period over which the policy limits changes.
    pub const fn period(&self) -> SimDuration {
        match *self {
            Policy::Pods { period, .. } | Policy::Percent { period, .. } => period,
        }
    }

    fn validate(&self) -> Result<(), SettingsError> {
        let low = POLICY_PERIOD_MIN;
        let high = POLICY_PERIOD_MAX;
        let is_zero = match *self {
            Policy::Pods { value, .. } => value == 0,
            Policy::Percent { value, .. } => value == Ratio::ZERO,
        };
        refuse!(is_zero, "", "`value` must be greater than 0; use `select: Disabled` to disable scaling");
        refuse!(
            self.period() < low || self.period() > high,
            "",
            "`period` must be between {low} and {high}, found {}",
            self.period()
        );
        Ok(())
    }
}

impl ScalingRules {
    fn validate(&self) -> Result<(), SettingsError> {
        let max = STABILIZATION_WINDOW_MAX;
        if let Some(window) = self.window.filter(|&window| window > max) {
            return Err(SettingsError::at("window", format_args!("must be at most {max}, found {window}")));
        }
        let policies = self.policies.as_deref();
        refuse!(
            policies.is_some_and(<[Policy]>::is_empty),
            "policies",
            "must contain at least one policy; omit it to use the defaults"
        );
        let mut policies = policies.unwrap_or_default().iter().enumerate();
        policies.try_for_each(|(index, policy)| {
            policy.validate().map_err(|error| error.under(&format!("policies[{index}]")))
        })
    }

    fn filled(rules: Option<&ScalingRules>, defaults: Rules) -> Rules {
        let Some(rules) = rules else { return defaults };
        Rules {
            window: rules.window.unwrap_or(defaults.window),
            policies: rules.policies.clone().unwrap_or(defaults.policies),
            select: rules.select.unwrap_or(defaults.select),
        }
    }
}

impl Behavior {
    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        for (name, rules) in [("scale_up", &self.scale_up), ("scale_down", &self.scale_down)] {
            let checked = rules.as_ref().map_or(Ok(()), ScalingRules::validate);
            checked.map_err(|error| error.within(&format!("behavior.{name}")))?;
        }
        Ok(())
    }

    /// Returns the rules with defaults applied. `downscale_stabilization` is the default scale-down window.
    pub fn filled(&self, downscale_stabilization: SimDuration) -> Directions {
        Directions {
            up: ScalingRules::filled(self.scale_up.as_ref(), Rules::up_default()),
            down: ScalingRules::filled(self.scale_down.as_ref(), Rules::down_default(downscale_stabilization)),
        }
    }
}

impl Rules {
    /// The default scale-up rules, which allow adding 4 pods or 100% per period, whichever is more.
    fn up_default() -> Rules {
        let pods = Policy::Pods { value: 4, period: POLICY_PERIOD };
        let percent = Policy::Percent { value: Ratio::ONE, period: POLICY_PERIOD };
        Rules { window: SimDuration::ZERO, policies: vec![pods, percent], select: Select::Max }
    }

    /// The default scale-down rules, which allow removing all pods at once after the stabilisation window.
    fn down_default(window: SimDuration) -> Rules {
        let percent = Policy::Percent { value: Ratio::ONE, period: POLICY_PERIOD };
        Rules { window, policies: vec![percent], select: Select::Max }
    }
}

impl Directions {
    pub(super) fn windows(&self) -> Windows {
        Windows { up: self.up.window, down: self.down.window }
    }
}
