//! Schema of a service's `role`, by which calibration matches telemetry to the service.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of software that a service is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum ServiceRole {
    /// It forwards requests, so its access log describes the services behind it.
    Proxy,
    /// A database.
    Database,
    /// A cache, such as Redis.
    Cache,
    /// A message broker.
    Broker,
}
