//! Expired certificate or secret: new calls are refused until it is rotated.
//!
//! The handshake fails after one round trip. Requests in progress are unaffected, as are probes, because kubelets do
//! not verify certificates. Pods that start during the fault use the same secret.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, ReplicationReach, Settings};
use crate::requests::attribution::Kind;
use crate::world::World;

/// Expired certificate: new calls to the target are refused until the fault ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ExpiredCertificate {}

impl Settings for ExpiredCertificate {
    fn hits(&self) -> Hits {
        Hits::Messages
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            needs: Some(Prerequisite::NewCalls),
            reaches: ReplicationReach::Everything,
            ..Properties::causing(&[Impact::Failures(Kind::Certificate, 1.0)])
        }
    }
}

impl Disrupt for ExpiredCertificate {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Refused);
        world.disturb_components(cx);
    }
}
