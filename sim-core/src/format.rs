//! The format version of everything that gameday stores: scenarios, studies, results, sweeps, searches and snapshots.
//!
//! Files in formats 1 and 2 do not state their version, and are recognised by their structure.

use std::fmt;

/// The format that this release writes. It reads this one and all earlier ones.
pub const CURRENT: u32 = 3;

/// Why the format version that a file declares is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormatError {
    /// The file declares this format version, which only a newer release can read.
    Newer(u32),
    /// The file declares this text as its format version, but it is not a positive integer.
    Invalid(String),
}

/// Parses the format version number that a stored file declares.
///
/// # Errors
///
/// If `marker` is not a format version that this release reads.
pub fn parse(marker: &str) -> Result<u32, FormatError> {
    match marker.trim().parse() {
        Ok(0) | Err(_) => Err(FormatError::Invalid(marker.to_owned())),
        Ok(format @ 1..=CURRENT) => Ok(format),
        Ok(format) => Err(FormatError::Newer(format)),
    }
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = env!("CARGO_PKG_VERSION");
        match self {
            FormatError::Newer(format) => write!(
                f,
                "format {format} is from a newer release of gameday; version {version} reads formats 1 to {CURRENT}. \
                 Upgrade gameday to open this file"
            ),
            FormatError::Invalid(marker) => write!(f, "`format` must be an integer from 1 to {CURRENT}, not {marker}"),
        }
    }
}

impl std::error::Error for FormatError {}
