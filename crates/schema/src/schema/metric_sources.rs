//! Pairs the sources of an autoscaler with the signals that it reads through them.

use models::scale::hpa::Metric;
use models::scale::{Autoscaler, Signal};
pub use models::scale::{CountedMessages, MetricFallback, MetricSource};

use super::Service;
use crate::text::key;

/// A declared source, with the signal that it is for.
#[derive(Clone, Debug, PartialEq)]
pub struct SourcedSignal<'a> {
    /// The path of the source in the scenario.
    pub path: String,
    /// The settings of the source.
    pub source: &'a MetricSource,
    /// `None` if the autoscaler has fewer signals than sources.
    pub signal: Option<Signal>,
    /// The target per replica, unless the metric has a total one.
    pub average: Option<f64>,
}

/// The declared sources of the autoscaler at `path`, in the order of its signals.
pub fn sourced_signals<'a>(path: &str, autoscaler: &'a Autoscaler) -> Vec<SourcedSignal<'a>> {
    let mut sources = Vec::new();
    let mut averages = Vec::new();
    match autoscaler {
        Autoscaler::QueueLength(scaler) => {
            if let Some(source) = &scaler.source {
                sources.push((format!("{path}.source"), source));
            }
            averages.push(Some(scaler.average));
        }
        Autoscaler::Hpa(hpa) => {
            for (index, source) in hpa.sources.iter().enumerate() {
                sources.push((format!("{path}.sources[{index}]"), source));
            }
            for metric in &hpa.metrics {
                if let Metric::Object { average, .. } | Metric::External { average, .. } = metric {
                    averages.push(*average);
                }
            }
        }
        _ => return Vec::new(),
    }

    let mut signals = autoscaler.signals().into_iter();
    let mut averages = averages.into_iter();
    sources
        .into_iter()
        .map(|(path, source)| SourcedSignal {
            path,
            source,
            signal: signals.next(),
            average: averages.next().flatten(),
        })
        .collect()
}

impl Service {
    /// The declared sources of the autoscalers of the service `name`: its own, then those in which a group differs.
    pub fn metric_sources(&self, name: &str) -> Vec<SourcedSignal<'_>> {
        let path = format!("services.{}", key(name));
        let mut all = sourced_signals(&format!("{path}.autoscaler"), &self.autoscaler);
        for (index, group) in self.groups.iter().enumerate() {
            if let Some(autoscaler) = group.autoscaler.as_ref().filter(|autoscaler| **autoscaler != self.autoscaler) {
                all.extend(sourced_signals(&format!("{path}.groups[{index}].autoscaler"), autoscaler));
            }
        }
        all
    }
}
