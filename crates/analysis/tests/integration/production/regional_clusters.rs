//! With a cluster per region, a decision waits only for the control plane of the region that it changes.

use crate::support;

const EUROPE_WITHOUT_QUORUM: &str =
    r#"faults=[(what: LoseMembers, target: (region: "europe", count: 2), when: At("10s"), lasts: "1min")]"#;

/// When an action that is decided at 20 s takes effect.
fn done_at(target: &str) -> f64 {
    let action = format!(r#"actions=[(do: DeletePods, target: ({target}), when: At("20s"))]"#);
    let overrides = ["duration=2min", "workloads.users.rate=10/s", "expect=[]", EUROPE_WITHOUT_QUORUM, &action];
    support::run("cluster-per-region", &overrides).entries("actions", ["done_s"])[0][0].parse().unwrap()
}

#[test]
fn an_action_waits_for_the_clusters_that_it_changes() {
    assert!(done_at(r#"region: "america""#) < 21.0);
    assert!((70.0..75.0).contains(&done_at(r#"region: "europe""#)));
    assert!((70.0..75.0).contains(&done_at(r#"service: "shop""#)));
}

#[test]
fn replicas_must_belong_to_one_cluster() {
    let path = support::folder().join("cluster-per-region.ron");
    let error = gameday_analysis::load(path.to_str().unwrap(), &["services.shop.groups=[(replicas: 6)]".to_owned()])
        .unwrap_err();
    assert!(error.render(false).contains("must be assigned to clusters"));
}

#[test]
fn without_a_leader_a_lost_pod_keeps_its_traffic() {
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
    // The pod has a twelfth of the requests.
    assert!(failed_later(1) < 0.1 && (7.5..9.0).contains(&failed_later(2)), "{}", failed_later(2));
}
