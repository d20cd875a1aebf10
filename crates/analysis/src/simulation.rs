//! Simulates one replication, with the fault-free control run that its alerts need.

mod single_runs;

use std::sync::atomic::{AtomicBool, Ordering};

use gameday_engine::alerting::{self, Alerting, Control};
use gameday_engine::assemble::assemble;
use gameday_engine::event_loop::{EventLoop, MonitoredSim, measured_from};
use gameday_engine::measure::Measure;
use gameday_engine::monitor::Monitor;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::service::ServiceId;
use models::world::World;
use sim_core::sim::Sim;
use sim_core::{Seed, SimDuration, Time, work};

pub use self::single_runs::{observe, replay, replay_with_sides, requests_in_system};
pub(crate) use self::single_runs::{replicate, replicate_until_calm};
use crate::calm::CalmWatch;
use crate::metrics::Replication;
use crate::metrics::pod_states::PodHistory;

/// A run that pauses to sample its pods reports its progress after this many events or samples, whichever comes first.
const EVENTS_PER_REPORT: u64 = 50_000;
const SAMPLES_PER_REPORT: u32 = 32;

/// The fixed charges of a replication, in steps of [work]. They are fitted to the CPU time of the built-in scenarios.
const WORK_PER_REPLICATION: u64 = 2_000;
/// For each workload, service and component, and again for each of its samples.
const WORK_PER_SUBJECT: u64 = 1_500;
const WORK_PER_SAMPLE: u64 = 8;
const WORK_PER_REPLICA: u64 = 50;

/// The monitoring of a replication, if its scenario has any.
pub fn monitor(layout: &Layout<'_>, inputs: &Inputs, seed: Seed) -> Option<Box<Monitor>> {
    let setup = Setup { scenario: layout.scenario, inputs, seed, prepare: &|_| {}, stop: &AtomicBool::new(false) };
    monitor_with(layout, inputs, seed, setup.prior_control().as_ref())
}

/// Creates a replication's monitor. Alerts that were false alarms in the fault-free `control` run do not trigger
/// operator actions.
fn monitor_with(layout: &Layout<'_>, inputs: &Inputs, seed: Seed, control: Option<&Control>) -> Option<Box<Monitor>> {
    let (settings, mut watch) = layout.scenario.monitoring.as_ref().zip(inputs.watch.clone())?;
    let prompts = alerting::prompts(layout.scenario);
    let false_alarms = control.iter().flat_map(|control| &control.false_alarms);
    watch.disregard(false_alarms.filter(|alert| prompts.contains(&&*alert.labels["alertname"])).cloned().collect());
    Some(Box::new(Monitor::new(layout, watch, settings, seed, measured_from(layout.scenario))))
}

/// A replication that has ended, possibly early.
pub struct Finished {
    pub replication: Replication,
    pub(crate) pods: Option<PodHistory>,
    pub(crate) is_complete: bool,
    pub(crate) overload: Option<String>,
    pub(crate) digest: u64,
    pub(crate) events: u64,
    pub(crate) requests: u64,
}

/// The inputs of a replication.
#[derive(Clone, Copy)]
pub(crate) struct Setup<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) inputs: &'a Inputs,
    pub(crate) seed: Seed,
    pub(crate) prepare: &'a dyn Fn(&mut World),
    pub(crate) stop: &'a AtomicBool,
}

impl Setup<'_> {
    pub(crate) fn replicate<O: EventLoop>(self, observer: O, advanced: &dyn Fn(f64, u64)) -> Finished {
        simulate(self, (Time::ZERO + self.scenario.duration, None), (self.prior_control(), None), observer, advanced)
    }

    /// Runs the fault-free [control](alerting) replication in advance if an operator action waits for an alert.
    pub(crate) fn prior_control(self) -> Option<Control> {
        let is_needed = !alerting::prompts(self.scenario).is_empty();
        is_needed.then(|| self.control(Time::ZERO + self.scenario.duration)).flatten()
    }

    /// If an alert fired, runs the replication again without faults, to find the alerts that would have fired anyway.
    pub(crate) fn controlled(self, mut finished: Finished) -> Finished {
        if let Some(alerts) =
            finished.replication.alerts.as_mut().filter(|alerts| finished.is_complete && alerts.control.is_none())
            && let Some(end) = alerts.control_end()
        {
            alerts.control = self.control(end);
            // Mark the replication as incomplete if its fault-free control run was interrupted, because later alerts
            // are then unverified.
            finished.is_complete = alerts.control.is_none() || !self.stop.load(Ordering::Relaxed);
        }

        // A control run has at most the work of the replication.
        if finished.replication.alerts.as_ref().is_some_and(|alerts| alerts.control.is_some()) {
            finished.replication.work *= 2;
        }
        finished
    }

    /// Runs the replication without its faults until `end`, as a control. Returns `None` if the scenario has no faults
    /// to remove.
    fn control(self, end: Time) -> Option<Control> {
        let scenario = &alerting::undisturbed(self.scenario)?;
        let end = end.max(measured_from(scenario) + scenario.step()).min(Time::ZERO + scenario.duration);
        let replication = simulate(Setup { scenario, ..self }, (end, None), (None, None), (), &|_, _| {}).replication;
        let incidents = crate::incidents::detect_incidents(&Layout::of(scenario), &replication).to_vec();
        Some(replication.alerts?.into_control(incidents))
    }
}

/// Simulates until `end`, or until the `watch` finds the system calm. With `pods`, the run pauses to sample their
/// states, which does not change its events.
pub(crate) fn simulate<O: EventLoop>(
    setup: Setup<'_>,
    ends: (Time, Option<CalmWatch>),
    extras: (Option<Control>, Option<PodHistory>),
    observer: O,
    advanced: &dyn Fn(f64, u64),
) -> Finished {
    let (mut finished, steps) = work::measure(|| run_events(setup, ends, extras, observer, advanced));
    finished.replication.work = finished.events + steps + overhead(&finished.replication);
    finished
}

/// The work of building a replication's world, and of sampling and summarising its metrics.
fn overhead(Replication { measure, replicas, .. }: &Replication) -> u64 {
    let subjects = 1 + measure.workloads.len() + measure.services.len() + measure.components.len();
    let samples = measure.run.steps.len() as u64;
    let replicas = replicas.iter().map(Vec::len).sum::<usize>() as u64;

    WORK_PER_REPLICATION
        + subjects as u64 * (WORK_PER_SUBJECT + samples * WORK_PER_SAMPLE)
        + replicas * WORK_PER_REPLICA
}

fn run_events<O: EventLoop>(
    Setup { scenario, inputs, seed, prepare, stop }: Setup<'_>,
    (end, watch): (Time, Option<CalmWatch>),
    (control, mut pods): (Option<Control>, Option<PodHistory>),
    observer: O,
    advanced: &dyn Fn(f64, u64),
) -> Finished {
    let mut world = assemble(scenario, inputs, seed);
    prepare(&mut world);
    let layout = Layout::of(scenario);
    let measured_from = measured_from(scenario);
    let mut sim =
        Sim::new(world, (Measure::new(&layout), monitor_with(&layout, inputs, seed, control.as_ref()), observer));
    sim.prime(|world, cx| world.start_unless(cx, &|| stop.load(Ordering::Relaxed)));
    let report = |sim: &MonitoredSim<O>| advanced(sim.now().as_secs_f64() / end.as_secs_f64(), sim.events());
    let is_warm = measured_from <= end && O::run(&mut sim, measured_from, stop, &report);
    let hours_before = sim.world().on_demand_hours(sim.now());
    let warm = is_warm.then(|| work_done(sim.world(), scenario, measured_from));
    if let Some(pods) = pods.as_mut().filter(|_| is_warm) {
        let interval = PodHistory::interval(&layout);
        let (mut reported, mut samples) = (sim.events(), 0);
        let mut time = measured_from;
        let mut due = measured_from;
        let mut known_disruptions = 0;
        while time <= end && O::run(&mut sim, time, stop, &report) {
            let disruptions = sim.world().replica_stops() + sim.observer().0.chaos.injection_count;
            if time == due {
                pods.sample(&layout, sim.world(), time);
                due = due + interval;
                samples += 1;
            } else if disruptions > known_disruptions {
                pods.keep_if_worse(&layout, sim.world(), time);
            }
            known_disruptions = disruptions;
            time = due.min(time + PodHistory::poll_interval(&layout));
            if sim.events() >= reported + EVENTS_PER_REPORT || samples == SAMPLES_PER_REPORT {
                (reported, samples) = (sim.events(), 0);
                report(&sim);
            }
        }
    }
    let mut until = end;
    if let Some(mut watch) = watch.filter(|_| is_warm) {
        let mut time = measured_from;
        while time < until && O::run(&mut sim, time, stop, &report) {
            if watch.is_calm(sim.world(), &sim.observer().0, time) {
                until = time;
            }
            time = time + scenario.step();
        }
    }
    let is_complete = O::run(&mut sim, until, stop, &report);
    report(&sim);
    let overload = sim.is_halted().then(|| overload(scenario, &sim));
    let end = sim.now();
    let digest = sim.digest();
    let events = sim.events();
    let (mut world, (mut measure, monitor, _)) = sim.into_parts();
    measure.finish(&world, end);
    let replicas = match warm {
        Some(before) => work_since(&before, work_done(&world, scenario, end), end.since(measured_from)),
        None => Vec::new(),
    };
    let node_hours = world.node_hours(end);
    let on_demand_hours = world.on_demand_hours(end);
    let unplaced = world.unplaced();
    let requests = world.requests();
    let (seen, telemetry) = monitor.map(|monitor| monitor.finish(end)).unzip();
    // Discard the monitoring results if there are no alerting rules, so that no incident is reported as missed by
    // alerts.
    let seen = seen.filter(|seen| !seen.names.is_empty()).zip(scenario.monitoring.as_ref());
    let alerts = seen.map(|(seen, settings)| Alerting::new(seen, control, scenario, settings, end));
    let replication = Replication {
        measure,
        end,
        replicas,
        node_hours,
        on_demand_hours,
        warm: (measured_from, hours_before),
        unplaced,
        alerts,
        telemetry: telemetry.unwrap_or_default(),
        work: 0,
        incidents: Default::default(),
    };
    Finished { replication, pods, is_complete, overload, digest, events, requests }
}

/// The error message for a world that halted because it exceeded the simulator's size limit.
pub fn overload<O>(scenario: &Scenario, sim: &MonitoredSim<O>) -> String {
    let world = sim.world();
    let backlog = world.most_crowded().and_then(|(service, backlog)| {
        let (name, _) = scenario.services.get_index(usize::from(service.0))?;
        Some(format!(
            "; the largest backlog is at {name:?} ({backlog}), so check its callers, its queue limit and retries without \
             backoff"
        ))
    });
    format!(
        "the simulation exceeded its size limit after {} of {}: {} calls in flight, {} events pending{}",
        SimDuration::from_millis(sim.now().as_nanos().div_ceil(1_000_000)),
        scenario.duration,
        world.calls_in_flight(),
        sim.pending(),
        backlog.unwrap_or_default()
    )
}

/// For each replica of each service, the attempts started and the core-nanoseconds used up to `now`.
fn work_done(world: &World, scenario: &Scenario, now: Time) -> Vec<Vec<(u64, u64)>> {
    let elapsed = now.since(Time::ZERO).as_nanos() as f64;
    let done = |(taken, working): (u64, f64)| (taken, (working * elapsed).round() as u64);
    let services = 0..scenario.services.len();
    services.map(|index| world.replicas_of(ServiceId(index as u16), now).map(done).collect()).collect()
}

/// For each replica, the attempts started since `before` and the mean number of busy cores.
fn work_since(before: &[Vec<(u64, u64)>], now: Vec<Vec<(u64, u64)>>, elapsed: SimDuration) -> Vec<Vec<(u64, f64)>> {
    let since = |(&(taken_before, worked_before), (taken, worked)): (&(u64, u64), (u64, u64))| {
        (taken.saturating_sub(taken_before), worked.saturating_sub(worked_before) as f64 / elapsed.as_nanos() as f64)
    };
    before.iter().zip(now).map(|(before, now)| before.iter().zip(now).map(since).collect()).collect()
}
