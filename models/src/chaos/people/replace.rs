//! Somebody replaces a member whose disk or machine is gone for good. How that goes, step by step, is in
//! `council/replacement.rs`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{SettingsError, SimDuration, forward_check};

use super::Act;
use crate::chaos::{Disrupt, Hits, Injection, Settings};
use crate::support::refuse::refuse;
use crate::world::World;

/// Replaces members of the control plane, or of the target's `component`, those first that are gone: one, unless the target
/// says how many.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Replace {
    /// How long it takes until the new machine runs, at least 1s. Default 1min.
    pub boot: SimDuration,
}

/// What the old member has sent has arrived by then, and is not taken for the new one's.
const BOOT_MIN: SimDuration = SimDuration::from_secs(1);

impl Default for Replace {
    fn default() -> Replace {
        Replace { boot: SimDuration::from_secs(60) }
    }
}

impl Settings for Replace {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.boot < BOOT_MIN, "boot", "no machine runs within {}; at least {BOOT_MIN}", self.boot);
        Ok(())
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Seats
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("who is replaced stays so; leave this out")
    }
}

impl Act for Replace {
    /// Members are seen to on their machines.
    fn is_command(&self) -> bool {
        false
    }
}

impl Disrupt for Replace {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.replace_members(cx, &injection.members, self.boot);
    }
}
