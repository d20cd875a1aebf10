//! The settings of the source through which an autoscaler reads a signal.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

/// How an autoscaler reads a metric, such as one trigger of KEDA.
///
/// Limitations: a query takes no time, so the autoscaler does not notice that its source is slow. A run with a `Slow`
/// or `Latency` fault on the source is therefore inconclusive. Use `Pause` to test queries that time out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MetricSource {
    /// The service that answers the query, such as Prometheus. The metric is missing while none of its replicas
    /// responds, and the autoscaler then does not scale on it. Default: none.
    pub service: Option<String>,
    /// How old the value is when the autoscaler reads it. Default: 0s.
    pub age: SimDuration,
    /// The messages that a backlog counts. Default: Unfinished.
    pub counts: CountedMessages,
    /// Whether a missing metric is read as zero, as an empty result of a query is. Default: false. Upstream: KEDA
    /// `ignoreNullValues`.
    pub missing_as_zero: bool,
    /// The replica count while the metric is missing. Default: none. Upstream: KEDA `spec.fallback`.
    pub fallback: Option<MetricFallback>,
}

/// The messages that a backlog counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CountedMessages {
    /// All messages that have not been processed.
    #[default]
    Unfinished,
    /// The messages of a `Queue` that no consumer holds, as in the length of a Redis list.
    Undelivered,
    /// The lag of a `Stream`, but no more than asks for one replica per partition, as in KEDA's Kafka trigger.
    UpToPartitions,
}

/// The replica count of a service whose autoscaler cannot read its metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetricFallback {
    /// The failed reads in a row that are tolerated. Upstream: KEDA `failureThreshold`.
    pub failures: u32,
    /// The replica count after more failures.
    pub replicas: u32,
}
