//! Runs the replications of a scenario in parallel and combines their results in order.
//!
//! A replication depends only on its seed, so the output is identical for any number of threads.
//!
//! After a stop request, the finished replications are kept. If none has finished, the partial results of the first
//! replication are kept. The same applies when replications exceed the simulator's size limit. That limit counts
//! objects rather than memory, so it is reached at the same point on every machine.

mod failed_checks;
mod replications;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use sim_core::Seed;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::results::{Check, DegradedPeriod, Results, Verdict};
use sim_core::sim::Observer;

pub(crate) use self::replications::{Replications, Task};
use crate::Progress;
use crate::assessment::{self};
use crate::cell::Cell;
use crate::record::{self, RunRecord};
use crate::simulation::Setup;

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

/// The outcome of all replications of a scenario.
#[derive(Clone, Debug)]
pub struct Report {
    /// The measurements, with the checks, conditions and qualifications in the form of [`Results`].
    pub run: Run,
    /// The assessment of the replications that completed.
    pub assessment: assessment::Assessment,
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
        incidents: crate::incidents::detect_incidents(&layout, &finished.replication).to_vec(),
        events: finished.events,
    })
}

/// The message and the help for a run that did not reach its end.
pub(crate) const INTERRUPTED: (&str, &str) =
    ("the checks cover only the completed part of the run", "run it to its end for a verdict");

/// Puts the checks and conditions of `assessment` into `results`.
fn add_assessment(results: &mut Results, assessment: &assessment::Assessment, is_interrupted: bool) {
    let mut conditions = assessment.conditions().to_vec();
    if is_interrupted {
        let (message, help) = INTERRUPTED;
        conditions.retain(|condition| condition.kind != ConditionKind::Incomplete);
        let condition =
            Condition::new(ConditionKind::Incomplete, "", Verdict::Inconclusive, message.to_owned(), help.to_owned());
        conditions.insert(conditions.partition_point(|other| other.verdict == Verdict::Fail), condition);
    }
    results.checks = assessment.check_results();
    results.conditions = conditions;
}
