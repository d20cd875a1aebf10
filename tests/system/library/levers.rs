//! What a scenario's comment says helps is among the changes that `advise` tries, or something nearly as good.
//!
//! Leaves out: the race between the changes (tests/system/advise.rs), and the cures that the guide says are not found.

use scenarios::schema::Scenario;
use scenarios::text::Source;

use super::figures::value;
use crate::support;

/// A scenario; what breaks or shortens it; the figure; what its comment says helps; the lever, by its words.
type Lesson = (&'static str, &'static [&'static str], &'static str, &'static str, &'static str);

/// How much of what the comment's cure gains a lever has to.
const MOST: f64 = 0.75;

#[rustfmt::skip]
const CONTROL: &[Lesson] = &[
    ("control-plane-down", &[], "customers.good_share", "regions.europe.zones=3", "3 zones in europe"),
    ("api-overload", &["duration=35min"], "customers.good_share", "cluster.api.dns=None", "all names kept in memory by name servers"),
    ("black-friday-by-hand", &[], "crowd.good_share", "actions[0].takes=1min", "people who need 1min for Scale shop to 150"),
    ("sold-out", &["duration=15min"], "crowd.good_share", "nodes.large.scale.max=10", "up to 10 nodes in large"),
    ("lost-disk", &["actions=[]"], "writers.failed", "components.config.group.members=5", "5 members at config"),
    ("rolling-members", &[r#"actions[1].when=At("75s")"#], "writers.failed", "components.config.group.members=5", "5 members at config"),
    ("five-nines", &["replications=1", "components.config.group.members=1"], "config.leaderless",
        "components.config.group.members=5", "3 members at config"),
    ("raft-kv", &["components.carts.group.members=1"], "buyers.failed", "components.carts.group.members=3", "3 members at carts"),
    ("raft-elections", &["duration=30min"], "config.leaderless",
        r#"components.config.group.raft=(election_timeout: ("150ms", "300ms"), heartbeat: "50ms")"#, "elections after 300ms to 600ms at config"),
    ("primary-failover", &[], "writers.failed", "components.consensus.lease=10s", "leases of 10s at consensus"),
];

#[rustfmt::skip]
const RESILIENCE: &[Lesson] = &[
    ("cascading-failure", &[r#"services.shop.endpoints.browse[1].policies=[Timeout("2s")]"#], "buyers.good_share",
        r#"services.shop.endpoints.browse[1].policies=[Bulkhead(at_once: 12), Timeout("2s")]"#, "a circuit breaker from shop to recommendations"),
    ("bulkhead-saves-checkout", &[r#"services.shop.endpoints.newsletter[1].policies=[Timeout("10s")]"#], "buyers.good_share",
        r#"services.shop.endpoints.newsletter[1].policies=[Bulkhead(at_once: 10), Timeout("10s")]"#, "at most 12 calls at once from shop to mail"),
    ("slow-dependency", &["duration=8min", r#"services.shop.endpoints.look[1].of[0].policies=[Timeout("1s")]"#], "visitors.good_share",
        r#"services.shop.endpoints.look[1].of[0].policies=[AdaptiveConcurrency(by: Vegas()), Timeout("1s")]"#,
        "at most 25 calls at once from shop to database"),
    ("resilience-stack", &[r#"services.shop.endpoints.pay[1].of[0].policies=[Timeout("2s")]"#], "buyers.good_share",
        r#"services.shop.endpoints.pay[1].of[0].policies=[Bulkhead(at_once: 30), CircuitBreaker(window: Calls(50), minimum_calls: 20, wait: "10s",
            trials: 5), Retry(attempts: 3, budget: Share("20%")), Timeout("2s")]"#, "a circuit breaker from shop to provider"),
    ("tail-hedging", &["duration=2min", "services.pages.endpoints.show[0].policies=[]"], "readers.latency.p99",
        "services.pages.endpoints.show[0].policies=[Hedge()]", "slow calls sent to a second server from pages to index"),
    ("overload-shedding", &["services.tickets.shedding=None"], "guests.good_share",
        "services.tickets.shedding=CoDel()", "turning some away when there is always a line at tickets"),
    ("pool-exhaustion", &[], "browsers.good_share", "components.connections.timeout=250ms", "less patience for a connection at connections"),
    ("reconnect-storm", &["duration=3min"], "phones.failed",
        r#"workloads.phones.clients.wait=Uniform(low: "0s", high: "1min")"#, "reconnections spread over 1min for phones"),
];

#[rustfmt::skip]
const DATA: &[Lesson] = &[
    ("consumer-lag", &[], "orders.lag", "components.orders.session_timeout=10s", "dead readers missed sooner at orders"),
    ("replica-lag", &["duration=4min"], "profiles.stale", "components.profiles.replication.apply=1ms", "copies that apply writes twice as fast at profiles"),
    ("hot-key", &["duration=4min"], "fans.failed", "components.stock.replication=Leader(reads: Any)", "every copy answers reads at stock"),
    ("ten-million-users", &["duration=30s", "actions=[]", "workloads.newcomers.rate=12000/s"], "newcomers.failed",
        "components.users.sharding.hashed=true", "new keys spread over all shards at users"),
    ("failover-loses-writes", &[], "orders.lost", "components.orders.replication.failover=Manual()", "a write waits until one copy has it at orders"),
    ("active-active", &["duration=7min"], "baskets.lost", "components.baskets.replication.conflicts=Merge", "conflicting writes merged at baskets"),
    ("durability", &[], "archive.destroyed", "components.archive.volumes=true", "disks that outlive their servers at archive"),
    ("restore-drill", &[], "orders.lost", "components.orders.backup.log_every=5min", "the log is saved too, and restored up to a loss at orders"),
    ("restore-drill", &[], "buyers.failed", "components.orders.copy_rate=400MiB", "400MiB copied a second at orders"),
    ("restore-drill", &["components.orders.backup.broken=100%"], "orders.destroyed",
        "components.orders.backup.drill_every=6h", "a restore drill every 6h at orders"),
];

#[rustfmt::skip]
const MODELS_AND_DELIVERY: &[Lesson] = &[
    ("prefill-storm", &[], "people.good_share", "components.llama.long_prefill_token_threshold=512", "a quarter of a step at most for one prompt at llama"),
    ("cache-aware-hotspot", &[], "fans.latency.p50", "services.chat.balancer=CacheAware(balance_abs_threshold: 8)", "fewest calls in flight first at chat"),
    ("cold-model", &[], "people.good_share", "services.models.replicas=2", "2 servers at models"),
    ("hot-swap", &["services.chat.rollout=Recreate"], "people.failed",
        "services.chat.rollout=Rolling(max_surge: 0, max_unavailable: 1)", "a release by one more server and none less at chat"),
    ("hot-swap", &["services.chat.pod.termination.on_term=Exit"], "people.failed",
        "services.chat.pod.termination.on_term=Drain", "servers that finish their work before they end at chat"),
    ("shadow-that-hurts", &[], "customers.failed", "services.database.replicas=4", "3 servers at database"),
    ("no-way-back", &[], "buyers.failed", "releases[0].version.migration.expands=true", "a migration that keeps the old form too in shop v2"),
    ("friday-deploy", &[], "customers.failed", "actions[0].takes=5min", "people who need 1min for Release shop change"),
    ("no-trace-of-it", &[], "traces.traced_of_failed", "monitoring.tracing.tail.num_traces=100000", "room for 100000 traces in monitoring"),
];

/// Why the lever does not do, if it does not.
fn shortfall(&(name, broken, figure, cure, about): &Lesson) -> Option<String> {
    let levers = support::load(name, broken).scenario.levers();
    let Some(lever) = levers.iter().find(|lever| lever.about == about) else {
        return Some(format!("{name}: {about:?} is not offered"));
    };
    let set = format!("{}={}", lever.path, lever.value);
    let (with_cure, with_lever) = ([broken, &[cure]].concat(), [broken, &[&set]].concat());
    let (subject, figure) = figure.split_once('.').expect("whose, and what");
    let run = |overrides: &[&str]| value(&support::run(name, overrides), subject, figure);
    let (before, after) = (run(broken), run(&with_lever));
    let is_the_cure = support::load(name, &with_cure).scenario == support::load(name, &with_lever).scenario;
    let cured = if is_the_cure { after } else { run(&with_cure) };
    let more_is_better = matches!(figure, "good_share" | "traced_of_failed");
    let gain = |value: f64| if more_is_better { value - before } else { before - value };
    let does = gain(cured) > 0.0 && gain(after) >= MOST * gain(cured);
    (!does).then(|| format!("{name}: {figure} is {before}, with {about:?} {after}, with the comment's cure {cured}"))
}

fn assert_offered(lessons: &[Lesson]) {
    let shortfalls: Vec<String> = lessons.iter().filter_map(shortfall).collect();
    assert!(shortfalls.is_empty(), "{}", shortfalls.join("\n"));
}

#[test]
fn what_helps_control_planes_and_stores_is_offered() {
    if support::skip_long() {
        return;
    }
    assert_offered(CONTROL);
}

#[test]
fn what_helps_around_calls_is_offered() {
    if support::skip_long() {
        return;
    }
    assert_offered(RESILIENCE);
}

#[test]
fn what_saves_data_is_offered() {
    if support::skip_long() {
        return;
    }
    assert_offered(DATA);
}

#[test]
fn what_helps_models_and_releases_is_offered() {
    if support::skip_long() {
        return;
    }
    assert_offered(MODELS_AND_DELIVERY);
}

/// `advise` leaves out without a word what cannot be read.
#[test]
fn every_lever_can_be_set_and_leaves_the_faults_alone() {
    for (name, ..) in [CONTROL, RESILIENCE, DATA, MODELS_AND_DELIVERY].concat() {
        let source = Source::read(support::folder().join(format!("{name}.ron")).to_str().unwrap()).unwrap();
        let scenario = support::load(name, &[]).scenario;
        for lever in scenario.levers() {
            let changed =
                source.set(&format!("{}={}", lever.path, lever.value)).and_then(|set| Scenario::from_source(&set));
            let changed: Scenario = changed.unwrap_or_else(|wrong| panic!("{name}: {}", wrong.render(false)));
            assert_eq!(changed.faults, scenario.faults, "{name}: {}", lever.about);
        }
    }
}
