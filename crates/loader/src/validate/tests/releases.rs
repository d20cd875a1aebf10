//! Tests of invalid releases and rollouts.

use super::*;

fn with(release: &str) -> String {
    GOOD.replace("    faults: [", &format!("    releases: [{release}],\n    faults: ["))
}

/// The error messages for a scenario with this release, without their locations.
fn release_errors(release: &str) -> String {
    let output = rendered_errors(&with(release)).unwrap_or_default();
    output.lines().filter(|line| line.starts_with("error")).collect::<Vec<_>>().join("\n")
}

#[test]
fn invalid_releases_are_rejected() {
    let good = "(service: \"shop\", when: At(\"1min\"), version: (name: \"v2\"))";
    assert_eq!(release_errors(good), "");
    for (from, to, expected) in [
        ("\"shop\"", "\"shpo\"", "error[E008]: unknown service \"shpo\""),
        ("1min", "40min", "error[E007]: the release must start before the run ends (30min), found 40min"),
        ("\"v2\"", "\"v1\"", "error[E007]: \"shop\" already runs version \"v1\""),
        ("\"v2\"", "\"\"", "error[E007]: the version name \"\" must not be empty"),
        ("\"v2\"", "\"v2\", under_load: (above: 3)", "error[E007]: `under_load` has no effect"),
        (
            "\"v2\"",
            "\"v2\", latency: 0.0",
            "error[E007]: the latency factor must be finite and greater than 0, found 0",
        ),
        ("\"v2\"", "\"v2\", error_rate: \"120%\"", "error[E007]: must be at most 100%, found 120%"),
        ("\"v2\"", "\"v2\", endpoints: { \"buy\": \"sell\" }", "error[E008]: unknown \"shop\" endpoint \"sell\""),
        ("\"v2\")", "\"v2\"), rollout: Progressive()", "error[E007]: must contain at least one check"),
        (
            "\"v2\")",
            "\"v2\"), rollout: Canary(steps: [SetWeight(101)])",
            "error[E007]: step 1: the weight must be at most 100, found 101",
        ),
    ] {
        assert_eq!(release_errors(&good.replace(from, to)), expected, "{to}");
    }
    let groups = release_errors("(service: \"stock\", when: At(\"1min\"), version: (name: \"v2\"))");
    assert!(groups.contains("has several groups"), "{groups}");
}

#[test]
fn reused_version_names_must_keep_their_settings() {
    let errors_for = |versions: &[&str]| {
        let release = |version: &&str| format!("(service: \"shop\", when: At(\"1min\"), version: ({version}))");
        release_errors(&versions.iter().map(release).collect::<Vec<_>>().join(", "))
    };
    let slow = r#"name: "v2", latency: 2.0"#;
    let back = r#"name: "v1""#;
    assert_eq!(errors_for(&[slow, back, r#"name: "v2""#, slow, back]), "");
    assert_eq!(
        errors_for(&[slow, r#"name: "v2", latency: 3.0"#]),
        "error[E007]: \"shop\" already has a version \"v2\" with different settings"
    );
    assert_eq!(
        errors_for(&[slow, r#"name: "v1", latency: 3.0"#]),
        "error[E007]: \"shop\" already has a version \"v1\" with different settings"
    );
}

#[test]
fn rollout_analyses_with_too_little_traffic_are_rejected() {
    let rollout_errors = |rollout: &str| {
        let release = format!("(service: \"shop\", when: At(\"1min\"), version: (name: \"v2\"), rollout: {rollout})");
        rendered_errors(&with(&release)).unwrap_or_default()
    };
    let step = |weight: u32, rest: &str| {
        rollout_errors(&format!(
            "Canary(steps: [SetWeight({weight}), Analysis(checks: [ErrorRate(max: \"2%\")], {rest})])"
        ))
    };
    insta::assert_snapshot!(step(1, r#"interval: "30s""#), @r#"
    error[E007]: too little traffic for the analysis: 1% of 10 req/s is 3 requests in 30s, but 20 are required
      --> shop.ron:35:113
       |
    35 | ...v2"), rollout: Canary(steps: [SetWeight(1), Analysis(checks: [ErrorRate(max: "2%")], interval: "30s")]))],
       |                                                ^^^^^^^^ at releases[0].rollout.steps[1]
       |
       = help: increase `interval` to at least 6min27s, or send more traffic to the new version; to simulate it anyway, add NoEffect("SERVICE VERSION") to `allow`
    "#);
    assert_eq!(step(7, r#"interval: "30s""#), "");
    assert_eq!(step(1, r#"interval: "30s", count: 2, inconclusive_limit: 2"#), "", "nothing waits for these");
    let background = |pause: &str| {
        rollout_errors(&format!(
            "Canary(steps: [SetWeight(1), Pause(\"{pause}\"), SetWeight(50)], analysis: (checks: [ErrorRate(max: \"2%\")]))"
        ))
    };
    assert!(background("1min").contains("1% of 10 req/s is 6 requests in 1min, but 20 are required"));
    assert_eq!(background("30s"), "", "half of the time it has more");
    assert!(
        rollout_errors("Progressive(checks: [ErrorRate(max: \"2%\")], min_requests: 80)")
            .contains("10% of 10 req/s is 60 requests")
    );
    // An A/B test with too little traffic is rejected too, because its required sample size is known in advance.
    let thin = rollout_errors("AbTest(effect: \"0.5%\")");
    assert!(
        thin.contains("50% of 10 req/s is 3000 requests in 10min") && thin.contains("increase `duration` to"),
        "{thin}"
    );
    assert_eq!(rollout_errors("AbTest(effect: \"2%\")"), "");
}

#[test]
fn invalid_rollout_strategies_are_rejected() {
    let rollout_errors = |rollout: &str| {
        let release = format!("(service: \"shop\", when: At(\"1min\"), version: (name: \"v2\"), rollout: {rollout})");
        rendered_errors(&with(&release)).unwrap_or_default() + "\n"
    };
    let analysis = |rest: &str| format!("Rolling(undo: true, analysis: (checks: [ErrorRate(max: \"2%\")], {rest}))");
    for fine in [
        "Rolling(max_surge: \"150%\", max_unavailable: 0)",
        "Rolling(max_surge: 0, max_unavailable: \"100%\")",
        "Canary(router: false, max_surge: 2)",
        "Canary(max_surge: \"25%\")",
        &analysis("count: 5, failure_limit: 5"),
        &analysis("count: 1, failure_limit: -1"),
        &analysis("count: None, failure_limit: 50"),
    ] {
        assert_eq!(rollout_errors(fine), "\n", "{fine}");
    }
    let checks = |check: &str| format!("Progressive(checks: [ErrorRate(max: \"2%\"), {check}])");
    for (rollout, at, message) in [
        ("Rolling(max_unavailable: \"150%\")", ".max_unavailable", "must be at most 100%, found 150%"),
        (
            "Rolling(max_surge: \"0%\", max_unavailable: 0)",
            ".max_unavailable",
            "must be greater than 0 when `max_surge` is 0",
        ),
        ("Rolling(progress_deadline: \"0s\")", ".progress_deadline", "must be greater than `min_ready` (0s), found 0s"),
        (
            "Recreate(progress_deadline: \"5s\", min_ready: \"5s\")",
            ".progress_deadline",
            "must be greater than `min_ready` (5s), found 5s",
        ),
        (
            "BlueGreen(progress_deadline: \"0s\")",
            ".progress_deadline",
            "must be greater than `min_ready` (0s), found 0s",
        ),
        ("Canary(progress_deadline: \"0s\")", ".progress_deadline", "must be greater than `min_ready` (0s), found 0s"),
        ("Canary(max_surge: 2)", ".max_surge", "has no effect with a router"),
        (
            "Canary(router: false, max_surge: 0, max_unavailable: 0)",
            ".max_unavailable",
            "must be greater than 0 when `max_surge` is 0",
        ),
        ("AbTest(share: 100)", ".share", "so that both versions get traffic"),
        ("AbTest(baseline: \"1%\", effect: \"2%\")", ".effect", "less than `baseline`"),
        ("AbTest(bandit: Some(EpsilonGreedy(epsilon: \"101%\")))", ".bandit.epsilon", "must be at most 100%"),
        ("Progressive(threshold: 0, checks: [ErrorRate(max: \"1%\")])", ".threshold", "at least 1"),
        (&checks("ErrorRate(max: \"200%\")"), ".checks[1].max", "must be at most 100%, found 200%"),
        (&checks("ErrorRate(above_stable: \"101%\")"), ".checks[1].above_stable", "must be at most 100%, found 101%"),
        (&analysis("failure_limit: -2"), ".analysis.failure_limit", "must be at least 0, or -1 for no limit, found -2"),
        (&analysis("failure_limit: 5"), ".analysis.failure_limit", "must be at most `count` (1), found 5"),
        (
            &analysis("count: 2, inconclusive_limit: 3"),
            ".analysis.inconclusive_limit",
            "must be at most `count` (2), found 3",
        ),
    ] {
        let output = rollout_errors(rollout);
        assert!(output.contains(message), "{rollout}: {output}");
        assert!(output.contains(&format!("at releases[0].rollout{at}\n")), "{rollout}: {output}");
    }
}

#[test]
fn each_release_must_be_deployed_once_or_at_a_rate() {
    let release = |when: &str| format!("(service: \"shop\", {when}version: (name: \"v2\"))");
    let deploy = |when: &str| format!("(what: Deploy(\"shop v2\"), when: {when}),");
    let errors_for = |releases: &str, faults: &str| {
        let text = with(releases).replace("    faults: [", &format!("    faults: [{faults}"));
        rendered_errors(&text).unwrap_or_default() + "\n"
    };
    let none = release("");
    for when in [
        "At(\"1min\")",
        "Times([\"1min\"])",
        "On(fact: NodeLost)",
        "Every(interval: \"1min\")",
        "Random(mean: \"1min\")",
    ] {
        assert_eq!(errors_for(&none, &deploy(when)), "\n", "{when}");
    }
    for (releases, faults, at, message) in [
        (&none, String::new(), "releases[0]", "this release is never deployed"),
        (&release("when: At(\"1min\"), "), deploy("At(\"2min\")"), "faults[0].what", "it would be deployed twice"),
        (&none, deploy("At(\"1min\")").repeat(2), "faults[1].what", "faults[0] already deploys \"shop v2\""),
        (&none, deploy("Times([\"1min\", \"2min\"])"), "faults[0].when", "Times can repeat"),
        (&none, deploy("On(fact: NodeLost, times: 2)"), "faults[0].when.times", "deployed only once, not 2 times"),
        (&none, deploy("On(fact: Phase(\"shop v2\", Promoted))"), "faults[0].when.fact", "waits for itself"),
    ] {
        let output = errors_for(releases, &faults);
        assert!(output.contains(message) && output.contains(&format!("at {at}\n")), "{output}");
    }
}
