//! Recorded traffic in memory. Models read no files: whoever assembles a run reads them and puts
//! them here, by the names that the scenario uses.

use std::collections::BTreeMap;
use std::sync::Arc;

use sim_core::{SimDuration, Time};

/// Requests counted per interval; the intervals are of one length and follow each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountTrace {
    /// The length of an interval, longer than zero.
    pub interval: SimDuration,
    /// Requests in each interval; at most 2^53 in all.
    pub counts: Vec<u64>,
}

/// Recorded arrival times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeTrace {
    /// In order; several may be the same.
    pub times: Vec<Time>,
}

/// What is recorded of requests, in the order in which they come. Cloning shares it.
#[derive(Clone, Debug, Default)]
pub struct Works {
    /// What each costs.
    all: Arc<[SimDuration]>,
    /// The tokens of each one's prompt and answer.
    tokens: Arc<[(u32, u32)]>,
    /// How many are left out at the beginning.
    skipped: usize,
    /// Whether they begin anew when they are over.
    repeats: bool,
}

impl Works {
    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.all.len().max(self.tokens.len()) - self.skipped
    }

    /// Which of them the request is that comes after so many others, if it is recorded.
    #[inline]
    pub(crate) fn index(&self, asked: u64) -> Option<u32> {
        let len = self.len() as u64;
        (asked < len || self.repeats && len > 0).then(|| (asked % len) as u32)
    }

    /// The same, again and again.
    pub(super) fn repeated(self, repeats: bool) -> Works {
        Works { repeats, ..self }
    }

    /// That of the request that comes after `index` others.
    pub(crate) fn get(&self, index: usize) -> Option<SimDuration> {
        self.all.get(self.skipped + index).copied()
    }

    /// The tokens of that request.
    pub(crate) fn tokens(&self, index: usize) -> Option<(u32, u32)> {
        self.tokens.get(self.skipped + index).copied()
    }

    /// The same, with these tokens.
    pub(super) fn with_tokens(self, tokens: &Works) -> Works {
        Works { tokens: Arc::clone(&tokens.tokens), ..self }
    }

    /// All but the first `count`.
    pub(super) fn skip(self, count: usize) -> Works {
        Works { skipped: self.skipped + count, ..self }
    }
}

/// Recordings by file and column. Cloning shares them.
#[derive(Clone, Debug, Default)]
pub struct Traces {
    counts: BTreeMap<(String, String), Arc<CountTrace>>,
    times: BTreeMap<(String, String), Arc<TimeTrace>>,
    works: BTreeMap<(String, String), Works>,
}

impl Traces {
    /// Keeps the counts of `column` in `file`.
    pub fn insert_counts(&mut self, file: &str, column: &str, trace: CountTrace) {
        self.counts.insert((file.to_owned(), column.to_owned()), Arc::new(trace));
    }

    /// Keeps the arrival times of `column` in `file`.
    pub fn insert_times(&mut self, file: &str, column: &str, trace: TimeTrace) {
        self.times.insert((file.to_owned(), column.to_owned()), Arc::new(trace));
    }

    /// Keeps what requests cost by `column` in `file`, one for each arrival time.
    pub fn insert_works(&mut self, file: &str, column: &str, works: Vec<SimDuration>) {
        self.works.insert((file.to_owned(), column.to_owned()), Works { all: works.into(), ..Works::default() });
    }

    /// Keeps the tokens of prompts and answers by two columns of `file`, one of each for each arrival time.
    pub fn insert_tokens(&mut self, file: &str, columns: &(String, String), tokens: Vec<(u32, u32)>) {
        let columns = format!("{},{}", columns.0, columns.1);
        self.works.insert((file.to_owned(), columns), Works { tokens: tokens.into(), ..Works::default() });
    }

    /// The counts of `column` in `file`, if they have been kept.
    pub fn counts(&self, file: &str, column: &str) -> Option<&Arc<CountTrace>> {
        self.counts.get(&(file.to_owned(), column.to_owned()))
    }

    /// The arrival times of `column` in `file`, if they have been kept.
    pub fn times(&self, file: &str, column: &str) -> Option<&Arc<TimeTrace>> {
        self.times.get(&(file.to_owned(), column.to_owned()))
    }

    /// What requests cost by `column` in `file`, if it has been kept.
    pub fn works(&self, file: &str, column: &str) -> Option<&Works> {
        self.works.get(&(file.to_owned(), column.to_owned()))
    }

    /// The tokens of prompts and answers by two columns of `file`, if they have been kept.
    pub fn tokens(&self, file: &str, columns: &(String, String)) -> Option<&Works> {
        self.works(file, &format!("{},{}", columns.0, columns.1))
    }
}
