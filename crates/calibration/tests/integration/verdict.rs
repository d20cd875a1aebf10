//! Tests of the calibration verdict, and of which values calibration may change in a scenario.

use gameday_calibration::Verdict;

use super::calls::fan_out;
use crate::support::fixtures::telemetry::{combined, log, traces};
use crate::support::{EMPTY, SHOP, calibrate, near, node_services};

const HAND_WRITTEN: &str = r#"// Reviewed by the platform team.
Scenario(
    name: "shop",
    duration: "3min", // long enough for the autoscaler
    services: {
        // Sized for the sale.
        "shop": (
            replicas: 3,
            workers: 7,
            endpoints: {
                "request": [
                    Work("2ms"), // guess
                    Call(to: "audit/write", policies: [Timeout("750ms")]), // required by law
                ],
            },
        ),
        "audit": (endpoints: { "write": [Sleep("5ms")] }),
    },
    workloads: {
        "customers": (to: "shop/request", rate: "33/s"),
    },
)
"#;

fn steady_log() -> String {
    log(10, 60, |_, time| combined(time, "GET /", 200, "0.050"))
}

#[test]
fn calibration_replaces_only_lines_marked_as_guesses() {
    let calibrated = calibrate(HAND_WRITTEN, &[&steady_log()]);
    let mut lines = calibrated.text().lines();
    for line in HAND_WRITTEN.lines().filter(|line| !line.ends_with("// guess")) {
        assert!(lines.any(|kept| kept == line), "missing: {line}");
    }
    assert!(calibrated.reports("workloads.customers.rate"));
    near(calibrated.run(10).clients("mean"), 50.0, 0.03);
}

#[test]
fn scenario_without_guesses_is_unchanged_except_for_an_appended_verdict() {
    let given = HAND_WRITTEN.replace(" // guess", "");
    let calibrated = calibrate(&given, &[&format!("?\n{}", steady_log())]);
    assert!(calibrated.text().starts_with(given.strip_suffix(")\n").unwrap()));
    assert_eq!(calibrated.result.verdict, Verdict::Mismatch);
}

#[test]
fn a_mismatch_names_the_service_at_which_requests_wait() {
    let base = r#"Scenario(
    name: "shop",
    duration: "1min",
    services: {
        "gateway": (workers: 1, endpoints: { "request": [Call(to: "front/request")] }),
        "front": (workers: None, endpoints: { "request": [Sleep("85ms")] }),
    },
    workloads: { "customers": (to: "gateway/request", rate: "10/s") },
)
"#;
    let requests = log(10, 60, |number, time| match number % 20 {
        0..10 => combined(time, "GET /", 200, "0.085").replace(&time[..8], &format!("{}0", &time[..7])),
        _ => combined(time, "GET /", 200, "0.085"),
    });
    let result = calibrate(base, &[&requests]).result;
    assert_eq!(result.verdict, Verdict::Mismatch);
    assert!(result.summary.contains("at gateway"), "{}", result.summary);
}

#[test]
fn small_difference_at_an_internal_service_does_not_cause_a_mismatch() {
    let base = r#"Scenario(
    name: "shop",
    duration: "1min",
    services: {
        "front": (workers: None, endpoints: { "request": [
            Work("2ms"), // guess
            Call(to: "a/request"),
        ] }),
        "a": (endpoints: { "request": [Sleep("2ms")] }),
    },
    workloads: { "customers": (to: "front/request", rate: "10/s") },
)
"#;
    let recording = traces(10, 60, |trace, start| {
        let end = trace.call("a", start, 0.6) + trace.about(100.0);
        trace.root(start, end);
    });
    assert_eq!(calibrate(base, &[&recording]).result.verdict, Verdict::Matches);
}

#[test]
fn a_single_trace_leaves_the_scenario_unvalidated() {
    let recording = traces(1, 1, |trace, start| trace.root(start, start + 18.0));
    assert_eq!(calibrate(EMPTY, &[&recording]).result.verdict, Verdict::Unvalidated);
}

#[test]
fn recalibrating_keeps_the_structure_and_latency_of_the_scenario() {
    let first = calibrate(&node_services(&["a", "b", "c"]), &[&fan_out()]);
    let second = calibrate(first.text(), &[&fan_out()]);
    assert_eq!(second.result.verdict, Verdict::Matches);
    let shape =
        |text: &str| text.lines().map(|line| line.replace(|c: char| c.is_ascii_digit() || c == '.', "")).collect();
    let shapes: [Vec<String>; 2] = [first.text(), second.text()].map(shape);
    assert_eq!(shapes[0], shapes[1], "only numbers may change");
    let runs = [first.run(20), second.run(20)];
    ["p50", "p99"].iter().for_each(|name| near(runs[1].clients(name), runs[0].clients(name), 0.03));
}

#[test]
#[ignore = "long suite: recordings"]
fn a_scenario_of_200_services_is_calibrated() {
    let service = |number: usize| {
        let callees = (1..20).filter(|_| number == 0).map(|callee| format!("Call(to: \"s{callee}/request\"), "));
        let calls: String = callees.collect();
        format!("\"s{number}\": (endpoints: {{ \"request\": [\nWork(\"1ms\"), // guess\n{calls}\n] }}),\n")
    };
    let services: String = (0..200).map(service).collect();
    let base = format!(
        "Scenario(\nname: \"large\",\nduration: \"1min\",\nservices: {{\n{services}}},\nworkloads: {{\n\
         \"customers\": (to: \"s0/request\", rate: \"1/s\"), // guess\n}},\n)\n"
    );
    let calibrated = calibrate(&base, &[&steady_log()]);
    assert_eq!(calibrated.services().len(), 200);
    near(calibrated.rate(), 10.0, 0.02);
    near(calibrated.run(10).clients("mean"), 50.0, 0.05);
}

#[test]
fn scheduled_releases_are_disabled_while_the_scenario_is_validated_against_the_recording() {
    let releases = r#"    releases: [(service: "shop", version: (name: "new", error_rate: "100%"))],
    pipelines: { "shop": (
        teams: { "shop": (pushes: At("1s"), changes: { "shop new": 1 }) },
        jobs: { "production": (deploy: true) },
    ) },
    workloads:"#;
    assert_eq!(calibrate(&SHOP.replace("    workloads:", releases), &[&steady_log()]).result.verdict, Verdict::Matches);
}

#[test]
fn an_explicit_rate_profile_is_kept() {
    let ramp = r#"Ramp([("0s", "5/s"), ("5min", "15/s")])),"#;
    let lines = |second: u32| {
        let line = combined(&format!("10:{:02}:{:02}", second / 60, second % 60), "GET /", 200, "0.050\n");
        line.repeat(5 + (second as usize + 15) / 30)
    };
    let calibrated = calibrate(&SHOP.replace(r#""7/s"), // guess"#, ramp), &[&(0..300).map(lines).collect::<String>()]);
    assert!(calibrated.text().contains(ramp));
    assert_eq!(calibrated.result.verdict, Verdict::Matches);
}
