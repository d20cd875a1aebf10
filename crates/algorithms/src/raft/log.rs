//! The replicated log: a sequence of entries, and a snapshot of the state produced by older entries.
//!
//! ```text
//! 1 2 3 4 5 6 7 8 9 10 11 12
//!         ^start    ^snapshot  ^last
//! gone ───┼── kept for followers that lag slightly
//! ```
//!
//! A command is a number whose meaning the application defines, such as the index of a control plane decision or of a
//! client operation. An entry is therefore a plain 24-byte value, and one implementation serves every use.

use std::collections::VecDeque;

use super::configuration::{Configuration, Configurations, MemberId};

/// The index of a log entry, starting at 1. Index 0 is the position before the first entry.
pub type Index = u64;

/// A Raft term (an election epoch), counted from 1.
pub type Term = u64;

/// An entry's index and term, which together identify it uniquely.
///
/// Positions compare as logs do in an election: a later term wins, then a longer log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The term of the leader that proposed the entry.
    pub term: Term,
    /// The entry's index in the log.
    pub index: Index,
}

/// The content of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// A no-op, which a new leader appends to learn the commit index.
    Blank,
    /// A command for the application's state machine.
    Command(u64),
    /// The group's membership from this entry on.
    Configuration(Configuration),
}

/// An entry of the replicated log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The term in which the entry was proposed.
    pub term: Term,
    /// The entry's content.
    pub payload: Payload,
}

/// A snapshot of the state machine, which replaces the entries up to `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last log entry that the snapshot covers.
    pub last: Position,
    /// The group's membership as of `last`.
    pub configuration: Configuration,
    /// The ID under which the application stores the snapshot's state.
    pub state: u64,
    /// The size in bytes, which determines the number of chunks to send.
    pub bytes: u64,
}

/// The log entries, and the snapshot that replaces the compacted ones.
#[derive(Clone, Debug)]
pub struct Log {
    snapshot: Snapshot,
    /// The last compacted entry.
    start: Position,
    entries: VecDeque<Entry>,
    configurations: Configurations,
}

impl Log {
    /// An empty log of a group that begins with `configuration`.
    pub fn new(configuration: Configuration) -> Log {
        Log::from_snapshot(Snapshot { configuration, ..Snapshot::default() })
    }

    pub(super) fn from_snapshot(snapshot: Snapshot) -> Log {
        let configurations = Configurations::new(snapshot.last.index, snapshot.configuration);
        Log { snapshot, start: snapshot.last, entries: VecDeque::new(), configurations }
    }

    /// Returns the snapshot that replaces the compacted entries.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Returns the position of the last compacted entry.
    pub fn start(&self) -> Position {
        self.start
    }

    /// The last entry.
    #[inline]
    pub fn last(&self) -> Position {
        match self.entries.back() {
            Some(entry) => Position { term: entry.term, index: self.last_index() },
            None => self.start,
        }
    }

    /// The index of the last entry.
    #[inline]
    pub fn last_index(&self) -> Index {
        self.start.index + self.entries.len() as u64
    }

    /// The entry at `index`, or `None` if that entry has been compacted or is beyond the end of the log.
    #[inline]
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.start.index + 1)? as usize)
    }

    /// Returns the term of the entry at `index`. Returns `None` if `index` is beyond the end of the log, or before the
    /// last compacted entry.
    #[inline]
    pub fn term(&self, index: Index) -> Option<Term> {
        match index == self.start.index {
            true => Some(self.start.term),
            false => self.get(index).map(|entry| entry.term),
        }
    }

    /// Whether the log has the entry with this index and term.
    #[inline]
    pub fn contains(&self, position: Position) -> bool {
        self.term(position.index) == Some(position.term)
    }

    /// Returns the latest configuration, committed or not, with the index of its entry.
    #[inline]
    pub fn configuration(&self) -> &(Index, Configuration) {
        self.configurations.latest()
    }

    /// Whether `id` is a voter in the configuration at log index `commit`, or in any later configuration.
    pub(super) fn may_vote(&self, id: MemberId, commit: Index) -> bool {
        self.configurations.may_vote(id, commit)
    }

    /// Finds the last entry at or before `index` whose term is at most `term`. This is the latest point at which this
    /// log can match another log that has `term` at `index`. The entry may have been compacted.
    pub(super) fn last_up_to(&self, index: Index, term: Term) -> Position {
        let mut index = index.min(self.last_index());
        while self.term(index).is_some_and(|own| own > term) {
            index -= 1;
        }
        Position { index, term: self.term(index).unwrap_or(0) }
    }

    /// Copies the group membership from the log that this log replaces. This is a deliberate bug, used only for
    /// mutation testing.
    pub(super) fn keep_configuration_of(&mut self, replaced: &Log) {
        let (_, configuration) = *replaced.configuration();
        self.configurations = Configurations::new(self.start.index, configuration);
    }

    /// Copies up to `count` entries, starting at `index`.
    pub(super) fn copy(&self, index: Index, count: usize) -> Vec<Entry> {
        let from = (index - self.start.index - 1) as usize;
        let to = self.entries.len().min(from + count);
        let (front, back) = self.entries.as_slices();
        let mut copied = Vec::with_capacity(to - from);
        copied.extend_from_slice(&front[from.min(front.len())..to.min(front.len())]);
        copied.extend_from_slice(&back[from.saturating_sub(front.len())..to.saturating_sub(front.len())]);
        copied
    }

    #[inline]
    pub(super) fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if let Payload::Configuration(configuration) = entry.payload {
            self.configurations.push(self.last_index(), configuration);
        }
    }

    /// Removes the entries after `index` and returns them.
    pub(super) fn truncate(&mut self, index: Index) -> Vec<Entry> {
        assert!(index >= self.snapshot.last.index, "entries in a snapshot must not be truncated");
        self.configurations.truncate(index);
        self.entries.drain(self.entries.len().min((index - self.start.index) as usize)..).collect()
    }

    /// Takes a new snapshot of the state at `index`. Discards the entries that the snapshot covers, except for the last
    /// `trailing` of them.
    pub(super) fn compact(&mut self, index: Index, state: u64, bytes: u64, trailing: u64) {
        let term = self.term(index).expect("the compacted index is in the log");
        let configuration = self.configurations.at(index);
        self.snapshot = Snapshot { last: Position { term, index }, configuration, state, bytes };
        let gone = index.saturating_sub(trailing);
        if gone > self.start.index {
            let term = self.term(gone).expect("the new start index is in the log");
            self.entries.drain(..(gone - self.start.index) as usize);
            self.start = Position { term, index: gone };
            self.configurations.compact(gone);
        }
    }
}
