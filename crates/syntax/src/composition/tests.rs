use std::path::{Path, PathBuf};

use super::*;

const BASE: &str = r#"Scenario(
    name: "shop",
    services: {
        "web": (replicas: 3, pod: (cpu: "1", memory: "1Gi"), autoscaler: Hpa(min: 3, max: 9), steps: [Work("2ms"), Sleep(Uniform(low: 1))]),
        "db": (replicas: 2), // guess
    },
    faults: [Crash],
)"#;

/// Composes `text` as `main.ron`, beside the other `files`.
fn compose(text: &str, files: &[(&str, &str)]) -> Result<Source, Diagnostic> {
    let all = files.iter().chain(&[("base.ron", BASE)]);
    let unsaved: Vec<_> = all.map(|(name, text)| (PathBuf::from(name), (*text).to_owned())).collect();
    Source::new("main.ron", text).composed_in(Path::new(""), &Library { built_in: &[], unsaved: &unsaved })
}

fn extend(fields: &str) -> Result<Source, Diagnostic> {
    compose(&format!(r#"Scenario(extends: "base.ron", {fields})"#), &[])
}

fn value(source: &Source, path: &str) -> String {
    Item::parse(source).unwrap().find(path).map_or("absent".to_owned(), Item::compact)
}

#[test]
fn each_kind_of_value_merges_as_documented() {
    let web = |fields: &str| format!(r#"services: {{"web": ({fields})}}"#);
    for (fields, path, expected) in [
        (web(r#"pod: (cpu: "2")"#), "services.web.pod", r#"(cpu: "2", memory: "1Gi")"#),
        (web(r#"pod: Replace((cpu: "2"))"#), "services.web.pod", r#"(cpu: "2")"#),
        (web(r#"pod: Some((cpu: "2"))"#), "services.web.pod", r#"(cpu: "2", memory: "1Gi")"#),
        (web("pod: Remove"), "services.web.pod", "absent"),
        (web("autoscaler: Hpa(max: 20)"), "services.web.autoscaler", "Hpa(min: 3, max: 20)"),
        (web("autoscaler: (max: 20)"), "services.web.autoscaler", "Hpa(min: 3, max: 20)"),
        (web("autoscaler: Kpa(max: 20)"), "services.web.autoscaler", "Kpa(max: 20)"),
        (web("steps: [Fail]"), "services.web.steps", "[Fail]"),
        ("faults: [Pause]".to_owned(), "faults", "[Crash, Pause]"),
        ("faults: Replace([Pause])".to_owned(), "faults", "[Pause]"),
        (r#"services: {"db": Remove}"#.to_owned(), "services.db", "absent"),
        (r#"services: {"web": (replicas: 5), "*": (replicas: 1)}"#.to_owned(), "services.web.replicas", "5"),
        (r#"services: {"web": (replicas: 5), "*": (replicas: 1)}"#.to_owned(), "services.db.replicas", "1"),
        (r#"set: {"services.web.steps[1].low": 2}"#.to_owned(), "services.web.steps[1]", "Sleep(Uniform(low: 2))"),
        (r#"set: {"services.web.steps[0]": Remove}"#.to_owned(), "services.web.steps", "[Sleep(Uniform(low: 1))]"),
        (r#"set: {"services.d*.pod.cpu": "3"}"#.to_owned(), "services.db", r#"(replicas: 2, pod: (cpu: "3"))"#),
        (
            r#"defaults: (pod: (cpu: "4", gpus: 1))"#.to_owned(),
            "services.web.pod",
            r#"(cpu: "1", gpus: 1, memory: "1Gi")"#,
        ),
        (r#"defaults: (workers: 8), services: {"db": (workers: Remove)}"#.to_owned(), "services.db", "(replicas: 2)"),
    ] {
        assert_eq!(value(&extend(&fields).unwrap(), path), expected, "{fields}");
    }
}

#[test]
fn a_file_that_is_reached_twice_applies_once() {
    let files = [
        ("a.ron", r#"Scenario(extends: "base.ron", name: "a", faults: [A])"#),
        ("b.ron", r#"Scenario(extends: "./base.ron", faults: [B])"#),
    ];
    let source = compose(r#"Scenario(extends: ["a.ron", "b.ron"])"#, &files).unwrap();
    assert_eq!([value(&source, "name"), value(&source, "faults")], [r#""a""#, "[Crash, A, B]"]);
}

const MATRIX: &str = r#"params: {"count": 4}, services: {"web": (replicas: Param("count"))},
    environments: {"prod": (), "staging": (params: {"count": 1})},
    experiments: {"calm": (faults: Remove), "pause": (faults: [Pause])}"#;

#[test]
fn overrides_select_overlays_and_change_parameters_in_any_order() {
    let source = extend(MATRIX).unwrap();
    assert_eq!(source.combinations().len(), 4);
    let set =
        |overrides: &str| source.clone().set_all(&Vec::from_iter(overrides.split(' ').map(str::to_owned))).unwrap();
    let staging = set("services.db.replicas=7 environment=staging experiment=pause");
    let values = ["name", "faults", "services.web.replicas", "services.db.replicas"].map(|path| value(&staging, path));
    assert_eq!(values, [r#""shop (staging, pause)""#, "[Crash, Pause]", "1", "7"]);
    assert_eq!(staging.combinations(), [staging.selection()]);
    assert_eq!(value(&set("params.count=9 environment=staging"), "services.web.replicas"), "9");
    assert_eq!(value(&set("services.*.replicas=6 params.count=9"), "services.web.replicas"), "6");
    assert_eq!(value(&set("defaults.workers=2 experiment=calm"), "services.db"), "(workers: 2, replicas: 2)");
    for wrong in ["params.cont=1", "environment=stage", "services.x*.replicas=1"] {
        assert_eq!(&*source.set(wrong).unwrap_err().file, "--set", "{wrong}");
    }
}

#[test]
fn a_guess_keeps_its_file_and_line_until_it_is_replaced() {
    let guesses =
        |fields| extend(fields).unwrap().guesses().into_iter().map(|own| (own.line, own.text)).collect::<Vec<_>>();
    assert_eq!(guesses(r#"services: {"db": (workers: 1)}"#), [(5, "base.ron: replicas: 2,".to_owned())]);
    assert_eq!(guesses(r#"services: {"db": (replicas: 1)}"#), []);
    assert_eq!(guesses("services: {\"db\": (replicas: 1)},\ndefaults: (workers: 2), // guess\n").len(), 1);
}

#[test]
fn errors_point_at_the_token_in_the_file_that_is_wrong() {
    for (fields, code, token) in [
        (r#"services: {"wbe": Remove}"#, Code::UnknownReference, r#""wbe""#),
        (r#"services: {"x*": (replicas: 1)}"#, Code::UnknownReference, r#""x*""#),
        (r#"set: {"services.wbe.replicas": 1}"#, Code::UnknownReference, r#""services.wbe.replicas""#),
        (r#"seed: Param("sed")"#, Code::UnknownReference, r#""sed""#),
        (r#"params: {"idle": 1}"#, Code::InvalidValue, r#""idle""#),
        (r#"environments: {"a": (params: {"b": 1})}"#, Code::UnknownReference, r#""b""#),
        (r#"environments: {"../a": ()}"#, Code::InvalidValue, r#""../a""#),
        (r#"experiments: {"a": (extends: "b.ron")}"#, Code::UnknownField, "extends"),
        (r#"extends: "missing.ron""#, Code::Io, r#""missing.ron""#),
        (r#"extends: "Cargo.toml""#, Code::Io, r#""Cargo.toml""#),
        (r#"extends: "main.ron""#, Code::Cycle, r#""main.ron""#),
        (r#"experiments: {"typo": Remove}"#, Code::UnknownReference, r#""typo""#),
        ("format: 99, defaults: ()", Code::InvalidValue, "99"),
    ] {
        let base = if fields.starts_with("extends") { "" } else { r#"extends: "base.ron","# };
        let part = format!("Scenario({base}\n{fields})");
        let error = compose(r#"Scenario(extends: "part.ron")"#, &[("part.ron", &part)]).unwrap_err();
        assert_eq!(
            (error.code, &*error.file, error.line, error.underlined()),
            (code, "part.ron", Some(2), Some(token))
        );
    }
}

#[test]
fn a_chain_of_files_has_a_maximum_depth() {
    let files =
        Vec::from_iter((0..20).map(|at| (format!("{at}.ron"), format!(r#"Scenario(extends: "{}.ron")"#, at + 1))));
    let files = Vec::from_iter(files.iter().map(|(name, text)| (name.as_str(), text.as_str())));
    assert_eq!(compose(r#"Scenario(extends: "0.ron")"#, &files).unwrap_err().code, Code::Nesting);
}

#[test]
fn data_files_are_relative_to_the_file_that_names_them() {
    let part = r#"Scenario(a: Script(file: "a.rhai"), monitoring: (rules: ["r.yaml"]), labels: {"file": "x"})"#;
    let source =
        compose(r#"Scenario(extends: "sub/part.ron", b: (file: "b.csv"))"#, &[("sub/part.ron", part)]).unwrap();
    let values = ["a.file", "monitoring.rules[0]", "labels.file", "b.file"].map(|path| value(&source, path));
    assert_eq!(values, [r#""sub/a.rhai""#, r#""sub/r.yaml""#, r#""x""#, r#""b.csv""#]);
}

#[test]
fn an_extension_has_only_the_changes_and_reproduces_them() {
    let original = format!(r#"Scenario(extends: "base.ron", {MATRIX})"#);
    let base = compose(&original, &[]).unwrap().set("environment=staging").unwrap();
    for change in [
        "services.web.replicas=5",
        "services.web.pod=()",
        "faults=[]",
        "faults[1]=Pause",
        "services.web.autoscaler=Kpa",
    ] {
        let changed = base.set(change).unwrap();
        let text = base.extension("shop.ron", changed.text(), "Why.").unwrap();
        assert_eq!(text.lines().count(), 7, "{text}");
        assert_eq!(value(&compose(&text, &[("shop.ron", &original)]).unwrap(), ""), value(&changed, ""), "{text}");
    }
}

#[test]
fn no_later_file_cancels_an_environment_or_an_experiment_unnoticed() {
    let days = r#"Scenario(extends: "base.ron", params: {"count": 4}, services: {"web": (replicas: Param("count"))},
        environments: {"small": (services: {"db": (replicas: 1)})}, experiments: {"peak": (params: {"count": 9})})"#;
    let replicas = |fields: &str| {
        let source = compose(&format!(r#"Scenario(extends: "days.ron", {fields})"#), &[("days.ron", days)])?;
        let source = source.set("environment=small")?.set("experiment=peak")?;
        Ok::<_, Diagnostic>(["web", "db"].map(|name| value(&source, &format!("services.{name}.replicas"))).join(" "))
    };
    assert_eq!(replicas(r#"params: {"count": 5}, services: {"db": (replicas: 5)}"#).unwrap(), "9 1");
    assert_eq!(replicas(r#"environments: {"small": (params: {"count": 5})}"#).unwrap(), "9 1");
    // A file that selects a combination changes it on purpose.
    assert_eq!(replicas(r#"environment: "small", services: {"db": (replicas: 5)}"#).unwrap(), "9 5");
    assert_eq!(replicas(r#"experiment: "peak", services: {"*": (replicas: 5)}"#).unwrap(), "5 5");
    for fields in [r#"services: {"web": (replicas: 5)}"#, r#"experiments: {"peak": (defaults: (replicas: 1))}"#] {
        assert!(replicas(fields).unwrap_err().message.contains("has no effect"), "{fields}");
    }
    let shadowed = extend("seed: 1").unwrap().set("defaults.replicas=1").unwrap_err();
    assert_eq!((&*shadowed.file, shadowed.code), ("--set", Code::InvalidValue));
}
