//! Crash recovery: the state that remains on a member's disk after a crash.
//!
//! A member changes its term, vote and log in memory and writes each change to disk, so the disk holds a prefix of
//! those writes. Instead of keeping a second copy of the log, the journal records how to undo each write that is not
//! yet synced, which is nearly free for an append. After a crash, the lost writes are undone in reverse order.
//!
//! ```text
//! write 7     write 8     write 9        write 10
//! ── synced ──┼── written ──────────────┼── in flight ──
//! survives     survives a process crash,  lost
//! any crash    but not a power failure
//! ```
//!
//! Not modelled: silent disk corruption, such as flipped bits and misdirected writes.

use std::collections::VecDeque;

use super::configuration::MemberId;
use super::log::{Entry, Index, Log, Term};

/// The sequence number of a member's disk write, starting at 1.
pub type WriteId = u64;

/// The kind of crash, which determines the writes that are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Loss {
    /// A process crash: writes already handed to the operating system survive.
    Process,
    /// A power failure: only synced writes survive.
    Power,
    /// A power failure with a torn write: this many entries of the first unsynced write also survive.
    Torn(u32),
    /// The disk is lost. The member has forgotten its votes, so it must be removed from the group before it restarts.
    /// Otherwise it could vote twice in a term and elect two leaders.
    Disk,
}

/// A member's persistent election state: its current term, and the candidate that it voted for in that term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ballot {
    pub(super) term: Term,
    pub(super) vote: Option<MemberId>,
}

/// How to undo a write.
#[derive(Clone, Debug)]
pub(super) struct Undo {
    pub(super) ballot: Ballot,
    /// The last index that the write left unchanged.
    pub(super) kept: Index,
    /// The entries after `kept` that the write removed.
    pub(super) removed: Vec<Entry>,
    /// The previous log, if this write replaced it with a snapshot.
    pub(super) replaced: Option<Box<Log>>,
}

/// The writes that have not been synced yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    undos: VecDeque<Undo>,
    /// The last synced write. `undos` starts with the record of the write after it.
    pub(super) synced: WriteId,
    /// The last write that has been handed to the operating system, whether or not it has been synced.
    pub(super) written: WriteId,
}

impl Journal {
    /// The number of the last write.
    #[inline]
    pub(super) fn last(&self) -> WriteId {
        self.synced + self.undos.len() as u64
    }

    pub(super) fn push(&mut self, undo: Undo) -> WriteId {
        self.undos.push_back(undo);
        self.last()
    }

    pub(super) fn sync(&mut self, write: WriteId) {
        self.undos.drain(..(write - self.synced) as usize);
        self.synced = write;
    }

    /// The highest log index that would survive a power failure.
    pub(super) fn safe(&self, log: &Log) -> Index {
        let replaced = self.undos.iter().any(|undo| undo.replaced.is_some());
        match replaced {
            true => 0,
            false => self.undos.iter().map(|undo| undo.kept).min().unwrap_or(log.last_index()),
        }
    }

    /// Rolls the term, vote and log back to what the disk holds after a crash.
    pub(super) fn recover(&mut self, loss: Loss, ballot: &mut Ballot, log: &mut Log) {
        let survives = match loss {
            Loss::Process => self.written,
            Loss::Power | Loss::Torn(_) => self.synced,
            Loss::Disk => unreachable!("an empty disk has nothing to recover"),
        };
        let end = self.last();
        while self.last() > survives {
            let undo = self.undos.pop_back().expect("an unsynced write has an undo record");
            let torn = match loss {
                // Keep the first entries of the torn write. This applies only to appends: a partly written snapshot is
                // discarded, and a write without entries is atomic.
                Loss::Torn(entries) if self.last() == survives && undo.replaced.is_none() => {
                    let added = (log.last_index() - undo.kept).min(u64::from(entries));
                    (added > 0).then(|| (*ballot, log.copy(undo.kept + 1, added as usize)))
                }
                _ => None,
            };
            match undo.replaced {
                Some(replaced) => *log = *replaced,
                None => {
                    log.truncate(undo.kept);
                    undo.removed.into_iter().for_each(|entry| log.push(entry));
                }
            }
            *ballot = undo.ballot;
            if let Some((written, added)) = torn {
                *ballot = written;
                log.truncate(undo.kept);
                added.into_iter().for_each(|entry| log.push(entry));
            }
        }
        self.restart(end);
    }

    /// Discards the pending writes. Write IDs keep counting up, so that late completions of earlier writes are ignored.
    pub(super) fn restart(&mut self, last: WriteId) {
        self.undos.clear();
        (self.synced, self.written) = (last, last);
    }
}

#[cfg(test)]
mod tests {
    use sim_core::{RequestRng, Time};

    use super::super::{Configuration, Input, Member, MemberId, Members, Message, Position, Settings};
    use super::*;
    use crate::raft::{Body, Payload};

    /// Builds a follower with three synced entries of term 1. Two unsynced writes then replace the third entry with two
    /// entries of term 2.
    fn overwritten() -> Member {
        let configuration = Configuration::of(Members::first(3));
        let mut member = Member::new(MemberId(0), Settings::default(), configuration, RequestRng::new(1));
        let mut append = |term, previous, count| {
            let entries = vec![Entry { term, payload: Payload::Blank }; count];
            let message = Message { term, body: Body::Append { previous, entries, commit: 0 } };
            member.step(Time::ZERO, Input::Message(MemberId(1), message), &mut Vec::new());
        };
        append(1, Position::default(), 3);
        append(2, Position { term: 1, index: 2 }, 1);
        append(2, Position { term: 2, index: 3 }, 1);
        member.step(Time::ZERO, Input::Written(1), &mut Vec::new());
        member.step(Time::ZERO, Input::Synced(1), &mut Vec::new());
        member.step(Time::ZERO, Input::Written(2), &mut Vec::new());
        member
    }

    #[test]
    fn a_crash_loses_the_writes_that_did_not_reach_the_disk() {
        let left = |loss| {
            let mut member = overwritten();
            member.crash(loss);
            (member.log().last(), member.term())
        };
        assert_eq!(left(Loss::Power), (Position { term: 1, index: 3 }, 1));
        assert_eq!(left(Loss::Process), (Position { term: 2, index: 3 }, 2));
        assert_eq!(left(Loss::Torn(1)), (Position { term: 2, index: 3 }, 2));
        assert_eq!(left(Loss::Torn(0)), (Position { term: 1, index: 3 }, 1));
        assert_eq!(left(Loss::Disk), (Position::default(), 0));
    }
}
