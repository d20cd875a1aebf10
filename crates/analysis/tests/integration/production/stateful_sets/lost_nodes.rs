//! Tests when a StatefulSet pod on a lost node is replaced. A new pod becomes ready 28 s after it has a node and its
//! volume has been detached from the old node.

use gameday_test_support::WrittenTables;

use super::{PARALLEL, SCENARIO, Timeline, assert_at, assert_cause, causes};
use crate::support::incident_scenarios::run;

/// A fault that takes down pod 1's node at 120 s. The node is marked unreachable at 165 s, and its pods are evicted at
/// 465 s.
const LOST: &str = r#"faults=[(what: LoseNodes, target: (service: "db", pod: 1), when: At("2min"))]"#;
const DEDICATED: [&str; 2] = ["services.db.pod.spread=[]", "nodes={}"];

fn action(what: &str, second: u32) -> String {
    format!(r#"actions=[(do: {what}, when: At("{second}s"))]"#)
}

/// Returns the second at which pod 1 is ready again. Asserts that this is about the same with and without declared node
/// pools.
fn recovery(overrides: &[&str]) -> Option<usize> {
    let [shared, dedicated] =
        [&[][..], &DEDICATED].map(|nodes| Timeline::new(&[nodes, overrides].concat()).ready(121, 1));
    let is_alike = shared.zip(dedicated).map_or(shared == dedicated, |(left, right)| left.abs_diff(right) <= 2);
    assert!(is_alike, "{shared:?} with node pools, {dedicated:?} without");
    shared
}

#[test]
fn a_pod_is_not_replaced_until_its_node_returns() {
    assert_eq!(recovery(&[LOST]), None);
    assert_eq!(recovery(&[LOST, PARALLEL, "services.db.stateful.volume=None"]), None);
    assert_at(recovery(&[LOST, "faults[0].lasts=10min"]), 720 + 28);
    let results = run(SCENARIO, &[LOST]);
    let expected = ["120", "", "pod db-1 is not replaced while its node is unreachable"];
    assert_eq!(results.entries("holdups", ["t_s", "until_s", "details"]), [expected]);
}

#[test]
fn a_forced_deletion_leaves_the_volume_attached_for_six_minutes() {
    let force = action("ForceDeletePods", 500);
    assert_at(recovery(&[LOST, &force]), 500 + 360 + 28);
    assert_at(recovery(&[LOST, &force, "services.db.stateful.volume=None"]), 500 + 18);
    assert_at(recovery(&[LOST, &action("ForceDeletePods", 200), "faults[0].lasts=3min"]), 300 + 28);
    assert_cause(
        &["services.db.replicas=1", &LOST.replace("pod: 1", "pod: 0"), &action("ForceDeletePods", 200)],
        "pod db-0 waits for its volume to be detached from a lost node",
    );
}

#[test]
fn the_out_of_service_taint_frees_pod_and_volume_at_the_next_pod_garbage_collection() {
    assert_at(recovery(&[LOST, &action("OutOfService", 310)]), 320 + 28);
    // The pod garbage collector acts only after the node is marked unreachable.
    assert_at(recovery(&[LOST, &action("OutOfService", 125)]), 180 + 28);
    assert_at(recovery(&[LOST, "cluster.node_lifecycle.out_of_service_after=1min"]), 240 + 28);
    let both = r#"actions=[(do: ForceDeletePods, when: At("200s")), (do: OutOfService, when: At("300s"))]"#;
    assert_at(Timeline::new(&[LOST, both]).ready(121, 1), 300 + 28);
}

#[test]
fn after_node_deletion_a_pod_waits_for_garbage_collection_and_a_six_minute_volume_detach() {
    assert_at(recovery(&[LOST, &action("DeleteNodes", 310)]), 360 + 360 + 28);
    assert_at(recovery(&[LOST, "cluster.node_lifecycle.delete_after=1min"]), 280 + 360 + 28);
}

#[test]
fn lost_node_remedies_do_not_affect_healthy_pods_and_also_work_for_deployments() {
    let calm = Timeline::new(&["duration=3min"]);
    for what in ["OutOfService", "DeleteNodes", "ForceDeletePods"] {
        assert_eq!(Timeline::new(&["duration=3min", &action(what, 60)]).0, calm.0, "{what}");
    }
    let deployment = Timeline::new(&[LOST, "services.db.stateful=None", &action("OutOfService", 200)]);
    assert_at(deployment.ready(121, 3), 200 + 18);
}

#[test]
fn a_pod_still_terminating_when_its_spot_node_is_reclaimed_leaves_its_volume_attached() {
    let reclaim = r#"faults=[(what: Reclaim("20s"), target: (service: "db", pod: 1), when: At("2min"))]"#;
    assert_at(Timeline::new(&[reclaim]).ready(121, 1), 120 + 28);
    let slow = Timeline::new(&[reclaim, "services.db.pod.termination.pre_stop=25s"]);
    assert_at(slow.ready(121, 1), 140 + 360 + 28);
}

#[test]
fn a_stuck_pod_blocks_drains_and_rollouts() {
    let claim = "pod db-1 is not replaced while its node is unreachable";
    let drain = r#"actions=[(do: Drain, target: (service: "db", pod: 0), when: At("10min"))]"#;
    assert_cause(&[LOST, drain, "services.db.budget=MaxUnavailable(1)"], claim);
    assert_cause(&[LOST, r#"releases=[(service: "db", when: At("12min"), version: (name: "v2"))]"#], claim);
}

#[test]
fn volume_attachment_restarts_if_the_node_fails_during_it() {
    let overrides = [
        r#"actions=[(do: DeletePods, target: (service: "db", pod: 1), when: At("115s"))]"#,
        r#"faults=[(what: LoseNodes, target: (service: "db", pod: 1), when: At("2min"), lasts: "30s")]"#,
    ];
    assert_at(recovery(&overrides), 150 + 28);
    // The volume was never mounted on the lost node, so it detaches without delay.
    let force = r#"actions=[
        (do: DeletePods, target: (service: "db", pod: 1), when: At("115s")),
        (do: ForceDeletePods, when: At("200s")),
    ]"#;
    assert_at(recovery(&[LOST, force]), 200 + 28);
}

#[test]
fn an_outage_that_ends_with_a_failover_is_not_blamed_on_the_stuck_pod() {
    let overrides =
        ["services.database.stateful=(volume: ())", "workloads.readers.rate=5/s", "workloads.writers.rate=5/s"];
    let causes = causes(&crate::support::run("primary-failover", &overrides));
    assert!(causes.contains("lost nodes") && !causes.contains("not replaced"), "{causes}");
}
