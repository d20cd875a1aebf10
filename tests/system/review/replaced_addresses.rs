//! Tests changes that replace the address of a database.

use serde_json::Value;

use super::{review, scratch};

const OLD_ADDRESS: &str = "{name: POSTGRES_HOST, value: pg}";

/// Two callers that have the `variable`.
fn callers(variable: &str) -> String {
    let caller = |name: &str| {
        format!(
            "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: {name}}}\nspec:\n  replicas: 2\n  \
             selector: {{matchLabels: {{app: {name}}}}}\n  template:\n    metadata: {{labels: {{app: {name}}}}}\n    \
             spec: {{containers: [{{name: app, image: 'example/{name}:1', ports: [{{containerPort: 80}}], env: [{variable}]}}]}}\n"
        )
    };
    caller("web") + &caller("admin")
}

fn database(name: &str) -> String {
    format!(
        "---\napiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: {name}}}\nspec:\n  \
         selector: {{matchLabels: {{app: {name}}}}}\n  template:\n    metadata: {{labels: {{app: {name}}}}}\n    \
         spec: {{containers: [{{name: pg, image: 'postgres:17', ports: [{{containerPort: 5432}}]}}]}}\n\
         ---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\n\
         spec: {{selector: {{app: {name}}}, ports: [{{port: 5432}}]}}\n"
    )
}

#[track_caller]
fn assert_no_regression(old: &str, new: &str) -> Value {
    let (code, found) = review(&scratch(), old, new, "--cap 10");
    assert_eq!((code, found["verdict"].as_str()), (0, Some("no_regression")), "{found:#}");
    found
}

#[test]
fn a_move_to_a_managed_database_is_no_regression() {
    let managed = "{name: DATABASE_URL, valueFrom: {secretKeyRef: {name: managed, key: url}}}";
    let found = assert_no_regression(&(callers(OLD_ADDRESS) + &database("pg")), &callers(managed));
    assert_eq!(found["findings"], serde_json::json!([]));
}

#[test]
#[ignore = "long suite: reviews"]
fn a_move_to_another_database_in_the_cluster_is_compared_with_the_old_one() {
    let databases = database("pg") + &database("main");
    let moved = "{name: DATABASE_URL, value: 'postgres://main:5432/shop'}";
    let (_, found) =
        review(&scratch(), &(callers(OLD_ADDRESS) + &databases), &(callers(moved) + &databases), "--cap 10");
    assert_ne!(found["verdict"], "regression", "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_store_outside_the_cluster_is_neither_released_nor_drained() {
    let with_pool = |size: u32| {
        callers(&format!(
            "{{name: DATABASE_URL, value: 'postgres://db.example.com/shop?pool_max_conns={size}&connect_timeout={size}'}}"
        ))
    };
    let scratch = scratch();
    review(
        &scratch,
        &with_pool(10),
        &with_pool(20).replace("replicas: 2", "replicas: 3"),
        "--cap 10 --junit drills.xml",
    );

    let drills = scratch.read("drills.xml");
    let of_store: Vec<&str> = drills.lines().filter(|line| line.contains("(db)")).collect();
    assert!(!of_store.is_empty(), "{drills}");
    assert!(
        !of_store.iter().any(|line| ["rollout", "release", "drain"].iter().any(|word| line.contains(word))),
        "{drills}"
    );
}

#[test]
fn a_database_that_is_renamed_or_moved_leaves_its_data_behind() {
    let with_volume = |name: &str, namespace: &str| {
        let claims = "\n  volumeClaimTemplates: [{metadata: {name: data}, spec: {}}]\n  selector:";
        let objects = callers(&OLD_ADDRESS.replace("pg", name)) + &database(name).replacen("\n  selector:", claims, 1);
        objects
            .replace("metadata: {name: data}", "metadata: { name: data }")
            .replace("metadata: {name:", &format!("metadata: {{namespace: {namespace}, name:"))
    };

    let scratch = scratch();
    for new in [with_volume("prod-pg", "shop"), with_volume("pg", "other")] {
        let (code, found) = review(&scratch, &with_volume("pg", "shop"), &new, "--cap 10");
        assert!(code == 4 && found["mistakes"].to_string().contains("empty volumes"), "{found:#}");
    }
}
