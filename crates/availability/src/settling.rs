//! Measures how long a system takes to settle: until its caches are full, its autoscalers have found their size, and
//! the windows of its alerts have a history.

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use models::chaos::Trigger;
use sim_core::{Seed, SimDuration};

use crate::calendar::Entry;
use crate::minutes;
use crate::system::System;
use crate::timeline::{Context, Halt, Timeline};

pub(crate) const WARM_UP_MIN: SimDuration = SimDuration::from_secs(20);
/// The most events that a baseline may spend on one kind of settling.
const EVENTS_MAX: f64 = 30e6;
/// Empty caches get their traffic gradually, over this time or this number of requests.
const RAMP_MAX: SimDuration = minutes(10);
const RAMP_REQUESTS: f64 = 300e3;
/// A cache has settled once it has this fraction of what it has after twice the time.
const FULL: f64 = 0.97;
/// An autoscaler has not settled before its default stabilisation window has passed. It may seem to rest for a long
/// time, so it is watched for an hour or for this many events.
const SCALING_MIN: SimDuration = minutes(6);
const SCALING_WATCH: SimDuration = minutes(60);
const SCALING_EVENTS: f64 = 3e6;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Settling {
    /// The time in which the caches fill at the mean load.
    pub(crate) filling: SimDuration,
    /// The time in which the autoscalers follow a change of the load.
    pub(crate) scaling: SimDuration,
    /// The time for which the alerts that start or end something look back.
    pub(crate) history: SimDuration,
    /// The events of one second at the mean load.
    pub(crate) event_rate: f64,
    /// What would take too many events to settle.
    pub(crate) unsettled: Option<Unsettled>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Unsettled {
    /// The cache with this index was still filling after this time.
    Cache(usize, SimDuration),
    /// An alert looks back for this time.
    Alert(SimDuration),
}

pub(crate) fn measure(context: &Context<'_>) -> Result<Settling, Halt> {
    let system = context.system;
    let scenario = &system.recurring;
    let has_cache = scenario.components.values().any(|component| component.properties().cache.is_some());
    let mut ramp = SimDuration::ZERO;
    if has_cache || system.is_autoscaled {
        ramp = system.time_for(RAMP_REQUESTS).min(RAMP_MAX);
    }

    let seed = Seed::new(scenario.seed).replication(0);
    let mut timeline = Timeline::new(context, seed);
    let held_at = |multiple| system.calendar.stretches[system.calendar.stretch_near(multiple)].start;
    timeline.start_traffic(Entry { point: held_at(1.0), ramp, holds: true, ..Entry::default() }, seed);

    let mut settling = Settling::default();
    fill_caches(&mut timeline, ramp, &mut settling)?;
    let events = timeline.sim.events();
    timeline.simulate(WARM_UP_MIN)?;
    settling.event_rate = (timeline.sim.events() - events + 1) as f64 / WARM_UP_MIN.as_secs_f64();

    // No stretch need have the mean load.
    let load = system.calendar.relative_load(held_at(1.0));
    settling.filling = settling.filling.scale(load);
    settling.event_rate /= load;

    if system.is_autoscaled {
        let watch = SimDuration::from_secs_f64(SCALING_EVENTS / settling.event_rate).min(SCALING_WATCH);
        settling.scaling = scaling_time(&mut timeline, watch)?;
        if system.calendar.length > SimDuration::ZERO {
            timeline.enter(Entry { point: held_at(0.5), holds: true, ..Entry::default() }, seed);
            settling.scaling = settling.scaling.max(scaling_time(&mut timeline, watch)?);
        }
    }

    let history = alert_history(scenario, system.question.inputs);
    if settling.event_rate * history.as_secs_f64() <= EVENTS_MAX {
        settling.history = history;
    } else {
        settling.unsettled = Some(Unsettled::Alert(history));
    }
    Ok(settling)
}

/// Simulates the `ramp`, and goes on until no cache has grown in the second half of the time.
fn fill_caches(timeline: &mut Timeline<'_>, ramp: SimDuration, settling: &mut Settling) -> Result<(), Halt> {
    let components = &timeline.context.system.recurring.components;
    let caches: Vec<_> = components.values().map(|component| component.properties().cache).collect();
    // Expired entries keep their place, so a cache can grow after its hit ratio has settled.
    let lifetime =
        |index: usize| caches[index].map_or(SimDuration::ZERO, |cache| cache.ttl.unwrap_or(SimDuration::MAX));

    // Each sample has the time at full load that would have brought as many requests.
    let mut samples = vec![(SimDuration::ZERO, timeline.sim.world().cached())];
    let mut elapsed = SimDuration::ZERO;
    loop {
        let step = (elapsed / 5).max(WARM_UP_MIN / 4);
        timeline.simulate(step)?;
        elapsed += step;
        let share = (elapsed.as_secs_f64() / ramp.as_secs_f64()).min(1.0);
        let loaded = elapsed.saturating_sub(ramp) + ramp.scale(share * share / 2.0);
        let cached = timeline.sim.world().cached();
        samples.push((loaded, cached.clone()));

        let filling = |index: usize| {
            let is_full =
                |(_, earlier): &&(SimDuration, Vec<u64>)| earlier[index] as f64 >= FULL * cached[index] as f64;
            samples.iter().find(is_full).map_or(loaded, |(time, _)| *time).min(lifetime(index))
        };
        let is_growing = |index: &usize| filling(*index) > loaded / 2 && loaded < lifetime(*index);
        match (0..caches.len()).find(is_growing) {
            None if elapsed >= ramp => {
                settling.filling = (0..caches.len()).map(filling).max().unwrap_or_default();
                return Ok(());
            }
            Some(index) if timeline.sim.events() as f64 > EVENTS_MAX && elapsed >= ramp => {
                // The answer will be inconclusive, so the baselines need not wait as long.
                settling.filling = ramp;
                settling.unsettled = Some(Unsettled::Cache(index, elapsed));
                return Ok(());
            }
            _ => {}
        }
    }
}

/// The time after which the pods and nodes first have a number that they keep coming back to.
fn scaling_time(timeline: &mut Timeline<'_>, watch: SimDuration) -> Result<SimDuration, Halt> {
    if watch <= SCALING_MIN {
        return Ok(SCALING_MIN);
    }

    let mut sizes = Vec::new();
    for _ in 0..watch.as_nanos() / minutes(1).as_nanos() {
        timeline.simulate(minutes(1))?;
        let status = timeline.status();
        sizes.push((status.sizes.iter().sum::<u32>(), status.nodes));
    }

    let (earlier, last) = sizes.split_at(sizes.len() * 3 / 4);
    let first = earlier.iter().position(|size| last.contains(size)).unwrap_or(sizes.len());
    Ok(minutes(first as u64 + 1).max(SCALING_MIN))
}

fn alert_history(scenario: &Scenario, inputs: &Inputs) -> SimDuration {
    let is_awaited = |name: &String| {
        let mut triggers = scenario.injections().flat_map(|spec| [spec.when.trigger(), spec.until]);
        triggers.any(|trigger| matches!(trigger, Some(Trigger::Alert(alert)) if alert == name))
    };
    let statuses = inputs.watch.iter().flat_map(|watch| watch.statuses());
    statuses.filter(|status| is_awaited(&status.name)).map(|status| status.history.lookback).max().unwrap_or_default()
}

impl System<'_> {
    pub(crate) fn set_settling(&mut self, settling: Settling) {
        let Settling { filling, scaling, history, .. } = settling;
        self.settling = settling;
        self.ramp = self.ramp.max(filling);
        if self.calendar.length > SimDuration::ZERO {
            self.ramp = self.ramp.max(scaling);
        }
        self.warm_up = self.warm_up.max(self.ramp).max(scaling).max(history);
    }

    /// The time in which the system follows a jump to another point of the calendar.
    pub(crate) fn lead(&self) -> SimDuration {
        (self.settling.scaling * 3 / 2).max(self.visit_time).max(WARM_UP_MIN)
    }
}
