//! In-memory traffic recordings.
//!
//! Models do not read files. The code that assembles a run loads the recordings and stores them here, under the file
//! and column names that the scenario uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use sim_core::{SimDuration, Time};

/// Recorded request counts for consecutive intervals of equal length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountTrace {
    /// The length of each interval. It must not be zero.
    pub interval: SimDuration,
    /// The number of requests in each interval, at most 2^53 in total.
    pub counts: Vec<u64>,
}

/// Recorded arrival times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeTrace {
    /// The arrival times in ascending order. Duplicates are allowed.
    pub times: Vec<Time>,
}

/// The recorded service times and token counts of requests, in arrival order. Clones share the data.
#[derive(Clone, Debug, Default)]
pub struct Works {
    /// The service time of each request.
    service_times: Arc<[SimDuration]>,
    /// The prompt and output token counts of each request.
    tokens: Arc<[(u32, u32)]>,
    /// The number of requests skipped at the start of the recording.
    skipped: usize,
    /// Whether the recording loops.
    repeats: bool,
}

impl Works {
    /// The number of recorded requests, excluding the skipped ones.
    #[inline]
    #[expect(clippy::len_without_is_empty, reason = "only the count is needed")]
    pub fn len(&self) -> usize {
        self.service_times.len().max(self.tokens.len()) - self.skipped
    }

    /// Maps a request's zero-based sequence number to its index in the recording. Returns `None` once the recording has
    /// ended.
    #[inline]
    pub fn index(&self, sequence: u64) -> Option<u32> {
        let len = self.len() as u64;
        (sequence < len || self.repeats && len > 0).then(|| (sequence % len) as u32)
    }

    /// Sets whether the recording loops.
    pub(super) fn repeated(self, repeats: bool) -> Works {
        Works { repeats, ..self }
    }

    /// The service time of the request at `index`.
    pub fn get(&self, index: usize) -> Option<SimDuration> {
        self.service_times.get(self.skipped + index).copied()
    }

    /// The prompt and output token counts of the request at `index`.
    pub fn tokens(&self, index: usize) -> Option<(u32, u32)> {
        self.tokens.get(self.skipped + index).copied()
    }

    /// Replaces the token counts with those of `tokens`.
    pub(super) fn with_tokens(self, tokens: &Works) -> Works {
        Works { tokens: Arc::clone(&tokens.tokens), ..self }
    }

    /// Skips the first `count` requests.
    pub(super) fn skip(self, count: usize) -> Works {
        Works { skipped: self.skipped + count, ..self }
    }
}

/// Recordings, keyed by file and column name. Clones share the data.
#[derive(Clone, Debug, Default)]
pub struct Traces {
    counts: BTreeMap<(String, String), Arc<CountTrace>>,
    times: BTreeMap<(String, String), Arc<TimeTrace>>,
    works: BTreeMap<(String, String), Works>,
}

impl Traces {
    /// Stores the request counts of `column` in `file`.
    pub fn insert_counts(&mut self, file: &str, column: &str, trace: CountTrace) {
        self.counts.insert((file.to_owned(), column.to_owned()), Arc::new(trace));
    }

    /// Stores the arrival times of `column` in `file`.
    pub fn insert_times(&mut self, file: &str, column: &str, trace: TimeTrace) {
        self.times.insert((file.to_owned(), column.to_owned()), Arc::new(trace));
    }

    /// Stores the service times of `column` in `file`, one per arrival.
    pub fn insert_works(&mut self, file: &str, column: &str, works: Vec<SimDuration>) {
        self.works
            .insert((file.to_owned(), column.to_owned()), Works { service_times: works.into(), ..Works::default() });
    }

    /// Stores the prompt and output token counts of two columns of `file`, one pair per arrival.
    pub fn insert_tokens(&mut self, file: &str, columns: &(String, String), tokens: Vec<(u32, u32)>) {
        let columns = format!("{},{}", columns.0, columns.1);
        self.works.insert((file.to_owned(), columns), Works { tokens: tokens.into(), ..Works::default() });
    }

    /// Adds all recordings of `other`, without copying their data.
    pub fn extend(&mut self, other: Traces) {
        self.counts.extend(other.counts);
        self.times.extend(other.times);
        self.works.extend(other.works);
    }

    /// Returns the request counts of `column` in `file`, if they are loaded.
    pub fn counts(&self, file: &str, column: &str) -> Option<&Arc<CountTrace>> {
        self.counts.get(&(file.to_owned(), column.to_owned()))
    }

    /// Returns the arrival times of `column` in `file`, if they are loaded.
    pub fn times(&self, file: &str, column: &str) -> Option<&Arc<TimeTrace>> {
        self.times.get(&(file.to_owned(), column.to_owned()))
    }

    /// Returns the service times of `column` in `file`, if they are loaded.
    pub fn works(&self, file: &str, column: &str) -> Option<&Works> {
        self.works.get(&(file.to_owned(), column.to_owned()))
    }

    /// Returns the prompt and output token counts of two columns of `file`, if they are loaded.
    pub fn tokens(&self, file: &str, columns: &(String, String)) -> Option<&Works> {
        self.works(file, &format!("{},{}", columns.0, columns.1))
    }
}
