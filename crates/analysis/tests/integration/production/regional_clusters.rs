//! Tests scenarios with one cluster per region. A decision must wait only for the control plane of the region that it
//! changes.

use gameday_test_support::WrittenTables;

use crate::support;

const EUROPE_WITHOUT_QUORUM: &str =
    r#"faults=[(what: LoseMembers, target: (region: "europe", count: 2), when: At("10s"), lasts: "1min")]"#;

/// Returns the time in seconds at which a pod deletion on `target`, requested at 20 s, takes effect.
fn done_at(target: &str) -> f64 {
    let action = format!(r#"actions=[(do: DeletePods, target: ({target}), when: At("20s"))]"#);
    let overrides = ["duration=2min", "workloads.users.rate=10/s", "expect=[]", EUROPE_WITHOUT_QUORUM, &action];
    support::run("cluster-per-region", &overrides).entries("actions", ["done_s"])[0][0].parse().unwrap()
}

#[test]
fn an_action_waits_only_for_the_control_planes_of_the_regions_that_it_changes() {
    assert!(done_at(r#"region: "america""#) < 21.0);
    assert!((70.0..75.0).contains(&done_at(r#"region: "europe""#)));
    assert!((70.0..75.0).contains(&done_at(r#"service: "shop""#)));
}

#[test]
fn a_replica_group_that_is_not_assigned_to_a_cluster_is_rejected() {
    let path = support::folder().join("cluster-per-region.ron");
    let error = gameday_analysis::load(path.to_str().unwrap(), &["services.shop.groups=[(replicas: 6)]".to_owned()])
        .unwrap_err();
    assert!(error.render(false).contains("must be assigned to clusters"));
}

#[test]
fn a_lost_pod_keeps_receiving_traffic_while_its_control_plane_has_no_leader() {
    let failed_later = |members: u32| {
        let faults = format!(
            r#"faults=[
                (what: LoseMembers, target: (region: "europe", count: {members}), when: At("10s")),
                (what: LoseNodes, target: (region: "europe", count: 1), when: At("20s")),
            ]"#
        );
        let check = r#"expect=[(metric: "error_rate", below: "1%", during: Between("2min", "3min"))]"#;
        let overrides = ["duration=3min", "services.shop.balancer=Anycast(inner: RoundRobin)", &faults, check];
        support::run("cluster-per-region", &overrides).checks[0].value.unwrap()
    };
    // If the control plane has no quorum, the lost pod is not removed. It keeps receiving a twelfth of the requests,
    // and they fail.
    assert!(failed_later(1) < 0.1 && (7.5..9.0).contains(&failed_later(2)), "{}", failed_later(2));
}
