//! Batched inference, for models that process a whole batch at once, such as image, ranking and fraud models.
//!
//! A batch is cheaper than its requests one by one, so waiting for more requests trades latency for throughput. A free
//! instance takes the largest preferred batch size that the queue can fill. If there is none, it waits until the oldest
//! request reaches the maximum queue delay, and then takes all waiting requests that fit.
//!
//! Source: Triton's dynamic batcher.
//!
//! Not modelled: requests that are batches themselves, have different shapes or have their own timeouts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::gpu_step_time::{Speed, check_table, look_up};
use super::gpus::{OWN_GPUS, check_guest};
use super::runtime::{InferenceServer, ServerOutput, Servers};
use crate::component::properties::{Inference, Properties};
use crate::component::{AccessContext, BuildContext, ComponentModel, Footprint, Kind, Reading, Settings, Use};

/// A model that serves requests in batches, modelled on Triton's dynamic batcher.
///
/// With `Use(of: …, to: "send", steps: [Call(to: …)])`, the nested steps run once per batch after its `time`, as in a
/// Kafka producer. The oldest request runs them with its key and deadline, and the others share their outcome.
///
/// Limitations: requests that are batches themselves, have different shapes or have their own timeouts are not
/// modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Batcher {
    /// Processing time by batch size, such as `[(1, "4ms"), (32, "20ms")]`, with linear interpolation.
    pub time: Vec<(u32, SimDuration)>,
    /// Maximum number of requests per batch. Default: the largest size in `time`. Upstream: Triton `max_batch_size`.
    #[serde(default)]
    pub max_batch_size: Option<u32>,
    /// Batch sizes that are dispatched without waiting for more requests. Default: the maximum batch size.
    /// Upstream: Triton `dynamic_batching.preferred_batch_size`.
    #[serde(default)]
    pub preferred_batch_size: Vec<u32>,
    /// How long a request may wait for a batch to fill. A very long delay makes every batch full. Default: 0s.
    /// Upstream: Triton `dynamic_batching.max_queue_delay_microseconds`.
    #[serde(default)]
    pub max_queue_delay: SimDuration,
    /// Number of model instances per replica, each processing one batch at a time. Default: 1.
    /// Upstream: Triton `instance_group.count`.
    #[serde(default = "one::<usize>")]
    pub instances: usize,
    /// Number of GPUs that the model uses per replica. With 0, it runs on the CPU. A `cpu_limit` then slows it down
    /// evenly, and it does not compete for its node's cores. Default: 1.
    #[serde(default = "one::<u32>")]
    pub gpus: u32,
    /// Name of the `Gpus` component that the model shares with other models. Default: dedicated GPUs.
    #[serde(default)]
    pub on: Option<String>,
    /// Percentage of the shared GPUs' memory that the model occupies. Required with `on`.
    #[serde(default)]
    pub memory: Option<Ratio>,
    /// Time to load the model onto the shared GPUs. Required with `on`.
    #[serde(default)]
    pub load_time: Option<SimDuration>,
    /// How long the model stays loaded on the shared GPUs while idle. Default: the `keep_alive` of the `Gpus`
    /// component. Upstream: Ollama `keep_alive`.
    #[serde(default)]
    pub keep_alive: Option<SimDuration>,
}

fn one<N: From<u8>>() -> N {
    N::from(1)
}

/// The index of the operation whose nested steps run once per batch.
const SEND: u8 = 1;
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
        refuse!(largest == 0, "max_batch_size", "must be at least 1");
        let wrong = self.preferred_batch_size.iter().find(|size| !(1..=largest).contains(*size));
        if let Some(size) = wrong {
            return Err(SettingsError::at(
                "preferred_batch_size",
                format_args!("must be between 1 and the maximum batch size of {largest}, got {size}"),
            ));
        }
        refuse!(self.instances == 0, "instances", "must be at least 1");
        refuse!(self.on.is_some() && self.gpus == 0, "on", "requires `gpus` to be at least 1");
        refuse!(self.on.is_none() && self.memory.is_some(), "memory", "{OWN_GPUS}");
        refuse!(
            self.on.is_some() && self.memory.is_none(),
            "memory",
            "is required with `on`, for example `memory: \"10%\"`"
        );
        refuse!(self.memory.is_some_and(|memory| memory > Ratio::ONE), "memory", "must be at most 100%");
        refuse!(
            self.on.is_some() && self.load_time.is_none(),
            "load_time",
            "is required with `on`, for example `load_time: \"10s\"`"
        );
        check_guest(self.on(), self.load_time, self.keep_alive)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let delay = self.max_queue_delay.max(SimDuration::from_millis(1)) * 2;
        vec![CandidateChange::new("max_queue_delay", format!("\"{delay}\""), "a longer batching delay")]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("infer"), Use::around("send")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "running", kind: Kind::Level("requests"), better: Better::Neither },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
            // The time from a request's arrival until its batch starts.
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
        // Evaluate only the batch sizes in the table: throughput is monotonic between them, so it peaks at one of them.
        let largest = self.largest();
        let sizes = self.time.iter().map(|(size, _)| (*size).min(largest)).chain([largest]);
        let most = sizes.map(rate).fold(0.0, f64::max);
        Some((most * self.instances as f64, self.time[0].1.as_secs_f64()))
    }

    fn properties(&self) -> Properties {
        Properties { inference: Some(Inference { shared_prefix: 0, batches_calls: true }), ..Properties::default() }
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Servers::new(Batches::new(self)))
    }
}

/// The request queue and running batches of one inference server.
#[derive(Clone, Debug)]
pub struct Batches {
    settings: Batcher,
    /// The id and arrival time of each queued request.
    waiting: VecDeque<(u64, Time)>,
    /// The end time and request ids of each running batch.
    running: Vec<(Time, Vec<u64>)>,
    /// The requests in `waiting` and `running` that have nested steps.
    senders: BTreeSet<u64>,
    /// For each request that runs the nested steps of a batch, the others that wait for it. Each occupies an instance.
    sending: BTreeMap<u64, Vec<u64>>,
    /// The current speed, as a multiple of the normal speed.
    speed: f64,
}

impl Batches {
    /// Creates an idle batcher.
    pub fn new(settings: &Batcher) -> Batches {
        Batches {
            settings: settings.clone(),
            waiting: VecDeque::new(),
            running: Vec::new(),
            senders: BTreeSet::new(),
            sending: BTreeMap::new(),
            speed: 1.0,
        }
    }

    /// Returns the GPU speed if the model uses GPUs, and the CPU speed otherwise.
    fn speed(&self, speed: Speed) -> f64 {
        if self.settings.gpus > 0 { speed.gpus } else { speed.cpu }
    }

    /// Queues a request.
    pub fn add(&mut self, now: Time, id: u64) {
        self.waiting.push_back((id, now));
    }

    /// Returns the size of the next batch, if it can start now.
    fn size(&self, now: Time) -> Option<usize> {
        let Batcher { preferred_batch_size, max_queue_delay: delay, .. } = &self.settings;
        let (_, first) = self.waiting.front()?;
        let largest = self.settings.largest() as usize;
        let available = self.waiting.len().min(largest);
        let preferred = preferred_batch_size.iter().map(|size| *size as usize).filter(|size| *size <= available);
        // Without a queue delay, pick the smallest preferred size. This matches Triton, which stops adding to a batch
        // as soon as it reaches a preferred size, even while the model instance is still busy.
        let preferred = if *delay == SimDuration::ZERO { preferred.min() } else { preferred.max() };
        let is_late = *first + *delay <= now;
        match preferred {
            Some(size) if !is_late || *delay == SimDuration::ZERO => Some(size),
            _ => (is_late || available == largest).then_some(available),
        }
    }
}

impl InferenceServer for Batches {
    fn submit(&mut self, now: Time, user: &AccessContext, _tokens: (u32, u32)) -> bool {
        self.add(now, user.task.word());
        if user.does == SEND {
            self.senders.insert(user.task.word());
        }
        true
    }

    fn remove(&mut self, _now: Time, id: u64) {
        self.waiting.retain(|(other, _)| *other != id);
        // Keep the batch's end time: removing a request does not make a running batch finish sooner.
        self.running.iter_mut().for_each(|(_, batch)| batch.retain(|other| *other != id));
        self.senders.remove(&id);
        for batch in self.sending.values_mut() {
            batch.retain(|other| *other != id);
        }
    }

    fn end_batch(&mut self, id: u64) -> Vec<u64> {
        self.sending.remove(&id).unwrap_or_default()
    }

    fn next(&self, now: Time) -> Option<Time> {
        let ends = self.running.iter().map(|(end, _)| *end).min();
        let is_free = self.running.len() + self.sending.len() < self.settings.instances;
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

    fn advance(&mut self, now: Time, speed: Speed, emit: &mut dyn FnMut(ServerOutput)) {
        self.speed = self.speed(speed);
        for (_, mut batch) in self.running.extract_if(.., |(end, _)| *end <= now) {
            for id in batch.extract_if(.., |id| !self.senders.remove(id)) {
                emit(ServerOutput::Response(id));
            }
            if !batch.is_empty() {
                let carrier = batch.remove(0);
                self.sending.insert(carrier, batch);
                emit(ServerOutput::Carry(carrier));
            }
        }

        while self.running.len() + self.sending.len() < self.settings.instances
            && let Some(size) = self.size(now)
        {
            let batch = self.waiting.drain(..size).map(|(id, since)| {
                emit(ServerOutput::Reading(WAIT, now.since(since).as_nanos()));
                id
            });
            let batch: Vec<u64> = batch.collect();
            emit(ServerOutput::Reading(BATCHES, 1));
            self.running.push((now + look_up(&self.settings.time, size as u32).scale(1.0 / self.speed), batch));
        }
    }

    fn levels(&self) -> [u64; 3] {
        let running: usize = self.running.iter().map(|(_, batch)| batch.len()).sum();
        let sending: usize = self.sending.values().map(|others| 1 + others.len()).sum();
        [(running + sending) as u64, self.waiting.len() as u64, 0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends requests at the given times in milliseconds. Returns the start time and size of each batch.
    fn batches(settings: &str, arrivals: &[u64]) -> Vec<(u64, usize)> {
        let settings: Batcher = crate::test_settings::read(settings).unwrap();
        assert_eq!(settings.validate(), Ok(()));
        let mut server = Batches::new(&settings);
        let mut now = Time::ZERO;
        let mut begun = Vec::new();
        let mut arrivals = arrivals.iter().map(|at| Time::ZERO + SimDuration::from_millis(*at)).peekable();
        loop {
            let next = server.next(now);
            if let Some(at) = arrivals.next_if(|at| next.is_none_or(|next| *at <= next)) {
                now = at;
                server.add(now, 0);
                continue;
            }
            let Some(next) = next else { return begun };
            now = next;
            let mut size = 0;
            server.advance(now, Speed::USUAL, &mut |output| {
                size += usize::from(matches!(output, ServerOutput::Reading(WAIT, _)))
            });
            if size > 0 {
                begun.push((now.as_nanos() / 1_000_000, size));
            }
        }
    }

    #[test]
    fn without_a_delay_a_free_instance_batches_the_queued_requests() {
        let settings = "(time: [(1, \"10ms\"), (4, \"10ms\")])";
        assert_eq!(batches(settings, &[0, 1, 2, 3, 4, 5]), [(0, 1), (10, 4), (20, 1)]);
    }

    #[test]
    fn batch_starts_when_full_or_after_max_queue_delay() {
        let settings = "(time: [(1, \"1ms\"), (4, \"1ms\")], max_queue_delay: \"5ms\")";
        assert_eq!(batches(settings, &[0, 1, 2, 3, 10, 11]), [(3, 4), (15, 2)]);
    }

    #[test]
    fn a_batch_of_a_preferred_size_starts_at_once_and_overdue_requests_are_batched_together() {
        let settings = "(time: [(1, \"20ms\"), (8, \"20ms\")], preferred_batch_size: [2, 4], max_queue_delay: \"5ms\")";
        assert_eq!(batches(settings, &[0, 1, 18, 19, 20]), [(1, 2), (21, 2), (41, 1)]);
        assert_eq!(batches(settings, &[0, 1, 2, 3, 4]), [(1, 2), (21, 3)]);
    }

    #[test]
    fn very_long_queue_delay_waits_for_full_batches() {
        let settings = "(time: [(1, \"1ms\"), (2, \"1ms\")], max_queue_delay: \"1h\")";
        assert_eq!(batches(settings, &[0, 500, 900]), [(500, 2), (3_600_900, 1)]);
    }
}
