//! Tests the detection, diagnosis and reporting of harm that does not fail or slow client requests, such as backlogs
//! and lost writes.

use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::{path, run};

/// Runs the scenario `name` and returns its worst incident of the kind `harm`.
#[track_caller]
fn incident(name: &str, overrides: &[&str], harm: Harm) -> DegradedPeriod {
    let all = run(name, overrides).troubles;
    let found = all.iter().find(|incident| incident.harm() == harm);
    found.unwrap_or_else(|| panic!("no {harm:?} with {overrides:?}: {all:?}")).clone()
}

/// Asserts that the root cause is located at `at` and that its description contains `claim`.
#[track_caller]
fn assert_root(incident: &DegradedPeriod, at: &str, claim: &str) {
    let root = incident.why.chain.last();
    assert!(root.is_some_and(|root| root.at == at && root.claim.contains(claim)), "{:?}", incident.why.chain);
}

#[track_caller]
fn assert_quiet(name: &str, overrides: &[&str]) {
    let all = run(name, overrides).troubles;
    assert!(all.is_empty(), "{overrides:?}: {all:?}");
}

/// An override that injects a fault into a service from minute 2 to minute 4.
fn fault(what: &str, service: &str) -> String {
    format!(r#"faults=[(what: {what}, target: (service: "{service}"), when: At("2min"), lasts: "2min")]"#)
}

#[test]
fn a_slow_consumer_has_a_backlog_that_never_drains() {
    let backlog = incident("slow-consumer", &[], Harm::Backlog);
    assert_eq!((backlog.subject.as_str(), backlog.from_s, backlog.to_s), ("mails", Some(122.0), None));
    assert!((1_360..=1_380).contains(&backlog.size()), "2,439 mails were published and 1,069 delivered");
    assert_root(&backlog, "mailer", "slow");
}

#[test]
fn diagnosis_traces_a_backlog_to_a_slow_dependency_of_its_consumer() {
    let backlog = incident("jobs", &[&fault("Slow(8.0)", "mail")], Harm::Backlog);
    assert!(backlog.to_s.is_some_and(|to| to > 240.0), "it drains after the fault: {backlog:?}");
    assert_root(&backlog, "mail", "slow");
}

#[test]
fn diagnosis_traces_a_backlog_to_a_surge_a_prefetch_limit_or_a_saturated_consumer() {
    let surge = r#"workloads.users.rate=Spike(base: "8/s", peak: "40/s", at: "2min", hold: "90s")"#;
    assert_root(&incident("jobs", &[surge], Harm::Backlog), "users", "traffic");
    let prefetch = ["components.jobs.prefetch=1", "workloads.users.rate=14/s"];
    assert_root(&incident("jobs", &prefetch, Harm::Backlog), "jobs", "prefetch");
    assert_root(&incident("jobs", &["workloads.users.rate=25/s"], Harm::Backlog), "worker", "saturated");
}

#[test]
fn a_backlog_that_began_in_the_warm_up_is_reported() {
    let backlog = incident("jobs", &["warm_up=3min", "workloads.users.rate=25/s"], Harm::Backlog);
    assert_eq!((backlog.from_s, backlog.to_s), (None, None));
    assert_quiet("jobs", &["warm_up=3min", "components.jobs.delivery_delay=2min"]);
}

#[test]
fn healthy_queues_cause_no_incident_despite_high_load_batching_or_long_jobs() {
    assert_quiet("jobs", &[]);
    assert_quiet("jobs", &["workloads.users.rate=18.5/s"]);
    assert_quiet("jobs", &["components.jobs.delivery_delay=2min"]);
    assert_quiet("jobs", &["services.mail.error_rate=5%", "services.recs.error_rate=3%"]);
    assert_quiet("visibility", &["components.jobs.prefetch=1"]);
    assert_quiet("poll-interval", &["components.changes.max_poll_records=50"]);
    assert_quiet("scale-in", &["services.worker.autoscaler.min=20"]);
}

#[test]
fn diagnosis_traces_duplicate_charges_to_a_consumer_version_that_fails_on_poison_records() {
    let results = run("poison-record", &[]);
    let worst = &results.troubles[0];
    assert_eq!((worst.harm(), worst.subject.as_str(), worst.size()), (Harm::RepeatedOperations, "charges", 995));
    assert_root(worst, "billing", "billing v2 returns errors");
    assert_root(&incident("poison-record", &[], Harm::Backlog), "billing", "billing v2 returns errors");
}

#[test]
fn retries_cause_a_repeated_operations_incident_unless_the_ledger_deduplicates() {
    let slow = fault("Slow(15.0)", "pay");
    let repeated = incident("jobs", &[&slow], Harm::RepeatedOperations);
    assert!(repeated.why.chain.iter().any(|cause| cause.claim.starts_with("retries from api")), "{repeated:?}");
    assert_root(&repeated, "pay", "slow");
    let deduplicated = run("jobs", &[&slow, "components.charges.once=true"]).troubles;
    assert!(deduplicated.iter().all(|incident| incident.harm() != Harm::RepeatedOperations));
}

#[test]
fn diagnosis_traces_a_rebalance_loop_to_the_poll_interval_or_a_slow_consumer() {
    for harm in [Harm::Backlog, Harm::Redelivery] {
        assert_root(&incident("poll-interval", &[], harm), "changes", "max_poll_interval (5min)");
    }
    let slow = fault("Slow(10.0)", "worker");
    let repeats = incident("rebalance-loop", &[&slow], Harm::Redelivery);
    assert_eq!((repeats.size(), repeats.to_s), (14_775, None));
    assert!(repeats.why.chain.iter().any(|cause| cause.kind.label() == "poll interval"), "{repeats:?}");
    assert_root(&repeats, "worker", "slow");
}

#[test]
fn diagnosis_traces_redelivery_to_the_visibility_timeout_or_a_scale_in() {
    let timed_out = incident("visibility", &[], Harm::Redelivery);
    assert_eq!(timed_out.size(), 87);
    assert_root(&timed_out, "jobs", "visibility timeout of jobs (30s)");
    assert_root(&incident("scale-in", &[], Harm::Redelivery), "worker", "scale-in");
}

#[test]
fn diagnosis_traces_discarded_messages_to_errors_a_paused_consumer_or_a_flush() {
    let errors = fault(r#"Errors("90%")"#, "mail");
    assert_root(&incident("jobs", &[&errors, "components.jobs.max_deliveries=3"], Harm::DeadLetters), "mail", "errors");
    let pause = fault("Pause", "worker");
    for limit in ["components.jobs.max_length=100", "components.jobs.message_ttl=20s"] {
        assert_root(&incident("jobs", &[&pause, limit], Harm::DeadLetters), "worker", "paused");
    }
    let flush = r#"faults=[(what: Flush("jobs"), when: At("3min"))]"#;
    assert_root(&incident("jobs", &[flush, "workloads.users.rate=25/s"], Harm::DeadLetters), "jobs", "destroyed");
}

#[test]
fn diagnosis_traces_degraded_responses_to_the_dependency_behind_the_fallback() {
    let degraded = incident("jobs", &[&fault(r#"Errors("50%")"#, "recs")], Harm::DegradedResponses);
    assert_eq!(degraded.subject, "users");
    assert!((0.45..0.55).contains(&degraded.share()), "{degraded:?}");
    assert_root(&degraded, "recs", "errors");
    let in_consumer = r#"services.worker.endpoints.run=[Fallback(of: [(to: "mail/send")], or_default: true)]"#;
    let errors = fault(r#"Errors("50%")"#, "mail");
    assert_root(&incident("jobs", &[in_consumer, &errors], Harm::DegradedResponses), "mail", "errors");
}

#[test]
fn stale_reads_are_an_incident_only_above_their_normal_rate() {
    assert!(run("replicas", &[]).figure("component", "rows", "stale").is_some_and(|stale| stale.value > 20.0));
    assert_quiet("replicas", &[]);
    let import = r#"workloads.writers.rate=Spike(base: "20/s", peak: "80/s", at: "1min", hold: "40s")"#;
    assert_root(&incident("replicas", &[import], Harm::StaleReads), "writers", "traffic");
}

#[test]
fn diagnosis_traces_lost_writes_to_the_failover() {
    let cut = r#"faults=[(what: Partition, from: (service: "db", pod: 0), target: (service: "db"), when: At("1min"))]"#;
    let lost = incident("replicas", &[cut], Harm::LostWrites);
    assert_eq!(lost.why.chain[0].kind.label(), "failover");
    assert_root(&lost, "db", "replication");
}

#[test]
fn diagnosis_blames_a_blocked_drain_on_the_disruption_budget_or_full_nodes() {
    let blocked = incident("blocked-drain", &[], Harm::BlockedDrain);
    assert_eq!((blocked.from_s, blocked.to_s, blocked.size()), (Some(300.0), None, 1));
    assert_root(&blocked, "db", "PodDisruptionBudget of db, MinAvailable(1)");
    let two = ["services.db.replicas=2", r#"actions[0].target=(service: "db", count: 2)"#];
    assert_quiet("blocked-drain", &two);
    let no_room = [two[0], two[1], "nodes.general.count=2"];
    assert_root(&incident("blocked-drain", &no_room, Harm::BlockedDrain), "db", "no node has room");
}

#[test]
fn check_warns_about_a_budget_that_never_allows_an_eviction() {
    let warnings = |overrides: [&str; 2]| {
        let found = gameday_analysis::warnings(&path("blocked-drain.ron"), &overrides.map(str::to_owned));
        found.unwrap_or_else(|errors| panic!("{}", errors.render(false))).render(false)
    };
    for (replicas, budget, is_strict) in [
        (1, "MinAvailable(1)", true),
        (3, "MinAvailable(5)", true),
        (3, r#"MinAvailable("70%")"#, true),
        (3, "MaxUnavailable(0)", true),
        (2, "MinAvailable(1)", false),
        (1, "MaxUnavailable(1)", false),
    ] {
        let text = warnings([&format!("services.db.replicas={replicas}"), &format!("services.db.budget={budget}")]);
        assert_eq!(text.contains("never allows an eviction"), is_strict, "{replicas}, {budget}: {text}");
    }
}

#[test]
fn a_rollout_is_blocked_only_if_it_makes_no_progress() {
    let release = |version: &str| {
        let rollout = "rollout: Rolling(max_surge: 1, max_unavailable: 0)";
        format!(r#"releases=[(service: "db", when: At("1min"), {rollout}, version: (name: "v2", {version}))]"#)
    };
    let base = ["actions=[]", "duration=6min"];
    let crashing = release(r#"crash_after: "5s""#);
    let healthy = release("");
    let blocked = incident("blocked-drain", &[base[0], base[1], &crashing], Harm::BlockedRollout);
    assert_eq!((blocked.subject.as_str(), blocked.from_s, blocked.to_s), ("db v2", Some(60.0), None));
    assert_root(&blocked, "db", "keep restarting");
    let full = [base[0], base[1], &healthy, "nodes.general.count=1", "services.db.pod.cpu=3"];
    assert_root(&incident("blocked-drain", &full, Harm::BlockedRollout), "db", "no node has room");
    assert_quiet("blocked-drain", &[base[0], base[1], &release(r#"startup: "8min""#)]);
}

/// Overrides that leave the control plane without a leader from `at`, for the duration `lasts`.
fn without_leader(at: &str, lasts: &str) -> [String; 2] {
    let fault = format!(r#"faults=[(what: LoseMembers, target: (count: 2), when: At("{at}"), lasts: {lasts})]"#);
    ["cluster.control_plane=Raft(members: 3)".to_owned(), fault]
}

#[test]
fn a_rollout_is_blocked_while_the_control_plane_has_no_leader() {
    let release = r#"releases=[(service: "db", when: At("2min"), version: (name: "v2", startup: "20s"))]"#;
    let blocked = |at: &str, lasts: &str, duration: &str| {
        let [raft, fault] = without_leader(at, lasts);
        let overrides = ["actions=[]", "services.db.replicas=4", release, &raft, &fault, duration];
        let mut incidents = run("blocked-drain", &overrides).troubles;
        incidents.retain(|incident| incident.harm() == Harm::BlockedRollout);
        assert!(incidents.len() <= 1, "{incidents:?}");
        incidents.pop().inspect(|incident| assert_root(incident, "db", "the control plane, which has no leader"))
    };
    let never_started = blocked("1min", "None", "duration=3min").unwrap();
    assert_eq!((never_started.from_s, never_started.to_s), (Some(120.0), None));
    assert!(never_started.trigger.unwrap().contains("LoseMembers"));
    let late = blocked("1min", "\"5min\"", "duration=10min").unwrap();
    assert!(late.from_s == Some(120.0) && (360.0..365.0).contains(&late.to_s.unwrap()), "{late:?}");
    // The leader is lost halfway through the rollout, which then misses its progress deadline.
    assert_eq!(blocked("130s", "None", "duration=20min").unwrap().to_s, None);
    assert!(blocked("1min", "\"90s\"", "duration=10min").is_none());
    assert!(blocked("8min", "None", "duration=15min").is_none());
}

#[test]
fn a_manual_release_or_drain_is_blocked_while_the_control_plane_has_no_leader() {
    let [raft, fault] = without_leader("1min", "\"5min\"");
    let release = r#"releases=[(service: "db", version: (name: "v2"))]"#;
    for (action, harm) in [
        (r#"do: Release("db v2")"#, Harm::BlockedRollout),
        (r#"do: Drain, target: (service: "db", count: 1)"#, Harm::BlockedDrain),
        ("do: Drain, target: (count: 1)", Harm::BlockedDrain),
    ] {
        let action = format!(r#"actions=[({action}, when: At("2min"))]"#);
        let release = if harm == Harm::BlockedRollout { release } else { "releases=[]" };
        let overrides = ["duration=10min", "services.db.replicas=4", release, &action, &raft, &fault];
        let blocked = incident("blocked-drain", &overrides, harm);
        assert!(blocked.from_s == Some(120.0) && (360.0..365.0).contains(&blocked.to_s.unwrap()), "{blocked:?}");
        assert_root(&blocked, "db", "the control plane, which has no leader");
    }
}

#[test]
fn a_control_plane_outage_that_delays_only_other_commands_does_not_block_a_rollout() {
    let [raft, fault] = without_leader("20min", "\"5min\"");
    let blocked = |version: &str, rollout: &str| {
        let release =
            format!(r#"releases=[(service: "db", when: At("2min"), version: (name: "v2", {version}), {rollout})]"#);
        let delete = r#"actions=[(do: DeletePods, target: (service: "db", count: 1), when: At("21min"))]"#;
        let overrides = ["duration=40min", "services.db.replicas=4", &release, delete, &raft, &fault];
        let mut incidents = run("blocked-drain", &overrides).troubles;
        incidents.retain(|incident| incident.harm() == Harm::BlockedRollout);
        incidents
    };
    assert!(blocked("", r#"rollout: Canary(steps: [SetWeight(25), Pause("30min")])"#).is_empty());
    let stalls = blocked(r#"startup: "5h""#, "");
    assert!(stalls.iter().any(|incident| incident.from_s < Some(121.0)), "{stalls:?}");
    assert!(stalls.iter().all(|incident| incident.why.chain[0].kind.label() == "no progress"), "{stalls:?}");
}

#[test]
fn a_drain_blocked_by_a_leaderless_control_plane_is_not_blamed_on_the_disruption_budget() {
    let [raft, fault] = without_leader("301s", "None");
    // The second pod's eviction waits for a control plane leader. With three pods, the disruption budget then also
    // refuses the third eviction.
    for count in [2, 3] {
        let pods = format!("services.db.replicas={count}");
        let drain = format!(r#"actions[0].target=(service: "db", count: {count})"#);
        let overrides = [&pods, &drain, &raft, &fault, "services.db.budget=MaxUnavailable(1)", "nodes.general.count=6"];
        let mut incidents = run("blocked-drain", &overrides).troubles;
        incidents.retain(|incident| incident.harm() == Harm::BlockedDrain);
        assert!(incidents.len() == 1 && incidents[0].to_s.is_none(), "{incidents:?}");
        assert_root(&incidents[0], "db", "the control plane, which has no leader");
    }
    let [raft, fault] = without_leader("4min", "None");
    let missed = run("blocked-drain", &[&raft, &fault]).missed();
    assert_eq!(Vec::from_iter(missed.iter().map(|miss| miss.reason)), [sim_core::miss::Miss::NotApplied]);
}

#[test]
fn recovery_time_of_a_pod_without_a_readiness_probe_includes_its_startup_time() {
    let results = run("primary-crash", &[]);
    let restart = results
        .of_kind("cluster")
        .find(|result| result.metric.name.starts_with("healing.restart.") && result.metric.name.ends_with(".mean"));
    assert!(restart.is_some_and(|took| (40.0..=50.0).contains(&took.value)), "its startup takes 40 s: {restart:?}");
}

#[test]
fn one_stuck_partition_causes_a_backlog_incident() {
    let backlog = incident("stuck-partition", &[], Harm::Backlog);
    assert!(backlog.to_s.is_none() && (200..=280).contains(&backlog.size()), "20/s for 10 min over 50: {backlog:?}");
    assert_root(&backlog, "worker", "errors");
    assert_quiet("stuck-partition", &["faults=[]"]);
}

#[test]
fn messages_that_hang_in_consumers_cause_a_backlog_incident() {
    let backlog = incident("hung-consumers", &[], Harm::Backlog);
    assert!(backlog.to_s.is_none() && backlog.size() > 800, "2/s for 8 min: {backlog:?}");
    assert_root(&backlog, "mail", "paused");
    for job in ["\"3min\"", "Exponential(mean: \"2min\")"] {
        assert_quiet("hung-consumers", &["faults=[]", &format!("services.worker.endpoints.run=[Sleep({job})]")]);
    }
}

#[test]
fn a_backlog_that_grows_throughout_a_long_warm_up_is_reported() {
    let slow = r#"services.worker=(workers: 1, endpoints: { "run": [Work("600ms")] })"#;
    for (warm_up, duration) in [("warm_up=20min", "duration=40min"), ("warm_up=3h", "duration=3h30min")] {
        let backlog = incident("hung-consumers", &["faults=[]", slow, warm_up, duration], Harm::Backlog);
        assert_eq!((backlog.from_s, backlog.to_s), (None, None), "{warm_up}");
    }
    let overloaded = ["workloads.w.rate=44/s", "warm_up=5min", "duration=15min"];
    assert_eq!(incident("mmc", &overloaded, Harm::Requests).to_s, None);
}

#[test]
fn dead_letters_are_reported_even_if_they_occur_only_in_a_later_replication() {
    let faults = r#"faults=[
        (what: Errors("100%"), target: (service: "api"), when: At("30s"), lasts: "10s"),
        (what: Errors("100%"), target: (service: "payer"), when: Random(mean: "5min"), lasts: "20s"),
    ]"#;
    for seed in ["seed=1", "seed=2", "seed=3"] {
        incident("two-queues", &["services.logger.error_rate=0%", "replications=8", seed, faults], Harm::DeadLetters);
    }
}
