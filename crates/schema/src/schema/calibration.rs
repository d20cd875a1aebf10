//! Schema of `calibration`: how well a scenario reproduces the recording that it was fitted to.

use indexmap::IndexMap;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Rate;

/// The result of calibration against a recording of the real system, as `gameday import` writes it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Calibration {
    /// Whether the scenario reproduces the recording. Default: Unvalidated.
    pub verdict: CalibrationVerdict,
    /// One or two sentences that compare the scenario with the recording. Default: empty.
    pub summary: String,
    /// The highest recorded request rate that lasted 30 s, by workload. A run warns if its sustained rate is much
    /// higher or lower. Default: none.
    pub rates: IndexMap<String, Rate>,
    /// The highest recorded request rate in a spike shorter than 30 s, by workload. A run warns if its peak rate is
    /// much higher. Default: as `rates`.
    pub peaks: IndexMap<String, Rate>,
    /// Capacity limits that had to be assumed, because the recorded load never approached them. Default: none.
    pub unknowns: Vec<CalibrationUnknown>,
}

/// Whether a scenario reproduces its recording.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CalibrationVerdict {
    /// The simulation agrees with the recording.
    Matches,
    /// The simulation disagrees with the recording. A run is then inconclusive.
    Mismatch,
    /// The simulation was not compared with the recording.
    #[default]
    Unvalidated,
}

/// A limit of the real system that a recording does not show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CalibrationUnknown {
    /// The service or component that has the limit.
    pub about: String,
    /// What is unknown and what is assumed, such as "its CPU limit is unknown, and 4 cores are assumed".
    pub limit: String,
    /// How to find the limit, such as "set `cores`, or record a load test".
    pub measure: String,
}

impl Calibration {
    /// A calibration without `peaks`.
    pub fn new(
        verdict: CalibrationVerdict,
        summary: String,
        rates: IndexMap<String, Rate>,
        unknowns: Vec<CalibrationUnknown>,
    ) -> Calibration {
        Calibration { verdict, summary, rates, peaks: IndexMap::new(), unknowns }
    }

    /// Returns the highest mean rate over any 30 s window, or over the whole duration `seconds` if that is shorter.
    /// Averaging keeps a brief spike from counting as a sustained rate. `steps` lists (start time in seconds, rate)
    /// pairs, starting at 0.
    pub fn sustained_rate(steps: &[(f64, f64)], seconds: f64) -> f64 {
        let window = seconds.min(30.0);
        let mut before = vec![0.0];
        for (at, pair) in steps.windows(2).enumerate() {
            before.push(before[at] + pair[0].1 * (pair[1].0 - pair[0].0));
        }
        let until = |time: f64| match steps.partition_point(|(start, _)| *start <= time).checked_sub(1) {
            Some(at) => before[at] + steps[at].1 * (time - steps[at].0),
            None => 0.0,
        };
        let starts = steps.iter().flat_map(|(start, _)| [*start, start - window]).chain([seconds]);
        let means = starts.map(|start| start.min(seconds - window).max(0.0)).map(|at| until(at + window) - until(at));
        means.fold(0.0, f64::max) / window
    }
}

impl CalibrationVerdict {
    /// The verdict in machine-readable output.
    pub fn label(self) -> &'static str {
        match self {
            CalibrationVerdict::Matches => "matches",
            CalibrationVerdict::Mismatch => "mismatch",
            CalibrationVerdict::Unvalidated => "unvalidated",
        }
    }
}

impl CalibrationUnknown {
    /// Describes an unknown `limit` of the service or component `about`, and how to `measure` it.
    pub fn new(about: impl Into<String>, limit: impl Into<String>, measure: impl Into<String>) -> CalibrationUnknown {
        CalibrationUnknown { about: about.into(), limit: limit.into(), measure: measure.into() }
    }
}

impl super::Scenario {
    /// Whether calibration found that the scenario disagrees with its recording.
    pub fn contradicts_recording(&self) -> bool {
        self.calibration.as_ref().is_some_and(|calibration| calibration.verdict == CalibrationVerdict::Mismatch)
    }
}
