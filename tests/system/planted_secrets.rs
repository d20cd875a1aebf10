//! Plants made-up secrets in every kind of input, and tests that none reaches the output or the files of a command.
//!
//! The inputs are in `tests/fixtures/secrets/`. Each word `SECRET` in them becomes a different random word.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use gameday_loader::text::Source;
use gameday_play::Session;
use serde_json::{Value, json};
use sim_core::rng::hash_words;

use crate::support::repository::has_tools;
use crate::support::scratch::Scratch;

const SEED: u64 = 119;
/// The start of every secret, so that one search finds them all.
const PREFIX: &str = "qzxplanted";

/// A repository with the files of one folder of the fixtures.
struct Planted {
    scratch: Scratch,
    /// The file and line of each secret.
    origins: BTreeMap<String, String>,
    /// The text of each file, with `SECRET` in place of its secrets.
    templates: BTreeMap<String, String>,
}

impl Planted {
    fn new(folder: &str) -> Planted {
        let scratch = Scratch::repository(&[]);
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/secrets").join(folder);
        let files = scratch.files(fixtures.to_str().unwrap()).into_iter();
        let templates = files.map(|(file, text)| (file.display().to_string(), String::from_utf8(text).unwrap()));

        let mut planted = Planted { templates: templates.collect(), scratch, origins: BTreeMap::new() };
        planted.rotate();
        planted.scratch.commit();
        planted
    }

    /// Writes every file with new secrets.
    fn rotate(&mut self) {
        for (file, template) in &self.templates {
            let mut text = template.clone();
            while let Some(at) = text.find("SECRET") {
                let secret = format!("{PREFIX}{:016x}", hash_words(&[SEED, self.origins.len() as u64]));
                text = text.replacen("SECRET", &secret, 1);
                self.origins.insert(secret, format!("{file}:{}", text[..at].matches('\n').count() + 1));
            }
            self.scratch.write(file, &text);
        }
    }

    /// Replaces `from` with `to` in `file`, and gives all files new secrets.
    fn edit(&mut self, file: &str, from: &str, to: &str) {
        let template = self.templates.get_mut(file).unwrap();
        assert!(template.contains(from), "{file} does not contain {from}");
        *template = template.replace(from, to);
        self.rotate();
    }

    /// Runs `command`, and asserts that it comes to a result, whatever the verdict. Returns the output.
    #[track_caller]
    fn run(&self, command: &str) -> String {
        let (code, output) = self.output(command);
        assert!([0, 4, 99].contains(&code), "gameday {command} exits with {code}:\n{output}");
        output
    }

    /// Runs `command`, and asserts that neither its output nor any file but the inputs has a secret.
    #[track_caller]
    fn output(&self, command: &str) -> (i32, String) {
        let (code, output) = self.scratch.code_and_output(&Vec::from_iter(command.split(' ')));
        self.assert_clean(&output, &format!("the output of `{command}`"));

        for (file, bytes) in self.scratch.files("") {
            let name = file.display().to_string();
            if !file.starts_with(".git") && !self.templates.contains_key(&name) && !name.ends_with(".png") {
                self.assert_clean(&String::from_utf8_lossy(&bytes), &format!("{name} after `{command}`"));
            }
        }
        (code, output)
    }

    #[track_caller]
    fn assert_clean(&self, text: &str, place: &str) {
        let text = text.to_ascii_lowercase();
        if text.contains(PREFIX) {
            let found = self.origins.iter().filter(|(secret, _)| text.contains(*secret));
            panic!("{place} has the secrets of {:?}", Vec::from_iter(found.map(|(_, origin)| origin)));
        }
    }

    fn digest(&self, folder: &str) -> Value {
        let manifest = self.scratch.read(&format!("{folder}/manifest.json"));
        serde_json::from_str::<Value>(&manifest).unwrap()["digest"].take()
    }
}

const CRASHES: &str = r#"(what:Crash,target:(service:"web"),when:Each(mean:"1h"),lasts:"5s")"#;
const SEARCH: &str = "search shop.ron --runs 10 --expect run.latency.p99<1ms --out results/search";

#[test]
fn a_run_stores_no_secret_and_runs_again_with_the_same_digest() {
    let mut planted = Planted::new("scenario");
    planted.edit("shop.ron", r#"Work(Empirical(file: "log.csv", column: "cpu_ms"))"#, "RecordedWork");
    planted.edit("shop.ron", r#"column: "t_ms""#, r#"column: "t_ms", work: "cpu_ms""#);
    planted.run("run shop.ron --reps 1 --out results/run --junit junit.xml --github-summary summary.md");
    assert!(planted.scratch.read("results/run/alerts.csv").contains("is up"));
    assert!(planted.scratch.read("results/run/log.csv").starts_with("work_ms,t_ms,cpu_ms\n10.5,0,4\n"));

    planted.run("run results/run/scenario.ron --reps 1 --no-report --out results/again");
    assert!(planted.digest("results/run").is_string());
    assert_eq!(planted.digest("results/again"), planted.digest("results/run"));
    assert_eq!(planted.scratch.read("results/again/summary.json"), planted.scratch.read("results/run/summary.json"));
}

#[test]
fn no_command_shows_a_secret_of_a_data_file() {
    let mut planted = Planted::new("scenario");
    for command in [
        "check shop.ron",
        "explain shop.ron",
        "snapshot shop.ron --update",
        "test shop.ron --cap 2 --junit junit.xml",
        "sweep shop.ron --param services.web.workers=1,2 --reps 2 --out results/sweep",
        "merge results/sweep --out results/merged",
        "compare shop.ron --set services.web.workers=1 --reps 2",
        "advise shop.ron",
        &format!("availability shop.ron --over 1h --ci-width 50% --set faults=[{CRASHES}]"),
        "capacity shop.ron --reps 2",
        "audit shop.ron --cap 10",
        SEARCH,
    ] {
        planted.run(command);
    }

    planted.edit("log.csv", "12;", "12000;");
    planted.run("review --base main shop.ron --cap 10");
    assert!(planted.scratch.read("results/review/finding-1-new.ron").contains("log.csv"));
}

#[test]
fn the_files_of_a_link_have_no_secret_and_open_again() {
    let planted = Planted::new("scenario");
    let open = |files: BTreeMap<String, String>| {
        let source = Source::new("shop/shop.ron", planted.scratch.read("shop.ron"));
        let mut session = Session::open_among(source, Arc::new(files)).unwrap();
        session.respond(&json!({ "command": "copies" }), &|| false)["files"].take()
    };

    let originals = planted.templates.keys().map(|file| (format!("shop/{file}"), planted.scratch.read(file)));
    let copies = open(originals.collect());
    planted.assert_clean(&copies.to_string(), "the link");
    assert_eq!(open(serde_json::from_value(copies.clone()).unwrap()), copies);
}

#[test]
fn an_error_in_a_data_file_quotes_no_secret() {
    for (file, from, to) in [
        ("log.csv", "work_ms;user;t_ms;cookie SECRET;cpu_ms\n", ""),
        ("log.csv", ";t_ms;", ";time;"),
        ("log.csv", ";2500;", ";SECRET;"),
        ("load.csv", "2026-01-05 10:00:10", "SECRET"),
        ("rules.yaml", "          labels:", "          for: 1m\n            SECRET\n          labels:"),
        ("rules.yaml", "{token: SECRET}", "{groups: SECRET, [SECRET}"),
        ("alertmanager.yaml", "name: pager\n", "name: pager\n      SECRET\n"),
        ("alertmanager.yaml", "[{routing_key: SECRET}]", "SECRET"),
    ] {
        let mut planted = Planted::new("scenario");
        planted.edit(file, from, to);
        let (code, output) = planted.output("check shop.ron");
        assert!(code == 3 && output.contains(file), "{output}");
        planted.output("test shop.ron --junit junit.xml");
    }
}

#[test]
fn a_search_rewrites_the_whole_copies_of_an_earlier_release_but_no_edited_one() {
    let planted = Planted::new("scenario");
    let scratch = &planted.scratch;
    planted.run(SEARCH);
    let fresh = scratch.files("results/search");

    for file in ["log.csv", "load.csv", "rules.yaml", "night.yaml"] {
        scratch.write(&format!("results/search/{file}"), &scratch.read(file));
    }
    scratch.replace("results/search/manifest.json", "minimal_copies", "other");
    planted.run(SEARCH);
    for (file, content) in fresh.iter().filter(|(file, _)| file.extension().is_some_and(|ending| ending == "csv")) {
        assert_eq!(&fs::read(scratch.0.join("results/search").join(file)).unwrap(), content);
    }

    let edited = scratch.read("results/search/rules.yaml") + "# A note of the user.\n";
    scratch.write("results/search/rules.yaml", &edited);
    scratch.replace("results/search/manifest.json", "minimal_copies", "other");
    assert!(planted.run(SEARCH).contains("rules.yaml holds more than gameday reads"));
    assert_eq!(scratch.read("results/search/rules.yaml"), edited);
}

/// Imports and audits the configuration in `folder`. Then reviews a change of every secret, and of `from` in `file`.
fn assert_configuration_is_hidden(folder: &str, (file, from, to): (&str, &str, &str)) {
    let mut planted = Planted::new(folder);
    planted.run("import . --verbose --out results/imported.ron");
    let audit = planted.run("audit --cap 10 --verbose --github-summary results/audit.md");
    assert!(audit.contains("--patch remedies.diff"), "{audit}");

    planted.edit(file, from, to);
    planted.run("review --base main . --cap 10 --verbose --junit results/junit.xml --github-summary results/review.md");
}

#[test]
fn no_command_shows_a_secret_of_a_manifest() {
    assert_configuration_is_hidden("k8s", ("app.yaml", "replicas: 1", "replicas: 2"));
}

#[test]
fn no_command_shows_a_secret_of_a_compose_project() {
    assert_configuration_is_hidden("compose", ("nginx.conf", "listen 80;", "listen 80;\n    SECRET SECRET;"));
}

#[test]
fn no_command_shows_a_secret_of_a_chart() {
    if has_tools() {
        assert_configuration_is_hidden("chart", ("values.yaml", "replicas: 1", "replicas: 2"));
    }
}

#[test]
fn no_command_shows_a_secret_of_telemetry_or_a_load_test() {
    let mut planted = Planted::new("telemetry");
    for file in ["access.log", "traces.json", "web.prom"] {
        planted.run(&format!("import {file} --verbose --out results/{file}.ron"));
    }
    for file in ["load.jtl", "k6.csv"] {
        planted.run(&format!("verify results/access.log.ron {file} --verbose"));
    }

    planted.edit("load.jtl", "1-1,false", "1-1,SECRET");
    assert!(planted.run("verify results/access.log.ron load.jtl").contains("malformed"));
    planted.edit("access.log", "HTTP/1.1\" 200", "");
    assert!(planted.output("import access.log").1.contains("found other text"));
}
