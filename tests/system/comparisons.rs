//! Tests that the first screen of a comparison gives the choice, its reason, and how the strategies behave.

use crate::support::assert_has;
use crate::support::scratch::Scratch;

/// A replica serves 2 req/s, so the load of 12 req/s needs six.
const WEB: &str = r#"Scenario(
    name: "web", duration: "6min", sample_every: "10s",
    services: { "web": (
        replicas: 2, workers: 4, queue: 4, cores: 1, balancer: LeastConnections, pod: (cpu: "1", startup: "30s"),
        probes: (readiness: (period: "5s")), endpoints: { "get": [Work("500ms")] },
    ) },
    workloads: { "users": (
        to: "web", rate: Steps([("0s", "2/s"), ("1min", "12/s")]), arrivals: Deterministic, policies: [Timeout("3s")],
    ) },
    expect: [(slo: "users", good: "99%", within: "3s")],
    experiments: {
        "late": (services: { "web": (autoscaler: Hpa(min: 2, max: 10, cpu: "65%")) }),
        "early": (services: { "web": (autoscaler: Scheduled(min: 2, max: 10, steps: [("0s", 10)])) }),
    },
)"#;

#[test]
fn a_sweep_says_what_to_choose_what_it_gains_and_what_it_costs() {
    let scratch = Scratch::new("comparison-choice", "web.ron", WEB);
    let autoscalers = r#"Hpa(min:2,max:10,cpu:"65%"),Scheduled(min:2,max:10,steps:[("0s",10)])"#;
    let output = scratch.expect(0, &format!("sweep web.ron --reps 2 --param services.web.autoscaler={autoscalers}"));
    assert_has(&output, &["Choose Scheduled: no other configuration passes. Against Hpa,", "but raises the replicas"]);
    assert!(output.find("\nScheduled  ").unwrap() < output.find("\nHpa  ").unwrap(), "{output}");

    assert_has(&scratch.read("results/web-sweep/plots/cost-and-reliability.svg"), &["SLO 99%", "Scheduled", "Hpa"]);
    assert_has(&scratch.read("results/web-sweep/plots/autoscaler-web.svg"), &["demand", "Scheduled", "Hpa"]);
    assert_eq!(scratch.read("results/.gitignore"), "*\n");
}

#[test]
fn a_tie_goes_to_the_cheaper_configuration_and_a_failure_names_the_closest() {
    let scratch = Scratch::new("comparison-ties", "web.ron", WEB);
    let sweep = "sweep web.ron --reps 2 --param services.web.replicas";
    assert_has(
        &scratch.expect(0, &format!("{sweep}=12,8")),
        &["Choose replicas=8", "costs less than replicas=12", "replicas=8 passes"],
    );
    assert_has(&scratch.expect(99, &format!("{sweep}=2,5,3")), &["No configuration passes. The closest is replicas=5"]);
}

#[test]
fn a_lighter_load_is_not_recommended() {
    let scratch = Scratch::new("comparison-loads", "web.ron", WEB);
    let output = scratch.expect(99, "sweep web.ron --reps 2 --param workloads.users.rate=2/s,12/s");
    assert_has(&output, &["none is recommended. The system fails with rate=12/s. The system passes with rate=2/s."]);
}

#[test]
fn compare_takes_several_experiments() {
    let scratch = Scratch::new("comparison-experiments", "web.ron", WEB);
    let compare = "compare web.ron --experiment late --experiment early --reps 2";
    assert_has(&scratch.expect(0, &format!("{compare} --out out")), &["Choose early", "Compared with late"]);
    assert_has(&scratch.read("out/report.html"), &["Capacity against demand"]);
    assert_has(&scratch.expect(1, &format!("{compare} --set duration=1min")), &["--common"]);
}

#[test]
fn an_overload_does_not_inflate_the_demand() {
    let scratch = Scratch::new("comparison-demand", "web.ron", WEB);
    scratch.expect(99, "run web.ron --experiment late --out out");

    let chart = scratch.read("out/plots/autoscaling-web.svg");
    let rate: f64 = chart.split_once("about ").unwrap().1.split_once("/s").unwrap().0.parse().unwrap();
    // A sampling interval has 20 calls or more, and one of them can straddle its end.
    assert!((1.9..=2.1).contains(&rate), "{rate}");
}

#[test]
fn each_built_in_study_runs_by_name_and_as_a_copy() {
    let scratch = Scratch::new("comparison-built-in", "README", "");
    for (study, choice, chart) in [
        ("raft-settings", "election_timeout=(300ms", "raft-config"),
        ("autoscalers", "Scheduled", "autoscaler-shop"),
        ("load-balancers", "PeakEwma", "replica-load-web"),
        ("retry-policies", "policy=retry budget", "policies-server"),
        ("rollouts", "Canary", "rollout-shop"),
        ("failovers", "Patroni, synchronous", "differences-data-lost"),
    ] {
        if study == "raft-settings" || crate::support::slow_case_sampling::includes("commands", study) {
            assert_has(&scratch.expect(0, &format!("sweep {study}")), &[&format!("Choose {choice}"), "Verdict: pass"]);
            assert!(scratch.0.join(format!("results/{study}-sweep/plots/{chart}.png")).exists(), "{study}");
        }

        assert_has(&scratch.expect(0, &format!("new {study} --out my-{study}.ron")), &["gameday sweep"]);
        scratch.expect(0, &format!("check my-{study}.ron"));
    }
}

#[test]
fn a_rollout_that_rejects_a_good_version_is_not_recommended() {
    let scenario = r#"Scenario(
        name: "web", duration: "5min", services: { "web": (replicas: 4, error_rate: "2%", endpoints: { "get": [Work("5ms")] }) },
        workloads: { "users": (to: "web", rate: "50/s") }, expect: [(slo: "users", good: "90%")],
        releases: [(service: "web", when: At("30s"), version: (name: "v2"))],
    )"#;
    let scratch = Scratch::new("comparison-good-version", "web.ron", scenario);
    let rollouts = r#"Canary(steps:[SetWeight(25),Analysis(checks:[ErrorRate(max:"0.1%")])]),BlueGreen"#;
    let output = scratch.expect(0, &format!("sweep web.ron --reps 3 --param services.web.rollout={rollouts}"));
    assert_has(&output, &["Choose BlueGreen", "A version without defects can be rolled back with Canary."]);
}

#[test]
fn two_settings_of_a_strategy_are_ranked_together() {
    let scratch = Scratch::new("comparison-two-settings", "web.ron", WEB);
    let sweep = "sweep web.ron --reps 2 --param services.web.balancer=Random,RoundRobin";
    let autoscalers = r#"Hpa(min:2,max:4,cpu:"65%"),Scheduled(min:2,max:10,steps:[("0s",10)])"#;
    let output = scratch.expect(0, &format!("{sweep} --param services.web.autoscaler={autoscalers}"));
    assert_has(&output, &["Choose"]);
    assert!(!output.contains("No configuration passes"), "{output}");
}

#[test]
fn each_experiment_of_a_sweep_needs_a_strategy_that_passes() {
    let scratch = Scratch::new("comparison-each-experiment", "web.ron", WEB);
    let sweep = "sweep web.ron --reps 2 --param services.web.balancer=Random,RoundRobin --param experiment=late,early";
    assert_has(&scratch.expect(99, sweep), &["No configuration passes at experiment=late"]);
}

#[test]
fn a_configuration_that_does_not_pass_has_a_reason_and_amounts_have_a_period() {
    let scratch = Scratch::new("comparison-reasons", "web.ron", WEB);
    let sweep = "sweep web.ron --reps 2 --param services.web.replicas=2,8,12 --subject-to web.replicas.mean<10";
    let parts = ["users SLO: ", "it misses the constraint web.replicas.mean", "cover one run of 6"];

    assert_has(&scratch.expect(0, sweep), &parts);
    assert_has(&scratch.read("results/web-sweep/report.html"), &parts);
}
