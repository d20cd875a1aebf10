//! The kinds of harm that an incident can describe.
//!
//! This is the only definition of harm. Incidents are detected for these kinds, and everything else relies on those
//! incidents: runs, comparisons, advice, fault searches, release verdicts, the health view and interactive sessions.

use serde::{Deserialize, Serialize};

use crate::results::DegradedPeriod;

/// What went wrong in an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// Client requests failed, were slow or got no response.
    Requests,
    /// Messages or records waited much longer than usual, because consumers did not keep up.
    Backlog,
    /// Messages or records were dead-lettered, dropped or skipped, so they were never processed.
    DeadLetters,
    /// Many messages or records were delivered more than once.
    Redelivery,
    /// An operation that must run once, such as a charge, ran again.
    RepeatedOperations,
    /// Acknowledged writes or stored records were lost.
    LostWrites,
    /// Reads missed an acknowledged write.
    StaleReads,
    /// Clients got a fallback instead of a full response.
    DegradedResponses,
    /// A node drain could not evict its pods.
    BlockedDrain,
    /// A rollout neither finished nor rolled back.
    BlockedRollout,
}

impl Harm {
    /// Every kind of harm.
    pub const ALL: &[Harm] = &[
        Harm::Requests,
        Harm::Backlog,
        Harm::DeadLetters,
        Harm::Redelivery,
        Harm::RepeatedOperations,
        Harm::LostWrites,
        Harm::StaleReads,
        Harm::DegradedResponses,
        Harm::BlockedDrain,
        Harm::BlockedRollout,
    ];

    /// The identifier in machine-readable output, such as "dead_letters".
    pub fn id(self) -> &'static str {
        &self.metric()["harm.".len()..]
    }

    /// The kind of harm with this [identifier](Harm::id).
    pub fn from_id(id: &str) -> Option<Harm> {
        Harm::ALL.iter().copied().find(|harm| harm.id() == id)
    }

    /// The human-readable name, such as "dead letters".
    pub fn label(self) -> String {
        match self {
            Harm::Requests => "failed or slow requests".to_owned(),
            harm => harm.id().replace('_', " "),
        }
    }

    /// The name of the run-level metric that sums the [sizes](DegradedPeriod::size) of all incidents with this kind of
    /// harm.
    pub const fn metric(self) -> &'static str {
        match self {
            Harm::Requests => "harm.requests",
            Harm::Backlog => "harm.backlog",
            Harm::DeadLetters => "harm.dead_letters",
            Harm::Redelivery => "harm.redelivery",
            Harm::RepeatedOperations => "harm.repeated_operations",
            Harm::LostWrites => "harm.lost_writes",
            Harm::StaleReads => "harm.stale_reads",
            Harm::DegradedResponses => "harm.degraded_responses",
            Harm::BlockedDrain => "harm.blocked_drain",
            Harm::BlockedRollout => "harm.blocked_rollout",
        }
    }

    /// What the [size](DegradedPeriod::size) of an incident counts.
    pub const fn unit(self) -> &'static str {
        match self {
            Harm::Requests | Harm::DegradedResponses => "requests",
            Harm::Backlog | Harm::DeadLetters | Harm::Redelivery => "messages",
            Harm::RepeatedOperations => "operations",
            Harm::LostWrites => "writes",
            Harm::StaleReads => "reads",
            Harm::BlockedDrain => "nodes",
            Harm::BlockedRollout => "rollouts",
        }
    }

    /// Whether the harm violates a data invariant. Such harm remains after the system has recovered.
    pub const fn is_permanent(self) -> bool {
        matches!(self, Harm::DeadLetters | Harm::RepeatedOperations | Harm::LostWrites)
    }

    /// The kinds of harm whose decrease makes up for more of this one. For example, a message that is no longer
    /// dead-lettered is redelivered instead.
    pub const fn outweighed_by(self) -> &'static [Harm] {
        match self {
            Harm::Redelivery => &[Harm::DeadLetters, Harm::Backlog],
            _ => &[],
        }
    }
}

impl DegradedPeriod {
    /// The kind of harm, which follows from [`kind`](Self::kind).
    pub fn harm(&self) -> Harm {
        Harm::from_id(&self.kind).unwrap_or(Harm::Requests)
    }

    /// How many requests, messages or other [units](Harm::unit) were harmed.
    pub fn size(&self) -> u64 {
        self.failed + self.late
    }
}
