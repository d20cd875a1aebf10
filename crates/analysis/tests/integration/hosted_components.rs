//! Tests streams, queues and caches that run on the pods of a service.

use sim_core::harm::Harm;
use sim_core::results::Results;

use crate::helpers::{causes_of, errors_with, near, run_with, value};

/// A shop publishes 100 records per second to three brokers, and waits up to a second for each.
const KAFKA: &str = r#"Scenario(
    name: "Kafka", duration: "4min", warm_up: "0s", sample_every: "1s",
    components: { "log": Stream(
        to: "billing", partitions: 12, host: "kafka", replication: (factor: 3, min_in_sync: 2), publisher: (timeout: "1s"),
    ) },
    services: {
        "shop": (workers: None, endpoints: { "buy": [Use(of: "log")] }),
        "billing": (workers: None, endpoints: { "charge": [Work("1ms")] }),
        "kafka": (replicas: 3, workers: 1, stateful: (), pod: (startup: "20s"), probes: (readiness: (period: "5s")),
            endpoints: { "produce": [Work("1ms")] }),
    },
    workloads: { "users": (to: "shop", rate: "100/s", arrivals: Deterministic) },
)"#;
const QUORUM_QUEUE: &str = r#"components.log=Queue(to: "billing", prefetch: 50, host: "kafka", queue_type: Quorum, publisher: (timeout: "100ms"))"#;
const ROLLING_RESTART: &str = r#"releases=[(service: "kafka", when: At("1min"), version: (name: "v2"))]"#;
/// Each broker gets 3.3 MB per second from each other, and can fetch only 4 MB.
const SLOW_CATCH_UP: [&str; 2] =
    ["components.log.replication.record_size=100kB", "components.log.replication.copy_rate=4MB"];

fn kafka(overrides: &[&str]) -> Results {
    run_with(KAFKA, overrides)
}

/// One fault on a pod of `service`, from 1 min.
fn on_pod(service: &str, what: &str, pod: u32, lasts: &str) -> String {
    format!(
        r#"faults=[(what: {what}, target: (service: "{service}", pod: {pod}), when: At("1min"), lasts: "{lasts}")]"#
    )
}

fn of_log(results: &Results, name: &str) -> f64 {
    value(results, "component", "log", name)
}

fn failed(results: &Results) -> f64 {
    value(results, "workload", "users", "failed")
}

#[test]
fn the_leaders_are_spread_over_the_brokers_and_have_their_capacity() {
    let healthy = kafka(&["workloads.users.rate=2400/s", "duration=20s"]);
    assert_eq!(failed(&healthy), 0.0);
    near(of_log(&healthy, "handled"), 48_000.0, 0.001);

    let saturated = kafka(&[r#"workloads.users.rate=Steps([("0s", "100/s"), ("20s", "4000/s")])"#, "duration=40s"]);
    assert!(of_log(&saturated, "published") <= 2_000.0 + 20.0 * 3_000.0);
    let causes = causes_of(&saturated, Harm::Requests);
    assert!(causes.contains("kafka is saturated"), "{causes}");
}

#[test]
fn a_crashed_broker_holds_up_all_partitions_until_it_is_fenced() {
    let results = kafka(&[&on_pod("kafka", "Crash", 0, "1min")]);

    // The records of the last second of the 9 are acknowledged in time.
    near(failed(&results), 800.0, 0.05);
    assert_eq!([of_log(&results, "lost"), of_log(&results, "failovers")], [0.0, 4.0]);
    assert!(of_log(&results, "under_replicated") > 0.0);
}

#[test]
fn without_replicas_a_third_of_the_partitions_goes_offline() {
    let results = kafka(&["components.log.replication=()", &on_pod("kafka", "Pause", 1, "69s")]);

    near(of_log(&results, "offline"), 4.0 * 60.0 / 240.0, 0.02);
    near(failed(&results), 6_800.0 / 3.0, 0.1);
}

#[test]
fn a_new_pod_does_not_get_the_volume_of_a_lost_node_while_it_cannot_copy_its_partitions() {
    let loss = on_pod("kafka", "LoseNodes", 0, "20min");
    let settings = ["duration=25min", "services.kafka.stateful=None", "workloads.users.rate=1/s", &loss];
    let unreplicated = "components.log.replication=()";
    let forced = r#"actions=[(do: ForceDeletePods, when: At("4min"))]"#;
    let crash = loss
        .replace(")]", r#"), (what: Crash, target: (service: "kafka", pod: 1), when: At("10min"), lasts: "5min")]"#);
    // The pod is replaced after 6 minutes, and the node returns after 20.
    let cases: [(&[&str], &str, f64); 5] = [
        (&[unreplicated, &crash], "offline", 4.0 * 25.0),
        (&[unreplicated], "offline", 4.0 * 20.0),
        (&[unreplicated, forced], "offline", 4.0 * 9.0),
        (&[r#"components.log=Queue(to: "billing", host: "kafka")"#], "offline", 20.0),
        (&[], "under_replicated", 12.0 * 6.0),
    ];

    for (changes, metric, partition_minutes) in cases {
        let results = kafka(&[&settings[..], changes].concat());
        near(of_log(&results, metric) * 25.0, partition_minutes, 0.05);
        assert_eq!(of_log(&results, "lost"), 0.0, "{changes:?}");
    }
}

#[test]
fn a_graceful_stop_hands_over_the_partitions() {
    assert_eq!(failed(&kafka(&[ROLLING_RESTART])), 0.0);
    assert!(failed(&kafka(&[ROLLING_RESTART, "components.log.replication.hand_over=false"])) > 2_000.0);
}

#[test]
fn a_rolling_restart_can_outrun_the_replicas() {
    let hasty = kafka(&[&SLOW_CATCH_UP[..], &[ROLLING_RESTART]].concat());
    assert!(failed(&hasty) > 1_000.0);
    assert_eq!(of_log(&hasty, "lost"), 0.0);
    let causes = causes_of(&hasty, Harm::Requests);
    assert!(causes.contains("partitions of log have"), "{causes}");
}

#[test]
fn a_catch_up_takes_the_time_of_its_bytes() {
    let two_brokers =
        ["services.kafka.replicas=2", "components.log.partitions=1", "components.log.replication=(factor: 2)"];
    let rates = ["components.log.replication.record_size=100kB", "components.log.replication.copy_rate=15MB"];
    let results = kafka(&[&two_brokers[..], &rates, &[&on_pod("kafka", "Pause", 1, "30s")]].concat());

    // It is fenced after 9 s, and makes up for 30 s of 10 MB per second with the 5 MB that are left.
    near(of_log(&results, "under_replicated") * 240.0, 21.0 + 60.0, 0.05);
}

#[test]
fn a_pod_without_a_volume_copies_everything_and_the_last_one_loses_it() {
    let deletion = r#"faults=[(what: DeletePods, target: (service: "kafka", pod: 0), when: At("1min"))]"#;
    let replicated = kafka(&[deletion, r#"components.log.replication=(factor: 3, volumes: false, stored: "6000MiB")"#]);
    assert_eq!(of_log(&replicated, "lost"), 0.0);
    // The copy takes a minute or more, where one with a volume takes no time.
    assert!(of_log(&replicated, "under_replicated") > 3.0 * of_log(&kafka(&[deletion]), "under_replicated"));

    let single = kafka(&[deletion, "components.log.replication=(volumes: false)"]);
    near(of_log(&single, "lost"), 2_000.0, 0.1);
}

#[test]
fn a_leader_that_is_cut_off_loses_records_only_if_it_acknowledges_them_alone() {
    let cut = r#"faults=[(what: Partition, from: (service: "kafka"), target: (service: "kafka", pod: 0),
        when: At("1min"), lasts: "30s")]"#;
    assert_eq!(of_log(&kafka(&[cut]), "lost"), 0.0);

    let results = kafka(&[cut, "components.log.replication.acks=Leader"]);
    near(of_log(&results, "lost"), 300.0, 0.2);
    assert!(causes_of(&results, Harm::LostWrites).contains("(acks: Leader)"));
}

#[test]
fn an_unclean_election_trades_records_for_availability() {
    let faults = r#"faults=[(what: Pause, target: (service: "kafka", pod: 1), when: At("1min"), lasts: "40s"),
        (what: Pause, target: (service: "kafka", pod: 0), when: At("99s"), lasts: "1min")]"#;
    let with = |is_unclean: bool| {
        let replication = format!("components.log.replication=(factor: 2, unclean_election: {is_unclean})");
        kafka(&[faults, "services.kafka.replicas=2", "components.log.partitions=1", &replication])
    };

    let clean = with(false);
    assert_eq!(of_log(&clean, "lost"), 0.0);
    near(of_log(&clean, "offline") * 240.0, 51.0, 0.03);

    let unclean = with(true);
    near(of_log(&unclean, "lost"), 3_900.0, 0.02);
    assert_eq!(of_log(&unclean, "offline"), 0.0);
    assert!(causes_of(&unclean, Harm::LostWrites).contains("unclean_election"));
}

#[test]
fn one_slow_broker_fills_the_buffer_for_all() {
    let slow = on_pod("kafka", "Slow(100.0)", 2, "2min");
    let buffered = |more: &str| {
        let publisher = format!(r#"components.log.publisher=(timeout: "0s", buffer: 200, {more})"#);
        kafka(&[&slow, "components.log.replication=()", &publisher])
    };

    // The slow broker takes 10 records per second, so the buffer admits 30 once it is full after 9 s.
    let results = buffered("");
    near(failed(&results), 111.0 * 70.0, 0.1);
    let causes = causes_of(&results, Harm::Requests);
    assert!(causes.contains("buffers of the publishers of log are full") && causes.contains("kafka"), "{causes}");

    let blocking = buffered(r#"max_block: "5min""#);
    assert_eq!(failed(&blocking), 0.0);
    assert!(value(&blocking, "workload", "users", "latency.p99") > 30_000.0);
    assert!(of_log(&buffered(r#"buffer_ttl: "5s""#), "unsent") > 1_000.0);
}

#[test]
fn a_silent_broker_delays_the_clients_that_connect_for_each_record() {
    let connecting = r#"components.log.publisher=(timeout: "1s", bootstrap_timeout: "2s")"#;
    let silent = on_pod("kafka", "Pause", 0, "69s");

    // A third of the clients try the silent broker first, also in the minute after it has been fenced.
    let results = kafka(&[&silent, connecting]);
    near(failed(&results) - failed(&kafka(&[&silent])), 6_000.0 / 3.0, 0.1);
    assert!(causes_of(&results, Harm::Requests).contains("wait for a silent broker"));

    let refusing = on_pod("kafka", "Crash", 0, "69s");
    assert_eq!(failed(&kafka(&[&refusing, connecting])), failed(&kafka(&[&refusing])));
}

#[test]
fn a_broker_takes_no_more_records_than_its_disk_writes() {
    let results = kafka(&[r#"components.log.replication=(record_size: "100kB", disk_rate: "2MB")"#]);
    near(of_log(&results, "published"), 3.0 * 20.0 * 240.0, 0.02);
}

#[test]
fn a_catch_up_takes_disk_time_from_the_clients() {
    let with = |disk: &str, faults: &str| {
        let replication = format!(
            r#"components.log.replication=(factor: 2, record_size: "100kB", copy_rate: "500MB", volumes: false,
                stored: "3GB", {disk})"#
        );
        kafka(&[&replication, faults, "components.log.partitions=48", "components.log.publisher.timeout=300ms"])
    };
    let replaced = r#"faults=[(what: DeletePods, target: (service: "kafka", pod: 0), when: At("1min"))]"#;

    assert_eq!(failed(&with("", replaced)), 0.0);
    assert_eq!(failed(&with(r#"disk_rate: "8MB""#, "faults=[]")), 0.0);
    let results = with(r#"disk_rate: "8MB""#, replaced);
    let causes = causes_of(&results, Harm::Requests);
    assert!(failed(&results) > 100.0 && causes.contains("disks of the brokers of log are saturated"), "{causes}");
}

#[test]
fn a_quorum_queue_fails_over_and_a_classic_queue_waits_for_its_pod() {
    let killed = kafka(&[QUORUM_QUEUE, &on_pod("kafka", "Crash", 0, "1min")]);
    near(failed(&killed), 20.0, 0.2);
    assert_eq!([of_log(&killed, "lost"), of_log(&killed, "failovers")], [0.0, 1.0]);

    let pause = on_pod("kafka", "Pause", 0, "1min");
    near(failed(&kafka(&[QUORUM_QUEUE, &pause])), 750.0, 0.05);
    assert_eq!(failed(&kafka(&[QUORUM_QUEUE, &on_pod("kafka", "Pause", 1, "1min")])), 0.0);
    near(failed(&kafka(&[&QUORUM_QUEUE.replace("Quorum", "Classic"), &pause])), 6_000.0, 0.05);

    let majority = pause.replace("pod: 0", "count: 2");
    near(failed(&kafka(&[QUORUM_QUEUE, &majority])), 6_000.0, 0.05);
}

#[test]
fn every_acknowledged_record_is_processed_after_any_fault() {
    for component in ["components.log.partitions=12", QUORUM_QUEUE] {
        for what in ["Crash", "Pause", "LoseNodes", "Partition", r#"Loss(share: "50%")"#, r#"Errors("100%")"#] {
            let patient = r#"components.log.publisher=(timeout: "0s", buffer: 100000, buffer_ttl: "10min")"#;
            let until = r#"workloads.users.rate=Steps([("0s", "100/s"), ("100s", "0/s")])"#;
            let results = kafka(&[component, patient, until, &on_pod("kafka", what, 0, "30s"), "duration=10min"]);

            assert_eq!(of_log(&results, "published"), value(&results, "workload", "users", "ok"), "{component} {what}");
            assert!(of_log(&results, "message_age.max") < 300.0, "{component} {what}");
            assert_eq!([of_log(&results, "lost"), of_log(&results, "unsent")], [0.0, 0.0], "{component} {what}");
        }
    }
}

#[test]
fn brokers_that_are_also_controllers_elect_no_leader_without_a_majority() {
    let two_crash = r#"faults=[(what: Crash, target: (service: "kafka", count: 2), when: At("1min"), lasts: "1min")]"#;
    let with = |controllers: bool| {
        kafka(&[two_crash, &format!("components.log.replication=(factor: 3, controllers: {controllers})")])
    };

    near(failed(&with(false)), 800.0, 0.05);
    let combined = with(true);
    assert!((5_900.0..10_000.0).contains(&failed(&combined)), "{}", failed(&combined));
    assert!(causes_of(&combined, Harm::Requests).contains("the controllers of log have no majority"));
}

#[test]
fn the_surge_pod_of_a_deployment_takes_the_place_of_the_broker_that_stops() {
    for component in ["components.log.partitions=12", QUORUM_QUEUE] {
        let results = kafka(&[component, "services.kafka.stateful=None", ROLLING_RESTART]);

        assert!(failed(&results) <= 30.0, "{component}: {}", failed(&results));
        assert!(of_log(&results, "failovers") > 0.0 && of_log(&results, "lost") == 0.0, "{component}");
    }
}

#[test]
fn a_rollout_without_a_readiness_probe_is_blamed_although_it_ends_at_once() {
    for (publisher, harm) in
        [(r#"(timeout: "1s")"#, Harm::Requests), (r#"(timeout: "0s", buffer: 9000)"#, Harm::Backlog)]
    {
        let publisher = format!("components.log.publisher={publisher}");
        let causes = causes_of(&kafka(&["services.kafka.probes=()", &publisher, ROLLING_RESTART]), harm);
        assert!(causes.contains("the rollout of kafka v2"), "{causes}");
    }
}

#[test]
fn a_message_on_its_way_to_a_paused_leader_goes_to_the_next_one() {
    let patient = "components.log.publisher.timeout=10s";
    assert_eq!(failed(&kafka(&[QUORUM_QUEUE, patient, &on_pod("kafka", "Pause", 0, "1min")])), 0.0);
}

#[test]
fn a_queue_whose_only_node_is_down_refuses_its_publishers() {
    let classic = r#"components.log=Queue(to: "billing", host: "kafka", publisher: (timeout: "1min"))"#;
    assert!(failed(&kafka(&[classic, &on_pod("kafka", "Crash", 0, "20s")])) >= 2_000.0);
}

#[test]
fn producers_and_followers_share_a_limited_link() {
    // Pod 0 gets 333 kB per second from the producer, and as much from each of the other brokers.
    let with = |limit: &str| {
        let link = on_pod("kafka", &format!(r#"Bandwidth(per_second: "{limit}", message: "10kB")"#), 0, "2min");
        failed(&kafka(&["components.log.replication.record_size=10kB", &link]))
    };

    assert_eq!(with("1400kB"), 0.0);
    assert!(with("800kB") > 1_000.0, "{}", with("800kB"));
}

#[test]
fn the_copy_rate_limits_a_fetch_of_any_size() {
    let slow = r#"components.log.replication=(factor: 3, min_in_sync: 3, copy_rate: "10KiB", lag_max: "1h")"#;
    let results = kafka(&[slow, r#"components.log.publisher=(timeout: "0s", buffer: 100000)"#]);
    assert!(of_log(&results, "published") <= 3.0 * 10.0 * 240.0);
}

#[test]
fn a_queue_without_volumes_loses_its_backlog_with_its_last_replica() {
    let flushed = |volumes: bool, pods: u32| {
        let faults = format!(
            r#"faults=[(what: Crash, target: (service: "billing"), when: At("50s"), lasts: "2min"),
                (what: DeletePods, target: (service: "kafka", count: {pods}), when: At("1min"))]"#
        );
        of_log(&kafka(&[QUORUM_QUEUE, &format!("components.log.volumes={volumes}"), &faults]), "flushed")
    };

    assert_eq!([flushed(true, 3), flushed(false, 1)], [0.0, 0.0]);
    near(flushed(false, 3), 1_000.0, 0.05);
}

#[test]
fn a_backlog_in_memory_gets_its_broker_killed() {
    let memory = r#"services.kafka.memory=(base: "100MiB", per_request: "0B", limit: "200MiB")"#;
    let consumer_down = on_pod("billing", "Crash", 0, "1min");
    let with =
        |size: &str| kafka(&[QUORUM_QUEUE, memory, &consumer_down, &format!("components.log.message_memory={size}")]);

    assert_eq!(failed(&with("1KiB")), 0.0);
    let causes = causes_of(&with("100KiB"), Harm::Requests);
    assert!(causes.contains("pods of kafka are OOM-killed"), "{causes}");
}

#[test]
fn a_consumer_that_holds_a_message_for_half_an_hour_loses_its_channel() {
    // The consumer needs 50 minutes for the 200 messages that it prefetches.
    let slow = [
        r#"components.log=Queue(to: "billing", prefetch: 200, host: "kafka")"#,
        r#"services.billing=(workers: 1, endpoints: { "charge": [Sleep("15s")] })"#,
        r#"workloads.users=(to: "shop", arrivals: Herd(at: "1s", count: 200))"#,
        "duration=55min",
        "sample_every=10s",
    ];
    let with = |change: &str| kafka(&[&slow[..], &[change]].concat());

    let results = kafka(&slow);
    near(of_log(&results, "redelivered"), 80.0, 0.02);
    let causes = causes_of(&results, Harm::Redelivery);
    assert!(causes.contains("longer than the consumer timeout of log (30min)"), "{causes}");

    assert_eq!(of_log(&with("components.log.prefetch=10"), "redelivered"), 0.0);
    assert_eq!(of_log(&with("components.log.consumer_timeout=1h"), "redelivered"), 0.0);
    assert_eq!(of_log(&with("components.log.host=None"), "redelivered"), 0.0);
}

#[test]
fn a_broker_that_is_saturated_after_a_failover_is_blamed_instead_of_the_failover() {
    let results = kafka(&[
        "services.kafka.replicas=2",
        r#"services.kafka.endpoints.produce=[Work("12ms")]"#,
        "components.log.replication=(factor: 2, acks: Leader)",
        r#"components.log.publisher=(timeout: "0s", buffer: 700)"#,
        &on_pod("kafka", "Crash", 0, "1h"),
    ]);
    let causes = causes_of(&results, Harm::Requests);
    assert!(causes.contains("kafka is saturated") && !causes.contains("no leader"), "{causes}");
}

#[test]
fn a_host_that_cannot_keep_the_partitions_is_an_error() {
    for (change, error) in [
        ("services.kafka.replicas=2", "needs at least 3 pods"),
        ("components.log.host=None", "requires a `host`"),
        ("components.log.host=zookeeper", "zookeeper"),
        ("components.log.replication.min_in_sync=4", "between 1 and `factor` (3)"),
        ("components.log.publisher.max_block=1s", "requires a `buffer` and a `host`"),
        (r#"faults=[(what: Crash, target: (component: "log"), when: At("1min"))]"#, r#"runs on the pods of "kafka""#),
    ] {
        let errors = errors_with(KAFKA, change);
        assert!(errors.contains(error), "{change}: {errors}");
    }
}

/// All 1,000 keys are in a cache on four pods, each of which serves 1,000 operations per second.
const REDIS: &str = r#"Scenario(
    name: "Redis", duration: "2min", warm_up: "0s", sample_every: "1s",
    components: { "pages": Cache(shared: true, entries: 1000, preloaded: 1000, host: "redis", timeout: "100ms") },
    services: {
        "shop": (workers: None, endpoints: { "view": [Use(of: "pages", steps: [Call(to: "db")])] }),
        "redis": (replicas: 4, workers: 1, stateful: (), endpoints: { "get": [Work("1ms")] }),
        "db": (workers: None, endpoints: { "read": [Work("10ms")] }),
    },
    workloads: { "users": (to: "shop", rate: "500/s", keys: Uniform(keys: 1000)) },
)"#;

fn fetches(results: &Results) -> f64 {
    value(results, "service", "db", "ok")
}

#[test]
fn a_cache_loses_the_share_of_a_pod() {
    assert_eq!(fetches(&run_with(REDIS, &[])), 0.0);

    // A quarter of the lookups fails for 10 s, and a quarter of the keys is then fetched again.
    near(fetches(&run_with(REDIS, &[&on_pod("redis", "Crash", 2, "10s")])), 1_250.0 + 250.0, 0.15);
    let required = run_with(REDIS, &[&on_pod("redis", "Pause", 2, "10s"), "components.pages.required=true"]);
    // After the pause, the pod takes 1.4 s to work off the lookups that have timed out.
    near(failed(&required), 11.4 * 125.0, 0.15);
    assert_eq!(fetches(&required), 0.0);
}

#[test]
fn a_cache_saturates_with_its_pods() {
    let sale = r#"workloads.users.rate=Steps([("0s", "500/s"), ("30s", "6000/s")])"#;
    let results = run_with(REDIS, &[sale, "components.pages.required=true", "duration=50s"]);

    assert!(failed(&results) > 20.0 * 2_000.0 * 0.95);
    let causes = causes_of(&results, Harm::Requests);
    assert!(causes.contains("redis is saturated") && causes.contains("traffic from users"), "{causes}");
}

/// Ten lookups reach one pod at the same moment.
const TEN_AT_ONCE: [&str; 2] = [
    "services.redis.replicas=1",
    r#"workloads.users=(to: "shop", arrivals: Herd(at: "1min", count: 10), keys: Uniform(keys: 1000))"#,
];

#[test]
fn a_cache_server_with_one_thread_replies_after_all_the_commands_that_it_has_read() {
    let event_loop = ["services.redis.workers=None", "services.redis.event_loop=true"];
    let sleeping = [&event_loop[..], &[r#"services.redis.endpoints.get=[Work("1ms"), Sleep("1ms")]"#]].concat();
    // The last three reply after each command.
    let cases: [(&[&str], f64); 5] = [
        (&[], 10.0),
        (&event_loop, 10.0),
        (&["services.redis.workers=2"], 3.0),
        (&["services.redis.discipline=Lifo"], 5.5),
        (&sleeping, 6.5),
    ];

    for (threads, mean_ms) in cases {
        let results = run_with(REDIS, &[&TEN_AT_ONCE, threads].concat());
        near(value(&results, "workload", "users", "latency.mean"), mean_ms, 0.01);
    }
}

#[test]
fn a_cache_server_that_crashes_loses_the_replies_that_it_has_not_written() {
    let crash = r#"faults=[(what: Crash, target: (service: "redis"), when: At("60005500us"), lasts: "10s")]"#;
    let results = run_with(REDIS, &[&TEN_AT_ONCE[..], &[crash, "components.pages.required=true"]].concat());
    assert_eq!(failed(&results), 10.0);
}

#[test]
fn a_proxy_that_exits_loses_the_replies_that_its_server_has_not_written() {
    let changes = [
        r#"services.redis.pod.containers=[(name: "proxy", work: "1us")]"#,
        r#"faults=[(what: Crash, target: (service: "redis", container: "proxy"), when: At("60005500us"), lasts: "10s")]"#,
        "components.pages.required=true",
    ];

    // Five commands have run, but only the first batch of two has its replies.
    assert_eq!(failed(&run_with(REDIS, &[&TEN_AT_ONCE[..], &changes].concat())), 8.0);
}

#[test]
fn a_wait_at_a_cache_is_blamed_on_its_origin_only_if_its_host_keeps_up() {
    let slow_origin = [
        r#"components.pages=Cache(shared: true, entries: 1000, preloaded: 1000, host: "redis", coalesce: Collapse,
            ttl: "5s", timeout: "10s")"#,
        r#"services.db.endpoints.read=[Work("3s")]"#,
        "workloads.users.keys=Uniform(keys: 200)",
    ];

    for (work, blames_origin) in [("1ms", true), ("8ms", false)] {
        let lookup = format!(r#"services.redis.endpoints.get=[Work("{work}")]"#);
        let results = run_with(REDIS, &[&slow_origin[..], &[&lookup]].concat());
        let causes = format!("{:?}", results.troubles[0].why.chain);

        assert!(causes.contains("requests wait for pages"), "{causes}");
        assert_eq!(causes.contains("waiting for normal processing at db"), blames_origin, "{causes}");
    }
}

#[test]
fn a_write_to_a_required_cache_fails_with_its_pod() {
    let write = r#"services.shop.endpoints.view=[Use(of: "pages", to: "write", steps: [Call(to: "db")])]"#;
    let crash = on_pod("redis", "Crash", 2, "10s");

    assert_eq!(failed(&run_with(REDIS, &[write, &crash])), 0.0);
    near(failed(&run_with(REDIS, &[write, &crash, "components.pages.required=true"])), 1_250.0, 0.15);
}

#[test]
fn lookups_that_time_out_are_traced_to_the_saturated_host() {
    let sale = r#"workloads.users.rate=Steps([("0s", "500/s"), ("30s", "5000/s")])"#;
    let causes = causes_of(&run_with(REDIS, &[sale, "services.db.workers=10", "duration=50s"]), Harm::Requests);
    assert!(causes.contains("count as misses") && causes.contains("redis is saturated"), "{causes}");
}

#[test]
fn the_entries_of_a_cache_count_towards_the_memory_of_its_pods() {
    let cache = r#"components.pages=Cache(shared: true, bytes: "1GiB", entry: Constant("1MiB"), host: "redis", required: true)"#;
    let with = |limit: &str| {
        run_with(
            REDIS,
            &[cache, &format!(r#"services.redis.memory=(base: "0B", per_request: "0B", limit: "{limit}")"#)],
        )
    };

    assert_eq!(failed(&with("256MiB")), 0.0);
    let causes = causes_of(&with("200MiB"), Harm::Requests);
    assert!(causes.contains("pods of redis are OOM-killed"), "{causes}");
}

#[test]
fn connections_that_clients_keep_count_towards_the_limit_of_the_host() {
    let php = ["services.shop.replicas=4", "services.shop.workers=25", "components.pages.required=true"];
    let with = |limit: u32, kept: &str| {
        let changes = [format!("services.redis.connections={limit}"), format!("components.pages.connections={kept}")];
        run_with(REDIS, &[&php[..], &[changes[0].as_str(), changes[1].as_str()]].concat())
    };

    assert_eq!(failed(&with(100, "25")), 0.0);
    let refused = with(60, "25");
    near(failed(&refused), 0.4 * 60_000.0, 0.05);
    assert!(causes_of(&refused, Harm::Requests).contains("redis has reached its connection limit"));

    let is_gap = |limit| format!("{:?}", with(limit, "None")).contains("may keep one each");
    assert!(is_gap(60) && !is_gap(100));
}

#[test]
fn warming_loads_the_keys_through_the_backend() {
    let flush = r#"faults=[(what: Flush("pages"), when: At("1min"))]"#;
    let with =
        |rate: &str| run_with(REDIS, &[flush, "components.pages.warm=1000", &format!("workloads.users.rate={rate}")]);

    near(fetches(&with("1/s")), 1_000.0, 0.01);
    // Warming takes 11 ms for each key, so requests find many keys missing.
    assert!(value(&with("100/s"), "component", "pages", "hit_ratio") < 98.0);
}
