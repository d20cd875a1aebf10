//! Checks when the generated burn-rate rules fire during synthetic outages, for each policy in the case file.

use std::collections::BTreeMap;

use monitoring::promql::{Settings, Windows};
use monitoring::rules::Rules;
use monitoring::series::Store;
use monitoring::slo::{Burn, BurnAlert, Indicator, Objective};
use serde::Deserialize;
use sim_core::{Ratio, SimDuration, Time};

use crate::case_result::Case;

#[derive(Deserialize)]
struct File {
    policies: BTreeMap<String, Policy>,
    cases: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Policy {
    r#for: f64,
    any_of: Vec<Pair>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Pair {
    short_window: Option<f64>,
    long_window: f64,
    factor: f64,
}

#[derive(Deserialize)]
struct Entry {
    id: String,
    topic: String,
    input: Input,
    expected: Expected,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Input {
    objective_percent: f64,
    sample_interval: f64,
    evaluation_interval: f64,
    requests_per_second: Vec<(f64, f64)>,
    error_ratio: Vec<(f64, f64)>,
    until: f64,
    outage: Option<Outage>,
}

#[derive(Deserialize)]
struct Outage {
    from: f64,
    to: f64,
    ratio: f64,
}

/// For each alerting policy, the periods in which it fired, as the times of their first and last evaluations.
type Firing = BTreeMap<String, Vec<(f64, f64)>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Expected {
    firing: Firing,
    firing_prometheus2: Option<Firing>,
    budget_of30_days_spent_percent: Option<f64>,
}

pub(crate) fn slo_burn(file: &str) -> Vec<Case> {
    let File { policies, cases } = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let run = |Entry { input, expected, .. }: &Entry| {
        let closed = expected.firing_prometheus2.as_ref().unwrap_or(&expected.firing);
        for (windows, expected) in [(Windows::LeftOpen, &expected.firing), (Windows::Closed, closed)] {
            let found = firing(input, &policies, expected, windows)?;
            if found != *expected {
                return Err(format!("{windows:?}: {found:?} instead of {expected:?}"));
            }
        }
        if let Some((outage, expected)) = input.outage.as_ref().zip(expected.budget_of30_days_spent_percent) {
            let lasting = SimDuration::from_secs_f64(outage.to - outage.from);
            let spent = 100.0 * objective(input).spent(Ratio::new(outage.ratio), lasting);
            if (spent - expected).abs() > 5.1e-5 {
                return Err(format!("{spent} % of the budget are spent instead of {expected} %"));
            }
        }
        Ok(())
    };
    cases.iter().map(|entry| Case::new(format!("{} {}", entry.id, entry.topic), || run(entry))).collect()
}

fn objective(input: &Input) -> Objective {
    Objective {
        name: "case".to_owned(),
        ratio: format!("{}%", input.objective_percent).parse().expect("it is a percentage"),
        period: SimDuration::from_secs(30 * 86_400),
        indicator: Indicator::Bad("errors_total".to_owned()),
        total: "requests_total".to_owned(),
    }
}

/// Returns the periods in which each policy fires. Each policy becomes an alert with the policy's name as its severity
/// label.
fn firing(
    input: &Input,
    policies: &BTreeMap<String, Policy>,
    wanted: &Firing,
    windows: Windows,
) -> Result<Firing, String> {
    let span = SimDuration::from_secs_f64;
    let burn =
        |pair: &Pair| Burn { short: pair.short_window.map(span), long: span(pair.long_window), factor: pair.factor };
    let alert = |name: &String| {
        let policy = policies.get(name).ok_or_else(|| format!("no policy {name}"))?;
        let any_of = policy.any_of.iter().map(burn).collect();
        Ok(BurnAlert { severity: name.clone(), any_of, hold: span(policy.r#for) })
    };
    let alerts = wanted.keys().map(alert).collect::<Result<Vec<_>, String>>()?;
    let settings = Settings { evaluation_interval: span(input.evaluation_interval), windows };
    let mut rules =
        Rules::parse(&objective(input).rules(&alerts), settings).map_err(|problems| format!("{problems:?}"))?;
    let mut store = Store::default();
    let counters = ["requests_total", "errors_total"].map(|name| store.series(name, &[]));
    let mut scrapes = 0.0;
    let mut requests = 0.0;
    let mut errors = 0.0;
    while rules.next() <= Time::ZERO + span(input.until) {
        let now = rules.next();
        while Time::ZERO + span(scrapes * input.sample_interval) <= now {
            let at = scrapes * input.sample_interval;
            if at > 0.0 {
                let since = at - input.sample_interval;
                let more = value(&input.requests_per_second, since) * input.sample_interval;
                requests += more;
                errors += more * value(&input.error_ratio, since);
            }
            for (counter, value) in counters.into_iter().zip([requests, errors]) {
                store.append(counter, Time::ZERO + span(at), value);
            }
            scrapes += 1.0;
        }
        rules.tick(now, &mut store);
    }
    let mut found: Firing = wanted.keys().map(|name| (name.clone(), Vec::new())).collect();
    let last = (input.until / input.evaluation_interval).floor() * input.evaluation_interval;
    for alert in rules.alerts() {
        let Some(from) = alert.firing_since else { continue };
        let to = alert.ended.map_or(last, |ended| ended.as_secs_f64() - input.evaluation_interval);
        found.entry(alert.labels["severity"].clone()).or_default().push((from.as_secs_f64(), to));
    }
    Ok(found)
}

/// The value of a step function at time `at`.
fn value(steps: &[(f64, f64)], at: f64) -> f64 {
    steps.iter().take_while(|(from, _)| *from <= at).last().map_or(0.0, |(_, value)| *value)
}
