//! The ways to simulate one replication outside a run: for a study, again, or with an observer.

use std::sync::atomic::AtomicBool;

use gameday_engine::event_loop;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use sim_core::sim::Observer;
use sim_core::{Seed, SimDuration, Time};

use super::{Finished, Setup, simulate};
use crate::calm::CalmWatch;
use crate::metrics::{self, Replication};
use crate::progress::{Progress, increments};

/// Runs one replication with an optional `observer`, and reports its progress as part of a study. Returns `None` if
/// `stop` ended it early.
pub(crate) fn replicate(
    scenario: &Scenario,
    inputs: &Inputs,
    index: u32,
    observer: Option<&mut dyn Observer<World>>,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<Finished> {
    let advanced = increments(progress);
    let setup = Setup { scenario, inputs, seed: Seed::new(scenario.seed).replication(index), prepare: &|_| {}, stop };
    let finished = setup.controlled(match observer {
        Some(observer) => setup.replicate(observer, &advanced),
        None => setup.replicate((), &advanced),
    });
    (finished.is_complete || finished.overload.is_some()).then_some(finished)
}

/// Runs the first replication like [`replicate`], but ends it once the system is calm after the time `fault_at`.
pub(crate) fn replicate_until_calm(
    scenario: &Scenario,
    inputs: &Inputs,
    fault_at: Time,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<Finished> {
    let advanced = increments(progress);
    let setup = Setup { scenario, inputs, seed: Seed::new(scenario.seed).replication(0), prepare: &|_| {}, stop };
    let ends = (Time::ZERO + scenario.duration, Some(CalmWatch::new(scenario, fault_at)));
    let finished = setup.controlled(simulate(setup, ends, (setup.prior_control(), None), (), &advanced));
    if finished.is_complete {
        advanced(1.0, finished.events);
    }
    (finished.is_complete || finished.overload.is_some()).then_some(finished)
}

/// Runs replication `index` again, and reports its progress to `progress` as part of a study. Returns `None` if it did
/// not complete.
pub fn replay(
    scenario: &Scenario,
    inputs: &Inputs,
    index: u32,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<Replication> {
    let advanced = increments(progress);
    let seed = Seed::new(scenario.seed).replication(index);
    let finished = Setup { scenario, inputs, seed, prepare: &|_| {}, stop }.replicate((), &advanced);
    finished.is_complete.then_some(finished.replication)
}

/// Like [`replay`], but each injection records its [sides](models::chaos::Sides). Returns the metrics too.
pub fn replay_with_sides(
    scenario: &Scenario,
    inputs: &Inputs,
    index: u32,
    stop: &AtomicBool,
) -> Option<(Replication, Vec<sim_core::metric_value::MetricValue>)> {
    let seed = Seed::new(scenario.seed).replication(index);
    let finished = Setup { scenario, inputs, seed, prepare: &World::record_sides, stop }.replicate((), &|_, _| {});
    let values = finished.is_complete.then(|| metrics::metrics(&Layout::of(scenario), &finished.replication))?;
    Some((finished.replication, values))
}

/// The mean number of requests in the system in each sampling interval of the first replication, including the warm-up.
/// The series ends early if `stop` is set.
pub fn requests_in_system(scenario: &Scenario, inputs: &Inputs, stop: &AtomicBool) -> Vec<f64> {
    let cold = Scenario { warm_up: SimDuration::ZERO, ..scenario.clone() };
    let setup = Setup { scenario: &cold, inputs, seed: Seed::new(scenario.seed), prepare: &|_| {}, stop };
    let finished = setup.replicate((), &|_, _| {});
    metrics::requests_in_system(&Layout::of(&cold), &finished.replication)
}

/// Runs the first replication again with a custom `observer`. Returns the observer, or
/// `None` if the run ended early.
///
/// Observers cannot affect the simulation, so the same events occur as in the original replication.
pub fn observe<O: Observer<World>>(
    scenario: &Scenario,
    inputs: &Inputs,
    mut observer: O,
    stop: &AtomicBool,
) -> Option<O> {
    event_loop::observe(scenario, inputs, &mut observer, stop).then_some(observer)
}
