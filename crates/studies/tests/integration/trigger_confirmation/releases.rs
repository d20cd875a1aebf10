//! Tests that a release is blamed for the harm that its version or its rollout caused, and for nothing else.

use sim_core::results::Results;

use super::{confirmed, fault, faults, parse, shop, summary, text};
use crate::support::incident_scenarios::run;
use crate::support::simulate;

/// Returns the numbers of harmed requests and of incidents that the results attribute to `release`.
fn blame(results: &Results, release: &str) -> (f64, f64) {
    let value = |metric| results.figure("release", release, metric).map_or(0.0, |found| found.value);
    (value("harmed"), value("incidents"))
}

fn release(service: &str, version: &str) -> String {
    format!(r#"releases: [(service: "{service}", when: At("50s"), version: (name: "v2", {version}))],"#)
}

#[test]
fn a_release_is_not_blamed_for_an_expired_certificate_two_hops_away() {
    let results = run("innocent-release", &[]);
    assert_eq!(blame(&results, "web v2"), (0.0, 0.0));
    assert!(summary(&results).contains("web v2: promoted, no requests affected."), "{}", summary(&results));
}

#[test]
fn unchanged_version_is_not_blamed_for_faults_in_its_service_or_dependencies() {
    for what in ["Errors(\"50%\")", "Slow(100.0)", "Pause", "ExpiredCertificate", "Latency(delay: \"2s\")", "Partition"]
    {
        for service in ["shop", "store"] {
            let more = format!("{} {}", faults(&[fault("a", what, "store", 60)]), release(service, ""));
            let results = simulate(&shop(&more));
            assert!(!results.troubles.is_empty());
            assert_eq!(blame(&results, &format!("{service} v2")), (0.0, 0.0), "{what} and a release of {service}");
        }
    }
}

#[test]
fn a_release_that_overloads_its_dependency_is_blamed() {
    let calls = format!(r#""buy-v2": [All([{}])], "buy":"#, [r#"(to: "store/put")"#; 4].join(", "));
    let scenario = text("\"30/s\"", &release("shop", r#"endpoints: { "buy": "buy-v2" }"#))
        .replace("\"buy\": [", &format!("{calls} ["));
    let results = simulate(&parse(&scenario));
    let (harmed, incidents) = blame(&results, "shop v2");
    let failed = results.figure("run", "", "failed").unwrap().value;
    assert!(failed > 500.0 && harmed > 0.98 * failed && incidents >= 1.0, "{harmed} of {failed}, {incidents}");
}

#[test]
fn a_release_that_is_slow_without_failing_is_blamed() {
    let results = confirmed(&shop(&release("shop", "latency: 1500.0")));
    assert_eq!(blame(&results, "shop v2").1, 1.0);
    let output = summary(&results);
    assert!(output.contains("triggered 1 incident (confirmed): failed or slow requests in buyers"), "{output}");
    assert!(!output.contains("no requests affected"), "{output}");
}

#[test]
fn the_summary_of_a_release_that_fails_on_a_poison_record_lists_its_backlog_and_duplicates() {
    let output = summary(&run("poison-record", &[]));
    let (_, verdict) = output.split_once("billing v2: promoted").expect("the release has a verdict");
    assert!(
        verdict.starts_with(", 993 requests affected; probably triggered ") && !output.contains("no requests affected"),
        "{output}"
    );
    assert!(verdict.contains("repeated operations in charges") && verdict.contains("backlog in events"), "{output}");
}
