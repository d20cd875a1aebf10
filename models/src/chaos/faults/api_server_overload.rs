//! API server overload from an agent on every node, such as a telemetry agent that lists all pods.
//!
//! Both the number of agents and the cost of each request grow with the cluster. Removing the agents is a command to
//! the same overloaded API, so the fault continues until that command succeeds.
//!
//! Source: OpenAI's outage of 11 December 2024.

use gameday_algorithms::api::Level;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, SimDuration};

use super::latency::all;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings, check_share};
use crate::world::World;

/// API server overload: an agent on each node repeatedly lists pods.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GreedyAgents {
    /// Interval between each agent's list requests. Default: 30s.
    pub every: SimDuration,
    /// Whether each agent lists only the pods on its own node, instead of all pods. Default: false.
    pub own_node: bool,
    /// Percentage of nodes that run the agent. Default: 100%.
    pub nodes: Ratio,
    /// API priority level that the agents' requests use. Default: `Workloads`.
    pub level: Level,
}

impl Default for GreedyAgents {
    fn default() -> GreedyAgents {
        GreedyAgents { every: SimDuration::from_secs(30), own_node: false, nodes: all(), level: Level::default() }
    }
}

impl Settings for GreedyAgents {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.every == SimDuration::ZERO, "every", "must be longer than 0s");
        check_share("nodes", self.nodes)
    }

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn ends_by_command(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { needs: Some(Prerequisite::ApiCapacity), ..Properties::causing(&[Impact::Other]) }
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
