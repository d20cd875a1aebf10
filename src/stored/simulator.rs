//! Identifies the simulator that produced a stored run. A sweep never mixes the runs of two simulators.

use std::sync::OnceLock;

use gameday_experiments::study::{Cell, Record};
use sim_core::format::{self, FormatError};
use sim_core::rng::{hash_name, mix};

/// A hash of the sources and dependencies that affect results. It is the same for every build of the same sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Simulator(String);

impl Simulator {
    pub(crate) fn current() -> Simulator {
        let hash = hash_name(&(scenarios::SOURCE_HASHES.concat() + env!("DEPENDENCY_HASH") + &plug_ins()));
        Simulator(format!("{hash:016x}"))
    }

    /// For the trials of a search. They contain verdicts, which equivalent simulators may judge differently.
    pub(crate) fn current_with_verdicts() -> Simulator {
        Simulator(Simulator::current().0 + "-verdicts")
    }

    /// The release that wrote format 1, which recorded no id.
    pub(crate) fn format1() -> Simulator {
        Simulator("format-1".to_owned())
    }

    pub(crate) fn from_id(id: &str) -> Simulator {
        Simulator(id.to_owned())
    }

    pub(crate) fn id(&self) -> &str {
        &self.0
    }

    /// The text of a `.cell` file that holds `body`.
    pub(crate) fn encode(&self, body: &str) -> String {
        format!("format\t{}\nsources\t{}\n{body}", format::CURRENT, self.0)
    }

    /// Splits a `.cell` file of any format into its simulator and a body in the current format. `None` if it is damaged.
    pub(crate) fn decode(text: &str) -> Result<Option<(Simulator, String)>, FormatError> {
        // Git may have converted the line endings of a committed folder.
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

/// The custom strategies with their versions. Empty if there are none.
///
/// A strategy is edited far more often than its version is raised, so a hash of the program follows.
fn plug_ins() -> String {
    static PROGRAM: OnceLock<u64> = OnceLock::new();
    let mut registered = models::plugin::registered();
    registered.retain(|strategy| strategy.provider != language::extensions::BUILT_IN);
    if registered.is_empty() {
        return String::new();
    }
    let program = PROGRAM.get_or_init(|| {
        let bytes = std::env::current_exe().and_then(std::fs::read).unwrap_or_default();
        bytes.as_chunks().0.iter().fold(0, |hash, word| mix(hash ^ u64::from_le_bytes(*word)))
    });
    format!("{registered:?} {program:x}")
}
