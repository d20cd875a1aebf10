//! Reads the results of k6, Locust and JMeter. `docs/guides/load-tests.md` lists the files and their fields.

mod batches;
mod jmeter;
mod k6;
mod locust;
mod samples;
mod session;
mod table;
mod text;

use std::io::{BufReader, Read};

use flate2::read::MultiGzDecoder;

use self::table::{Layout, Table, Tool};
use crate::Interval;

/// A test with fewer requests cannot confirm a scenario.
pub const REQUESTS_MIN: f64 = 50.0;
/// Failures that were left out put a test in doubt if they exceed this fraction of its requests.
const LEFT_OUT_FAILURES_MAX: f64 = 0.01;
/// The most bytes that are read to recognise a file.
const SNIFFED_BYTES: u64 = 1 << 16;
const EXPECTED: &str = "expected the JSON, CSV or summary of k6, the stats or stats_history CSV of Locust, or a CSV \
                        results file of JMeter with a header; a CSV file must keep its columns and their names";
const NO_REQUESTS: &str = "it has no HTTP requests";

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

/// What one run of a load test sent and measured. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LoadTest {
    /// The tool and its format, such as "k6 JSON".
    pub format: &'static str,
    /// The time since the first of the runs that follow each other closely. They share the clock of a scenario's faults.
    pub offset: f64,
    /// The numbers of requests that those runs sent shortly before `offset`, from the start of the first.
    pub lead_in: Vec<Interval>,
    /// The requests in the order in which they were sent. Empty if the file has only totals.
    pub requests: Vec<Request>,
    /// Whether the file gives the start of each request to a fraction of a second.
    pub has_exact_times: bool,
    /// The numbers of requests over time, from 0.
    pub arrivals: Vec<Interval>,
    /// Whether `arrivals` are estimates, which do not show how evenly the requests were spaced.
    pub is_smoothed: bool,
    /// The number of failed requests.
    pub failed: f64,
    /// The quantiles of the latency that a file of totals gives, as (fraction of the requests, latency).
    pub quantiles: Vec<(f64, f64)>,
    /// Whether `quantiles` include the failed requests.
    pub has_failed_latencies: bool,
    /// The number of malformed lines in the file.
    pub broken: u64,
    /// What was left out or assumed in reading the file, as sentences.
    pub notes: Vec<String>,
    /// Why the test cannot confirm a scenario: a part of the file that is not compared could contradict it.
    pub doubt: Option<String>,
}

impl LoadTest {
    /// Reads a file of results, which may be compressed with gzip. Returns a test for each run in it, at least one.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, is of another kind, or has no request.
    pub fn read(input: &mut dyn Read) -> Result<Vec<LoadTest>, String> {
        let mut input = text::open(input)?;
        let start = text::head(&mut input)?;
        let Some(format) = Format::of(&start) else {
            return Err(
                gameday_files::text::decode(start).map_or_else(|error| error.to_string(), |_| EXPECTED.to_owned())
            );
        };

        let mut input = BufReader::new(start.as_slice().chain(input));
        let mut malformed = Malformed::default();
        let runs = match format {
            Format::K6Points => k6::points(&mut input, &mut malformed),
            Format::K6Summary => k6::summary(&mut input),
            Format::Table(layout) => {
                let table = Table::new(&mut input, layout, &mut malformed)?;
                match layout.tool {
                    Tool::K6 => k6::table(table),
                    Tool::JMeter => jmeter::read(table),
                    Tool::Locust => locust::read(table),
                }
            }
        }?;

        let mut runs = usable(runs);
        if runs.is_empty() {
            return Err(malformed.first.unwrap_or_else(|| NO_REQUESTS.to_owned()));
        }
        if let Some(first) = malformed.first {
            for run in &mut runs {
                run.broken = malformed.count;
                run.notes.push(format!("{} of its lines are malformed, and were skipped ({first}).", malformed.count));
            }
        }
        Ok(runs)
    }

    /// Whether a file that starts with these bytes has the results of a load test.
    pub fn is_one(start: &[u8]) -> bool {
        let mut plain = Vec::new();
        // The bytes are only the start of the file, so decompression usually ends with an error.
        let _ = MultiGzDecoder::new(start).take(SNIFFED_BYTES).read_to_end(&mut plain);
        Format::of(if plain.is_empty() { start } else { &plain }).is_some()
    }

    /// The number of requests.
    pub fn count(&self) -> f64 {
        // The counts of smoothed arrivals are fractions.
        self.arrivals.iter().map(|interval| interval.count).sum::<f64>().round()
    }

    /// The time during which requests were sent.
    pub fn seconds(&self) -> f64 {
        self.arrivals.last().map_or(0.0, |last| last.start + last.length)
    }

    /// Records the `note` about requests that are not compared, of which `failed` failed.
    fn leave_out(&mut self, note: &str, failed: f64) {
        self.notes.push(note.to_owned());
        if failed > LEFT_OUT_FAILURES_MAX * self.count() {
            self.doubt = Some(format!(
                "Of the requests that were left out, {failed} failed. If they do not matter, remove them from the file."
            ));
        }
    }
}

/// The name of the run at `index` among the `count` runs of `file`.
pub fn run_name(file: &str, index: usize, count: usize) -> String {
    if count == 1 { file.to_owned() } else { format!("{file}, run {} of {count}", index + 1) }
}

/// Leaves out the runs that are too small to be a test, such as a trial before the real one. The largest always stays.
fn usable(mut runs: Vec<LoadTest>) -> Vec<LoadTest> {
    let total: f64 = runs.iter().map(LoadTest::count).sum();
    let failed: f64 = runs.iter().map(|run| run.failed).sum();
    let doubt = runs.iter().filter(|run| run.count() < REQUESTS_MIN).find_map(|run| run.doubt.clone());
    runs.retain(|run| run.count() > 0.0 && run.seconds() > 0.0 && run.seconds().is_finite());
    if runs.iter().any(|run| run.count() >= REQUESTS_MIN) {
        runs.retain(|run| run.count() >= REQUESTS_MIN);
    } else {
        runs = Vec::from_iter(runs.into_iter().max_by(|a, b| a.count().total_cmp(&b.count())));
    }

    for run in &mut runs {
        run.doubt = run.doubt.take().or_else(|| doubt.clone());
    }

    let left_out = total - runs.iter().map(LoadTest::count).sum::<f64>();
    let failed = failed - runs.iter().map(|run| run.failed).sum::<f64>();
    if left_out > 0.0 {
        let note = format!("{left_out} requests were left out, because their runs are too short to compare.");
        for run in &mut runs {
            run.leave_out(&note, failed);
        }
    }
    runs
}

/// The lines of a file that could not be read.
#[derive(Default)]
struct Malformed {
    count: u64,
    /// The number of the first such line, and what is wrong with it.
    first: Option<String>,
}

impl Malformed {
    fn add(&mut self, line: u64, problem: &str) {
        self.count += 1;
        self.first.get_or_insert_with(|| format!("line {line}: {problem}"));
    }
}

enum Format {
    K6Points,
    K6Summary,
    Table(Layout),
}

impl Format {
    fn of(start: &[u8]) -> Option<Format> {
        let start = String::from_utf8_lossy(start).replace("\r\n", "\n").replace('\r', "\n");
        let json = start.trim_start_matches('\u{feff}').trim_start();
        if !json.starts_with('{') {
            return Layout::of(&start).map(Format::Table);
        }

        let first = json.lines().next()?;
        let has = |text: &str, parts: &[&str]| parts.iter().all(|part| text.contains(part));
        if has(first, &["\"metric\"", "\"data\""]) && (has(first, &["\"Metric\""]) || has(first, &["\"Point\""])) {
            return Some(Format::K6Points);
        }

        // The order of a summary's keys varies, and its checks or the result of `setup()` can fill the whole start.
        let has_other_keys = json.contains("\"root_group\"") || json.contains("\"setup_data\"");
        (has(json, &["\"metrics\"", "\"http_req"]) || has_other_keys).then_some(Format::K6Summary)
    }
}
