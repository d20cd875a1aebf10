//! Autoscalers: how many replicas a deployment should have.
//!
//! An autoscaler sees a [`Reading`] once a period and answers with a [`Decision`]. It knows neither
//! the engine nor the cluster; whoever asks it turns the decision into a command, and the readings
//! of later periods show what came of it. It takes for granted that its decision is carried out, as
//! the real controllers do.

mod bounds;
mod decision;
pub mod hpa;
mod predictive;
mod queue_length;
mod reading;
mod scheduled;
mod threshold;
mod unscaled;

pub use bounds::Bounds;
pub use decision::{Decision, Forecast, Reason};
pub use hpa::Hpa;
pub use predictive::{History, Predictive};
pub use queue_length::QueueLength;
pub use reading::{PodReading, PodSample, Reading, Signal};
pub use scheduled::{Scheduled, Window};
pub use threshold::{MemoryThresholds, Step, Threshold};
pub use unscaled::Unscaled;

use dyn_clone::DynClone;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, strategies};

use crate::traffic::Traces;

/// Decides how many replicas a deployment should have.
pub trait Scale: DynClone {
    /// The number of replicas from now on; asked once a period.
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision;

    /// How often it wants to be asked.
    fn period(&self) -> SimDuration;

    /// Whether it looks at the pods of its readings; if not, it need not be shown any.
    fn looks_at_pods(&self) -> bool {
        true
    }
}

dyn_clone::clone_trait_object!(Scale);

/// What the surroundings offer to an autoscaler that is being built.
#[derive(Clone, Debug, Default)]
pub struct ScaleSurroundings {
    /// The recordings that settings name, already read.
    pub traces: Traces,
}

/// What an autoscaler is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// How far and how often it scales; none if it leaves the replicas alone.
    fn limits(&self) -> Option<Limits> {
        None
    }

    /// Whether it brings replicas where there are none.
    fn wakes(&self) -> bool {
        self.limits().is_some()
    }

    /// What must be known of its service and of others, each with its place in the settings.
    fn needs(&self) -> Vec<(String, Need<'_>)> {
        Vec::new()
    }

    /// What must be measured for it: the order of [`Reading::signals`].
    fn signals(&self) -> Vec<Signal> {
        let needs = self.needs().into_iter();
        needs.filter_map(|(_, need)| if let Need::Signal(signal) = need { Some(signal) } else { None }).collect()
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::from_iter(self.limits().and_then(Limits::all_at_once))
    }

    /// The running autoscaler; the settings have been checked, and their recording has been read.
    fn build(&self, surroundings: &ScaleSurroundings) -> Box<dyn Scale>;
}

/// How far and how often an autoscaler scales.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The fewest replicas.
    pub min: u32,
    /// The most replicas.
    pub max: u32,
    /// How often it looks, and the field that says so.
    pub period: (&'static str, SimDuration),
}

impl Limits {
    /// To have from the beginning all that there may be.
    fn all_at_once(self) -> Option<CandidateChange> {
        let about = format!("all {} servers from the beginning", self.max);
        (self.min < self.max).then(|| CandidateChange::new("min", self.max, about))
    }

    /// To have them all there while a rush lasts that somebody knew of.
    pub fn in_time(self, from: SimDuration, until: SimDuration) -> CandidateChange {
        let Limits { min, max, .. } = self;
        let window = format!("(from: \"{from}\", until: \"{until}\", replicas: {max})");
        let scheduled = format!("Scheduled(min: {min}, max: {max}, windows: [{window}])");
        CandidateChange::new("", scheduled, format!("all {max} servers from {from} to {until}"))
    }
}

/// What an autoscaler goes by.
#[derive(Clone, Debug, PartialEq)]
pub enum Need<'a> {
    /// How much processor the pods request.
    RequestedCpu,
    /// How much memory they use.
    Memory,
    /// A figure of the world.
    Signal(Signal),
    /// A recording.
    History(&'a History),
}

strategies! {
    /// How a deployment finds its size.
    pub enum Autoscaler: Settings {
        /// Keeps the replicas that the file gives.
        None(Unscaled),
        /// Kubernetes' HorizontalPodAutoscaler: towards a target by the ratio of usage to it.
        Hpa(Hpa),
        /// A step out above one threshold of CPU (and memory), a step in below another, with cooldowns.
        Threshold(Threshold),
        /// As many as the time of day, or of the run, asks for.
        Scheduled(Scheduled),
        /// Ahead of the load: a forecast from its trend and its seasons.
        Predictive(Predictive),
        /// KEDA's rule: by the requests waiting, and to zero when there are none.
        QueueLength(QueueLength),
    }
}

impl Default for Autoscaler {
    fn default() -> Autoscaler {
        Autoscaler::None(Unscaled {})
    }
}

#[cfg(test)]
mod tests;
