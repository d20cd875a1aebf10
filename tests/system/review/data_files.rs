//! Tests that a review notices a change in a file that a scenario names.

use serde_json::Value;

use super::json;
use crate::support::scratch::Scratch;

const SCENARIO: &str = r#"Scenario(
    name: "Shop", duration: "4min",
    services: {
        "web": (replicas: 2, workers: 16, endpoints: { "get": [Work("2ms"), Call(to: "db")] }),
        "db": (replicas: 2, workers: 1, endpoints: { "get": [Work("60ms")] }),
    },
    workloads: { "users": (to: "web", rate: "18/s") },
    expect: [(slo: "users", good: "95%", within: "1s")],
)"#;

/// Reviews two folders with the same scenario, in which `from` is replaced by `to`, and with the given contents of `file`.
fn review(test: &str, (from, to): (&str, &str), file: &str, contents: [&str; 2]) -> (i32, Value) {
    assert!(SCENARIO.contains(from));
    let scenario = SCENARIO.replacen(from, to, 1);
    let scratch = Scratch::new(&format!("review-data-{test}"), "old/s.ron", &scenario);
    scratch.write("new/s.ron", &scenario);
    scratch.write(&format!("old/{file}"), contents[0]);
    scratch.write(&format!("new/{file}"), contents[1]);
    let (code, found) = json(&scratch, "review old/s.ron new/s.ron");
    assert!(!found.to_string().contains(&*scratch.0.to_string_lossy()), "{found:#}");
    if let Some(command) = found["findings"][0]["command"].as_str() {
        scratch.expect(0, command.strip_prefix("gameday ").unwrap());
    }
    (code, found)
}

#[track_caller]
fn assert_regression((code, found): (i32, Value), file: &str) {
    assert_eq!((code, &found["changes"][0]["file"]), (4, &file.into()), "{found:#}");
    assert_eq!(found["findings"][0]["changes"][0], 0, "{found:#}");
}

#[test]
fn slower_recorded_service_times_are_a_regression() {
    let edit = (r#"Work("60ms")"#, r#"Work(Empirical(file: "t.csv"))"#);
    assert_regression(review("times", edit, "t.csv", ["time_ms\n20\n25\n", "time_ms\n2000\n2500\n"]), "new/t.csv");
    let (code, found) = review("same", edit, "t.csv", ["time_ms\n20\n25\n", "time_ms\r\n20\r\n25\r\n"]);
    assert_eq!((code, found["changes"].as_array().map(Vec::len)), (0, Some(0)), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn the_id_of_a_change_depends_on_the_content_of_the_file() {
    let edit = (r#"Work("60ms")"#, r#"Work(Empirical(file: "t.csv"))"#);
    let id = |new| review("ids", edit, "t.csv", ["time_ms\n20\n", new]).1["changes"][0]["id"].clone();
    let [first, again, other] = ["time_ms\n19\n", "time_ms\r\n19\r\n", "time_ms\n18\n"].map(id);
    assert_eq!(first, again);
    assert_ne!(first, other);
}

#[test]
fn a_script_that_scales_down_too_far_is_a_regression() {
    let edit = ("workers: 1,", r#"workers: 1, autoscaler: Script(file: "scale.rhai", min: 1, max: 9),"#);
    assert_regression(review("script", edit, "scale.rhai", ["4", "1"]), "new/scale.rhai");
}

#[test]
fn an_alert_rule_that_no_longer_pages_is_a_regression() {
    let paging = r#"faults: [(what: Errors("50%"), target: (service: "db"), when: At("1min"), lasts: "2min")],
        monitoring: (rules: ["r.yaml"]), expect: [(metric: "pager.delay", below: "2min")]"#;
    let edit = (r#"expect: [(slo: "users", good: "95%", within: "1s")]"#, paging);
    let [old, new] = ["0.1", "1000"].map(|threshold| {
        let expression = format!(r#"sum(rate(http_requests_total{{code=~"5.."}}[1m])) > {threshold}"#);
        format!("groups:\n- name: g\n  rules:\n  - alert: Errors\n    expr: {expression}\n")
    });
    assert_regression(review("rules", edit, "r.yaml", [&old, &new]), "new/r.yaml");
}

#[test]
fn changed_recorded_traffic_is_inconclusive_because_both_versions_get_the_old_load() {
    let edit = (r#"rate: "18/s""#, r#"arrivals: Counts(file: "load.csv")"#);
    let [old, new] = [600, 60_000].map(|count| format!("t_s,requests\n0,{count}\n120,{count}\n"));
    let (_, found) = review("traffic", edit, "load.csv", [&old, &new]);
    assert_eq!(
        (&found["changes"][0]["class"], &found["changes"][0]["file"]),
        (&"less_margin".into(), &"new/load.csv".into())
    );
}

#[test]
fn a_changed_file_that_only_an_override_names_is_not_assessed() {
    let scratch = Scratch::new("review-data-override", "old/s.ron", SCENARIO);
    for (file, text) in [("new/s.ron", SCENARIO), ("old/pick.rhai", "sample()"), ("new/pick.rhai", "0")] {
        scratch.write(file, text);
    }
    let (_, found) =
        json(&scratch, r#"review old/s.ron new/s.ron --set services.db.balancer=Script(file:"pick.rhai")"#);
    assert_eq!(
        (&found["changes"][0]["class"], &found["changes"][0]["file"]),
        (&"not_assessed".into(), &"new/pick.rhai".into())
    );
}

#[test]
fn a_folder_with_only_a_scenario_and_its_rules_is_refused_with_the_name_of_the_scenario() {
    let scratch = Scratch::new("review-data-folder", "shop/s.ron", SCENARIO);
    scratch.write("shop/r.yaml", "groups:\n- name: g\n  rules:\n  - alert: Down\n    expr: up == 0\n");
    let output = scratch.expect(1, "review shop shop");
    assert!(output.contains("name it: shop/s.ron"), "{output}");
}
