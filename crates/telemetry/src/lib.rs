//! Reads traces, access logs and Prometheus metrics as streams, in bounded memory.
//!
//! [`Telemetry::read`] detects the format of a file, and adds its records to [`traces::Traces`], [`logs::Logs`] or
//! [`metrics::Metrics`]. These hide the differences between formats and semantic conventions. The crate knows nothing
//! about scenarios; `measured` fits one to its results.

mod error;
mod input;
pub mod load_tests;
pub mod logs;
pub mod metrics;
mod request_statistics;
pub mod route;
pub mod traces;
mod window;

use std::io::Read;
use std::ops::Range;

pub use request_statistics::{Interval, Latency, RequestStats, ServiceName, Vantage};

/// The telemetry of any number of files.
#[derive(Debug, Default)]
pub struct Telemetry {
    /// The spans.
    pub traces: traces::Traces,
    /// The entries of access logs.
    pub logs: logs::Logs,
    /// The Prometheus series.
    pub metrics: metrics::Metrics,
}

/// The period to read, and the details of a log's format that cannot be detected from the file.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// The unit of the logged durations, in seconds (0.001 for milliseconds). It is used if neither the log format nor
    /// the field name implies a unit.
    pub duration_unit: Option<f64>,
    /// The nginx `log_format` or Apache `LogFormat` of text logs.
    pub log_format: Option<String>,
    /// The period to read, in seconds since 1970. A trace belongs to the time at which it starts.
    pub window: Option<Range<f64>>,
}

/// What was read from one file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileReport {
    /// The file name.
    pub file: String,
    /// The format, such as "OTLP JSON" or "HAProxy log".
    pub format: &'static str,
    /// The number of records.
    pub count: u64,
    /// The kind of record: "requests", "spans", "series" or "samples".
    pub what: &'static str,
    /// The number of lines or records that could not be parsed.
    pub broken: u64,
    /// The line number of the first record that could not be parsed, starting at 1.
    pub first_broken: u64,
    /// The period of the records that were used, in seconds since 1970.
    pub period: Option<Range<u64>>,
    /// The period that the file covers, in seconds since 1970, if all of it is outside [`ReadOptions::window`].
    pub outside_window: Option<Range<u64>>,
}

/// A callback that maps a name in the telemetry to the matching service of the scenario, if there is one.
pub type Resolver<'a> = &'a dyn Fn(&str) -> Option<String>;

impl Telemetry {
    /// Whether a file with this name and these first bytes is telemetry, as opposed to configuration.
    pub fn is_telemetry(file: &str, start: &[u8]) -> bool {
        input::is_telemetry(file, start)
    }

    /// Reads a file, which may be compressed with gzip.
    ///
    /// # Errors
    ///
    /// If the file cannot be read or has no recognised record. The message names the file, and any line.
    pub fn read(&mut self, file: &str, input: &mut dyn Read, options: &ReadOptions) -> Result<FileReport, String> {
        input::read(self, file, input, options).map_err(|error| error.to_string())
    }
}
