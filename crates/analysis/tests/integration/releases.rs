//! Tests releases: the requests that they harm, and the effects of shifting traffic to them.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::Results;

/// Runs a service with ten replicas, and releases a new version after 30 s.
fn run(rollout: &str, version: &str, policies: &str, more: &str) -> Results {
    let release = format!(r#"(service: "shop", when: At("30s"), version: (name: "v2", {version}))"#);
    run_all(rollout, &release, policies, more)
}

fn run_all(rollout: &str, releases: &str, policies: &str, more: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "release", duration: "6min", sample_every: "1s",
            services: {{ "shop": (
                replicas: 10, pod: (startup: "2s"), probes: (readiness: (period: "1s")), rollout: {rollout},
                endpoints: {{ "buy": [Work(Exponential(mean: "20ms"))] }},
            ) }},
            workloads: {{ "crowd": (to: "shop/buy", rate: "200/s", policies: [{policies}]) }},
            releases: [{releases}],
            {more}
        )"#
    );
    run_text(text)
}

/// Releases a healthy version after 30 s, with graceful shutdown and with `lag` before balancers see endpoint changes.
fn healthy(replicas: u32, rollout: &str, lag: &str, probes: &str) -> Results {
    // Use more replications for fewer pods. With a single pod, the test needs balancers to see the old pod's removal
    // before they see the new pod, and that happens in only about half of the runs.
    let runs = 8 / replicas;
    let text = format!(
        r#"Scenario(
            name: "healthy", duration: "4min", replications: {runs}, cluster: (endpoint_lag: {lag}),
            services: {{ "shop": (
                replicas: {replicas}, rollout: {rollout}, probes: ({probes}),
                pod: (termination: (pre_stop: "1min", grace_period: "2min")),
                endpoints: {{ "buy": [Work(Constant("5ms"))] }},
            ) }},
            workloads: {{ "crowd": (to: "shop/buy", rate: "50/s") }},
            releases: [(service: "shop", when: At("30s"), version: (name: "v2"))],
        )"#
    );
    run_text(text)
}

fn run_text(text: String) -> Results {
    let loaded = gameday_analysis::parse(&Source::new("release.ron", text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn value(results: &Results, subject: &str, name: &str) -> f64 {
    let found =
        results.figures.iter().find(|measured| measured.metric.subject == subject && measured.metric.name == name);
    found.unwrap_or_else(|| panic!("no {name} of {subject}")).value
}

/// The name of each fault and the time of its first injection.
fn begun(results: &Results) -> Vec<(String, f64)> {
    let faults = results.tables().iter().find(|table| table.name == "faults").expect("there are faults");
    faults.rows.iter().map(|row| (row[0].clone(), row[2].parse().expect("a time"))).collect()
}

const HARMLESS: &str = "ClockSkew(offset: \"1ms\")";

/// Faults that trigger when v2 reaches each of these percentages of the traffic.
fn waiting(shares: &[u32]) -> String {
    let fault = |share: &u32| {
        format!(
            "(name: \"{share}\", what: {HARMLESS}, lasts: \"1s\", when: On(fact: Share(\"shop v2\", \"{share}%\"))), "
        )
    };
    format!("faults: [{}]", shares.iter().map(fault).collect::<String>())
}

#[test]
fn faults_triggered_by_a_versions_traffic_percentage_start_when_the_rollout_reaches_it() {
    let steps = r#"[SetWeight(10), Pause("1min"), SetWeight(50), Pause("1min")]"#;
    let results = run(&format!("Canary(steps: {steps})"), "", "", &waiting(&[1, 10, 50, 100]));
    let at: Vec<f64> = begun(&results).into_iter().map(|(_, at)| at).collect();
    // One pod starts within five seconds and the rollout pauses. Then four more start, and it pauses again.
    assert!((30.0..40.0).contains(&at[0]) && at[0] == at[1], "{at:?}");
    assert!((at[1] + 60.0..at[1] + 70.0).contains(&at[2]), "{at:?}");
    assert!((at[2] + 60.0..at[2] + 70.0).contains(&at[3]), "{at:?}");
    // Blue-green shifts all traffic at once, and none while its preview pods start.
    let results = run("BlueGreen(preview_replicas: 5)", "", "", &waiting(&[1, 100]));
    let at: Vec<f64> = begun(&results).into_iter().map(|(_, at)| at).collect();
    assert!(at[0] > 33.0 && at[0] == at[1], "{at:?}");
}

#[test]
fn a_deployment_approval_expires_after_30_days() {
    let deployments = |approval: &str| {
        let results = run_text(format!(
            r#"Scenario(
                name: "approval", duration: "1000h", sample_every: "1h",
                services: {{ "shop": (endpoints: {{ "buy": [Work("5ms")] }}) }},
                workloads: {{ "crowd": (to: "shop/buy", rate: "1/h") }},
                releases: [(service: "shop", version: (name: "v2"))],
                pipelines: {{ "web": (
                    teams: {{ "web": (pushes: At("1h"), changes: {{ "shop v2": 1 }}) }},
                    jobs: {{ "production": (approval: "{approval}", deploy: true) }},
                ) }},
            )"#
        ));
        value(&results, "web", "deployments")
    };
    assert_eq!(["720h", "721h"].map(deployments), [1.0, 0.0]);
}

#[test]
fn a_migration_breaks_earlier_versions_regardless_of_file_order() {
    let [before, after] = [
        r#"(service: "shop", when: At("1min"), version: (name: "v2"))"#,
        r#"(service: "shop", when: At("3min"), version: (name: "v3", migration: (of: "rows", takes: "10s")))"#,
    ];
    let failed = |releases: String| {
        let results = run_text(format!(
            r#"Scenario(
                name: "migration", duration: "6min", components: {{ "rows": Database() }},
                services: {{
                    "shop": (
                        replicas: 4, pod: (startup: "30s"), rollout: Rolling(),
                        endpoints: {{ "buy": [Call(to: "data/write")] }},
                    ),
                    "data": (endpoints: {{ "write": [Use(of: "rows", to: "write")] }}),
                }},
                workloads: {{ "crowd": (to: "shop/buy", rate: "20/s") }},
                releases: [{releases}],
            )"#
        ));
        value(&results, "crowd", "failed")
    };
    let [in_order, reversed] = [failed(format!("{before}, {after}")), failed(format!("{after}, {before}"))];
    // Expect many failures whichever release the file lists first. In both cases, v2 keeps serving for half a minute
    // after the migration of v3 breaks it.
    assert!(in_order > 500.0 && (in_order - reversed).abs() < 0.05 * in_order, "{in_order} and {reversed}");
}

#[test]
fn only_requests_that_fail_after_retries_count_as_harmed() {
    let rolling = "Rolling()";
    let once = run(rolling, "error_rate: \"20%\"", "", "");
    assert_eq!(value(&once, "shop v2", "harmed"), value(&once, "crowd", "failed"));
    let again = run(rolling, "error_rate: \"20%\"", "Retry(attempts: 8, first: \"1ms\")", "");
    assert_eq!(value(&again, "shop v2", "harmed"), value(&again, "crowd", "failed"));
    assert!(value(&again, "shop v2", "harmed") < 0.01 * value(&once, "shop v2", "harmed"));
}

#[test]
fn failures_caused_by_a_crashing_version_count_as_harm() {
    let results = run("Rolling()", "crash_after: Constant(\"20s\")", "", "");
    let harmed = value(&results, "shop v2", "harmed");
    let failed = value(&results, "crowd", "failed");
    assert!(failed > 5_000.0 && harmed > 0.98 * failed, "{harmed} of {failed}");
}

#[test]
fn injected_faults_are_not_attributed_to_a_healthy_release() {
    let kill = r#"faults: [(what: Crash, target: (percent: "50%"), when: Every(interval: "20s", from: "3min"))]"#;
    let [baseline, killed] = ["", kill].map(|more| run("Rolling()", "", "", more));
    assert!(value(&killed, "crowd", "failed") > value(&baseline, "crowd", "failed") + 100.0);
    assert_eq!(value(&killed, "shop v2", "harmed"), value(&baseline, "shop v2", "harmed"));
}

#[test]
fn an_ab_test_finds_the_better_version_despite_retries() {
    // With the current version, 90% of attempts finish before their timeout. The faster version raises that to 94%, and
    // the slower one lowers it to 84%.
    let test = r#"AbTest(baseline: "90%", effect: "3%", duration: "4min")"#;
    let policies = r#"Retry(attempts: 9, first: "1ms"), Timeout("46ms")"#;
    for (version, phase) in [("latency: 0.8", "promoted"), ("latency: 1.25", "rolled_back")] {
        let results = run(test, version, policies, "");
        assert_eq!(value(&results, "shop v2", phase), 1.0, "{version}");
        assert_eq!(value(&results, "crowd", "failed"), 0.0, "{version}");
    }
}

#[test]
fn a_canary_without_a_pod_gets_no_traffic() {
    let steps = r#"[SetCanaryScale(Replicas(0)), SetWeight(50), Pause("1min")]"#;
    let results = run(&format!("Canary(steps: {steps})"), "", "", "");
    assert_eq!(value(&results, "crowd", "failed"), 0.0);
}

#[test]
fn a_healthy_release_loses_no_requests_despite_endpoint_lag() {
    let steps = "steps: [SetWeight(20), Pause(\"20s\"), SetWeight(60), Pause(\"20s\")]";
    let rollouts = [
        "Rolling()".to_owned(),
        "Rolling(max_surge: 1, max_unavailable: 0)".to_owned(),
        "BlueGreen(scale_down_delay: \"0s\")".to_owned(),
        format!("Canary({steps}, scale_down_delay: \"0s\")"),
        format!("Canary({steps}, dynamic_stable_scale: true)"),
        format!("Canary({steps}, router: false)"),
        "Progressive(interval: \"10s\", step_weight: 50, checks: [ErrorRate(max: \"1%\")])".to_owned(),
    ];
    for rollout in &rollouts {
        for replicas in [1, 8] {
            for lag in ["Constant(\"7s\")", "Exponential(mean: \"4s\")"] {
                for probes in ["", "readiness: (period: \"3s\")"] {
                    let results = healthy(replicas, rollout, lag, probes);
                    let failed = value(&results, "crowd", "failed");
                    let promoted = value(&results, "shop v2", "promoted");
                    assert_eq!((failed, promoted), (0.0, 1.0), "{replicas} {rollout} {lag} {probes}");
                }
            }
        }
    }
}

/// Releases a failing version, and rolls back to the initial version at time `after` with the rollout strategy `back`.
fn roll_back_at(rollout: &str, after: &str, back: &str) -> Results {
    let releases = format!(
        r#"(service: "shop", when: At("30s"), version: (name: "v2", error_rate: "10%")),
           (service: "shop", when: At("{after}"), version: (name: "v1"), rollout: {back})"#
    );
    run_all(rollout, &releases, "Retry(attempts: 9, first: \"100ms\")", "")
}

/// Pods of each version that are ready at the end.
fn ready_at_the_end(results: &Results) -> Vec<(&str, f64)> {
    let versions = results.series.iter().find(|series| series.name == "versions").expect("there are versions");
    let last = |values: &Vec<Vec<f64>>| *values[2].last().expect("it has been sampled");
    versions.groups.iter().map(|group| (group.subject.as_str(), last(&group.values))).collect()
}

#[test]
fn a_rollback_reuses_old_pods_where_possible() {
    let steps = "steps: [SetWeight(20), Pause(\"3min\")]";
    let stays = "BlueGreen(scale_down_delay: \"3min\")";
    for (rollout, after, back, took) in [
        // All pods of the first version have to start again.
        ("Rolling()", "3min", "Rolling()", 3.0..60.0),
        ("BlueGreen()", "3min", "BlueGreen()", 3.0..6.0),
        // The old pods are still running, so traffic returns to them as soon as balancers are updated. The new pods
        // stay until their `scale_down_delay` ends.
        (stays, "1min", "BlueGreen(scale_down_delay: \"0s\")", 0.0..1.5),
        // This rollback is fast: the old pods still serve 80% of the traffic, and take back the rest at once.
        (&format!("Canary({steps})"), "1min", "BlueGreen()", 0.0..1.5),
        // This rollback is slow: a rolling update cannot reuse the old pods, which are in the router's inactive
        // blue-green pool.
        (stays, "1min", "Rolling()", 3.0..60.0),
        // The rollback starts in the middle of the rollout.
        ("Rolling(max_surge: 1, max_unavailable: 0)", "45s", "Rolling()", 0.0..30.0),
    ] {
        let results = roll_back_at(rollout, after, back);
        assert_eq!(ready_at_the_end(&results), [("shop v1", 10.0), ("shop v2", 0.0)], "{rollout} {back}");
        assert_eq!(value(&results, "shop v1", "promoted"), 1.0, "{rollout} {back}");
        let found = value(&results, "shop v1", "took");
        assert!(took.contains(&found), "{rollout} {back}: {found}");
        assert_eq!(value(&results, "crowd", "failed"), 0.0, "{rollout} {back}");
    }
}

#[test]
fn releases_of_the_same_version_get_distinct_names() {
    let release = |at: &str, name: &str| format!(r#"(service: "shop", when: At("{at}"), version: (name: "{name}"))"#);
    let releases = [release("30s", "v2"), release("2min", "v1"), release("4min", "v2")].join(", ");
    let results = run_all("Rolling()", &releases, "", "");
    let log = results.tables().iter().find(|table| table.name == "releases").expect("there are releases");
    let mut names: Vec<&str> = log.rows.iter().map(|row| row[2].as_str()).collect();
    names.dedup();
    assert_eq!(names, ["v2", "v1", "v2 (2)"]);
    assert_eq!(value(&results, "shop v2 (2)", "promoted"), 1.0);
    assert_eq!(ready_at_the_end(&results), [("shop v1", 0.0), ("shop v2", 10.0)]);
}
