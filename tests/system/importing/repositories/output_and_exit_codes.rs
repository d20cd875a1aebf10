//! Tests the output and the exit codes of `gameday import`.

use serde_json::json;

use super::{deployment, list, repository, summary};

const SHOP: &str = "services:
  web:
    image: example/web
    ports: ['80:80']
    environment:
      API_URL: http://api:8080
  api:
    image: example/api
    deploy:
      replicas: 3
    environment:
      DATABASE_URL: postgres://shop:hunter2@db:5432/shop
  db:
    image: postgres:16
";

#[test]
fn the_import_summary_is_printed_separately_from_the_scenario() {
    let scratch = repository("summary", &[("compose.yaml", &format!("{SHOP}    unheard_of: 3\n"))]);
    let output = scratch.run(&["import", "."]);
    let message = String::from_utf8(output.stderr).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
    for part in
        ["api server, 3 replicas", "db PostgreSQL", "web -> api", "ENTRY POINTS (1)", "GUESSES", "compose.yaml:15"]
    {
        assert!(message.contains(part), "{part} in {message}");
    }
    std::fs::write(scratch.0.join("piped.ron"), &output.stdout).unwrap();
    scratch.expect(0, "check piped.ron");

    let output = scratch.run(&["import", ".", "--out", "shop.ron"]);
    assert!(String::from_utf8(output.stdout).unwrap().contains("SERVICES (2)"));
    let message = scratch.expect(0, "import . --quiet --out quiet.ron");
    assert!(message.starts_with("warning: ") && message.lines().count() == 1, "{message}");

    let imported = summary(&scratch, ".");
    assert!(!imported.to_string().contains("hunter2"));
    let calls: Vec<String> =
        list(&imported, "calls").iter().map(|call| format!("{}{}", call["from"], call["to"])).collect();
    assert!(
        calls.len() == 2 && calls.contains(&r#""web""api""#.to_owned()) && calls.contains(&r#""api""db""#.to_owned()),
        "{calls:?}"
    );
    assert_eq!(imported["entry_points"][0]["to"], json!(["web"]));
    let replicas = list(&imported, "values").iter().find(|value| value["path"] == "services.api.replicas").unwrap();
    assert_eq!(replicas["origins"], json!([{ "kind": "file", "file": "compose.yaml", "line": 10 }]));
    let unknown = list(&imported, "left_out").iter().find(|omission| omission["field"] == "unheard_of").unwrap();
    assert_eq!((&unknown["line"], &unknown["affects_traffic"]), (&json!(15), &json!(true)));
}

#[test]
fn the_summary_of_a_large_system_is_bounded() {
    let object = |index| format!("---\n{}  unheardOf: 1\n", deployment(&format!("app{index}"), 2));
    let scratch = repository("large", &[("all.yaml", &(0..60).map(object).collect::<String>())]);
    let message = scratch.expect(0, "import all.yaml --out short.ron");
    assert!(
        message.lines().count() < 100 && message.contains("[and 59 similar]") && message.contains("--verbose"),
        "{message}"
    );
    assert_eq!(scratch.expect(0, "import all.yaml --out long.ron --verbose").matches("spec.unheardOf").count(), 60);
}

#[test]
fn a_strict_import_fails_on_an_unmodelled_setting_that_affects_traffic() {
    let scratch = repository("strict", &[("api.yaml", &deployment("api", 2))]);
    scratch.expect(0, "import api.yaml --strict --out complete.ron");
    scratch.replace("api.yaml", "  replicas: 2\n", "  replicas: 2\n  unheardOf: 1\n");
    let message = scratch.expect(99, "import api.yaml --strict --out incomplete.ron");
    assert!(
        message.contains("api.yaml:7") && message.contains("1 setting that affects traffic is not modelled"),
        "{message}"
    );
    assert!(!scratch.0.join("incomplete.ron").exists());
}

#[test]
fn import_writes_nothing_if_it_finds_no_workload_or_the_output_file_exists() {
    let settings = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: settings\n";
    let files = [("empty/a.yaml", settings), ("api.yaml", &deployment("api", 2)), ("mine.ron", "mine")];
    let scratch = repository("empty", &files);
    let before = scratch.files(".");
    for input in ["empty", "empty/a.yaml"] {
        assert!(
            scratch.expect(1, &format!("import {input} --out x.ron")).contains("found no workload and no alert rule")
        );
    }
    assert!(scratch.expect(1, "import api.yaml --out mine.ron").contains("already exists"));
    assert!(scratch.files(".") == before);
    scratch.expect(0, "import api.yaml --out x.ron");
    assert_eq!(scratch.files(".").len(), before.len() + 1, "a temporary file was left behind");
}
