//! Tests that `audit` and `review` show no value that could be a secret.

use std::path::Path;

use crate::support::scratch::Scratch;

const SECRET: &str = "hunter2";

/// Runs `command`, and asserts that only a patch file has the secret. Returns the output.
#[track_caller]
fn assert_hidden(scratch: &Scratch, code: i32, command: &str) -> String {
    let output = scratch.expect(code, &format!("{command} --verbose --github-summary comment.md"));
    assert!(!output.contains(SECRET) && !scratch.read("comment.md").contains(SECRET), "{output}");

    for (file, bytes) in scratch.files("results") {
        let has_secret = String::from_utf8_lossy(&bytes).contains(SECRET);
        assert!(!has_secret || file == Path::new("audit/remedies.diff"), "{}", file.display());
    }
    output
}

#[test]
fn an_audit_shows_no_value_next_to_a_remedy() {
    let block = "services:\n  web:\n    image: shop\n    ports: ['80']\n    environment:\n      MOTD: hunter2\n";
    let flow = "services: {web: {environment: {MOTD: hunter2}, image: shop, ports: ['80']}}\n";
    let json = r#"{"services":{"web":{"environment":{"MOTD":"hunter2"},"image":"shop","ports":["80"]}}}"#;

    for text in [block, block.trim_end(), flow, json] {
        let scratch = Scratch::repository(&[("compose.yaml", text)]);
        let output = assert_hidden(&scratch, 99, "audit compose.yaml");
        assert!(output.contains("unless-stopped"), "{output}");

        scratch.git("apply results/audit/remedies.diff");
        let patched = scratch.read("compose.yaml");
        assert!(patched.contains(SECRET) && patched.contains("unless-stopped"), "{patched}");
    }
}

#[test]
fn the_diff_of_a_finding_applies_without_context() {
    let service = "services:\n  web:\n    image: shop\n    ports: ['80']\n";
    let scratch = Scratch::repository(&[("compose.yaml", &format!("{service}volumes: {{}}\n"))]);

    let audit = scratch.json(99, "audit compose.yaml");
    scratch.write("results/one.diff", audit["findings"][0]["remedy"]["diff"].as_str().unwrap());
    scratch.git("apply --unidiff-zero results/one.diff");

    assert_eq!(scratch.read("compose.yaml"), format!("{service}    restart: unless-stopped\nvolumes: {{}}\n"));
}

#[test]
fn an_audit_of_a_scenario_shows_no_comment_next_to_a_remedy() {
    let scenario = r#"Scenario(name: "a", duration: "1min", workloads: { "users": (to: "web", rate: "10/s") },
    services: {
        // hunter2
        "web": (replicas: 3, pod: (startup: "5s", termination: (pre_stop: "5s")), probes: (readiness: ()), endpoints: { "get": [] }), // hunter2
    },
)
"#;
    let audit = Scratch::repository(&[("shop.ron", scenario)]).json(99, "audit shop.ron").to_string();
    assert!(audit.contains("budget: MaxUnavailable(1)") && !audit.contains(SECRET), "{audit}");
}

#[test]
fn a_generated_workflow_that_uploads_all_results_excludes_the_patch() {
    assert!(include_str!("../../src/templates/ci.yml").contains("  !results/**/remedies.diff\n"));
    assert!(include_str!("../../src/templates/gitlab-ci.yml").contains("exclude: [results/**/remedies.diff]"));
}
