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

/// How a member is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// One message at a time, until the logs are known to meet.
    Probe {
        /// Whether one is under way.
        waits: bool,
    },
    /// Entries as they come.
    Stream,
    /// A snapshot, for one whose next entry is gone.
    Snapshot {
        /// Which.
        snapshot: Snapshot,
        /// How many bytes of it have arrived.
        received: u64,
    },
}

/// What a leader knows of a member.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The last entry that the member is known to have, safe on its disk.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    /// How it is sent to.
    pub flow: Flow,
    /// The last entry of each message under way.
    pub(super) in_flight: VecDeque<Index>,
    /// The last round of heartbeats that it has answered.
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

    /// Nothing is known but where the leader's own log ends.
    pub(super) fn reset(&mut self, last: Index) {
        (self.matched, self.next, self.round) = (0, last + 1, Round::default());
        self.probe(last + 1);
    }

    pub(super) fn probe(&mut self, next: Index) {
        self.flow = Flow::Probe { waits: false };
        self.next = next;
        self.in_flight.clear();
    }

    /// The member has all up to `matched`. Whether that is news.
    #[inline]
    pub(super) fn advance(&mut self, matched: Index) -> bool {
        // Answers may overtake each other.
        let is_news = matched > self.matched;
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
        is_news
    }
}
