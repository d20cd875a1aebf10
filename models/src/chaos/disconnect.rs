//! Clients and pools that stay connected are cut off, and the servers go on as if nothing had been: a proxy in front of them that starts
//! again, a firewall that forgets, a load balancer that drops what was idle for long.
//!
//! Left out: requests under way, which would be reset too.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Cuts off all clients and pools that are connected to its victims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Disconnect {}

impl Settings for Disconnect {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("there is nothing to heal: clients come back by themselves; remove this")
    }
}

impl Disrupt for Disconnect {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &pod in injection.pods() {
            let replica = world.cluster.pod(pod).and_then(|pod| pod.replica);
            replica.into_iter().for_each(|replica| world.cut_clients(cx, replica, false));
        }
    }
}
