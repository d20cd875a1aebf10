//! Decides how far a calibrated scenario can be trusted, by comparing its simulated metrics with the recorded telemetry
//! at the system's entry points.

mod compare;
mod comparison_rows;
mod mismatch_causes;

use crate::formatting::{count, listed};
use crate::inferred_model::Objection;
use crate::{Row, Verdict};

/// The latency percentiles to compare, as (name, quantile, relative tolerance).
const PERCENTILES: [(&str, f64, f64); 3] = [("p50", 0.5, 0.15), ("p95", 0.95, 0.25), ("p99", 0.99, 0.3)];
/// Latency differences below this many seconds are ignored, since no client would notice them.
const LATENCY_FLOOR: f64 = 0.001;
/// Validation needs at least this many recorded requests that were held out from fitting.
pub(crate) const REQUESTS_MIN: f64 = 20.0;
/// The uncertainty allowed on each side of a measurement, in standard errors.
const ERRORS: f64 = 2.0;

#[derive(Clone, Debug)]
pub(crate) struct Validation {
    pub(crate) verdict: Verdict,
    pub(crate) summary: String,
    pub(crate) advice: &'static str,
    /// Whether the comparisons use only the part of the recording that was held out from fitting.
    pub(crate) is_held_out: bool,
    pub(crate) entry_points: Vec<Row>,
    pub(crate) endpoints: Vec<Row>,
}

/// A difference between a simulated and a measured metric that exceeds its tolerance.
#[derive(Clone, Debug)]
struct Miss {
    /// The size of the difference, as a multiple of the tolerance.
    size: f64,
    text: String,
    workload: Option<String>,
}

/// The result of comparing one run with one part of the recording.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comparison {
    misses: Vec<Miss>,
    /// Differences between simulated and measured metrics at busy entry points that could not be confirmed, because the
    /// simulation had too few requests.
    undecided: Vec<String>,
    /// A description of the busiest entry point's latency, if the comparison covered most requests.
    agreement: Option<String>,
    /// The entry points whose latency was compared.
    compared: Vec<String>,
    requests: f64,
    has_rate: bool,
    has_latency: bool,
    objections: Vec<Objection>,
    suspect: Option<String>,
    entry_points: Vec<Row>,
    endpoints: Vec<Row>,
}

impl Comparison {
    fn worst(&self) -> Option<&Miss> {
        self.misses.iter().max_by(|a, b| a.size.total_cmp(&b.size))
    }

    /// Builds the opening words of a summary sentence about the part of the recording that was held out from fitting.
    fn part(&self) -> String {
        let requests =
            if self.requests > 0.0 { format!(" ({} requests)", count(self.requests)) } else { String::new() };
        format!("On the last quarter of the recording{requests}, which was held out from fitting,")
    }

    fn mismatch(&self, start: &str) -> Option<String> {
        let suspect = self.suspect.as_ref().map(|suspect| format!(" In the simulation, {suspect}."));
        Some(format!("{start} {}.{}", self.worst()?.text, suspect.unwrap_or_default()))
    }

    /// Explains why the scenario could not be validated on held-out data, and what the user should record instead.
    fn shortcoming(&self) -> (&'static str, &'static str) {
        match self {
            Comparison { has_latency: false, .. } => (
                "The recording has no latency at an entry point.",
                "Add traces, a histogram or a log with durations before you rely on this scenario.",
            ),
            Comparison { has_rate: false, .. } => (
                "The recording is a single scrape or a few traces, so no part of it can be held out for validation.",
                "Record several minutes before you rely on this scenario.",
            ),
            Comparison { agreement: Some(_), .. } => (
                "The last quarter of the recording, which is held out for validation, has too few requests.",
                "Record a longer period of steady traffic before you rely on this scenario.",
            ),
            _ => (
                "The recording has too few latencies at its entry points, or too coarse ones, for validation.",
                "Record more requests, or finer buckets, before you rely on this scenario.",
            ),
        }
    }
}

/// Decides the calibration verdict from the comparison on held-out data, if any, and the comparison on the whole
/// recording.
pub(crate) fn verdict(held_out: Option<Comparison>, whole: Comparison) -> Validation {
    let undecided =
        whole.undecided.iter().chain(held_out.iter().flat_map(|comparison| &comparison.undecided)).next().cloned();
    let held_out = held_out.filter(|comparison| comparison.worst().is_some() || comparison.agreement.is_some());
    let changed = " It matches the recording as a whole, so the system may have changed during it.";
    let objection = |is_mismatch| {
        whole
            .objections
            .iter()
            .find(|objection| objection.is_mismatch == is_mismatch)
            .map(|objection| objection.text.clone())
    };
    let suspect = whole.worst().and(whole.suspect.as_ref()).map(|suspect| format!(" In the simulation, {suspect}."));
    let mismatch = objection(true)
        .map(|text| text + &suspect.unwrap_or_default())
        .or_else(|| whole.mismatch(if whole.has_rate { "At the recorded load," } else { "At a guessed load," }))
        .or_else(|| held_out.as_ref().and_then(|comparison| Some(comparison.mismatch(&comparison.part())? + changed)));
    let (verdict, summary, advice) = match (mismatch, &held_out) {
        (Some(summary), _) => {
            let doubt = objection(false).map(|doubt| format!(" {doubt}")).unwrap_or_default();
            (Verdict::Mismatch, summary + &doubt, "Find the cause before you rely on this scenario.")
        }
        _ if !whole.objections.is_empty() => {
            (Verdict::Unvalidated, objection(false).unwrap_or_default(), "Do that before you rely on this scenario.")
        }
        _ if undecided.is_some() => (
            Verdict::Unvalidated,
            format!("In the simulation, {}, but it has too few requests to decide.", undecided.unwrap_or_default()),
            "Compare a longer run with the recording before you rely on this scenario.",
        ),
        (None, Some(comparison)) => {
            let mut summary = format!("{} {}.", comparison.part(), comparison.agreement.as_deref().unwrap_or_default());
            let names = whole.entry_points.iter().map(|row| row.place.clone());
            let others = listed(names.filter(|name| !comparison.compared.contains(name)));
            if !others.is_empty() {
                summary += &format!(" There are too few latencies to validate {others}.");
            }
            (Verdict::Matches, summary, "Agreement at this load does not validate capacity.")
        }
        (None, None) => {
            let (summary, advice) = whole.shortcoming();
            (Verdict::Unvalidated, summary.to_owned(), advice)
        }
    };
    let held_out = held_out.filter(|_| whole.worst().is_none());
    let is_held_out = held_out.is_some();
    tracing::debug!(?verdict, is_held_out, "verdict: {summary}");
    let Comparison { entry_points, endpoints, .. } = held_out.unwrap_or(whole);
    Validation { verdict, summary, advice, is_held_out, entry_points, endpoints }
}
