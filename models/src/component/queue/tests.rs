//! Tests of the invariants that hold for every queue configuration and consumer behaviour.

use std::collections::BTreeMap;

use sim_core::{Draw, Seed, SimDuration, Time};

use super::{Act, Broker, Overflow, Queue, QueueType};
use crate::component::Settings;

fn queue(change: impl FnOnce(&mut Queue)) -> Queue {
    let mut queue: Queue = crate::test_settings::read(r#"(to: "")"#).expect("other fields have defaults");
    change(&mut queue);
    queue
}

/// Lets consumers join, leave, fail and acknowledge at random, and then drains the queue. Returns the numbers of
/// published and dead-lettered messages, and how often each message was acknowledged.
fn run_random_consumers(settings: &Queue, seed: u64) -> (u32, u32, BTreeMap<u32, u32>) {
    let mut rng = Seed::new(seed).stream("consumers");
    let mut broker = Broker::new(settings);
    let mut published = 0;
    let mut dead_lettered = 0;
    let mut consumers = 0;
    let mut done: BTreeMap<u32, u32> = BTreeMap::new();
    let mut held: Vec<(u32, u32)> = Vec::new();
    for second in 0..2_000 {
        let now = Time::ZERO + SimDuration::from_secs(second);
        broker.pass(now);
        if second > 1_500 {
            // Acknowledge all remaining messages.
            for (tag, message) in std::mem::take(&mut held) {
                assert_eq!(broker.done(now, tag), message);
                *done.entry(message).or_default() += 1;
            }
        }
        match rng.below(8) {
            _ if second > 1_500 => {}
            0..3 => published += u32::from(broker.publish(now, rng.below(4) as u8, None).is_some()),
            3 => {
                consumers += 1;
                broker.listen(now, consumers, 1 + rng.below(3) as u32, 0);
            }
            4 => broker.leave(rng.below(consumers as usize + 1) as u32),
            5.. if !held.is_empty() => {
                let (tag, message) = held.swap_remove(rng.below(held.len()));
                if rng.below(3) > 0 {
                    assert_eq!(broker.done(now, tag), message);
                    *done.entry(message).or_default() += 1;
                } else {
                    broker.fail(now, tag, rng.below(2) == 0);
                }
            }
            _ => {}
        }
        if second == 1_500 {
            consumers += 1;
            broker.listen(now, consumers, 3, 0);
        }
        while let Some(act) = broker.next_act() {
            match act {
                Act::Deliver { tag, message, .. } => {
                    assert!((1..=published + 1).contains(&message), "only published messages are delivered");
                    held.push((tag, message));
                }
                Act::GiveUp { .. } => dead_lettered += 1,
            }
        }
    }
    assert!(broker.is_empty(), "{} messages remain", broker.len());
    (published, dead_lettered, done)
}

#[test]
fn every_message_is_acknowledged_or_dead_lettered() {
    for seed in 0..30 {
        let (published, dead_lettered, done) = run_random_consumers(&queue(|_| {}), seed);
        assert_eq!((dead_lettered, done.len() as u32), (0, published));
        assert!(done.values().all(|times| *times == 1));

        let (published, dead_lettered, done) =
            run_random_consumers(&queue(|queue| queue.visibility_timeout = Some(SimDuration::from_secs(9))), seed);
        assert_eq!((dead_lettered, done.len() as u32), (0, published));

        let limited = queue(|queue| {
            queue.max_deliveries = Some(2);
            queue.max_length = Some(5);
            queue.message_ttl = Some(SimDuration::from_secs(60));
            queue.redelivery_delay = SimDuration::ZERO;
            queue.queue_type = QueueType::Quorum;
        });
        let (published, dead_lettered, done) = run_random_consumers(&limited, seed);
        assert_eq!(dead_lettered + done.len() as u32, published);

        let refusing = queue(|queue| {
            queue.max_length = Some(3);
            queue.overflow = Overflow::RejectPublish;
            queue.max_priority = Some(3);
            queue.delivery_delay = SimDuration::from_secs(3);
        });
        let (published, _, done) = run_random_consumers(&refusing, seed);
        assert!(done.len() as u32 <= published);
    }
}

#[test]
fn invalid_queue_settings_are_rejected() {
    for (field, settings) in [
        ("fifo", "fifo: true, queue_type: Quorum"),
        ("redelivery_delay", r#"redelivery_delay: "0s""#),
        ("max_deliveries", "max_deliveries: Some(0)"),
        ("visibility_timeout", r#"visibility_timeout: Some("0s")"#),
        ("max_length", "max_length: Some(0)"),
        ("overflow", "overflow: RejectPublish"),
        ("message_ttl", r#"message_ttl: Some("0s")"#),
        ("max_priority", "max_priority: Some(0)"),
        ("max_priority", "max_priority: Some(3), queue_type: Quorum"),
    ] {
        let queue: Queue = crate::test_settings::read(&format!(r#"(to: "", {settings})"#)).expect("the settings parse");
        let error = queue.validate().expect_err(settings).to_string();
        assert!(error.starts_with(&format!("{field}: ")), "{settings}: {error}");
    }
}
