//! A certificate, or a secret, has expired: new calls are refused until it is rotated.
//!
//! The handshake fails after a round trip. Requests that are being served are not touched, nor are
//! probes, which kubelets make without verifying anything. Pods that come meanwhile have the same secret.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;

use super::links::Disturbance;
use super::{Disrupt, Hits, Injection, Settings};
use crate::world::World;

/// Lets new calls be refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ExpiredCertificate {}

impl Settings for ExpiredCertificate {
    fn hits(&self) -> Hits {
        Hits::Messages
    }
}

impl Disrupt for ExpiredCertificate {
    fn inject(&mut self, world: &mut World, _: &mut Cx<'_, World>, injection: &mut Injection) {
        world.chaos.disturb(injection, false, Disturbance::Refused);
    }
}
