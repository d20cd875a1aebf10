//! Tests the delivery rules of RabbitMQ, SQS and Kafka.

use models::component::Queue;
use models::component::queue::Broker;
use sim_core::{SimDuration, Time};

use super::{assert_between, value};
use crate::support::incident_scenarios::{load, path, run};

fn broker(settings: &str) -> Broker {
    Broker::new(&serde_json::from_str::<Queue>(&format!(r#"{{"to": "", {settings}}}"#)).unwrap())
}

fn at(seconds: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(seconds)
}

#[test]
fn prefetched_messages_do_not_overflow_the_request_queue() {
    for prefetch in [100, 0] {
        let queue = format!(r#"components.jobs=Queue(to: "worker/do", prefetch: {prefetch})"#);
        let results = run("visibility", &[&queue, "services.worker.queue=10"]);
        assert_eq!(value(&results, "jobs", "redelivered"), 0.0);
        assert_eq!(value(&results, "jobs", "delivered"), 100.0);
        assert_eq!(value(&results, "jobs", "waiting"), 0.0);
    }
}

#[test]
fn polled_records_do_not_overflow_the_request_queue() {
    let overrides = ["faults=[]", "duration=1min", "services.worker.workers=1", "services.worker.queue=0"];
    assert_eq!(value(&run("broker-partition", &overrides), "orders", "retried"), 0.0);
}

#[test]
fn a_failed_sqs_message_stays_hidden_until_its_visibility_timeout() {
    let p99 = |more: &[&str]| value(&run("sqs", &[&["workloads.users.rate=3/s"], more].concat()), "jobs", "delay.p99");
    assert_between(p99(&[]), 290_000.0, 310_000.0);
    // A consumer can shorten the wait with `ChangeMessageVisibility`.
    assert_between(p99(&["components.jobs.redelivery_delay=1s"]), 2_900.0, 5_100.0);
}

#[test]
fn the_message_of_a_dead_sqs_consumer_stays_hidden_whatever_the_redelivery_delay() {
    let mut broker = broker(r#""visibility_timeout": "30s", "redelivery_delay": "1s""#);
    broker.publish(at(0), 0, None);
    broker.listen(at(0), 1, 1, 0);
    broker.leave(1);
    broker.fail(at(5), 1, true);
    assert_eq!(broker.next(), Some(at(30)));
}

#[test]
fn a_fifo_queue_processes_one_message_per_group_at_a_time() {
    let delivered = |keys: u32| {
        let keys = format!("workloads.users.keys=Uniform(keys: {keys})");
        let overrides = ["duration=1min", "services.worker.error_rate=0%", "components.jobs.fifo=true", &keys];
        value(&run("sqs", &overrides), "jobs", "delivered")
    };
    // Each message takes 1 s, so two message groups deliver only 2 of the 12 messages that arrive per second.
    assert_between(delivered(2), 112.0, 122.0);
    assert!(delivered(1_000) > 600.0);
}

#[test]
fn a_failing_message_blocks_its_group_until_it_is_dead_lettered() {
    let mut broker = broker(r#""visibility_timeout": "30s", "fifo": true, "max_deliveries": 2"#);
    for group in [7, 7, 8] {
        broker.publish_to_group(at(0), group, 0, None);
    }
    assert_eq!(
        [broker.receive(at(0)), broker.receive(at(0)), broker.receive(at(0))],
        [Some((1, 1)), Some((3, 1)), None]
    );
    broker.remove(3);
    broker.pass(at(30));
    assert_eq!([broker.receive(at(30)), broker.receive(at(30))], [Some((1, 2)), None]);
    broker.pass(at(60));
    assert_eq!(broker.receive(at(60)), Some((2, 1)));
}

#[test]
fn a_quorum_queue_dead_letters_after_21_deliveries_unless_the_limit_is_removed() {
    let slow = "workloads.users.rate=1/s";
    let results = run("quorum-queue", &[slow]);
    // Expect about 100 dead letters: the messages from the first 100 s of the outage reach the delivery limit, at one
    // per second.
    assert_between(value(&results, "jobs", "dead_letters"), 75.0, 125.0);
    let stated = run("quorum-queue", &[slow, "components.jobs.max_deliveries=21"]);
    assert_eq!(value(&results, "jobs", "delivered"), value(&stated, "jobs", "delivered"));
    let unlimited = run("quorum-queue", &[slow, "components.jobs.max_deliveries=None"]);
    assert!(unlimited.figures.iter().all(|result| result.metric.name != "dead_letters"));
}

#[test]
fn a_quorum_queue_delivers_two_high_priority_messages_for_each_normal_one() {
    let mut broker = broker(r#""queue_type": "Quorum""#);
    for priority in [0, 4, 0, 5, 9, 5, 200, 5] {
        broker.publish(at(0), priority, None);
    }
    let order: Vec<u32> = std::iter::from_fn(|| broker.receive(at(0))).map(|(message, _)| message).collect();
    assert_eq!(order, [4, 5, 1, 6, 7, 2, 8, 3]);
}

#[test]
fn check_warns_if_a_single_threaded_poll_loop_would_fall_behind() {
    let warns = |more: &[&str]| {
        let overrides = ["components.orders.partitions=24"].iter().chain(more).map(|text| (*text).to_owned());
        let warnings =
            gameday_analysis::warnings(&path("broker-partition.ron"), &overrides.collect::<Vec<_>>()).unwrap();
        warnings.render(false).contains("poll loop")
    };
    let slow = r#"services.worker.endpoints.do=[Sleep("250ms")]"#;
    assert!(warns(&[slow]));
    let loaded = load("broker-partition", &["components.orders.partitions=24", slow]);
    assert_eq!(gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs)[0].path, "services.worker");
    assert!(!warns(&[]));
    assert!(!warns(&[slow, "services.worker.workers=1"]));
    assert!(!warns(&[slow, "services.worker.replicas=8"]));
}
