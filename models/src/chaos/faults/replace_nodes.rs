//! Rolling replacement of nodes, as in a surge upgrade of a node pool.
//!
//! For each node, a new one joins its pool and zone, and then the old one is drained and removed. If the fault ends
//! first, the nodes that are being drained are uncordoned.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::ids::InjectionId;
use gameday_algorithms::place::NodeId;
use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use crate::chaos::{Build, BuildContext, Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// The time between checks of the nodes that are being replaced.
const POLL: SimDuration = SimDuration::from_secs(1);

/// Cluster upgrade: replaces the target nodes a few at a time. A new node joins before an old one is drained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ReplaceNodes {
    /// The number of nodes that are replaced at the same time. Default: 1. Upstream: GKE `maxSurge`.
    pub surge: u32,
    /// The time after which a node is removed although its drain is blocked. Default: none.
    pub timeout: Option<SimDuration>,
}

impl Default for ReplaceNodes {
    fn default() -> ReplaceNodes {
        ReplaceNodes { surge: 1, timeout: None }
    }
}

impl Settings for ReplaceNodes {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.surge == 0 { Err(SettingsError::at("surge", format_args!("must be at least 1"))) } else { Ok(()) }
    }

    fn hits(&self) -> Hits {
        Hits::Nodes
    }
}

impl Build<dyn Disrupt> for ReplaceNodes {
    fn build(&self, _: &BuildContext) -> Box<dyn Disrupt> {
        Box::new(Replacements { settings: *self, all: BTreeMap::new() })
    }
}

#[derive(Clone)]
struct Replacements {
    settings: ReplaceNodes,
    all: BTreeMap<InjectionId, Progress>,
}

#[derive(Clone, Default)]
struct Progress {
    waiting: VecDeque<NodeId>,
    current: Vec<(NodeId, Stage)>,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The new node joins at this time.
    Provisioning(Time),
    /// The old node has been draining since this time.
    Draining(Time),
}

impl Disrupt for Replacements {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.nodes().iter().for_each(|node| world.cluster.node(*node).awaits_replacement = true);
        let waiting = injection.nodes().iter().copied().collect();
        self.all.insert(injection.id(), Progress { waiting, current: Vec::new() });
        self.advance(world, cx, injection);
    }

    fn advance(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let ReplaceNodes { surge, timeout } = self.settings;
        let Some(Progress { waiting, current }) = self.all.get_mut(&injection.id()) else { return };
        current.retain_mut(|(node, stage)| step(world, cx, *node, stage, timeout));
        while current.len() < surge as usize
            && let Some(node) = waiting.pop_front()
        {
            current.push((node, Stage::Provisioning(cx.now + world.cluster.provisioning_time(node))));
        }
        if !current.is_empty() {
            injection.advance_after(cx, POLL);
        }
    }

    fn revert(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &Injection) {
        injection.nodes().iter().for_each(|node| world.cluster.node(*node).awaits_replacement = false);
        for (node, stage) in self.all.remove(&injection.id()).unwrap_or_default().current {
            if matches!(stage, Stage::Draining(_)) && world.cluster[node].cordons.is_empty() {
                world.uncordon(cx, node);
            }
        }
    }
}

/// Takes the replacement of a node to its next stage if that is due. Returns false once the node is gone.
fn step(
    world: &mut World,
    cx: &mut Cx<'_, World>,
    id: NodeId,
    stage: &mut Stage,
    timeout: Option<SimDuration>,
) -> bool {
    let node = &world.cluster[id];
    match *stage {
        _ if node.removed => return false,
        Stage::Provisioning(at) if at <= cx.now && !world.cluster.is_closed(id) => {
            if let Some(pool) = node.pool {
                let place = world.cluster[pool].places.iter().position(|(place, _)| place.zone == node.place.zone);
                world.join(cx, pool, place);
            }
            world.drain(cx, id, Cause::Drained);
            *stage = Stage::Draining(cx.now);
        }
        // The pods of a node that is down never finish terminating, so its drain would not end.
        Stage::Draining(since)
            if node.drain.is_none() || !node.ready || timeout.is_some_and(|timeout| since + timeout <= cx.now) =>
        {
            world.remove_node(cx, id);
            return false;
        }
        Stage::Provisioning(_) | Stage::Draining(_) => {}
    }
    true
}
