//! Tests that `gameday advise` proposes the fix that a scenario's header comment recommends, or one that is nearly as
//! good.
//!
//! Not covered: the ranking of changes (tests/system/advise.rs), and the fixes that the documentation says `advise`
//! cannot find.

use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;

use super::result_helpers::value;
use crate::support;

/// A test case: the scenario's name, overrides that break or shorten it, the metric to improve, the fix that the
/// scenario's header comment recommends, and the override that `advise` must propose.
type KnownFix = (&'static str, &'static [&'static str], &'static str, &'static str, &'static str);

/// The fraction of the recommended fix's improvement that a candidate change must achieve.
const MIN_GAIN: f64 = 0.75;

#[rustfmt::skip]
const CONTROL: &[KnownFix] = &[
    ("control-plane-down", &[], "customers.good_share", "regions.europe.zones=3", "regions.europe.zones=3"),
    ("api-overload", &["duration=35min"], "customers.good_share", "cluster.api.dns=None", "cluster.api.dns=None"),
    ("black-friday-by-hand", &[], "crowd.good_share", "actions[0].takes=1min", "actions[0].takes=1min"),
    ("sold-out", &["duration=15min"], "crowd.good_share", "nodes.large.scale.max=10", "nodes.large.scale.max=10"),
    ("lost-disk", &["actions=[]"], "writers.failed", "components.config.group.members=5",
        "components.config.group.members=5"),
    ("rolling-members", &[r#"actions[1].when=At("75s")"#], "writers.failed", "components.config.group.members=5",
        "components.config.group.members=5"),
    ("five-nines", &[r#"faults[0].when=At("1min")"#, "components.config.group.members=1"], "config.leaderless",
        "components.config.group.members=5", "components.config.group.members=3"),
    ("raft-kv", &["components.carts.group.members=1"], "buyers.failed", "components.carts.group.members=3",
        "components.carts.group.members=3"),
    ("raft-elections", &["duration=30min"], "config.leaderless",
        r#"components.config.group.raft=(election_timeout: ("150ms", "300ms"), heartbeat: "50ms")"#,
        r#"components.config.group.raft.election_timeout=("300ms", "600ms")"#),
    ("primary-failover", &[], "writers.failed", "components.consensus.lease=10s",
        r#"components.consensus.lease="10s""#),
];

#[rustfmt::skip]
const RESILIENCE: &[KnownFix] = &[
    ("cascading-failure", &[r#"services.shop.endpoints.browse[1].policies=[Timeout("2s")]"#], "buyers.good_share",
        r#"services.shop.endpoints.browse[1].policies=[Bulkhead(at_once: 12), Timeout("2s")]"#,
        r#"services.shop.endpoints.browse[1].policies=[CircuitBreaker(wait: "10s"), Timeout("2s")]"#),
    ("bulkhead-saves-checkout", &[r#"services.shop.endpoints.newsletter[1].policies=[Timeout("10s")]"#],
        "buyers.good_share",
        r#"services.shop.endpoints.newsletter[1].policies=[Bulkhead(at_once: 10), Timeout("10s")]"#,
        r#"services.shop.endpoints.newsletter[1].policies=[Bulkhead(at_once: 12), Timeout("10s")]"#),
    ("slow-dependency", &["duration=8min", r#"services.shop.endpoints.look[1].of[0].policies=[Timeout("1s")]"#],
        "visitors.good_share",
        r#"services.shop.endpoints.look[1].of[0].policies=[AdaptiveConcurrency(by: Vegas()), Timeout("1s")]"#,
        r#"services.shop.endpoints.look[1].of[0].policies=[Bulkhead(at_once: 25), Timeout("1s")]"#),
    ("resilience-stack", &[r#"services.shop.endpoints.pay[1].of[0].policies=[Timeout("2s")]"#], "buyers.good_share",
        r#"services.shop.endpoints.pay[1].of[0].policies=[Bulkhead(at_once: 30), CircuitBreaker(window: Calls(50), minimum_calls: 20, wait: "10s",
            trials: 5), Retry(attempts: 3, budget: Share("20%")), Timeout("2s")]"#,
        r#"services.shop.endpoints.pay[1].of[0].policies=[CircuitBreaker(wait: "10s"), Timeout("2s")]"#),
    ("tail-hedging", &["duration=2min", "services.pages.endpoints.show[0].policies=[]"], "readers.latency.p99",
        "services.pages.endpoints.show[0].policies=[Hedge()]", "services.pages.endpoints.show[0].policies=[Hedge()]"),
    ("overload-shedding", &["services.tickets.shedding=None"], "guests.good_share", "services.tickets.shedding=CoDel()",
        "services.tickets.shedding=CoDel()"),
    ("pool-exhaustion", &[], "browsers.good_share", "components.connections.timeout=250ms",
        r#"components.connections.timeout="250ms""#),
    ("reconnect-storm", &["duration=3min"], "phones.failed",
        r#"workloads.phones.clients.wait=Uniform(low: "0s", high: "1min")"#,
        r#"workloads.phones.clients.wait=Uniform(low: "0s", high: "1min")"#),
];

#[rustfmt::skip]
const DATA: &[KnownFix] = &[
    ("consumer-lag", &[], "orders.lag", "components.orders.session_timeout=10s",
        r#"components.orders.session_timeout="10s""#),
    ("replica-lag", &["duration=4min"], "profiles.stale", "components.profiles.replication.apply=1ms",
        r#"components.profiles.replication.apply="1ms""#),
    ("hot-key", &["duration=4min"], "fans.failed", "components.stock.replication=Leader(reads: Any)",
        "components.stock.replication=Leader(reads: Any)"),
    ("ten-million-users", &["duration=30s", "actions=[]", "workloads.newcomers.rate=12000/s"], "newcomers.failed",
        "components.users.sharding.hashed=true", "components.users.sharding.hashed=true"),
    ("failover-loses-writes", &[], "orders.lost", "components.orders.replication.failover=Manual()",
        "components.orders.replication.synchronous=Any(1)"),
    ("active-active", &["duration=7min"], "baskets.lost", "components.baskets.replication.conflicts=Merge",
        "components.baskets.replication.conflicts=Merge"),
    ("durability", &[], "archive.destroyed", "components.archive.volumes=true", "components.archive.volumes=true"),
    ("restore-drill", &[], "orders.lost", "components.orders.backup.log_every=5min",
        "components.orders.backup.log_every=5min"),
    ("restore-drill", &[], "buyers.failed", "components.orders.copy_rate=400MiB",
        r#"components.orders.copy_rate="400MiB""#),
    ("restore-drill", &["components.orders.backup.broken=100%"], "orders.destroyed",
        "components.orders.backup.drill_every=6h", r#"components.orders.backup.drill_every="6h""#),
];

#[rustfmt::skip]
const MODELS_AND_DELIVERY: &[KnownFix] = &[
    ("prefill-storm", &[], "people.good_share", "components.llama.long_prefill_token_threshold=512",
        "components.llama.long_prefill_token_threshold=512"),
    ("cache-aware-hotspot", &[], "fans.latency.p50", "services.chat.balancer=CacheAware(balance_abs_threshold: 8)",
        "services.chat.balancer=LeastConnections()"),
    ("cold-model", &[], "people.good_share", "services.models.replicas=2", "services.models.replicas=2"),
    ("hot-swap", &["services.chat.rollout=Recreate"], "people.failed",
        "services.chat.rollout=Rolling(max_surge: 0, max_unavailable: 1)",
        "services.chat.rollout=Rolling(max_surge: 1, max_unavailable: 0)"),
    ("hot-swap", &["services.chat.pod.termination.on_term=Exit"], "people.failed",
        "services.chat.pod.termination.on_term=Drain", "services.chat.pod.termination.on_term=Drain"),
    ("shadow-that-hurts", &[], "customers.failed", "services.database.replicas=4", "services.database.replicas=3"),
    ("no-way-back", &[], "buyers.failed", "releases[0].version.migration.expands=true",
        "releases[0].version.migration.expands=true"),
    ("friday-deploy", &[], "customers.failed", "actions[0].takes=5min", "actions[0].takes=1min"),
    ("no-trace-of-it", &[], "traces.traced_of_failed", "monitoring.tracing.tail.num_traces=100000",
        "monitoring.tracing.tail.num_traces=100000"),
];

/// Returns a failure message if `advise` lacks the expected candidate change, or if that change improves the metric too
/// little.
fn shortfall(&(name, broken, metric, fix, set): &KnownFix) -> Option<String> {
    let candidates = support::load(name, broken).scenario.candidate_changes();
    if !candidates.iter().any(|candidate| format!("{}={}", candidate.path, candidate.value) == set) {
        return Some(format!("{name}: {set} is not offered"));
    }
    let with_fix = [broken, &[fix]].concat();
    let with_candidate = [broken, &[set]].concat();
    let (subject, metric) = metric.split_once('.').expect("whose, and what");
    let run = |overrides: &[&str]| value(&support::run(name, overrides), subject, metric);
    let before = run(broken);
    let after = run(&with_candidate);
    let is_the_fix = support::load(name, &with_fix).scenario == support::load(name, &with_candidate).scenario;
    let fixed = if is_the_fix { after } else { run(&with_fix) };
    let more_is_better = matches!(metric, "good_share" | "traced_of_failed");
    let gain = |value: f64| if more_is_better { value - before } else { before - value };
    let is_enough = gain(fixed) > 0.0 && gain(after) >= MIN_GAIN * gain(fixed);
    (!is_enough).then(|| format!("{name}: {metric} is {before}, with {set} {after}, with the recommended fix {fixed}"))
}

fn assert_offered(fixes: &[KnownFix]) {
    let shortfalls: Vec<String> = fixes.iter().filter_map(shortfall).collect();
    assert!(shortfalls.is_empty(), "{}", shortfalls.join("\n"));
}

#[test]
#[ignore = "long suite: scenarios"]
fn advise_proposes_the_known_control_plane_and_store_fixes() {
    assert_offered(CONTROL);
}

#[test]
#[ignore = "long suite: scenarios"]
fn advise_proposes_the_known_call_policy_fixes() {
    assert_offered(RESILIENCE);
}

#[test]
#[ignore = "long suite: scenarios"]
fn advise_proposes_the_known_fixes_for_data_problems() {
    assert_offered(DATA);
}

#[test]
#[ignore = "long suite: scenarios"]
fn advise_proposes_the_known_model_serving_and_release_fixes() {
    assert_offered(MODELS_AND_DELIVERY);
}

/// Checks that every candidate change parses and leaves the faults unchanged. `gameday advise` silently skips a
/// built-in candidate that does not parse, so no other test would detect that mistake.
#[test]
fn every_candidate_parses_and_keeps_the_faults() {
    for (name, ..) in [CONTROL, RESILIENCE, DATA, MODELS_AND_DELIVERY].concat() {
        let source = Source::read(support::folder().join(format!("{name}.ron")).to_str().unwrap()).unwrap();
        let scenario = support::load(name, &[]).scenario;
        for candidate in scenario.candidate_changes() {
            let changed = source
                .set(&format!("{}={}", candidate.path, candidate.value))
                .and_then(|set| Scenario::from_source(&set));
            let changed: Scenario = changed.unwrap_or_else(|error| panic!("{name}: {}", error.render(false)));
            assert_eq!(changed.faults, scenario.faults, "{name}: {}", candidate.about);
        }
    }
}
