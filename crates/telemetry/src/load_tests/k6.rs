//! Reads k6's JSON and CSV output, and its end-of-test summary.

use std::io::BufRead;

use gameday_files::dates;
use serde_json::Value;

use super::samples::{self, Stamp};
use super::table::{Problem, Table};
use super::{LoadTest, Malformed, NO_REQUESTS, Request};
use crate::Interval;

/// The metric that has one sample for each request, in milliseconds.
const DURATION: &str = "http_req_duration";
/// The `error_code` of a request that reached its timeout.
const TIMEOUT: u16 = 1050;

/// Whether a request without the tag `expected_response` succeeded.
fn is_expected(status: &str) -> bool {
    status.is_empty() || status.starts_with(['2', '3'])
}

pub(super) fn points(input: &mut dyn BufRead, malformed: &mut Malformed) -> Result<Vec<LoadTest>, String> {
    let mut requests = Vec::new();
    for (number, line) in (1..).zip(input.split(b'\n')) {
        let line = line.map_err(|error| error.to_string())?;
        let line = String::from_utf8_lossy(&line);
        if !line.contains(DURATION) {
            continue;
        }

        let Ok(point) = serde_json::from_str::<Value>(&line) else {
            malformed.add(number, "it is not valid JSON");
            continue;
        };
        if point["type"] == "Point" && point["metric"] == DURATION {
            match request(&point["data"]) {
                Some(request) => samples::add(&mut requests, request)?,
                None => malformed.add(number, "the sample must have a `time` and a `value`"),
            }
        }
    }
    samples::runs("k6 JSON", requests, Stamp::End)
}

fn request(data: &Value) -> Option<Request> {
    let tag = |name: &str| data["tags"][name].as_str().unwrap_or_default();
    Some(Request {
        start: dates::parse(data["time"].as_str()?)?,
        latency: data["value"].as_f64().filter(|value| *value >= 0.0)? / 1e3,
        is_ok: tag("expected_response").parse().unwrap_or_else(|_| is_expected(tag("status"))),
        is_timeout: tag("error_code").parse() == Ok(TIMEOUT),
    })
}

pub(super) fn table(table: Table<'_>) -> Result<Vec<LoadTest>, String> {
    let mut requests = Vec::new();
    table.for_each(&mut |row| {
        if !row.text("metric_name").eq_ignore_ascii_case(DURATION) {
            return Ok(());
        }

        let is_tagged = !row.text("expected_response").is_empty();
        let request = Request {
            start: row.time("timestamp")?,
            latency: row.number("metric_value")? / 1e3,
            is_ok: if is_tagged { row.boolean("expected_response")? } else { is_expected(&row.text("status")) },
            is_timeout: row.optional_whole_number("error_code")? == Some(f64::from(TIMEOUT)),
        };
        samples::add(&mut requests, request).map_err(Problem::Fatal)
    })?;
    samples::runs("k6 CSV", requests, Stamp::End)
}

/// Reads the output of `--summary-export`, or the data that `handleSummary` receives. Both have a second form since
/// k6 1.5, with `--new-machine-readable-summary`.
pub(super) fn summary(input: &mut dyn BufRead) -> Result<Vec<LoadTest>, String> {
    let summary: Value = serde_json::from_reader(input).map_err(|error| error.to_string())?;
    let value = |name: &str, field: &str| values(&summary, name)?[field].as_f64();
    let requests = values(&summary, "http_reqs").ok_or(NO_REQUESTS)?;
    let count = requests["count"].as_f64().ok_or("the `count` of http_reqs must be a number")?;
    let seconds = summary["config"]["duration"].as_f64().or_else(|| Some(count / value("http_reqs", "rate")?));
    // A rate counts its true values as passes or matches, and here those are the failures.
    let failed = value("http_req_failed", "passes").or_else(|| value("http_req_failed", "matches"));

    let successful = values(&summary, &format!("{DURATION}{{expected_response:true}}"));
    let trend = successful.or(values(&summary, DURATION)).and_then(Value::as_object).into_iter().flatten();
    Ok(vec![LoadTest {
        format: "k6 summary",
        arrivals: vec![Interval { start: 0.0, length: seconds.ok_or("it has no duration or request rate")?, count }],
        failed: failed.ok_or("it has no metric http_req_failed")?,
        quantiles: trend.filter_map(|(name, value)| Some((fraction(name)?, value.as_f64()? / 1e3))).collect(),
        has_failed_latencies: successful.is_none(),
        ..LoadTest::default()
    }])
}

/// The statistics of the metric `name` in a summary.
fn values<'a>(summary: &'a Value, name: &str) -> Option<&'a Value> {
    let metric = match summary["results"]["metrics"].as_array() {
        Some(metrics) => metrics.iter().find(|metric| metric["name"] == name)?,
        None => summary["metrics"].get(name)?,
    };
    Some(metric.get("values").unwrap_or(metric))
}

/// The fraction of the requests that a statistic such as `med`, `p(95)` or `p95` stands for.
fn fraction(statistic: &str) -> Option<f64> {
    let percent = if statistic == "med" { "50" } else { statistic.strip_prefix('p')?.trim_matches(['(', ')']) };
    Some(percent.parse::<f64>().ok()? / 100.0)
}
