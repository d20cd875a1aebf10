//! The engine loop of a language model server: runs the scheduler's steps, each for the time that the GPUs need.
//!
//! A request that arrives during a step is considered in the next step. Most steps only decode one token for every
//! running request, so consecutive steps of that kind are planned together, until a request finishes, the KV cache is
//! full or one second has passed. An arrival ends the plan after the current step. The results are the same as when
//! simulating step by step.

use std::collections::BTreeMap;
use std::mem;

use sim_core::{SimDuration, Time};

use super::hardware::{Hardware, Speed, preparation};
use super::scheduler::{Limits, Request, Scheduler, Step};

/// What is told at least so often.
const TOLD_EVERY: SimDuration = SimDuration::from_secs(1);

/// What has happened in a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// Somebody has the first token of an answer, so long after having come.
    First(u64, SimDuration),
    /// Somebody has the whole answer, and each further token took so long; `None` if there was none.
    Last(u64, Option<SimDuration>),
    /// So many tokens of answers were computed.
    Computed(u64),
    /// So many tokens need not be computed, as they are cached.
    Found(u32),
    /// So many requests have to begin anew, as the memory is full.
    Preempted(u32),
}

/// Steps that are alike.
#[derive(Clone, Copy, Debug)]
struct Run {
    step: Step,
    steps: u32,
    began: Time,
    ends: Time,
    /// What each takes, but for looking back.
    time: SimDuration,
    /// What looking back at a token takes, in picoseconds.
    look: u64,
    /// How many times as fast as usual that is.
    speed: f64,
    /// How many times as long its processor may take until the GPUs wait for it.
    slack: f64,
    /// Whether its speed has changed: then only the step under way is left of it, which ends when it ends.
    is_last: bool,
}

impl Run {
    /// When the steps end, one after the other.
    fn ends(&self) -> impl Iterator<Item = Time> + use<> {
        let Run { step, time, look, mut began, .. } = *self;
        (0..).map(move |index| {
            let context = step.context + index * u64::from(step.decoding);
            began = began + time + SimDuration::from_nanos(context * look / 1_000);
            began
        })
    }

    /// Ends with the first step that does so at `at` or later.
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

/// A server.
#[derive(Clone, Debug)]
pub struct Engine {
    scheduler: Scheduler,
    hardware: Hardware,
    run: Option<Run>,
    /// When it looks for something to do, if it has nothing.
    looks: Option<Time>,
    /// When each request came, and had its first token.
    asked: BTreeMap<u64, (Time, Time)>,
    /// Those whose answer nobody wants any longer, when the step is over.
    gone: Vec<u64>,
}

impl Engine {
    /// One without requests.
    pub fn new(limits: Limits, hardware: Hardware) -> Engine {
        let scheduler = Scheduler::new(limits);
        Engine { scheduler, hardware, run: None, looks: None, asked: BTreeMap::new(), gone: Vec::new() }
    }

    /// What it is about to do.
    pub fn scheduler(&self) -> &Scheduler {
        &self.scheduler
    }

    /// Nothing is cached any longer.
    pub fn forget(&mut self) {
        self.scheduler.forget();
    }

    /// A request comes.
    pub fn add(&mut self, now: Time, request: Request) {
        self.asked.insert(request.id, (now, now));
        if self.scheduler.add(request) {
            self.cut(now);
        }
    }

    /// Nobody wants this answer any longer.
    pub fn remove(&mut self, now: Time, id: u64) {
        if self.asked.remove(&id).is_some() {
            self.gone.push(id);
            self.cut(now);
        }
    }

    /// From now on it is as fast as this: what is left of the step under way too.
    pub fn replan(&mut self, now: Time, speed: Speed) {
        let Some(run) = &mut self.run else { return };
        let speed = speed.with(run.slack);
        if run.speed != speed {
            run.cut(now);
            run.ends = now + run.ends.since(now).scale(run.speed / speed);
            (run.speed, run.is_last) = (speed, true);
        }
    }

    /// The requests that it has.
    pub fn asked(&self) -> impl Iterator<Item = u64> {
        self.asked.keys().copied()
    }

    fn cut(&mut self, now: Time) {
        match &mut self.run {
            Some(run) => run.cut(now),
            None => self.looks = Some(now),
        }
    }

    /// When it wants to [go on](Engine::pass).
    pub fn next(&self) -> Option<Time> {
        self.run.map(|run| run.ends).or(self.looks)
    }

    /// A step ends, and the next begins, as fast as this.
    pub fn pass(&mut self, now: Time, speed: Speed, mut tell: impl FnMut(News)) {
        self.looks = None;
        if let Some(run) = self.run.take() {
            self.finish(now, &run, &mut tell);
        }
        for id in mem::take(&mut self.gone) {
            self.scheduler.remove(id);
        }
        let mut step = self.scheduler.schedule();
        while step.is_empty() && step.preempted > 0 {
            tell(News::Preempted(step.preempted));
            step = self.scheduler.schedule();
        }
        if step.is_empty() {
            return;
        }
        if step.preempted > 0 {
            tell(News::Preempted(step.preempted));
        }
        if step.found > 0 {
            tell(News::Found(step.found));
        }
        let (time, look) = self.hardware.time(&step);
        let slack = (time.as_secs_f64() / preparation(&step).as_secs_f64()).max(1.0);
        let speed = speed.with(slack);
        let (time, look) =
            if speed == 1.0 { (time, look) } else { (time.scale(1.0 / speed), (look as f64 / speed) as u64) };
        let steps = self.scheduler.alike(&step);
        let mut run = Run { step, steps, began: now, ends: Time::MAX, time, look, speed, slack, is_last: false };
        run.cut(now + TOLD_EVERY);
        self.run = Some(run);
    }

    fn finish(&mut self, now: Time, run: &Run, tell: &mut impl FnMut(News)) {
        let Engine { scheduler, asked, .. } = self;
        let made = scheduler.made();
        let ended = scheduler.finish(run.steps, |request| {
            if let Some((came, first)) = asked.get_mut(&request.id) {
                *first = now;
                tell(News::First(request.id, now.since(*came)));
            }
        });
        tell(News::Computed(scheduler.made() - made));
        for sequence in ended {
            let id = sequence.request.id;
            if let Some((_, first)) = asked.remove(&id) {
                let others = u64::from(sequence.made - 1);
                let each = (others > 0).then(|| SimDuration::from_nanos(now.since(first).as_nanos() / others));
                tell(News::Last(id, each));
            }
        }
    }
}
