//! Bugs from real Raft implementations, which tests enable to show that the checks detect them (mutation testing).
//!
//! Outside tests, the bugs are compiled out unless the `mutants` feature is enabled.

use crate::support::labelled::labelled;

labelled! {
    /// One bug.
    pub enum Mutant {
        /// Commits entries of earlier terms by counting who has them (Raft paper, figure 8).
        Figure8 = "figure 8",
        /// Changes the voters in one step, however many change.
        SingleStep = "single step",
        /// Cuts the log after the point where an append begins, even where the entries are the same.
        OverTruncate = "over-truncate",
        /// Compares logs by length first, then by term.
        LogCompare = "log compare",
        /// Confirms reads with one answer less than a majority.
        ReadQuorum = "read quorum",
        /// A leader commits what it alone has.
        LonelyCommit = "lonely commit",
        /// Counts the new voters only while old and new ones must agree.
        JointIgnored = "joint ignored",
        /// Answers reads before an entry of the leader's own term is committed.
        ReadEarly = "early read",
        /// Takes the answer to an earlier round of heartbeats for one to the latest.
        ReadReuse = "reused read",
        /// A leader answers reads from what it has, without asking anybody.
        LocalRead = "local read",
        /// Says that the entry before an append had term 0 once that entry is gone, instead of sending the snapshot.
        ZeroTerm = "zero term",
        /// Counts what members said in earlier terms.
        StaleAcks = "stale acks",
        /// Takes the middle of a list that nobody has sorted.
        Unsorted = "unsorted progress",
        /// Accepts a snapshot that is older than what is committed.
        SnapshotRace = "snapshot race",
        /// Keeps the members of the log that a snapshot replaced.
        StaleMembership = "stale membership",
        /// A leader counts its own entries before they are on its disk.
        Unflushed = "unflushed entry",
        /// Answers before the disk has it.
        EarlyAnswer = "early answer",
        /// Forgets on a restart for whom it voted.
        LostVote = "lost vote",
        /// Answers reads under the lease while it hands over.
        TransferRead = "transfer read",
        /// Gives up where more than fifty entries are in conflict.
        ConflictLivelock = "conflict livelock",
    }
}
