//! Tells a world which nodes are cordoned or down, and where each pod runs, when the run begins.

use std::collections::BTreeMap;

use gameday_loader::schema::{NamedNode, RunningPod};
use models::cluster::InitialPod;
use models::place::NodeId;
use models::world::World;

use super::Assembly;

impl Assembly<'_> {
    /// All replica sets must have been added.
    pub(super) fn add_initial_state(&self, world: &mut World) {
        let nodes = self.scenario.named_nodes();
        let those = |is: fn(&&NamedNode<'_>) -> bool| nodes.iter().filter(is).map(|node| NodeId(node.number)).collect();
        world.set_initial_nodes(those(|node| node.is_cordoned), those(|node| node.is_down));
        let ids = BTreeMap::from_iter(nodes.iter().map(|node| (node.name, NodeId(node.number))));
        for (name, service) in self.scenario.services.iter().filter(|(_, service)| !service.initial_pods().is_empty()) {
            let sets = Vec::from_iter(self.layout.pods_of(self.layout.service(name)));
            let initial = |pod: &RunningPod| {
                let set = sets
                    .iter()
                    .find(|set| Some(self.layout.pods[usize::from(set.0)].version) == pod.version.as_deref());
                InitialPod::new(
                    *set.unwrap_or(&sets[0]),
                    pod.node.as_ref().map(|node| ids[node]),
                    pod.condition,
                    pod.age,
                )
            };
            world.set_initial_pods(sets[0], service.initial_pods().iter().map(initial).collect());
        }
    }
}
