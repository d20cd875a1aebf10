//! Tests network faults and outages between brokers and their publishers and consumers.

use sim_core::harm::Harm;
use sim_core::results::Results;

use super::{assert_between, value};
use crate::support::{self, incident_scenarios};

const STREAM: &str = r#"components.orders=Stream(to: "worker/do", partitions: 6)"#;
const RABBIT: &str = r#"components.orders=Queue(to: "worker/do", prefetch: 5)"#;
const SQS: &str = r#"components.orders=Queue(to: "worker/do", prefetch: 5, visibility_timeout: "30s")"#;
const ALL: [&str; 3] = [STREAM, RABBIT, SQS];

/// Runs 5 messages per second through a broker, with a fault from minute 1 to minute 4.
fn run(broker: &str, fault: &str, more: &[&str]) -> Results {
    let fault = format!(r#"faults=[({fault}, when: At("1min"), lasts: "3min")]"#);
    incident_scenarios::run("broker-partition", &[&[broker, &fault, "workloads.users.rate=5/s"], more].concat())
}

fn delay_s(results: &Results, statistic: &str) -> f64 {
    value(results, "orders", &format!("delay.{statistic}")) / 1e3
}

#[test]
fn partitioned_consumers_receive_nothing_and_then_catch_up() {
    for broker in ALL {
        let results = run(broker, r#"what: Partition, target: (service: "worker")"#, &[]);
        assert_between(delay_s(&results, "p99"), 170.0, 190.0);
        // 60% of the messages are published during the 3 min partition and wait 90 s on average, so the mean delay is
        // about 54 s.
        assert_between(delay_s(&results, "mean"), 48.0, 62.0);
    }
}

#[test]
fn dead_consumers_cause_an_incident_although_no_request_fails() {
    for broker in ALL {
        let results = run(broker, r#"what: LoseNodes, target: (service: "worker")"#, &["faults[0].lasts=1h"]);
        assert_eq!(value(&results, "users", "failed"), 0.0);
        let backlog = results.troubles.iter().find(|incident| incident.harm() == Harm::Backlog);
        assert!(backlog.is_some_and(|incident| incident.to_s.is_none()), "{broker}");
    }
}

#[test]
fn messages_do_not_cross_a_partition_between_regions() {
    assert_between(value(&incident_scenarios::run("queue-partition", &[]), "jobs", "delay.p99"), 110_000.0, 135_000.0);
}

#[test]
fn other_consumers_take_over_from_a_partitioned_one() {
    let worst = |broker| {
        let queue = run(broker, r#"what: Partition, target: (service: "worker", count: 1)"#, &[]);
        delay_s(&queue, "p99")
    };
    // Kafka reassigns the unreachable consumer's messages only after the session timeout. SQS has no such delay,
    // because the consumer just stops polling.
    assert_between(worst(STREAM), 25.0, 50.0);
    assert!(worst(SQS) < 1.0);
    // RabbitMQ keeps delivering to the unreachable consumer up to its prefetch limit, and requeues those messages after
    // the heartbeat timeout.
    let unlimited = r#"components.orders=Queue(to: "worker/do", prefetch: 0)"#;
    assert_between(worst(unlimited), 45.0, 62.0);
}

#[test]
fn rabbitmq_requeues_the_messages_of_a_paused_or_lost_consumer_after_the_heartbeat_timeout() {
    let unlimited = r#"components.orders=Queue(to: "worker/do", prefetch: 0)"#;
    for what in ["Pause", "LoseNodes"] {
        let fault = format!(r#"what: {what}, target: (service: "worker", count: 1)"#);
        let results = run(unlimited, &fault, &[]);
        // The unresponsive consumer receives a third of the messages for one minute, so about 100 are redelivered.
        assert_between(value(&results, "orders", "redelivered"), 80.0, 120.0);
        assert_between(delay_s(&results, "p99"), 45.0, 62.0);
        assert!(delay_s(&run(SQS, &fault, &[]), "p99") < 1.0, "{what}");
    }
    let crash = r#"faults=[(what: Crash, target: (service: "worker", count: 1), when: At("1min"))]"#;
    assert!(delay_s(&run(unlimited, DOWN, &[crash]), "p99") < 1.0);
}

#[test]
fn a_partitioned_stream_consumer_cannot_commit() {
    // The consumer fetches a burst of 150 records, and needs 15 s to process them. The network partition begins 5 s
    // into that time.
    let overrides = [
        "components.orders.commit=Records(1)",
        r#"services.worker=(workers: 1, endpoints: { "do": [Sleep("100ms")] })"#,
        "workloads.users.rate=None",
        r#"workloads.users.arrivals=Herd(at: "55s", count: 150, within: "1ms")"#,
    ];
    let fault = r#"faults=[(what: Partition, target: (service: "worker"), when: At("1min"), lasts: "3min")]"#;
    let results = incident_scenarios::run("broker-partition", &[&overrides[..], &[fault]].concat());
    assert_between(value(&results, "orders", "handled_again"), 90.0, 105.0);
}

#[test]
fn network_latency_delays_a_stream_once_per_poll_rather_than_per_record() {
    let results =
        run(STREAM, r#"what: Latency(delay: "2s"), target: (component: "orders")"#, &["services.api.workers=None"]);
    assert_between(delay_s(&results, "p99"), 4.0, 13.0);
}

#[test]
fn latency_and_loss_delay_deliveries() {
    for broker in ALL {
        for what in [r#"Latency(delay: "1s")"#, r#"Loss(share: "50%")"#] {
            let results = run(broker, &format!(r#"what: {what}, target: (service: "worker")"#), &[]);
            assert!(delay_s(&results, "p99") > 0.9, "{broker} {what}");
        }
    }
}

const DOWN: &str = r#"what: LoseNodes, target: (component: "orders")"#;

#[test]
fn publishes_time_out_while_the_broker_is_down() {
    for broker in ALL {
        let results = run(broker, DOWN, &[r#"components.orders.publisher=(timeout: "100ms")"#]);
        assert_between(value(&results, "orders", "published"), 520.0, 680.0);
    }
}

#[test]
fn buffered_messages_are_sent_after_an_outage_unless_they_expire() {
    for broker in ALL {
        let buffered =
            |more: &str| run(broker, DOWN, &[&format!(r#"components.orders.publisher=(timeout: "10ms", {more})"#)]);
        let kept = buffered(r#"buffer: 10000, buffer_ttl: "1h""#);
        assert_eq!(value(&kept, "orders", "unsent"), 0.0);
        assert_between(delay_s(&kept, "p99"), 170.0, 190.0);
        // Messages from the outage's first minute expire, because the default `buffer_ttl` is two minutes.
        let expired = buffered("buffer: 10000");
        assert_between(value(&expired, "orders", "unsent"), 250.0, 350.0);
        let total = value(&expired, "orders", "published") + value(&expired, "orders", "unsent");
        assert_eq!(total, value(&kept, "orders", "published"));
        let full = buffered(r#"buffer: 100, buffer_ttl: "1h""#);
        assert_between(value(&full, "orders", "published"), 620.0, 780.0);
    }
}

#[test]
fn a_publisher_that_crashes_loses_its_buffer() {
    let crash = r#"(what: Crash, target: (service: "api"), when: At("90s"))"#;
    let crash = format!(r#"faults=[({DOWN}, when: At("1min"), lasts: "1min"), {crash}]"#);
    let results = run(RABBIT, DOWN, &[&crash, r#"components.orders.publisher=(timeout: "10ms", buffer: 1000)"#]);
    assert_between(value(&results, "orders", "unsent"), 115.0, 185.0);
}

#[test]
fn a_broker_outage_fails_unrelated_requests_unless_publishers_stop_waiting() {
    let failed = |overrides: &[&str]| {
        let results = support::run("broker-outage", overrides);
        ["readers", "buyers"].map(|workload| value(&results, workload, "failed"))
    };
    assert!(failed(&[])[0] > 2_000.0);
    let [readers, buyers] = failed(&[r#"components.events.publisher=(timeout: "100ms")"#]);
    assert!(readers == 0.0 && buyers > 500.0, "{readers} {buyers}");
    assert_eq!(failed(&[r#"components.events.publisher=(timeout: "10ms", buffer: 10000)"#]), [0.0, 0.0]);
}

#[test]
fn a_backlog_is_traced_to_the_unreachable_broker() {
    let root = |results: &Results| {
        let backlog = results.troubles.iter().find(|incident| incident.harm() == Harm::Backlog).expect("a backlog");
        backlog.why.chain.last().expect("a cause").kind.label()
    };
    assert_eq!(root(&run(STREAM, r#"what: Partition, target: (service: "worker")"#, &[])), "unreachable broker");
    for broker in ALL {
        let buffer = r#"components.orders.publisher=(timeout: "10ms", buffer: 10000, buffer_ttl: "1h")"#;
        assert_eq!(root(&run(broker, DOWN, &[buffer])), "unreachable broker");
    }
}
