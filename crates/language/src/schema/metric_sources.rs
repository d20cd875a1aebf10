//! Schema of the sources through which an autoscaler reads its signals. They are [extensions](crate::extensions).

use models::scale::hpa::Metric;
use models::scale::{Autoscaler, Signal};
use schema_derive::JsonSchema;
use serde::Deserialize;
use sim_core::SimDuration;

use crate::extensions::{Extensions, Setting};
use crate::text::key;

pub(crate) const SOURCE: Setting<MetricSource> = Setting::new(
    "QueueLength",
    "services.*.autoscaler.QueueLength.source",
    "How the backlog is read. Default: all unfinished messages, at once.",
);
pub(crate) const SOURCES: Setting<Vec<MetricSource>> = Setting::new(
    "Hpa",
    "services.*.autoscaler.Hpa.sources",
    "How each `Object` and `External` metric is read, in their order. Default: its true value, at once.",
);

/// How an autoscaler reads a metric, such as one trigger of KEDA.
///
/// Limitations: a query takes no time, so the autoscaler does not notice that its source is slow. A run with a `Slow`
/// or `Latency` fault on the source is therefore inconclusive. Use `Pause` to test queries that time out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[non_exhaustive]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MetricFallback {
    /// The failed reads in a row that are tolerated. Upstream: KEDA `failureThreshold`.
    pub failures: u32,
    /// The replica count after more failures.
    pub replicas: u32,
}

/// A declared source, with the signal that it is for.
#[derive(Clone, Debug)]
#[doc(hidden)]
#[non_exhaustive]
pub struct SourcedSignal<'a> {
    pub path: String,
    pub source: &'a MetricSource,
    /// `None` if the autoscaler has fewer signals than sources.
    pub signal: Option<Signal>,
    /// The target per replica, unless the metric has a total one.
    pub average: Option<f64>,
}

impl Extensions {
    /// The declared sources of the autoscaler of `service`, in the order of its signals.
    #[doc(hidden)]
    pub fn metric_sources(&self, service: &str, autoscaler: &Autoscaler) -> Vec<SourcedSignal<'_>> {
        let owner = format!("services.{}.autoscaler", key(service));
        let average = |metric: &Metric| match metric {
            Metric::Object { average, .. } | Metric::External { average, .. } => Some(*average),
            _ => None,
        };
        let (sources, averages): (Vec<_>, Vec<_>) = match autoscaler {
            Autoscaler::QueueLength(own) => {
                let source = self.get(&SOURCE, &owner).map(|source| (format!("{owner}.source"), source));
                (Vec::from_iter(source), vec![Some(own.average)])
            }
            Autoscaler::Hpa(own) => {
                let sources = self.get(&SOURCES, &owner).into_iter().flatten().enumerate();
                let sources = sources.map(|(index, source)| (format!("{owner}.sources[{index}]"), source));
                (sources.collect(), own.metrics.iter().filter_map(average).collect())
            }
            _ => return Vec::new(),
        };
        let (mut signals, mut averages) = (autoscaler.signals().into_iter(), averages.into_iter());
        let pair =
            |(path, source)| SourcedSignal { path, source, signal: signals.next(), average: averages.next().flatten() };
        sources.into_iter().map(pair).collect()
    }
}
