//! Skips the rest of a long fault once the system has settled under it.
//!
//! For example, a node is down for four hours, and its pods have been replaced after seven minutes. The next minutes
//! then stand for the remaining hours. A copy of the world without traffic shows whether a timer has yet to act.

use models::chaos::Hits;
use models::cluster::SystemStatus;
use sim_core::{SimDuration, Time};

use super::{Halt, Reading, Timeline};
use crate::drift::{self, Drift, Trial};
use crate::minutes;

const STEP_MIN: SimDuration = SimDuration::from_secs(30);
/// The longest sample that stands for skipped time. It covers two of the longest crash loop backoffs.
const SAMPLE_MAX: SimDuration = minutes(10);
/// A shorter sample stands for at most this multiple of its length, or for more if the faults have done no harm.
const STRETCH: u64 = 50;
const MASKED_STRETCH: u64 = 300;
/// A system that has changed without pause for this long, as in a crash loop, is steady in its way.
const CHURN_TIME: SimDuration = minutes(60);
const LOOK_AHEAD_MAX: SimDuration = minutes(24 * 60);
/// Fewer events are cheaper to simulate than to skip.
const SKIPPED_EVENTS_MIN: f64 = 5_000.0;
/// A trial goes on for at most this many events, or for fewer if spare capacity hides the faults.
const TRIAL_EVENTS: f64 = 10e6;
const MASKED_TRIAL_EVENTS: f64 = 300e3;
/// It compares at most this many windows of time, and at least this many.
const WINDOWS_MAX: u64 = 100;
const WINDOWS_MIN: u64 = 4;
/// An episode without skipped time may take this many events.
const WHOLE_EPISODE_EVENTS: f64 = 30e6;
/// The queues are inspected this often in each step.
const POLLS: u64 = 10;
/// A load that changes by less than this factor is constant.
const LOAD_TOLERANCE: f64 = 1.03;

impl Timeline<'_> {
    /// Lets the time pass until `end`, before which no injection is due or repaired.
    pub(super) fn wait_until(&mut self, end: Time) -> Result<(), Halt> {
        let system = self.context.system;
        let mut churns_since = self.now();

        while self.now() < end {
            let before = self.reading();
            let backlog = self.status().backlog;
            let events = self.sim.events();
            let step = (self.unchanged_for() / 3).max(self.now().since(churns_since) / 8).max(STEP_MIN);
            if end.since(self.now()) <= step * 2 {
                return self.simulate(end.since(self.now()));
            }
            let keeps_up = self.keeps_up_for(step)?;

            let is_masked = self.is_masked(&before);
            let settling = if is_masked { minutes(1) } else { system.expiry };
            let settling = settling.max(system.settling.scaling).max(system.exhaustion.unwrap_or_default());
            let is_still = !self.is_restless && self.unchanged_for() >= settling;
            if is_still {
                churns_since = self.now();
            }
            let churn_time = if self.is_restless { settling } else { settling.max(CHURN_TIME) };
            if !keeps_up || !is_still && self.now().since(churns_since) < churn_time {
                continue;
            }

            let next = self.next_triggered().map_or(end, |time| time.min(end));
            let remaining = next.since(self.now());
            let sample = self.sample_for(remaining, is_still, is_masked);
            let rate = (self.sim.events() - events) as f64 / step.as_secs_f64();
            if remaining > sample * 2
                && rate * remaining.as_secs_f64() > SKIPPED_EVENTS_MIN
                && !self.is_drifting()
                && self.is_level(before.at, backlog)
                && (!is_still || self.stays_still(next)?)
            {
                if let Some(Trial::Due(longest)) = self.trial {
                    let may_go_on = self.follows_load(sample) && self.next_triggered().is_none();
                    let span = if may_go_on { remaining.max(longest) * 2 } else { remaining };
                    let reach =
                        SimDuration::from_secs_f64(if is_masked { MASKED_TRIAL_EVENTS } else { TRIAL_EVENTS } / rate);
                    let is_affordable = rate * longest.as_secs_f64() <= WHOLE_EPISODE_EVENTS;
                    self.trial = Some(Trial::Done(match self.harm_grows(span.min(reach), sample)? {
                        false if is_masked || reach >= longest => Drift::Steady,
                        false => Drift::Unfinished,
                        true if is_affordable => Drift::Grows,
                        true => Drift::GrowsBeyondReach,
                    }));
                }
                self.skip_to(next, sample)?;
            }
        }
        Ok(())
    }

    /// When a triggered fault or action next starts or ends.
    pub(super) fn next_triggered(&self) -> Option<Time> {
        Some(self.sim.world().next_triggered(self.sim.now())? + self.skipped)
    }

    /// Simulates a step. Returns whether the queues were mostly as short as usual, which even a slight overload prevents.
    fn keeps_up_for(&mut self, step: SimDuration) -> Result<bool, Halt> {
        let mut short = 0;
        for _ in 0..POLLS {
            self.simulate(step / POLLS)?;
            short += u64::from(self.sim.world().waiting_work() <= 2 * self.normal.waiting_work);
        }
        Ok(2 * short > POLLS)
    }

    /// Whether spare capacity hides the active faults.
    fn is_masked(&self, before: &Reading) -> bool {
        let processes = &self.context.system.processes;
        let status = self.status();
        let is_outage = |fault| processes.iter().any(|process| process.id == fault && process.is_outage);

        !self.is_restless
            && self.sim.world().active_faults().all(is_outage)
            && status.leaders >= self.normal.status.leaders
            && status.empty_sets <= self.normal.status.empty_sets
            && self.admits_backlog(status.backlog)
            && !self.normal.is_exceeded(before, &self.reading())
    }

    /// The length of a sample that can stand for the `remaining` time. It has whole cycles of the load if that will
    /// rise, or if it will fall while the faults do harm.
    fn sample_for(&self, remaining: SimDuration, is_still: bool, is_masked: bool) -> SimDuration {
        let system = self.context.system;
        let stretch = if is_masked { MASKED_STRETCH } else { STRETCH };
        let sample = if is_still { (remaining / stretch).clamp(system.quiet * 3, SAMPLE_MAX) } else { SAMPLE_MAX };

        let (lowest, highest) = system.calendar.range_ahead(self.point(), remaining);
        if highest < LOAD_TOLERANCE && (is_masked || lowest * LOAD_TOLERANCE > 1.0) {
            return sample;
        }
        SimDuration::from_nanos(sample.as_nanos().next_multiple_of(system.calendar.length.as_nanos()))
    }

    /// Whether nothing is known to be under way, and no work has piled up `since` the time of an earlier `backlog`.
    fn is_level(&self, since: Time, backlog: u64) -> bool {
        let status = self.status();
        let has_grown = status.backlog as f64 > backlog as f64 + 3.0 * (backlog as f64 + 1.0).sqrt();
        let crashes = &self.context.system.timed_crashes;

        self.now() >= self.change_due
            && !self.sim.world().active_faults().any(|fault| crashes.contains(&fault))
            && !(self.context.system.awaits_alerts || status.is_rolling || has_grown || self.has_request_from(since))
    }

    /// Whether the cluster would stay as it is until `end` and until the last repair. If not, notes when it changes.
    fn stays_still(&mut self, end: Time) -> Result<bool, Halt> {
        let before_triggered = self.next_triggered().map_or(Time::MAX, |time| Time::from_nanos(time.as_nanos() - 1));
        let end = end.max(self.last_repair()).min(self.now() + LOOK_AHEAD_MAX).min(before_triggered);
        let status = self.status();
        let processes = &self.context.system.processes;
        let hits_members = |fault| processes.iter().any(|process| process.id == fault && process.hits == Hits::Members);
        if status.unsettled_pods == 0 && self.sim.world().active_faults().all(hits_members) {
            // Raft has no slow timers, and its elections are as costly without traffic.
            return Ok(true);
        }

        let mut ahead = self.fork();
        ahead.sim.prime(|world, _| world.pause_traffic());

        while ahead.now() < end {
            let step = (ahead.now().since(self.now()) / 4).max(STEP_MIN).min(end.since(ahead.now()));
            ahead.simulate(step)?;
            if ahead.unchanged_for() <= step || (SystemStatus { backlog: status.backlog, ..ahead.status() }) != status {
                self.change_due = ahead.now() + minutes(1);
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_drifting(&self) -> bool {
        let world = self.sim.world();
        self.drifting
            .iter()
            .any(|faults| faults.iter().all(|fault| world.active_faults().any(|active| active == *fault)))
    }

    /// Whether every `sample` of this length meets the same load.
    fn follows_load(&self, sample: SimDuration) -> bool {
        sample.as_nanos().is_multiple_of(self.context.system.calendar.length.as_nanos().max(1))
    }

    /// Whether more and more requests would be bad if the faults went on for about this `span`.
    fn harm_grows(&self, span: SimDuration, sample: SimDuration) -> Result<bool, Halt> {
        let cycle = if self.follows_load(sample) { self.context.system.calendar.length.as_nanos() } else { 0 };
        let window = sample
            .min(span / drift::WINDOWS_ENOUGH as u64)
            .max(span / WINDOWS_MAX)
            .as_nanos()
            .next_multiple_of(cycle.max(1));
        let mut ahead = self.fork();
        let mut counts = vec![Vec::new(); self.context.system.indicators.len()];

        for _ in 0..(span.as_nanos() / window).max(WINDOWS_MIN) {
            let before = ahead.reading().meter.misses;
            ahead.simulate(SimDuration::from_nanos(window))?;
            for (index, (_, misses)) in ahead.reading().meter.misses.iter().enumerate() {
                counts[index].push((misses.bad - before[index].1.bad) as f64);
            }
        }

        // A request that hangs is counted only when it ends, and each call that hangs keeps a worker or a connection.
        let last_window = Time::from_nanos(ahead.sim.now().as_nanos().saturating_sub(window.max(sample.as_nanos())));
        let age_max = self.context.system.expiry;
        let has_hanging_call = ahead
            .sim
            .world()
            .open_calls()
            .any(|(.., began)| began > self.sim.now() && ahead.sim.now().since(began) > age_max);
        Ok(has_hanging_call || ahead.has_request_from(last_window) || counts.iter().any(|counts| drift::grows(counts)))
    }

    /// Simulates a fresh `sample`, and extends its downtime until `end`.
    fn skip_to(&mut self, end: Time, sample: SimDuration) -> Result<(), Halt> {
        let before = self.downtime();
        self.simulate(sample)?;

        // The sample may have triggered something.
        let skipped = self.next_triggered().map_or(end, |time| time.min(end)).since(self.now());
        let stretch = skipped.as_secs_f64() / sample.as_secs_f64();
        let sampled = self.downtime_beyond(&before);
        for (total, seconds) in self.skipped_downtime.iter_mut().zip(sampled) {
            *total += seconds * stretch;
        }
        self.skipped += skipped;
        self.sim.prime(|world, cx| world.hasten_triggered(cx, skipped));
        self.stretch = self.stretch.max(1.0 + stretch);
        Ok(())
    }
}
