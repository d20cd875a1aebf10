//! Why a review or an audit has no result.

use gameday_loader::text::Diagnostics;
use gameday_studies::trials::runner::Error;

pub enum Failure {
    /// A scenario or an assumptions file is invalid.
    Invalid(Diagnostics),
    Other(anyhow::Error),
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Failure {
        Failure::Other(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Invalid(diagnostics) => Failure::Invalid(diagnostics),
            error => Failure::Other(error.into()),
        }
    }
}

/// The first line of an error, as a sentence. The others have commands for a terminal.
pub(crate) fn one_line(error: &str) -> String {
    let line = error.lines().next().unwrap_or_default();
    let line = if line.ends_with(':') { line.rsplit_once(". ").map_or(line, |(start, _)| start) } else { line };
    format!("{}.", line.trim_end_matches(['.', ':']))
}
