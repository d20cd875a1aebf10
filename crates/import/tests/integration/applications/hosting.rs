//! Tests that Kafka, RabbitMQ and caches run on the pods of their store, and what their operators add.

use super::{components, deployment, failed, fault, metric, shown};
use crate::support::{Imported, import};

const DRAIN: &str = r#"faults=[(what: Drain, target: (service: "store"), when: At("1min"))]"#;
const KAFKA: &str = "apiVersion: kafka.strimzi.io/v1beta2
kind: Kafka
metadata: {name: store}
spec: {kafka: {replicas: 3, config: {num.partitions: 6, default.replication.factor: 3, min.insync.replicas: 2}}}
";

/// Imports `store` and a web server that has these `variables`.
fn with_web(variables: &str, store: &str) -> Imported {
    let web = deployment("web", 2, &format!("image: example/web, env: [{variables}]"));
    import(&[("web.yaml", &web), ("store.yaml", store)])
}

fn kafka(store: &str) -> Imported {
    with_web("{name: KAFKA_BROKERS, value: 'store-kafka-bootstrap:9092'}", store)
}

fn postgres(api: &str, spec: &str) -> Imported {
    let store = format!("{api}\nmetadata: {{name: store}}\nspec: {{{spec}}}\n");
    let host = if api.contains("cnpg") { "store-rw" } else { "store" };
    with_web(&format!("{{name: DB_URL, value: 'postgres://{host}/shop'}}"), &store)
}

fn cloud_native(spec: &str) -> Imported {
    postgres("apiVersion: postgresql.cnpg.io/v1\nkind: Cluster", spec)
}

fn gaps(imported: &Imported) -> String {
    format!("{:?}", imported.load(&[]).scenario.not_modelled)
}

#[test]
fn requests_do_not_wait_for_kafka_and_a_drain_takes_no_partition_offline() {
    let imported = kafka(KAFKA);
    assert_eq!(components(&imported), ["Stream"]);
    assert_eq!(shown(&imported, "services.store.budget"), "MaxUnavailable(1)");

    assert_eq!(failed(&imported.run(&["duration=3min", &fault("Crash", "store")])), 0.0);
    let lost = r#"faults=[(what: LoseNodes, target: (service: "store"), when: At("1min"), lasts: "3min")]"#;
    assert!(metric(&imported.run(&["duration=5min", lost]), "component", "store-messages", "unsent") > 600.0);

    let drained = imported.run(&["duration=6min", "components.store-messages.publisher=()", DRAIN]);
    assert_eq!(metric(&drained, "component", "store-messages", "offline"), 0.0);
    assert!(metric(&drained, "component", "store-messages", "failovers") >= 6.0);
}

#[test]
fn the_least_replicated_topic_stands_for_all() {
    let topic = |name: &str, spec: &str| {
        format!(
            "---\napiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\n\
             metadata: {{name: {name}, labels: {{strimzi.io/cluster: store}}}}\nspec: {{{spec}}}\n"
        )
    };
    let imported = kafka(
        &[
            KAFKA,
            &topic("a", "partitions: 3"),
            &topic("b", "partitions: 9, replicas: 1, config: {min.insync.replicas: 1}"),
        ]
        .concat(),
    );

    for (setting, expected) in [("partitions", "9"), ("replication.factor", "1"), ("replication.min_in_sync", "1")] {
        assert_eq!(shown(&imported, &format!("components.store-messages.{setting}")), expected);
    }
    assert_eq!(gaps(&imported), "[]");

    let strict = topic("a", "replicas: 3, config: {min.insync.replicas: 3, retention.ms: 1}");
    let alone = kafka(&[KAFKA, &strict].concat());
    assert_eq!(shown(&alone, "components.store-messages.replication.min_in_sync"), "3");
    let hidden = gaps(&kafka(&[KAFKA, &strict, &topic("b", "replicas: 3")].concat()));
    assert!(hidden.contains("only the least replicated topic") && !hidden.contains("retention"), "{hidden}");
}

#[test]
fn settings_with_which_a_real_cluster_fails_are_gaps() {
    let with = |variables: &str| {
        let store = deployment("store", 3, &format!("image: apache/kafka, env: [{variables}]"));
        gaps(&with_web("{name: KAFKA_BROKERS, value: 'store:80'}", &store))
    };
    let roles =
        "{name: KAFKA_PROCESS_ROLES, value: 'broker,controller'}, {name: KAFKA_CONTROLLER_QUORUM_VOTERS, value:";

    assert!(with("{name: KAFKA_MIN_INSYNC_REPLICAS, value: '2'}").contains("older brokers reject"));
    assert!(with("{name: KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR, value: '5'}").contains("no consumer could start"));
    assert!(with(&format!("{roles} '0@a:9093'}}")).contains("only some brokers are controllers"));
    assert!(!with(&format!("{roles} '0@a:9093,1@b:9093,2@c:9093'}}")).contains("controllers"));

    let with_controllers = |count: u32| {
        let pool = format!(
            "---\napiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaNodePool\n\
             metadata: {{name: c, labels: {{strimzi.io/cluster: store}}}}\nspec: {{replicas: {count}, roles: [controller]}}\n"
        );
        gaps(&kafka(&[KAFKA, &pool].concat()))
    };
    assert!(with_controllers(1).contains("so few controllers"));
    assert_eq!(with_controllers(3), "[]");
}

#[test]
fn ephemeral_storage_and_unreplicated_offsets_are_not_overlooked() {
    for storage in ["{type: ephemeral}", "{type: jbod, volumes: [{id: 0, type: ephemeral}]}"] {
        let ephemeral = kafka(&KAFKA.replace("replicas: 3,", &format!("replicas: 3, storage: {storage},")));
        assert_eq!(shown(&ephemeral, "components.store-messages.replication.volumes"), "false");
    }

    let with_offsets = |count: u32| {
        gaps(&kafka(&KAFKA.replace("config: {", &format!("config: {{offsets.topic.replication.factor: {count}, "))))
    };
    assert!(with_offsets(1).contains("offsets are offline"), "{}", with_offsets(1));
    assert_eq!(with_offsets(3), "[]");
}

#[test]
fn the_pod_template_of_a_node_pool_is_imported() {
    let rule = "{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {strimzi.io/cluster: store}}}";
    let pool = format!(
        "---\napiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaNodePool\n\
         metadata: {{name: b, labels: {{strimzi.io/cluster: store}}}}\nspec: {{replicas: 3, roles: [broker], template: \
         {{pod: {{affinity: {{podAntiAffinity: {{requiredDuringSchedulingIgnoredDuringExecution: [{rule}]}}}}}}}}}}\n"
    );
    let imported = kafka(&[&KAFKA.replace("replicas: 3, ", ""), pool.as_str()].concat());

    assert_eq!(gaps(&imported), "[]");
    assert_eq!(imported.load(&[]).scenario.services["store"].pod.apart.len(), 1);
}

#[test]
fn a_redis_cluster_without_replicas_stops_without_one_master() {
    let store = deployment("store", 3, "image: redis, args: [--cluster-enabled, 'yes']");
    let imported = with_web("{name: CACHE_URL, value: 'redis://store:80'}", &store);

    let results = imported.run(&["duration=3min", &fault("Pause", "store")]);
    assert!(failed(&results) > 900.0, "{}", failed(&results));
}

#[test]
fn a_cache_loses_only_the_keys_of_its_lost_pod() {
    let imported = with_web("{name: CACHE_ADDR, value: 'store:11211'}", &deployment("store", 4, "image: memcached"));
    assert_eq!(components(&imported), ["Cache"]);

    let paused =
        imported.run(&["duration=3min", "workloads.customers.keys=Uniform(keys: 1000)", &fault("Pause", "store")]);
    assert!((200.0..400.0).contains(&failed(&paused)), "{}", failed(&paused));
}

#[test]
fn redis_refuses_writes_by_default_once_it_is_full() {
    let with = |arguments: &str| {
        let store = deployment("store", 1, &format!("image: redis, args: [{arguments}]"));
        gaps(&with_web("{name: CACHE_URL, value: 'redis://store:80'}", &store))
    };

    assert!(with("--maxmemory, 100mb").contains("a full Redis refuses writes"));
    assert_eq!(with("--maxmemory, 100mb, --maxmemory-policy, allkeys-lru"), "[]");
}

#[test]
fn cloud_native_pg_hands_over_before_a_drain_unless_its_budget_is_off() {
    let failures = |spec: &str| failed(&cloud_native(spec).run(&["duration=5min", DRAIN]));
    assert!(failures("instances: 3") < 10.0);
    assert!(failures("instances: 3, enablePDB: false") > 50.0);
    assert_eq!(shown(&cloud_native("instances: 1"), "services.store.budget"), "MinAvailable(1)");

    assert!(gaps(&cloud_native("instances: 3")).contains("exposed_by: [Deletion, Release]"));
    assert!(gaps(&cloud_native("instances: 3, primaryUpdateMethod: switchover")).contains("exposed_by: [Deletion]"));
}

#[test]
fn only_required_durability_waits_for_a_standby_for_ever() {
    for (spec, is_patient) in [
        ("postgresql: {synchronous: {number: 1}}", true),
        ("postgresql: {synchronous: {number: 1, dataDurability: required}}", true),
        ("postgresql: {synchronous: {number: 1, dataDurability: preferred}}", false),
        ("minSyncReplicas: 1", false),
        ("minSyncReplicas: 0, postgresql: {synchronous: {number: 1}}", true),
    ] {
        assert_eq!(!cloud_native(&format!("instances: 3, {spec}")).text.contains("patience"), is_patient, "{spec}");
    }
}

#[test]
fn any_other_operator_is_a_gap_in_a_drain_but_not_in_a_crash() {
    let imported = postgres("apiVersion: acid.zalan.do/v1\nkind: postgresql", "numberOfInstances: 3");
    let has_gap = |fault: &str| {
        let scenario = imported.load(&[fault]).scenario;
        gameday_loader::validate::gaps(&scenario).iter().any(|gap| gap.is_scheduled)
    };

    assert!(has_gap(DRAIN) && !has_gap(&fault("Crash", "store")));
}
