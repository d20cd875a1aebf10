//! The containers of a pod, and the role of each.

use std::collections::BTreeMap;

use super::{Container, Resources, Workload};
use crate::value_origin::{Origins, Sourced};

/// Proxies that receive the pod's requests, by the name of their container or image.
const PROXIES: &[&str] = &[
    "istio-proxy",
    "proxyv2",
    "linkerd-proxy",
    "envoy",
    "envoy-sidecar",
    "consul-dataplane",
    "kuma-sidecar",
    "kuma-dp",
    "queue-proxy",
    "oauth2-proxy",
    "oauth-proxy",
    "nginx",
    "nginx-unprivileged",
    "haproxy",
];

/// Proxies through which the application reaches a database.
const EGRESS_PROXIES: &[&str] =
    &["cloud-sql-proxy", "cloudsql-proxy", "gce-proxy", "alloydb-auth-proxy", "pgbouncer", "proxysql"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ContainerRole {
    Main,
    Sidecar,
    NativeSidecar,
    Init,
}

/// A container of a pod template, with details that the public [`Container`] does not expose.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) container: Container,
    pub(crate) role: ContainerRole,
    pub(crate) image: String,
    pub(crate) pre_stop_seconds: f64,
    /// How long an init container's command sleeps, in seconds.
    pub(crate) sleep_seconds: Option<f64>,
    /// The numbers of the ports whose names indicate gRPC or HTTP/2.
    pub(crate) multiplexed_ports: Vec<String>,
    /// The Services that the application calls through this sidecar.
    pub(crate) egress: Vec<String>,
    /// Probe details, keyed by probe kind.
    pub(crate) probes: BTreeMap<&'static str, ProbeDetails>,
    /// Where each setting came from in the imported files, keyed by names such as `role`, `pre_stop`, `requests.cpu`
    /// and `readiness.period`.
    pub(crate) origins: Origins,
}

/// The settings of a probe that the public [`Probe`] lacks.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProbeDetails {
    /// Whether the probe is a request to the port that serves traffic.
    pub(crate) is_request: Sourced<bool>,
    pub(crate) grace_seconds: Option<Sourced<f64>>,
}

impl Member {
    /// The name of the container's image, without the registry, the tag and the digest.
    pub(crate) fn image_name(&self) -> &str {
        let name = self.image.split('@').next().and_then(|path| path.rsplit('/').next());
        name.and_then(|name| name.split(':').next()).unwrap_or_default()
    }

    pub(crate) fn is_one_of(&self, names: &[&str]) -> bool {
        names.contains(&self.container.name.as_str()) || names.contains(&self.image_name())
    }

    pub(crate) fn is_known_proxy(&self) -> bool {
        self.is_one_of(PROXIES)
    }

    /// Whether this is a sidecar through which the application reaches a database.
    pub(crate) fn is_egress_proxy(&self) -> bool {
        matches!(self.role, ContainerRole::Sidecar | ContainerRole::NativeSidecar) && self.is_one_of(EGRESS_PROXIES)
    }

    /// Whether requests pass through this sidecar on their way to the main container.
    pub(crate) fn is_proxy(&self) -> bool {
        matches!(self.role, ContainerRole::Sidecar | ContainerRole::NativeSidecar) && self.is_known_proxy()
    }

    pub(crate) fn is_istio(&self) -> bool {
        self.container.name == "istio-proxy" || self.image_name() == "proxyv2"
    }
}

impl Workload {
    /// The container that runs the application.
    pub(crate) fn main(&self) -> Option<&Container> {
        self.main_member().map(|member| &member.container).or(self.containers.first())
    }

    /// Sets the requests and the limits of the main container.
    pub(crate) fn set_resources(&mut self, [requests, limits]: [Resources; 2]) {
        let Some(main) = self.members.iter_mut().find(|own| own.role == ContainerRole::Main) else { return };
        (main.container.requests, main.container.limits) = (requests, limits);
        let copies = self.containers.iter_mut().filter(|own| own.name == main.container.name);
        copies.for_each(|own| own.clone_from(&main.container));
    }

    pub(crate) fn main_member(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.role == ContainerRole::Main)
    }

    /// Returns where each setting of the workload's main container came from in the imported files.
    pub(crate) fn main_origins(&self) -> &Origins {
        self.main_member().map_or(&self.origins, |main| &main.origins)
    }

    /// Finds the main container or sidecar called `name`. Init containers are ignored.
    pub(crate) fn running(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.role != ContainerRole::Init && member.container.name == name)
    }
}

/// Splits an image reference into its name, without the registry, and its tag.
pub(crate) fn name_and_tag(image: &str) -> (&str, &str) {
    let name = image.split('@').next().and_then(|name| name.rsplit('/').next()).unwrap_or_default();
    name.split_once(':').unwrap_or((name, ""))
}
