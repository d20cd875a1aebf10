//! Tests that GitOps controllers revert manual changes to the cluster, and apply the changes that are committed to Git.

use gameday_test_support::WrittenTables;
use sim_core::harm::Harm;
use sim_core::results::Results;

use crate::support;

const V2: &str = r#"releases=[
    (service: "shop", when: At("10s"), version: (name: "v2", error_rate: "50%")),
    (service: "shop", version: (name: "v1")),
]"#;

fn run(overrides: &[&str]) -> Results {
    let calm = ["workloads.customers.rate=20/s", "expect=[]", "actions=[]"];
    support::run("gitops-reverts-fix", &[&calm, overrides].concat())
}

fn reverts(results: &Results) -> Vec<String> {
    results.entries("gitops", ["t_s", "reverted"]).iter().map(|row| row.join(" ")).collect()
}

fn replicas(results: &Results) -> f64 {
    results.metric("service", "shop", "replicas.desired.end").unwrap().value
}

fn failed(results: &Results) -> f64 {
    results.metric("workload", "customers", "failed").unwrap().value
}

#[test]
fn argo_cd_reverts_repeated_changes_with_a_backoff() {
    let scale = r#"actions=[(do: Scale(service: "shop", to: 8), when: Times(["60s", "61s", "63s", "69s", "87s"]))]"#;
    let results = run(&[scale]);
    assert_eq!(reverts(&results), [60, 62, 68, 86, 140].map(|second| format!("{second} replicas")));
    assert_eq!(replicas(&results), 4.0);
}

#[test]
fn gitops_keeps_a_change_if_it_is_committed_or_the_controller_is_suspended() {
    for via in ["Commit", "Suspend"] {
        let results =
            run(&[&format!(r#"actions=[(do: Scale(service: "shop", to: 8), when: At("1min"), via: {via})]"#)]);
        assert_eq!((reverts(&results).len(), replicas(&results)), (0, 8.0), "{via}");
    }
}

#[test]
fn without_self_healing_the_next_commit_reverts_a_change() {
    let scale = r#"actions=[(do: Scale(service: "shop", to: 8), when: At("1min"))]"#;
    assert_eq!(reverts(&run(&["services.shop.gitops.self_heal=Never", scale, V2])), ["180 replicas"]);
}

#[test]
fn gitops_reverts_a_manual_rollback_but_keeps_one_committed_to_git() {
    let with = |via: &str| {
        let rollback = format!(r#"actions=[(do: Release("shop v1"), when: At("4min"), via: {via})]"#);
        run(&[r#"services.shop.gitops.self_heal=Every("5min")"#, V2, &rollback])
    };
    let direct = with("Direct");
    let committed = with("Commit");
    assert_eq!((reverts(&direct), reverts(&committed).len()), (vec!["300 version".to_owned()], 0));
    // v2 fails 10 requests per second. It serves for about eleven minutes with the manual rollback, and for three with
    // the committed rollback.
    assert!((6_000.0..7_200.0).contains(&failed(&direct)), "{}", failed(&direct));
    assert!((1_500.0..2_100.0).contains(&failed(&committed)), "{}", failed(&committed));
}

#[test]
fn gitops_redeploys_after_a_rolling_update_undo_but_not_after_a_canary_abort() {
    let analysis = r#"analysis: (checks: [ErrorRate(max: "2%")], interval: "30s", count: None)"#;
    let with = |rollout: String| reverts(&run(&[V2, &format!("services.shop.rollout={rollout}")])).len();
    assert!(with(format!("Rolling(undo: true, {analysis})")) > 3);
    assert_eq!(with(format!(r#"Canary(steps: [SetWeight(50), Pause("5min")], {analysis})"#)), 0);
}

#[test]
fn repeated_gitops_redeployment_is_reported_as_a_blocked_rollout() {
    // The pods of v2 never become ready, so no request is harmed.
    let release = r#"releases=[
        (service: "shop", when: At("10s"), version: (name: "v2", startup: "1h")),
        (service: "shop", version: (name: "v1")),
    ]"#;
    let rollout = r#"services.shop.rollout=Rolling(undo: true, max_unavailable: 0, progress_deadline: "1min")"#;
    let looping = |more: &[&str]| {
        let mut incidents = run(&[&[release, rollout], more].concat()).troubles;
        incidents.retain(|incident| incident.why.chain.last().is_some_and(|root| root.kind.label() == "gitops loop"));
        incidents.pop()
    };
    let endless = looping(&[]).unwrap();
    assert_eq!(
        (endless.harm(), endless.from_s.map(f64::round), endless.to_s),
        (Harm::BlockedRollout, Some(240.0), None)
    );
    let reverted = looping(&[r#"actions=[(do: Release("shop v1"), when: At("8min"), via: Commit)]"#]).unwrap();
    assert!((540.0..545.0).contains(&reverted.to_s.unwrap()), "{reverted:?}");
    assert!(looping(&["services.shop.gitops.self_heal=Never"]).is_none());
    // A manually released version is not in Git, so the controller does not redeploy it.
    let by_hand = r#"actions=[(do: Release("shop v2"), when: At("1min"))]"#;
    let results =
        run(&[release, rollout, "releases[0].when=None", by_hand, r#"services.shop.gitops.self_heal=Every("10min")"#]);
    assert!(reverts(&results).is_empty() && results.troubles.iter().all(|incident| incident.to_s.is_some()));
}

#[test]
fn a_release_that_the_controller_cannot_apply_is_blocked() {
    let root = |overrides: &[&str]| {
        let mut incidents = run(&[&[V2], overrides].concat()).troubles.into_iter();
        incidents
            .find(|incident| incident.harm() == Harm::BlockedRollout)
            .map(|incident| (incident.from_s, incident.why.chain[0].kind.label().to_owned()))
    };
    let action =
        |at: &str, via: &str| format!(r#"actions=[(do: Scale(service: "shop", to: 5), when: At("{at}"), via: {via})]"#);
    assert_eq!(root(&[&action("5s", "Suspend")]), Some((Some(180.0), "gitops suspended".to_owned())));
    assert_eq!(root(&[&action("10min", "Suspend")]), None);
    let lost = r#"faults=[(what: LoseMembers, target: (count: 2), when: At("30s"))]"#;
    let behind = root(&[&action("5s", "Commit"), "cluster.control_plane=Raft(members: 3)", lost]);
    assert_eq!(behind, Some((Some(180.0), "control plane".to_owned())));

    // A release that an operator commits is blocked for the same reasons as a scheduled one.
    let by_operator = |via: &str| {
        let commit = r#", (do: Release("shop v2"), when: At("2min"), via: Commit)]"#;
        action("5s", via).replace(']', commit)
    };
    let unscheduled = "releases[0].when=None";
    let raft = "cluster.control_plane=Raft(members: 3)";
    assert_eq!(root(&[unscheduled, &by_operator("Suspend")]), Some((Some(180.0), "gitops suspended".to_owned())));
    assert_eq!(root(&[unscheduled, &by_operator("Commit"), raft, lost]), behind);

    // The rollout is reported as blocked even if a later commit follows, whether or not the control plane regains a
    // leader.
    let two = r#"releases=[(service: "shop", when: At("2min"), version: (name: "v2")),
        (service: "shop", when: At("890s"), version: (name: "v3"))]"#;
    let returns = lost.replace(")]", r#", lasts: "875s")]"#);
    for (fault, duration) in [(lost, "duration=910s"), (&returns, "duration=20min")] {
        assert_eq!(root(&[two, &action("5s", "Commit"), raft, fault, duration]), behind, "{fault}");
    }
}

#[test]
fn an_unfinished_deployment_has_no_change_failure_rate() {
    let team = r#"pipelines.shop.teams.checkout=(pushes: At("1min"), changes: { "shop change": 1, "shop bug": 0 })"#;
    let results = support::run("pipeline-rework", &["duration=1h", team, r#"services.shop.gitops=(poll: "2h")"#]);
    let metric = |name| results.metric("pipeline", "shop", name).map_or(f64::NAN, |metric| metric.value);
    assert!(metric("deployments") == 1.0 && metric("change_failure_rate").is_nan());
}

#[test]
fn a_gitops_revert_of_a_manual_scale_out_is_reported_as_the_trigger_of_the_overload() {
    let results = run(&[
        r#"services.shop.gitops.self_heal=Every("10min")"#,
        r#"actions=[(do: Scale(service: "shop", to: 8), when: At("10s"))]"#,
        r#"workloads.customers.rate=Ramp([("1min", "100/s"), ("3min", "260/s")])"#,
    ]);
    assert_eq!(results.troubles[0].trigger.as_deref(), Some("GitOps sync of shop, which scaled from 8 back to 4"));
}

#[test]
fn gitops_reverts_a_manual_release_once_its_database_migration_has_finished() {
    let releases = r#"releases=[
        (service: "shop", version: (name: "v2", migration: (of: "db", takes: "20s", expands: true, locks: false))),
        (service: "shop", version: (name: "v1")),
    ]"#;
    let store = r#"services.store=(replicas: 3, endpoints: { "put": [Use(of: "db", to: "write")] })"#;
    let by_hand = r#"actions=[(do: Release("shop v2"), when: At("4min"))]"#;
    let buy = r#"services.shop.endpoints.buy=[Call(to: "store")]"#;
    assert_eq!(reverts(&run(&[r#"components={ "db": Database() }"#, store, buy, releases, by_hand])), ["260 version"]);
}

#[test]
fn gitops_reverts_settings_but_reverts_autoscaling_only_if_git_sets_the_replicas() {
    let set = r#"actions=[(do: Set(values: ["services.shop.queue=100"]), when: At("1min"))]"#;
    assert_eq!(reverts(&run(&[set])), ["60 settings"]);
    let scaled = [r#"services.shop.autoscaler=Hpa(min: 4, max: 12, cpu: "60%")"#, "workloads.customers.rate=180/s"];
    assert_eq!(reverts(&run(&scaled)).len(), 0);
    assert!(reverts(&run(&[&scaled[..], &["services.shop.gitops.replicas=true"]].concat())).len() >= 7);
}

#[test]
fn commits_fetched_by_the_same_poll_are_applied_in_order() {
    let scale = r#"actions=[
        (name: "by hand", do: Scale(service: "shop", to: 8), when: At("5s")),
        (name: "commit", do: Scale(service: "shop", to: 8), when: At("1min"), via: Commit),
    ]"#;
    let scaled = run(&["services.shop.gitops.self_heal=Never", V2, scale]);
    assert_eq!((reverts(&scaled).len(), replicas(&scaled)), (0, 8.0));
    for (at, is_v2_newest) in [("5s", true), ("15s", false)] {
        let results = run(&[V2, &format!(r#"actions=[(do: Release("shop v1"), when: At("{at}"), via: Commit)]"#)]);
        assert_eq!(failed(&results) > 1_000.0, is_v2_newest, "{at}");
    }
}

#[test]
fn waiting_for_the_gitops_poll_adds_lead_time_but_is_not_a_failed_deployment() {
    let team = r#"pipelines.shop.teams.checkout=(pushes: Times(["1min", "3min"]), changes: { "shop change": 1, "shop bug": 0 })"#;
    let slow = ["services.shop.gitops=()", "services.shop.pod.startup=20s", "services.shop.probes=(readiness: ())"];
    let overlapping = ["duration=1h", team, "pipelines.shop.jobs.production.concurrency=None"];
    let results = support::run("pipeline-rework", &[&slow[..], &overlapping].concat());
    let metric = |name| results.metric("pipeline", "shop", name).unwrap().value;
    assert_eq!([metric("change_failure_rate"), metric("undelivered")], [0.0, 0.0]);
    assert!(metric("lead_time") > 660.0);
}

#[test]
fn validation_warns_that_a_release_after_the_last_gitops_poll_is_never_deployed() {
    let loaded = support::load("gitops-reverts-fix", &["duration=2min", "actions=[]", V2]);
    let caveats = gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs);
    assert!(caveats.iter().any(|caveat| caveat.message.contains("shop v2 is never deployed")), "{caveats:?}");
}
