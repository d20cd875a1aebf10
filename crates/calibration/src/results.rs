//! The result types of reading telemetry and of calibration.

use gameday_loader::text::Source;

use crate::Unknown;

/// A summary of one telemetry file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImportSummary {
    /// The file name.
    pub file: String,
    /// The number of records read.
    pub count: u64,
    /// The kind of record: "requests", "spans", "series" or "samples".
    pub what: &'static str,
    /// The number of lines that could not be parsed.
    pub broken: u64,
    /// The line number of the first line that could not be parsed, counted from 1.
    pub first_broken: u64,
}

/// A calibrated scenario, and how far it can be trusted.
#[derive(Clone, Debug)]
pub struct Calibration {
    /// The calibrated scenario file. Its `calibration` field records the verdict, the summary and the capacity limits
    /// that could not be determined.
    pub source: Source,
    /// The result of the validation.
    pub verdict: Verdict,
    /// The evidence for the verdict, in complete sentences.
    pub summary: String,
    /// What the verdict means for the use of the scenario, as a sentence.
    pub advice: &'static str,
    /// Whether the comparisons are for the held-out last quarter of the recording, as opposed to all of it.
    pub is_held_out: bool,
    /// The totals in the files, beside those of the simulation. One that differs makes the verdict a mismatch.
    pub totals: Vec<Reconciled>,
    /// The measured and simulated metrics of each workload. The verdict is based on this comparison.
    pub entry_points: Vec<Row>,
    /// The measured and simulated metrics of each endpoint in the telemetry.
    pub endpoints: Vec<Row>,
    /// The capacity limits that could not be determined because the recorded load never approached them, busiest
    /// services first.
    pub unknowns: Vec<Unknown>,
    /// Notes for the user on what calibration assumed, changed or ignored.
    pub notes: Vec<String>,
}

/// A total that was counted in the files, and the same total in a simulation of the calibrated scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Reconciled {
    /// What was counted, such as "requests to web".
    pub what: String,
    /// Where it was counted: "log", "metrics" or "traces".
    pub source: &'static str,
    /// The unit of both values: "req/s" or "cores".
    pub unit: &'static str,
    /// The value in the files. That of sampled traces is scaled up.
    pub recorded: f64,
    /// The value in the simulation.
    pub simulated: f64,
    /// How the two compare.
    pub agreement: Agreement,
}

/// How a simulated total compares with a recorded one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// They are the same, within a tolerance.
    Agrees,
    /// The source has only some of the requests, and another has the rest.
    Partial,
    /// The service used more CPU than its requests explain.
    Unexplained,
    /// The scenario contradicts the files.
    Differs,
}

impl Agreement {
    /// The word for this in a report.
    pub fn label(self) -> &'static str {
        match self {
            Agreement::Agrees => "agrees",
            Agreement::Partial => "partial",
            Agreement::Unexplained => "unexplained",
            Agreement::Differs => "differs",
        }
    }
}

/// The result of validating a calibrated scenario at its entry points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The scenario matches a part of the recording that was not used for fitting.
    Matches,
    /// The simulated latency, error rate or load on a service differs from the recording.
    Mismatch,
    /// The recording has too few requests, or no latency.
    Unvalidated,
}

/// A calibrated scenario, with the evidence for judging its accuracy.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The calibrated scenario file.
    pub source: Source,
    /// Notes on unmatched telemetry and on values that were left unchanged.
    pub notes: Vec<String>,
    /// Measured and simulated metrics for each endpoint.
    pub rows: Vec<Row>,
}

/// The measured and simulated metrics of one endpoint or workload.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The endpoint as "service/endpoint", or the name of the workload.
    pub place: String,
    /// The metrics from the telemetry.
    pub measured: EndpointMetrics,
    /// The metrics from a short run of the calibrated scenario.
    pub simulated: EndpointMetrics,
}

/// The metrics of an endpoint. Unknown values are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EndpointMetrics {
    /// The request rate, per second.
    pub rate: Option<f64>,
    /// The success rate, from 0 to 1.
    pub ok: Option<f64>,
    /// The p50, p95 and p99 latency, in seconds.
    pub latency: [Option<f64>; 3],
}

impl EndpointMetrics {
    /// Returns all metrics with their names.
    pub fn all(&self) -> [(&'static str, Option<f64>); 5] {
        let [p50, p95, p99] = self.latency;
        [("rate", self.rate), ("ok", self.ok), ("p50", p50), ("p95", p95), ("p99", p99)]
    }
}
