//! `behavior`: how fast, how steadily and how readily to scale, for each direction.
//!
//! Whoever gives a part of it gets the API server's defaults for the rest; whoever gives none gets
//! the controller's older, simpler limits.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use super::history::Windows;
use crate::support::refuse::refuse;

/// The shortest period that a policy may have.
pub const POLICY_PERIOD_MIN: SimDuration = SimDuration::from_secs(1);
/// The longest period that a policy may have.
pub const POLICY_PERIOD_MAX: SimDuration = SimDuration::from_secs(1_800);
/// The longest stabilisation window.
pub const STABILIZATION_WINDOW_MAX: SimDuration = SimDuration::from_secs(3_600);
/// The period of the default policies.
const POLICY_PERIOD: SimDuration = SimDuration::from_secs(15);

/// Rules for both directions, as a file gives them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Behavior {
    /// Upwards.
    pub scale_up: Option<ScalingRules>,
    /// Downwards.
    pub scale_down: Option<ScalingRules>,
}

/// Rules for one direction, as a file gives them; what is left out takes the defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ScalingRules {
    /// How far back recommendations against this direction count; at most an hour.
    pub window: Option<SimDuration>,
    /// What may change how fast.
    pub policies: Option<Vec<Policy>>,
    /// Which of the policies holds.
    pub select: Option<Select>,
    /// How far usage may be from its target on this side.
    pub tolerance: Option<Ratio>,
}

/// A limit to the change within a period.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Policy {
    /// So many pods.
    Pods {
        /// How many.
        value: u32,
        /// In this span, from a second to half an hour.
        period: SimDuration,
    },
    /// Such a share of the pods that there were when the period began.
    Percent {
        /// What share; upwards it may be more than all.
        value: Ratio,
        /// In this span, from a second to half an hour.
        period: SimDuration,
    },
}

/// Which of several policies holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Select {
    /// The one that allows the largest change.
    Max,
    /// The one that allows the smallest change.
    Min,
    /// None: no change in this direction.
    Disabled,
}

/// Rules for one direction with nothing left open.
#[derive(Clone, Debug, PartialEq)]
pub struct Rules {
    /// How far back recommendations against this direction count.
    pub window: SimDuration,
    /// What may change how fast.
    pub policies: Vec<Policy>,
    /// Which of the policies holds.
    pub select: Select,
}

/// Rules for both directions with nothing left open.
#[derive(Clone, Debug, PartialEq)]
pub struct Directions {
    /// Upwards.
    pub up: Rules,
    /// Downwards.
    pub down: Rules,
}

impl Policy {
    /// The period it limits.
    pub const fn period(&self) -> SimDuration {
        match *self {
            Policy::Pods { period, .. } | Policy::Percent { period, .. } => period,
        }
    }

    fn validate(&self) -> Result<(), SettingsError> {
        let (low, high) = (POLICY_PERIOD_MIN, POLICY_PERIOD_MAX);
        let nothing = match *self {
            Policy::Pods { value, .. } => value == 0,
            Policy::Percent { value, .. } => value == Ratio::ZERO,
        };
        refuse!(nothing, "", "a policy that allows nothing; say select: Disabled");
        refuse!(
            self.period() < low || self.period() > high,
            "",
            "a period of {} is not between {low} and {high}",
            self.period()
        );
        Ok(())
    }
}

impl ScalingRules {
    fn validate(&self) -> Result<(), SettingsError> {
        let max = STABILIZATION_WINDOW_MAX;
        if let Some(window) = self.window.filter(|&window| window > max) {
            return Err(SettingsError::at("window", format_args!("{window} is more than {max}")));
        }
        let policies = self.policies.as_deref();
        refuse!(policies.is_some_and(<[Policy]>::is_empty), "policies", "at least one, or leave them out");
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

    /// With the defaults in place; `downscale_stabilization` is the controller's own.
    pub fn filled(&self, downscale_stabilization: SimDuration) -> Directions {
        Directions {
            up: ScalingRules::filled(self.scale_up.as_ref(), Rules::up_default()),
            down: ScalingRules::filled(self.scale_down.as_ref(), Rules::down_default(downscale_stabilization)),
        }
    }
}

impl Rules {
    /// Four pods a period, or as many again as there are, whichever is more.
    fn up_default() -> Rules {
        let pods = Policy::Pods { value: 4, period: POLICY_PERIOD };
        let percent = Policy::Percent { value: Ratio::ONE, period: POLICY_PERIOD };
        Rules { window: SimDuration::ZERO, policies: vec![pods, percent], select: Select::Max }
    }

    /// All at once, when the window is over.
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
