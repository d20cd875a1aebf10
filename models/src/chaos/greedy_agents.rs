//! A program comes to every node and asks the API for more than it can bear: telemetry that lists all pods, say.
//!
//! What each of them asks grows with the cluster, and so does their number. To heal it, somebody asks for the program to
//! be removed, and it goes on until that has got through the same API. (OpenAI's outage of 11 December 2024.)

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration, forward_check};

use super::latency::all;
use super::{Disrupt, Hits, Injection, Settings, check_share};
use crate::kubernetes::api::Level;
use crate::support::refuse::refuse;
use crate::world::World;

/// What the program on each node asks.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GreedyAgents {
    /// From one list to the next. Default 30s.
    pub every: SimDuration,
    /// Whether it lists the pods of its own node, not of all. Default false.
    pub own_node: bool,
    /// The share of nodes that it comes to. Default 100%.
    pub nodes: Ratio,
    /// Whose share of the API it uses. Default Workloads.
    pub level: Level,
}

impl Default for GreedyAgents {
    fn default() -> GreedyAgents {
        GreedyAgents { every: SimDuration::from_secs(30), own_node: false, nodes: all(), level: Level::default() }
    }
}

impl Settings for GreedyAgents {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.every == SimDuration::ZERO, "every", "even a greedy program takes a breath");
        check_share("nodes", self.nodes)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn ends_by_command(&self) -> bool {
        true
    }
}

impl Disrupt for GreedyAgents {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.add_agents(injection.id(), *self);
    }

    fn revert(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &Injection) {
        world.remove_agents(injection.id());
    }
}
