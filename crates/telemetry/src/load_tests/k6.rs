//! Reads k6's JSON output and its end-of-test summary.

use std::io::BufRead;

use serde_json::Value;

use super::{LoadTest, Request, add, lines};
use crate::{Interval, time};

/// The metric that has one sample for each request, in milliseconds.
pub(super) const DURATION: &str = "http_req_duration";
/// The `error_code` of a request that reached its timeout.
const TIMEOUT: &str = "1050";

/// The request of one sample of [`DURATION`]. k6 dates a sample by the end of its request.
pub(super) fn request<'a>(end: f64, milliseconds: f64, tag: &dyn Fn(&str) -> Option<&'a str>) -> Request {
    let is_ok = match tag("expected_response").filter(|tag| !tag.is_empty()) {
        Some(expected) => expected.eq_ignore_ascii_case("true"),
        None => tag("status").is_none_or(|status| status.starts_with(['2', '3'])),
    };
    let latency = milliseconds / 1e3;
    Request { start: end - latency, latency, is_ok, is_timeout: tag("error_code") == Some(TIMEOUT) }
}

pub(super) fn points(input: &mut dyn BufRead) -> Result<LoadTest, String> {
    let (mut requests, mut broken) = (Vec::new(), 0);
    for line in lines(input) {
        let line = line?;
        let point: Option<Value> = line.contains(DURATION).then(|| serde_json::from_str(&line).unwrap_or_default());
        if let Some(point) =
            point.filter(|point| point.is_null() || point["type"] == "Point" && point["metric"] == DURATION)
        {
            let data = &point["data"];
            let sample = data["time"].as_str().and_then(time::parse).zip(data["value"].as_f64());
            let sample = sample.map(|(end, value)| request(end, value, &|name| data["tags"][name].as_str()));
            add(sample, &mut requests, &mut broken)?;
        }
    }
    Ok(LoadTest::of_requests("k6 JSON", requests, broken))
}

/// Reads the output of `--summary-export`, or the data that `handleSummary` receives.
pub(super) fn summary(input: &mut dyn BufRead) -> Result<LoadTest, String> {
    let summary: Value = serde_json::from_reader(input).map_err(|error| error.to_string())?;
    let metric = |name: &str| summary["metrics"].get(name).map(|metric| metric.get("values").unwrap_or(metric));
    let value = |name: &str, field: &str| metric(name)?[field].as_f64();
    let (count, rate) = value("http_reqs", "count").zip(value("http_reqs", "rate")).ok_or("it has no HTTP requests")?;
    let successful = metric(&format!("{DURATION}{{expected_response:true}}"));
    let trend = successful.or(metric(DURATION)).and_then(Value::as_object).into_iter().flatten();
    let quantile = |(name, value): (&String, &Value)| {
        let percent = if name == "med" { "50" } else { name.strip_prefix("p(")?.strip_suffix(')')? };
        Some((percent.parse::<f64>().ok()? / 100.0, value.as_f64()? / 1e3))
    };
    Ok(LoadTest {
        format: "k6 summary",
        arrivals: vec![Interval { start: 0.0, length: count / rate, count }],
        // A rate counts its true values as passes, and here those are the failures.
        failed: value("http_req_failed", "passes").ok_or("it has no metric http_req_failed")?,
        quantiles: trend.filter_map(quantile).collect(),
        has_failed_latencies: successful.is_none(),
        ..LoadTest::default()
    })
}
