//! Writes the findings of a report as SARIF 2.1.0, which code scanning tools show beside the lines.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Detail, Entry, Report};

/// Gives the path from the repository's root and the line at which a result is shown. It gets the result's id, and the
/// file and line of its entry if that has them.
type Locate<'a> = dyn Fn(&str, Option<(&str, Option<u64>)>) -> (String, Option<u64>) + 'a;

impl Report {
    /// The report as a SARIF log, in which each result has the location that `locate` gives.
    pub fn sarif(&self, locate: &Locate<'_>) -> String {
        let mut results = Vec::new();
        let mut notifications = Vec::new();
        for (section, level) in self.sections.iter().filter_map(|section| Some((section, section.level?))) {
            for entry in &section.entries {
                match &entry.identity {
                    Some((rule, id)) => results.push(result(entry, (rule, id), level, locate)),
                    None => notifications.push(json!({ "level": level, "message": { "text": message(entry) } })),
                }
            }
        }
        let rules = BTreeSet::from_iter(results.iter().filter_map(|own| own["ruleId"].as_str()));
        let rule = |id: &str| json!({ "id": id, "shortDescription": { "text": id.replace('-', " ") } });
        let driver = json!({
            "name": format!("gameday {}", self.command),
            "version": env!("CARGO_PKG_VERSION"),
            "rules": Vec::from_iter(rules.into_iter().map(rule)),
        });
        let invocation = json!({ "executionSuccessful": true, "toolExecutionNotifications": notifications });
        let log = json!({
            "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
            "version": "2.1.0",
            "runs": [{ "tool": { "driver": driver }, "invocations": [invocation], "results": results }],
        });
        format!("{log:#}\n")
    }
}

fn message(entry: &Entry) -> String {
    let details = entry.details.iter().map(Detail::sentence);
    Vec::from_iter([entry.text.clone()].into_iter().chain(details)).join("\n")
}

fn result(entry: &Entry, (rule, id): (&str, &str), level: &str, locate: &Locate<'_>) -> Value {
    let (file, line) = locate(id, entry.location.as_ref().map(|(file, line)| (file.as_str(), *line)));
    let location = json!({ "artifactLocation": { "uri": uri(&file) }, "region": { "startLine": line.unwrap_or(1) } });
    json!({
        "ruleId": rule,
        "level": level,
        "message": { "text": message(entry) },
        "locations": [{ "physicalLocation": location }],
        "partialFingerprints": { "gameday/v1": id },
    })
}

fn uri(file: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    file.bytes().map(encode).collect()
}
