//! Bugs from real Raft implementations, which tests enable to show that the checks detect them (mutation testing).
//!
//! Outside tests, the bugs are compiled out unless the `mutants` feature is enabled. `tests/mod.rs` has the
//! command that searches for them, and its results.
//!
//! Three known bugs are not included:
//!
//! - Append ABA, a late disk acknowledgement for entries that were replaced, cannot occur. A member processes its own
//!   acknowledgements in order with those to others, so they finish before it leads again.
//! - An applied index that is not atomic with the state is a defect in the state machine, not in Raft.
//! - The erratum on single-server membership changes does not apply, because all changes use joint consensus.
//!   [`Mutant::SingleStep`] shows what happens without it.

use crate::support::labelled::labelled;

labelled! {
    /// A deliberate bug that tests can enable in the Raft implementation.
    pub enum Mutant {
        /// Commits entries of earlier terms by counting their replicas (Raft paper, figure 8).
        Figure8 = "figure 8",
        /// Changes any number of voters in one step, without joint consensus.
        SingleStep = "single step",
        /// Truncates the log at the start of every append, even if the existing entries match the new ones.
        OverTruncate = "over-truncate",
        /// Compares logs by length first, then by term.
        LogCompare = "log compare",
        /// Confirms a read when one member fewer than a majority has responded.
        ReadQuorum = "read quorum",
        /// The leader commits entries without waiting for a quorum.
        LonelyCommit = "lonely commit",
        /// Counts only the new voters during joint consensus, when the old voters must agree too.
        JointIgnored = "joint ignored",
        /// Answers reads before an entry of the leader's own term is committed.
        ReadEarly = "early read",
        /// Counts a response to an earlier heartbeat round as a response to the latest.
        ReadReuse = "reused read",
        /// The leader serves reads from its local state without confirming its leadership.
        LocalRead = "local read",
        /// Sends an append instead of the snapshot when the preceding entry has been compacted, and gives that entry's
        /// term as 0.
        ZeroTerm = "zero term",
        /// Counts acknowledgements from earlier terms.
        StaleAcks = "stale acks",
        /// The leader computes the commit index from the middle element of the match indices without sorting them
        /// first.
        Unsorted = "unsorted progress",
        /// Accepts a snapshot that ends before the member's commit index.
        SnapshotRace = "snapshot race",
        /// Keeps the old log's membership after installing a snapshot, instead of using the snapshot's.
        StaleMembership = "stale membership",
        /// A leader counts its own entries before they are on its disk.
        Unflushed = "unflushed entry",
        /// A member responds before its write is synced to disk.
        EarlyAnswer = "early answer",
        /// A member forgets its vote when it restarts.
        LostVote = "lost vote",
        /// Serves lease reads during a leadership transfer.
        TransferRead = "transfer read",
        /// The leader ignores a rejected append if more than fifty entries conflict, so the follower never catches up.
        ConflictLivelock = "conflict livelock",
    }
}
