//! A recording of the load before the run, used to train the forecast.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration};

use crate::traffic::{CountTrace, Traces, recorded_counts};

/// A recording of the load before the run, used to train the forecast.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct History {
    /// The path of a CSV file with request counts per interval, in the same format as recorded traffic.
    pub file: String,
    /// The name of the column that holds the counts. Default: `"requests"`.
    #[serde(default = "recorded_counts::column_default")]
    pub column: String,
    /// The factor applied to the recorded counts. If the workload replays a recording too, use the same scale.
    /// Default: 100%.
    #[serde(default = "recorded_counts::scale_default")]
    pub scale: Ratio,
    /// The time in the recording at which the run begins. Later data is ignored. Default: the end of the recording.
    #[serde(default)]
    pub until: Option<SimDuration>,
}

impl History {
    /// Checks that the recording has been loaded and lasts at least until `until`.
    pub fn validate(&self, traces: &Traces) -> Result<(), SettingsError> {
        let trace = traces.counts(&self.file, &self.column);
        let trace = trace
            .ok_or_else(|| SettingsError::at("file", format_args!("recording {:?} has not been loaded", self.file)))?;
        let length = length(trace);
        match self.until {
            Some(until) if until > length => Err(SettingsError::at(
                "until",
                format_args!("must be within the recording {:?}, which lasts {length}", self.file),
            )),
            _ => Ok(()),
        }
    }

    /// Splits the recording into intervals of length `step`, and returns the load of each in requests per second,
    /// oldest first. The last interval ends when the run begins. Panics if the recording has not been loaded.
    pub(super) fn steps(&self, traces: &Traces, step: SimDuration) -> Vec<f64> {
        let trace = traces.counts(&self.file, &self.column).expect("a recording of counts has not been read");
        let until = self.until.unwrap_or(length(trace)).min(length(trace));
        let count = until.as_nanos() / step.as_nanos();
        let ends = (0..count).rev().map(|back| until.saturating_sub(step * back));
        let load = |end: SimDuration| (before(trace, end) - before(trace, end - step)) / step.as_secs_f64();
        ends.map(|end| load(end) * self.scale.fraction()).collect()
    }
}

fn length(trace: &CountTrace) -> SimDuration {
    trace.interval * trace.counts.len() as u64
}

/// The number of requests recorded before `at`, interpolated linearly within an interval.
fn before(trace: &CountTrace, at: SimDuration) -> f64 {
    let interval = trace.interval.as_nanos();
    let whole = (at.as_nanos() / interval) as usize;
    let part = (at.as_nanos() % interval) as f64 / interval as f64;
    let counted: u64 = trace.counts.iter().take(whole).sum();
    counted as f64 + part * trace.counts.get(whole).map_or(0.0, |&count| count as f64)
}
