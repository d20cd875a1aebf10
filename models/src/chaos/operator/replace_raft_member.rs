//! Operator action that replaces a Raft member whose disk or machine is permanently lost.
//!
//! `consensus/replacement.rs` implements the steps.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{SettingsError, SimDuration};

use super::Act;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::world::World;

/// Replaces Raft members of the control plane, or of the target's `component`, lost members first. One member is
/// replaced unless the target gives a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Replace {
    /// Boot time of the new machine, at least 1s. Default: 1min.
    pub boot: SimDuration,
}

/// The minimum boot time of a replacement Raft member. It lets the old member's in-flight messages arrive first, so
/// that they are not mistaken for the new member's.
const BOOT_MIN: SimDuration = SimDuration::from_secs(1);

impl Default for Replace {
    fn default() -> Replace {
        Replace { boot: SimDuration::from_secs(60) }
    }
}

impl Settings for Replace {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.boot < BOOT_MIN, "boot", "must be at least {BOOT_MIN}, found {}", self.boot);
        Ok(())
    }

    fn hits(&self) -> Hits {
        Hits::Seats
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a replacement cannot be reverted; remove this field")
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Replace {
    /// Replacing a Raft member is not a control plane command, because operators do it directly on the machines.
    fn is_command(&self) -> bool {
        false
    }
}

impl Disrupt for Replace {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.replace_members(cx, &injection.members, self.boot);
    }
}
