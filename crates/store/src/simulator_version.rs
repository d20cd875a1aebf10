//! Identifies the gameday version that produced a stored run, so that a sweep never mixes runs from different versions.

use std::sync::OnceLock;

use gameday_studies::driver::Record;
use gameday_studies::study::Cell;
use sim_core::format::{self, FormatError};
use sim_core::rng::{hash_name, mix};

/// A hash of the sources and dependencies that affect results. It is the same for every build of the same sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulator(String);

impl Simulator {
    pub fn current() -> Simulator {
        let hash = hash_name(&(env!("SIMULATOR_HASH").to_owned() + &plug_ins()));
        Simulator(format!("{hash:016x}"))
    }

    /// A fixed ID for the gameday release that wrote format 1, whose files record no ID.
    pub fn format1() -> Simulator {
        Simulator("format-1".to_owned())
    }

    pub(crate) fn from_id(id: &str) -> Simulator {
        Simulator(id.to_owned())
    }

    pub fn id(&self) -> &str {
        &self.0
    }

    /// Builds the text of a `.cell` file (one stored run) by prefixing `body` with the format version and the ID of
    /// this gameday version.
    pub fn encode(&self, body: &str) -> String {
        format!("format\t{}\nsources\t{}\n{body}", format::CURRENT, self.0)
    }

    /// Parses a `.cell` file of any format into the ID of the gameday version that wrote it and a body in the current
    /// format. `None` if it is damaged.
    pub fn decode(text: &str) -> Result<Option<(Simulator, String)>, FormatError> {
        // Normalise line endings, because Git may have converted them if the results folder was committed.
        let text = text.replace("\r\n", "\n");
        let text = match header(&text, "format\t") {
            Some((marker, rest)) => format::parse(marker).map(|_| rest)?,
            None => &text,
        };
        Ok(match header(text, "sources\t") {
            Some((id, body)) => Some((Simulator::from_id(id), body.to_owned())),
            None => Cell::parse_format1(text).map(|cell| (Simulator::format1(), cell.text())),
        })
    }
}

/// The value of the first line and the remaining text, if that line starts with `key`.
fn header<'a>(text: &'a str, key: &str) -> Option<(&'a str, &'a str)> {
    text.strip_prefix(key)?.split_once('\n')
}

/// Describes the registered custom strategies and their versions, for the simulator ID. Empty if there are none.
///
/// A hash of the executable is appended, because a strategy's code changes far more often than its version number.
fn plug_ins() -> String {
    static PROGRAM: OnceLock<u64> = OnceLock::new();
    let registered = models::plugin::registered();
    if registered.is_empty() {
        return String::new();
    }
    let program = PROGRAM.get_or_init(|| {
        let bytes = std::env::current_exe().and_then(std::fs::read).unwrap_or_default();
        bytes.as_chunks().0.iter().fold(0, |hash, word| mix(hash ^ u64::from_le_bytes(*word)))
    });
    format!("{registered:?} {program:x}")
}
