//! Autoscalers: decide how many replicas a deployment should have.
//!
//! Once per period, an autoscaler receives a [`Reading`] and returns a [`Decision`]. It has no access to the engine or
//! the cluster. The caller turns the decision into a command, and later readings show the effect. Like the real
//! controllers, an autoscaler assumes that its decisions are applied.

mod bounds;
pub mod constraint;
mod decision;
mod fixed_replicas;
pub mod hpa;
mod input;
mod jobs;
pub(crate) mod kinds;
mod kpa;
pub(crate) mod metric_source;
mod predictive;
pub(crate) mod queue_length;
mod scheduled;
mod threshold;

pub use bounds::Bounds;
pub use decision::{Decision, Forecast, Reason};
use dyn_clone::DynClone;
pub use fixed_replicas::Unscaled;
pub use input::{ContainerReading, PodReading, PodSample, Reading, Signal};
pub use jobs::Jobs;
pub use kpa::Kpa;
pub use predictive::{History, Predictive};
pub use scheduled::{Scheduled, Window};
use sim_core::strategy::CandidateChange;
use sim_core::{RequestRng, SettingsError, SimDuration, Time};
pub use threshold::{MemoryThresholds, Step, Threshold};

pub use self::hpa::Hpa;
pub use self::kinds::Autoscaler;
pub use self::metric_source::{CountedMessages, MetricFallback, MetricSource};
pub use self::queue_length::QueueLength;
use crate::traffic::Traces;

/// An autoscaling algorithm: decides how many replicas a deployment should have.
///
/// An implementation must be deterministic, and must implement `Clone` so that the simulation can be copied. Attach it
/// to a replica set with `World::set_autoscaler`. To make it available in scenario files, implement [`Settings`] and
/// register it as a [plug-in](crate::plugin).
pub trait Scale: DynClone {
    /// Returns the desired replica count at simulated time `now`. Called once per [`period`](Self::period).
    ///
    /// The caller does not clamp the result, so the implementation must apply its own minimum and maximum. A count that
    /// differs from [`Reading::desired`] becomes a command to the control plane, and may take effect after a delay.
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision;

    /// Returns the desired replica count like [`decide`](Self::decide), but also receives per-container readings. The
    /// default ignores those readings.
    fn decide_per_container(&mut self, now: Time, reading: &Reading<'_>, _: &[ContainerReading<'_>]) -> Decision {
        self.decide(now, reading)
    }

    /// The time to give to `decide` if the simulation stands for `time` in a calendar that repeats after `cycle`. The
    /// default, `None`, is for an autoscaler that only measures durations.
    fn calendar_time(&self, _time: Time, _cycle: SimDuration) -> Option<Time> {
        None
    }

    /// The interval between calls of [`decide`](Self::decide), which is also the delay before the first call. Must be
    /// greater than zero.
    fn period(&self) -> SimDuration;

    /// Whether the autoscaler uses [`Reading::pods`]. If false, the pods are not scraped and that slice is empty, which
    /// is faster. The default is true.
    fn looks_at_pods(&self) -> bool {
        true
    }

    /// Whether a service's backlog ([`Signal::Waiting`]) is reported as its mean since the last call of
    /// [`decide`](Self::decide), rather than as its current value. The default is false.
    fn averages_backlog(&self) -> bool {
        false
    }

    /// Whether scaling in removes idle pods before those that have a request. The default is false, as for a Deployment.
    fn keeps_busy_pods(&self) -> bool {
        false
    }

    /// Receives a generator for the autoscaler's own random numbers, before the first decision. The default ignores it.
    fn seed(&mut self, _rng: RequestRng) {}

    /// The setting that determined the latest decision. The default is that none is known.
    fn constraint(&self) -> Option<constraint::Constraint> {
        None
    }

    /// The replica bounds and status conditions that monitoring reports, if this is a HorizontalPodAutoscaler.
    fn hpa_status(&self) -> Option<(Bounds, hpa::controller::Conditions)> {
        None
    }
}

dyn_clone::clone_trait_object!(Scale);

/// The external data available to [`Settings::build`].
#[derive(Clone, Debug, Default)]
pub struct ScaleContext {
    /// The recorded traffic files that the settings refer to, already loaded.
    pub traces: Traces,
}

/// The settings of an autoscaler: validates them, declares the required inputs, and builds the [`Scale`].
pub trait Settings {
    /// Validates the settings and returns the first error as `"field: message"`. The default accepts all settings.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::validation::from_check(self.check())
    }

    /// The replica range and the evaluation period. The default, `None`, means that the replica count never changes.
    fn limits(&self) -> Option<Limits> {
        None
    }

    /// Whether the autoscaler can scale up from zero replicas. The default is true if it has [`limits`](Self::limits).
    fn wakes(&self) -> bool {
        self.limits().is_some()
    }

    /// The inputs that the autoscaler requires, each with the path of the field that requires it (empty for the
    /// settings as a whole). Scenario validation reports a missing input at that path. The default is none.
    fn needs(&self) -> Vec<(String, Need<'_>)> {
        Vec::new()
    }

    /// The signals to measure, in the order of [`Reading::signals`]. The default takes them from
    /// [`needs`](Self::needs).
    fn signals(&self) -> Vec<Signal> {
        let needs = self.needs().into_iter();
        needs.filter_map(|(_, need)| if let Need::Signal(signal) = need { Some(signal) } else { None }).collect()
    }

    /// The candidate changes that `gameday advise` evaluates, with paths relative to these settings. The default
    /// proposes raising the field `min` to the maximum replica count.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::from_iter(self.limits().and_then(Limits::raise_min_to_max))
    }

    /// Creates the autoscaler. The settings have been validated, and the recordings that they need have been loaded.
    fn build(&self, context: &ScaleContext) -> Box<dyn Scale>;
}

/// The replica range and evaluation period of an autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The minimum replica count.
    pub min: u32,
    /// The maximum replica count.
    pub max: u32,
    /// The name of the field that sets the evaluation period, and its value.
    pub period: (&'static str, SimDuration),
}

impl Limits {
    /// Suggests raising the minimum replica count to the maximum. Returns `None` if they are already equal.
    fn raise_min_to_max(self) -> Option<CandidateChange> {
        let description = format!("raise the autoscaler's minimum to {} replicas", self.max);
        (self.min < self.max).then(|| CandidateChange::new("min", self.max, description))
    }

    /// Suggests scheduled scaling to the maximum replica count during a known traffic peak, from `from` to `until`.
    pub fn schedule_for_peak(self, from: SimDuration, until: SimDuration) -> CandidateChange {
        let Limits { min, max, .. } = self;
        let window = format!("(from: \"{from}\", until: \"{until}\", replicas: {max})");
        let scheduled = format!("Scheduled(min: {min}, max: {max}, windows: [{window}])");
        CandidateChange::new("", scheduled, format!("schedule {max} replicas from {from} to {until}"))
    }
}

/// An input that an autoscaler requires from the scenario.
#[derive(Clone, Debug, PartialEq)]
pub enum Need<'a> {
    /// The CPU request of the service's pods.
    RequestedCpu,
    /// The memory usage of the service's pods.
    Memory,
    /// A signal measured outside the pods.
    Signal(Signal),
    /// A recording of the load before the run.
    History(&'a History),
}

#[cfg(test)]
mod tests;
