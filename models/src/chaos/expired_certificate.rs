//! Expired certificate or secret: new calls are refused until it is rotated.
//!
//! The handshake fails after one round trip. Requests in progress are unaffected, as are probes, because kubelets do
//! not verify certificates. Pods that start during the fault use the same secret.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::network_rules::Disturbance;
use super::{Disrupt, Hits, Injection, Settings};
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
}

impl Disrupt for ExpiredCertificate {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Refused);
        world.disturb_components(cx);
    }
}
