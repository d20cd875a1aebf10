//! Tests that what `capacity`, `advise` and `sweep` recommend passes, and that they say what it gives up.

use super::{json, run_suggested};
use crate::support::scratch::Scratch;

/// A web service whose two workers each serve 50 req/s.
fn web(seed: u64, rate: u32, expect: &str) -> String {
    format!(
        r#"Scenario(
            name: "web", duration: "2min", seed: {seed},
            services: {{"web": (replicas: 2, workers: 1, endpoints: {{"get": [Work(Exponential(mean: "20ms"))]}})}},
            workloads: {{"users": (to: "web/get", rate: "{rate}/s")}},
            expect: [{expect}],
        )"#
    )
}

const CHECKS: [&str; 3] =
    [r#"(slo: "users", good: "99%", within: "300ms")"#, r#"(metric: "latency.p99", below: "400ms")"#, ""];

#[test]
#[ignore = "long suite: commands"]
fn the_command_that_capacity_prints_passes_strictly() {
    for (expect, seed) in CHECKS.into_iter().zip(1..) {
        let scratch = Scratch::new(&format!("recommended-load-{seed}"), "web.ron", &web(seed, 30, expect));
        for options in ["--ci-width 10%", "--ci-width 10% --survive pod", "--ci-width 10% --for 4x"] {
            assert_eq!(run_suggested(&scratch, &format!("capacity web.ron {options}")), Some(0), "{expect} {options}");
        }
    }
}

#[test]
#[ignore = "long suite: commands"]
fn the_command_that_advise_prints_passes_strictly() {
    for (expect, seed) in CHECKS[..2].iter().zip(1..) {
        let scratch = Scratch::new(&format!("recommended-fix-{seed}"), "web.ron", &web(seed, 110, expect));
        assert_eq!(run_suggested(&scratch, "advise web.ron --runs 200"), Some(0), "{expect}");
    }
}

#[test]
fn sizing_says_that_it_gives_up_redundancy() {
    let scratch = Scratch::new("recommended-sizes", "web.ron", &web(1, 5, CHECKS[0]));
    let (code, answer) = json(&scratch, "capacity web.ron --for 1x --ci-width 10%");
    assert_eq!((code, answer["sizing"]["gives_up"][0].as_str()), (0, Some("the redundancy of web (1 replica)")));
}

#[test]
#[ignore = "long suite: commands"]
fn adding_an_slo_does_not_raise_the_capacity_of_a_consumer() {
    let limit = |name: &str, expect: &str| {
        let text = format!(
            r#"Scenario(
                name: "jobs", duration: "3min", components: {{"jobs": Queue(to: "worker/run")}},
                services: {{
                    "api": (workers: 8, endpoints: {{"add": [Work("1ms"), Use(of: "jobs")]}}),
                    "worker": (workers: 1, endpoints: {{"run": [Work("25ms")]}}),
                }},
                workloads: {{"users": (to: "api/add", rate: "10/s")}}, expect: [{expect}],
            )"#
        );
        let scratch = Scratch::new(&format!("consumer-capacity-{name}"), "jobs.ron", &text);
        json(&scratch, "capacity jobs.ron --reps 2 --ci-width 5%").1["max_rate"].as_f64().unwrap()
    };
    for (name, expect) in [("default", ""), ("slo", CHECKS[0])] {
        let limit = limit(name, expect);
        assert!((35.0..45.0).contains(&limit), "the worker handles 40 messages per second, not {limit}");
    }
}

#[test]
fn a_sweep_recommends_only_what_passes_and_says_if_nothing_does() {
    let scratch = Scratch::new("recommended-point", "web.ron", &web(1, 110, CHECKS[0]));
    let sweep = |values: &str, more: &str| {
        json(
            &scratch,
            &format!("sweep web.ron --param services.web.replicas={values} --goal min~replicas --reps 4{more}"),
        )
    };
    let (code, some) = sweep("1,2,6", " --fail-on-inconclusive");
    assert_eq!((code, some["verdict"].as_str(), some["winners"][0]["best"].as_u64()), (0, Some("pass"), Some(2)));
    assert_eq!(some["assessments"][0]["verdict"], "fail");
    let (code, none) = sweep("1,2", "");
    assert_eq!((code, none["verdict"].as_str(), none["winners"].as_array().map(Vec::len)), (99, Some("fail"), Some(0)));
    assert_eq!(sweep("1,2", " --no-fail").0, 0);
    // Too few replicas have an alternative, but too much load has none.
    let balancers = " --param services.web.balancer=RoundRobin,LeastConnections";
    assert_eq!(sweep("1,6", balancers).0, 0);
    assert_eq!(sweep("1,6", &format!("{balancers} --param workloads.users.rate=110/s,400/s")).0, 99);
}
