//! Tests volumes that tie a pod to a zone, a region or a node.

use gameday_test_support::WrittenTables;

use super::{PARALLEL, SCENARIO, Timeline, assert_at, assert_cause};
use crate::support::incident_scenarios::run;

const THREE_NODES: &str = "nodes.main.count=3";

fn drain(ordinal: u32) -> String {
    format!(r#"actions=[(do: Drain, target: (service: "db", pod: {ordinal}), when: At("2min"))]"#)
}

#[test]
fn a_pod_stays_pending_without_room_in_the_zone_of_its_volume() {
    // Zone 0 has a spare node, and the other zones have none.
    let four = "nodes.main.count=4";
    for ordinal in 0..3 {
        let timeline = Timeline::new(&["duration=4min", four, &drain(ordinal)]);
        let home = timeline.pod(0, ordinal).and_then(|pod| pod.zone);
        assert_eq!(timeline.last(ordinal).map(|pod| pod.zone), Some(home.filter(|zone| *zone == 0)));
        let regional =
            Timeline::new(&["duration=4min", four, &drain(ordinal), "services.db.stateful.volume.scope=Region"]);
        assert_at(regional.ready(121, ordinal), 120 + 28);
    }
    let results = run(SCENARIO, &[THREE_NODES, &drain(0)]);
    let why = "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume node affinity conflict.";
    assert_eq!(results.entries("unplaced", ["why"]), [[why]]);
    assert_cause(&[THREE_NODES, "services.db.replicas=1", &drain(0)], "pod db-0 is Pending: its volume is in eu, zone");
}

#[test]
fn the_cluster_autoscaler_adds_one_node_in_the_zone_of_the_volume() {
    for ordinal in 0..3 {
        let overrides = ["duration=6min", THREE_NODES, "nodes.main.scale=(min: 3, max: 4)", &drain(ordinal)];
        let timeline = Timeline::new(&overrides);
        assert_eq!(timeline.last(ordinal), timeline.pod(0, ordinal));
        // Recovery includes up to 10 s until the autoscaler's next scan, and 60 s to provision the node.
        assert!(timeline.ready(121, ordinal).is_some_and(|second| (208..=222).contains(&second)));
    }
}

#[test]
fn the_cluster_autoscaler_keeps_the_last_node_in_the_zone_of_a_volume() {
    let overrides = [THREE_NODES, "nodes.main.scale=(min: 1, max: 3)", "services.db.pod.cpu=100m", "duration=30min"];
    let timeline = Timeline::new(&overrides);
    assert!(timeline.0.iter().all(|pods| *pods == timeline.0[0]));
    let movable = Timeline::new(&[&overrides[..], &["services.db.stateful.volume.scope=Region"]].concat());
    assert!(movable.0.iter().any(|pods| *pods != movable.0[0]));
}

#[test]
fn pods_return_to_the_zones_of_their_volumes_after_scaling_to_zero_and_back() {
    let scales = r#"actions=[
        (do: Scale(service: "db", to: 0), when: At("1min")),
        (do: Scale(service: "db", to: 3), when: At("2min")),
    ]"#;
    for nodes in ["nodes.main.count=9", "nodes.main.count=7"] {
        let timeline = Timeline::new(&["duration=5min", scales, nodes]);
        assert_eq!(timeline.pod(100, 0), None);
        (0..3).for_each(|ordinal| assert_eq!(timeline.last(ordinal), timeline.pod(0, ordinal)));
    }
}

#[test]
fn a_regional_volume_survives_a_zone_loss_but_no_volume_survives_a_region_loss() {
    let fenced = ["cluster.node_lifecycle.out_of_service_after=0s", "services.db.pod.spread=[]", PARALLEL];
    let two_regions = r#"regions={"eu": (city: "london", zones: 3), "us": (city: "new-york", zones: 3)}"#;
    for nodes in ["nodes.main.count=24", "nodes={}"] {
        for (what, scope, recovers) in [("Zone", "Zone", false), ("Zone", "Region", true), ("Region", "Region", false)]
        {
            let fault = format!(r#"faults=[(what: Lose{what}, when: At("2min"), lasts: "10min")]"#);
            let scope = format!("services.db.stateful.volume.scope={scope}");
            let own = [nodes, two_regions, "services.db.replicas=6", &fault, &scope];
            let timeline = Timeline::new(&[&fenced[..], &own].concat());
            let all_ready = |second: usize| (0..6).all(|ordinal| timeline.ready(second, ordinal) == Some(second));
            assert_eq!([130, 700, 800].map(all_ready), [false, recovers, true], "{own:?}");
        }
    }
}

#[test]
fn a_local_volume_ties_its_pod_to_one_node() {
    let overrides = ["services.db.stateful.volume=(scope: Node)", &drain(1), "actions[0].lasts=5min"];
    assert_at(Timeline::new(&overrides).ready(121, 1), 420 + 18);
}

#[test]
fn diagnosis_blames_an_overload_after_a_zone_loss_on_the_volume_location() {
    let overrides = [
        "duration=10min",
        r#"faults=[(what: LoseZone, when: At("2min"))]"#,
        "cluster.node_lifecycle.out_of_service_after=30s",
        r#"services.db.endpoints.get=[Work("1800ms")]"#,
        r#"workloads.users=(to: "db/get", rate: "5/s", policies: [Timeout("10s")])"#,
        r#"expect=[(slo: "users", good: "99%", within: "10s")]"#,
    ];
    let why = format!("{:?}", run(SCENARIO, &overrides).troubles[0].why);
    assert!(why.contains("is Pending: its volume is in eu, zone"), "{why}");
}
