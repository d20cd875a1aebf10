//! Checks queues and streams: message delivery, partition assignment and movement, duplicates, and how lag grows and
//! drains.
//!
//! The tests replay timed events into the models, and compare the models' decisions with the recorded ones. Kafka's
//! assignors visit members in the order of a Java hash table, so the tests reproduce that order (see [`bucket`]). In a
//! real group, member names are random, and so is that order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use models::component::Queue;
use models::component::queue::{Act, Broker, DeadLetterReason, Overflow, QueueType};
use models::component::stream::assign::{Assignor, Member, Partition, assign};
use models::component::stream::group::{Group, Rules};
use models::component::stream::log::{Commit, Log};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::{Plain, parameters, parameters_except, read};
use crate::nginx_and_haproxy_balancing::each;

pub(crate) fn queues(file: &str) -> Vec<Case> {
    let name = |Plain { id, kind, input, .. }: &Plain| {
        let about = input.get("about").or_else(|| input.get("shape")).and_then(Value::as_str).unwrap_or(kind);
        format!("{id} {about}")
    };
    each(file, name, |Plain { kind, input, expected, .. }| match kind.as_str() {
        "assignor/range" => assignor(Assignor::Range, input, expected),
        "assignor/roundrobin" => assignor(Assignor::RoundRobin, input, expected),
        "assignor/sticky" => assignor(Assignor::Sticky, input, expected),
        "assignor/cooperative-sticky" => assignor(Assignor::CooperativeSticky, input, expected),
        "rabbitmq" => Replay::new(parameters(input)?)?.run(&read(expected)?),
        "visibility-timeout" => visibility(&parameters(input)?, expected),
        "lag" => lag(&parameters(input)?, &read(expected)?),
        "at-least-once" => at_least_once(&parameters_except(input, &["model"])?, expected),
        _ => Err(format!("no queue of kind {kind:?}")),
    })
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, found: &T, expected: &T) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("{what}: {found:?} instead of {expected:?}")) }
}

// Cases for Kafka's partition assignors.

#[derive(Deserialize)]
struct Round {
    topics: BTreeMap<String, u32>,
    subscriptions: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Deserialize)]
struct Rebalance {
    round: usize,
    assignment: Assignment,
    moved_from_a_live_owner: usize,
    revoked: BTreeSet<String>,
}

/// The partitions of each member, using the case's names.
type Assignment = BTreeMap<String, BTreeSet<String>>;

fn has(assignment: &Assignment, member: &str, partition: &str) -> bool {
    assignment.get(member).is_some_and(|partitions| partitions.contains(partition))
}

/// The bucket of a name in a Java `HashMap` with `slots` buckets.
fn bucket(name: &str, slots: u32) -> u32 {
    let hash = name.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(u32::from(byte)));
    (hash ^ (hash >> 16)) & (slots - 1)
}

fn assignor(assignor: Assignor, input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        rounds: Vec<Round>,
    }
    let Input { rounds } = parameters_except(input, &["shape"])?;
    let expected: Vec<Rebalance> = read(&expected["rebalances"])?;
    let mut found = Vec::new();
    let mut owned = Assignment::new();
    for (round, Round { topics, subscriptions }) in rounds.iter().enumerate() {
        owned.retain(|member, _| subscriptions.contains_key(member));
        loop {
            let assignment = rebalance(assignor, topics, subscriptions, &owned);
            let lost = owned
                .iter()
                .flat_map(|(member, partitions)| partitions.iter().map(move |partition| (member, partition)));
            let revoked: BTreeSet<String> = lost
                .filter(|(member, partition)| !has(&assignment, member, partition))
                .map(|(_, partition)| partition.clone())
                .collect();
            let moved_from_a_live_owner = revoked
                .iter()
                .filter(|partition| assignment.keys().any(|member| has(&assignment, member, partition)))
                .count();
            let again = assignor == Assignor::CooperativeSticky && !revoked.is_empty();
            owned.clone_from(&assignment);
            found.push(Rebalance { round, assignment, moved_from_a_live_owner, revoked });
            if !again {
                break;
            }
        }
    }
    same("rebalances", &found.len(), &expected.len())?;
    let is_exact = matches!(assignor, Assignor::Range | Assignor::RoundRobin);
    for (found, expected) in found.iter().zip(&expected) {
        let about = |what: &str| format!("round {}, {what}", expected.round);
        same("round", &found.round, &expected.round)?;
        let counts = |rebalance: &Rebalance| -> Vec<_> {
            rebalance.assignment.iter().map(|(member, partitions)| (member.clone(), partitions.len())).collect()
        };
        same(&about("partitions each"), &counts(found), &counts(expected))?;
        same(&about("moved"), &found.moved_from_a_live_owner, &expected.moved_from_a_live_owner)?;
        same(&about("revoked"), &found.revoked.len(), &expected.revoked.len())?;
        if is_exact {
            same(&about("assignment"), &found.assignment, &expected.assignment)?;
            same(&about("revoked"), &found.revoked, &expected.revoked)?;
        }
    }
    Ok(())
}

/// Runs the assignor once, translating from and to the case's names.
fn rebalance(
    assignor: Assignor,
    topics: &BTreeMap<String, u32>,
    subscriptions: &BTreeMap<String, BTreeSet<String>>,
    owned: &Assignment,
) -> Assignment {
    let names: Vec<&String> = topics.keys().collect();
    let counts: Vec<u32> = topics.values().copied().collect();
    let name = |(topic, number): &Partition| format!("{}-{number}", names[*topic as usize]);
    let all: Vec<Partition> =
        (0..).zip(&counts).flat_map(|(topic, count)| (0..*count).map(move |n| (topic, n))).collect();
    // Reproduce the bucket count of a Java `HashMap`, which starts at 16 and doubles when it is three quarters full.
    let slots = (subscriptions.len() as u32 * 4 / 3 + 1).next_power_of_two().max(16);
    let member = |(id, reads): (&String, &BTreeSet<String>)| Member {
        topics: (0..).zip(&names).filter(|(_, name)| reads.contains(**name)).map(|(topic, _)| topic).collect(),
        owns: all
            .iter()
            .filter(|partition| owned.get(id).is_some_and(|owned| owned.contains(&name(partition))))
            .copied()
            .collect(),
        turn: bucket(id, slots),
    };
    let members: Vec<Member> = subscriptions.iter().map(member).collect();
    let assigned = assign(assignor, &counts, &members);
    subscriptions.keys().cloned().zip(assigned.iter().map(|partitions| partitions.iter().map(name).collect())).collect()
}

// Cases for RabbitMQ. Each consumer processes one message at a time, with a fixed processing time.

#[derive(Deserialize)]
struct Setting {
    queue: BTreeMap<String, Value>,
    dead_letter_queue: bool,
    consumers: Vec<Listener>,
    publish: Vec<Publication>,
}

#[derive(Deserialize)]
struct Listener {
    subscribes_at: i64,
    /// The consumer's prefetch limit. `None` or 0 means unlimited.
    prefetch: Option<u32>,
    work_ms: i64,
    #[serde(default)]
    priority: i32,
    #[serde(default)]
    does: BTreeMap<String, String>,
    always: Option<String>,
}

#[derive(Clone, Copy, Deserialize)]
struct Publication {
    at: i64,
    n: u32,
    ttl: Option<u64>,
    #[serde(default)]
    priority: u8,
}

#[derive(Deserialize)]
struct Recorded {
    deliveries: Vec<(u32, usize, i64, u8, String)>,
    left: Vec<u32>,
    #[serde(default)]
    dead_letters: Vec<(u32, String, i64)>,
    #[serde(default)]
    refused: Vec<u32>,
    timing_decides: Option<Bands>,
}

#[derive(Deserialize)]
struct Bands {
    handled_by_each_low: Vec<usize>,
    handled_by_each_high: Vec<usize>,
    last_start_ms: (i64, i64),
}

/// The simulated time, in ms, that corresponds to time zero in a recording. The offset leaves room for recorded events
/// with negative times.
const START: i64 = 100_000;
/// The tolerance for recorded times, in ms.
const TOLERANCE: i64 = 60;
/// The time that the recorded client needs to publish or to acknowledge one message, in ms. It decides the order of
/// events that would otherwise coincide.
const OVERHEAD: i64 = 1;

fn at(millis: i64) -> Time {
    Time::from_nanos((START + millis) as u64 * 1_000_000)
}

fn queue(settings: &BTreeMap<String, Value>) -> Result<Queue, String> {
    let mut queue: Queue = read(&json!({ "to": "", "redelivery_delay": "0s" }))?;
    for (key, value) in settings {
        let number = value.as_u64();
        match (key.as_str(), value.as_str()) {
            ("x-max-length", _) => queue.max_length = number.map(|max| max as u32),
            ("x-message-ttl", _) => queue.message_ttl = number.map(SimDuration::from_millis),
            ("x-max-priority", _) => queue.max_priority = number.map(|max| max as u8),
            // Add one, because RabbitMQ's limit counts only redeliveries and `max_deliveries` includes the first
            // delivery.
            ("x-delivery-limit", _) => queue.max_deliveries = number.map(|limit| limit as u32 + 1),
            ("x-single-active-consumer", _) => queue.single_active_consumer = value == true,
            ("x-overflow", Some("drop-head")) => queue.overflow = Overflow::DropHead,
            ("x-overflow", Some("reject-publish")) => queue.overflow = Overflow::RejectPublish,
            ("x-queue-type", Some("classic")) => queue.queue_type = QueueType::Classic,
            ("x-queue-type", Some("quorum")) => queue.queue_type = QueueType::Quorum,
            _ => return Err(format!("no queue has {key}: {value}")),
        }
    }
    Ok(queue)
}

struct Replay {
    setting: Setting,
    broker: Broker,
    /// The messages that each consumer has prefetched but not started.
    prefetched: Vec<VecDeque<(u32, u32, u32)>>,
    /// The message that each consumer is processing, and when it finishes.
    in_progress: Vec<Option<(u32, i64)>>,
    begun: Vec<usize>,
    deliveries: Vec<(u32, usize, i64, u8, String)>,
    dead_letters: Vec<(u32, String, i64)>,
    refused: Vec<u32>,
    published: Vec<u32>,
}

impl Replay {
    fn new(setting: Setting) -> Result<Replay, String> {
        let count = setting.consumers.len();
        Ok(Replay {
            broker: Broker::new(&queue(&setting.queue)?),
            setting,
            prefetched: vec![VecDeque::new(); count],
            in_progress: vec![None; count],
            begun: vec![0; count],
            deliveries: Vec::new(),
            dead_letters: Vec::new(),
            refused: Vec::new(),
            published: vec![0],
        })
    }

    /// The next completion time, and the consumer that finishes then.
    fn next_end(&self) -> Option<(i64, usize)> {
        self.in_progress.iter().enumerate().filter_map(|(id, work)| work.map(|(_, until)| (until, id))).min()
    }

    fn run(mut self, recorded: &Recorded) -> Result<(), String> {
        let mut publish: VecDeque<Publication> = VecDeque::new();
        for batch in &self.setting.publish {
            for _ in 0..batch.n {
                let at = publish.back().map_or(batch.at, |last| batch.at.max(last.at + OVERHEAD));
                publish.push_back(Publication { at, n: 1, ..*batch });
            }
        }
        let mut listen: Vec<(i64, usize)> =
            self.setting.consumers.iter().enumerate().map(|(id, consumer)| (consumer.subscribes_at, id)).collect();
        listen.sort_unstable();
        let mut listen: VecDeque<(i64, usize)> = listen.into();
        loop {
            let clock = self.broker.next().map(|time| time.since(at(0)).as_millis_f64().round() as i64);
            let times = [
                listen.front().map(|next| next.0),
                publish.front().map(|next| next.at),
                clock,
                self.next_end().map(|next| next.0),
            ];
            let Some(now) = times.into_iter().flatten().min() else { break };
            if times[0] == Some(now) {
                let (_, id) = listen.pop_front().expect("a consumer is waiting");
                let Listener { prefetch, priority, .. } = self.setting.consumers[id];
                let prefetch = prefetch.filter(|limit| *limit > 0).unwrap_or(u32::MAX);
                self.broker.listen(at(now), id as u32, prefetch, priority);
            } else if times[1] == Some(now) {
                self.publish(now, publish.pop_front().expect("something comes"));
            } else if times[2] == Some(now) {
                self.broker.pass(at(now));
            } else if let Some((_, id)) = self.next_end() {
                self.end(now, id);
            }
            self.act(now);
        }
        self.compare(recorded)
    }

    fn publish(&mut self, now: i64, Publication { n, ttl, priority, .. }: Publication) {
        for _ in 0..n {
            let number = self.published.len() as u32 + self.refused.len() as u32;
            match self.broker.publish(at(now), priority, ttl.map(SimDuration::from_millis)) {
                Some(_) => self.published.push(number),
                None => self.refused.push(number),
            }
            self.act(now);
        }
    }

    /// Finishes the message that consumer `id` is processing, and applies its scripted outcome, such as requeueing or
    /// rejecting it.
    fn end(&mut self, now: i64, id: usize) {
        let (tag, _) = self.in_progress[id].take().expect("it was at work");
        match self.deliveries.iter().rfind(|delivery| delivery.1 == id).expect("it has begun something").4.as_str() {
            "requeue" => self.broker.fail(at(now), tag, false),
            "reject" => self.broker.reject(at(now), tag),
            "die" => {
                self.broker.leave(id as u32);
                let held = std::mem::take(&mut self.prefetched[id]);
                for tag in std::iter::once(tag).chain(held.into_iter().map(|(tag, ..)| tag)) {
                    self.broker.fail(at(now), tag, true);
                }
            }
            _ => {
                self.broker.done(at(now), tag);
            }
        }
    }

    /// Applies the broker's actions, and starts idle consumers on their next message.
    fn act(&mut self, now: i64) {
        while let Some(act) = self.broker.next_act() {
            match act {
                Act::Deliver { tag, message, consumer, deliveries } => {
                    self.prefetched[consumer as usize].push_back((tag, message, deliveries));
                }
                Act::GiveUp { message, why } => {
                    let why = match why {
                        DeadLetterReason::Rejected => "rejected",
                        DeadLetterReason::Expired => "expired",
                        DeadLetterReason::Overflow => "maxlen",
                        DeadLetterReason::Deliveries => "delivery_limit",
                    };
                    self.dead_letters.push((self.published[message as usize], why.to_owned(), now));
                }
            }
        }
        for (id, consumer) in self.setting.consumers.iter().enumerate() {
            if self.in_progress[id].is_some() {
                continue;
            }
            let Some((tag, message, deliveries)) = self.prefetched[id].pop_front() else { continue };
            self.in_progress[id] = Some((tag, now + consumer.work_ms + OVERHEAD));
            self.begun[id] += 1;
            let does = consumer.does.get(&self.begun[id].to_string()).or(consumer.always.as_ref());
            let does = does.map_or("ack", String::as_str).to_owned();
            self.deliveries.push((self.published[message as usize], id, now, u8::from(deliveries > 1), does));
        }
    }

    fn compare(self, recorded: &Recorded) -> Result<(), String> {
        let Replay { mut deliveries, mut dead_letters, .. } = self;
        let near = |what: &str, found: i64, expected: i64| {
            let is_near = (found - expected).abs() <= TOLERANCE;
            if is_near { Ok(()) } else { Err(format!("{what} at {found} ms instead of {expected} ms")) }
        };
        if let Some(bands) = &recorded.timing_decides {
            for (id, (low, high)) in bands.handled_by_each_low.iter().zip(&bands.handled_by_each_high).enumerate() {
                let handled = deliveries.iter().filter(|delivery| delivery.1 == id).count();
                if !(low..=high).contains(&&handled) {
                    return Err(format!("consumer {id} handled {handled} instead of {low} to {high}"));
                }
            }
            let last = deliveries.iter().map(|delivery| delivery.2).max().unwrap_or_default();
            return near("the last", last, last.clamp(bands.last_start_ms.0, bands.last_start_ms.1));
        }
        // Compare deliveries per consumer, because simultaneous deliveries were recorded in any order.
        let mut expected = recorded.deliveries.clone();
        deliveries.sort_by_key(|delivery| delivery.1);
        expected.sort_by_key(|delivery| delivery.1);
        let without_times = |deliveries: &[(u32, usize, i64, u8, String)]| -> Vec<_> {
            deliveries.iter().map(|(message, id, _, again, does)| (*id, *message, *again, does.clone())).collect()
        };
        same("deliveries", &without_times(&deliveries), &without_times(&expected))?;
        for (found, expected) in deliveries.iter().zip(&expected) {
            near(&format!("message {}", found.0), found.2, expected.2)?;
        }
        if self.setting.dead_letter_queue {
            let mut expected = recorded.dead_letters.clone();
            dead_letters.sort_unstable();
            expected.sort_unstable();
            let what = |letters: &[(u32, String, i64)]| -> Vec<_> {
                letters.iter().map(|(message, why, _)| (*message, why.clone())).collect()
            };
            same("dead letters", &what(&dead_letters), &what(&expected))?;
            for (found, expected) in dead_letters.iter().zip(&expected) {
                near(&format!("dead letter {}", found.0), found.2, expected.2)?;
            }
        }
        same("refused", &self.refused, &recorded.refused)?;
        let left = (1..self.published.len()).filter(|message| self.broker.has(*message as u32));
        same("left", &left.map(|message| self.published[message]).collect(), &recorded.left)
    }
}

// Cases for SQS.

#[derive(Deserialize)]
struct Visibility {
    visibility_timeout_s: u64,
    max_receives: Option<u32>,
    #[serde(default)]
    delay_s: u64,
    #[serde(default)]
    fifo: bool,
    events: Vec<Vec<Value>>,
}

fn visibility(input: &Visibility, expected: &Value) -> Result<(), String> {
    let mut queue: Queue = read(&json!({ "to": "" }))?;
    // Add 1 ms, because a message becomes visible just after its visibility timeout, not exactly at it.
    let hidden_for = |seconds| SimDuration::from_secs(seconds) + SimDuration::from_millis(1);
    queue.visibility_timeout = Some(hidden_for(input.visibility_timeout_s));
    queue.delivery_delay = SimDuration::from_secs(input.delay_s);
    queue.max_deliveries = input.max_receives;
    queue.fifo = input.fifo;
    let mut broker = Broker::new(&queue);
    let mut answers = Vec::new();
    for event in &input.events {
        let number = |index: usize| event.get(index).and_then(Value::as_u64).ok_or(format!("not an event: {event:?}"));
        let now = Time::ZERO + SimDuration::from_secs(number(0)?);
        broker.pass(now);
        answers.push(match event[1].as_str().unwrap_or_default() {
            "send" => {
                let group = input.events.iter().position(|first| first.get(3) == event.get(3)).unwrap_or(0) as u64;
                same("sent", &broker.publish_to_group(now, group, 0, None), &Some(number(2)? as u32))?;
                Value::Null
            }
            "receive" => broker.receive(now).map_or(json!([]), |(message, times)| json!([message, times])),
            "delete" => {
                broker.remove(number(2)? as u32);
                json!("ok")
            }
            "extend" => {
                broker.extend(now, number(2)? as u32, hidden_for(number(3)?));
                json!("ok")
            }
            other => return Err(format!("unknown operation {other:?}")),
        });
    }
    same("answers", &Value::from(answers), &expected["answers"])?;
    let letters = std::iter::from_fn(|| broker.next_act()).filter_map(|act| match act {
        Act::GiveUp { message, .. } => Some(message),
        Act::Deliver { .. } => None,
    });
    let mut letters: Vec<u32> = letters.collect();
    letters.sort_unstable();
    let expected: Vec<u32> = expected.get("dead_letters").map_or(Ok(Vec::new()), read)?;
    same("dead letters", &letters, &expected)
}

// Cases for streams.

#[derive(Deserialize)]
struct Flow {
    arrivals_per_s: Vec<(u64, u64)>,
    partitions: u32,
    consumers: u32,
    each_handles_per_s: u64,
    nobody_consumes_s: Vec<(u64, u64)>,
    until_s: u64,
}

#[derive(Deserialize)]
struct Lag {
    lag_at_s: BTreeMap<String, f64>,
    largest_lag: f64,
    largest_at_s: f64,
    drained_at_s: f64,
}

/// Compares consumer lag with a fluid model, which treats records as a continuous flow. The simulation sends discrete
/// records to the partitions in turn, and each consumer processes one at a time. The tolerance is two records per
/// partition, the most that can be in progress.
fn lag(flow: &Flow, expected: &Lag) -> Result<(), String> {
    let Flow { partitions, consumers, each_handles_per_s, .. } = *flow;
    let members = vec![Member { topics: [0].into(), ..Member::default() }; consumers as usize];
    let readers = assign(Assignor::Range, &[partitions], &members);
    let mut logs = vec![Log::new(Commit::Every(SimDuration::from_secs(5))); partitions as usize];
    let mut turns = vec![0; consumers as usize];
    let allowed = f64::from(2 * partitions);
    let mut published = 0;
    let mut largest = (0, 0.0);
    let mut drained = 0.0;
    // A tick is the time that a consumer needs for one record.
    for tick in 0..flow.until_s * each_handles_per_s {
        let second = tick / each_handles_per_s;
        let now = tick as f64 / each_handles_per_s as f64;
        let lag: u64 = logs.iter().map(Log::lag).sum();
        if lag > largest.0 {
            largest = (lag, now);
        }
        if lag as f64 > allowed {
            drained = now;
        }
        let expected = expected.lag_at_s.get(&second.to_string()).filter(|_| tick % each_handles_per_s == 0);
        if let Some(expected) = expected.filter(|expected| (lag as f64 - **expected).abs() > allowed) {
            return Err(format!("lag after {second} s: {lag} instead of {expected}"));
        }
        let rate = flow.arrivals_per_s.iter().rfind(|(from, _)| *from <= second).map_or(0, |(_, rate)| *rate);
        for _ in 0..(tick + 1) * rate / each_handles_per_s - tick * rate / each_handles_per_s {
            logs[published % partitions as usize].append(());
            published += 1;
        }
        if flow.nobody_consumes_s.iter().any(|(from, until)| (*from..*until).contains(&second)) {
            continue;
        }
        for (own, turn) in readers.iter().zip(&mut turns) {
            let ahead = (0..own.len()).map(|step| (*turn + step) % own.len());
            let next = ahead.into_iter().find(|&index| logs[own[index].1 as usize].lag() > 0);
            if let Some(index) = next {
                let log = &mut logs[own[index].1 as usize];
                let number = log.poll(1).0;
                log.finish(number, true);
                *turn = index + 1;
            }
        }
    }
    let near = |what: &str, found: f64, expected: f64, allowed: f64| {
        if (found - expected).abs() <= allowed { Ok(()) } else { Err(format!("{what}: {found} instead of {expected}")) }
    };
    near("largest lag", largest.0 as f64, expected.largest_lag, allowed)?;
    let net = allowed / each_handles_per_s as f64;
    let busy = f64::from(partitions.min(consumers));
    near("largest lag, in s", largest.1, expected.largest_at_s, net)?;
    // Convert the tolerance from records to seconds by dividing by the drain rate, which is capacity minus arrival
    // rate.
    let rate = flow.arrivals_per_s.last().map_or(0, |last| last.1) as f64;
    near("drained, in s", drained, expected.drained_at_s, 2.0 * allowed / (busy * each_handles_per_s as f64 - rate))
}

#[derive(Deserialize)]
struct Death {
    handled_per_s: u64,
    position_saved_every: u32,
    unit: String,
    consumer_dies_at_s: f64,
}

/// Checks at-least-once delivery when a consumer that polls one record at a time crashes.
fn at_least_once(input: &Death, expected: &Value) -> Result<(), String> {
    let is_timed = input.unit == "s";
    let every = SimDuration::from_secs(u64::from(input.position_saved_every));
    let mut log = Log::new(if is_timed { Commit::Every(every) } else { Commit::Records(input.position_saved_every) });
    let rules = Rules {
        assignor: Assignor::Range,
        heartbeat_interval: SimDuration::from_secs(3),
        session_timeout: SimDuration::from_secs(45),
        max_poll_interval: SimDuration::from_secs(300),
        auto_commit_interval: is_timed.then_some(every),
    };
    let mut group = Group::new(rules, 1);
    group.join(Time::ZERO, 1);
    let start = group.next().ok_or("the case has no consumer")?;
    group.pass(start);
    let count = (input.handled_per_s as f64 * input.consumer_dies_at_s).round() as u64;
    for _ in 0..2 * count {
        log.append(());
    }
    let mut again = 0;
    let mut read = |log: &mut Log<()>| {
        let number = log.poll(1).0;
        again += u64::from(log.finish(number, true));
    };
    for number in 1..=count {
        group.begin(start + SimDuration::from_nanos((number - 1) * 1_000_000_000 / input.handled_per_s), 1);
        read(&mut log);
        group.poll(start + SimDuration::from_nanos(number * 1_000_000_000 / input.handled_per_s), 1);
        if group.next_saved().is_some() {
            log.save();
        }
    }
    same("handled before", &json!(count), &expected["handled_before"])?;
    log.rewind();
    while log.lag() > 0 {
        read(&mut log);
    }
    same("handled twice", &json!(again), &expected["handled_twice"])
}
