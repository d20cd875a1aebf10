//! Compares PromQL results and alert state transitions with those of Prometheus on the same series.
//!
//! Where both results are recorded, a case runs twice: with the range windows of version 3, and with those of version
//! 2.

use std::collections::BTreeMap;

use monitoring::promql::{Query, Settings, Windows};
use monitoring::rules::{Alert, Rules};
use monitoring::series::Store;
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

use crate::case_result::Case;

type Labels = BTreeMap<String, String>;

#[derive(Deserialize)]
struct File {
    cases: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    id: String,
    topic: String,
    #[serde(flatten)]
    question: Question,
}

#[derive(Deserialize)]
#[serde(tag = "kind")]
enum Question {
    #[serde(rename = "prom.query")]
    Query { input: Asked, expected: Samples },
    #[serde(rename = "prom.alerts")]
    Alerts { input: Ruled, expected: Alerts },
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Series {
    metric: String,
    labels: Labels,
    values: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Asked {
    sample_interval: f64,
    series: Vec<Series>,
    expr: String,
    at: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Samples {
    samples: Vec<Sample>,
    samples_prometheus2: Option<Vec<Sample>>,
}

#[derive(Clone, Deserialize)]
struct Sample {
    labels: Labels,
    value: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Ruled {
    sample_interval: f64,
    evaluation_interval: f64,
    until: f64,
    series: Vec<Series>,
    rules: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Alerts {
    alerts: Vec<Timeline>,
    alerts_prometheus2: Option<Vec<Timeline>>,
}

#[derive(Clone, Debug, Deserialize, PartialEq)]
struct Timeline {
    labels: Labels,
    timeline: Vec<Segment>,
}

/// A period in which an alert stayed in one state, given by the times of its first and last rule evaluations.
#[derive(Clone, Debug, Deserialize, PartialEq)]
struct Segment {
    state: String,
    from: f64,
    to: f64,
}

pub(crate) fn prom_rules(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let run = |question: &Question| match question {
        Question::Query { input, expected } => {
            query(input, &expected.samples, Windows::LeftOpen)?;
            let closed = expected.samples_prometheus2.as_ref().unwrap_or(&expected.samples);
            query(input, closed, Windows::Closed).map_err(|error| format!("as version 2: {error}"))
        }
        Question::Alerts { input, expected } => {
            alerts(input, &expected.alerts, Windows::LeftOpen)?;
            let closed = expected.alerts_prometheus2.as_ref().unwrap_or(&expected.alerts);
            alerts(input, closed, Windows::Closed).map_err(|error| format!("as version 2: {error}"))
        }
    };
    file.cases.iter().map(|entry| Case::new(format!("{} {}", entry.id, entry.topic), || run(&entry.question))).collect()
}

fn time(seconds: f64) -> Time {
    Time::ZERO + SimDuration::from_secs_f64(seconds)
}

/// Parses a JSON number, or a string such as "NaN" for a value that JSON cannot represent.
fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

/// Feeds the samples of the series into a store, in time order.
struct Scraper<'a> {
    series: &'a [Series],
    interval: f64,
    next: usize,
}

impl Scraper<'_> {
    fn scrape(&mut self, store: &mut Store, until: Time) -> Result<(), String> {
        while time(self.next as f64 * self.interval) <= until
            && self.series.iter().any(|series| self.next < series.values.len())
        {
            let now = time(self.next as f64 * self.interval);
            for Series { metric, labels, values } in self.series {
                let labels: Vec<_> = labels.iter().map(|(label, value)| (label.as_str(), value.as_str())).collect();
                match values.get(self.next) {
                    None | Some(Value::Null) => {}
                    Some(value) => {
                        let series = store.series(metric, &labels);
                        if value == "stale" {
                            store.end(series, now);
                        } else {
                            store.append(series, now, number(value).ok_or_else(|| format!("no value: {value}"))?);
                        }
                    }
                }
            }
            self.next += 1;
        }
        Ok(())
    }
}

fn query(input: &Asked, expected: &[Sample], windows: Windows) -> Result<(), String> {
    let mut store = Store::default();
    let settings = Settings { windows, ..Settings::default() };
    Scraper { series: &input.series, interval: input.sample_interval, next: 0 }.scrape(&mut store, Time::MAX)?;
    let query = Query::parse(&input.expr).map_err(|error| error.to_string())?;
    let found = query.evaluate(&mut store, &settings, time(input.at))?;
    let found: BTreeMap<Labels, f64> =
        found.iter().map(|sample| (store.label_strings(&sample.labels), sample.value)).collect();
    let is_near = |found: f64, wanted: f64| {
        found == wanted || (found.is_nan() && wanted.is_nan()) || (found - wanted).abs() <= 1e-9 * wanted.abs()
    };
    let agrees = |sample: &Sample| {
        let wanted = number(&sample.value);
        found.get(&sample.labels).zip(wanted).is_some_and(|(found, wanted)| is_near(*found, wanted))
    };
    if found.len() == expected.len() && expected.iter().all(agrees) {
        return Ok(());
    }
    let expected: Vec<_> = expected.iter().map(|sample| (&sample.labels, &sample.value)).collect();
    Err(format!("{found:?} instead of {expected:?}"))
}

fn alerts(input: &Ruled, expected: &[Timeline], windows: Windows) -> Result<(), String> {
    let interval = SimDuration::from_secs_f64(input.evaluation_interval);
    // Write the rule file as JSON, which is valid YAML.
    let file = json!({ "groups": [{ "name": "case", "rules": input.rules }] }).to_string();
    let settings = Settings { evaluation_interval: interval, windows };
    let mut rules = Rules::parse(&file, settings).map_err(|problems| format!("{problems:?}"))?;
    let mut store = Store::default();
    let mut scraper = Scraper { series: &input.series, interval: input.sample_interval, next: 0 };
    while rules.next() <= time(input.until) {
        let now = rules.next();
        scraper.scrape(&mut store, now)?;
        rules.tick(now, &mut store);
    }
    if let Some((name, error)) = rules.errors().next() {
        return Err(format!("{name}: {error}"));
    }
    let found = timelines(rules.alerts(), input.evaluation_interval, input.until);
    let agrees = found.len() == expected.len() && expected.iter().all(|wanted| found.contains(wanted));
    if agrees { Ok(()) } else { Err(format!("{found:?} instead of {expected:?}")) }
}

/// Merges the alerts of each label set into one timeline.
fn timelines(alerts: &[Alert], interval: f64, until: f64) -> Vec<Timeline> {
    let mut timelines: BTreeMap<&Labels, Vec<Segment>> = BTreeMap::new();
    let last = (until / interval).floor() * interval;
    for alert in alerts {
        let before = |time: Option<Time>| time.map_or(last, |time| time.as_secs_f64() - interval);
        let ends = [
            ("pending", Some(alert.pending_since), alert.firing_since.or(alert.ended)),
            ("firing", alert.firing_since, alert.ended),
        ];
        for (state, from, end) in ends {
            let Some(from) = from.map(|from| from.as_secs_f64()).filter(|from| *from <= before(end)) else { continue };
            timelines.entry(&alert.labels).or_default().push(Segment {
                state: state.to_owned(),
                from,
                to: before(end),
            });
        }
    }
    timelines.into_iter().map(|(labels, timeline)| Timeline { labels: labels.clone(), timeline }).collect()
}
