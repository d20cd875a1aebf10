//! Tests the order in which StatefulSet pods are created, deleted and updated. In these tests, a new pod is ready 28 s
//! after its creation.

use gameday_test_support::WrittenTables;
use models::cluster::PodState;

use super::{PARALLEL, Pod, SCENARIO, Timeline, assert_at, assert_cause};
use crate::support::incident_scenarios::run;

const RELEASE: &str = r#"releases=[(service: "db", when: At("1min"), version: (name: "v2"))]"#;
const BROKEN: &str = r#"releases[0].version.startup="1h""#;
const UNDO: &str =
    r#"services.db.rollout=Rolling(max_surge: 0, max_unavailable: 1, progress_deadline: "2min", undo: true)"#;

fn scale(to: u32) -> String {
    format!(r#"actions=[(do: Scale(service: "db", to: {to}), when: At("1min"))]"#)
}

fn last_phase(overrides: &[&str]) -> String {
    let results = run(SCENARIO, overrides);
    results.entries("releases", ["phase"]).last().expect("the release has started")[0].to_owned()
}

fn exists(pod: Option<Pod>) -> bool {
    pod.is_some()
}

fn is_updated(pod: Option<Pod>) -> bool {
    pod.is_some_and(|pod| pod.version == 1)
}

#[test]
fn ordered_pods_are_created_one_by_one_and_parallel_ones_at_once() {
    let ordered = Timeline::new(&["duration=4min", &scale(5)]);
    assert_eq!(ordered.first(0, 3, exists), Some(60));
    assert_eq!(ordered.first(0, 4, exists), ordered.ready(0, 3));
    assert_eq!(Timeline::new(&["duration=4min", &scale(5), PARALLEL]).first(0, 4, exists), Some(60));
    let min_ready = r#"services.db.rollout=Rolling(max_surge: 0, max_unavailable: 1, min_ready: "30s")"#;
    assert_at(Timeline::new(&["duration=4min", &scale(5), min_ready]).first(0, 4, exists), 60 + 28 + 30);
}

#[test]
fn scale_in_starts_at_the_highest_ordinal() {
    let overrides = ["duration=2min", &scale(1), "services.db.pod.termination.pre_stop=10s", PARALLEL];
    let gone = |timeline: Timeline| [0, 1, 2].map(|ordinal| timeline.first(0, ordinal, |pod| pod.is_none()));
    assert_eq!(gone(Timeline::new(&overrides[..3])), [None, Some(80), Some(70)]);
    assert_eq!(gone(Timeline::new(&overrides)), [None, Some(70), Some(70)]);
}

#[test]
fn a_stuck_pod_blocks_autoscaling_under_ordered_pod_management() {
    let overrides = [
        r#"faults=[(what: LoseNodes, target: (service: "db", pod: 0), when: At("10s"))]"#,
        r#"services.db.autoscaler=Hpa(min: 3, max: 4, cpu: "10%")"#,
        r#"services.db.endpoints.get=[Work("400ms")]"#,
        r#"workloads.users.rate=Ramp([("0s", "0.1/s"), ("2min", "0.1/s"), ("3min", "4/s")])"#,
        "duration=6min",
        PARALLEL,
    ];
    assert_eq!(Timeline::new(&overrides[..5]).last(3), None);
    assert!(Timeline::new(&overrides).ready(0, 3).is_some());
    let results = run(SCENARIO, &overrides[..5]);
    let waits = ["pod db-3 is not created until db-0 is ready (OrderedReady)"];
    assert!(results.entries("holdups", ["details"]).contains(&waits));
}

#[test]
fn an_update_replaces_one_pod_at_a_time_from_the_highest_ordinal() {
    for setting in ["seed=1", PARALLEL, r#"cluster.control_plane=Delay("1s")"#] {
        let timeline = Timeline::new(&["duration=5min", RELEASE, setting]);
        let [first, second, third] = [0, 1, 2].map(|ordinal| timeline.first(0, ordinal, is_updated).expect("updated"));
        assert!(third + 28 <= second && second + 28 <= first, "{setting}: {third}, {second}, {first}");
        let ready = |pods: &Vec<Pod>| pods.iter().filter(|pod| pod.state == PodState::Ready).count();
        assert!(timeline.0.iter().all(|pods| pods.len() <= 3 && ready(pods) >= 2), "{setting}");
    }
    assert_eq!(last_phase(&["duration=5min", RELEASE]), "promoted");
    let two = Timeline::new(&[
        "duration=5min",
        RELEASE,
        "services.db.rollout=Rolling(max_surge: 0, max_unavailable: 2)",
        PARALLEL,
    ]);
    assert_eq!([1, 2].map(|ordinal| two.first(0, ordinal, is_updated)), [Some(60); 2]);
    assert_at(two.first(0, 0, is_updated), 60 + 28);
}

#[test]
fn an_update_waits_for_min_ready() {
    let min_ready = r#"services.db.rollout=Rolling(max_surge: 0, max_unavailable: 1, min_ready: "1min")"#;
    for setting in ["seed=1", PARALLEL] {
        assert_at(Timeline::new(&["duration=3min", RELEASE, min_ready, setting]).first(0, 1, is_updated), 60 + 28 + 60);
    }
}

#[test]
fn an_update_partition_or_the_on_delete_strategy_pauses_the_release() {
    let delete = r#"actions=[(do: DeletePods, target: (service: "db", pod: 0), when: At("5min"))]"#;
    for (setting, versions) in [("partition=2", [0, 0, 1]), ("update=OnDelete", [1, 0, 0])] {
        let overrides = [RELEASE, UNDO, delete, &format!("services.db.stateful.{setting}")];
        assert_eq!(Timeline::new(&overrides).versions(), versions.map(Some), "{setting}");
        assert_eq!(last_phase(&overrides), "paused", "{setting}");
    }
}

#[test]
fn an_ordered_rollback_waits_until_the_broken_pod_is_deleted() {
    assert_eq!(Timeline::new(&[RELEASE, BROKEN, UNDO]).versions(), [0, 0, 1].map(Some));
    assert_eq!(last_phase(&[RELEASE, BROKEN, UNDO]), "stalled");
    assert_cause(&[RELEASE, BROKEN, UNDO], "the rollout of db v2 waits for pods to become ready");
    for fix in [PARALLEL, r#"actions=[(do: ForceDeletePods, when: At("10min"))]"#] {
        assert_eq!(Timeline::new(&[RELEASE, BROKEN, UNDO, fix]).versions(), [Some(0); 3], "{fix}");
        assert_eq!(last_phase(&[RELEASE, BROKEN, UNDO, fix]), "rolled_back", "{fix}");
    }
}

#[test]
fn all_pods_reach_the_latest_version_despite_a_scale_out_and_a_superseding_release() {
    let releases = r#"releases=[
        (service: "db", when: At("50s"), version: (name: "v2")),
        (service: "db", when: At("90s"), version: (name: "v3")),
    ]"#;
    let timeline = Timeline::new(&["duration=6min", releases, &scale(4)]);
    assert_eq!(timeline.versions(), [Some(2); 3]);
    assert_eq!(timeline.last(3).map(|pod| (pod.version, pod.state)), Some((2, PodState::Ready)));
}
