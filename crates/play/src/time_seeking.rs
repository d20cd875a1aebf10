//! Seeks to any simulated time in an interactive session. It replays the first replication of a branch, which is one
//! edited version of the scenario.
//!
//! Seeking forward simulates as `gameday run` does. Seeking back restarts from the last checkpoint before the target
//! time. A branch that adds a fault or an action takes over the checkpoints before it, if the earlier events stay the same.

use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::simulation::monitor;
use gameday_engine::added_fault::AddedFault;
use gameday_engine::assemble::assemble;
use gameday_engine::event_loop::{EventLoop, MonitoredSim};
use gameday_engine::live_metrics::LiveMetrics;
use gameday_engine::measure::Measure;
use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::{Gauge, World};
use serde::Serialize;
use sim_core::sim::Sim;
use sim_core::{Seed, SimDuration, Time};

use super::Branch;

/// The minimum and maximum number of checkpoints per run, in addition to the one at time zero. A browser's tab
/// should stay small, so it rewinds more slowly.
const CHECKPOINTS: (usize, usize) = if cfg!(target_family = "wasm") { (4, 4) } else { (4, 16) };
/// The maximum value of checkpoints times services, which limits the memory that checkpoints use. Each service takes
/// about 100 kB per checkpoint. The minimum in `CHECKPOINTS` takes precedence over this limit.
const CLONED_SERVICES: usize = 4_000;
/// A world with more calls or events than this is not checkpointed, because 16 copies of an overloaded world would
/// exhaust memory.
const CLONED_MAX: usize = 100_000;

/// One data point of the charts, with rates per second. A request that exceeds its latency threshold is `late`, even if
/// it then fails.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Sample {
    time: f64,
    offered: f64,
    failed: f64,
    late: f64,
    p99: Option<f64>,
    running: f64,
}

pub(super) struct Replay {
    /// The index of the branch that is replayed.
    pub(super) branch: usize,
    pub(super) sim: MonitoredSim<LiveMetrics>,
    checkpoints: Vec<MonitoredSim<LiveMetrics>>,
}

impl Replay {
    pub(super) fn new(branch: usize, Loaded { scenario, inputs, .. }: &Loaded) -> Replay {
        let seed = first_seed(scenario);
        let layout = Layout::of(scenario);
        // Measure with a warm-up of zero, because an interactive session shows the warm-up period too.
        let mut measure = Measure::new(&Layout::of(&Scenario { warm_up: SimDuration::ZERO, ..scenario.clone() }));
        measure.chaos.expect_faults();
        let live_metrics = LiveMetrics::new(&layout, &measure);
        let observers = (measure, monitor(&layout, inputs, seed), live_metrics);
        let mut sim = Sim::new(assemble(scenario, inputs, seed), observers);
        sim.prime(World::start);
        Replay { branch, checkpoints: vec![sim.clone()], sim }
    }

    /// Continues this replay of `old` as that of `new`, the branch `index`, from the last checkpoint that they share.
    pub(super) fn branch_off(&self, old: &Scenario, index: usize, new: &Loaded) -> Option<Replay> {
        let added = AddedFault::between(old, new)?;
        let checkpoints = self.checkpoints.iter().map_while(|checkpoint| added.add_to(checkpoint, first_seed(old)));
        let checkpoints = Vec::from_iter(checkpoints);
        Some(Replay { branch: index, sim: checkpoints.last()?.clone(), checkpoints })
    }

    /// The number of sampling intervals that have ended.
    pub(super) fn steps(&self) -> usize {
        self.sim.observer().0.run.steps.len()
    }

    pub(super) fn now(&self) -> Time {
        self.sim.now()
    }

    /// Simulates towards `to` until `should_yield` returns true, always making some progress. Returns true if `to` was
    /// reached or the simulation has halted.
    pub(super) fn seek(&mut self, branches: &mut [Branch], to: Time, should_yield: &dyn Fn() -> bool) -> bool {
        let branch = &mut branches[self.branch];
        let nearest =
            self.checkpoints.iter().rfind(|clone| clone.now() <= to).expect("there is a checkpoint at time zero");
        if !(nearest.now()..=to).contains(&self.now()) {
            self.sim = nearest.clone();
        }
        let scenario = &branch.loaded.scenario;
        let checkpoints = (CLONED_SERVICES / scenario.services.len().max(1)).clamp(CHECKPOINTS.0, CHECKPOINTS.1) as u64;
        let is_reached = loop {
            // Stop at the end of each sampling interval, so that the samples and thresholds do not depend on earlier
            // seeks.
            let step_end = (self.now().as_nanos() + 1).next_multiple_of(scenario.step().as_nanos());
            let next = to.min(Time::from_nanos(step_end));
            let has_arrived = self.advance(next, should_yield);
            self.follow_steps(scenario, &mut branch.samples);
            if !has_arrived {
                break self.sim.is_halted();
            }
            let is_small = || self.sim.pending().max(self.sim.world().calls_in_flight()) <= CLONED_MAX;
            if self.checkpoints.last().is_some_and(|last| next > last.now() + scenario.duration / checkpoints)
                && is_small()
            {
                self.checkpoints.push(self.sim.clone());
            }
            if next == to || should_yield() {
                break next == to;
            }
        };
        branch.reached = branch.reached.max(self.now());
        is_reached
    }

    /// Returns whether `to` was reached. It never stops between two events of the same instant, because the session
    /// takes everything up to [`now`](Self::now) as simulated.
    fn advance(&mut self, to: Time, should_yield: &dyn Fn() -> bool) -> bool {
        let stop = AtomicBool::new(false);
        if LiveMetrics::run(&mut self.sim, to, &stop, &|_| stop.store(should_yield(), Ordering::Relaxed)) {
            return true;
        }

        let now = self.now();
        LiveMetrics::run(&mut self.sim, now, &AtomicBool::new(false), &|_| {}) && now == to
    }

    /// Appends a chart sample for each sampling interval that has ended and is not yet in `samples`.
    fn follow_steps(&mut self, scenario: &Scenario, samples: &mut Vec<Sample>) {
        let (world, (measure, _, live_metrics)) = self.sim.look();
        live_metrics.update_thresholds(scenario, measure);
        let first = samples.len();
        let bad = measure.bad_requests(world, &live_metrics.workloads, first);
        samples.extend((first..).zip(bad).map(|(index, bad)| self.sample(index, bad)));
    }

    fn sample(&self, index: usize, (failed, late): (u64, u64)) -> Sample {
        let (measure, ..) = self.sim.observer();
        let step = &measure.run.steps[index];
        let rate = |count: u64| count as f64 / step.length.as_secs_f64();
        let running =
            measure.services.iter().filter_map(|service| service.gauges[Gauge::Running as usize].steps.get(index));
        Sample {
            time: step.end.as_secs_f64(),
            offered: rate(step.begun),
            failed: rate(failed),
            late: rate(late),
            p99: step.quantiles.map(|[.., p99]| SimDuration::from_nanos(p99).as_millis_f64()),
            running: running.map(|(_, mean)| mean).sum::<f64>().round(),
        }
    }
}

fn first_seed(scenario: &Scenario) -> Seed {
    Seed::new(scenario.seed).replication(0)
}
