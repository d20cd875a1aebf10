//! Schema of a service's `role`, by which calibration matches telemetry to the service.

use schema_derive::JsonSchema;
use serde::Deserialize;

use crate::extensions::Setting;

pub(crate) const ROLE: Setting<Option<ServiceRole>> = Setting::new(
    "Service",
    "services.*.role",
    "What kind of software the service is. Only `gameday import` reads it, to match telemetry to the service. Default: \
     a store if it has an endpoint named `read`, `get` or `publish`, and a proxy if it only forwards calls.",
)
.of_verdict();

/// The kind of software that a service is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[non_exhaustive]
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
