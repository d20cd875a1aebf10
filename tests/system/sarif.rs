//! Each SARIF result of `audit` and `review` names one file, by its path from the root of the repository.

use serde_json::Value;

use crate::support::repository::{BUDGET, HOOK, has_tools, web};
use crate::support::scratch::Scratch;

/// Runs gameday in `folder`, and returns the file and line of each result.
#[track_caller]
fn locations(scratch: &Scratch, folder: &str, arguments: &str) -> Vec<String> {
    let arguments = Vec::from_iter(arguments.split(' ').chain(["--cap", "10", "--format", "sarif"]));
    let output = scratch.command(&arguments).current_dir(scratch.0.join(folder)).output().unwrap();
    let log: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)));

    let mut found = Vec::new();
    for result in log["runs"][0]["results"].as_array().unwrap() {
        let place = &result["locations"][0]["physicalLocation"];
        found.push(format!("{}:{}", place["artifactLocation"]["uri"].as_str().unwrap(), place["region"]["startLine"]));
    }
    found
}

#[test]
fn an_audit_gives_the_same_path_from_any_folder() {
    let scratch = Scratch::repository(&[("my shop/web.yaml", &(web(3).replace(HOOK, "") + BUDGET)), ("docs/a.md", "")]);
    let expected = locations(&scratch, ".", "audit");
    assert!(matches!(&expected[..], [only] if only.starts_with("my%20shop/web.yaml:")), "{expected:?}");

    assert_eq!(locations(&scratch, "my shop", "audit web.yaml"), expected);
    assert_eq!(locations(&scratch, "docs", "audit .."), expected);
}

#[test]
fn the_findings_in_a_scenario_are_shown_at_its_file() {
    let scratch = Scratch::repository(&[("web.yaml", &web(1)), ("tests/a.md", "")]);
    scratch.expect(0, "import web.yaml --out tests/shop.ron");

    let found = locations(&scratch, "tests", "audit shop.ron");
    assert!(!found.is_empty() && found.iter().all(|place| place.starts_with("tests/shop.ron:")), "{found:?}");
}

#[test]
fn a_removed_setting_is_shown_in_the_repository() {
    let scratch = Scratch::repository(&[("deploy/web.yaml", &(web(3) + BUDGET)), ("docs/a.md", "")]);
    scratch.replace("deploy/web.yaml", HOOK, "");

    for (folder, path) in [(".", "."), ("deploy", "."), ("docs", "../deploy")] {
        let found = locations(&scratch, folder, &format!("review --base HEAD {path}"));
        assert_eq!(found, ["deploy/web.yaml:18"], "in {folder}");
    }
}

#[test]
fn a_deleted_file_keeps_its_path() {
    let scratch = Scratch::repository(&[("deploy/web.yaml", &web(3)), ("deploy/budgets/web.yaml", BUDGET)]);
    scratch.git("rm -q deploy/budgets/web.yaml");

    assert_eq!(locations(&scratch, "deploy", "review --base HEAD ."), ["deploy/budgets/web.yaml:2"]);
}

#[test]
#[ignore = "needs helm and kustomize"]
fn each_chart_that_no_longer_renders_is_shown_at_its_changed_file() {
    if !has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[]);
    let charts = ["api", "api-eu"];
    for name in charts {
        scratch.add_chart(&format!("charts/{name}"), "1.0.0", 3);
        scratch.replace(&format!("charts/{name}/Chart.yaml"), "web", name);
    }
    scratch.commit();
    for name in charts {
        scratch.write(&format!("charts/{name}/templates/web.yaml"), "{{ if }}\n");
    }

    let mut found = locations(&scratch, "charts", "review --base HEAD .");
    found.sort_unstable();
    assert_eq!(found, ["charts/api-eu/templates/web.yaml:1", "charts/api/templates/web.yaml:1"]);
}
