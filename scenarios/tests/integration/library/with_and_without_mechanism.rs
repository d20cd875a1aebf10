//! Tests scenarios that each demonstrate a mechanism. A scenario's checks must pass with the mechanism enabled, and
//! fail without it.

use sim_core::results::Verdict;

use super::result_helpers::{assert_between, value};
use crate::support::run;

/// Each scenario, with the overrides that turn off one of its mechanisms.
const MECHANISMS: [(&str, &[&str]); 12] = [
    ("check-after-rollback", &["actions[0].until=None"]),
    ("cluster-per-region", &["cluster.per_region=false"]),
    ("fast-node-replacement", &["cluster.node_lifecycle=()"]),
    ("gitops-reverts-fix", &["services.shop.gitops.self_heal=Never"]),
    ("model-registry", &["services.ranker.pod.needs=[]"]),
    ("model-selection", &["services.router.endpoints.ask[0].balancer=RoundRobin"]),
    ("nearest-region", &["services.web.balancer.latency=0", "services.web.balancer.errors=0"]),
    ("object-store", &["components.objects.replication.read=4", "components.objects.replication.write=4"]),
    ("pipeline-rework", &["pipelines.shop.teams.checkout.rework=None"]),
    ("staging", &[r#"actions[0].when=At("1min")"#]),
    ("token-refresh", &["components.access.ttl=2min", "components.refresh.ttl=1s"]),
    ("vector-search", &["services.index.replicas=3", "components.vectors.sharding.shards=2"]),
];

#[test]
#[ignore = "long suite: scenarios"]
fn each_scenario_passes_its_checks_and_fails_one_when_the_feature_that_it_shows_is_disabled() {
    for (name, switches) in MECHANISMS {
        let checks = run(name, &[]).checks;
        assert!(!checks.is_empty() && checks.iter().all(|check| check.verdict == Verdict::Pass), "{name}: {checks:?}");
        for switch in switches {
            let checks = run(name, &[switch]).checks;
            assert!(checks.iter().any(|check| check.verdict == Verdict::Fail), "{name} with {switch}: {checks:?}");
        }
    }
}

#[test]
fn the_adaptive_balancer_prefers_the_nearest_region_with_any_number_of_choices() {
    for choices in ["1", "2", "16", "None"] {
        let choices = format!("services.web.balancer.choices={choices}");
        let results = run("nearest-region", &["faults=[]", "expect=[]", "duration=1min", &choices]);
        // The service time alone has a median of 13.4 ms, so a median latency in this range shows that requests stay in
        // the nearest region.
        assert_between(value(&results, "users", "latency.p50"), 13.0, 16.0);
    }
}

#[test]
fn the_adaptive_balancer_spills_over_when_the_nearest_region_is_saturated() {
    // Send more than the 1,067 req/s that Tokyo, the nearest region, can serve.
    let results = run("nearest-region", &["faults=[]", "expect=[]", "duration=1min", "workloads.users.rate=1600/s"]);
    assert_between(value(&results, "users", "ok_share"), 99.9, 100.0);
}

#[test]
fn the_adaptive_balancer_avoids_a_failing_region_without_retries() {
    for (rate, choices) in [("30%", "2"), ("100%", "2"), ("100%", "None")] {
        let fault = format!(r#"faults=[(what: Errors("{rate}"), target: (region: "tokyo"), when: At("1min"))]"#);
        let choices = format!("services.web.balancer.choices={choices}");
        let results = run("nearest-region", &[&fault, &choices, "workloads.users.policies=[]", "expect=[]"]);
        assert_between(value(&results, "users", "ok_share"), 97.0, 100.0);
    }
}

#[test]
fn model_selection_avoids_a_hung_or_failing_model_without_waiting_for_feedback() {
    for what in ["Pause", r#"Errors("100%")"#] {
        let fault = format!(r#"faults=[(what: {what}, target: (service: "medium"), when: At("1min"))]"#);
        let overrides = [&fault, "releases=[]", "duration=5min", r#"workloads.users.policies=[Timeout("1s")]"#];
        // The balancer judges models over a 100 s window, and stops preferring the failing model after a tenth of that
        // time. Only about 3% of the run's requests therefore fail. With round robin, 27% would fail.
        assert_between(value(&run("model-selection", &overrides), "users", "ok_share"), 96.0, 100.0);
    }
}

#[test]
fn a_pipeline_gets_a_follow_up_fix_from_each_team_whose_change_was_defective() {
    let team = |at: &str, change: &str| {
        format!(
            r#"(pushes: At("{at}"), changes: {{ "shop {change}": 1 }}, rework: (takes: "1h", changes: {{ "shop change": 1 }}))"#
        )
    };
    let teams = format!(r#"pipelines.shop.teams={{ "a": {}, "b": {} }}"#, team("1min", "bug"), team("3min", "crash"));
    let releases = r#"releases=[
        (service: "shop", version: (name: "change")),
        (service: "shop", version: (name: "bug", error_rate: "20%")),
        (service: "shop", version: (name: "crash", crash_after: "1min")),
    ]"#;
    assert_eq!(value(&run("pipeline-rework", &["duration=4h", releases, &teams]), "shop", "reworks"), 2.0);
}

#[test]
fn shard_sizes_add_up_to_the_size_of_all_records() {
    let results = run("vector-search", &[]);
    let total: f64 = (0..3).map(|shard| value(&results, &format!("vectors[{shard}]"), "size.max")).sum();
    assert_between(total * f64::from(1 << 30) / (12e6 * 3_328.0), 0.999, 1.001);
}

#[test]
fn lead_time_of_a_change_that_needed_a_fix_is_measured_once_from_its_first_push() {
    let team = r#"pipelines.shop.teams.checkout=(
        pushes: At("1h"), changes: { "shop bug": 1 }, rework: (takes: "40min", changes: { "shop change": 1 }),
    )"#;
    let results = run("pipeline-rework", &["duration=4h", team]);
    assert_eq!(["pushes", "reworks", "undelivered"].map(|name| value(&results, "shop", name)), [2.0, 1.0, 0.0]);
    // The lead time is 40 minutes of rework plus two ten-minute test runs.
    assert_between(value(&results, "shop", "lead_time"), 3_600.0, 3_660.0);
}

#[test]
fn a_resilience_score_comparison_is_inconclusive_if_the_variant_has_no_score() {
    use gameday_studies::study::gate::{self, Change, Observed};
    let side =
        |score| Observed::new(vec![gameday_studies::scorecard::check("65%".parse().unwrap(), score)], Vec::new());
    for baseline in [Some(90.0), Some(10.0), None] {
        assert_eq!(gate::checks(&side(baseline), &side(None))[0].change, Change::Inconclusive, "{baseline:?}");
    }
}

#[test]
fn a_run_warns_about_ignored_balancer_weights_and_unmodelled_shard_sizes() {
    let warns = |name: &str, overrides: &[&str], text: &str| {
        let loaded = crate::support::load(name, overrides);
        let caveats = gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs);
        let checked =
            gameday_analysis::warnings(name, &Vec::from_iter(overrides.iter().map(|setting| setting.to_string())))
                .unwrap();
        let is_found = caveats.iter().any(|caveat| caveat.message.contains(text));
        assert_eq!(checked.render(false).contains(text), is_found, "`check` and `run` differ for {overrides:?}");
        is_found
    };
    assert!(!warns("vector-search", &[], "the size of"));
    assert!(warns("vector-search", &["workloads.upserts.keys=None"], "vectors[0] does not grow"));
    assert!(warns("vector-search", &["components.vectors.sharding=ByRegion"], "same number of records"));
    let reads = ["workloads.upserts.keys=None", "workloads.searches.keys=New(keys: 12000000)"];
    assert!(warns("vector-search", &reads, "does not grow"));
    assert!(warns("vector-search", &["workloads.upserts.keys=New(keys: 1)"], "start at 1 instead of 12000000"));
    let groups = ["services.api.replicas=None", "services.api.groups=[(replicas: 1, weight: 3), (replicas: 1)]"];
    for (balancer, is_ignored) in [
        ("RoundRobin", true),
        ("BestModel", true),
        ("PeakEwma", true),
        ("Random", false),
        (r#"Script(code: "sample()")"#, true),
        (r#"Script(code: "let a = sample(); if weight(a) > 1 { a } else { sample() }")"#, false),
    ] {
        let balancer = format!("services.api.balancer={balancer}");
        assert_eq!(warns("vector-search", &[groups[0], groups[1], &balancer], "ignores"), is_ignored, "{balancer}");
    }
}
