//! Models that answer many requests at once, all in the same time: images, ranks, fraud.
//!
//! A batch costs less than its requests one by one, so it pays to wait for others, and those who wait are answered later. By the
//! rules of Triton's dynamic batcher: an instance that is free takes the largest preferred batch that there is; if there is none, it
//! waits until the first request has waited for too long, and takes all.
//!
//! Left out: requests that are batches themselves, of different shapes or with timeouts of their own.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time, forward_check};

use super::gpus::{OWN_GPUS, check_guest};
use super::hardware::{Speed, check_table, look_up};
use super::servers::{Machine, Said, Servers};
use crate::component::{AccessContext, BuildContext, ComponentModel, Footprint, Kind, Reading, Settings, Use};
use crate::support::refuse::refuse;

/// A model whose requests are answered in batches, as Triton's dynamic batcher makes them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Batcher {
    /// How long a batch takes, by its size: `[(1, "4ms"), (32, "20ms")]`; straight lines in between.
    pub time: Vec<(u32, SimDuration)>,
    /// The most requests in a batch. Default the largest of `time`.
    #[serde(default)]
    pub max_batch_size: Option<u32>,
    /// Sizes that are not waited beyond. Default the largest batch.
    #[serde(default)]
    pub preferred_batch_size: Vec<u32>,
    /// How long a request waits for others; so long that it never ends makes all batches full. Default 0s.
    #[serde(default)]
    pub max_queue_delay: SimDuration,
    /// Copies of the model on each server, each with a batch of its own. Default 1.
    #[serde(default = "one::<usize>")]
    pub instances: usize,
    /// How many GPUs a server has for it. Default 1; with 0 it computes on the processor.
    #[serde(default = "one::<u32>")]
    pub gpus: u32,
    /// The `Gpus` that it shares with other models. Default it has its own.
    #[serde(default)]
    pub on: Option<String>,
    /// The share of their memory that it takes.
    #[serde(default)]
    pub memory: Option<Ratio>,
    /// How long it takes there to load.
    #[serde(default)]
    pub load_time: Option<SimDuration>,
    /// How long it stays there when nobody uses it. Default as all.
    #[serde(default)]
    pub keep_alive: Option<SimDuration>,
}

fn one<N: From<u8>>() -> N {
    N::from(1)
}

const WAIT: u8 = 2;
const BATCHES: u8 = 3;

impl Batcher {
    fn largest(&self) -> u32 {
        self.max_batch_size.or(self.time.last().map(|(size, _)| *size)).unwrap_or(1)
    }
}

impl Settings for Batcher {
    fn validate(&self) -> Result<(), SettingsError> {
        check_table(&self.time).map_err(|error| error.under("time"))?;
        let largest = self.largest();
        refuse!(largest == 0, "max_batch_size", "nobody would ever be answered");
        let wrong = self.preferred_batch_size.iter().find(|size| !(1..=largest).contains(*size));
        if let Some(size) = wrong {
            return Err(SettingsError::at(
                "preferred_batch_size",
                format_args!("{size} is not between 1 and {largest}, the largest batch"),
            ));
        }
        refuse!(self.instances == 0, "instances", "nobody would ever be answered");
        refuse!(self.on.is_some() && self.gpus == 0, "on", "it needs no GPU");
        refuse!(self.on.is_none() && self.memory.is_some(), "memory", "{OWN_GPUS}");
        refuse!(
            self.on.is_some() && self.memory.is_none(),
            "memory",
            "say what share of the GPUs' memory it takes: `memory: \"10%\"`"
        );
        refuse!(self.memory.is_some_and(|memory| memory > Ratio::ONE), "memory", "more than there is");
        refuse!(
            self.on.is_some() && self.load_time.is_none(),
            "load_time",
            "say how long it takes to load: `load_time: \"10s\"`"
        );
        check_guest(self.on(), self.load_time, self.keep_alive)
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let delay = self.max_queue_delay.max(SimDuration::from_millis(1)) * 2;
        vec![CandidateChange::new("max_queue_delay", format!("\"{delay}\""), "larger batches")]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("infer")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "running", kind: Kind::Level("requests"), better: Better::Neither },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
            // Until its batch begins.
            Reading { name: "wait", kind: Kind::Span, better: Better::Lower },
            Reading { name: "batches", kind: Kind::Count("batches"), better: Better::Neither },
        ]
    }

    fn on(&self) -> Option<&str> {
        self.on.as_deref()
    }

    fn footprint(&self) -> Option<Footprint> {
        let Batcher { gpus, memory, load_time, keep_alive, .. } = *self;
        (gpus > 0).then_some(Footprint { gpus, memory, load_time, keep_alive })
    }

    fn capacity(&self, _: (f64, f64)) -> Option<(f64, f64)> {
        let rate = |size: u32| f64::from(size) / look_up(&self.time, size).as_secs_f64();
        // Between two points of the table it only rises, or only falls.
        let largest = self.largest();
        let sizes = self.time.iter().map(|(size, _)| (*size).min(largest)).chain([largest]);
        let most = sizes.map(rate).fold(0.0, f64::max);
        Some((most * self.instances as f64, self.time[0].1.as_secs_f64()))
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Servers::new(Batches::new(self)))
    }
}

/// The batches of one server.
#[derive(Clone, Debug)]
pub struct Batches {
    settings: Batcher,
    /// Who, and since when.
    waiting: VecDeque<(u64, Time)>,
    /// When each ends, and who is in it.
    running: Vec<(Time, Vec<u64>)>,
    /// How many times as fast as usual they are.
    speed: f64,
}

impl Batches {
    /// None yet.
    pub fn new(settings: &Batcher) -> Batches {
        Batches { settings: settings.clone(), waiting: VecDeque::new(), running: Vec::new(), speed: 1.0 }
    }

    /// Which of the two counts.
    fn speed(&self, speed: Speed) -> f64 {
        if self.settings.gpus > 0 { speed.gpus } else { speed.cpu }
    }

    /// A request comes.
    pub fn add(&mut self, now: Time, id: u64) {
        self.waiting.push_back((id, now));
    }

    /// How many make up the next batch, if it can begin.
    fn size(&self, now: Time) -> Option<usize> {
        let Batcher { preferred_batch_size, max_queue_delay: delay, .. } = &self.settings;
        let (_, first) = self.waiting.front()?;
        let largest = self.settings.largest() as usize;
        let there = self.waiting.len().min(largest);
        let preferred = preferred_batch_size.iter().map(|size| *size as usize).filter(|size| *size <= there);
        // Without a delay a batch is closed as soon as it has a preferred size, though its instance is busy still.
        let preferred = if *delay == SimDuration::ZERO { preferred.min() } else { preferred.max() };
        let is_late = *first + *delay <= now;
        match preferred {
            Some(size) if !is_late || *delay == SimDuration::ZERO => Some(size),
            _ => (is_late || there == largest).then_some(there),
        }
    }
}

impl Machine for Batches {
    fn come(&mut self, now: Time, user: &AccessContext, _tokens: (u32, u32)) -> bool {
        self.add(now, user.task.word());
        true
    }

    fn remove(&mut self, _now: Time, id: u64) {
        self.waiting.retain(|(other, _)| *other != id);
        // The batch takes as long without it.
        self.running.iter_mut().for_each(|(_, batch)| batch.retain(|other| *other != id));
    }

    fn next(&self, now: Time) -> Option<Time> {
        let ends = self.running.iter().map(|(end, _)| *end).min();
        let is_free = self.running.len() < self.settings.instances;
        let begins = self.waiting.front().filter(|_| is_free).map(|(_, since)| match self.size(now) {
            Some(_) => now,
            None => *since + self.settings.max_queue_delay,
        });
        ends.into_iter().chain(begins).min()
    }

    fn replan(&mut self, now: Time, speed: Speed) {
        let speed = self.speed(speed);
        let stretch = self.speed / speed;
        self.running.iter_mut().for_each(|(end, _)| *end = now + end.since(now).scale(stretch));
        self.speed = speed;
    }

    fn pass(&mut self, now: Time, speed: Speed, tell: &mut dyn FnMut(Said)) {
        self.speed = self.speed(speed);
        self.running.retain(|(end, batch)| {
            let has_ended = *end <= now;
            if has_ended {
                batch.iter().for_each(|id| tell(Said::Answer(*id)));
            }
            !has_ended
        });
        while self.running.len() < self.settings.instances
            && let Some(size) = self.size(now)
        {
            let batch = self.waiting.drain(..size).map(|(id, since)| {
                tell(Said::Reading(WAIT, now.since(since).as_nanos()));
                id
            });
            let batch: Vec<u64> = batch.collect();
            tell(Said::Reading(BATCHES, 1));
            self.running.push((now + look_up(&self.settings.time, size as u32).scale(1.0 / self.speed), batch));
        }
    }

    fn levels(&self) -> [u64; 3] {
        let running: usize = self.running.iter().map(|(_, batch)| batch.len()).sum();
        [running as u64, self.waiting.len() as u64, 0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Requests come at these milliseconds; tells when each batch begins, and its size.
    fn batches(settings: &str, came: &[u64]) -> Vec<(u64, usize)> {
        let settings: Batcher = ron::from_str(settings).unwrap();
        assert_eq!(settings.check(), Ok(()));
        let mut server = Batches::new(&settings);
        let (mut now, mut begun) = (Time::ZERO, Vec::new());
        let mut came = came.iter().map(|at| Time::ZERO + SimDuration::from_millis(*at)).peekable();
        loop {
            let next = server.next(now);
            if let Some(at) = came.next_if(|at| next.is_none_or(|next| *at <= next)) {
                now = at;
                server.add(now, 0);
                continue;
            }
            let Some(next) = next else { return begun };
            now = next;
            let mut size = 0;
            server.pass(now, Speed::USUAL, &mut |said| size += usize::from(matches!(said, Said::Reading(WAIT, _))));
            if size > 0 {
                begun.push((now.as_nanos() / 1_000_000, size));
            }
        }
    }

    #[test]
    fn without_a_delay_an_instance_takes_what_is_there() {
        let settings = "(time: [(1, \"10ms\"), (4, \"10ms\")])";
        assert_eq!(batches(settings, &[0, 1, 2, 3, 4, 5]), [(0, 1), (10, 4), (20, 1)]);
    }

    #[test]
    fn a_request_waits_for_others_until_the_batch_is_full_or_it_has_waited_too_long() {
        let settings = "(time: [(1, \"1ms\"), (4, \"1ms\")], max_queue_delay: \"5ms\")";
        assert_eq!(batches(settings, &[0, 1, 2, 3, 10, 11]), [(3, 4), (15, 2)]);
    }

    #[test]
    fn a_preferred_batch_is_not_waited_beyond_and_those_who_are_late_go_together() {
        let settings = "(time: [(1, \"20ms\"), (8, \"20ms\")], preferred_batch_size: [2, 4], max_queue_delay: \"5ms\")";
        assert_eq!(batches(settings, &[0, 1, 18, 19, 20]), [(1, 2), (21, 2), (41, 1)]);
        assert_eq!(batches(settings, &[0, 1, 2, 3, 4]), [(1, 2), (21, 3)]);
    }

    #[test]
    fn a_fixed_batch_is_always_full() {
        let settings = "(time: [(1, \"1ms\"), (2, \"1ms\")], max_queue_delay: \"1h\")";
        assert_eq!(batches(settings, &[0, 500, 900]), [(500, 2), (3_600_900, 1)]);
    }
}
