//! Tests of the metrics importer. Unless a test says otherwise, the service `shop` has 100 req/s for two minutes, with
//! a mean latency of 20 ms.

mod counters;
mod cpu;
mod families;
mod formats;
mod latency;

use serde_json::{Value, json};

use super::{Metrics, exposition};
use crate::{RequestStats, ServiceName};

const START: f64 = 1_750_000_000.0;

fn resolve(name: &str) -> Option<String> {
    let host = name.split(['.', ':']).next()?;
    ["shop", "cart", "nginx"].contains(&host).then(|| host.to_owned())
}

fn known(name: &str) -> ServiceName {
    ServiceName::Known(name.to_owned())
}

/// A series with `(seconds after START, value)`. Single quotes in the selector stand for double quotes.
fn points(selector: &str, points: impl IntoIterator<Item = (u32, f64)>) -> Value {
    let selector = selector.replace('\'', "\"");
    let (name, labels) = selector.trim_end_matches('}').split_once('{').unwrap_or((&selector, ""));
    let parsed = exposition::selector(&selector).expect("a selector").1;
    let mut metric = json!({ "__name__": name });
    for label in labels.split(',').filter_map(|pair| Some(pair.split_once('=')?.0)) {
        metric[label] = json!(parsed.raw(label).unwrap_or_default());
    }
    let values = points.into_iter().map(|(time, value)| json!([START + f64::from(time), value.to_string()]));
    json!({ "metric": metric, "values": values.collect::<Vec<_>>() })
}

fn counter_in(selector: &str, rate: f64, from: u32, to: u32) -> Value {
    points(selector, (from..=to).step_by(15).map(|time| (time, rate * f64::from(600 + time))))
}

fn counter(selector: &str, rate: f64) -> Value {
    counter_in(selector, rate, 0, 120)
}

fn level(selector: &str, value: f64) -> Value {
    points(selector, (0..=120).step_by(15).map(|time| (time, value)))
}

/// The histogram of an exponential distribution.
fn histogram(name: &str, labels: &str, rate: f64, mean: f64) -> Vec<Value> {
    let bucket = |factor: f64| {
        counter(&format!("{name}_bucket{{{labels},le='{}'}}", factor * mean), rate * (1.0 - libm::exp(-factor)))
    };
    let mut all = [0.25, 0.5, 1.0, 2.5, 5.0, 12.5, f64::INFINITY].map(bucket).to_vec();
    all.push(counter(&format!("{name}_sum{{{labels}}}"), rate * mean));
    all.push(counter(&format!("{name}_count{{{labels}}}"), rate));
    all
}

fn plain() -> Vec<Value> {
    let mut all = histogram("http_request_duration_seconds", "job='shop'", 100.0, 0.02);
    all.push(counter("http_requests_total{job='shop',code='200'}", 100.0));
    all
}

fn files(files: &[(&str, &[Value])]) -> Metrics {
    let mut metrics = Metrics::default();
    for (name, result) in files {
        metrics.start_file(name);
        result.iter().for_each(|series| assert!(metrics.series(series), "{series}"));
        metrics.reply(&json!({ "status": "success", "data": { "resultType": "matrix" } })).expect("a valid reply");
        assert_eq!(metrics.finish_file(), "Prometheus JSON");
    }
    metrics
}

fn read(result: &[Value]) -> Metrics {
    files(&[("all.json", result)])
}

fn text(files: &[(&str, &str)]) -> Metrics {
    let mut metrics = Metrics::default();
    for (name, text) in files {
        metrics.start_file(name);
        let text = gameday_files::text::decode(text.as_bytes().to_vec()).expect("the test has text");
        match super::export_header(&text) {
            Some(header) => metrics.export(&text, &header, &mut |_, _| {}),
            None => text.lines().for_each(|line| _ = metrics.line(line)),
        }
        metrics.finish_file();
    }
    metrics
}

#[track_caller]
fn only(metrics: &Metrics) -> RequestStats {
    let mut rows = metrics.requests(None, &resolve);
    assert_eq!(rows.len(), 1, "{:?}", rows.iter().map(|row| (&row.service, &row.route)).collect::<Vec<_>>());
    rows.remove(0)
}

fn rate(row: &RequestStats) -> f64 {
    row.arrivals.iter().map(|it| it.count).sum::<f64>() / row.arrivals.iter().map(|it| it.length).sum::<f64>()
}

fn failed_share(row: &RequestStats) -> f64 {
    row.failed.expect("failures are shown") / row.total
}

fn mean(row: &RequestStats) -> f64 {
    let latency = row.latency.as_ref().expect("a latency");
    assert!(latency.samples.is_sorted() && latency.samples.len() <= 2_000);
    close(latency.samples.iter().sum::<f64>() / latency.samples.len() as f64, latency.mean);
    latency.mean
}

#[track_caller]
fn close(found: f64, expected: f64) {
    within(found, expected, 1e-6);
}

#[track_caller]
fn within(found: f64, expected: f64, tolerance: f64) {
    assert!((found - expected).abs() <= tolerance * expected, "found {found}, expected {expected}");
}

#[track_caller]
fn has_note(metrics: &Metrics, words: &[&str]) {
    let notes = metrics.notes(&resolve);
    assert!(notes.iter().any(|note| words.iter().all(|word| note.contains(word))), "{words:?} in {notes:#?}");
}
