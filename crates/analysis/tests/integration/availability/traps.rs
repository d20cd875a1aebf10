//! Systems whose downtime an estimate would miss if it skipped too much, stopped too early or started too fresh.

use gameday_loader::Loaded;
use sim_core::results::Verdict;

use super::{assessment, first_measure, parse};

/// A service `api` with two replicas and one request per second, changed by `overrides`.
pub(super) fn system(faults: &str, overrides: &[&str]) -> Loaded {
    let text = format!(
        r#"Scenario(name: "trap", duration: "10min", estimate_over: "1y", components: {{}},
        services: {{
            "api": (replicas: 2, workers: None, endpoints: {{ "get": [Work("5ms")] }}),
            "db": (workers: None, endpoints: {{ "get": [Work("5ms")] }}),
        }},
        workloads: {{ "users": (to: "api/get", rate: "1/s", policies: [Timeout("1s")]) }},
        faults: [{faults}], expect: [(slo: "users", good: "99.9%", within: "1s")])"#
    );
    let overrides = Vec::from_iter(overrides.iter().map(|text| (*text).to_owned()));
    parse(gameday_loader::text::Source::new("trap.ron", text).set_all(&overrides).unwrap().text())
}

/// A fault on `service` that occurs once in 1,000 hours.
pub(super) fn fault(what: &str, service: &str, lasts: &str) -> String {
    format!(
        r#"(name: "it", what: {what}, target: (service: "{service}"), when: Random(mean: "1000h"), lasts: {lasts})"#
    )
}

/// Asserts the downtime in 1,000 hours.
#[track_caller]
pub(super) fn assert_hours(loaded: &Loaded, hours: f64) {
    let (found, _) = first_measure(loaded);
    assert!((1e3 * found.value / hours - 1.0).abs() < 0.2, "{found:?}");
}

#[track_caller]
pub(super) fn assert_finding(loaded: &Loaded, verdict: Verdict, text: &str) {
    let found = assessment(loaded);
    assert_eq!(found.verdict(), verdict, "{found:?}");
    assert!(found.conditions().iter().any(|condition| condition.message.contains(text)), "{found:?}");
}

pub(super) const ERRORS: &str = r#"Errors("100%")"#;

#[test]
fn the_verdict_follows_the_error_budget() {
    for (lasts, verdict) in [(r#""40min""#, Verdict::Pass), (r#""90min""#, Verdict::Fail)] {
        assert_eq!(assessment(&system(&fault(ERRORS, "api", lasts), &[])).verdict(), verdict);
    }
}

#[test]
fn a_cache_hides_an_outage_only_until_its_entries_expire() {
    let cached = [
        r#"components.cache=Cache(shared: true, ttl: "1min", stale_if_error: "1h")"#,
        r#"services.api.endpoints.get=[Use(of: "cache", steps: [Call(to: "db/get")])]"#,
        "workloads.users.keys=Uniform(keys: 3)",
    ];
    assert_hours(&system(&fault(ERRORS, "db", r#""5h""#), &cached), 4.0);
}

#[test]
fn every_kind_of_outage_lasts_as_long_as_it_says() {
    for what in ["Crash", "Pause", "Partition", ERRORS, r#"Loss(share: "99%")"#, r#"Latency(delay: "5s")"#] {
        assert_hours(&system(&fault(what, "api", r#""2h""#), &[]), 2.0);

        let triggered =
            format!(r#"(what: {what}, target: (service: "api"), when: On(fact: Begins("it")), lasts: "2h")"#);
        assert_hours(&system(&format!("{}, {triggered}", fault("Slow(1.1)", "db", r#""1min""#)), &[]), 2.0);
    }
}

#[test]
fn an_operator_ends_a_long_outage() {
    let operator = r#"actions=[(do: End("it"), when: On(fact: Begins("it")), takes: "1h")]"#;
    assert_hours(&system(&fault(ERRORS, "api", r#""10h""#), &[operator]), 1.0);
}

#[test]
fn users_who_hang_count_for_the_whole_outage() {
    let closed = r#"workloads.users=(to: "api/get", users: (count: 5, think: "2s"))"#;
    assert_hours(&system(&fault("Pause", "api", r#""2h""#), &[closed]), 2.0);
}

#[test]
fn pods_that_have_moved_onto_one_node_fail_together() {
    let two_nodes = [
        r#"nodes={"all": (count: 2, cpu: "8", memory: "8Gi")}"#,
        r#"workloads.users.policies=[Retry(attempts: 2, elsewhere: true), Timeout("200ms")]"#,
    ];
    assert_hours(
        &system(r#"(what: LoseNodes, when: Each(mean: "1000h"), lasts: "20min")"#, &two_nodes),
        345.0 / 3_600.0,
    );
}

#[test]
fn an_overload_at_the_daily_peak_counts_without_a_fault() {
    let peak = [
        "duration=1d",
        r#"workloads.users.rate=Spike(base: "1/s", peak: "20/s", at: "13h", hold: "10min")"#,
        r#"services.api=(workers: 1, endpoints: {"get": [Work("100ms")]})"#,
    ];
    let (found, cause) = first_measure(&system(&fault(ERRORS, "api", r#""1min""#), &peak));
    assert!(found.low > 0.05 && cause == "no fault", "{found:?}, {cause}");
}

#[test]
fn a_retry_storm_that_outlasts_its_trigger_fails() {
    let storm = [
        r#"services.api=(workers: 1, queue: 50, endpoints: {"get": [Work("200ms")]})"#,
        r#"workloads.users=(to: "api/get", rate: "3/s", arrivals: Deterministic, policies: [Retry(attempts: 4), Timeout("1s")])"#,
    ];
    assert_finding(&system(&fault("Pause", "api", r#""20s""#), &storm), Verdict::Fail, "does not recover from it");
}

#[test]
fn what_episodes_cannot_see_rules_out_a_pass() {
    let harmless = fault(ERRORS, "api", r#""1min""#);
    let leak = r#"services.api.pod.containers=[(name: "agent", usage: (leak_per_hour: "1MiB"))]"#;
    assert_finding(&system(&harmless, &[leak]), Verdict::Inconclusive, "leaks memory");

    let backlog = [
        r#"components.jobs=Queue(to: "db/get", prefetch: 1)"#,
        r#"services.db.endpoints.get=[Sleep("2s")]"#,
        r#"services.api.endpoints.get=[Use(of: "jobs")]"#,
    ];
    assert_finding(&system(&harmless, &backlog), Verdict::Inconclusive, "pile up");

    let once = format!(r#"{harmless}, (what: Crash, when: At("1min"))"#);
    assert_finding(&system(&once, &[]), Verdict::Inconclusive, "has no rate");
    assert_finding(&system(&fault("Slow(1.1)", "api", "None"), &[]), Verdict::Inconclusive, "does not recover");

    let triggered = format!(r#"{harmless}, (what: {ERRORS}, target: (service: "db"), when: On(fact: Begins("it")))"#);
    assert_finding(&system(&triggered, &[]), Verdict::Inconclusive, "does not recover");

    let until = r#"faults[0].until=Metric(name: "api.waiting", above: 100)"#;
    assert_finding(&system(&harmless, &[until]), Verdict::Inconclusive, "waits for a metric");

    assert_finding(&system(&harmless, &[r#"not_modelled=["the CDN"]"#]), Verdict::Inconclusive, "the CDN");
}

#[test]
fn a_bad_release_lasts_until_an_operator_or_the_next_release_replaces_it() {
    let releases = r#"releases=[(service: "api", version: (name: "good")), (service: "api", version: (name: "bad", error_rate: "50%"))]"#;
    let faults = r#"(what: Deploy("api good"), when: Random(mean: "100h")), (what: Deploy("api bad"), when: Random(mean: "1000h"))"#;
    let hotfix =
        r#"actions=[(do: Release("api good"), when: On(fact: Phase("api bad", Promoted), times: 99), takes: "1h")]"#;

    assert_hours(&system(faults, &[releases, hotfix]), 0.5);
    assert_hours(&system(faults, &[releases]), 50.0);
}

#[test]
fn a_fleet_that_is_never_calm_is_measured_in_ordinary_runs() {
    let monkey =
        format!(r#"(what: {ERRORS}, target: (service: "api"), when: Monkey(level: 0.1, every: "10s"), lasts: "5s")"#);
    assert_hours(&system(&monkey, &["services.api.replicas=50", "services.api.balancer=Random"]), 50.0);
}

#[test]
fn a_queue_that_fills_slowly_overflows_in_a_long_fault() {
    let queue = [
        r#"components.jobs=Queue(to: "db/get", prefetch: 1, max_length: 500, overflow: RejectPublish)"#,
        r#"services.db.endpoints.get=[Work("500ms")]"#,
        r#"services.api.endpoints.get=[Use(of: "jobs")]"#,
    ];
    assert_hours(&system(&fault("Slow(2.1)", "db", r#""12h""#), &queue), 12.0 * (1.0 - 1.0 / 1.05) - 500.0 / 3_600.0);
}

#[test]
fn a_long_fault_meets_the_later_peaks_of_the_load() {
    // Half of the requests come in the peak, and nearly all of those time out during the fault.
    let peaks = [
        "duration=2h",
        r#"services.api=(workers: 1, queue: 10, endpoints: {"get": [Work("100ms")]})"#,
        r#"workloads.users.rate=Steps([("0s", "0.5/s"), ("60min", "5.5/s"), ("70min", "0.5/s")])"#,
        "workloads.users.arrivals=Deterministic",
    ];
    assert_hours(&system(&fault("Slow(4.0)", "api", r#""10h""#), &peaks), 5.0);
}

#[test]
fn rare_errors_in_a_very_long_fault_are_not_taken_for_none() {
    assert_hours(&system(&fault(r#"Errors("0.02%")"#, "api", r#""50h""#), &[]), 0.01);
}

#[test]
fn entries_and_connections_expire_in_a_fault_that_is_shorter_than_their_lifetime() {
    // Half of them expire in the fault, on average in its middle.
    let cached = [
        r#"components.cache=Cache(shared: true, ttl: "2h")"#,
        r#"services.api.endpoints.get=[Use(of: "cache", steps: [Call(to: "db/get")])]"#,
        "workloads.users.keys=Uniform(keys: 3)",
    ];
    assert_hours(&system(&fault(ERRORS, "db", r#""1h""#), &cached), 0.25);

    let connected = ["workloads.users.connection=(protocol: Grpc, clients: 2)", "services.api.server.max_age=2h"];
    assert_hours(&system(&fault("ExpiredCertificate", "api", r#""1h""#), &connected), 0.25);
}

#[test]
fn a_quota_runs_out_late_in_a_fault() {
    // The retries empty the bucket in 100 minutes. A quarter of the requests fail in the other 140.
    let limited = r#"services.api.endpoints.get=[Call(to: "db/get", policies: [
        Retry(attempts: 12, first: "1ms", max: "2ms"), RateLimit(by: TokenBucket(rate: "1.5/s", size: 3000), shared: true)])]"#;
    let loaded = system(&fault(r#"Errors("50%")"#, "db", r#""4h""#), &[limited]);
    assert_hours(&loaded, 35.0 / 60.0);
    assert_finding(&loaded, Verdict::Inconclusive, "a rate limit");
}

#[test]
fn a_quota_runs_out_without_any_fault() {
    for limiter in [r#"TokenBucket(rate: "0.9/s", size: 60)"#, r#"FixedWindow(limit: 540, window: "10min")"#] {
        let limited = format!("workloads.users.policies=[RateLimit(by: {limiter})]");
        assert_hours(&system(&fault(ERRORS, "api", r#""1s""#), &[&limited]), 100.0);
    }
}

#[test]
fn a_pool_fills_with_rare_calls_that_hang() {
    // One request in a hundred keeps a slot, so none is left for the last of the three hours.
    let rarely_hanging = [
        "components.slots=Lock(holders: 72)",
        "components.slots.timeout=1s",
        "services.api.replicas=1",
        r#"services.api.endpoints.get=[Use(of: "slots", steps: [Work("5ms")])]"#,
        r#"services.api.endpoints.rare=[Use(of: "slots", steps: [Call(to: "db/get")])]"#,
        r#"workloads.rare=(to: "api/rare", rate: "0.01/s")"#,
    ];
    assert_hours(&system(&fault("Pause", "db", r#""3h""#), &rarely_hanging), 1.0);
}

#[test]
fn a_retry_budget_runs_out_late_in_a_fault() {
    // The retries spend 0.3 tokens a second more than the calls earn. After four hours, 40% of the requests fail, not 25%.
    let budget = r#"workloads.users.policies=[Retry(attempts: 2, budget: Tokens(per_call: "20%", size: 4320))]"#;
    assert_hours(&system(&fault(r#"Errors("50%")"#, "api", r#""16h""#), &[budget]), 4.0 * 0.25 + 12.0 * 0.4);

    let endless = system(&fault(r#"Errors("50%")"#, "api", r#""1y""#), &[budget, "faults[0].when.mean=300y"]);
    assert_finding(&endless, Verdict::Inconclusive, "grows over time");
}

#[test]
fn a_publisher_buffers_only_the_start_of_a_long_outage() {
    let buffered = [
        r#"components.log=Stream(to: "db/get", partitions: 1, publisher: (timeout: "500ms", buffer: 7200, buffer_ttl: "12h"))"#,
        r#"services.api=(endpoints: {"get": [Use(of: "log")]})"#,
        r#"faults[0].target=(component: "log")"#,
    ];
    assert_hours(&system(&fault("Partition", "db", r#""3h""#), &buffered), 1.0);
}

#[test]
fn a_zone_without_pods_does_not_rule_out_a_pass() {
    let outage = r#"(what: LoseZone, when: Each(mean: "5y"), lasts: "10min")"#;
    let found = assessment(&system(outage, &[r#"regions={ "europe": (city: "frankfurt", zones: 3) }"#]));
    assert_eq!(found.verdict(), Verdict::Pass, "{found:?}");
}

#[test]
fn failures_of_all_nodes_do_not_vouch_for_a_raft_store() {
    let store = r#"components={"kv": Store(group: (members: 1))}"#;
    let usage = r#"services.api.endpoints.get=[Use(of: "kv", to: "peek")]"#;
    let overrides = [store, usage, "workloads.users.keys=Uniform(keys: 9)"];
    let nodes = r#"(what: LoseNodes, when: Each(mean: "1000h"), lasts: "4h")"#;
    let slow = r#"(what: Slow(2.0), target: (component: "kv"), when: Random(mean: "1000h"), lasts: "1min")"#;
    for faults in [nodes.to_owned(), format!("{nodes}, {slow}")] {
        assert_finding(&system(&faults, &overrides), Verdict::Inconclusive, "does not cover the members of kv");
    }

    let members = nodes.replace("when:", r#"target: (component: "kv"), when:"#);
    assert_eq!(assessment(&system(&format!("{nodes}, {members}"), &overrides)).verdict(), Verdict::Fail);
}
