//! Tests that an imported data store's outage causes an incident for its callers, that the store is diagnosed as the
//! root cause, and that the incident ends when the store recovers.

use sim_core::results::{DegradedPeriod, Results};

use super::{compose, deployment, failed, failed_checks, fault, metric};
use crate::support::{Imported, import};

/// A data store under test: its replica count, its container's YAML, and the environment variables of its callers.
type Store = (u32, &'static str, &'static str);

const POSTGRES: Store = (1, "image: postgres", "{name: DB_URL, value: 'postgres://store/shop'}");
const HIKARI: Store = (1, "image: postgres", "{name: SPRING_DATASOURCE_URL, value: 'jdbc:postgresql://store/shop'}");
const MONGO: Store = (3, "image: mongo, args: [--replSet, rs0]", "{name: DB_URL, value: 'mongodb://store'}");
const REDIS: Store = (1, "image: redis", "{name: CACHE_URL, value: 'redis://store'}");
const MEMCACHED: Store = (2, "image: memcached", "{name: CACHE_ADDR, value: 'store:11211'}");
const RABBITMQ: Store = (1, "image: rabbitmq", "{name: AMQP_URL, value: 'amqp://store'}");
const KAFKA: Store = (
    3,
    "image: apache/kafka, env: [{name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: '3'}]",
    "{name: KAFKA_ADDR, value: 'store:9092'}",
);

const KINDS: [&str; 2] = ["Deployment", "StatefulSet"];
const LOST_NODE: &str = "LoseNodes, lasts: \"60s\"";

/// Imports a web server and the data `store` that it uses. The store is deployed as the Kubernetes `kind`. If the store
/// is a broker, a consumer is added too.
fn system(store: Store, kind: &str) -> Imported {
    let (replicas, container, variables) = store;
    let caller = |name, replicas| deployment(name, replicas, &format!("image: example/{name}, env: [{variables}]"));
    let consumer = if [RABBITMQ, KAFKA].contains(&store) { caller("worker", 1) } else { String::new() };
    let store = deployment("store", replicas, container).replace("Deployment", kind);
    import(&[("shop.yaml", &(caller("web", 2) + &consumer + &store))])
}

fn outline(incident: &DegradedPeriod) -> String {
    let chain: Vec<String> = incident.why.chain.iter().map(|cause| format!("{} at {}", cause.kind, cause.at)).collect();
    format!("{} from {:?} to {:?}: {}", incident.kind, incident.from_s, incident.to_s, chain.join(" < "))
}

/// Describes each incident that is reported wrongly. An incident is correct if it starts with the fault, ends by
/// `end_s`, and has the store as its root cause and the fault as its trigger. The list also contains "no harm" if no
/// incident affects the clients.
fn flaws(results: &Results, end_s: f64) -> Vec<String> {
    let is_right = |incident: &&DegradedPeriod| {
        incident.from_s.is_some_and(|from| from >= 59.0)
            && incident.to_s.is_some_and(|to| to <= end_s)
            && incident.why.chain.last().is_some_and(|root| root.at == "store")
            && incident.trigger.as_ref().is_some_and(|trigger| trigger.contains("store"))
    };
    let wrong = results.troubles.iter().filter(|incident| !is_right(incident));
    let wrong = wrong.map(|incident| format!("{}, after {:?}", outline(incident), incident.trigger));
    let has_harm = results.troubles.iter().any(|incident| incident.subject == "customers");
    wrong.chain((!has_harm).then(|| "no harm".to_owned())).collect()
}

fn assert_outages(store: Store) {
    let mut found = Vec::new();
    for kind in KINDS {
        let imported = system(store, kind);
        let waits = if store == KAFKA { &["components.store-worker.publisher=()"][..] } else { &[] };
        let run = |duration: &str, fault: &str| {
            imported.run(&[&[duration, "workloads.customers.rate=50/s", fault], waits].concat())
        };
        assert_eq!(run("duration=2min", "faults=[]").troubles, [], "{kind}");
        for (what, end_s) in [("Crash", 110), ("DeletePods", 110), (LOST_NODE, 200)] {
            let results = run(&format!("duration={}s", end_s + 10), &fault(what, "store"));
            // A broker hands over its partitions, and the keys of a Deployment's pod move to the others.
            if what == "DeletePods" && (store == KAFKA || (store, kind) == (MEMCACHED, "Deployment")) {
                assert!(failed(&results) < 10.0, "{kind}: {}", failed(&results));
                continue;
            }
            let flaws = flaws(&results, f64::from(end_s));
            found.extend(flaws.into_iter().map(|flaw| format!("{kind}, {what}: {flaw}")));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn postgres_fails_and_recovers() {
    assert_outages(POSTGRES);
}

#[test]
fn postgres_behind_hikari_fails_and_recovers() {
    assert_outages(HIKARI);
}

#[test]
fn a_mongodb_replica_set_fails_and_recovers() {
    assert_outages(MONGO);
}

#[test]
fn redis_fails_and_recovers() {
    assert_outages(REDIS);
}

#[test]
fn memcached_fails_and_recovers() {
    assert_outages(MEMCACHED);
}

#[test]
fn rabbitmq_fails_and_recovers() {
    assert_outages(RABBITMQ);
}

#[test]
fn kafka_fails_and_recovers() {
    assert_outages(KAFKA);
}

#[test]
fn callers_reconnect_to_the_replacement_pod_after_a_permanent_node_loss() {
    // The taint frees the volume of the lost node.
    let taint = "cluster.node_lifecycle.out_of_service_after=5min";
    for store in [POSTGRES, HIKARI, REDIS, RABBITMQ] {
        let results = system(store, "Deployment").run(&["duration=10min", taint, &fault("LoseNodes", "store")]);
        assert_eq!(flaws(&results, 520.0), [""; 0], "{store:?}");
    }
}

#[test]
fn pools_reconnect_after_a_drain_or_a_rollout() {
    let release = r#"releases=[(service: "store", when: At("60s"), version: (name: "v2"))]"#;
    let recovery = r#"expect=[(metric: "customers.ok_share", above: "99.9%", during: Between("3min", "4min"))]"#;
    for (store, kind) in [POSTGRES, HIKARI, MONGO].into_iter().flat_map(|store| KINDS.map(|kind| (store, kind))) {
        for change in [release, &fault("Drain", "store")] {
            let results = system(store, kind).run(&["duration=4min", recovery, change]);
            assert_eq!(results.checks[0].value, Some(100.0), "{store:?}, {kind}, {change}");
            assert!(metric(&results, "component", "web-store-pool", "opened") > 0.0);
        }
    }
}

#[test]
fn connection_pool_recovers_when_the_old_primary_returns_as_a_follower() {
    let recovery = r#"expect=[(metric: "customers.ok_share", above: "99.9%", during: Between("2min", "3min"))]"#;
    let results =
        system(MONGO, "StatefulSet").run(&["duration=3min", recovery, &fault("Pause, lasts: \"20s\"", "store")]);
    assert_eq!(results.checks[0].value, Some(100.0));
}

#[test]
fn connection_pool_works_with_a_leaderless_quorum_database() {
    let results = system(MONGO, "StatefulSet").run(&["components.store-data.replication=Quorum()"]);
    assert_eq!(failed(&results), 0.0);
    assert!(metric(&results, "workload", "customers", "ok") > 200.0);
}

#[test]
fn fail_fast_queries_to_a_crashed_database_are_diagnosed_as_refused_connections() {
    let results = system(POSTGRES, "StatefulSet").run(&["duration=2min", &fault("Crash", "store")]);
    let chain = "connection refused at store < no primary at store < killed at store";
    assert!(outline(&results.troubles[0]).ends_with(&format!(": {chain}")), "{}", outline(&results.troubles[0]));
    assert_eq!(metric(&results, "component", "web-store-pool", "gave_up"), 0.0);
    assert_eq!(metric(&results, "workload", "customers", "failed.dependency"), failed(&results));
}

#[test]
fn diagnosis_blames_the_database_connection_limit_for_fail_fast_queries() {
    let results = system(POSTGRES, "StatefulSet").run(&["services.store.connections=1"]);
    assert!(outline(&results.troubles[0]).contains(": connection limit at store"), "{}", outline(&results.troubles[0]));
}

#[test]
fn a_rollout_with_surge_pods_empties_a_sharded_cache() {
    let hit_ratio = |change: &str| {
        let overrides = ["duration=2min", "warm_up=30s", "workloads.customers.keys=Uniform(keys: 20)"];
        let lasting = "components.web-store-entries.ttl=1h";
        let results = system(MEMCACHED, "Deployment").run(&[&overrides[..], &[lasting, change]].concat());
        metric(&results, "component", "web-store-entries", "hit_ratio")
    };
    assert_eq!(hit_ratio("releases=[]"), 100.0);
    assert!(hit_ratio(r#"releases=[(service: "store", when: At("60s"), version: (name: "v2"))]"#) < 99.0);
}

#[test]
fn the_loss_of_a_store_without_a_known_caller_fails_a_check() {
    for image in ["postgres", "mongo", "redis", "memcached", "rabbitmq", "apache/kafka"] {
        let store = format!("store: {{image: {image}}}");
        let imported =
            compose(&["web: {image: web, ports: ['80:80']}", "shop: {image: shop, ports: ['443:443']}", &store]);
        let mix =
            imported.draft.values().into_iter().find(|value| value.path.starts_with("workloads.store-callers.mix"));
        assert!(mix.is_some_and(|mix| mix.is_guess()), "{}", imported.text);
        assert_eq!(imported.run(&[]).troubles, [], "{image}");
        let results = imported.run(&["duration=2min", &fault("Crash", "store")]);
        assert!(matches!(failed_checks(&results)[..], [check] if check.contains("store-callers")), "{image}");
    }
}
