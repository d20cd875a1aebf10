//! Process crash, as with `kill -9`: the kubelet restarts the container on the same node.
//!
//! Requests in flight on the process are reset. This corresponds to the container kill of Chaos Monkey and Chaos Mesh.

use gameday_algorithms::raft::Loss;
use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Injection, Settings};
use crate::consensus::MemberFault;
use crate::spec::{Impact, Properties};
use crate::world::World;

/// Container kill: the target pods' processes exit immediately and are restarted in place.
///
/// Limitations: a Raft member restarts at once. For a slow restart, use `LoseMembers` with `lasts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Crash {}

impl Settings for Crash {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a crash is instantaneous and containers restart automatically; remove this field")
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { affects_containers: true, ..Properties::causing(&[Impact::Outage]) }
    }
}

impl Disrupt for Crash {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if !injection.members.is_empty() {
            world.inject_member_fault(cx, injection.id(), &injection.members, MemberFault::Silence(Loss::Process));
            world.clear_member_faults(cx, injection.id());
        }
        for &pod in injection.pods() {
            if let Some(container) = world.cluster.targeted_container(injection.fault(), pod) {
                world.crash_container(cx, pod, container, Cause::Killed);
            }
        }
    }
}
