//! Disconnection: connections are closed while the replicas keep running.
//!
//! Typical causes are a proxy restart, a firewall that loses its state, or a load balancer's idle timeout.
//!
//! A request in flight is reset if it uses a connection from a service's `upstreams` or a workload's `connection`
//! setting. Other requests complete.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings};
use crate::world::World;

/// Closes all connections to the target pods: those of persistent clients, pools, `upstreams` and `connection`.
///
/// Limitations: requests in flight are not reset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Disconnect {}

impl Settings for Disconnect {
    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn at_once(&self) -> Option<&'static str> {
        Some("a disconnection is instantaneous and clients reconnect automatically; remove this field")
    }

    fn properties(&self) -> Properties {
        Properties { needs: Some(Prerequisite::Connections), ..Properties::causing(&[Impact::Outage]) }
    }
}

impl Disrupt for Disconnect {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        for &pod in injection.pods() {
            let replica = world.cluster.pod(pod).and_then(|pod| pod.replica);
            replica.into_iter().for_each(|replica| world.disconnect(cx, replica));
        }
    }
}
