//! A simulation that can be forked, and whose clock can jump over a steady part of a fault.

mod plateau;
mod recovery;
mod totals;

use std::cell::Cell;
use std::sync::atomic::AtomicBool;

use gameday_engine::assemble::assemble;
use gameday_engine::downtime_meter::{self, DowntimeMeter, MeteredSim};
use gameday_engine::monitor::Monitor;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::chaos::{Aim, Candidate, FaultId, InjectionId};
use models::cluster::SystemStatus;
use models::requests::workload::{CalendarClock, Source};
use models::world::World;
use sim_core::sim::Sim;
use sim_core::{Draw, Rng, Seed, SimDuration, Time};

pub use self::recovery::Defect;
pub(crate) use self::recovery::Normal;
pub(crate) use self::totals::Totals;
use crate::calendar::Entry;
use crate::drift::Trial;
use crate::failure_process::FailureProcess;
use crate::minutes;
use crate::system::System;

/// The world knows the end of a fault up to this length, so that TCP can retransmit across it. It is never shortened.
const SHORT_FAULT: SimDuration = minutes(3);
/// A fork costs about as much as this many events, and this many more for each pod.
const FORK_WORK: u64 = 500;
const FORK_WORK_PER_POD: u64 = 20;

/// Why a simulation ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Halt {
    /// The caller asked for that.
    Stopped,
    /// It exceeded the simulator's size limit.
    Overloaded,
}

/// What the simulations of one batch share.
pub(crate) struct Context<'a> {
    pub(crate) system: &'a System<'a>,
    pub(crate) stop: &'a AtomicBool,
    /// The events that they have executed.
    pub(crate) work: Cell<u64>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(system: &'a System<'a>, stop: &'a AtomicBool) -> Context<'a> {
        Context { system, stop, work: Cell::new(0) }
    }
}

#[derive(Clone)]
pub(crate) struct Timeline<'a> {
    pub(crate) context: &'a Context<'a>,
    pub(crate) sim: MeteredSim,
    /// What the system looks like without faults.
    pub(crate) normal: Normal,
    /// Whether frequent faults follow their schedules.
    pub(crate) is_restless: bool,
    /// When the traffic started, and how it last entered the calendar.
    pub(crate) traffic_since: Time,
    entry: Entry,
    /// Whether the system was still recovering when its episode ran out of events.
    pub(crate) is_cut_short: bool,
    /// The most requests for which one simulated request has stood.
    pub(crate) stretch: f64,
    /// No time is skipped while all faults of one of these combinations are active.
    pub(crate) drifting: Vec<Vec<FaultId>>,
    pub(crate) trial: Option<Trial>,
    pub(crate) skipped: SimDuration,
    /// The downtime of each indicator in the skipped time.
    skipped_downtime: Vec<f64>,
    /// When each active injection is repaired.
    repairs: Vec<(Time, InjectionId)>,
    /// No time is skipped before this.
    change_due: Time,
}

/// The counters at one instant of the simulation's own clock.
#[derive(Clone, Default)]
pub(crate) struct Reading {
    pub(crate) at: Time,
    pub(crate) meter: DowntimeMeter,
}

impl Reading {
    /// The bad requests of all indicators.
    pub(crate) fn bad(&self) -> u64 {
        self.meter.misses.iter().map(|(_, misses)| misses.bad).sum()
    }
}

impl<'a> Timeline<'a> {
    /// Starts a world without traffic or faults.
    pub(crate) fn new(context: &'a Context<'a>, seed: Seed) -> Timeline<'a> {
        let system = context.system;
        let mut world = assemble(&system.recurring, system.question.inputs, seed);
        world.direct_faults(system.processes.iter().map(|process| process.id).collect());
        world.allow_sleep(true);
        world.pause_traffic();
        Timeline::of_world(context, world)
    }

    /// Starts an ordinary run of a `scenario` that has the same workloads and components.
    pub(crate) fn of_run(context: &'a Context<'a>, scenario: &Scenario) -> Timeline<'a> {
        let seed = Seed::new(scenario.seed).replication(0);
        let mut timeline = Timeline::of_world(context, assemble(scenario, context.system.question.inputs, seed));
        timeline.start_monitoring(&Layout::of(scenario), seed);
        timeline
    }

    fn of_world(context: &'a Context<'a>, world: World) -> Timeline<'a> {
        let system = context.system;
        let meter = DowntimeMeter::new(&system.indicators);
        let mut sim = Sim::new(world, (meter, None, ()));
        sim.prime(World::start);
        Timeline {
            context,
            normal: Normal::without_traffic(sim.world().status(Time::ZERO)),
            sim,
            is_restless: false,
            traffic_since: Time::ZERO,
            entry: Entry::default(),
            is_cut_short: false,
            stretch: 1.0,
            drifting: Vec::new(),
            trial: None,
            skipped: SimDuration::ZERO,
            skipped_downtime: vec![0.0; system.indicators.len()],
            repairs: Vec::new(),
            change_due: Time::ZERO,
        }
    }

    /// Starts the monitoring, if anything waits for an alert.
    pub(crate) fn start_monitoring(&mut self, layout: &Layout<'_>, seed: Seed) {
        let system = self.context.system;
        let settings = system.recurring.monitoring.as_ref().filter(|_| system.awaits_alerts);
        if let (Some(settings), Some(watch)) = (settings, &system.question.inputs.watch) {
            let (_, (_, monitor, _)) = self.sim.look();
            *monitor = Some(Box::new(Monitor::new(layout, watch.clone(), settings, seed, Time::ZERO)));
        }
    }

    /// Starts the traffic now.
    pub(crate) fn start_traffic(&mut self, entry: Entry, seed: Seed) {
        self.traffic_since = self.sim.now();
        let sources = self.sources(entry, seed);
        self.sim.prime(|world, cx| world.start_traffic(cx, sources));
    }

    /// Moves the running traffic to another point of the calendar now.
    pub(crate) fn enter(&mut self, entry: Entry, seed: Seed) {
        let sources = self.sources(entry, seed);
        self.sim.prime(|world, cx| world.replace_arrivals(cx, sources));
    }

    fn sources(&mut self, entry: Entry, seed: Seed) -> Vec<Option<Source>> {
        let system = self.context.system;
        self.entry = Entry { at: self.sim.now(), ..entry };
        let clock = CalendarClock { at: self.entry.at, point: entry.point, cycle: system.recurring.duration };
        self.sim.prime(|world, _| world.set_calendar(clock));
        system.calendar.sources(&system.recurring, system.question.inputs, self.entry, seed)
    }

    /// Moves to a `point` of the calendar, and gives the system the time to follow.
    pub(crate) fn jump_to(&mut self, point: SimDuration, rng: &mut Rng) -> Result<(), Halt> {
        let system = self.context.system;
        let point = system.calendar.before(point, system.lead());
        let entry = Entry { point, ramp: system.settling.scaling / 2, from: Some(self.point()), ..Entry::default() };
        self.enter(entry, Seed::new(rng.next_u64()));
        self.simulate(system.lead())
    }

    pub(crate) fn fork(&self) -> Timeline<'a> {
        let pods: u32 = self.normal.status.sizes.iter().sum();
        self.context.work.update(|work| work + FORK_WORK + FORK_WORK_PER_POD * u64::from(pods));
        self.clone()
    }

    /// The time, including what has been skipped.
    pub(crate) fn now(&self) -> Time {
        self.sim.now() + self.skipped
    }

    /// The current point of the load cycle.
    pub(crate) fn point(&self) -> SimDuration {
        self.entry.point + self.sim.now().since(self.entry.at)
    }

    pub(crate) fn status(&self) -> SystemStatus {
        self.sim.world().status(self.sim.now())
    }

    pub(crate) fn reading(&self) -> Reading {
        Reading { at: self.sim.now(), meter: self.sim.observer().0.clone() }
    }

    /// The simulated time since the cluster or a fault last changed.
    pub(crate) fn unchanged_for(&self) -> SimDuration {
        self.sim.now().since(self.sim.observer().0.changed_at)
    }

    /// Simulates all of the next `span`.
    pub(crate) fn simulate(&mut self, span: SimDuration) -> Result<(), Halt> {
        let events = self.sim.events();
        let end = self.sim.now() + span;
        let (is_complete, steps) =
            sim_core::work::measure(|| downtime_meter::run(&mut self.sim, end, self.context.stop));
        self.context.work.update(|work| work + steps + self.sim.events() - events);

        match is_complete {
            true => Ok(()),
            false if self.sim.is_halted() => Err(Halt::Overloaded),
            false => Err(Halt::Stopped),
        }
    }

    pub(crate) fn candidates(&mut self, process: &FailureProcess) -> Vec<Candidate> {
        self.sim.prime(|world, cx| world.candidates(cx, process.id))
    }

    pub(crate) fn strike(&mut self, process: &FailureProcess, aim: Aim, lasts: Option<SimDuration>) {
        let is_timed = self.context.system.timed_crashes.contains(&process.id);
        let short = lasts.filter(|duration| is_timed || *duration <= SHORT_FAULT);
        let injection = self.sim.prime(|world, cx| world.strike(cx, process.id, aim, short));

        self.change_due = self.change_due.max(self.now() + short.unwrap_or_default());
        if let Some(duration) = lasts {
            self.repairs.push((self.now() + duration, injection));
        }
    }

    pub(crate) fn has_faults(&self) -> bool {
        self.sim.world().active_faults().next().is_some()
    }

    /// When the first active injection is repaired.
    pub(crate) fn first_repair(&self) -> Time {
        self.repairs.iter().map(|(time, _)| *time).min().unwrap_or(self.now())
    }

    /// When the last active injection is repaired.
    pub(crate) fn last_repair(&self) -> Time {
        self.repairs.iter().map(|(time, _)| *time).fold(self.now(), Time::max)
    }

    /// Moves on to `end`, and repairs the injections that are due.
    pub(crate) fn advance_to(&mut self, end: Time) -> Result<(), Halt> {
        while let Some(repair) = self.repairs.iter().copied().filter(|(time, _)| *time <= end).min() {
            self.wait_until(repair.0)?;
            self.sim.prime(|world, cx| world.end_injection(cx, repair.1));
            self.repairs.retain(|other| *other != repair);
        }
        self.wait_until(end)
    }

    /// Whether a request that began before `time`, on the simulation's own clock, still has no response.
    fn has_request_from(&self, time: Time) -> bool {
        self.sim.world().open_requests().any(|(.., began)| began < time)
    }
}
