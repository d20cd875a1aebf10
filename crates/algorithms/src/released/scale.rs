//! The released autoscalers.

use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration};

use super::{Released, to_released};
use crate::scale::hpa::behavior::Behavior;
use crate::scale::hpa::controller::Spec;
use crate::scale::hpa::{Metric, ResourceMetric, settings};
use crate::scale::{self, Limits, Need, Scale, ScaleContext, Settings, Signal};
use crate::script::ScriptedAutoscaler;
use crate::{delegate_to_internal, released_default, released_family, released_struct, spec};

released_family! {
    /// The autoscaler that sets a service's replica count.
    Autoscaler: Settings => spec::Autoscaler {
        None(scale::Unscaled),
        Hpa(Hpa) as converted,
        Threshold(scale::Threshold),
        Scheduled(scale::Scheduled),
        Predictive(scale::Predictive),
        QueueLength(QueueLength) as converted,
        Kpa(scale::Kpa),
        Script(ScriptedAutoscaler),
    }
    custom Custom { Jobs }
}

released_default!(Autoscaler);

released_struct! {
    /// The Kubernetes HorizontalPodAutoscaler.
    Hpa => spec::Hpa {
        min: u32,
        max: u32,
        cpu: Option<Ratio>,
        memory: Option<Ratio>,
        metrics: Vec<Metric>,
        behavior: Option<Behavior>,
        tolerance: Ratio,
        sync_period: SimDuration,
        downscale_stabilization: SimDuration,
        cpu_initialization: SimDuration,
        initial_readiness_delay: SimDuration,
    }
    added { ..spec::Hpa::up_to(1) }
}

impl Hpa {
    /// An autoscaler with at most `max` replicas, and otherwise the defaults.
    #[inline]
    pub fn up_to(max: u32) -> Hpa {
        to_released(&spec::Hpa::up_to(max))
    }

    /// The CPU and memory metrics, including the default one if there are no metrics.
    #[inline]
    pub fn resource_metrics(&self) -> Vec<ResourceMetric<'_>> {
        settings::resource_metrics(self.cpu, self.memory, &self.metrics)
    }

    delegate_to_internal! {
        /// The specification of the controller. The settings must have been validated.
        pub fn spec(&self) -> Spec;
    }
}

impl Settings for Hpa {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn limits(&self) -> Option<Limits>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn wakes(&self) -> bool;
        fn signals(&self) -> Vec<Signal>;
        fn build(&self, context: &ScaleContext) -> Box<dyn Scale>;
    }

    #[inline]
    fn needs(&self) -> Vec<(String, Need<'_>)> {
        self.to_internal().owned_needs()
    }
}

released_struct! {
    /// KEDA queue scaling.
    QueueLength => spec::QueueLength {
        min: u32,
        max: u32,
        average: f64,
        queue: String,
        activation: f64,
        idle: bool,
        polling: SimDuration,
        cooldown: SimDuration,
        initial_cooldown: SimDuration,
        behavior: Option<Behavior>,
        downscale_stabilization: SimDuration,
    }
    added { source: None }
}

impl Settings for QueueLength {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn limits(&self) -> Option<Limits>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn wakes(&self) -> bool;
        fn signals(&self) -> Vec<Signal>;
        fn build(&self, context: &ScaleContext) -> Box<dyn Scale>;
    }

    #[inline]
    fn needs(&self) -> Vec<(String, Need<'_>)> {
        self.to_internal().owned_needs()
    }
}
