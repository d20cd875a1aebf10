//! The list of autoscalers that a scenario can name.

use super::hpa::settings::Hpa;
use super::queue_length::QueueLength;
use super::{Jobs, Kpa, Predictive, Scheduled, Settings, Threshold, Unscaled};
use crate::script::ScriptedAutoscaler;

crate::plugin::open_strategies! {
    /// The autoscaler that sets a service's replica count.
    ///
    /// Limitations: while a service scales from zero, its requests wait only if it has a `proxy`. Otherwise they fail
    /// with `NoBackend`.
    pub enum Autoscaler: Settings {
        /// No autoscaling: keeps the configured replica count.
        None(Unscaled),
        /// Kubernetes HorizontalPodAutoscaler: scales in proportion to the ratio of usage to its target.
        Hpa(Hpa),
        /// Step scaling: adds replicas above a CPU or memory threshold, removes them below another, with cooldowns.
        Threshold(Threshold),
        /// Scheduled scaling: sets the replica count by time of day or time in the run.
        Scheduled(Scheduled),
        /// Predictive scaling: scales ahead of the load, using a forecast of its trend and seasonality.
        Predictive(Predictive),
        /// KEDA queue scaling: scales on the number of waiting requests, and to zero when there are none.
        QueueLength(QueueLength),
        /// Knative Pod Autoscaler (KPA): scales on mean concurrent requests, and to zero when there are none.
        Kpa(Kpa),
        /// Your own rule: a script that returns the number of replicas.
        Script(ScriptedAutoscaler),
        /// Kubernetes Jobs: starts a pod for each request, and removes it when the request ends.
        Jobs(Jobs),
    }
}

impl Default for Autoscaler {
    fn default() -> Autoscaler {
        Autoscaler::None(Unscaled {})
    }
}
