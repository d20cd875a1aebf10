//! The containers of a pod: their kinds and templates, and the pod's effective resource request.
//!
//! Source: Kubernetes 1.34, "Sidecar Containers" and "Init Containers".
//!
//! Not modelled: ephemeral containers and pod-level resources.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Sampler;
use sim_core::{Bytes, Cores};

use super::probe::{ProbeKind, ProbeSettings};
use super::termination::Termination;
use crate::ids::ServiceId;

/// The most containers that a pod can have in addition to its main container.
pub const CONTAINERS_MAX: usize = 32;

/// The role of a container in its pod, which determines when it starts and stops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ContainerKind {
    /// An ordinary sidecar. It starts together with the main container, and gets SIGTERM at the same time. Upstream:
    /// Kubernetes `spec.containers`.
    #[default]
    Sidecar,
    /// A native sidecar. Later containers start once it is running and has passed its startup probe. It gets SIGTERM
    /// only after those containers have exited. Upstream: Kubernetes `spec.initContainers` with `restartPolicy:
    /// Always`.
    NativeSidecar,
    /// An init container. Later containers start once it has exited successfully. If it fails, it is restarted with
    /// backoff. Upstream: Kubernetes `spec.initContainers`.
    Init,
}

/// The resources that a container uses while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ContainerUsage {
    /// Steady background CPU use after startup, in cores. Default: 0.
    pub cpu: Cores,
    /// Memory used when idle. Default: 0.
    pub memory: Bytes,
    /// Memory used for each request in flight in the pod. Requires `work`. Default: 0.
    pub memory_per_request: Bytes,
    /// Memory leaked per hour since the container started. Default: 0.
    pub leak_per_hour: Bytes,
}

/// The specification of a container that every pod of a service runs.
#[derive(Clone, Debug, Default)]
pub struct ContainerTemplate {
    /// The name, which is unique within the pod.
    pub name: String,
    /// The container's role, which determines when it starts and stops.
    pub kind: ContainerKind,
    /// The CPU request.
    pub cpu: Option<Cores>,
    /// The CPU limit.
    pub cpu_limit: Option<Cores>,
    /// The memory request.
    pub memory: Option<Bytes>,
    /// The memory limit.
    pub memory_limit: Option<Bytes>,
    /// The container's background CPU and memory use, in addition to the per-request CPU time in `work`.
    pub usage: ContainerUsage,
    /// The time until the container's process listens or, for an init container, exits.
    pub startup: Option<Sampler>,
    /// Whether the startup time is spent using CPU rather than waiting.
    pub startup_busy: bool,
    /// The probability that the process fails at the end of its startup.
    pub failure_rate: f64,
    /// The services that must be reachable at the end of the container's startup.
    pub needs: Vec<ServiceId>,
    /// The container's probes, which check that its process listens.
    pub probes: Vec<(ProbeKind, ProbeSettings)>,
    /// The container's preStop hook and SIGTERM handling, and the pod's grace period.
    pub termination: Termination,
    /// The CPU time for each request, if requests pass through this container.
    pub work: Option<Sampler>,
    /// The services to which this container proxies the main container's outbound calls.
    pub egress: Vec<ServiceId>,
    /// The number of requests that the container processes concurrently. 0 counts as 1.
    pub threads: u32,
}

impl ContainerTemplate {
    /// Whether the process listens as soon as the container starts, with no startup phase that could fail.
    pub fn starts_at_once(&self) -> bool {
        self.kind != ContainerKind::Init && self.startup.is_none() && self.needs.is_empty() && self.failure_rate == 0.0
    }

    /// Whether the container competes for CPU with the main container once the pod has started.
    pub fn uses_cpu(&self) -> bool {
        self.kind != ContainerKind::Init && (self.work.is_some() || self.usage.cpu > Cores::default())
    }
}

/// Computes a pod's effective request for one resource, from the requests of its main container and of its other
/// containers in start order.
///
/// The result is the larger of two amounts. One is the sum over the containers that keep running. The other is the peak
/// during startup: an init container's request plus those of the native sidecars that start before it.
pub fn effective_request(main: u64, others: impl IntoIterator<Item = (ContainerKind, u64)>) -> u64 {
    let mut regular = main;
    let mut native = 0_u64;
    let mut peak = 0;
    for (kind, request) in others {
        match kind {
            ContainerKind::Sidecar => regular = regular.saturating_add(request),
            ContainerKind::NativeSidecar => native = native.saturating_add(request),
            ContainerKind::Init => peak = native.saturating_add(request).max(peak),
        }
    }
    regular.saturating_add(native).max(peak)
}
