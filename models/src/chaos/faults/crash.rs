//! Process crash, as with `kill -9`: the kubelet restarts the container on the same node.
//!
//! Requests in flight on the process are reset. This corresponds to the container kill of Chaos Monkey and Chaos Mesh.

use gameday_algorithms::raft::Loss;
use gameday_algorithms::self_healing::Cause;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::world::World;

/// Container kill: the target pods' processes exit immediately and are restarted in place. With `lasts`, the restart
/// comes after that time instead of the kubelet's backoff.
///
/// A Raft member, a broker or a shared cache restarts after the fault's `lasts`, by default 1s. A cache is then empty.
/// Until then, requests to it are refused, which is a miss in a cache that is not `required`. Only the publishers of a
/// `Stream` wait, as Kafka's do.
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

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            affects_containers: true,
            default_restart: Some(SimDuration::from_secs(1)),
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Outage])
        }
    }
}

impl Disrupt for Crash {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if injection.is_outside_pods {
            return world.stop_servers(cx, injection, Loss::Process);
        }
        for &pod in injection.pods() {
            if let Some(container) = world.cluster.targeted_container(injection.fault(), pod) {
                world.crash_container(cx, pod, container, Cause::Killed);
                if injection.ends < Time::MAX {
                    world.postpone_restart(cx, pod, container, injection.ends.since(cx.now));
                }
            }
        }
    }
}
