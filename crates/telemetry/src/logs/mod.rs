//! Reads access logs. `docs/reference/import/logs.md` lists the formats, and the field and unit that each value comes from.

mod backend_names;
mod duplicates;
mod duration_field_detection;
mod fields;
mod import_notices;
mod log_format;
mod period;
mod reader;
mod record;
mod route_collapsing;
mod store;
mod summary;
#[cfg(test)]
mod tests;
mod text_formats;
mod tokeniser;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use duration_field_detection::Decision;
pub(crate) use reader::is_line;
use record::{Format, Origin};
use store::{Entry, Store};

use crate::window::Window;
use crate::{RequestStats, Resolver};

/// The entries of all access logs.
#[derive(Debug, Default)]
pub struct Logs {
    store: Store,
    streams: Vec<Stream>,
    file: reader::File,
    pub(crate) window: Window,
    /// The number of health checks and scrapes.
    monitoring: u64,
    /// The number of requests that a proxy answered by itself.
    own_responses: u64,
    /// The number of requests that failed at an HAProxy frontend before they were routed to a backend.
    unrouted: u64,
    /// The hashed names of the HAProxy frontends that have served a request themselves, as a `listen` section with its
    /// own servers does.
    listeners: BTreeSet<u64>,
    /// The number of HTTP connections that were upgraded to another protocol, such as WebSocket.
    upgrades: u64,
    /// The number of TCP connections of each format, and the first file that has one.
    connections: BTreeMap<Format, (u64, Arc<str>)>,
    /// The number of requests whose backend was not recorded because there were too many distinct backends.
    unnamed: u64,
    /// The number of log entries that are always kept during downsampling, because their timestamps may be outliers.
    pinned: usize,
    analysis: OnceLock<summary::Analysis>,
}

/// The lines that one container wrote to one file in one format.
#[derive(Debug, Default)]
struct Stream {
    file: Arc<str>,
    /// A hash of the container's name.
    container: u64,
    format: Format,
    /// Which fields hold the request duration. `None` until enough lines have been seen to infer that.
    decision: Option<Decision>,
    /// The fields that latencies came from.
    origins: Vec<Origin>,
    /// Whether any timestamp has sub-second precision.
    has_fractions: bool,
    /// The number of logged latencies, and how many of them are 0.
    latencies: (u64, u64),
}

impl Stream {
    /// Whether the log is the service's own, as opposed to a proxy's.
    fn is_server(&self) -> bool {
        self.format == Format::Json || self.origins.iter().any(|origin| matches!(origin.field, "%D" | "%T" | "%{ms}T"))
    }

    fn has_whole_seconds(&self) -> bool {
        matches!(self.origins[..], [Origin { field: "%T" | "the unnamed number", unit: Some(1.0) }])
    }

    /// Whether most durations were rounded down to 0 seconds.
    fn is_too_coarse(&self) -> bool {
        self.has_whole_seconds() && self.latencies.1 * 2 > self.latencies.0
    }
}

impl Logs {
    /// The period that the logs cover, in seconds since 1970, without entries that have outlying dates.
    pub fn period(&self) -> Option<Range<f64>> {
        self.analysis().period.as_ref().map(period::Period::range)
    }

    /// The requests that arrived in `window`, without health checks, scrapes, upgraded connections and duplicates.
    ///
    /// All routes have the same intervals, which are about a second long unless the window is longer than an hour.
    pub fn requests(&self, window: &Range<f64>, resolve: Resolver<'_>) -> Vec<RequestStats> {
        self.summarise(window, resolve)
    }

    /// Returns notes for the user on what was assumed or ignored in the logs. Each is a sentence without its full stop.
    pub fn notes(&self, resolve: Resolver<'_>) -> Vec<String> {
        let mut notes = Vec::new();
        self.field_notes(&mut notes);
        self.omission_notes(&mut notes);
        let (services, marks) = self.resolve(resolve);
        self.duplicate_notes(&marks, &mut notes);
        notes.extend(self.coverage_note(&services, &marks));
        self.limit_notes(&mut notes);
        notes
    }
}
