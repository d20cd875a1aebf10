//! Compares the Alertmanager model with recordings of Alertmanager: routing, and the contents and times of
//! notifications.

use std::collections::BTreeSet;

use monitoring::alertmanager::{Alert, Alertmanager, Config, Labels, Notification, Silence};
use monitoring::rules::Problem;
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::{Plain, parameters, parameters_except, read};
use crate::nginx_and_haproxy_balancing::each;

/// The allowed difference from a recorded time, in seconds.
const TOLERANCE: f64 = 0.01;
/// The start time of each scenario. It is not zero, because some alerts started earlier.
const START: Time = Time::from_nanos(86_400_000_000_000);

pub(crate) fn alertmanager(file: &str) -> Vec<Case> {
    let name = |Plain { id, .. }: &Plain| id.clone();
    each(file, name, |Plain { kind, input, expected, .. }| match kind.as_str() {
        "alertmanager.route" => route(input, expected),
        // Ignore `emptyGroupsDroppedAt`. It describes Alertmanager 0.28, which drops empty groups periodically, whereas
        // the model and the expected values follow version 0.34.
        "alertmanager.notify" => notify(&parameters_except(input, &["emptyGroupsDroppedAt"])?, expected),
        _ => Err(format!("nothing of Alertmanager's: {kind:?}")),
    })
}

fn route(input: &Value, expected: &Value) -> Result<(), String> {
    let mut receivers = BTreeSet::new();
    collect_receivers(&input["route"], &mut receivers);
    let receivers: Vec<Value> = receivers.into_iter().map(|name| json!({ "name": name })).collect();
    let config = config(&json!({ "route": input["route"], "receivers": receivers }))?;
    let labels: Labels = parameters(&input["labels"])?;
    crate::json_cases::expect(expected, "receivers", config.receivers_of(&labels))
}

/// Parses a configuration given as JSON, which is valid YAML.
fn config(file: &Value) -> Result<Config, String> {
    file.to_string().parse().map_err(|problem: Problem| problem.to_string())
}

fn collect_receivers<'a>(route: &'a Value, into: &mut BTreeSet<&'a str>) {
    into.extend(route["receiver"].as_str());
    route["routes"].as_array().into_iter().flatten().for_each(|child| collect_receivers(child, into));
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Scenario {
    group_wait: f64,
    group_interval: f64,
    repeat_interval: f64,
    group_by: Vec<String>,
    send_resolved: bool,
    resolve_timeout: f64,
    inhibit: Option<Inhibit>,
    until: f64,
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Inhibit {
    source: Labels,
    target: Labels,
    equal: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    at: f64,
    #[serde(flatten)]
    what: What,
}

#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "camelCase", rename_all_fields = "camelCase")]
enum What {
    Fire { alert: Labels, started_before: Option<f64>, ends_after: Option<Value> },
    Resolve { alert: Labels },
    Silence { matchers: Labels, r#for: f64 },
}

#[derive(Debug, Deserialize)]
struct Expected {
    at: f64,
    firing: BTreeSet<Labels>,
    resolved: BTreeSet<Labels>,
}

fn notify(scenario: &Scenario, expected: &Value) -> Result<(), String> {
    let expected = expected.get("notificationsVersion034").unwrap_or(&expected["notifications"]);
    let expected: Vec<Expected> = read(expected)?;
    let mut alertmanager = Alertmanager::new(scenario.config()?);
    let mut sent = Vec::new();
    let time = |seconds: f64| START + SimDuration::from_secs_f64(seconds);
    for Event { at, what } in &scenario.events {
        let now = time(*at);
        sent.extend(alertmanager.advance(now));
        match what {
            What::Fire { alert, started_before, ends_after } => {
                let ends_at = match ends_after {
                    None => Some(now + SimDuration::from_secs(3600)),
                    Some(after) => after.as_f64().map(|after| now + SimDuration::from_secs_f64(after)),
                };
                let age = SimDuration::from_secs_f64(started_before.unwrap_or(0.0));
                let starts_at = Time::ZERO + (now.since(Time::ZERO) - age);
                alertmanager.post(now, Alert { labels: alert.clone(), starts_at, ends_at });
            }
            What::Resolve { alert } => {
                alertmanager.post(now, Alert { labels: alert.clone(), starts_at: now, ends_at: Some(now) });
            }
            What::Silence { matchers, r#for } => {
                let ends_at = now + SimDuration::from_secs_f64(*r#for);
                alertmanager.silence(Silence {
                    matchers: exactly(matchers).join(",").parse()?,
                    starts_at: now,
                    ends_at,
                });
            }
        }
    }
    sent.extend(alertmanager.advance(time(scenario.until)));
    same(&sent, &expected)
}

impl Scenario {
    fn config(&self) -> Result<Config, String> {
        let duration = |seconds: f64| format!("{}ms", (seconds * 1000.0).round());
        let inhibit_rules = self.inhibit.iter().map(|Inhibit { source, target, equal }| {
            json!({ "source_matchers": exactly(source), "target_matchers": exactly(target), "equal": equal })
        });
        config(&json!({
            "global": { "resolve_timeout": duration(self.resolve_timeout) },
            "route": {
                "receiver": "hook",
                "group_by": self.group_by,
                "group_wait": duration(self.group_wait),
                "group_interval": duration(self.group_interval),
                "repeat_interval": duration(self.repeat_interval),
            },
            "inhibit_rules": inhibit_rules.collect::<Vec<_>>(),
            "receivers": [{
                "name": "hook",
                "webhook_configs": [{ "url": "http://localhost", "send_resolved": self.send_resolved }],
            }],
        }))
    }
}

/// Equality matchers for these labels.
fn exactly(labels: &Labels) -> Vec<String> {
    labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect()
}

/// Checks that the same notifications were sent at the same times. Simultaneous ones may be in any order.
fn same(sent: &[Notification], expected: &[Expected]) -> Result<(), String> {
    let mut open: Vec<&Expected> = expected.iter().collect();
    for Notification { at, firing, resolved, .. } in sent {
        let fits = |expected: &&Expected| {
            (expected.at - at.since(START).as_secs_f64()).abs() <= TOLERANCE
                && expected.firing.iter().eq(firing)
                && expected.resolved.iter().eq(resolved)
        };
        let place = open.iter().position(fits);
        open.remove(place.ok_or_else(|| format!("{at}: unexpected notification {firing:?}, resolved {resolved:?}"))?);
    }
    open.first().map_or(Ok(()), |missing| Err(format!("missing: {missing:?}")))
}
