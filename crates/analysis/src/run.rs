//! Runs the replications of a scenario in parallel and combines their results in order.
//!
//! A replication depends only on its seed, so the output is identical for any number of threads.
//!
//! After a stop request, the finished replications are kept. If none has finished, the partial results of the first
//! replication are kept. The same applies when replications exceed the simulator's size limit. That limit counts
//! objects rather than memory, so it is reached at the same point on every machine.

mod replications;
mod simulation;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use gameday_engine::event_loop;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use sim_core::results::{Check, DegradedPeriod, Results};
use sim_core::sim::Observer;
use sim_core::{Seed, SimDuration, Time};

pub(crate) use self::replications::{Replications, Task};
pub use self::simulation::{Finished, monitor, overload};
use self::simulation::{Setup, simulate};
use crate::Progress;
use crate::assessment::{self, Evidence};
use crate::calm::CalmWatch;
use crate::cell::Cell;
use crate::metrics::{self, Replication};
use crate::progress::increments;
use crate::record::{self, RunRecord};
use crate::report::Report;

/// The output of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    /// The metrics, series, checks and incidents.
    pub results: Results,
    /// The metrics of each replication, for paired comparisons. Empty if the run was interrupted.
    pub cells: Vec<Cell>,
    /// Whether a stop request or the simulator's size limit ended the run early.
    pub interrupted: bool,
    /// The message for a replication that exceeded the simulator's size limit.
    pub overload: Option<String>,
}

/// Runs all replications of a checked scenario on rayon's current threads.
///
/// Setting `stop` ends the run early.
pub fn run(scenario: &Scenario, inputs: &Inputs, progress: &dyn Progress, stop: &AtomicBool) -> Run {
    run_with(scenario, inputs, &|_| {}, progress, stop)
}

/// Runs all replications like [`run`], and calls `prepare` on each replication's world before it starts, for example to
/// install a custom strategy.
pub fn run_with(
    scenario: &Scenario,
    inputs: &Inputs,
    prepare: &(dyn Fn(&mut World) + Sync),
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Run {
    run_all(Task { scenario, inputs, prepare, progress, stop }).run
}

/// Runs the replications that the scenario states, and keeps the metrics of each.
pub(crate) fn run_all(task: Task<'_>) -> Report {
    let cells = Mutex::new(BTreeMap::new());
    let keep = |index, record: RunRecord| _ = cells.lock().expect("no thread panics here").insert(index, record.cell);

    let mut replications = Replications::new(task);
    replications.add_stated(task.scenario.replications, &keep);
    let assessment = replications.assess();
    let mut run = replications.run(&assessment);

    if !run.interrupted {
        run.cells = cells.into_inner().expect("no thread panics here").into_values().collect();
    }
    Report { run, assessment }
}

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

/// The runs of replication `index` with other values of the scenario's unknowns.
pub(crate) struct RangeRuns<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) inputs: &'a Inputs,
    pub(crate) index: u32,
    pub(crate) prepare: &'a (dyn Fn(&mut World) + Sync),
    pub(crate) stop: &'a AtomicBool,
}

impl RangeRuns<'_> {
    /// Adds to the replication's `estimate` what the unknowns can change. Returns `None` if a run was stopped.
    pub(crate) fn add_to(
        &self,
        estimate: Evidence,
        advanced: &(dyn Fn(f64, u64) + Sync),
        has_idle_thread: bool,
        worst: Option<&Evidence>,
    ) -> Option<Arc<Evidence>> {
        let simulate = |scenario: &Scenario, inputs: &Inputs| self.simulate(scenario, inputs, advanced);
        estimate.with_ranges((self.scenario, self.inputs), self.index, &simulate, has_idle_thread, worst).map(Arc::new)
    }

    fn at_worst(&self) -> Option<Evidence> {
        let simulate = |scenario: &Scenario, inputs: &Inputs| self.simulate(scenario, inputs, &|_, _| {});
        assessment::at_worst((self.scenario, self.inputs), self.index, &simulate)
    }

    fn simulate(&self, scenario: &Scenario, inputs: &Inputs, advanced: &dyn Fn(f64, u64)) -> Option<Evidence> {
        let RangeRuns { index, prepare, stop, .. } = *self;
        let setup = Setup { scenario, inputs, seed: Seed::new(scenario.seed).replication(index), prepare, stop };
        let finished = setup.controlled(setup.replicate((), advanced));
        let is_whole = finished.is_complete || finished.overload.is_some();
        is_whole.then(|| record::measure(&Layout::of(scenario), inputs, &finished).1)
    }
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

/// Runs replication `index` with an additional `observer`, and returns its check results and event count. Returns
/// `None` if `stop` or the simulator's size limit ended it early.
pub fn checked(
    (scenario, inputs): (&Scenario, &Inputs),
    index: u32,
    prepare: &dyn Fn(&mut World),
    observer: &mut dyn Observer<World>,
    stop: &AtomicBool,
) -> Option<(Vec<Check>, u64)> {
    assess((scenario, inputs), index, prepare, observer, stop).map(|found| (found.checks, found.events))
}

/// The checks and incidents of a single replication.
#[derive(Clone, Debug, PartialEq)]
pub struct Assessment {
    /// The result of each of the scenario's expectations.
    pub checks: Vec<Check>,
    /// The incidents, worst first, without their triggers and root causes.
    pub incidents: Vec<DegradedPeriod>,
    /// The number of events executed.
    pub events: u64,
}

/// Runs replication `index` like [`checked`], and returns its incidents as well as its check results.
pub fn assess(
    (scenario, inputs): (&Scenario, &Inputs),
    index: u32,
    prepare: &dyn Fn(&mut World),
    observer: &mut dyn Observer<World>,
    stop: &AtomicBool,
) -> Option<Assessment> {
    let seed = Seed::new(scenario.seed).replication(index);
    let setup = Setup { scenario, inputs, seed, prepare, stop };
    let finished = setup.controlled(setup.replicate(observer, &|_, _| {}));
    let layout = Layout::of(scenario);
    let (_, evidence) = finished.is_complete.then(|| record::measure(&layout, inputs, &finished))?;
    Some(Assessment {
        checks: assessment::assess(&[&evidence]).check_results(),
        incidents: metrics::detect_incidents(&layout, &finished.replication).to_vec(),
        events: finished.events,
    })
}

/// The mean number of requests in the system in each sampling interval of the first replication, including the warm-up.
/// The series ends early if `stop` is set.
pub fn requests_in_system(scenario: &Scenario, inputs: &Inputs, stop: &AtomicBool) -> Vec<f64> {
    let cold = Scenario { warm_up: SimDuration::ZERO, ..scenario.clone() };
    let setup = Setup { scenario: &cold, inputs, seed: Seed::new(scenario.seed), prepare: &|_| {}, stop };
    let finished = setup.replicate((), &|_, _| {});
    metrics::requests_in_system(&Layout::of(&cold), &finished.replication)
}

/// Runs the first replication again with a custom `observer`, which [`run()`] does not accept. Returns the observer, or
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
