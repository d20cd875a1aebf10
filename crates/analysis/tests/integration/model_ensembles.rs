//! Tests the accuracy of ensembles of prediction models against closed-form results.

use sim_core::results::Results;
use sim_core::stats::ensemble::{majority, weighted_vote};

use crate::helpers::value;

/// Runs `steps` against three models with the given accuracies and error correlation.
fn run(steps: &str, [a, b, c]: [&str; 3], correlation: &str) -> Results {
    let model = |accuracy| {
        let predict = format!(r#"Predict(accuracy: "{accuracy}", correlation: "{correlation}")"#);
        format!(
            r#"(replicas: 1, workers: None, endpoints: {{ "ask": [Sleep(Exponential(mean: "10ms")), {predict}] }})"#
        )
    };
    crate::helpers::run(format!(
        r#"Scenario(
            name: "answers", duration: "1000s",
            services: {{
                "front": (replicas: 1, workers: None, endpoints: {{ "ask": [{steps}] }}),
                "a": {}, "b": {}, "c": {},
            }},
            workloads: {{ "crowd": (to: "front/ask", rate: "200/s", prompt: (mean: 100, cv: 1)) }},
        )"#,
        model(a),
        model(b),
        model(c)
    ))
}

/// Asserts that the measured accuracy is within 3.5 standard errors of `expected`.
fn assert_accuracy(results: &Results, kind: &str, subject: &str, expected: f64) {
    let found = value(results, kind, subject, "accuracy") / 100.0;
    let requests = value(results, kind, subject, "ok");
    let error = (expected * (1.0 - expected) / requests).sqrt();
    assert!((found - expected).abs() < 3.5 * error + 1e-3, "{subject}: {found} is not {expected}");
}

#[test]
fn majority_vote_accuracy_matches_theory_for_correlated_errors() {
    for (correlation, share) in [(0.0, "0%"), (0.3, "30%"), (0.8, "80%")] {
        let results = run(r#"Vote(of: [(to: "a/ask"), (to: "b/ask"), (to: "c/ask")])"#, ["80%"; 3], share);
        assert_accuracy(&results, "workload", "crowd", majority(0.8, correlation, 3));
        assert_accuracy(&results, "service", "b", 0.8);
    }
}

/// When two models disagree, a vote picks at random, whereas averaging follows the more confident model.
///
/// With averaging, the expected accuracy is the probability that two standard logistic variables sum to less than
/// 2 ln 4 = ln 16. Here ln 4 is the log-odds of one model's 80% accuracy.
#[test]
fn two_models_gain_accuracy_by_averaging_but_not_by_voting() {
    for (average, expected) in [(false, 0.8), (true, 16.0 * (15.0 - libm::log(16.0)) / 225.0)] {
        let steps = format!(r#"Vote(of: [(to: "a/ask"), (to: "b/ask")], average: {average})"#);
        assert_accuracy(&run(&steps, ["80%"; 3], "0%"), "workload", "crowd", expected);
    }
}

#[test]
fn weighted_vote_accuracy_matches_theory() {
    let accuracies = [0.9, 0.6, 0.6];
    let vote = |weights: &str| {
        run(
            &format!(r#"Vote(of: [(to: "a/ask"), (to: "b/ask"), (to: "c/ask")], weights: [{weights}])"#),
            ["90%", "60%", "60%"],
            "0%",
        )
    };
    assert_accuracy(&vote(""), "workload", "crowd", weighted_vote(&accuracies, &[1.0; 3]));
    assert_accuracy(&vote("2.2, 0.4, 0.4"), "workload", "crowd", 0.9);
    // The first model's weight equals that of the other two together, and tied votes are broken at random.
    assert_accuracy(&vote("2, 1, 1"), "workload", "crowd", weighted_vote(&accuracies, &[2.0, 1.0, 1.0]));
}

#[test]
fn a_vote_can_finish_after_two_of_three_responses() {
    let results = run(r#"Vote(of: [(to: "a/ask"), (to: "b/ask"), (to: "c/ask")], enough: 2)"#, ["80%"; 3], "0%");
    assert_accuracy(&results, "workload", "crowd", majority(0.8, 0.0, 2));
    // On average, the second of three exponential responses arrives after (1/3 + 1/2) times the mean response time.
    crate::helpers::near(value(&results, "workload", "crowd", "latency.mean"), 10.0 * (1.0 / 3.0 + 1.0 / 2.0), 0.02);
}

#[test]
fn a_cascade_escalates_uncertain_predictions() {
    let results = run(
        r#"Cascade(of: [(to: "a/ask"), (to: "b/ask")], caught: "70%", false_alarms: "10%")"#,
        ["60%", "90%", "50%"],
        "0%",
    );
    let escalated = 0.4 * 0.7 + 0.6 * 0.1;
    let share = value(&results, "service", "b", "requests") / value(&results, "service", "a", "requests");
    crate::helpers::near(share, escalated, 0.02);
    assert_accuracy(&results, "workload", "crowd", 0.6 * 0.9 + escalated * 0.9);
}

#[test]
fn routing_by_difficulty_improves_accuracy_at_the_same_load() {
    let route = |mistakes: &str| {
        let ways = r#"ways: [(weight: 3, steps: [Call(to: "a/ask")]), (weight: 1, steps: [Call(to: "b/ask")])]"#;
        run(&format!(r#"ByDifficulty(mistakes: "{mistakes}", {ways})"#), ["70%", "95%", "50%"], "60%")
    };
    let accuracy = |results: &Results| value(results, "workload", "crowd", "accuracy");
    let all = route("0%");
    let some = route("30%");
    let none = route("100%");
    assert_accuracy(&none, "workload", "crowd", 0.75 * 0.7 + 0.25 * 0.95);
    assert!(accuracy(&all) > accuracy(&some) + 1.0 && accuracy(&some) > accuracy(&none) + 1.0);
    for results in [all, some, none] {
        crate::helpers::near(value(&results, "service", "b", "requests"), 50_000.0, 0.03);
    }
}

#[test]
fn routing_by_length_separates_short_prompts() {
    // Split at 71 tokens, the median of the log-normal prompt length, so that half of the requests go to `a`. The
    // median is 100 / sqrt(1 + cv^2), where cv is the coefficient of variation.
    let steps = r#"ByLength([(under: 71, steps: [Call(to: "a/ask")]), (steps: [Call(to: "b/ask")])])"#;
    let results = run(steps, ["80%"; 3], "0%");
    crate::helpers::near(value(&results, "service", "a", "requests"), 100_000.0, 0.02);
}

#[test]
fn a_less_accurate_model_version_is_not_promoted() {
    let promoted = |rollout: &str, accuracy: &str| {
        let results = crate::helpers::run(format!(
            r#"Scenario(
                name: "versions", duration: "5min",
                services: {{ "it": (
                    replicas: 2, workers: None, rollout: {rollout},
                    endpoints: {{
                        "ask": [Sleep("10ms"), Predict(accuracy: "80%")],
                        "ask-v2": [Sleep("10ms"), Predict(accuracy: "{accuracy}")],
                    }},
                ) }},
                workloads: {{ "crowd": (to: "it/ask", rate: "200/s") }},
                releases: [(service: "it", when: At("10s"), version: (name: "v2", endpoints: {{ "ask": "ask-v2" }}))],
            )"#
        ));
        value(&results, "release", "it v2", "promoted")
    };
    let test = r#"AbTest(baseline: "80%", effect: "5%", interval: "5s")"#;
    assert_eq!((promoted(test, "90%"), promoted(test, "70%")), (1.0, 0.0));
    // Responses to mirrored requests reach no client, but the analysis still measures their accuracy.
    let shadow =
        r#"BlueGreen(mirror: true, before: (checks: [Accuracy(below_stable: "5%")], interval: "20s", count: 3))"#;
    assert_eq!((promoted(shadow, "80%"), promoted(shadow, "70%")), (1.0, 0.0));
}

#[test]
fn a_cached_wrong_prediction_stays_wrong() {
    let results = crate::helpers::run(
        r#"Scenario(
            name: "kept", duration: "100s",
            components: { "pages": Cache(entries: 100) },
            services: { "it": (
                replicas: 1, workers: None,
                endpoints: { "ask": [Use(of: "pages", steps: [Sleep("10ms"), Predict(accuracy: "0%")])] },
            ) },
            workloads: { "crowd": (to: "it/ask", rate: "100/s", keys: Uniform(keys: 50)) },
        )"#
        .to_owned(),
    );
    assert_eq!(value(&results, "workload", "crowd", "accuracy"), 0.0);
}

#[test]
fn a_wrong_prediction_earlier_in_a_request_does_not_mark_the_value_that_it_caches_as_wrong() {
    let ask = |component: &str, steps: &str| {
        let results = crate::helpers::run(format!(
            r#"Scenario(
                name: "kept", duration: "100s",
                components: {{ "pages": {component} }},
                services: {{ "it": (replicas: 1, workers: None, endpoints: {{ "ask": [{steps}], "page": [{PAGE}] }}) }},
                workloads: {{
                    "crowd": (to: "it/ask", rate: "50/s", keys: Uniform(keys: 50)),
                    "readers": (to: "it/page", rate: "50/s", keys: Uniform(keys: 50)),
                }},
            )"#
        ));
        ["crowd", "readers"].map(|workload| value(&results, "workload", workload, "accuracy"))
    };
    const PAGE: &str = r#"Use(of: "pages", steps: [Sleep("10ms")])"#;
    let guess = r#"Predict(accuracy: "0%")"#;
    for component in ["Cache(entries: 100)", r#"Cache(entries: 100, coalesce: Collapse, ttl: "1s")"#, "Ledger()"] {
        assert_eq!(ask(component, &format!("{guess}, {PAGE}")), [0.0, 100.0], "{component}");
    }
}

#[test]
fn vote_weights_are_independent_of_scale() {
    let right = |weights: &str, accuracies| {
        let vote = format!(r#"Vote(of: [(to: "a/ask"), (to: "b/ask"), (to: "c/ask")], weights: [{weights}])"#);
        value(&run(&vote, accuracies, "0%"), "workload", "crowd", "accuracy")
    };
    // In each case the first model's weight equals the other two together, so the vote is a tie.
    for weights in ["2, 1, 1", "0.5, 0.25, 0.25", "0.3, 0.1, 0.2"] {
        assert!((right(weights, ["0%", "100%", "100%"]) - 50.0).abs() < 1.0, "{weights}");
    }
    assert_eq!(right("100000, 1, 1", ["0%", "100%", "100%"]), 0.0);
}
