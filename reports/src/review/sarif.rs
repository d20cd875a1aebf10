//! Writes the findings of a report as SARIF 2.1.0, which code scanning tools show beside the lines.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Detail, Entry, Report};

impl Report {
    /// The report as a SARIF log.
    #[doc(hidden)]
    pub fn sarif(&self) -> String {
        let mut results = Vec::new();
        let mut notifications = Vec::new();
        for (section, level) in self.sections.iter().filter_map(|section| Some((section, section.level?))) {
            for entry in &section.entries {
                match &entry.identity {
                    Some((rule, id)) => results.push(result(entry, (rule, id), level)),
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

fn result(entry: &Entry, (rule, id): (&str, &str), level: &str) -> Value {
    let location = |(file, line): &(String, Option<u64>)| json!({ "physicalLocation": { "artifactLocation": { "uri": uri(file) }, "region": { "startLine": line.unwrap_or(1) } } });
    json!({
        "ruleId": rule,
        "level": level,
        "message": { "text": message(entry) },
        "locations": Vec::from_iter(entry.location.iter().map(location)),
        "partialFingerprints": { "gameday/v1": id },
    })
}

fn uri(file: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let path: String = file.trim_end_matches(" (rendered)").trim_start_matches("./").bytes().map(encode).collect();
    if path.starts_with('/') { format!("file://{path}") } else { path }
}
