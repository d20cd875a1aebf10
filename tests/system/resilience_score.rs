//! Tests how each command enforces `min_resilience_score`.

use sim_core::results::Score;

use crate::support::scratch::Scratch;

#[test]
fn run_reports_the_resilience_score_and_fails_below_the_minimum() {
    let scratch = Scratch::new("resilience-score", "notes.txt", "");
    let summary = |code: i32, more: &[&str]| {
        let output = scratch.run(&[&["run", "resilience-score", "--no-report", "--format", "json"], more].concat());
        assert_eq!(output.status.code(), Some(code));
        let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let marks = summary["scorecard"].as_array().unwrap().iter().map(|score| score["mark"].as_str().unwrap());
        let points = marks.filter(|mark| *mark != "does not apply").map(|mark| match mark {
            "kept" => 100.0,
            "in part" => 50.0,
            _ => 0.0,
        });
        let points: Vec<f64> = points.collect();
        let expected = points.iter().sum::<f64>() / points.len() as f64;
        let score = summary["checks"][0]["value"].as_f64().unwrap();
        assert!((score - expected).abs() <= 1e-9, "{score} is not {expected}");
    };
    summary(0, &[]);
    summary(99, &["--set", r#"services.shop.endpoints.page[1]=Call(to: "recommendations")"#]);
    let broken =
        gameday::Scenario::load("resilience-score").unwrap().set("services.shop.error_rate", "100%").run().unwrap();
    assert_eq!((Score::overall(&broken.results().scorecard), broken.passed()), (Some(0.0), false));
}

#[test]
#[ignore = "long suite: commands"]
fn each_command_enforces_the_minimum_resilience_score_or_warns_that_it_was_not_checked() {
    let text = std::fs::read_to_string(crate::support::folder().join("resilience-score.ron")).unwrap();
    let scratch = Scratch::new("resilience-gates", "base.ron", &text.replace("100/s", "20/s"));
    // Write `pr.ron`, a copy of the base scenario that lacks the minimum score, the fallback and the call policies. It
    // behaves like the base scenario as long as there are no faults.
    scratch.write("pr.ron", &scratch.read("base.ron").replace("min_resilience_score: \"65%\",", ""));
    scratch.replace("pr.ron", "or_default: true", "or_default: false");
    scratch.replace("pr.ron", "[Bulkhead(at_once: 4), CircuitBreaker(wait: \"10s\"), Timeout(\"200ms\")]", "[]");
    let output = scratch.expect(4, "compare base.ron pr.ron --reps 2 --fail-on-regression 5%");
    assert!(output.contains("regression: resilience_score (at least 65%): pass"), "{output}");
    scratch.expect(0, "run base.ron --no-report --out recorded");
    scratch.expect(0, "compare recorded base.ron --reps 2 --fail-on-regression 5%");
    let output =
        scratch.expect(4, "compare recorded pr.ron --set min_resilience_score=99% --reps 2 --fail-on-regression 5%");
    assert!(
        output.contains("regression: resilience_score (at least 99%): fail") && !output.contains("for a resilience"),
        "{output}"
    );
    scratch.write("slower.ron", &scratch.read("base.ron").replace("65%", "60%"));
    assert!(
        scratch
            .code_and_output(&["review", "base.ron", "slower.ron"])
            .1
            .contains("`min_resilience_score` was not checked")
    );
    let output =
        scratch.expect(99, r#"capacity base.ron --reps 2 --set expect=[(metric:"shop.utilisation",below:"1%")]"#);
    assert!(output.contains("`min_resilience_score` was not checked"), "{output}");
}

#[test]
fn the_scorecard_sees_the_harm_of_a_drain_and_a_rollout_until_the_remedies_of_an_audit_are_applied() {
    let scenario = r#"Scenario(name: "web", duration: "1min", scorecard: true,
        services: { "web": (replicas: 3, workers: None, pod: (startup: "10s"), health: (max_fails: 1),
            endpoints: { "get": [Work("2ms")] }) },
        workloads: { "users": (to: "web", rate: "20/s", policies: [Timeout("500ms")]) })"#;
    let scratch = Scratch::new("resilience-drills", "web.ron", scenario);
    let findings = |more: &[&str]| {
        let output = scratch.run(&[&["run", "web.ron", "--no-report", "--format", "json"], more].concat());
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()["scorecard"].to_string()
    };
    let weak = findings(&[]);
    assert!(weak.contains("With the nodes of web drained") && weak.contains("of web rolling out"), "{weak}");
    let remedies = ["budget=MaxUnavailable(1)", r#"probes.readiness=(period: "2s")"#, "pod.termination.pre_stop=10s"];
    let remedies = remedies.map(|own| format!("--set=services.web.{own}"));
    let remedied = findings(&remedies.each_ref().map(String::as_str));
    assert!(!remedied.contains("drained") && !remedied.contains("rolling out"), "{remedied}");
}
