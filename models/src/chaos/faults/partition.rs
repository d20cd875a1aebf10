//! Network partition: blocks all messages in one or both directions until the fault ends.
//!
//! The transport keeps retransmitting. After the partition ends, a message that is still awaited arrives with its next
//! retransmission, which can be another minute away after a one-minute partition. The partition also separates Raft
//! members of the control plane or a store.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, ReplicationReach, Settings};
use crate::world::World;

/// Network partition: blocks all messages between the source and the target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Partition {
    /// Whether only messages to the target are blocked: incoming requests, and responses to its own calls. Default:
    /// false, which blocks both directions.
    pub one_way: bool,
}

impl Settings for Partition {
    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            reaches: ReplicationReach::Everything,
            keeps_connections_open: true,
            is_silent: true,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Partition, Impact::Outage])
        }
    }
}

impl Disrupt for Partition {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.disturb_network(cx, injection, !self.one_way, Disturbance::Partition);
    }
}
