//! Bursty arrivals: a Markov-modulated Poisson process (Heffes and Lucantoni 1986).
//!
//! The workload cycles through phases. Each lasts an exponentially distributed time and multiplies the rate by its
//! factor. The factors are normalised to a time average of 1, so the profile still gives the mean rate and burstiness
//! is independent of load. The run starts in a random phase, drawn from the stationary distribution.
//!
//! Not modelled: a random order of phases. A cycle of two or three phases fits the measured variance and correlation of
//! most traffic.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::units::Ratio;
use sim_core::ziggurat::exponential;
use sim_core::{Draw, Rng, SettingsError, SimDuration, Time};

use super::rate_curve::Clock;
use super::{Arrive, BuildContext, Settings, clock};
use crate::support::validation::refuse;

/// Bursty arrivals: a Markov-modulated Poisson process with the workload's rate as its mean.
///
/// Limitations: the phases follow a fixed cycle, not a random order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bursty {
    /// The phases, which repeat in this order.
    pub phases: Vec<Phase>,
}

/// One phase of a bursty arrival process.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// Arrival rate during this phase, relative to the other phases. Only the ratios between phases matter.
    pub factor: Ratio,
    /// Mean duration of the phase, which is exponentially distributed.
    pub mean: SimDuration,
}

impl Bursty {
    /// Returns the highest factor applied to the mean rate.
    pub fn factor_max(&self) -> f64 {
        let factors = self.phases.iter().map(|phase| phase.factor.fraction());
        factors.fold(0.0, f64::max) * self.scale()
    }

    /// The multiplier that normalises the time average of the factors to 1.
    fn scale(&self) -> f64 {
        let nanos = |phase: &Phase| phase.mean.as_nanos() as f64;
        let total: f64 = self.phases.iter().map(nanos).sum();
        let weighted: f64 = self.phases.iter().map(|phase| phase.factor.fraction() * nanos(phase)).sum();
        total / weighted
    }
}

/// A traffic phase whose rate factor has been normalised, so that the factors average 1 over time.
#[derive(Clone, Copy)]
struct Level {
    factor: f64,
    /// The mean duration in nanoseconds.
    mean: f64,
}

#[derive(Clone)]
struct Running {
    clock: Clock,
    levels: Vec<Level>,
    /// The present phase; none before the first arrival.
    phase: Option<usize>,
}

impl Running {
    /// Picks the initial phase, with probability proportional to its mean duration.
    fn begin(&self, rng: &mut Rng) -> usize {
        let total: f64 = self.levels.iter().map(|level| level.mean).sum();
        let mut rest = rng.unit() * total;
        let found = self.levels.iter().position(|level| {
            rest -= level.mean;
            rest < 0.0
        });
        found.unwrap_or(self.levels.len() - 1)
    }

    fn enter(&mut self, phase: usize, begin: u64, rng: &mut Rng) {
        self.phase = Some(phase);
        let sojourn = SimDuration::from_nanos_f64(self.levels[phase].mean * exponential(rng));
        self.clock.halt_at(begin.saturating_add(sojourn.as_nanos()));
    }
}

impl Arrive for Running {
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        if self.phase.is_none() {
            let phase = self.begin(rng);
            self.enter(phase, 0, rng);
        }
        loop {
            let phase = self.phase?;
            // If the phase's factor is zero, the division gives infinity, so no request arrives before the phase ends.
            let arrival = self.clock.advance(exponential(rng) / self.levels[phase].factor);
            if arrival.is_some() || self.clock.is_spent() {
                return arrival;
            }
            // The phase ended before the next arrival, so enter the next phase and draw again. Discarding the old draw
            // is valid because the exponential distribution is memoryless.
            self.enter((phase + 1) % self.levels.len(), self.clock.halt(), rng);
        }
    }
}

impl Settings for Bursty {
    fn validate(&self, _: &BuildContext) -> Result<(), SettingsError> {
        refuse!(self.phases.is_empty(), "phases", "must have at least one phase");
        if let Some(index) = self.phases.iter().position(|phase| phase.mean == SimDuration::ZERO) {
            return Err(SettingsError::at(&format!("phases[{index}].mean"), format_args!("must be longer than 0s")));
        }
        refuse!(
            self.phases.iter().all(|phase| phase.factor == Ratio::ZERO),
            "phases",
            "at least one phase must have a factor greater than 0%"
        );
        Ok(())
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        let scale = self.scale();
        let level =
            |phase: &Phase| Level { factor: phase.factor.fraction() * scale, mean: phase.mean.as_nanos() as f64 };
        let levels = self.phases.iter().map(level).collect();
        Box::new(Running { clock: clock(context), levels, phase: None })
    }
}
