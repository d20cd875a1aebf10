//! Calibrates a scenario against production telemetry: traces, access logs and Prometheus metrics.
//!
//! ```text
//! files ─▶ read ─▶ normalise ─▶ infer structure and capacity ─▶ fit ─▶ reconcile ─▶ validate ─▶ write ─▶ scenario
//! ```
//!
//! [`Recordings::read`] adds a file of any supported format. [`Recordings::calibrate`] starts from a scenario, which
//! can be imported, written by hand or empty. It replaces guesses and whatever the traces contradict, validates the
//! result on a part of the recording that it did not fit, and stores the verdict in the scenario. See
//! `docs/guides/calibration.md` for usage and `docs/reference/import/inference.md` for the method.
//!
//! # Example
//!
//! ```
//! # use gameday_loader as language;
//! use gameday_loader::text::Source;
//!
//! let line = |second| format!("::1 - - [10/Oct/2025:13:55:{second:02} +0000] \"GET /cart HTTP/1.1\" 200 512 0.025\n");
//! let log: String = (0..60).map(line).collect();
//! let mut recordings = gameday_calibration::Recordings::default();
//! recordings.read("access.log", log.as_bytes())?;
//! let empty = Source::new("shop.ron", r#"Scenario(name: "shop", duration: "1min", services: {}, workloads: {})"#);
//! let calibration = recordings.calibrate(&empty, "".as_ref(), &|_| {}).map_err(|errors| errors.render(false))?;
//! assert!(calibration.source.text().contains(r#"rate: "1/s""#));
//! # Ok::<(), String>(())
//! ```

mod background_cpu;
mod base_scenario;
mod calibration_stages;
mod call_graph;
mod capacity;
mod distribution_fit;
mod duration_statistics;
mod fit;
mod formatting;
mod implausible_calls;
mod inferred_model;
mod load_profile;
mod pauses;
mod reconciliation;
mod recording_quality;
mod results;
mod scenario_writer;
mod span_grouping;
mod structure;
pub mod text;
mod undetermined_values;
mod unknown_ranges;
mod validate;
pub mod verification;

use std::io::Read;
use std::ops::Range;
use std::path::Path;

use gameday_loader::text::{Diagnostics, Source};
use telemetry::load_tests::LoadTest;
use telemetry::{ReadOptions, Telemetry};

pub use self::inferred_model::Unknown;
pub use self::results::{Agreement, Calibration, EndpointMetrics, Fitted, ImportSummary, Reconciled, Row, Verdict};

/// Telemetry collected from one or more files.
#[derive(Debug, Default)]
pub struct Recordings {
    /// A summary of each file that was read.
    pub files: Vec<ImportSummary>,
    formats: Vec<&'static str>,
    outside_window: Vec<(String, Range<u64>)>,
    /// The period of each file of requests or spans.
    periods: Vec<Range<u64>>,
    /// The tests at a higher load, with their names.
    load_tests: Vec<(String, LoadTest)>,
    telemetry: Telemetry,
    options: Options,
}

/// Settings that cannot always be inferred from the telemetry files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The fraction of requests that have a trace, from 0 to 1. A ratio derived from a log or request counter takes
    /// precedence.
    pub sample_ratio: Option<f64>,
    /// The length in seconds of the unit of a log's durations, such as 0.001 for milliseconds. It applies if the log's
    /// format does not define the unit.
    pub duration_unit: Option<f64>,
    /// The nginx `log_format` or Apache `LogFormat` of text logs.
    pub log_format: Option<String>,
    /// The period to use, in seconds since 1970.
    pub window: Option<Range<f64>>,
}

impl Recordings {
    /// Creates an empty collection that reads files with these options.
    pub fn new(options: Options) -> Recordings {
        Recordings { options, ..Recordings::default() }
    }

    /// Whether a file with this name and these first bytes is telemetry, as opposed to configuration.
    pub fn is_telemetry(file: &str, begins: &[u8]) -> bool {
        Telemetry::is_telemetry(file, begins)
    }

    /// Reads a telemetry file as a stream. It may be compressed with gzip.
    ///
    /// # Errors
    ///
    /// If the file cannot be read or contains no recognised record. In the second case, the message gives the line.
    pub fn read(&mut self, file: &str, mut input: impl Read) -> Result<(), String> {
        let mut options = ReadOptions::default();
        (options.duration_unit, options.log_format) = (self.options.duration_unit, self.options.log_format.clone());
        options.window.clone_from(&self.options.window);
        let report = self.telemetry.read(file, &mut input, &options)?;
        if let Some(period) = report.outside_window {
            self.outside_window.push((report.file, period));
            return Ok(());
        }
        self.periods.extend(report.period.filter(|_| matches!(report.what, "requests" | "spans")));
        let telemetry::FileReport { file, format, count, what, broken, first_broken, .. } = report;
        self.files.push(ImportSummary { file, count, what, broken, first_broken });
        self.formats.push(format);
        Ok(())
    }

    /// The format of each of [`Recordings::files`], such as "OTLP JSON".
    pub fn formats(&self) -> &[&'static str] {
        &self.formats
    }

    /// The files that have nothing in [`Options::window`], each with the period that it covers. They are not among
    /// [`Recordings::files`].
    pub fn outside_window(&self) -> &[(String, Range<u64>)] {
        &self.outside_window
    }

    /// The number of cores of the machine, if the metrics describe exactly one.
    pub fn machine_cores(&self) -> Option<u32> {
        self.telemetry.metrics.machine_cores()
    }

    /// Calibrates a scenario. Paths of data files are relative to `folder`. `progress` receives the completed fraction.
    ///
    /// # Errors
    ///
    /// The scenario's syntax or validation errors.
    pub fn calibrate(
        &self,
        source: &Source,
        folder: &Path,
        progress: &dyn Fn(f64),
    ) -> Result<Calibration, Diagnostics> {
        let traces = self.files.iter().filter(|file| file.what == "spans");
        let names = traces.map(|summary| summary.file.rsplit(['/', '\\']).next().unwrap_or(&summary.file).to_owned());
        let trace_files = match &names.collect::<Vec<_>>()[..] {
            [first, others @ ..] if others.len() > 1 => format!("{first} and {} other files", others.len()),
            names => names.join(", "),
        };
        calibration_stages::calibrate(source, folder, self.evidence(&trace_files), &self.load_tests, progress)
    }

    fn evidence<'a>(&'a self, trace_files: &'a str) -> structure::Evidence<'a> {
        let Recordings { telemetry, options, files, .. } = self;
        structure::Evidence { telemetry, options, trace_files, files, has_one_entry: None }
    }

    /// The periods that the files of requests and spans cover, in seconds since 1970.
    pub fn periods(&self) -> &[Range<u64>] {
        &self.periods
    }

    /// The traffic of these recordings, which last `seconds`, as a load test of the system in `source`.
    pub fn as_load_test(&self, source: &Source, seconds: f64) -> Option<LoadTest> {
        calibration_stages::load_test(source, self.evidence(""), seconds)
    }

    /// The tests at a higher load, with their names. Calibration fits nothing to them, but narrows its unknowns.
    pub fn load_tests(&mut self) -> &mut Vec<(String, LoadTest)> {
        &mut self.load_tests
    }

    /// Runs [`Recordings::calibrate`], and returns only the calibrated scenario, the notes and the per-endpoint
    /// comparisons.
    ///
    /// # Errors
    ///
    /// The scenario's syntax or validation errors.
    pub fn fit(&self, source: Source, folder: &Path) -> Result<Fitted, Diagnostics> {
        let Calibration { source, notes, endpoints, .. } = self.calibrate(&source, folder, &|_| {})?;
        Ok(Fitted { source, notes, rows: endpoints })
    }
}
