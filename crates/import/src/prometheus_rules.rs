//! Reads Prometheus rules from rule files, PrometheusRule objects and ConfigMaps, and generates rules from SLO
//! specifications.
//!
//! If a file contains nothing but rules, the scenario refers to it by path. Rules from anywhere else are copied into
//! the scenario, without the objects around them. If Prometheus would reject the rules, their file or object is
//! reported.

mod slo;

use std::fmt::Write as _;

use monitoring::promql::{Query, Settings};
use monitoring::rules::{self, Problem, Rules};

use crate::system::{EmbeddedRules, Rule, RuleGroup, System};
use crate::units::seconds;
use crate::yaml::{Node, ParseError, Value};
use crate::{File, Reading};

/// The maximum number of errors reported per rule document.
const PROBLEMS_MAX: usize = 3;

/// Whether a document is a plain rule file or the specification of an SLO.
pub(crate) fn is_document(document: &Node) -> bool {
    let is_rule_file = document.key("kind").is_null() && !document.key("groups").is_null();
    is_rule_file || slo::is_specification(document)
}

/// Imports the rule files and SLO specifications in `documents`, and the rules embedded in ConfigMaps. `parsed` holds
/// every input file with its YAML documents.
pub(crate) fn read(parsed: &[(&File, Vec<Node>)], documents: &[(&str, &Node)], reading: &mut Reading<'_>) {
    for (file, documents) in parsed {
        if can_be_referred_to(file, documents, reading) {
            reading.system.rule_files.push(file.name.clone());
        }
        for document in documents {
            let items = document.key("items").items().unwrap_or_default();
            for object in items.iter().chain([document]).filter(|node| node.key("kind").peek() == Some("ConfigMap")) {
                config_map(object, &mut reading.system);
            }
        }
    }
    for &(file, document) in documents {
        let is_slo = slo::is_specification(document);
        let result = match is_slo {
            true => slo::read(document, parsed, &mut reading.system),
            false => groups(document.key("groups"), &mut reading.system),
        };
        if result.is_err() {
            document.omit("it has an error");
        }
        reading.check(file, result);
        let kind = document.key("kind").peek().unwrap_or(if is_slo { "Sloth" } else { "rules" });
        let name = document.at("metadata.name").peek().or(document.key("service").peek()).unwrap_or_default();
        reading.system.ledger.audit(kind, name, document);
    }
}

/// Whether the scenario can refer to `file` by path: it must contain only valid rules, and be neither piped in nor
/// rendered.
fn can_be_referred_to(file: &File, documents: &[Node], reading: &Reading<'_>) -> bool {
    let has_rules = |node: &Node| !node.key("groups").is_null() || node.key("kind").peek() == Some("PrometheusRule");
    !documents.is_empty()
        && documents.iter().all(has_rules)
        && file.name != "-"
        && reading.files.read(&file.name).is_ok_and(|text| text == file.text)
        && Rules::parse(&file.text, Settings::default()).is_ok()
}

/// Reads the `groups` of a rule file or a PrometheusRule.
pub(crate) fn groups(groups: &Node, system: &mut System) -> Result<(), ParseError> {
    describe(groups, system)?;
    groups.accept();
    if !groups.is_null() && !system.rule_files.iter().any(|file| file == groups.location.file()) {
        let mut text = "{\"groups\": ".to_owned();
        let mut line = groups.line();
        write_json(groups, &mut line, &mut text);
        embed(&(text + "}"), groups, Some(groups.line()), system);
    }
    Ok(())
}

fn config_map(object: &Node, system: &mut System) {
    for (_, value) in object.key("data").entries().unwrap_or_default() {
        if let Some(text) = value.peek().filter(|text| text.contains("expr") && rules::are_in(text)) {
            value.accept();
            embed(text, value, Some(value.line() + 1), system);
        }
    }
}

/// Copies the rules in `text`, which come from `node`, into the scenario. `first_line` is the line of the source file
/// at which `text` starts, or `None` if `text` was generated.
fn embed(text: &str, node: &Node, first_line: Option<u64>, system: &mut System) {
    match Rules::parse(text, Settings::default()) {
        Ok(_) => system.embedded_rules.push(EmbeddedRules { text: rules::extract(text), origin: node.place() }),
        Err(problems) => {
            node.omit("Prometheus would reject these rules");
            for Problem { line, message } in problems.iter().take(PROBLEMS_MAX) {
                let line = first_line.map_or(node.line(), |first| first + line.saturating_sub(1) as u64);
                system.note(
                    "",
                    format!("the rules in {} are not evaluated: line {line}: {message}", node.location.file()),
                );
            }
        }
    }
}

/// Appends `node` to `text` as JSON, keeping each entry on its original line number. `line` tracks the current output
/// line.
fn write_json(node: &Node, line: &mut u64, text: &mut String) {
    let mut entries = |brackets: [char; 2], entries: &mut dyn Iterator<Item = (Option<&String>, &Node)>| {
        text.push(brackets[0]);
        for (key, value) in entries {
            text.extend((*line..value.line()).map(|_| "\n "));
            *line = value.line().max(*line);
            text.extend(key.map(|key| quoted(key) + ": "));
            write_json(value, line, text);
            text.push(',');
        }
        text.push(brackets[1]);
    };
    match &node.value {
        Value::List(items) => entries(['[', ']'], &mut items.iter().map(|item| (None, item))),
        Value::Map(map) => entries(['{', '}'], &mut map.iter().map(|(key, value)| (Some(key), value))),
        Value::Plain(value) => text.push_str(&quoted(value)),
        Value::Null => text.push_str("null"),
    }
}

/// `value` as a JSON string.
fn quoted(value: &str) -> String {
    let mut text = "\"".to_owned();
    for character in value.chars() {
        // Writing to a String cannot fail.
        let _ = match character {
            '"' | '\\' => write!(text, "\\{character}"),
            control if control.is_control() => write!(text, "\\u{:04x}", u32::from(control)),
            other => write!(text, "{other}"),
        };
    }
    text + "\""
}

/// Records the rule groups in the imported `system`, with the metrics and functions that each rule uses.
fn describe(groups: &Node, system: &mut System) -> Result<(), ParseError> {
    let time = |node: &Node| node.read("a duration, such as 5m", seconds);
    for group in groups.items()? {
        let mut rules = Vec::new();
        for rule in group.key("rules").items()? {
            let query = Query::parse(rule.key("expr").text().unwrap_or_default()).ok();
            let text = |path| rule.at(path).text().map(str::to_owned);
            rules.push(Rule {
                alert: text("alert"),
                record: text("record"),
                for_seconds: time(rule.key("for"))?.unwrap_or(0.0),
                severity: text("labels.severity"),
                metrics: sorted(query.iter().flat_map(Query::metrics)),
                functions: sorted(query.iter().flat_map(Query::functions)),
            });
        }
        let interval_seconds = time(group.key("interval"))?;
        system.groups.push(RuleGroup { name: group.key("name").text_or(""), interval_seconds, rules });
    }
    Ok(())
}

fn sorted<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names.collect::<std::collections::BTreeSet<_>>().into_iter().map(str::to_owned).collect()
}
