//! What a group is set to.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, forward_check};

use super::mutant::Mutant;
use crate::support::refuse::refuse;

/// How reads that must see every write are answered without an entry in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Reads {
    /// The leader asks a quorum whether it still leads ("ReadIndex"): right whatever clocks do.
    #[default]
    Confirmed,
    /// For so long after a quorum has last heard of it, the leader takes that for granted: quicker, and wrong where
    /// clocks run so differently that another leader may be elected meanwhile.
    Lease(SimDuration),
}

/// What all members of a group are set to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// A member that has not heard of a leader for a time between these two, drawn each time, stands for election.
    pub election_timeout: (SimDuration, SimDuration),
    /// How often a leader tells that it still leads.
    pub heartbeat: SimDuration,
    /// Whether a member first asks if it would be elected, and raises the term only then: one that was cut off does no
    /// harm when it comes back.
    pub pre_vote: bool,
    /// Whether a leader that no quorum answers steps down, and who hears a leader votes for nobody else.
    pub check_quorum: bool,
    /// etcd's rule: whoever learns of a higher term begins to wait anew. By the paper's Figure 2 only a vote that was
    /// given, or a word from the leader, does that.
    pub wait_on_new_term: bool,
    /// How reads are answered.
    pub reads: Reads,
    /// The most entries of one message.
    pub batch: u32,
    /// The most messages with entries that are under way to one member.
    pub in_flight: u32,
    /// The most bytes of a snapshot in one message.
    pub chunk: u64,
    /// Whether a sync of the disk may begin while another one is under way.
    pub overlapping_syncs: bool,
    /// How many entries before a snapshot are kept for those who are a little behind.
    pub trailing: u64,
    /// The bug that the members have.
    #[cfg(any(test, feature = "mutants"))]
    #[serde(skip)]
    pub mutant: Option<Mutant>,
}

/// etcd's timeouts.
impl Default for Settings {
    fn default() -> Settings {
        Settings {
            election_timeout: (SimDuration::from_secs(1), SimDuration::from_secs(2)),
            heartbeat: SimDuration::from_millis(100),
            pre_vote: true,
            check_quorum: true,
            wait_on_new_term: false,
            reads: Reads::Confirmed,
            batch: 256,
            in_flight: 64,
            chunk: 1 << 20,
            overlapping_syncs: false,
            trailing: 5_000,
            #[cfg(any(test, feature = "mutants"))]
            mutant: None,
        }
    }
}

impl Settings {
    /// Whether the members have this bug.
    #[inline]
    pub(super) fn has(&self, bug: Mutant) -> bool {
        #[cfg(any(test, feature = "mutants"))]
        return self.mutant == Some(bug);
        #[cfg(not(any(test, feature = "mutants")))]
        return {
            let _ = bug;
            false
        };
    }

    /// What is wrong with the settings, if anything is.
    ///
    /// # Errors
    ///
    /// One sentence about the first thing that is wrong.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let (shortest, longest) = self.election_timeout;
        refuse!(shortest > longest, "election_timeout", "{shortest} is longer than {longest}");
        refuse!(self.heartbeat == SimDuration::ZERO, "heartbeat", "a leader cannot tell all the time that it leads");
        refuse!(
            self.heartbeat >= shortest,
            "heartbeat",
            "every {} is too rare for members who wait {shortest} for one",
            self.heartbeat
        );
        refuse!(self.batch == 0, "batch", "a message without entries brings nothing forward");
        refuse!(self.in_flight == 0, "in_flight", "without a message under way nothing arrives");
        refuse!(self.chunk == 0, "chunk", "a snapshot in parts of nothing never arrives");
        if let Reads::Lease(lease) = self.reads {
            refuse!(
                !self.check_quorum,
                "reads",
                "a lease needs check_quorum, or members vote for another leader meanwhile"
            );
            refuse!(
                lease >= shortest,
                "reads",
                "another leader may be elected after {shortest}, before a lease of {lease} ends"
            );
        }
        Ok(())
    }

    forward_check!(pub fn check(&self));
}
