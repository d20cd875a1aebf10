//! The messages that Raft members exchange.

use std::fmt;

use sim_core::Time;

use super::log::{Entry, Index, Position, Snapshot, Term};

/// Identifies one round of heartbeats from the leader to all members. Later rounds compare as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Round {
    /// The round's sequence number, starting at 1.
    pub number: u64,
    /// When the round was sent, by the leader's clock.
    pub sent: Time,
}

/// A Raft message with its term. A pre-vote request carries the sender's term plus one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The sender's term or, for a pre-vote, the term that the election would have.
    pub term: Term,
    /// The message's content.
    pub body: Body,
}

/// The content of a Raft message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A vote or pre-vote request (RequestVote).
    Vote {
        /// The end of the candidate's log.
        last: Position,
        /// Whether this is a pre-vote.
        tentative: bool,
        /// Whether this is part of a leadership transfer, so that members vote even if they have a current leader.
        transfer: bool,
    },
    /// The response to a vote request.
    Voted {
        /// Whether the request was a pre-vote.
        tentative: bool,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// A request to append entries (AppendEntries).
    Append {
        /// The entry that precedes the new ones.
        previous: Position,
        /// The entries to append, which may be none.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Acknowledges that the sender's log matches the leader's and is durable, up to `matched`.
    Appended {
        /// The index of the last entry known to match the leader's log.
        matched: Index,
    },
    /// Rejects an append, because the sender lacks the preceding entry.
    Conflict {
        /// The index of the missing entry.
        previous: Index,
        /// The sender's last entry, at or before `previous`, that could match the leader's log.
        hint: Position,
    },
    /// A heartbeat from the leader.
    Heartbeat {
        /// The leader's commit index, capped at the last entry that the receiver is known to have.
        commit: Index,
        /// The heartbeat round that this message belongs to.
        round: Round,
    },
    /// The response to a heartbeat.
    Heard {
        /// The heartbeat round being acknowledged.
        round: Round,
    },
    /// A part of a snapshot.
    Chunk {
        /// The snapshot being sent.
        snapshot: Snapshot,
        /// The first byte of this part.
        offset: u64,
        /// The size of this part in bytes.
        bytes: u64,
    },
    /// Acknowledges a snapshot chunk.
    Received {
        /// Identifies the snapshot by the index of its last entry.
        index: Index,
        /// The number of bytes received, which is the offset of the next chunk.
        bytes: u64,
    },
    /// Tells the target of a leadership transfer to start an election immediately (TimeoutNow).
    Stand,
    /// A follower asks the leader for the commit index, so that it can serve a linearizable read.
    Read {
        /// The follower's ID for the read.
        read: u64,
    },
    /// The leader's response to `Read`.
    ReadAt {
        /// The follower's ID for the read.
        read: u64,
        /// The index that the follower must have applied before it serves the read.
        index: Index,
    },
}

impl Message {
    /// Merges `earlier` into this message if both acknowledge appends in the same term. Returns whether it did.
    pub(super) fn absorb(&mut self, earlier: &Message) -> bool {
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
    /// Whether this message is a heartbeat or a heartbeat response.
    pub(super) const fn is_heartbeat(&self) -> bool {
        matches!(self, Body::Heartbeat { .. } | Body::Heard { .. })
    }

    /// Whether this is an append, heartbeat or snapshot chunk, which only a leader sends.
    pub(super) const fn is_from_leader(&self) -> bool {
        matches!(self, Body::Append { .. } | Body::Heartbeat { .. } | Body::Chunk { .. })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// Formats the message for transcripts.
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
