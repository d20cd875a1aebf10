//! The message groups of an SQS FIFO queue: only the oldest message of each group can be delivered.
//!
//! SQS can return several messages of a group in one batch, which the consumer must process in order. Delivering them
//! one at a time gives the same order and concurrency.

use std::collections::BTreeSet;

/// The messages of each group, by message number.
#[derive(Clone, Default)]
pub(super) struct Groups {
    /// The group and number of every message.
    members: BTreeSet<(u64, u32)>,
    /// The messages that are ready but blocked by an older message of the same group.
    blocked: BTreeSet<u32>,
}

impl Groups {
    pub(super) fn add(&mut self, group: u64, message: u32) {
        self.members.insert((group, message));
    }

    /// Blocks a newly ready message if its group has an older message. Returns whether the message was blocked.
    pub(super) fn block(&mut self, group: u64, message: u32) -> bool {
        let is_behind = self.oldest(group).is_some_and(|oldest| oldest < message);
        if is_behind {
            self.blocked.insert(message);
        }
        is_behind
    }

    /// Removes a message from its group. Returns the group's next message if this unblocks it.
    pub(super) fn remove(&mut self, group: u64, message: u32) -> Option<u32> {
        self.members.remove(&(group, message));
        self.blocked.remove(&message);
        self.oldest(group).filter(|next| self.blocked.remove(next))
    }

    /// Removes all messages for which `keep` returns false. `keep` must return false for every blocked message.
    pub(super) fn retain(&mut self, keep: impl Fn(u32) -> bool) {
        self.members.retain(|(_, message)| keep(*message));
        self.blocked.clear();
    }

    /// The number of blocked messages.
    pub(super) fn blocked(&self) -> usize {
        self.blocked.len()
    }

    fn oldest(&self, group: u64) -> Option<u32> {
        self.members.range((group, 0)..=(group, u32::MAX)).next().map(|(_, message)| *message)
    }
}
