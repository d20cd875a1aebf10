//! HPA metrics and targets, as written in a scenario file.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, Cores, Rate, Ratio, SettingsError};

use super::measure::{Measure, PodMetric, Resource, Shared, SharedKind};
use crate::kubernetes::scale::Signal;
use crate::support::validation::refuse;

/// A metric and target for a HorizontalPodAutoscaler. With several metrics, the highest proposed replica count applies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Metric {
    /// The CPU usage of the pods, summed over their containers. `utilization` fails unless every container, apart from
    /// init containers, has a CPU request. Set either `utilization` or `average`.
    Cpu {
        /// The target usage as a whole percentage of the CPU request.
        /// Upstream: Kubernetes `resource.target.averageUtilization`.
        #[serde(default)]
        utilization: Option<Ratio>,
        /// The target usage per pod, in cores. Upstream: Kubernetes `resource.target.averageValue`.
        #[serde(default)]
        average: Option<Cores>,
    },
    /// The memory usage of the pods, summed over their containers. `utilization` fails unless every container, apart
    /// from init containers, has a memory request. Set either `utilization` or `average`.
    Memory {
        /// The target usage as a whole percentage of the memory request.
        /// Upstream: Kubernetes `resource.target.averageUtilization`.
        #[serde(default)]
        utilization: Option<Ratio>,
        /// The target usage per pod, in bytes with a unit. Upstream: Kubernetes `resource.target.averageValue`.
        #[serde(default)]
        average: Option<Bytes>,
    },
    /// The rate of requests served per pod.
    Requests {
        /// The target request rate per pod. Upstream: Kubernetes `pods.target.averageValue`.
        average: Rate,
    },
    /// The number of requests in flight per pod, whether executing or queued.
    InFlight {
        /// The target number of requests in flight per pod. Upstream: Kubernetes `pods.target.averageValue`.
        average: f64,
    },
    /// A metric of an object in the cluster, such as the request rate at an ingress. Set either `value` or `average`.
    Object {
        /// The signal to measure.
        signal: Signal,
        /// The target total, in requests or requests per second depending on the signal.
        /// Upstream: Kubernetes `object.target.value`.
        #[serde(default)]
        value: Option<f64>,
        /// The target per replica, in the unit of the signal. Upstream: Kubernetes `object.target.averageValue`.
        #[serde(default)]
        average: Option<f64>,
    },
    /// A metric from outside the cluster, such as a queue length. It is evaluated like `Object`. Set either `value` or
    /// `average`.
    External {
        /// The signal to measure.
        signal: Signal,
        /// The target total, in requests or requests per second depending on the signal.
        /// Upstream: Kubernetes `external.target.value`.
        #[serde(default)]
        value: Option<f64>,
        /// The target per replica, in the unit of the signal. Upstream: Kubernetes `external.target.averageValue`.
        #[serde(default)]
        average: Option<f64>,
    },
    /// The CPU usage of one container, whatever the requests and usage of the others. Set either `utilization` or
    /// `average`. Upstream: Kubernetes `ContainerResource`.
    ContainerCpu {
        /// The name of the main container or of a sidecar. Upstream: Kubernetes `containerResource.container`.
        container: String,
        /// The target usage as a whole percentage of the container's CPU request.
        #[serde(default)]
        utilization: Option<Ratio>,
        /// The target usage per container, in cores.
        #[serde(default)]
        average: Option<Cores>,
    },
    /// The memory usage of one container, whatever the requests and usage of the others. Set either `utilization` or
    /// `average`. Upstream: Kubernetes `ContainerResource`.
    ContainerMemory {
        /// The name of the main container or of a sidecar. Upstream: Kubernetes `containerResource.container`.
        container: String,
        /// The target usage as a whole percentage of the container's memory request.
        #[serde(default)]
        utilization: Option<Ratio>,
        /// The target usage per container, in bytes with a unit.
        #[serde(default)]
        average: Option<Bytes>,
    },
}

/// A CPU or memory metric of an HPA.
#[derive(Clone, Debug, PartialEq)]
pub struct ResourceMetric<'a> {
    /// The settings field that defines this metric, such as `cpu` or `metrics[0]`. Empty for the default metric.
    pub field: String,
    /// The measured resource: CPU or memory.
    pub resource: Resource,
    /// The container that this metric measures, or `None` for whole pods.
    pub container: Option<&'a str>,
    /// The target as a percentage of the request, unless the target is an absolute amount.
    pub utilization: Option<Ratio>,
}

impl Metric {
    /// The resource, container and utilisation target of a CPU or memory metric.
    pub(super) fn resource(&self) -> Option<(Resource, Option<&str>, Option<Ratio>)> {
        match self {
            Metric::Cpu { utilization, .. } => Some((Resource::Cpu, None, *utilization)),
            Metric::Memory { utilization, .. } => Some((Resource::Memory, None, *utilization)),
            Metric::ContainerCpu { container, utilization, .. } => Some((Resource::Cpu, Some(container), *utilization)),
            Metric::ContainerMemory { container, utilization, .. } => {
                Some((Resource::Memory, Some(container), *utilization))
            }
            _ => None,
        }
    }

    /// Whether this is an `Object` or `External` metric, which can be measured even while there are no pods.
    pub(super) fn is_shared(&self) -> bool {
        matches!(self, Metric::Object { .. } | Metric::External { .. })
    }

    /// Validates the metric and converts it to the controller's units. Appends its signal, if any, to `signals`.
    pub(super) fn measure(&self, signals: &mut Vec<Signal>) -> Result<Measure, SettingsError> {
        match self {
            Metric::Cpu { utilization, average } | Metric::ContainerCpu { utilization, average, .. } => {
                resource(Resource::Cpu, *utilization, average.map(|cores| cores.as_milli() as f64 / 1e3))
            }
            Metric::Memory { utilization, average } | Metric::ContainerMemory { utilization, average, .. } => {
                resource(Resource::Memory, *utilization, average.map(|bytes| bytes.count() as f64))
            }
            Metric::Requests { average } => {
                Ok(Measure::PerPod(PodMetric::Requests, target("average", average.as_per_second())?))
            }
            Metric::InFlight { average } => Ok(Measure::PerPod(PodMetric::InFlight, target("average", *average)?)),
            Metric::Object { signal, value, average } => shared(signals, SharedKind::Object, signal, *value, *average),
            Metric::External { signal, value, average } => {
                shared(signals, SharedKind::External, signal, *value, *average)
            }
        }
    }
}

/// Converts a ratio to a whole target percentage.
pub(super) fn whole_percent(share: Ratio) -> Result<i32, SettingsError> {
    let percent = share.fraction() * 100.0;
    let whole = percent.round();
    refuse!(
        whole < 1.0 || (percent - whole).abs() > 1e-9 || whole > f64::from(i32::MAX),
        "utilization",
        "must be a whole percentage of at least 1%, found {share}"
    );
    Ok(whole as i32)
}

/// Converts a metric's target value to thousandths. Fails if it rounds to less than 0.001.
pub(in crate::kubernetes::scale) fn target(field: &str, value: f64) -> Result<i64, SettingsError> {
    let milli = (value * 1e3).round();
    if milli >= 1.0 {
        Ok(milli as i64)
    } else {
        Err(SettingsError::at(field, format_args!("must be at least 0.001, found {value}")))
    }
}

fn resource(resource: Resource, utilization: Option<Ratio>, average: Option<f64>) -> Result<Measure, SettingsError> {
    match (utilization, average) {
        (Some(share), None) => Ok(Measure::Utilization(resource, whole_percent(share)?)),
        (None, Some(average)) => Ok(Measure::PerPod(PodMetric::Usage(resource), target("average", average)?)),
        _ => Err(SettingsError::new(format_args!("requires exactly one of `utilization` and `average`"))),
    }
}

fn shared(
    signals: &mut Vec<Signal>,
    kind: SharedKind,
    signal: &Signal,
    value: Option<f64>,
    average: Option<f64>,
) -> Result<Measure, SettingsError> {
    signal.validate().map_err(|error| error.under("signal"))?;
    let shared = Shared { kind, signal: signals.len() };
    signals.push(signal.clone());
    match (value, average) {
        (Some(value), None) => Ok(Measure::Value(shared, target("value", value)?)),
        (None, Some(average)) => Ok(Measure::PerReplica(shared, target("average", average)?)),
        _ => Err(SettingsError::new(format_args!("requires exactly one of `value` and `average`"))),
    }
}
