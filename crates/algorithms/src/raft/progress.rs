//! A leader's replication progress and flow control for each follower.
//!
//! While the leader does not know where a follower's log ends, it **probes** with one message at a time. Once the logs
//! match, it **streams** entries, up to a limit of messages in flight. A follower that needs compacted entries receives
//! a **snapshot**, one chunk at a time; an interrupted transfer resumes where it stopped.
//!
//! Source: etcd's progress tracker.

use std::collections::VecDeque;

use super::log::{Index, Snapshot};
use super::message::Round;

/// The mode in which the leader replicates to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// Sends one message at a time, until the logs are known to match.
    Probe {
        /// Whether a probe is in flight.
        waits: bool,
    },
    /// Sends entries as they are appended.
    Stream,
    /// Sends a snapshot, because the member's next entry has been compacted.
    Snapshot {
        /// The snapshot being sent.
        snapshot: Snapshot,
        /// The number of snapshot bytes that the member has received.
        received: u64,
    },
}

/// The leader's record of one member's replication progress.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The last entry that the member is known to have, safe on its disk.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    /// The replication mode.
    pub flow: Flow,
    /// The last index of each append message in flight.
    pub(super) in_flight: VecDeque<Index>,
    /// The latest heartbeat round that the member has acknowledged.
    pub(super) round: Round,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress {
            matched: 0,
            next: 1,
            flow: Flow::Probe { waits: false },
            in_flight: VecDeque::new(),
            round: Round::default(),
        }
    }

    /// Whether the member is being sent a snapshot.
    pub fn needs_snapshot(&self) -> bool {
        matches!(self.flow, Flow::Snapshot { .. })
    }

    /// Discards the progress, and starts probing after the leader's `last` index.
    pub(super) fn reset(&mut self, last: Index) {
        (self.matched, self.next, self.round) = (0, last + 1, Round::default());
        self.probe(last + 1);
    }

    pub(super) fn probe(&mut self, next: Index) {
        self.flow = Flow::Probe { waits: false };
        self.next = next;
        self.in_flight.clear();
    }

    /// Records that the member has all entries up to `matched`. Returns whether that advances its match index.
    #[inline]
    pub(super) fn advance(&mut self, matched: Index) -> bool {
        // Never lower the match index, because responses can arrive out of order.
        let advanced = matched > self.matched;
        self.matched = self.matched.max(matched);
        let matched = self.matched;
        while self.in_flight.front().is_some_and(|last| *last <= matched) {
            self.in_flight.pop_front();
        }
        let is_behind = matches!(self.flow, Flow::Snapshot { snapshot, .. } if matched < snapshot.last.index);
        if !is_behind && self.flow != Flow::Stream {
            self.flow = Flow::Stream;
            self.in_flight.clear();
            self.next = matched + 1;
        }
        self.next = self.next.max(matched + 1);
        advanced
    }
}
