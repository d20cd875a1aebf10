//! Tests of invalid pipelines.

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

/// Replaces `from` with `to` in the test pipeline, and returns the error messages without their locations. The
/// unrelated error about the `stock` release is filtered out.
fn errors_for(from: &str, to: &str) -> String {
    assert!(GOOD_PIPELINE.contains(from), "{from}");
    let output =
        rendered_errors(&GOOD.replace("    faults: [", &GOOD_PIPELINE.replacen(from, to, 1))).unwrap_or_default();
    let errors = output.lines().filter(|line| line.starts_with("error") && !line.contains("several groups"));
    errors.collect::<Vec<_>>().join("\n")
}

#[test]
fn invalid_pipelines_are_rejected() {
    assert_eq!(errors_for("", ""), "");
    for (from, to, expected) in [
        ("Every(interval: \"5min\")", "On(fact: NodeLost)", "must be a time-based schedule"),
        ("{ \"shop v2\": 1 }", "{ \"shop v3\": 1 }", "unknown release \"shop v3\""),
        ("{ \"shop v2\": 1 }", "{}", "must be greater than 0, or the team never pushes a change"),
        ("{ \"shop v2\": 1 }", "{ \"shop v2\": 1, \"stock v2\": 1 }", "cannot have its own `when`"),
        ("[\"test\"]", "[\"tset\"]", "unknown job \"tset\""),
        ("[\"test\"]", "[\"production\"]", "job dependencies must not form a cycle"),
        ("!cancelled()", "github.ref", "unknown name \"github.ref\""),
        ("deploy: true, ", "", "exactly one job must have `deploy: true`"),
        (
            "group: \"production\"",
            "group: \"p\", cancel_in_progress: true, queue: Max",
            "`Max` cannot be combined with `cancel_in_progress`",
        ),
        ("    ) },", "    concurrency: (group: \"Production\")) },", "use the same concurrency group"),
        ("    ) },", "    runners: 0) },", "`runners` must be at least 1"),
        (
            "    ) },",
            "    ), \"api\": (
                teams: { \"api\": (pushes: At(\"1min\"), changes: { \"shop v2\": 1 }) }, jobs: { \"production\": (deploy: true) },
            ) },",
            "pipeline \"shop\" already deploys the same service",
        ),
    ] {
        let output = errors_for(from, to);
        assert!(output.contains(expected), "{to}: {output}");
    }
}
