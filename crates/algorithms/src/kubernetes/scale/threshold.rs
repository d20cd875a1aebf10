//! Step scaling with two thresholds and cooldowns, as is common for VM groups.
//!
//! The autoscaler adds replicas above the upper threshold, and removes them below the lower one (by default half the
//! upper). The gap keeps a scale-out from immediately triggering a scale-in. A scale-out waits for `cooldown_out` after
//! the last scale-out. A scale-in waits for `cooldown_in` after the last step in either direction. A scale-in never
//! delays a scale-out, because too few replicas do more harm than too many. No cooldown applies at the start of a run.
//!
//! Utilisation is the total usage of the ready pods divided by their total requests. With memory thresholds, a
//! scale-out needs either resource above its threshold and a scale-in needs both below, as with several alarms on one
//! group. Unlike the HPA, this autoscaler does not discard samples taken during startup.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::bounds::min_default;
use super::constraint::{Constraint, Rule};
use super::hpa::settings::sync_period_default;
use super::{Bounds, Decision, Limits, Need, PodSample, Reading, Reason, Scale, ScaleContext, Settings};
use crate::kubernetes::pod::Resources;
use crate::support::validation::refuse;

/// A step autoscaler: adds replicas above an upper utilisation threshold, and removes them below a lower one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Threshold {
    /// The minimum replica count. Default: 1.
    #[serde(default = "min_default")]
    pub min: u32,
    /// The maximum replica count.
    pub max: u32,
    /// The mean CPU utilisation above which the autoscaler scales out, as a percentage of the CPU request. Default:
    /// 70%.
    #[serde(default = "above_default")]
    pub above: Ratio,
    /// The mean CPU utilisation below which the autoscaler scales in. Default: half of `above`.
    #[serde(default)]
    pub below: Option<Ratio>,
    /// Additional thresholds for memory utilisation. If omitted, only CPU is considered.
    #[serde(default)]
    pub memory: Option<MemoryThresholds>,
    /// The number or percentage of replicas added or removed per step. Default: 20%.
    #[serde(default = "step_default")]
    pub step: Step,
    /// The minimum time between two scale-outs. Default: 1min.
    #[serde(default = "cooldown_out_default")]
    pub cooldown_out: SimDuration,
    /// The minimum time between a step in either direction and a scale-in. Default: 5min.
    #[serde(default = "cooldown_in_default")]
    pub cooldown_in: SimDuration,
    /// The time between evaluations. Default: 15s.
    #[serde(default = "sync_period_default")]
    pub period: SimDuration,
}

/// Scaling thresholds for memory utilisation, as a percentage of the memory request.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MemoryThresholds {
    /// The memory utilisation above which the autoscaler scales out. Default: 80%.
    pub above: Ratio,
    /// The memory utilisation below which the autoscaler scales in, if CPU is also below its lower threshold.
    /// Default: half of `above`.
    pub below: Option<Ratio>,
}

impl Default for MemoryThresholds {
    fn default() -> MemoryThresholds {
        MemoryThresholds { above: Ratio::new(0.8), below: None }
    }
}

/// The size of one scaling step.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// A fixed number of replicas.
    Pods(u32),
    /// A percentage of the current replica count, and at least one replica.
    Percent(Ratio),
}

fn above_default() -> Ratio {
    Ratio::new(0.7)
}

fn step_default() -> Step {
    Step::Percent(Ratio::new(0.2))
}

fn cooldown_out_default() -> SimDuration {
    SimDuration::from_secs(60)
}

fn cooldown_in_default() -> SimDuration {
    SimDuration::from_secs(300)
}

impl Step {
    fn size_for(self, replicas: u32) -> u32 {
        match self {
            Step::Pods(pods) => pods,
            Step::Percent(share) => ((f64::from(replicas) * share.fraction()).round() as u32).max(1),
        }
    }
}

impl Settings for Threshold {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: self.min, max: self.max }.validate()?;
        let memory = self.memory.map(|memory| ("memory.below", memory.above, memory.below));
        for (field, above, below) in std::iter::once(("below", self.above, self.below)).chain(memory) {
            let below = lower(above, below);
            refuse!(below >= above, field, "must be less than `above` ({above}), found {below}");
        }
        refuse!(
            matches!(self.step, Step::Pods(0)) || matches!(self.step, Step::Percent(share) if share == Ratio::ZERO),
            "step",
            "must be greater than 0"
        );
        refuse!(self.period == SimDuration::ZERO, "period", "must be greater than 0s");
        Ok(())
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("period", self.period) })
    }

    /// At zero replicas there is no utilisation to measure, so the autoscaler scales up from zero only if `min` is
    /// above 0.
    fn wakes(&self) -> bool {
        self.min > 0
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        let memory = self.memory.map(|_| ("memory".to_owned(), Need::Memory));
        std::iter::once((String::new(), Need::RequestedCpu)).chain(memory).collect()
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        Box::new(StepScaler { settings: self.clone(), last_out: None, last_in: None, constraint: None })
    }
}

#[derive(Clone)]
struct StepScaler {
    settings: Threshold,
    last_out: Option<Time>,
    last_in: Option<Time>,
    constraint: Option<Constraint>,
}

/// The lower threshold: half of the upper one unless given.
fn lower(above: Ratio, below: Option<Ratio>) -> Ratio {
    below.unwrap_or(Ratio::new(above.fraction() / 2.0))
}

/// The utilisation of one resource, if known, and its thresholds.
struct ResourceUsage {
    used: Option<f64>,
    above: f64,
    below: f64,
}

impl ResourceUsage {
    /// Computes the utilisation of one resource: the ready pods' total usage divided by their total requests.
    fn new(reading: &Reading<'_>, amount: fn(&Resources) -> u64, above: Ratio, below: Option<Ratio>) -> ResourceUsage {
        let ready = reading.pods.iter().filter(|pod| pod.is_ready() && !pod.deleting);
        let (used, requested) = ready.fold((0, 0), |(used, requested), pod| match (pod.sample, pod.requests) {
            (Some(PodSample { cpu, memory, .. }), Some(requests)) => {
                (used + amount(&Resources { cpu, memory }), requested + amount(&requests))
            }
            _ => (used, requested),
        });
        let used = (requested > 0).then(|| used as f64 / requested as f64);
        ResourceUsage { used, above: above.fraction(), below: lower(above, below).fraction() }
    }

    fn is_above(&self) -> bool {
        self.used.is_some_and(|used| used > self.above)
    }

    fn is_below(&self) -> bool {
        self.used.is_some_and(|used| used < self.below)
    }
}

fn is_within(now: Time, last: Option<Time>, cooldown: SimDuration) -> bool {
    last.is_some_and(|last| now.since(last) < cooldown)
}

impl StepScaler {
    fn recommend(&self, now: Time, reading: &Reading<'_>) -> (u32, Reason, Constraint) {
        let Threshold { above, below, memory, step, cooldown_out, cooldown_in, .. } = self.settings;
        let desired = reading.desired;
        let cpu = ResourceUsage::new(reading, |resources| resources.cpu.as_milli(), above, below);
        let memory = memory.map(|memory| {
            ResourceUsage::new(reading, |resources| resources.memory.count(), memory.above, memory.below)
        });
        let mut watched = std::iter::once(&cpu).chain(&memory);
        if watched.clone().any(ResourceUsage::is_above) {
            if is_within(now, self.last_out, cooldown_out) {
                return (desired, Reason::Cooldown, Rule::Cooldown.of("cooldown_out"));
            }
            (desired.saturating_add(step.size_for(desired)), Reason::AboveThreshold, Rule::StepLimit.of("step"))
        } else if watched.clone().all(ResourceUsage::is_below) {
            if is_within(now, self.last_out.max(self.last_in), cooldown_in) {
                return (desired, Reason::Cooldown, Rule::Target.of("above"));
            }
            (desired.saturating_sub(step.size_for(desired)), Reason::BelowThreshold, Rule::ScaleIn.of("below"))
        } else if watched.any(|resource| resource.used.is_none()) {
            (desired, Reason::FailedGetResourceMetric, Rule::NoMetric.of("above"))
        } else {
            (desired, Reason::BetweenThresholds, Rule::Target.of("above"))
        }
    }
}

impl Scale for StepScaler {
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision {
        let Threshold { min, max, .. } = self.settings;
        let (recommended, reason, constraint) = self.recommend(now, reading);
        let replicas = Bounds { min, max }.hold(recommended);
        if replicas > reading.desired {
            self.last_out = Some(now);
        } else if replicas < reading.desired {
            self.last_in = Some(now);
        }
        let reason = match replicas {
            held if held < recommended => Reason::TooManyReplicas,
            held if held > recommended => Reason::TooFewReplicas,
            _ => reason,
        };

        self.constraint = Some(match constraint.rule {
            Rule::Cooldown | Rule::StepLimit if replicas == max => Rule::Maximum.of("max"),
            Rule::ScaleIn if replicas >= reading.desired => Rule::Target.of("above"),
            _ => constraint,
        });
        Decision::new(replicas, reason)
    }

    fn constraint(&self) -> Option<Constraint> {
        self.constraint
    }

    fn period(&self) -> SimDuration {
        self.settings.period
    }
}
