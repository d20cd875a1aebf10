//! The replicated log: a sequence of entries, and a snapshot of the state produced by older entries.
//!
//! ```text
//! 1 2 3 4 5 6 7 8 9 10 11 12
//!         ^start    ^snapshot  ^last
//! gone ───┼── kept for followers that lag slightly
//! ```
//!
//! A command is a number whose meaning is defined by the group's owner, such as the index of a control plane decision
//! or of a client operation. An entry is therefore a plain 24-byte value, and one implementation serves every use.

use std::collections::VecDeque;

use super::configuration::{Configuration, Configurations, MemberId};

/// The number of an entry in the log, from 1; 0 is before the first.
pub type Index = u64;

/// The number of a leader's reign, from 1.
pub type Term = u64;

/// An entry's place in the log and the term that it was proposed in, which together name it: no two entries share both.
///
/// Positions compare as logs do in an election: a later term wins, then a longer log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The term of the leader that proposed it.
    pub term: Term,
    /// Its number in the log.
    pub index: Index,
}

/// What an entry says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// Nothing: a new leader begins its term with it, to learn what is committed.
    Blank,
    /// Something to be done by whoever owns the group.
    Command(u64),
    /// Who belongs to the group from this entry on.
    Configuration(Configuration),
}

/// One entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The term in which it was proposed.
    pub term: Term,
    /// What it says.
    pub payload: Payload,
}

/// The state that the log led to, in place of the entries up to `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last entry that it covers.
    pub last: Position,
    /// Who belonged to the group then.
    pub configuration: Configuration,
    /// The number under which its owner keeps the state.
    pub state: u64,
    /// How large it is: what is sent in chunks.
    pub bytes: u64,
}

/// Entries, and the snapshot that stands for those that are gone.
#[derive(Clone, Debug)]
pub struct Log {
    snapshot: Snapshot,
    /// The last entry that is gone.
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

    /// What stands for the entries that are no longer there.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The last entry that is no longer there.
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

    /// The entry at `index`, if it is there.
    #[inline]
    pub fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.start.index + 1)? as usize)
    }

    /// The term of the entry at `index`; `None` beyond the end and for what is gone, but for the last of it.
    #[inline]
    pub fn term(&self, index: Index) -> Option<Term> {
        match index == self.start.index {
            true => Some(self.start.term),
            false => self.get(index).map(|entry| entry.term),
        }
    }

    /// Whether the log has the entry of this place and term.
    #[inline]
    pub fn contains(&self, position: Position) -> bool {
        self.term(position.index) == Some(position.term)
    }

    /// The configuration that is in force, committed or not, and the entry that brought it.
    #[inline]
    pub fn configuration(&self) -> &(Index, Configuration) {
        self.configurations.latest()
    }

    /// Whether `id` votes, as far as somebody can tell who knows of commits up to `commit`.
    pub(super) fn may_vote(&self, id: MemberId, commit: Index) -> bool {
        self.configurations.may_vote(id, commit)
    }

    /// The last entry up to `index` whose term is at most `term`: the furthest at which two logs may still agree when one
    /// of them has `term` at `index`. It may be gone here.
    pub(super) fn last_up_to(&self, index: Index, term: Term) -> Position {
        let mut index = index.min(self.last_index());
        while self.term(index).is_some_and(|own| own > term) {
            index -= 1;
        }
        Position { index, term: self.term(index).unwrap_or(0) }
    }

    /// Takes over who belongs to the group from a log that is no longer in force: a bug, for tests.
    pub(super) fn keep_configuration_of(&mut self, replaced: &Log) {
        let (_, configuration) = *replaced.configuration();
        self.configurations = Configurations::new(self.start.index, configuration);
    }

    /// `count` entries from `index` on, or as many as there are.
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
        assert!(index >= self.snapshot.last.index, "what a snapshot covers is committed and stays");
        self.configurations.truncate(index);
        self.entries.drain(self.entries.len().min((index - self.start.index) as usize)..).collect()
    }

    /// Puts a snapshot of the state at `index` into the place of the one before, and lets all entries go that are more than
    /// `trailing` before its end.
    pub(super) fn compact(&mut self, index: Index, state: u64, bytes: u64, trailing: u64) {
        let term = self.term(index).expect("only what is there can be compacted");
        let configuration = self.configurations.at(index);
        self.snapshot = Snapshot { last: Position { term, index }, configuration, state, bytes };
        let gone = index.saturating_sub(trailing);
        if gone > self.start.index {
            let term = self.term(gone).expect("it was there until now");
            self.entries.drain(..(gone - self.start.index) as usize);
            self.start = Position { term, index: gone };
            self.configurations.compact(gone);
        }
    }
}
