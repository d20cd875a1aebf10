//! Tests that the reference pages are current and complete, that their examples are valid, and that `gameday list`
//! finds what they describe.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use gameday_loader::catalog;
use gameday_loader::text::did_you_mean;
use serde_json::Value;

use crate::support;
use crate::support::scratch::Scratch;

const METRICS: &str = include_str!("../../src/reference/metrics.tsv");

fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The name and text of each file in a folder of the repository whose name starts with `prefix`.
fn files(folder: &str, prefix: &str) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(repository().join(folder)).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if name.starts_with(prefix) && entry.path().is_file() {
            files.push((name, fs::read_to_string(entry.path()).unwrap()));
        }
    }
    assert!(!files.is_empty(), "{folder} has no {prefix} files");
    files
}

fn pages() -> Vec<(String, String)> {
    files("docs/reference", "")
}

fn page(name: &str) -> String {
    files("docs/reference", name).remove(0).1
}

fn study_schema() -> Value {
    serde_json::from_str(include_str!("../../crates/loader/src/catalog/study.json")).unwrap()
}

#[test]
fn the_generated_reference_pages_are_up_to_date() {
    let scratch = Scratch::new("reference-current", "empty", "");
    let pages = pages();
    for (name, text) in &pages {
        scratch.write(&format!("pages/{name}"), text);
    }
    scratch.expect(0, "reference pages");
    for (path, bytes) in scratch.files("pages") {
        let is_current = pages.iter().any(|(name, text)| path == Path::new(name) && text.as_bytes() == bytes);
        assert!(is_current, "docs/reference/{} is out of date; run scripts/update-reference.sh", path.display());
    }
}

#[test]
fn a_missing_page_is_created_with_a_title() {
    let scratch = Scratch::new("reference-new", "empty", "");
    scratch.expect(0, "reference new/pages");
    let page = scratch.read("new/pages/caches.md");
    assert!(page.starts_with("# Caches\n\n<!-- BEGIN GENERATED") && page.contains("\n### Eviction\n"), "{page}");
}

/// Collects the names of all fields and variants.
fn collect_names(schema: &Value, names: &mut BTreeSet<String>) {
    names.extend(schema["properties"].as_object().into_iter().flat_map(|fields| fields.keys().cloned()));
    let units = schema["enum"].as_array().into_iter().flatten().chain(schema.get("const"));
    names.extend(units.filter_map(Value::as_str).map(str::to_owned));
    match schema {
        Value::Array(items) => items.iter().for_each(|item| collect_names(item, names)),
        Value::Object(entries) => entries.values().for_each(|entry| collect_names(entry, names)),
        _ => {}
    }
}

#[test]
fn every_schema_field_and_variant_has_a_row_in_the_reference() {
    // `catalog::file()` also has the strategies that other tests register in this process.
    let stored = include_str!("../../crates/loader/src/catalog/schema.json");
    let mut names = BTreeSet::from(["format".to_owned()]);
    collect_names(&serde_json::from_str(stored).unwrap(), &mut names);
    collect_names(&study_schema(), &mut names);
    assert!(names.len() > 800, "only {} names", names.len());
    let pages = pages();
    let rows = pages.iter().flat_map(|(_, text)| text.lines().skip_while(|line| !line.starts_with("<!-- BEGIN")));
    for row in rows.filter(|line| line.starts_with("| `") || line.starts_with("| [`")) {
        names.remove(row.split('`').nth(1).unwrap());
    }
    assert!(names.is_empty(), "not in docs/reference: {names:?}");
}

/// The study schema is not derived from the Rust types, so the two could diverge. When the parser meets an unknown
/// name, its error lists the valid ones. This test compares that list with the schema.
#[test]
fn the_study_schema_has_the_names_that_the_parser_accepts() {
    let schema = study_schema();
    let fields =
        |schema: &Value| -> Vec<String> { schema["properties"].as_object().unwrap().keys().cloned().collect() };
    let variants = |name: &str| -> Vec<String> {
        let name_of =
            |variant: &Value| variant["const"].as_str().map_or_else(|| fields(variant).remove(0), str::to_owned);
        schema[name]["oneOf"].as_array().unwrap().iter().map(name_of).collect()
    };
    let mut top_level = fields(&schema["Study"]);
    // Exclude `format`, which the parser never lists because it is removed before the file is deserialised.
    top_level.retain(|name| name != "format");
    let scratch = Scratch::new("reference-study", "empty", "");
    for (unknown, known) in [
        ("zzzzzz: 1", top_level),
        ("design: Zzzzzz", variants("Design")),
        ("warm_up: Zzzzzz", variants("WarmUp")),
        ("replications: Zzzzzz", variants("Replications")),
        ("replications: Auto(zzzzzz: 1)", fields(&schema["Replications"]["oneOf"][1]["properties"]["Auto"])),
    ] {
        scratch.write("study.ron", &format!("Study(name: \"s\", scenario: \"hello\", {unknown})"));
        let output = scratch.expect(3, "check study.ron");
        let expected = did_you_mean("zzzzzz", known.iter().map(String::as_str)) + "\n";
        assert!(output.contains(&expected), "catalog/study.json has\n{expected}but the parser reports\n{output}");
    }
}

#[test]
fn every_subcommand_and_option_is_documented() {
    let page = page("cli.md");
    let scratch = Scratch::new("reference-cli", "empty", "");
    let section = |heading: &str| {
        let (_, rest) = page.split_once(&format!("# {heading}\n")).unwrap_or_else(|| panic!("no section {heading}"));
        rest.split("\n##").next().unwrap()
    };
    let help = scratch.expect(0, "--help");
    let lines = help.lines().take_while(|line| *line != "Options:").filter(|line| line.starts_with("  "));
    let commands: Vec<&str> =
        lines.filter(|line| !line.starts_with("   ")).filter_map(|line| line.split_whitespace().next()).collect();
    assert!(commands.len() > 10, "{help}");
    for command in commands.into_iter().filter(|command| *command != "help") {
        let documented = [section(&format!("gameday {command}")), section("Global options")].concat();
        let help = scratch.expect(0, &format!("{command} --help"));
        // Options are indented by at most six spaces, and their descriptions by more.
        for line in help.lines().filter(|line| line.trim_start().starts_with('-') && !line.starts_with("       ")) {
            let option = line.split([' ', ',']).find(|word| word.starts_with("--")).unwrap_or_default();
            assert!(documented.contains(option), "{command} {option}");
        }
    }
}

#[test]
fn every_exit_code_and_error_code_is_documented() {
    let cli = page("cli.md");
    let errors = page("errors.md");
    for code in [0, 1, 2, 3, 4, 99, 130] {
        assert!(cli.contains(&format!("\n| {code} | ")), "exit code {code}");
    }
    let codes = catalog::codes::diagnostics();
    assert!(codes.len() >= 21);
    for (code, _) in codes {
        assert!(errors.contains(&format!("\n| `{code}` | ")), "{code}");
    }
}

fn is_defined(kind: &str, name: &str, unit: &str) -> bool {
    let matches = |pattern: &str| {
        let is_placeholder = |part: &str| part.chars().all(|c| c.is_ascii_uppercase());
        pattern.split('.').count() == name.split('.').count()
            && pattern.split('.').zip(name.split('.')).all(|(part, given)| part == given || is_placeholder(part))
    };
    let mut has_kind = false;
    for line in METRICS.lines() {
        let [first, second, _] = line.split('\t').collect::<Vec<_>>()[..] else { continue };
        if first.starts_with("# ") {
            has_kind = second.split(", ").any(|listed| listed == kind);
        } else if has_kind && second == unit && first.split(", ").any(matches) {
            return true;
        }
    }
    false
}

#[test]
fn every_metric_has_a_definition() {
    let snapshots = files("scenarios/tests/integration/snapshots", "library__");
    let mut metrics = BTreeSet::new();
    for (_, snapshot) in &snapshots {
        let mut kind = "";
        for line in snapshot.lines().skip_while(|line| !line.starts_with("digest ")) {
            let words: Vec<&str> = line.split_whitespace().filter(|word| !word.starts_with("+-")).collect();
            match words[..] {
                [name, _value, ref unit @ ..] if line.starts_with("  ") => {
                    metrics.insert((kind, name, unit.join(" ")));
                }
                [first, ..] => kind = first,
                [] => {}
            }
        }
    }
    // Add the metrics of a real run, because the snapshots omit the kinds `run` and `server`.
    let results = support::run("hello", &["duration=2min", "replications=1"]);
    for metric in results.figures.iter().map(|value| &value.metric) {
        metrics.insert((metric.kind.as_str(), metric.name.as_str(), metric.unit.clone()));
    }
    assert!(metrics.len() > 200 && ["run", "server"].iter().all(|kind| metrics.iter().any(|entry| entry.0 == *kind)));
    metrics.retain(|(kind, name, unit)| !is_defined(kind, name, unit));
    assert!(metrics.is_empty(), "not in src/reference/metrics.tsv: {metrics:?}");
}

#[test]
fn every_complete_example_is_valid() {
    let scratch = Scratch::new("reference-examples", "empty", "");
    let mut command = "check".to_owned();
    for (name, text) in pages() {
        // An example can need a data file that its page shows.
        for (file, rest) in text.split("<!-- file: ").skip(1).filter_map(|rest| rest.split_once(" -->\n```csv\n")) {
            scratch.write(file, rest.split("```").next().unwrap());
        }
        let blocks = text.split("```ron\n").skip(1).filter_map(|rest| rest.split("```").next());
        for (index, block) in blocks.enumerate() {
            if block.starts_with("Scenario(") || block.starts_with("Study(") {
                scratch.write(&format!("{name}-{index}.ron"), block);
                command.push_str(&format!(" {name}-{index}.ron"));
            }
        }
    }
    scratch.expect(0, &command);
}

/// The anchors that GitHub gives the headings of a page.
fn anchors(page: &str) -> Vec<String> {
    let prose = page.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches(['#', ' ']));
    let is_dropped = |c: char| !c.is_alphanumeric() && !" -_".contains(c);
    headings.map(|heading| heading.to_lowercase().replace(is_dropped, "").replace(' ', "-")).collect()
}

#[test]
fn every_link_leads_to_a_file_and_to_exactly_one_heading() {
    let pages = pages();
    let headings: Vec<Vec<String>> = pages.iter().map(|(_, text)| anchors(text)).collect();
    for (name, text) in &pages {
        let prose: String = text.split('`').step_by(2).collect();
        let links = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.starts_with("http")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { name.as_str() } else { file };
            assert!(repository().join("docs/reference").join(file).exists(), "{name}: {link}");
            if let Some(at) = pages.iter().position(|(other, _)| other == file).filter(|_| !anchor.is_empty()) {
                assert_eq!(headings[at].iter().filter(|heading| *heading == anchor).count(), 1, "{name}: {link}");
            }
        }
    }
}

#[test]
#[ignore = "long suite: commands"]
fn list_accepts_aliases_and_kubernetes_names() {
    let scratch = Scratch::new("reference-list", "empty", "");
    for (name, expected) in [
        ("pdb", "MaxUnavailable"),
        ("PodDisruptionBudget", "MinAvailable"),
        ("affinity", "== NodeAffinity =="),
        ("Study", "factors: {}"),
        ("hpa", "autoscaler: Hpa("),
        ("OperatorAction", "== Operator action =="),
        ("Deed", "== Operator action =="),
        ("rule_files", "rules: []"),
        ("error_rate", "error_rate [%]"),
        ("Availability", "availability [%]"),
        ("p99", "latency.p99"),
        ("failed.timeout", "failed.REASON"),
        ("metrics", "good_share [%]"),
        ("metrics", "http_requests_total"),
        ("Step", "== Step (Canary.steps) =="),
        ("Step", "== Step (Service.endpoints) =="),
    ] {
        let output = scratch.expect(0, &format!("list {name}"));
        assert!(output.contains(expected), "list {name}:\n{output}");
    }
    let found: Value = serde_json::from_str(&scratch.expect(0, "list throughput --format json")).unwrap();
    assert_eq!(found[0]["settings"][0]["name"], "throughput");
}

#[test]
fn list_suggests_names_for_an_unknown_one() {
    let scratch = Scratch::new("reference-list-unknown", "empty", "");
    for (name, expected) in [
        ("good_shaer", "did you mean `good_share`?"),
        ("PodDisruptionBudgets", "did you mean `PodDisruptionBudget`?"),
        ("Certificate", "ExpiredCertificate"),
        ("zzzzzz", "run `gameday list`"),
    ] {
        let output = scratch.expect(1, &format!("list {name}"));
        assert!(output.contains(expected), "list {name}:\n{output}");
    }
}
