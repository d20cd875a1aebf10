//! The engine loop of a language model server: runs the scheduler's steps, each for the time that the GPUs need.
//!
//! A request that arrives during a step is considered in the next step. Most steps only decode one token for every
//! running request. Consecutive steps of that kind are simulated together as one plan. A plan lasts until a request
//! finishes, the KV cache is full or one second has passed. If a request arrives, the plan ends after the current step.
//! The results are the same as when simulating step by step.

use std::collections::BTreeMap;
use std::mem;

use sim_core::{SimDuration, Time};

use super::gpu_step_time::{Hardware, Speed, preparation};
use super::scheduler::{Limits, Request, Scheduler, Step};

/// The maximum duration of a sequence of engine steps that are planned together. The limit ensures that progress is
/// reported regularly.
const REPORT_INTERVAL: SimDuration = SimDuration::from_secs(1);

/// An event that the engine reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineEvent {
    /// A request produced its first token: the request id and the time to first token.
    First(u64, SimDuration),
    /// A request finished: the request id and the mean time per token after the first, or `None` if there was only one
    /// token.
    Last(u64, Option<SimDuration>),
    /// The number of output tokens generated.
    Computed(u64),
    /// The number of tokens found in the prefix cache.
    Found(u32),
    /// The number of requests that were preempted because the KV cache is full, and must be recomputed.
    Preempted(u32),
}

/// A sequence of engine steps that differ only in context length, and are therefore simulated together.
#[derive(Clone, Copy, Debug)]
struct StepPlan {
    step: Step,
    steps: u32,
    began: Time,
    ends: Time,
    /// The duration of each step, excluding attention over earlier tokens.
    time: SimDuration,
    /// The attention time per context token, in picoseconds.
    attention_ps: u64,
    /// The speed of the steps, as a multiple of the normal speed.
    speed: f64,
    /// The factor by which the CPU can slow down before the GPUs have to wait for it.
    slack: f64,
    /// Whether the speed changed during the current step. If so, the plan ends with this step, at the time in `ends`.
    is_last: bool,
}

impl StepPlan {
    /// Returns the end times of the successive steps.
    fn ends(&self) -> impl Iterator<Item = Time> + use<> {
        let StepPlan { step, time, attention_ps, mut began, .. } = *self;
        (0..).map(move |index| {
            let context = step.context + index * u64::from(step.decoding);
            began = began + time + SimDuration::from_nanos(context * attention_ps / 1_000);
            began
        })
    }

    /// Truncates the plan after the first step that ends at or after `at`.
    fn cut(&mut self, at: Time) {
        if self.is_last {
            return;
        }
        let mut steps = 0;
        for end in self.ends().take(self.steps as usize) {
            (steps, self.ends) = (steps + 1, end);
            if end >= at {
                break;
            }
        }
        self.steps = steps;
    }
}

/// The inference engine of one replica.
#[derive(Clone, Debug)]
pub struct Engine {
    scheduler: Scheduler,
    hardware: Hardware,
    plan: Option<StepPlan>,
    /// When an idle engine next checks for work.
    wake_at: Option<Time>,
    /// The arrival time and first-token time of each request.
    requests: BTreeMap<u64, (Time, Time)>,
    /// The cancelled requests, which are removed when the current step ends.
    cancelled: Vec<u64>,
}

impl Engine {
    /// Creates an idle engine.
    pub fn new(limits: Limits, hardware: Hardware) -> Engine {
        let scheduler = Scheduler::new(limits);
        Engine { scheduler, hardware, plan: None, wake_at: None, requests: BTreeMap::new(), cancelled: Vec::new() }
    }

    /// Returns the engine's scheduler.
    pub fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    /// Empties the prefix cache.
    pub fn forget(&mut self) {
        self.scheduler.forget();
    }

    /// Adds a request.
    pub fn add(&mut self, now: Time, request: Request) {
        self.requests.insert(request.id, (now, now));
        if self.scheduler.add(request) {
            self.cut(now);
        }
    }

    /// Cancels a request.
    pub fn remove(&mut self, now: Time, id: u64) {
        if self.requests.remove(&id).is_some() {
            self.cancelled.push(id);
            self.cut(now);
        }
    }

    /// Changes the engine's speed, including for the remainder of the current step.
    pub fn replan(&mut self, now: Time, speed: Speed) {
        let Some(plan) = &mut self.plan else { return };
        let speed = speed.with(plan.slack);
        if plan.speed != speed {
            plan.cut(now);
            plan.ends = now + plan.ends.since(now).scale(plan.speed / speed);
            (plan.speed, plan.is_last) = (speed, true);
        }
    }

    /// Returns the ids of the running and waiting requests.
    pub fn asked(&self) -> impl Iterator<Item = u64> {
        self.requests.keys().copied()
    }

    fn cut(&mut self, now: Time) {
        match &mut self.plan {
            Some(plan) => plan.cut(now),
            None => self.wake_at = Some(now),
        }
    }

    /// Returns when [`Engine::pass`] must be called next.
    pub fn next(&self) -> Option<Time> {
        self.plan.map(|plan| plan.ends).or(self.wake_at)
    }

    /// Finishes the current step and starts the next one at `speed`.
    pub fn pass(&mut self, now: Time, speed: Speed, mut emit: impl FnMut(EngineEvent)) {
        self.wake_at = None;
        if let Some(plan) = self.plan.take() {
            self.finish(now, &plan, &mut emit);
        }
        for id in mem::take(&mut self.cancelled) {
            self.scheduler.remove(id);
        }
        let mut step = self.scheduler.schedule();
        while step.is_empty() && step.preempted > 0 {
            emit(EngineEvent::Preempted(step.preempted));
            step = self.scheduler.schedule();
        }
        if step.is_empty() {
            return;
        }
        if step.preempted > 0 {
            emit(EngineEvent::Preempted(step.preempted));
        }
        if step.found > 0 {
            emit(EngineEvent::Found(step.found));
        }
        let (time, attention_ps) = self.hardware.time(&step);
        let slack = (time.as_secs_f64() / preparation(&step).as_secs_f64()).max(1.0);
        let speed = speed.with(slack);
        let (time, attention_ps) = if speed == 1.0 {
            (time, attention_ps)
        } else {
            (time.scale(1.0 / speed), (attention_ps as f64 / speed) as u64)
        };
        let steps = self.scheduler.alike(&step);
        let mut plan =
            StepPlan { step, steps, began: now, ends: Time::MAX, time, attention_ps, speed, slack, is_last: false };
        plan.cut(now + REPORT_INTERVAL);
        self.plan = Some(plan);
    }

    fn finish(&mut self, now: Time, plan: &StepPlan, emit: &mut impl FnMut(EngineEvent)) {
        let Engine { scheduler, requests: asked, .. } = self;
        let made = scheduler.made();
        let ended = scheduler.finish(plan.steps, |request| {
            if let Some((arrived, first)) = asked.get_mut(&request.id) {
                *first = now;
                emit(EngineEvent::First(request.id, now.since(*arrived)));
            }
        });
        emit(EngineEvent::Computed(scheduler.made() - made));
        for sequence in ended {
            let id = sequence.request.id;
            if let Some((_, first)) = asked.remove(&id) {
                let others = u64::from(sequence.made - 1);
                let time_per_token =
                    (others > 0).then(|| SimDuration::from_nanos(now.since(first).as_nanos() / others));
                emit(EngineEvent::Last(id, time_per_token));
            }
        }
    }
}
