//! Tests the review and the audit of brokers, and of databases that an operator manages.

use serde_json::Value;

use super::json;
use crate::support::scratch::Scratch;

/// A web server and a consumer that use the store at `ADDRESS`.
const APPLICATION: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: example/web:1
        ports: [{containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 5}
        lifecycle: {preStop: {sleep: {seconds: 10}}}
        env: [{name: STORE_URL, value: 'ADDRESS'}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
";
const SINGLE_POSTGRES: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg}
spec:
  selector: {matchLabels: {app: pg}}
  template:
    metadata: {labels: {app: pg}}
    spec: {containers: [{name: pg, image: 'postgres:17', volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}]}]}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: pg}
spec: {selector: {app: pg}, ports: [{port: 5432}]}
";

fn system(address: &str, store: &str) -> String {
    APPLICATION.replace("ADDRESS", address) + store
}

fn resource(api: &str, kind: &str, spec: &str) -> String {
    format!("apiVersion: {api}\nkind: {kind}\nmetadata: {{name: main}}\nspec: {{{spec}}}\n")
}

fn kafka(factor: u32, min_in_sync: u32) -> String {
    let config = format!("num.partitions: 6, default.replication.factor: {factor}, min.insync.replicas: {min_in_sync}");
    let store = resource("kafka.strimzi.io/v1beta2", "Kafka", &format!("kafka: {{replicas: 3, config: {{{config}}}}}"));
    system("main-kafka-bootstrap:9092", &store)
}

fn review(test: &str, old: &str, new: &str) -> Value {
    let scratch = Scratch::new(&format!("review-stores-{test}"), "old.yaml", old);
    scratch.write("new.yaml", new);
    json(&scratch, "review old.yaml new.yaml").1
}

#[test]
fn removing_the_replication_of_kafka_is_a_regression() {
    let found = review("factor", &kafka(3, 1), &kafka(1, 1));
    assert_eq!(found["verdict"], "regression", "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_lower_minimum_of_in_sync_replicas_has_less_margin() {
    let found = review("in-sync", &kafka(3, 2), &kafka(3, 1));
    assert_eq!(found["changes"][0]["class"], "less_margin", "{found:#}");
    assert!(found["doubts"].to_string().contains("can afford to lose messages"), "{found:#}");
}

#[test]
fn less_replication_has_less_margin_where_it_is_not_simulated() {
    let part = |kind: &str, name: &str, spec: String| {
        let metadata = format!("{{name: {name}, labels: {{strimzi.io/cluster: main}}}}");
        format!("---\napiVersion: kafka.strimzi.io/v1beta2\nkind: {kind}\nmetadata: {metadata}\nspec: {{{spec}}}\n")
    };
    let topics = |count| {
        kafka(3, 1)
            + &part("KafkaTopic", "logs", "replicas: 1".to_owned())
            + &part("KafkaTopic", "orders", format!("replicas: {count}"))
    };
    let controllers = |count| {
        kafka(3, 1)
            + &part("KafkaNodePool", "brokers", "roles: [broker], replicas: 3".to_owned())
            + &part("KafkaNodePool", "voters", format!("roles: [controller], replicas: {count}"))
    };
    let compose = |count| {
        let broker =
            format!("{{image: 'apache/kafka:4.0.0', environment: {{KAFKA_DEFAULT_REPLICATION_FACTOR: {count}}}}}");
        format!("services:\n  a: {broker}\n  b: {broker}\n  c: {broker}\n")
    };

    for (name, old, new, what) in [
        ("topics", topics(3), topics(1), "the replication factor of topic orders in main"),
        ("controllers", controllers(3), controllers(1), "the number of controllers of main"),
        ("compose", compose(3), compose(1), "the replication factor of b"),
    ] {
        let found = review(name, &old, &new);
        assert_eq!(found["changes"][0]["class"], "less_margin", "{found:#}");
        assert!(found["doubts"].to_string().contains(&format!("{what} is 1 instead of 3")), "{found:#}");
        assert!(!review(name, &new, &old).to_string().contains("fewer failures"));
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn moving_from_one_pod_to_cloud_native_pg_is_no_regression() {
    let cluster = system("postgres://main-rw/app", &resource("postgresql.cnpg.io/v1", "Cluster", "instances: 3"));
    let found = review("cnpg", &system("postgres://pg/app", SINGLE_POSTGRES), &cluster);
    assert_ne!(found["verdict"], "regression", "{found:#}");
    assert!(!found.to_string().contains("now requests no CPU"), "{found:#}");
}

#[test]
fn a_drain_of_a_store_with_another_operator_is_a_gap_and_no_weak_point() {
    let cluster = resource("acid.zalan.do/v1", "postgresql", "numberOfInstances: 3");
    let scratch = Scratch::new("audit-operator", "shop.yaml", &system("postgres://main/app", &cluster));
    let (_, found) = json(&scratch, "audit shop.yaml");

    let text = found.to_string();
    assert!(text.contains("its operator may limit disruptions"), "{found:#}");
    assert!(!text.contains("drain-fails") && !text.contains("rollout-fails"), "{found:#}");
}
