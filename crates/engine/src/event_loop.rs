//! Runs a simulation until its end or until a stop request.

use std::sync::atomic::{AtomicBool, Ordering};

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use models::world::World;
use sim_core::sim::{Observer, Sim};
use sim_core::{Seed, Time};

use crate::assemble::assemble;
use crate::live_metrics::LiveMetrics;
use crate::measure::Measure;
use crate::monitor::{Monitor, run_watched};

/// The amount of work between checks of the stop flag, counted in events plus emitted `Fact`s. This much work takes at
/// most a millisecond.
const WORK_PER_POLL: usize = 4_096;

/// The number of checks of the stop flag between progress reports.
const POLLS_PER_REPORT: u64 = 32;

/// A running replication with its observers: the measurements, the optional monitoring, and a custom observer.
pub type MonitoredSim<O, M = Measure> = Sim<World, (M, Option<Box<Monitor>>, O)>;

/// An observer that can be added to a monitored simulation. The trait provides the event loop for that observer.
///
/// It is a trait so that each event loop is compiled in this crate, which is optimised. A generic function would be
/// compiled in the calling crate, which is not.
pub trait EventLoop: Observer<World> + Sized {
    /// Runs until `end`, and calls `report` periodically. Returns false if `stop` or a size limit ended the run early.
    fn run(sim: &mut MonitoredSim<Self>, end: Time, stop: &AtomicBool, report: &dyn Fn(&MonitoredSim<Self>)) -> bool;
}

impl EventLoop for () {
    fn run(sim: &mut MonitoredSim<Self>, end: Time, stop: &AtomicBool, report: &dyn Fn(&MonitoredSim<Self>)) -> bool {
        run_watched(sim, end, stop, report)
    }
}

impl EventLoop for LiveMetrics {
    fn run(sim: &mut MonitoredSim<Self>, end: Time, stop: &AtomicBool, report: &dyn Fn(&MonitoredSim<Self>)) -> bool {
        run_watched(sim, end, stop, report)
    }
}

impl EventLoop for &mut (dyn Observer<World> + '_) {
    fn run(sim: &mut MonitoredSim<Self>, end: Time, stop: &AtomicBool, report: &dyn Fn(&MonitoredSim<Self>)) -> bool {
        run_watched(sim, end, stop, report)
    }
}

/// The time from which all metrics are measured: the first sample at or after the end of the warm-up.
pub fn measured_from(scenario: &Scenario) -> Time {
    Time::from_nanos(scenario.warm_up.as_nanos().next_multiple_of(scenario.step().as_nanos()))
}

/// Runs the first replication with `observer` as its only observer. Returns whether the run completed.
pub fn observe(scenario: &Scenario, inputs: &Inputs, observer: &mut dyn Observer<World>, stop: &AtomicBool) -> bool {
    let mut sim = Sim::new(assemble(scenario, inputs, Seed::new(scenario.seed).replication(0)), observer);
    sim.prime(World::start);
    run_until(&mut sim, Time::ZERO + scenario.duration, stop, &mut 0, &|_| {})
}

/// Runs until `end`, calling `report` periodically. Returns false if `stop` was set or the world halted first.
///
/// `polls` counts the checks of `stop` in the whole run, so that a run that pauses for every scrape reports too.
pub(crate) fn run_until<O: Observer<World>>(
    sim: &mut Sim<World, O>,
    end: Time,
    stop: &AtomicBool,
    polls: &mut u64,
    report: &dyn Fn(&Sim<World, O>),
) -> bool {
    while !stop.load(Ordering::Relaxed) {
        let has_more = sim.run_some(end, WORK_PER_POLL);
        *polls += 1;
        if polls.is_multiple_of(POLLS_PER_REPORT) {
            report(sim);
        }
        if !has_more {
            return !sim.is_halted();
        }
    }
    false
}
