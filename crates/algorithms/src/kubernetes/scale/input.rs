//! The input of an autoscaler: the deployment's size, its pods, and external signals.
//!
//! It contains only what a real controller could read from the API server and the metrics APIs. Samples are averages
//! over a past window, and may be missing.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Cores, SettingsError, SimDuration, Time};

use crate::kubernetes::pod::{Phase, Resources};

/// The state of a deployment, passed to [`Scale::decide`](super::Scale::decide).
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// The current desired replica count (`spec.replicas`).
    pub desired: u32,
    /// The number of pods that exist and are not terminating (`status.replicas`).
    pub current: u32,
    /// The pods of all versions, including terminating ones. Empty if
    /// [`Scale::looks_at_pods`](super::Scale::looks_at_pods) returns false.
    pub pods: &'a [PodReading],
    /// The values of the signals, in the order of [`Settings::signals`](super::Settings::signals), in thousandths:
    /// 1,500 means 1.5 requests or 1.5 req/s. `None` if a signal is unavailable.
    pub signals: &'a [Option<i64>],
}

/// The state of one pod, as an autoscaler sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodReading {
    /// The phase of the pod.
    pub phase: Phase,
    /// Whether the pod is terminating.
    pub deleting: bool,
    /// Whether the pod is ready. `None` if its readiness has not been evaluated yet.
    pub ready: Option<bool>,
    /// The time at which the node started the pod. `None` if it has not.
    pub started: Option<Time>,
    /// The time of the last change of `ready`.
    pub ready_changed: Option<Time>,
    /// The total resource requests of the pod's long-running containers, if it has any. A missing request counts as 0.
    pub requests: Option<Resources>,
    /// The latest metrics sample that is visible to the autoscaler, if there is one.
    pub sample: Option<PodSample>,
}

impl PodReading {
    /// Whether the pod is running and ready.
    pub fn is_ready(&self) -> bool {
        self.phase == Phase::Running && self.ready == Some(true)
    }
}

/// One long-running container of a deployment's pods: the main container or a sidecar.
#[derive(Clone, Debug)]
pub struct ContainerReading<'a> {
    /// The name of the container.
    pub name: &'a str,
    /// The container's CPU request.
    pub cpu: Option<Cores>,
    /// The container's memory request.
    pub memory: Option<Bytes>,
    /// The pods of [`Reading::pods`], each with the requests and usage of this container alone.
    pub pods: Vec<PodReading>,
}

impl<'a> ContainerReading<'a> {
    /// Creates a container's reading, replacing the resource requests in each of `pods` with this container's requests.
    pub fn new(name: &'a str, cpu: Option<Cores>, memory: Option<Bytes>, mut pods: Vec<PodReading>) -> Self {
        let requests = Resources { cpu: cpu.unwrap_or_default(), memory: memory.unwrap_or_default() };
        pods.iter_mut().for_each(|pod| pod.requests = Some(requests));
        ContainerReading { name, cpu, memory, pods }
    }
}

/// The metrics of one pod, averaged over a time window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodSample {
    /// The time at which the window ended.
    pub at: Time,
    /// The length of the window.
    pub window: SimDuration,
    /// The CPU usage.
    pub cpu: Cores,
    /// The memory usage.
    pub memory: Bytes,
    /// The rate of requests served, in thousandths of a request per second.
    pub requests: i64,
    /// The number of requests executing or queued at the pod, in thousandths.
    pub in_flight: i64,
}

/// A metric for autoscaling that is measured outside the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Signal {
    /// The rate of requests that reached the named service, whatever their outcome, in requests per second. It is
    /// averaged since the autoscaler's last evaluation. An empty name means the scaled service.
    Rate(String),
    /// The backlog of the named service: requests queued or executing at its replicas, plus those that found no backend
    /// since the autoscaler's last evaluation (an external queue would have kept them). For a queue or stream, the
    /// number of unfinished messages. An empty name means the scaled service.
    Waiting(String),
    /// The rate of requests sent by the named workload, in requests per second. It is averaged since the autoscaler's
    /// last evaluation.
    Workload(String),
}

impl Signal {
    /// Returns an error if a workload signal has no name.
    pub(crate) fn validate(&self) -> Result<(), SettingsError> {
        match self {
            Signal::Workload(name) if name.is_empty() => {
                Err(SettingsError::new(format_args!("the workload name must not be empty")))
            }
            _ => Ok(()),
        }
    }
}
