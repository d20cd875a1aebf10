//! Pipelines that cannot be.

use super::*;

const GOOD_PIPELINE: &str = r#"
    releases: [(service: "shop", version: (name: "v2")), (service: "stock", when: At("1min"), version: (name: "v2"))],
    pipelines: { "shop": (
        teams: { "web": (pushes: Every(interval: "5min"), changes: { "shop v2": 1 }) },
        jobs: {
            "test": (takes: "2min"),
            "production": (needs: ["test"], if: "!cancelled()", deploy: true, concurrency: (group: "production")),
        },
    ) },
    faults: ["#;

/// What is said about this pipeline, without the places, and without what is said of the other release.
fn said(from: &str, to: &str) -> String {
    assert!(GOOD_PIPELINE.contains(from), "{from}");
    let said = complaints(&GOOD.replace("    faults: [", &GOOD_PIPELINE.replacen(from, to, 1))).unwrap_or_default();
    let errors = said.lines().filter(|line| line.starts_with("error") && !line.contains("several groups"));
    errors.collect::<Vec<_>>().join("\n")
}

#[test]
fn what_is_wrong_is_said() {
    assert_eq!(said("", ""), "");
    for (from, to, complaint) in [
        ("Every(interval: \"5min\")", "On(fact: NodeLost)", "people push by the clock"),
        ("{ \"shop v2\": 1 }", "{ \"shop v3\": 1 }", "unknown release \"shop v3\""),
        ("{ \"shop v2\": 1 }", "{}", "all weights are zero: the team pushes nothing"),
        ("{ \"shop v2\": 1 }", "{ \"shop v2\": 1, \"stock v2\": 1 }", "this release has a time of its own"),
        ("[\"test\"]", "[\"tset\"]", "there is no job \"tset\""),
        ("[\"test\"]", "[\"production\"]", "it would wait for itself"),
        ("!cancelled()", "github.ref", "\"github.ref\" is not known here"),
        ("deploy: true, ", "", "one job brings the change to production"),
        (
            "group: \"production\"",
            "group: \"p\", cancel_in_progress: true, queue: Max",
            "nobody waits for what is cancelled",
        ),
        ("    ) },", "    concurrency: (group: \"Production\")) },", "the run is in this group already"),
        ("    ) },", "    runners: 0) },", "without a runner no job ever runs"),
        (
            "    ) },",
            "    ), \"api\": (
                teams: { \"api\": (pushes: At(\"1min\"), changes: { \"shop v2\": 1 }) }, jobs: { \"production\": (deploy: true) },
            ) },",
            "\"shop\" brings new versions of the same service to production",
        ),
    ] {
        let said = said(from, to);
        assert!(said.contains(complaint), "{to}: {said}");
    }
}
