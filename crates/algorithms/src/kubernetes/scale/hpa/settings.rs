//! The settings of a HorizontalPodAutoscaler, and the controller that they describe.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration};

use super::behavior::{Behavior, ScalingRules};
use super::calculator::{Calculator, Tolerances};
use super::controller::{Controller, Spec};
use super::groups::Startup;
use super::measure::{Measure, Resource};
use super::{CPU_UTILIZATION, Metric, ResourceMetric, metric};
use crate::scale::bounds::min_default;
use crate::scale::metric_source::MetricSource;
use crate::scale::{Bounds, Limits, Need, Scale, ScaleContext, Settings, Signal};
use crate::support::validation::refuse;

/// A Kubernetes HorizontalPodAutoscaler (HPA), with the controller flags that affect it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Hpa {
    /// The minimum replica count. 0 requires an `Object` or `External` metric, because no other metric is available
    /// without pods. Default: 1. Upstream: Kubernetes `spec.minReplicas`.
    #[serde(default = "min_default")]
    pub min: u32,
    /// The maximum replica count. Upstream: Kubernetes `spec.maxReplicas`.
    pub max: u32,
    /// The target CPU utilisation, as a percentage of the CPU request: shorthand for the metric `Cpu(utilization: …)`.
    /// Default: 80% if no other metric is set. Upstream: Kubernetes `spec.targetCPUUtilizationPercentage`.
    #[serde(default)]
    #[schemars(example = "70%")]
    pub cpu: Option<Ratio>,
    /// The target memory utilisation, as a percentage of the memory request: shorthand for the metric
    /// `Memory(utilization: …)`. Default: none.
    #[serde(default)]
    pub memory: Option<Ratio>,
    /// The metrics to scale on, in addition to `cpu` and `memory`. Default: none. Upstream: Kubernetes `spec.metrics`.
    #[serde(default)]
    pub metrics: Vec<Metric>,
    /// The rate limits and stabilisation for each direction. If omitted, one step at most doubles the replica count (or
    /// raises it to 4), and the count never drops below the highest recommendation in the stabilisation window.
    /// Upstream: Kubernetes `spec.behavior`.
    #[serde(default)]
    pub behavior: Option<Behavior>,
    /// The relative deviation from the target that does not trigger scaling. `behavior` can override it per direction.
    /// Default: 10%. Upstream: Kubernetes `--horizontal-pod-autoscaler-tolerance`.
    #[serde(default = "tolerance_default")]
    pub tolerance: Ratio,
    /// The time between evaluations. Default: 15s. Upstream: Kubernetes `--horizontal-pod-autoscaler-sync-period`.
    #[serde(default = "sync_period_default")]
    pub sync_period: SimDuration,
    /// The stabilisation window for scaling down: how long a higher recommendation holds back a scale-down.
    /// Default: 5min. Upstream: Kubernetes `--horizontal-pod-autoscaler-downscale-stabilization`.
    #[serde(default = "downscale_stabilization_default")]
    pub downscale_stabilization: SimDuration,
    /// The time after a pod starts during which its CPU sample counts only if the pod is ready and the sample was taken
    /// after it became ready. Default: 5min.
    /// Upstream: Kubernetes `--horizontal-pod-autoscaler-cpu-initialization-period`.
    #[serde(default = "cpu_initialization_default")]
    pub cpu_initialization: SimDuration,
    /// The period after a pod starts in which readiness changes are attributed to startup. If a pod is unready and its
    /// readiness last changed in this period, it counts as never having been ready. Default: 30s. Upstream: Kubernetes
    /// `--horizontal-pod-autoscaler-initial-readiness-delay`.
    #[serde(default = "initial_readiness_delay_default")]
    pub initial_readiness_delay: SimDuration,
    /// How each `Object` and `External` metric is read, in their order. Default: its true value, at once.
    #[serde(default)]
    pub sources: Vec<MetricSource>,
}

fn tolerance_default() -> Ratio {
    Ratio::new(0.1)
}

pub(in crate::kubernetes::scale) fn sync_period_default() -> SimDuration {
    SimDuration::from_secs(15)
}

pub(in crate::kubernetes::scale) fn downscale_stabilization_default() -> SimDuration {
    SimDuration::from_secs(300)
}

fn cpu_initialization_default() -> SimDuration {
    SimDuration::from_secs(300)
}

fn initial_readiness_delay_default() -> SimDuration {
    SimDuration::from_secs(30)
}

impl Hpa {
    /// Creates an HPA with the Kubernetes defaults and at most `max` replicas.
    pub fn up_to(max: u32) -> Hpa {
        Hpa {
            min: min_default(),
            max,
            cpu: None,
            memory: None,
            metrics: Vec::new(),
            behavior: None,
            tolerance: tolerance_default(),
            sync_period: sync_period_default(),
            downscale_stabilization: downscale_stabilization_default(),
            cpu_initialization: cpu_initialization_default(),
            initial_readiness_delay: initial_readiness_delay_default(),
            sources: Vec::new(),
        }
    }

    /// Converts the HPA's metrics to the controller's units, starting with the `cpu` and `memory` shorthand fields.
    /// Also returns the signals that those metrics read.
    fn measures(&self) -> Result<(Vec<Measure>, Vec<Signal>), SettingsError> {
        let mut measures = Vec::new();
        let mut signals = Vec::new();
        for (field, resource, share) in [("cpu", Resource::Cpu, self.cpu), ("memory", Resource::Memory, self.memory)] {
            let Some(share) = share else { continue };
            let percent = metric::whole_percent(share).map_err(|error| error.under(field))?;
            measures.push(Measure::Utilization(resource, percent));
        }
        for (index, metric) in self.metrics.iter().enumerate() {
            let measure = metric.measure(&mut signals);
            measures.push(measure.map_err(|error| error.under(&format!("metrics[{index}]")))?);
        }
        if measures.is_empty() {
            measures.push(Measure::Utilization(Resource::Cpu, CPU_UTILIZATION));
        }
        Ok((measures, signals))
    }

    /// Returns the HPA's CPU and memory metrics, including those from the `cpu` and `memory` shorthand fields and the
    /// default CPU metric.
    pub fn resource_metrics(&self) -> Vec<ResourceMetric<'_>> {
        resource_metrics(self.cpu, self.memory, &self.metrics)
    }

    fn tolerances(&self) -> Tolerances {
        let own = |rules: Option<&ScalingRules>| rules.and_then(|rules| rules.tolerance).unwrap_or(self.tolerance);
        let behavior = self.behavior.as_ref();
        Tolerances {
            down: own(behavior.and_then(|behavior| behavior.scale_down.as_ref())).fraction(),
            up: own(behavior.and_then(|behavior| behavior.scale_up.as_ref())).fraction(),
        }
    }

    /// Converts the settings to the controller's configuration.
    pub fn spec(&self) -> Spec {
        let (measures, _) = self.measures().expect("the settings have been checked");
        let startup = Startup {
            cpu_initialization: self.cpu_initialization,
            initial_readiness_delay: self.initial_readiness_delay,
        };
        Spec {
            bounds: Bounds { min: self.min, max: self.max },
            measures,
            calculator: Calculator { startup, tolerances: self.tolerances() },
            rules: self.behavior.as_ref().map(|behavior| behavior.filled(self.downscale_stabilization)),
            downscale_stabilization: self.downscale_stabilization,
            sync_period: self.sync_period,
        }
    }
}

impl Settings for Hpa {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: self.min, max: self.max }.validate()?;
        self.measures()?;
        refuse!(
            self.min == 0 && !self.metrics.iter().any(Metric::is_shared),
            "min",
            "0 requires an `Object` or `External` metric to scale up from zero"
        );
        refuse!(self.sync_period == SimDuration::ZERO, "sync_period", "must be greater than 0s");
        self.behavior.as_ref().map_or(Ok(()), Behavior::validate)
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("sync_period", self.sync_period) })
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::from_iter(self.limits().and_then(Limits::raise_min_to_max));
        if self.cpu.is_some_and(|cpu| cpu > Ratio::new(0.5)) {
            candidates.push(CandidateChange::new("cpu", "50%", "lower the HPA's CPU target to 50%"));
        }
        if self.behavior.is_none() {
            let description = "add a 3min scale-up stabilisation window";
            candidates.push(CandidateChange::new("behavior", "(scale_up: (window: \"3min\"))", description));
        }
        candidates
    }

    /// An HPA scales up from zero replicas only if `min` is 0. Otherwise Kubernetes disables it at zero replicas.
    fn wakes(&self) -> bool {
        self.min == 0
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        let mut needs = Vec::new();
        if self.cpu.is_some() || (self.memory.is_none() && self.metrics.is_empty()) {
            needs.push((if self.cpu.is_some() { "cpu" } else { "" }.to_owned(), Need::RequestedCpu));
        }
        needs.extend(self.memory.map(|_| ("memory".to_owned(), Need::Memory)));
        for (index, metric) in self.metrics.iter().enumerate() {
            let place = format!("metrics[{index}]");
            match metric {
                Metric::Cpu { utilization: Some(_), .. } => needs.push((place, Need::RequestedCpu)),
                Metric::Memory { .. } => needs.push((place, Need::Memory)),
                Metric::Object { signal, .. } | Metric::External { signal, .. } => {
                    needs.push((format!("{place}.signal"), Need::Signal(signal.clone())));
                }
                // Skip container metrics, because the inputs that they need depend on the named container.
                // `resource_metrics` reports those metrics instead.
                Metric::ContainerCpu { .. } | Metric::ContainerMemory { .. } => {}
                Metric::Cpu { .. } | Metric::Requests { .. } | Metric::InFlight { .. } => {}
            }
        }
        needs
    }

    fn signals(&self) -> Vec<Signal> {
        self.measures().map(|(_, signals)| signals).unwrap_or_default()
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        let short = self.cpu.iter().chain(&self.memory).map(|_| None);
        let listed = self.metrics.iter().map(|metric| metric.resource()?.1.map(str::to_owned));
        Box::new(Controller::new(self.spec()).scoped(short.chain(listed).collect()))
    }
}

/// The CPU and memory metrics of an autoscaler that has the targets `cpu` and `memory`, and further `metrics`.
pub(crate) fn resource_metrics(
    cpu: Option<Ratio>,
    memory: Option<Ratio>,
    metrics: &[Metric],
) -> Vec<ResourceMetric<'_>> {
    let is_default = cpu.is_none() && memory.is_none() && metrics.is_empty();
    let default = is_default.then(|| Ratio::new(f64::from(CPU_UTILIZATION) / 100.0));
    let short = [("", Resource::Cpu, default), ("cpu", Resource::Cpu, cpu), ("memory", Resource::Memory, memory)];
    let short = short.into_iter().filter(|(.., target)| target.is_some()).map(|(field, resource, utilization)| {
        ResourceMetric { field: field.to_owned(), resource, container: None, utilization }
    });
    let listed = metrics.iter().enumerate().filter_map(|(index, metric)| {
        let (resource, container, utilization) = metric.resource()?;
        Some(ResourceMetric { field: format!("metrics[{index}]"), resource, container, utilization })
    });
    short.chain(listed).collect()
}
