//! The messages that Raft members exchange.

use std::fmt;

use sim_core::Time;

use super::log::{Entry, Index, Position, Snapshot, Term};

/// A round of heartbeats; later ones are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Round {
    /// Its number, from 1.
    pub number: u64,
    /// When it was sent, by the leader's clock.
    pub sent: Time,
}

/// A message and the term of its sender; a vote that is only asked for tentatively is for the term after that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's term, or the one that a tentative vote is about.
    pub term: Term,
    /// What it says.
    pub body: Body,
}

/// What a message says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// "Vote for me."
    Vote {
        /// The end of the candidate's log.
        last: Position,
        /// Whether it only asks if it would get the vote ("PreVote").
        tentative: bool,
        /// Whether the leader has asked it to stand: then nobody protects the leader.
        transfer: bool,
    },
    /// The answer to a vote.
    Voted {
        /// Whether it was tentative.
        tentative: bool,
        /// Yes or no.
        granted: bool,
    },
    /// "Add these entries after that one."
    Append {
        /// The entry before them.
        previous: Position,
        /// What to add; may be empty.
        entries: Vec<Entry>,
        /// How far the leader knows the log to be committed.
        commit: Index,
    },
    /// "My log is yours up to here, and safe."
    Appended {
        /// The last entry known to be the same.
        matched: Index,
    },
    /// "I do not have the entry that yours come after."
    Conflict {
        /// The index of that entry.
        previous: Index,
        /// The last entry up to there that the two logs may share.
        hint: Position,
    },
    /// "I still lead."
    Heartbeat {
        /// How far the log that the receiver is known to have is committed.
        commit: Index,
        /// Which round this is.
        round: Round,
    },
    /// "You lead."
    Heard {
        /// The round that is answered.
        round: Round,
    },
    /// A part of a snapshot.
    Chunk {
        /// Which snapshot.
        snapshot: Snapshot,
        /// The first byte of this part.
        offset: u64,
        /// How many bytes it has.
        bytes: u64,
    },
    /// "I have the snapshot up to here."
    Received {
        /// The last entry of that snapshot.
        index: Index,
        /// How many bytes are there: where the next part begins.
        bytes: u64,
    },
    /// "Stand for election now", to whom the leader hands over.
    Stand,
    /// A follower asks how far the log is committed, to answer a read.
    Read {
        /// The follower's number for it.
        read: u64,
    },
    /// The leader's answer to that.
    ReadAt {
        /// The follower's number for it.
        read: u64,
        /// Whoever has applied this entry may answer.
        index: Index,
    },
}

impl Message {
    /// Whether this one, sent right after `earlier`, says all that it does. If so, it says the most that either does.
    pub(super) fn includes(&mut self, earlier: &Message) -> bool {
        match (&mut self.body, &earlier.body) {
            (Body::Appended { matched }, Body::Appended { matched: before }) if self.term == earlier.term => {
                *matched = (*matched).max(*before);
                true
            }
            _ => false,
        }
    }
}

impl Body {
    /// Whether it is a heartbeat or the answer to one.
    pub(super) const fn is_heartbeat(&self) -> bool {
        matches!(self, Body::Heartbeat { .. } | Body::Heard { .. })
    }

    /// Whether only a leader says so.
    pub(super) const fn is_leaders(&self) -> bool {
        matches!(self, Body::Append { .. } | Body::Heartbeat { .. } | Body::Chunk { .. })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// As transcripts show it.
impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.body {
            Body::Vote { last, tentative, transfer } => {
                let kind = if *tentative { "would you vote for me" } else { "vote for me" };
                write!(f, "{kind}, log ends at {last}{}", if *transfer { ", as the leader wishes" } else { "" })
            }
            Body::Voted { tentative, granted } => f.write_str(match (tentative, granted) {
                (true, true) => "I would",
                (true, false) => "I would not",
                (false, true) => "yes",
                (false, false) => "no",
            }),
            Body::Append { previous, entries, commit } => {
                write!(f, "append {} after {previous}, committed {commit}", entries.len())
            }
            Body::Appended { matched } => write!(f, "have all up to {matched}"),
            Body::Conflict { previous, hint } => write!(f, "do not have {previous}, perhaps {hint}"),
            Body::Heartbeat { commit, round } => write!(f, "heartbeat {}, committed {commit}", round.number),
            Body::Heard { round } => write!(f, "heard {}", round.number),
            Body::Chunk { snapshot, offset, bytes } => {
                write!(f, "snapshot {} bytes {offset}..{} of {}", snapshot.last, offset + bytes, snapshot.bytes)
            }
            Body::Received { index, bytes } => write!(f, "have {bytes} bytes of snapshot {index}"),
            Body::Stand => write!(f, "stand for election"),
            Body::Read { read } => write!(f, "read {read}"),
            Body::ReadAt { read, index } => write!(f, "read {read} at {index}"),
        }?;
        write!(f, " (term {})", self.term)
    }
}
