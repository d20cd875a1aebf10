//! Services, and the routes that lead to them.

mod entry_points;
mod gateways_and_mesh;
mod policy;
mod resolve;
mod shadowed_rules;
mod table;

use std::collections::BTreeMap;

use serde::Serialize;

use self::entry_points::Entrances;
pub(crate) use self::gateways_and_mesh::*;
pub(crate) use self::policy::*;
pub(crate) use self::resolve::*;
pub(crate) use self::table::*;
use super::Probe;
use crate::value_origin::Origins;

/// A name under which workloads are called: a Kubernetes Service, or a service of Compose.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Service {
    /// The service's name in the scenario.
    pub name: String,
    /// The type of the Service, such as `ClusterIP`, `LoadBalancer`, `NodePort` or `ExternalName`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The workloads that the service selects.
    pub workloads: Vec<String>,
    /// The service's ports.
    pub ports: Vec<Port>,
    /// The subsets that DestinationRules define.
    pub subsets: Vec<Subset>,
    /// The origins of the fields, by field name. The name "" holds the origin of the object itself.
    #[serde(skip)]
    pub origins: Origins,
    #[serde(skip)]
    pub(crate) access: Access,
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Port {
    /// The port that callers use.
    pub port: String,
    /// The container's port, by number or name.
    pub target_port: String,
}

/// A subset of a service's workloads, as defined by an Istio DestinationRule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Subset {
    /// The service that the subset belongs to.
    pub host: String,
    /// The name of the subset.
    pub subset: String,
    /// The workloads that have the subset's labels.
    pub workloads: Vec<String>,
}

/// A routing rule for a host or a path.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// The kind of object that defines the route, such as `Ingress`, `VirtualService`, `HTTPRoute` or `nginx`.
    pub by: &'static str,
    /// The hosts that the route applies to; empty for all hosts.
    pub hosts: Vec<String>,
    /// The port on which the proxy listens for this route, if one is given.
    pub listen: Option<u32>,
    /// The request path that the route applies to.
    pub path: Option<String>,
    /// Whether the route has conditions that requests must match.
    pub matches: bool,
    /// The route's destinations.
    pub split: Vec<Share>,
    /// The timeout of a request, including its retries.
    pub timeout_seconds: Option<f64>,
    /// The timeout for opening a connection.
    pub connect_timeout_seconds: Option<f64>,
    /// The longest pause while a request is sent.
    pub send_timeout_seconds: Option<f64>,
    /// The longest pause while a response is read.
    pub read_timeout_seconds: Option<f64>,
    /// The route's retry policy.
    pub retries: Option<Retries>,
    /// The errors that the route injects.
    pub abort: Option<Abort>,
    /// The delay that the route injects.
    pub delay: Option<Delay>,
    /// Maps each error status that the route replaces to its replacement.
    pub on_error: BTreeMap<String, u32>,
    /// The origins of the fields, by field name. The name "" holds the origin of the object itself.
    #[serde(skip)]
    pub origins: Origins,
    /// The proxy's active health check.
    pub health_check: Option<Probe>,
}

/// A destination of a route, with the percentage of requests that it receives.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Share {
    /// The service or upstream.
    pub host: String,
    /// The subset of the service.
    pub subset: Option<String>,
    /// The percentage of requests.
    pub percent: f64,
}

/// The retry policy of a route.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Retries {
    /// Attempts after the first. For nginx, 0 stands for one attempt per server.
    pub attempts: u32,
    /// The timeout of each attempt.
    pub per_try_timeout_seconds: Option<f64>,
    /// The conditions that are retried, as the proxy names them.
    pub on: Vec<String>,
}

/// Injected errors.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Abort {
    /// The HTTP status of the injected error.
    pub http_status: u32,
    /// The percentage of requests that get the error.
    pub percent: f64,
}

/// An injected delay.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Delay {
    /// The duration of the delay.
    pub fixed_delay_seconds: f64,
    /// The percentage of requests that are delayed.
    pub percent: f64,
}
