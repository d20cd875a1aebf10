//! Operator action for a planned switchover: the leader of a database hands its role to a follower.
//!
//! The database's `failover` decides how. Sentinel's `SENTINEL FAILOVER` promotes a replica without telling the master,
//! which goes on accepting writes. All others first stop the leader's writes.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::Act;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings};
use crate::world::World;

/// Moves the leadership of a database away from the target pods, as in
/// `(do: Switchover, target: (component: "data"))`.
///
/// Limitations: it hits nothing without a follower that is in sync, or if the leader's pod is gone. With `Lease`, the
/// leader must be running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Switchover {}

impl Settings for Switchover {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a switchover cannot be reverted; remove this field, and add another switchover")
    }

    fn properties(&self) -> Properties {
        Properties { needs: Some(Prerequisite::Primary), ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Switchover {
    fn is_command(&self) -> bool {
        false
    }
}

impl Disrupt for Switchover {
    fn selects_leaders(&self) -> bool {
        true
    }

    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let leaders: Vec<_> = injection.pods().iter().filter_map(|pod| world.led_by(*pod)).collect();
        for (component, replica) in leaders {
            world.with_component(cx, component, |component, env| component.switch_over(env, replica));
        }
    }
}
