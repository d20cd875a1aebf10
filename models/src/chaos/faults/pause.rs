//! Process pause, as with SIGSTOP, a long garbage collection or a frozen machine.
//!
//! Work in progress stops and later resumes where it was. The kernel still accepts connections, so requests queue and
//! TCP probes succeed, while probes that need a response time out. SIGTERM is deferred but SIGKILL is not. The pause
//! applies to the process, so a restarted container runs normally. A paused remote component keeps its data, and is
//! unreachable until the fault ends.
//!
//! Limitation: the timeouts of a paused process's own calls keep running during the pause.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::consensus::MemberFault;
use crate::service::Effect;
use crate::world::World;

/// Process pause: suspends the target pods or Raft members until the fault ends.
///
/// Limitations: the paused process's timeouts on its own downstream calls keep running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Pause {}

impl Settings for Pause {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            keeps_connections_open: true,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Outage])
        }
    }
}

impl Disrupt for Pause {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if !injection.members.is_empty() {
            return world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Pause);
        }
        if injection.target().component.is_some_and(|id| world.chaos.hosts.get(id).is_some()) {
            world.chaos.disturb(injection, true, Disturbance::Partition);
            return world.disturb_components(cx);
        }
        world.apply_effect(cx, injection, Effect::Paused);
    }
}
