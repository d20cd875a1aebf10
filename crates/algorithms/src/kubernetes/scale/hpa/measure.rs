//! Metrics and their targets in the HPA controller's integer units.
//!
//! The controller computes in thousandths (of a core, a request or a byte) and in whole percentages. The scenario's
//! settings are converted to these units once.

use std::fmt;

use crate::kubernetes::scale::Reason;
use crate::kubernetes::scale::input::{PodReading, PodSample};

/// A compute resource that pods request and use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// CPU.
    Cpu,
    /// Memory.
    Memory,
}

/// A metric that is measured per pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodMetric {
    /// The pod's usage of a resource.
    Usage(Resource),
    /// Requests served per second.
    Requests,
    /// Requests that are executing or queued.
    InFlight,
}

/// A metric with a single value, instead of one per pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shared {
    /// Whether this is an HPA `Object` or `External` metric. Both kinds are evaluated in the same way.
    pub kind: SharedKind,
    /// The index of this metric's value in `Reading::signals`.
    pub signal: usize,
}

/// The source of a metric that has a single value instead of one per pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedKind {
    /// An object of the cluster.
    Object,
    /// A source outside the cluster.
    External,
}

/// A metric and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// A target usage, as a percentage of the pods' resource requests.
    Utilization(Resource, i32),
    /// A target for the mean value per pod, in thousandths.
    PerPod(PodMetric, i64),
    /// A target for the total value, in thousandths.
    Value(Shared, i64),
    /// A target for the value per replica, in thousandths.
    PerReplica(Shared, i64),
}

impl PodMetric {
    /// Reads this metric from a pod's sample, in thousandths of the metric's unit.
    pub(super) fn value_in(self, sample: &PodSample) -> i64 {
        match self {
            PodMetric::Usage(Resource::Cpu) => thousandths(sample.cpu.as_milli(), 1),
            PodMetric::Usage(Resource::Memory) => thousandths(sample.memory.count(), 1_000),
            PodMetric::Requests => sample.requests,
            PodMetric::InFlight => sample.in_flight,
        }
    }

    /// Whether the samples of starting pods are ignored. Only CPU usage is distorted by startup.
    pub(super) fn checks_readiness(self) -> bool {
        self == PodMetric::Usage(Resource::Cpu)
    }
}

impl Resource {
    /// The pod's request for this resource, in thousandths.
    pub(super) fn requested(self, pod: &PodReading) -> Option<i64> {
        let requests = pod.requests?;
        Some(match self {
            Resource::Cpu => thousandths(requests.cpu.as_milli(), 1),
            Resource::Memory => thousandths(requests.memory.count(), 1_000),
        })
    }
}

fn thousandths(amount: u64, factor: i64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX).saturating_mul(factor)
}

impl Measure {
    /// The reason to report when this metric is unavailable.
    pub(super) fn failure(&self) -> Reason {
        match self {
            Measure::Utilization(..) | Measure::PerPod(PodMetric::Usage(_), _) => Reason::FailedGetResourceMetric,
            Measure::PerPod(..) => Reason::FailedGetPodsMetric,
            Measure::Value(shared, _) | Measure::PerReplica(shared, _) => match shared.kind {
                SharedKind::Object => Reason::FailedGetObjectMetric,
                SharedKind::External => Reason::FailedGetExternalMetric,
            },
        }
    }
}

/// Sums the values of an external metric, because the HPA scales on their total.
pub fn total(values: &[i64]) -> i64 {
    values.iter().fold(0, |sum: i64, &value| sum.saturating_add(value))
}

/// Why no replica count could be computed from a metric. The messages match those of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Nothing was measured.
    NoMetrics(Reason),
    /// There are no pods.
    NoPods,
    /// All samples belong to unready or ignored pods.
    Unready,
    /// A container has no request for the resource, so its utilisation is undefined.
    NoRequest(Resource),
    /// No sample belongs to a known pod.
    Unmatched,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::NoMetrics(failure) => {
                let api = match failure {
                    Reason::FailedGetResourceMetric => "resource",
                    Reason::FailedGetExternalMetric => "external",
                    _ => "custom",
                };
                write!(f, "no metrics returned from {api} metrics API")
            }
            Failure::NoPods => f.write_str("no pods returned by selector while calculating replica count"),
            Failure::Unready => f.write_str("did not receive metrics for targeted pods (pods might be unready)"),
            Failure::NoRequest(Resource::Cpu) => f.write_str("missing request for cpu"),
            Failure::NoRequest(Resource::Memory) => f.write_str("missing request for memory"),
            Failure::Unmatched => f.write_str("no metrics returned matched known pods"),
        }
    }
}

impl std::error::Error for Failure {}
