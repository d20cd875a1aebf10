//! Extracts the routing from an Alertmanager file, so that a copy contains no credentials.
//!
//! An allowlist keeps only the fields that the simulation reads. A denylist of secret fields would miss those of new
//! integrations.

use crate::rules::Problem;
use crate::rules::yaml::{self, Node, Value};

const ROUTE_FIELDS: &[&str] = &[
    "receiver",
    "group_by",
    "match",
    "match_re",
    "matchers",
    "continue",
    "group_wait",
    "group_interval",
    "repeat_interval",
    "mute_time_intervals",
    "active_time_intervals",
];

const INHIBITION_FIELDS: &[&str] = &[
    "source_match",
    "source_match_re",
    "source_matchers",
    "target_match",
    "target_match_re",
    "target_matchers",
    "equal",
];

/// A part of the file that can contain fields to remove.
#[derive(Clone, Copy)]
enum Section {
    File,
    Global,
    Route,
    Inhibition,
    Receiver,
    Integration,
}

/// Returns a copy of the Alertmanager file `text` without comments or the fields that the simulation ignores. It parses
/// to the same [`Config`](super::Config).
///
/// # Errors
///
/// If `text` is not valid YAML.
pub fn extract(text: &str) -> Result<String, Problem> {
    let mut file = yaml::parse(text, 0)?;
    remove_unread(&mut file, Section::File);
    let mut copy = "# Only the routing is stored. Credentials, addresses and templates are left out.\n".to_owned();
    for (key, value) in file.entries()? {
        copy += &format!("{key}:");
        value.write(&mut copy, 0);
    }
    Ok(copy)
}

fn remove_unread(node: &mut Node, section: Section) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| remove_unread(item, section)),
        Value::Map(entries) => entries.retain_mut(|(key, value)| match section.subsection(key) {
            Some(subsection) => {
                remove_unread(value, subsection);
                true
            }
            None => section.fields().contains(&key.as_str()),
        }),
        scalar => *scalar = Value::Null,
    }
}

impl Section {
    /// The fields of this section that are copied unchanged, with everything nested in them.
    fn fields(self) -> &'static [&'static str] {
        match self {
            Section::File => &[],
            Section::Global => &["resolve_timeout"],
            Section::Route => ROUTE_FIELDS,
            Section::Inhibition => INHIBITION_FIELDS,
            Section::Receiver => &["name"],
            Section::Integration => &["send_resolved"],
        }
    }

    fn subsection(self, key: &str) -> Option<Section> {
        match (self, key) {
            (Section::File, "global") => Some(Section::Global),
            (Section::File, "route") | (Section::Route, "routes") => Some(Section::Route),
            (Section::File, "inhibit_rules") => Some(Section::Inhibition),
            (Section::File, "receivers") => Some(Section::Receiver),
            (Section::Receiver, "name" | "labels") => None,
            (Section::Receiver, _) => Some(Section::Integration),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::extract;
    use crate::alertmanager::Config;

    const EVERY_FIELD: &str = r#"---
global: { resolve_timeout: 7m, slack_api_url: "https://hooks.example.com/SECRET", smtp_auth_password: SECRET }
templates: [/etc/SECRET.tmpl]
tracing: { headers: { Authorization: SECRET } }
route:
  receiver: "null" # SECRET
  group_by: ['...']
  labels: { token: SECRET }
  routes:
  - receiver: pager
    match: { code: 500, paging: yes, version: 1.10 }
    match_re: { team: 'db|it''s' }
    matchers: ['severity=~"page|critical"']
    continue: true
    group_by: []
    group_wait: 0
    group_interval: 1m
    repeat_interval: 2h
    routes: [{ mute_time_intervals: [nights] }, { active_time_intervals: [nights] }]
inhibit_rules:
- name: SECRET
  source_match: { a: b }
  source_match_re: { c: d }
  source_matchers: [e=f]
  target_match: { g: h }
  target_match_re: { i: j }
  target_matchers: [k=l]
  equal: [service]
receivers:
- name: "null"
  email_configs:
- name: pager
  labels: { token: SECRET }
  pagerduty_configs: [{ routing_key: SECRET, details: { name: SECRET, send_resolved: SECRET } }]
  slack_configs:
  - &slack { api_url: SECRET, send_resolved: true }
  - { <<: *slack, channel: SECRET }
  future_configs: [{ http_config: { basic_auth: { password: SECRET } } }]
time_intervals: [{ name: nights, time_intervals: [{ location: SECRET }] }]
"#;

    #[test]
    fn extracted_config_has_the_same_routing_and_no_credentials() {
        let copy = extract(EVERY_FIELD).unwrap();
        assert!(!copy.contains("SECRET"), "{copy}");
        let [original, copied] = [EVERY_FIELD, &copy].map(|text| format!("{:?}", text.parse::<Config>().unwrap()));
        assert_eq!(copied, original);
        assert_eq!(extract(&copy).unwrap(), copy);
    }
}
