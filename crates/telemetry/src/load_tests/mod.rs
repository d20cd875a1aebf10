//! Reads the results of k6, Locust and JMeter. `docs/guides/load-tests.md` lists the files and their fields.

mod k6;
mod tables;
#[cfg(test)]
mod tests;

use std::io::{BufRead, BufReader, Read};

use flate2::read::MultiGzDecoder;
use sim_core::order::Order;

use crate::Interval;

/// The most requests that are read from one file.
const REQUESTS_MAX: usize = 20_000_000;
/// A request that is dated further than this from the middle of its test is malformed.
const DISTANCE_MAX_S: f64 = 7.0 * 86_400.0;
/// The most bytes that are read to recognise a file.
const SNIFFED_BYTES: u64 = 1 << 16;
const EXPECTED: &str = "expected the JSON, CSV or summary of k6, the stats or stats_history CSV of Locust, or a CSV \
                        results file of JMeter with a header";

/// One request of a load test. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Request {
    /// The time at which it was sent, from the first request.
    pub start: f64,
    /// The time until its response or failure.
    pub latency: f64,
    /// Whether the tool counts it as a success.
    pub is_ok: bool,
    /// Whether the tool gave up waiting for it.
    pub is_timeout: bool,
}

/// What a load test sent and measured. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadTest {
    /// The tool and its format, such as "k6 JSON".
    pub format: &'static str,
    /// The requests in the order in which they were sent. Empty if the file has only totals.
    pub requests: Vec<Request>,
    /// The numbers of requests over time, from 0.
    pub arrivals: Vec<Interval>,
    /// The number of failed requests.
    pub failed: f64,
    /// The quantiles of the latency that a file of totals gives, as (fraction of the requests, latency).
    pub quantiles: Vec<(f64, f64)>,
    /// Whether `quantiles` include the failed requests.
    pub has_failed_latencies: bool,
    /// The number of malformed lines.
    pub broken: u64,
}

impl LoadTest {
    /// Reads the results of a load test, which may be compressed with gzip.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, is of another kind, or has no request.
    pub fn read(input: &mut dyn Read) -> Result<LoadTest, String> {
        let start = head(input)?;
        let mut input = start.as_slice().chain(input);
        let input: &mut dyn Read =
            if start.starts_with(&[0x1f, 0x8b]) { &mut MultiGzDecoder::new(input) } else { &mut input };
        let start = head(input)?;
        let start = start.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&start).trim_ascii_start();
        let mut input = BufReader::new(start.chain(input));
        let test = match Format::of(&String::from_utf8_lossy(start)).ok_or(EXPECTED)? {
            Format::K6Points => k6::points(&mut input),
            Format::K6Summary => k6::summary(&mut input),
            Format::Table(layout) => tables::read(&mut input, layout),
        }?;
        let has_load = test.count() > 0.0 && test.seconds() > 0.0 && test.seconds().is_finite();
        match test.broken {
            _ if has_load => Ok(test),
            0 => Err("it has no HTTP requests".to_owned()),
            count => Err(format!("the time or a number cannot be read in {count} of its lines, which leaves no load")),
        }
    }

    /// Whether a file that starts with these bytes has the results of a load test.
    pub fn is_one(start: &[u8]) -> bool {
        let mut plain = Vec::new();
        // The bytes are only the start of the file, so decompression usually ends with an error.
        let _ = MultiGzDecoder::new(start).take(SNIFFED_BYTES).read_to_end(&mut plain);
        Format::of(&String::from_utf8_lossy(if plain.is_empty() { start } else { &plain })).is_some()
    }

    /// The number of requests.
    pub fn count(&self) -> f64 {
        self.arrivals.iter().map(|interval| interval.count).sum()
    }

    /// The time during which requests were sent.
    pub fn seconds(&self) -> f64 {
        self.arrivals.last().map_or(0.0, |last| last.start + last.length)
    }

    /// Builds a test from requests whose starts are in seconds since 1970.
    fn of_requests(format: &'static str, mut requests: Vec<Request>, mut broken: u64) -> LoadTest {
        requests.order_by(|a, b| a.start.total_cmp(&b.start));
        let (count, middle) = (requests.len(), requests.get(requests.len() / 2).map_or(0.0, |own| own.start));
        requests.retain(|own| (own.start - middle).abs() <= DISTANCE_MAX_S);
        broken += (count - requests.len()) as u64;
        let first = requests.first().map_or(0.0, |request| request.start);
        requests.iter_mut().for_each(|request| request.start -= first);
        let last = requests.last().map_or(0.0, |request| request.start);
        // The test lasts one mean interval beyond its last request, so that the rate is unbiased.
        let end = last + last / (requests.len() as f64 - 1.0).max(1.0);
        let second = |own: &[Request]| {
            let start = own[0].start.floor();
            Interval { start, length: (end - start).min(1.0), count: own.len() as f64 }
        };
        let arrivals = requests.chunk_by(|a, b| a.start.floor() == b.start.floor()).map(second).collect();
        let failed = requests.iter().filter(|request| !request.is_ok).count() as f64;
        LoadTest { format, requests, arrivals, failed, broken, ..LoadTest::default() }
    }
}

fn head(input: &mut dyn Read) -> Result<Vec<u8>, String> {
    let mut start = Vec::new();
    input.take(SNIFFED_BYTES).read_to_end(&mut start).map_err(|error| error.to_string())?;
    Ok(start)
}

/// Adds a request that was parsed, or counts a line that was not.
fn add(request: Option<Request>, requests: &mut Vec<Request>, broken: &mut u64) -> Result<(), String> {
    match request.filter(|own| own.start.is_finite() && own.latency.is_finite() && own.latency >= 0.0) {
        Some(request) => requests.push(request),
        None => *broken += 1,
    }
    (requests.len() <= REQUESTS_MAX).then_some(()).ok_or_else(|| format!("it has more than {REQUESTS_MAX} requests"))
}

enum Format {
    K6Points,
    K6Summary,
    Table(tables::Layout),
}

impl Format {
    fn of(start: &str) -> Option<Format> {
        let first = start.lines().next()?;
        let has = |text: &str, parts: &[&str]| parts.iter().all(|part| text.contains(part));
        if start.starts_with('{') {
            let is_points =
                has(first, &["\"metric\"", "\"data\""]) && (has(first, &["\"Metric\""]) || has(first, &["\"Point\""]));
            let is_summary = has(start, &["\"metrics\"", "\"http_req"]);
            return is_points.then_some(Format::K6Points).or(is_summary.then_some(Format::K6Summary));
        }
        tables::Layout::of(start).map(Format::Table)
    }
}

/// The lines of `input`. Bytes that are not UTF-8 are replaced.
fn lines(input: &mut dyn BufRead) -> impl Iterator<Item = Result<String, String>> {
    input.split(b'\n').map(|line| Ok(String::from_utf8_lossy(&line.map_err(|error| error.to_string())?).into_owned()))
}
