//! Tests the failovers of databases against what Redis and Patroni do. `tests/reality/databases/` has the recordings.

use gameday_test_support::WrittenTables;
use sim_core::harm::Harm;
use sim_core::results::Results;

use crate::helpers::{causes_of, errors_with, near, run_with, value};

/// A client sends 100 writes per second to Redis with Sentinel, and waits up to 30 s for each.
const REDIS: &str = r#"Scenario(
    name: "Redis", duration: "2min", warm_up: "0s", sample_every: "1s",
    components: { "data": Database(records: 1000, replication: Leader(failover: Sentinel(down_after: "5s"))) },
    services: { "redis": (replicas: 3, workers: None, event_loop: true, stateful: (), endpoints: {
        "set": [Work("50us"), Use(of: "data", to: "write")],
        "hkeys": [Work("8500ms"), Use(of: "data")],
    }) },
    workloads: { "app": (to: "redis/set", rate: "100/s", arrivals: Deterministic, policies: [Timeout("30s")]) },
)"#;
const PAUSE: &str =
    r#"faults=[(what: Pause, target: (component: "data", member: Leader), when: At("30s"), lasts: "10s")]"#;
const CUT: &str = r#"faults=[(what: Partition, from: (service: "redis", member: Leader), target: (service: "redis"),
    when: At("30s"), lasts: "40s")]"#;
const SWITCHOVER: &str = r#"actions=[(do: Switchover, target: (component: "data"), when: At("30s"))]"#;
const SLOW_COMMAND: &str = r#"workloads.cron=(to: "redis/hkeys", arrivals: Herd(at: "30s", count: 1))"#;
/// The client sends a write only when it has the last response, as in the measurements of the real Redis.
const ONE_AT_A_TIME: &str =
    r#"workloads.app=(to: "redis/set", users: (count: 1, think: "10ms"), policies: [Timeout("30s")])"#;
const CLUSTER: [&str; 4] = [
    r#"components.data.replication.failover=RedisCluster(node_timeout: "5s")"#,
    "components.data.sharding=Slots(shards: 3)",
    "services.redis.replicas=6",
    "workloads.app.keys=Uniform(keys: 1)",
];
const PATRONI: [&str; 2] =
    [r#"components.etcd=Store(lease: "30s")"#, r#"components.data.replication.failover=Lease("etcd")"#];

fn redis(overrides: &[&str]) -> Results {
    run_with(REDIS, overrides)
}

fn of_data(results: &Results, name: &str) -> f64 {
    value(results, "component", "data", name)
}

fn failed(results: &Results) -> f64 {
    value(results, "workload", "app", "failed")
}

/// The claims of the causes of the lost writes, from the symptom to the root.
fn causes_of_loss(results: &Results) -> String {
    causes_of(results, Harm::LostWrites)
}

#[test]
fn a_client_that_stays_with_a_paused_primary_loses_ten_seconds_of_writes() {
    let results = redis(&[ONE_AT_A_TIME, PAUSE]);
    // The real Redis lost 820 to 1,002.
    near(of_data(&results, "lost"), 950.0, 0.1);
    assert_eq!(of_data(&results, "failovers"), 1.0);
    near(of_data(&results, "two_primaries.mean"), 13_400.0, 0.06);
    assert!(causes_of_loss(&results).starts_with("the former primary of data acknowledged writes"));

    let journal = results.entries("journal", ["what", "of"]);
    assert!(journal.contains(&["two primaries", "data"]), "{journal:?}");
}

#[test]
fn a_short_timeout_fencing_or_a_notification_prevents_that_loss() {
    for remedy in [
        r#"workloads.app.policies=[Timeout("500ms")]"#,
        "components.data.replication.fencing=Immediate",
        "components.data.replication.synchronous=Any(1)",
    ] {
        assert_eq!(of_data(&redis(&[PAUSE, remedy]), "lost"), 0.0, "{remedy}");
    }

    // These two leave only the write that was under way.
    for remedy in
        ["components.data.replication.clients=Notified", "components.data.replication.min_replicas_to_write=1"]
    {
        assert_eq!(of_data(&redis(&[ONE_AT_A_TIME, PAUSE, remedy]), "lost"), 1.0, "{remedy}");
    }
}

#[test]
fn a_slow_command_causes_a_failover() {
    for server in [&[][..], &["services.redis.event_loop=false", "services.redis.workers=1"]] {
        let results = redis(&[&[ONE_AT_A_TIME, SLOW_COMMAND], server].concat());
        // The real Redis lost 826 to 991.
        near(of_data(&results, "lost"), 950.0, 0.1);
        assert!(causes_of_loss(&results).contains("too busy to answer pings"), "{}", causes_of_loss(&results));
    }

    let shorter = redis(&[SLOW_COMMAND, r#"services.redis.endpoints.hkeys[0]=Work("4s")"#]);
    assert_eq!(of_data(&shorter, "failovers"), 0.0);
    let longer = [SLOW_COMMAND, r#"services.redis.endpoints.hkeys[0]=Work("12s")"#];
    assert_eq!(of_data(&redis(&[&CLUSTER[..], &longer].concat()), "failovers"), 1.0);
}

#[test]
fn late_pings_cause_a_failover() {
    let delay = r#"faults=[(what: Latency(delay: "8s"), from: (service: "redis", member: Leader),
        target: (service: "redis"), when: At("30s"), lasts: "20s")]"#;
    assert_eq!(of_data(&redis(&[delay]), "failovers"), 1.0);
    assert_eq!(of_data(&redis(&[&delay.replace("8s", "2s")]), "failovers"), 0.0);
}

#[test]
fn only_the_switchover_of_sentinel_loses_writes() {
    let results = redis(&[SWITCHOVER]);
    // The real Redis lost 927 to 1,107.
    near(of_data(&results, "lost"), 1_000.0, 0.05);
    assert!(causes_of_loss(&results).contains("a switchover of data"));

    let cluster = redis(&[&CLUSTER[..], &[SWITCHOVER]].concat());
    assert_eq!([of_data(&cluster, "lost"), of_data(&cluster, "failovers"), failed(&cluster)], [0.0, 3.0, 0.0]);

    let patroni = redis(&[&PATRONI[..], &[SWITCHOVER]].concat());
    assert_eq!([of_data(&patroni, "lost"), of_data(&patroni, "failovers")], [0.0, 1.0]);
    near(failed(&patroni), 150.0, 0.1);
}

#[test]
fn a_primary_that_returns_empty_destroys_everything_with_or_without_a_volume() {
    let deletion = r#"faults=[(what: DeletePods, target: (service: "redis", member: Leader), when: At("30s"))]"#;
    let in_memory = [deletion, "components.data.replication.persistence=Off", r#"services.redis.pod=(startup: "2s")"#];

    for failover in [r#"Sentinel(down_after: "5s")"#, r#"After("20s")"#] {
        for volumes in ["components.data.volumes=true", "components.data.volumes=false"] {
            let failover = format!("components.data.replication.failover={failover}");
            let results = redis(&[&in_memory[..], &[&failover, volumes]].concat());
            assert_eq!([of_data(&results, "destroyed"), of_data(&results, "failovers")], [1_000.0, 0.0], "{failover}");
            near(of_data(&results, "lost"), 3_000.0, 0.01);
        }
    }

    let patroni = redis(&[&in_memory[..], &PATRONI, &["components.data.volumes=false"]].concat());
    assert_eq!([of_data(&patroni, "destroyed"), of_data(&patroni, "lost")], [0.0; 2]);
}

#[test]
fn a_graceful_stop_can_hand_over_first() {
    let stop = r#"faults=[(what: DeletePods, target: (service: "redis", member: Leader), when: At("30s"))]"#;
    let slow_start = r#"services.redis.pod=(startup: "20s")"#;
    near(failed(&redis(&[stop, slow_start])), 660.0, 0.1);
    assert_eq!(failed(&redis(&[stop, slow_start, "components.data.replication.hand_over=true"])), 0.0);
}

#[test]
fn a_primary_that_is_cut_off_loses_writes_until_it_fences_itself() {
    // The cut lasts 40 s, and Sentinel demotes the former primary 10 s later.
    near(of_data(&redis(&[CUT]), "lost"), 5_000.0, 0.02);
    near(of_data(&redis(&[CUT, "components.data.replication.min_replicas_to_write=1"]), "lost"), 1_000.0, 0.02);
    near(of_data(&redis(&[CUT, "components.data.replication.fencing=Never"]), "lost"), 9_000.0, 0.02);

    let of_shard = CUT.replace("member: Leader", "member: Leader, shard: 1");
    near(of_data(&redis(&[&CLUSTER[..], &[&of_shard]].concat()), "lost"), 500.0, 0.02);
}

#[test]
fn an_isolated_follower_causes_no_failover() {
    let cut = CUT.replace("Leader", "Follower");
    assert_eq!(of_data(&redis(&[&cut]), "failovers"), 0.0);
    assert_eq!(of_data(&redis(&[&CLUSTER[..], &[&cut]].concat()), "failovers"), 0.0);
}

#[test]
fn sentinels_that_are_lost_with_their_pods_cannot_fail_over() {
    let loss = r#"faults=[(what: LoseNodes, target: (service: "redis", member: Leader), when: At("30s"))]"#;
    let two = [loss, "services.redis.replicas=2"];
    assert_eq!(of_data(&redis(&two), "failovers"), 0.0);
    let separate = redis(&[&two[..], &["components.data.replication.failover.separate=true"]].concat());
    assert_eq!(of_data(&separate, "failovers"), 1.0);
}

#[test]
fn a_patroni_leader_that_restarts_within_its_lease_leads_on() {
    let crash = r#"faults=[(what: Crash, target: (service: "redis", member: Leader), when: At("30s"), lasts: "5s")]"#;
    let results = redis(&[&PATRONI[..], &[crash]].concat());
    assert_eq!(of_data(&results, "failovers"), 0.0);
    near(failed(&results), 650.0, 0.05);

    let late = redis(&[&PATRONI[..], &[&crash.replace("5s", "35s")]].concat());
    assert_eq!(of_data(&late, "failovers"), 1.0);
}

#[test]
fn a_patroni_leader_steps_down_when_a_renewal_has_failed_for_its_timeout() {
    let cut = r#"faults=[(what: Partition, from: (service: "redis", member: Leader), target: (component: "etcd"),
        when: At("30s"), lasts: "9s")]"#;
    let with = |store: &str, seed: u32| {
        redis(&[&format!("components.etcd=Store({store})"), PATRONI[1], cut, &format!("seed={seed}")])
    };

    for seed in 1..=8 {
        assert_eq!(failed(&with(r#"lease: "60s""#, seed)), 0.0);

        // It steps down 4 to 6 s into the cut, and leads again at most 3.5 s after it.
        let hasty = with(r#"lease: "60s", renew_every: "2s", renew_timeout: "4s""#, seed);
        assert!((450.0..=850.0).contains(&failed(&hasty)), "{seed}: {}", failed(&hasty));
        assert_eq!(of_data(&hasty, "failovers"), 0.0);
    }

    let too_slow = errors_with(REDIS, r#"components.etcd=Store(lease: "30s", renew_every: "20s")"#);
    assert!(too_slow.contains("must be longer than `renew_every` (20s) and `renew_timeout` (10s)"), "{too_slow}");
}

#[test]
fn a_patroni_leader_that_renews_often_outlasts_a_longer_pause() {
    let pause = PAUSE.replace("10s", "17s");
    let failovers = |every: &str| {
        let store = format!(r#"components.etcd=Store(lease: "20s", renew_every: "{every}", renew_timeout: "3s")"#);
        let runs = (1..=8).map(|seed| redis(&[&store, PATRONI[1], &pause, &format!("seed={seed}")]));
        runs.map(|results| of_data(&results, "failovers")).sum::<f64>()
    };

    assert_eq!(failovers("2s"), 0.0);
    assert!(failovers("14s") >= 4.0);
}

#[test]
fn a_role_stays_with_its_pod_and_follows_a_failover() {
    let twice = r#"faults=[(what: Crash, target: (component: "data", member: Leader), when: Times(["20s", "60s"]), lasts: "15s")]"#;
    assert_eq!(of_data(&redis(&[twice]), "failovers"), 2.0);
    let results = redis(&[&twice.replace("Leader", "Follower")]);
    assert_eq!([of_data(&results, "failovers"), failed(&results)], [0.0; 2]);
}

#[test]
fn wrong_roles_and_settings_are_errors() {
    for (change, message) in [
        (&PAUSE.replace("Leader", "Number(1)")[..], "select one with `pod`"),
        (&PAUSE.replace("Leader", "Leader, shard: 1"), "shards are numbered from 0 to 0"),
        (&PAUSE.replace("member: Leader", "shard: 0"), "`shard` requires"),
        (r#"actions=[(do: Switchover, when: At("30s"))]"#, "must be a database with `Leader` replication"),
        (&SWITCHOVER.replace(r#""data""#, r#""data", member: Follower"#), "a switchover starts at the leader"),
        ("components.data.replication.min_replicas_max_lag=5s", "requires `min_replicas_to_write`"),
        ("components.data.replication.min_replicas_to_write=3", "at least 4"),
    ] {
        let errors = errors_with(REDIS, change);
        assert!(errors.contains(message), "{change}: {errors}");
    }
}

#[test]
fn followers_do_not_wait_for_the_timers_of_a_former_leader() {
    let faults = r#"faults=[
        (what: Partition, from: (service: "redis", pod: 0), target: (service: "redis", pod: 1), when: At("20s"), lasts: "5min"),
        (what: Partition, from: (service: "redis", pod: 0), target: (service: "redis", pod: 2), when: At("20s"), lasts: "5min"),
        (what: LoseNodes, target: (service: "redis", pod: 0), when: At("45s"), lasts: "9min"),
    ]"#;
    let settings = [
        faults,
        "duration=3min",
        "services.redis.replicas=5",
        "components.data.replication.synchronous=Any(2)",
        r#"workloads.app.policies=[Timeout("1s")]"#,
    ];
    // Writes fail only until the lease has expired and the successor is promoted.
    assert!(failed(&redis(&[&PATRONI[..], &settings].concat())) < 100.0 * 33.0);
}

/// Two followers serve reads with two cores each, and apply 300 writes per second.
const FOLLOWERS: &str = r#"Scenario(
    name: "Followers", duration: "2min", warm_up: "0s",
    components: { "data": Database(replication: Leader(reads: Any)) },
    services: { "db": (replicas: 3, workers: 200, cores: 2, endpoints: {
        "set": [Work("1ms"), Use(of: "data", to: "write")],
        "get": [Work("1ms"), Use(of: "data")],
    }) },
    workloads: {
        "writers": (to: "db/set", rate: "300/s", keys: Uniform(keys: 100000), policies: [Timeout("1s")]),
        "readers": (to: "db/get", rate: "300/s", keys: Uniform(keys: 100000), policies: [Timeout("1s")]),
    },
)"#;

#[test]
fn a_follower_catches_up_after_a_pause() {
    let pause = r#"faults=[(what: Pause, target: (service: "db", pod: 1), when: At("30s"), lasts: "10s")]"#;
    let results = run_with(FOLLOWERS, &[pause]);
    assert!(
        results.troubles.iter().all(|incident| incident.to_s.is_some_and(|end| end < 50.0)),
        "{:?}",
        results.troubles
    );
}

#[test]
fn followers_lag_while_their_cpu_is_saturated() {
    let spike = r#"workloads.readers.rate=Spike(base: "300/s", peak: "7000/s", at: "30s", hold: "20s")"#;
    let results = run_with(FOLLOWERS, &[spike]);
    assert!(of_data(&results, "lag.p99") > 1_000.0);
    assert!(results.troubles.iter().all(|incident| incident.to_s.is_some()), "{:?}", results.troubles);
}

#[test]
fn applying_writes_uses_the_cpu_and_the_disk() {
    let cpu = |apply: &str| value(&run_with(FOLLOWERS, &[apply]), "service", "db", "cpu");
    // Two followers each spend 0.3 more cores, out of six.
    near(cpu("components.data.replication.apply=1050us") - cpu("components.data.replication.apply=50us"), 10.0, 0.05);

    let slow_disk = r#"faults=[(what: DiskStress(100.0), target: (service: "db", member: Follower), when: At("30s"))]"#;
    assert!(of_data(&run_with(FOLLOWERS, &[slow_disk]), "lag.p99") > 10_000.0);
}

#[test]
fn a_copy_goes_as_fast_as_the_network_is_at_the_time() {
    // A copy of the 1,000,000 records takes 19.5 s. Until it is complete, the leader has no synchronous follower.
    let failed_with = |fault: &str| {
        let faults =
            format!(r#"faults=[(what: DeletePods, target: (service: "db", pod: 1), when: At("10s")), {fault}]"#);
        let settings = [
            &faults,
            "services.db.replicas=2",
            "components.data.volumes=false",
            "components.data.replication.synchronous=Any(1)",
        ];
        value(&run_with(FOLLOWERS, &settings), "workload", "writers", "failed") / 300.0
    };

    let limit = r#"(what: Bandwidth(per_second: "25MiB"), from: (service: "db"), target: (service: "db"), when: At("15s"), lasts: "10s")"#;
    near(failed_with(""), 19.0, 0.1);
    near(failed_with(limit) - failed_with(""), 5.0, 0.15);
}

/// A user creates a record, and polls it 126 ms later. From 1 min on, the follower is 500 ms behind.
const CREATE_THEN_POLL: &str = r#"Scenario(
    name: "Create, then poll", duration: "2min", warm_up: "0s",
    components: { "data": Database(replication: Leader(reads: Any)) },
    services: { "db": (replicas: 2, workers: 32, endpoints: {
        "read": [Work("1ms"), Use(of: "data")],
        "write": [Work("2ms"), Use(of: "data", to: "write")],
    }) },
    workloads: { "users": (
        rate: "20/s", keys: Uniform(keys: 1000000),
        visit: (think: "126ms", steps: { "create": (to: "db/write"), "poll": (to: "db/read") }),
    ) },
    faults: [(what: Latency(delay: "500ms"), from: (service: "db", pod: 0), target: (service: "db", pod: 1), when: At("1min"))],
)"#;

#[test]
fn a_journey_keeps_its_key_unless_a_step_asks_for_another() {
    let stale = |create: &str, poll: &str| {
        let keys = [("create", create), ("poll", poll)]
            .map(|(step, key)| format!("workloads.users.visit.steps.{step}.key={key}"));
        of_data(&run_with(CREATE_THEN_POLL, &[&keys[0], &keys[1]]), "stale")
    };

    near(of_data(&run_with(CREATE_THEN_POLL, &[]), "stale"), 600.0, 0.1);
    near(stale("New", "Previous"), 600.0, 0.1);
    assert_eq!([stale("New", "User"), stale("User", "New")], [0.0; 2]);
}

#[test]
fn a_stale_read_can_lose_a_journey() {
    let fresh = r#"services.db.endpoints.read[1]=Use(of: "data", to: "fresh_read")"#;
    let results = run_with(CREATE_THEN_POLL, &[fresh]);
    assert_eq!(value(&results, "workload", "users", "journeys.lost"), of_data(&results, "stale"));
    near(of_data(&results, "stale"), 600.0, 0.1);

    let quorum = run_with(CREATE_THEN_POLL, &[fresh, "components.data.replication=Quorum(write: 2, read: 1)"]);
    assert_eq!(value(&quorum, "workload", "users", "journeys.lost"), 0.0);
}

#[test]
fn a_fresh_read_misses_a_write_that_was_lost() {
    let get = r#"services.redis.endpoints.get=[Use(of: "data", to: "fresh_read")]"#;
    let journeys = r#"workloads.app=(rate: "20/s", visit: (think: "45s", steps: {
        "create": (to: "redis/set"), "poll": (to: "redis/get") }))"#;
    let results =
        redis(&[get, journeys, "duration=3min", "components.data.records=1000000", &CUT.replace("40s", "20s")]);
    near(of_data(&results, "lost"), 600.0, 0.15);
    near(value(&results, "workload", "app", "journeys.lost"), of_data(&results, "lost"), 0.05);
}

#[test]
fn a_master_without_a_majority_refuses_reads_too() {
    let cut = r#"faults=[(what: Partition, from: (service: "redis"), target: (service: "redis"), when: At("30s"),
        lasts: "60s")]"#;
    let reads = r#"services.redis.endpoints.set[1]=Use(of: "data")"#;
    let others = r#"services.redis.endpoints.hkeys=[Use(of: "data", to: "write")]"#;
    near(failed(&redis(&[&CLUSTER[..], &[cut, reads, others]].concat())), 6_000.0, 0.05);
}

#[test]
fn a_client_stays_with_a_paused_master_while_the_cluster_is_down() {
    let pause = PAUSE.replace("member: Leader", "member: Leader, shard: 1");
    near(of_data(&redis(&[&CLUSTER[..], &[&pause.replace("10s", "15s")]].concat()), "lost"), 1_500.0, 0.02);
}

#[test]
fn a_shard_is_destroyed_if_its_last_whole_replica_leaves_during_a_copy() {
    let deletion = r#"faults=[(what: DeletePods, target: (service: "db"), when: At("30s"))]"#;
    let settings = [deletion, "components.data.volumes=false", r#"services.db.pod=(termination: (pre_stop: "5s"))"#];
    assert_eq!(of_data(&run_with(FOLLOWERS, &settings), "destroyed"), 1_000_000.0);
}

#[test]
fn a_former_leader_is_not_fenced_while_its_replies_are_too_late() {
    let delay = CUT.replace("Partition", r#"Latency(delay: "8s")"#);
    near(of_data(&redis(&[&delay]), "lost"), 5_000.0, 0.05);
}

#[test]
fn a_follower_whose_acknowledgements_are_too_late_does_not_count() {
    let delay = CUT.replace("Partition", r#"Latency(delay: "20s")"#);
    let settings = [
        "components.data.replication.min_replicas_to_write=1",
        r#"components.data.replication.failover.down_after="1min""#,
    ];
    near(failed(&redis(&[&settings[..], &[&delay]].concat())), 3_000.0, 0.05);
}

#[test]
fn a_patroni_leader_that_is_never_fenced_outlives_its_lock() {
    let cut = r#"faults=[(what: Partition, from: (service: "redis", member: Leader), target: (component: "etcd"),
        when: At("30s"))]"#;
    let lost = |fencing: &str| of_data(&redis(&[&PATRONI[..], &[cut, fencing]].concat()), "lost");
    near(lost("components.data.replication.fencing=Never"), 6_500.0, 0.1);
    assert_eq!(lost("components.data.replication.fencing=Immediate"), 0.0);
}

#[test]
fn a_leader_that_restarts_during_a_failover_without_a_candidate_leads_on() {
    for seconds in ["5500ms", "6s", "6500ms", "7s"] {
        let crashes = format!(
            r#"faults=[
                (what: Crash, target: (component: "data", member: Follower, count: 2), when: At("20s"), lasts: "5min"),
                (what: Crash, target: (component: "data", member: Leader), when: At("30s"), lasts: "{seconds}"),
            ]"#
        );
        // The attempt lasts 1.1 s.
        assert!(failed(&redis(&[&crashes])) <= 100.0 * (7.0 + 1.1), "{seconds}");
    }
}

#[test]
fn only_the_pod_with_the_name_of_the_leader_takes_its_place() {
    let deletions = r#"faults=[
        (what: DeletePods, target: (service: "redis", pod: 2), when: At("30s")),
        (what: DeletePods, target: (service: "redis", pod: 0), when: At("38s")),
    ]"#;
    let pods = [r#"services.redis.pod=(startup: "10s")"#, "services.redis.stateful=(pod_management: Parallel)"];
    let results = redis(&[&pods[..], &[deletions, "components.data.volumes=false"]].concat());
    assert_eq!([of_data(&results, "destroyed"), of_data(&results, "failovers")], [0.0, 1.0]);
}

#[test]
fn a_switchover_replaces_a_failed_leader_or_hits_nothing() {
    let manual = "components.data.replication.failover=Manual";
    let later = SWITCHOVER.replace("30s", "35s");
    for fault in [PAUSE.to_owned(), PAUSE.replace("Pause", "Crash")] {
        assert_eq!(of_data(&redis(&[manual, &fault, &later]), "failovers"), 1.0, "{fault}");
    }

    let crash = PAUSE.replace("Pause", "Crash").replace("Leader", "Follower, count: 2");
    let results = redis(&[&crash, &later]);
    let has_missed =
        results.of_kind("action").any(|result| result.metric.name.starts_with("missed") && result.value > 0.0);
    assert!(has_missed && of_data(&results, "failovers") == 0.0);
}

#[test]
fn a_former_leader_stops_waiting_for_synchronous_followers() {
    let leader = r#"components.data.replication=Leader(failover: After("5s"), fencing: Never, clients: StayUntilError,
        synchronous: Any(1), patience: "10s")"#;
    let users = ONE_AT_A_TIME.replace(r#"Timeout("30s")"#, "");
    assert!(of_data(&redis(&[leader, &users, CUT]), "lost") > 7_000.0);
}

#[test]
fn separate_sentinels_do_not_notice_a_cut_between_the_replicas() {
    let separate = ["services.redis.replicas=2", "components.data.replication.failover.separate=true"];
    assert_eq!(of_data(&redis(&[&separate[..], &[CUT]].concat()), "failovers"), 0.0);
}

#[test]
fn a_follower_copies_everything_only_after_a_crash() {
    let settings = [
        "services.redis.replicas=2",
        "components.data.records=1000000",
        "components.data.replication.min_replicas_to_write=1",
    ];
    let failed_after = |what: &str| {
        let fault =
            format!(r#"faults=[(what: {what}, target: (component: "data", member: Follower), when: At("30s"))]"#);
        failed(&redis(&[&settings[..], &[&fault]].concat()))
    };
    assert!(failed_after("DeletePods") < 200.0);
    near(failed_after("Crash"), 2_500.0, 0.1);
}

#[test]
fn a_copy_starts_again_if_the_writes_overflow_the_replica_buffer() {
    // The writes have 2 MB per second. From the snapshot, they reach the soft limit after 34 s, and the hard one after 134 s.
    let settings = [
        "duration=8min",
        "components.data.record_size=20kB",
        "components.data.copy_rate=20MB",
        r#"faults=[(what: Crash, target: (component: "data", member: Follower), when: At("30s"))]"#,
    ];
    let no_soft_limit = "components.data.replication.replica_buffer_soft=0B";
    let larger = "components.data.replication.replica_buffer=512MiB";
    let cases: [(u32, &[&str], bool); 5] = [
        (91, &[], false),
        (110, &[], true),
        (110, &[no_soft_limit], false),
        (150, &[no_soft_limit], true),
        (150, &[no_soft_limit, larger], false),
    ];

    for (copy_seconds, limits, starts_again) in cases {
        let records = format!("components.data.records={}", 1_000 * copy_seconds);
        let results = redis(&[&settings[..], &[&records, "workloads.app.keys=Uniform(keys: 1000)"], limits].concat());
        assert_eq!(!results.troubles.is_empty(), starts_again, "{copy_seconds} s, {limits:?}");
        if starts_again {
            assert!(causes_of(&results, Harm::Backlog).contains("must start its copy again"));
        }
    }
}

#[test]
fn a_cut_during_a_copy_does_not_decide_whether_it_overflows() {
    // The cut begins after the writes have reached the soft limit, and lasts longer than they may stay there.
    let settings = [
        "duration=8min",
        "components.data.record_size=20kB",
        "components.data.copy_rate=20MB",
        "workloads.app.keys=Uniform(keys: 1000)",
        r#"faults=[(what: Crash, target: (service: "redis", pod: 1), when: At("30s")), (what: Partition,
            from: (service: "redis", member: Leader), target: (service: "redis", pod: 1), when: At("80s"), lasts: "2min")]"#,
    ];
    let with = |records: &str| redis(&[&settings[..], &[records]].concat());

    assert!(with("components.data.records=91000").troubles.is_empty());
    assert!(causes_of(&with("components.data.records=110000"), Harm::Backlog).contains("must start its copy again"));
}

#[test]
fn a_new_pod_does_not_get_the_volume_of_a_lost_node_while_it_cannot_copy_its_shard() {
    let settings = [
        "duration=25min",
        "services.redis.stateful=None",
        // Kubernetes evicts no pod while most nodes are down.
        r#"services.other=(replicas: 12, endpoints: { "get": [] })"#,
        "components.data.replication=Leader(synchronous: Any(1))",
        r#"workloads.app=(to: "redis/set", rate: "1/s", arrivals: Deterministic, policies: [Timeout("1s")])"#,
        r#"faults=[(what: LoseNodes, target: (component: "data", member: Leader), when: At("1min"), lasts: "20min")]"#,
    ];
    let manual = "components.data.replication.failover=Manual";
    let all_nodes = r#"faults[0].target=(service: "redis", count: 3)"#;
    let followers = r#"faults[0].target=(component: "data", member: Follower, count: 2)"#;
    let scaling = r#"actions=[(do: Scale(service: "redis", to: 4), when: At("2min")),
        (do: Scale(service: "redis", to: 3), when: At("9min"))]"#;
    let quorum = "components.data.replication=Quorum()";
    let single = ["services.redis.replicas=1", "components.data.replication=Leader()"];
    let forced = r#"actions=[(do: ForceDeletePods, when: At("4min"))]"#;
    let reads = [r#"services.redis.endpoints.set=[Use(of: "data")]"#, "services.redis.replicas=1", single[1], forced];
    let cut = r#"faults=[(what: Partition, target: (zone: 0), when: At("1min"), lasts: "20min")]"#;
    let slow_stop = r#"services.redis.pod=(termination: (pre_stop: "20s"))"#;
    // The pod is replaced after 6 minutes, and the node returns after 20.
    let cases: [(&[&str], f64); 17] = [
        (&single, 20.0),
        (&[single[0], single[1], "cluster.node_lifecycle.out_of_service_after=1min"], 2.0),
        (&[single[0], single[1], forced], 9.0),
        (&[manual, forced], 9.0),
        (&reads, 9.0),
        (&[&reads[..], &[r#"regions={ "eu": (zones: 1) }"#]].concat(), 9.0),
        (&[single[0], single[1], cut], 20.0),
        (&[single[0], single[1], cut, slow_stop], 20.0),
        (&[quorum, all_nodes], 20.0),
        (&[quorum, r#"faults[0].target=(service: "redis", count: 2)"#], 5.75),
        (&["components.data.replication.failover=Raft()", followers], 20.0),
        (&[manual, scaling], 20.0),
        (&[r#"components.data.replication.failover=After("15min")"#], 15.0),
        (&[manual], 20.0),
        (&["components.data.replication.failover=Raft()", all_nodes], 20.0),
        (&[PATRONI[0], PATRONI[1], all_nodes], 20.0),
        (&[manual, "cluster.node_lifecycle.out_of_service_after=9min"], 10.0),
    ];

    for (changes, minutes) in cases {
        let results = redis(&[&settings[..], changes].concat());
        assert!((failed(&results) / 60.0 - minutes).abs() < 0.75, "{changes:?}: {}", failed(&results));
        assert_eq!(of_data(&results, "lost"), 0.0, "{changes:?}");
    }
}

#[test]
fn a_patroni_leader_that_is_cut_off_publishes_no_position_that_could_prevent_its_failover() {
    let cut = r#"faults=[(what: Partition, from: (service: "redis", member: Leader), target: (component: "etcd"),
        when: At("30s"), lasts: "40s"), (what: Partition, from: (service: "redis", member: Leader),
        target: (service: "redis"), when: At("30s"), lasts: "40s")]"#;
    for seed in 1..=8 {
        let results = redis(&[&PATRONI[..], &[cut, &format!("seed={seed}")]].concat());
        assert!((1_000.0..=2_000.0).contains(&of_data(&results, "lost")), "{seed}");
    }
}

#[test]
fn the_root_cause_says_what_became_of_the_failover() {
    let root = |settings: &[&str]| {
        let results = redis(&[settings, &[r#"workloads.app.policies=[Timeout("1s")]"#]].concat());
        format!("{:?}", results.troubles[0].why.chain.last().unwrap())
    };
    let loss = r#"faults=[(what: LoseNodes, target: (service: "redis", member: Leader), when: At("30s"))]"#;
    let two = "services.redis.replicas=2";

    assert!(root(&[loss]).contains("the failover came at 0:00:3"), "{}", root(&[loss]));
    assert!(root(&[loss, two]).contains("no majority is left"), "{}", root(&[loss, two]));
    let waiting = root(&[&loss.replace("Leader", "Follower"), two, "components.data.replication.synchronous=Any(1)"]);
    assert!(waiting.contains("wait for `synchronous` followers"), "{waiting}");
}

#[test]
fn a_healthy_or_saturated_master_keeps_its_role() {
    for replicas in ["services.redis.replicas=3", "services.redis.replicas=6"] {
        let settings = [&CLUSTER[..], &[replicas, "workloads.app.keys=Uniform(keys: 100)"]].concat();
        assert_eq!(failed(&redis(&settings)), 0.0, "{replicas}");
    }

    let saturated = redis(&[r#"services.redis.endpoints.set[0]=Work("20ms")"#]);
    assert!(failed(&saturated) > 0.0 && of_data(&saturated, "failovers") == 0.0);
}

#[test]
fn nobody_takes_the_lock_through_a_store_that_is_too_slow() {
    let delay = r#"faults=[(what: Latency(delay: "12s"), from: (service: "redis"), target: (component: "etcd"),
        when: At("30s"), lasts: "60s")]"#;
    assert!(failed(&redis(&[&PATRONI[..], &[delay]].concat())) > 100.0 * 40.0);
}

#[test]
fn the_writes_that_a_fault_holds_up_die_with_their_leader() {
    let faults = r#"faults=[
        (what: Latency(delay: "2s"), from: (service: "redis", member: Leader), target: (service: "redis"), when: At("20s")),
        (what: LoseNodes, target: (service: "redis", member: Leader), when: At("30s")),
    ]"#;
    near(of_data(&redis(&[&PATRONI[..], &[faults]].concat()), "lost"), 200.0, 0.05);
}

#[test]
fn the_backlog_of_a_slow_redis_replica_dies_with_its_master() {
    let loss = r#"faults=[(what: LoseNodes, target: (service: "redis", member: Leader), when: At("30s"))]"#;
    let slow = [loss, r#"components.data.replication.apply="20ms""#, r#"components.data.record_size="100KiB""#];
    // The followers have applied 1,500 of 3,000 writes, and 61 more fit into their socket buffers.
    near(of_data(&redis(&slow), "lost"), 1_440.0, 0.02);
    assert_eq!(of_data(&redis(&[&PATRONI[..], &slow].concat()), "lost"), 0.0);
}

#[test]
fn a_switchover_of_sentinel_loses_a_second_of_writes_even_with_a_minimum_of_replicas() {
    let results = redis(&[SWITCHOVER, "components.data.replication.min_replicas_to_write=1"]);
    // The real Redis lost the writes of 1 s, and then refused those of 5.3 s.
    near(of_data(&results, "lost"), 110.0, 0.05);
    near(failed(&results), 450.0, 0.2);
}

#[test]
fn pings_wait_for_a_retransmission_after_a_cut() {
    let failovers = |lasts: &str| of_data(&redis(&[&CUT.replace("40s", lasts)]), "failovers");
    // TCP retransmits 3 s and 6.2 s after the first attempt, and `down_after` is 5 s.
    assert_eq!([failovers("2500ms"), failovers("4500ms")], [0.0, 1.0]);
}
