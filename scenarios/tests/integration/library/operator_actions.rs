//! Tests the effect of each operator action, and the cost of an operator who reacts slowly.

use sim_core::results::Results;

use super::result_helpers::{assert_between, at, mean_between, points, rows, value};
use crate::support;

/// Runs the manually scaled Black Friday scenario with overrides.
fn run(experiment: &[&str]) -> Results {
    support::run("black-friday-by-hand", experiment)
}

fn failed(results: &Results) -> f64 {
    100.0 - value(results, "crowd", "ok_share")
}

/// Runs the scenario with one more action, taken a minute after the check `served` fails.
fn run_with_action(action: &str, more: &str) -> Results {
    run(&[&format!(r#"actions[2]=(do: {action}, when: On(fact: Breaks("served")), takes: "1min", {more})"#)])
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_slower_operator_response_fails_more_requests() {
    let results = run(&[]);
    assert_between(failed(&results), 19.0, 23.0);
    let ready = points(&results, "replicas", "shop", "ready");
    assert_eq!([at(&ready, 610.0), at(&ready, 660.0), at(&ready, 1_830.0)], [20.0, 150.0, 20.0]);
    let journal = rows(&results, "journal");
    let when = |what: &str| journal.iter().find(|row| row[1] == what).map(|row| row[0].parse::<f64>().expect("a time"));
    let broken = when("broken").expect("a check breaks");
    let acted = when("action").expect("an operator acts");
    assert_eq!(acted - broken, 300.0);

    let minute = failed(&run(&["actions[0].takes=1min"]));
    let at_once = failed(&run(&["actions[0].takes=0s"]));
    let no_action = failed(&run(&["actions=[]"]));
    assert_between(minute, 2.5, 4.5);
    assert!(at_once < 0.3 && no_action > 65.0, "{at_once} {no_action}");
}

#[test]
fn requests_admitted_by_a_throttle_have_low_latency() {
    let results = run_with_action(r#"Throttle(workload: "crowd", to: "90/s")"#, r#"until: ReadyAbove("shop", 100)"#);
    let traffic = |column| mean_between(&points(&results, "traffic", "crowd", column), 420.0, 600.0);
    // Goodput is close to the throttle's rate.
    assert_between(traffic("ok"), 85.0, 91.0);
    let latency = |from, to| mean_between(&points(&results, "latency", "crowd", "p50"), from, to);
    let slow = mean_between(&points(&run(&[]), "latency", "crowd", "p50"), 420.0, 600.0);
    assert!(2.0 * latency(420.0, 600.0) < slow, "{} {slow}", latency(420.0, 600.0));
    // No request is rejected once the replicas are ready.
    assert_eq!(mean_between(&points(&results, "traffic", "crowd", "failed"), 660.0, 1_200.0), 0.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn settings_changed_by_an_operator_take_effect_during_the_run() {
    // Once an operator has enabled an autoscaler, it overrides any later manual scaling.
    let set = r#"Set(values: ["services.shop.autoscaler=Hpa(min: 20, max: 150, cpu: \"70%\")"])"#;
    assert_between(failed(&run_with_action(set, "")), 7.0, 12.0);

    // With a queue size of zero, no request waits, whether the setting is applied at once or in stages.
    let waiting = |results: &Results, from, to| mean_between(&points(results, "queue", "shop", "waiting"), from, to);
    let before = waiting(&run(&[]), 430.0, 600.0);
    let [from, to] = [430.0, 600.0];
    let none = run_with_action(r#"Set(values: ["services.shop.queue=0"])"#, "");
    assert!(before > 100.0 && waiting(&none, from, to) < 1.0);
    let staged = run_with_action(r#"Set(values: ["services.shop.queue=0"], stages: ["50%"], every: "2min")"#, "");
    assert_between(waiting(&staged, 400.0, 480.0) / before, 0.25, 0.75);
    assert!(waiting(&staged, 510.0, 600.0) < 1.0);
    // A temporary setting is reverted afterwards.
    let back = run_with_action(r#"Set(values: ["services.shop.queue=0"])"#, r#"lasts: "1min""#);
    assert_between(waiting(&back, 460.0, 600.0) / before, 0.9, 1.1);

    // Without retries, each request makes one attempt.
    let attempts = |results: &Results| value(results, "shop", "attempts");
    let set = |more: &str| format!(r#"Set(values: ["workloads.crowd.policies[0].attempts=1"]{more})"#);
    let thrice = attempts(&run(&[]));
    let once = attempts(&run_with_action(&set(""), ""));
    let half = attempts(&run_with_action(&set(r#", stages: ["50%"], every: "1h""#), ""));
    assert!(thrice > 1.2 * once);
    assert_between((half - once) / (thrice - once), 0.4, 0.6);
}

#[test]
fn operators_clear_faults_and_wait_for_the_control_plane() {
    let zone = |more: &str| {
        let action = format!(r#"actions=[{more}]"#);
        support::run("gorilla", &[&action, "faults[0].lasts=None"])
    };
    let ended = |results: &Results| rows(results, "faults")[0][3].clone();
    assert_eq!(ended(&zone("")), "");
    let cleared = zone(r#"(do: End("LoseZone"), when: On(fact: Begins("LoseZone")), takes: "3min")"#);
    assert_eq!(ended(&cleared), "480");

    // Without a control plane leader, even manual scaling must wait.
    let by_hand = r#"actions=[(do: Scale(service: "shop", to: 30), when: At("6min"))]"#;
    let results = support::run("control-plane-down", &[by_hand, "services.shop.autoscaler=None"]);
    let done: f64 = rows(&results, "actions")[0][1].parse().expect("a time");
    assert_between(done, 600.0, 602.0);
}
