//! What says how far the results of a run can be trusted.

use serde::Serialize;

/// The assumptions behind a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Qualifications {
    pub guesses: Vec<Guess>,
    pub caveats: Vec<Caveat>,
    /// `None` if the scenario was not calibrated.
    pub calibration: Option<Calibration>,
}

/// A value that the scenario marks with `// guess`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Guess {
    pub line: usize,
    pub text: String,
}

/// A way in which the simulation may be more optimistic than the real system.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Caveat {
    /// The setting concerned.
    pub path: String,
    pub message: String,
    /// It may be empty.
    pub help: String,
}

/// How well the scenario matched the telemetry that it was calibrated with.
#[derive(Clone, Debug, PartialEq)]
pub struct Calibration {
    pub verdict: CalibrationVerdict,
    pub summary: String,
}

/// The outcome of a calibration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CalibrationVerdict {
    Matches,
    Mismatch,
    Unvalidated,
}

impl CalibrationVerdict {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            CalibrationVerdict::Matches => "matches",
            CalibrationVerdict::Mismatch => "mismatch",
            CalibrationVerdict::Unvalidated => "unvalidated",
        }
    }
}
