//! Tests that `gameday advise` finds effective changes, and that its output is deterministic.

use serde_json::Value;

use crate::support::scratch::Scratch;

/// A one-minute version of the README's shop scenario, with a ten-second overload.
const SHOP: &str = r#"Scenario(
    name: "shop", duration: "1min",
    services: {
        "shop": (replicas: 4, workers: None, balancer: PowerOfChoices(choices: 2), endpoints: {
            "buy": [Work(LogNormal(mean: "20ms", cv: 0.8)), Call(to: "stock/reserve", policies: [Retry(attempts: 3), Timeout("250ms")])],
        }),
        "stock": (replicas: 2, workers: 4, endpoints: { "reserve": [Work(Exponential(mean: "5ms"))] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: Steps([("0s", "700/s"), ("10s", "1900/s"), ("20s", "700/s")])) },
)"#;

#[test]
#[ignore = "long suite: commands"]
fn advise_recommends_the_same_effective_changes_with_one_or_two_threads() {
    let scratch = Scratch::new("advise", "shop.ron", SHOP);
    let advise = |more: &[&str]| {
        let output = scratch.run(&[&["advise", "shop.ron", "--runs", "60", "-q"], more].concat());
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let advice = advise(&["--threads", "1"]);
    assert_eq!(advice, advise(&["--threads", "2"]));
    assert!(advice.contains("\nbaseline ") && advice.contains("  none"), "{advice}");
    assert!(advice.contains("--set services.stock.queue=20"), "{advice}");
    assert!(advice.contains("--set services.stock.discipline=Lifo"), "{advice}");
    assert!(
        advice.contains("A bad request fails or takes longer than 1s.\n") && advice.contains("the cheaper change"),
        "{advice}"
    );
    assert!(advice.contains(" changes and ") && advice.contains(" combination"), "{advice}");
    let data: Value = serde_json::from_str(&advise(&["--format", "json"])).unwrap();
    let fixes = data["cures"].as_array().unwrap();
    assert!(data["runs"].as_u64().unwrap() <= 60 && (2..=5).contains(&fixes.len()), "{data:#}");
    // Applying the recommended change has the predicted effect.
    let set = fixes[0]["set"][0].as_str().unwrap();
    let (code, text) =
        scratch.code_and_output(&["advise", "shop.ron", "--runs", "10", "--set", set, "--format", "json", "-q"]);
    let fixed: Value = serde_json::from_str(&text).unwrap();
    assert_eq!((code, fixed["without_change"].as_f64().unwrap() > 90.0), (0, true), "{text}");
}

/// Checks that `advise` recommends the fix described in the comment of `retry-storm.ron`. It must not suggest retrying
/// on another server, because there is only one.
#[test]
fn advise_recommends_disabling_retries_to_end_a_retry_storm() {
    let scratch = Scratch::new("advise-storm", "storm.ron", include_str!("../../scenarios/retry-storm.ron"));
    let (code, text) = scratch.code_and_output(&["advise", "storm.ron", "--runs", "200", "-q"]);
    assert!(code == 0 && text.contains("--set 'workloads.clients.policies[0].attempts=1'"), "{text}");
    assert!(text.contains("The error rate counts failed requests only") && !text.contains("elsewhere="), "{text}");
}

#[test]
#[ignore = "long suite: commands"]
fn changes_are_ranked_by_latency_when_almost_all_requests_are_good() {
    let scratch = Scratch::new("advise-mild", "shop.ron", SHOP);
    let limit = r#"expect=[(slo: "crowd", good: "99%", within: "250ms")]"#;
    let busy = ["--set", "workloads.crowd.rate=1400/s", "--set", limit];
    let (code, text) = scratch.code_and_output(&[&["advise", "shop.ron", "--runs", "60", "-q"], &busy[..]].concat());
    assert!(code == 0 && text.contains("Almost no request failed or took longer than 250ms"), "{text}");
    assert!(text.contains("p99 latency") && text.contains(" ms "), "{text}");
}

#[test]
#[ignore = "long suite: commands"]
fn advise_reports_unmet_constraints_healthy_systems_and_invalid_options() {
    let scratch = Scratch::new("advise-own", "shop.ron", SHOP);
    let own = ["--vary", "services.stock.queue=30", "--subject-to", "latency.p99 < 1ms"];
    let (code, text) = scratch.code_and_output(&[&["advise", "shop.ron", "--runs", "40", "-q"], &own[..]].concat());
    assert!(code == 0 && text.contains("None of the tested changes helps"), "{text}");
    let calm = ["advise", "shop.ron", "--set", "workloads.crowd.rate=100/s", "--set", "duration=10s", "-q"];
    let (code, text) = scratch.code_and_output(&calm);
    assert!(code == 0 && text.contains("there is nothing to fix"), "{text}");
    for (arguments, code, expected) in [
        (&["advise", "shop.ron", "--goal", "good_share"][..], 3, "invalid goal"),
        (&["advise", "shop.ron", "--vary", "services.stock.queue"], 3, "invalid parameter"),
        (&["advise", "shop.ron", "--budget", "0s"], 2, "must be greater than 0s"),
    ] {
        let (got, text) = scratch.code_and_output(arguments);
        assert!(got == code && text.contains(expected), "{arguments:?}: {got}\n{text}");
    }
}

/// The scenario lists six unused services before the undersized one. The budget allows only a few candidate changes, so
/// `advise` must start at the root cause.
#[test]
#[ignore = "long suite: commands"]
fn changes_to_the_root_cause_are_tried_first() {
    let idle: String =
        (0..6).map(|number| format!(r#""idle {number}": (endpoints: {{ "x": [Work("1ms")] }}),"#)).collect();
    let scratch =
        Scratch::new("advise-cause", "shop.ron", &SHOP.replace("services: {", &format!("services: {{ {idle}")));
    let (code, advice) = scratch.code_and_output(&["advise", "shop.ron", "--runs", "20", "-q"]);
    assert!(code == 0 && advice.contains("stock is saturated") && advice.contains("--set services.s"), "{advice}");
}

#[test]
fn the_one_hour_latency_assigned_to_failed_requests_is_not_printed() {
    let scratch = Scratch::new("advise-placeholder", "shop.ron", SHOP);
    let (code, text) =
        scratch.code_and_output(&["advise", "shop.ron", "--runs", "10", "-q", "--goal", "min latency_all.p99"]);
    assert!(code == 0 && text.contains("n/a (failed requests)") && !text.contains("3600000"), "{text}");
}

/// No single retry helps enough, because the monkey kills a pod of another service in each replication.
#[test]
fn a_fix_for_random_crashes_retries_every_call_with_a_warning_and_passes_the_test() {
    let link = |from: usize| {
        let call =
            if from < 5 { format!(r#"Call(to: "s{}", policies: [Timeout("1s")])"#, from + 1) } else { String::new() };
        format!(
            r#""s{from}": (replicas: 3, workers: None, pod: (startup: "20s"), endpoints: {{ "get": [Work("1ms"), {call}] }}),"#
        )
    };
    let services: String = (0..6).map(link).collect();
    let scenario = format!(
        r#"Scenario(name: "Chain", duration: "2min", services: {{ {services} }},
            workloads: {{ "users": (to: "s0", rate: "10/s") }},
            faults: [(what: Crash, target: (count: 1), when: At("30s"))],
            expect: [(slo: "users", good: "99.9%", within: "1s")])"#
    );
    let scratch = Scratch::new("advise-crashes", "chain.ron", &scenario);
    scratch.expect(99, "test chain.ron");

    let output = scratch.expect(0, "advise chain.ron --save fixed.ron");
    let text = Vec::from_iter(output.split_whitespace()).join(" ");
    assert!(text.contains("Best so far, not yet confirmed: ") && text.contains("retry every call"), "{text}");
    assert!(text.contains("the call must be safe to repeat"), "{text}");
    scratch.expect(0, "test fixed.ron --fail-on-inconclusive");
}
