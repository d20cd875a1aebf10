//! Extracts the routing from an Alertmanager file, so that a copy contains no credentials.
//!
//! The copy is built only from the fields that gameday parses. Removing a list of known secret fields instead would
//! miss the secrets of new integrations.

use serde_json::Value;

use super::config::File;
use crate::rules::Problem;

/// Returns a file that gives the same [`Config`](super::Config) as `text`, without comments and unread fields.
///
/// # Errors
///
/// If `text` cannot be parsed as an Alertmanager configuration.
pub fn extract(text: &str) -> Result<String, Problem> {
    let mut file = serde_json::to_value(File::parse(text)?).expect("all map keys are strings");
    remove_empty_fields(&mut file);
    // Write the configuration as JSON, which is also valid YAML.
    Ok(format!("# Only the routing is stored. Credentials, addresses and templates are left out.\n{file:#}\n"))
}

/// Removes the value that a type error quotes. A wrongly indented `slack_api_url` would otherwise reach the CI log.
pub(super) fn without_value(problem: Problem) -> Problem {
    match problem.message.strip_prefix("invalid type: ").and_then(|rest| rest.rsplit_once(", expected ")) {
        Some((_, expected)) => Problem { message: format!("invalid type, expected {expected}"), ..problem },
        None => problem,
    }
}

fn remove_empty_fields(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_empty_fields),
        Value::Object(fields) => {
            fields.retain(|key, field| match field {
                Value::Null => false,
                // Keep an empty `group_by`: it overrides the parent route's grouping, whereas a missing `group_by`
                // inherits it.
                Value::Array(items) => !items.is_empty() || key == "group_by",
                Value::Object(entries) => !entries.is_empty(),
                _ => true,
            });
            fields.values_mut().for_each(remove_empty_fields);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::extract;
    use crate::alertmanager::Config;

    const EVERY_FIELD: &str = r#"---
global: { resolve_timeout: 7m, slack_api_url: "https://hooks.example.com/SECRET", smtp_auth_password: {{ SECRET }} }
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
    fn the_error_for_a_misplaced_credential_gives_its_line_but_not_its_value() {
        for misplaced in ["slack_api_url: SECRET", "email_configs: [SECRET]", "api_key: 'SECRET, expected SECRET'"] {
            let text = format!("route: {{ receiver: a }}\nreceivers:\n- name: a\n  {misplaced}\n");
            let error = text.parse::<Config>().unwrap_err();
            assert!(error.line == 4 && !error.message.contains("SECRET"), "{error}");
        }
    }

    #[test]
    fn extracted_config_has_the_same_routing_and_no_credentials() {
        let copy = extract(EVERY_FIELD).unwrap();
        assert!(!copy.contains("SECRET"), "{copy}");
        let [original, copied] = [EVERY_FIELD, &copy].map(|text| format!("{:?}", text.parse::<Config>().unwrap()));
        assert_eq!(copied, original);
        assert_eq!(extract(&copy).unwrap(), copy);
    }
}
