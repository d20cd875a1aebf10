//! Kafka's partition assignors, as functions of the group's members and their previous assignments.
//!
//! `Range` assigns each topic separately in contiguous blocks, so with many single-partition topics the first member
//! gets them all. `RoundRobin` assigns the partitions of all topics in turn, and moves nearly all of them when
//! membership changes. `Sticky` lets each member keep its partitions up to its fair share, and distributes the rest.
//! `CooperativeSticky` does the same in two rebalances: the first revokes the partitions that move, and the second
//! assigns them. Partitions that do not move never pause.
//!
//! Source: Apache Kafka 4.0, `RangeAssignor`, `RoundRobinAssignor` and `AbstractStickyAssignor`.
//!
//! Not modelled: rack awareness, and the pairwise swaps with which Kafka balances members that have different
//! subscriptions. Instead, this module first assigns the partitions that have few eligible consumers, and then moves
//! partitions for as long as that improves the balance.

use std::collections::{BTreeMap, BTreeSet};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;

/// Partition assignment strategy of a consumer group.
///
/// Limitations: for consumers with different subscriptions, the sticky assignors only approximate Kafka's balancing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Assignor {
    /// Gives each consumer a contiguous range of partitions. Upstream: Kafka `RangeAssignor`.
    #[default]
    Range,
    /// Assigns partitions to consumers in turn. Upstream: Kafka `RoundRobinAssignor`.
    RoundRobin,
    /// Lets each consumer keep its partitions, up to its fair share. Upstream: Kafka `StickyAssignor`.
    Sticky,
    /// Like `Sticky`, but a rebalance pauses only the partitions that move.
    /// Upstream: Kafka `CooperativeStickyAssignor`.
    CooperativeSticky,
}

/// A topic number and a partition number.
pub type Partition = (u32, u32);

/// A member of a consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The topics that the member subscribes to.
    pub topics: BTreeSet<u32>,
    /// The partitions currently assigned to the member.
    pub owns: Vec<Partition>,
    /// The member's rank when the partitions do not divide evenly: members with a lower `turn` keep the extra
    /// partitions. In Kafka, this order is arbitrary.
    pub turn: u32,
}

/// Returns the partitions assigned to each member. `topics` holds the partition count of each topic.
pub fn assign(assignor: Assignor, topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    if members.is_empty() {
        return Vec::new();
    }
    match assignor {
        Assignor::Range => range(topics, members),
        Assignor::RoundRobin => round_robin(topics, members),
        Assignor::Sticky => sticky(topics, members),
        Assignor::CooperativeSticky => {
            let mut assigned = sticky(topics, members);
            // Leave a partition unassigned in this round if another member still owns it, because it must be revoked
            // first.
            let owned = members.iter().enumerate();
            let owners: BTreeMap<Partition, usize> =
                owned.flat_map(|(index, member)| member.owns.iter().map(move |owned| (*owned, index))).collect();
            for (index, partitions) in assigned.iter_mut().enumerate() {
                partitions.retain(|partition| owners.get(partition).is_none_or(|owner| *owner == index));
            }
            assigned
        }
    }
}

fn partitions(topics: &[u32]) -> impl Iterator<Item = Partition> {
    (0..).zip(topics).flat_map(|(topic, count)| (0..*count).map(move |number| (topic, number)))
}

fn range(topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    let mut assigned = vec![Vec::new(); members.len()];
    for (topic, &count) in (0..).zip(topics) {
        let readers: Vec<usize> = (0..members.len()).filter(|&index| members[index].topics.contains(&topic)).collect();
        let mut numbers = 0..count;
        for (rank, &index) in readers.iter().enumerate() {
            let one_more = rank < count as usize % readers.len();
            let share = count as usize / readers.len() + usize::from(one_more);
            assigned[index].extend(numbers.by_ref().take(share).map(|number| (topic, number)));
        }
    }
    assigned
}

fn round_robin(topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    let mut assigned = vec![Vec::new(); members.len()];
    let mut next = 0;
    for partition in partitions(topics) {
        let ahead = (next..next + members.len()).map(|index| index % members.len());
        if let Some(index) = ahead.into_iter().find(|&index| members[index].topics.contains(&partition.0)) {
            assigned[index].push(partition);
            next = index + 1;
        }
    }
    assigned
}

fn sticky(topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    if members.iter().all(|member| member.topics == members[0].topics) {
        sticky_same_topics(topics, members)
    } else {
        sticky_mixed_topics(topics, members)
    }
}

/// Sticky assignment for members with identical subscriptions. Their partition counts differ by at most one.
fn sticky_same_topics(topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    let mut left: BTreeSet<Partition> =
        partitions(topics).filter(|(topic, _)| members[0].topics.contains(topic)).collect();
    let least = left.len() / members.len();
    let mut larger_shares = left.len() % members.len();
    let mut assigned = vec![Vec::new(); members.len()];
    let mut by_turn: Vec<usize> = (0..members.len()).collect();
    by_turn.order_by_key(|&index| members[index].turn);
    for index in by_turn {
        let mut owned: Vec<Partition> =
            members[index].owns.iter().filter(|owned| left.contains(owned)).copied().collect();
        owned.order_by_key(|&(topic, number)| (number, topic));
        let keeps_more = owned.len() > least && larger_shares > 0;
        larger_shares -= usize::from(keeps_more);
        owned.truncate(least + usize::from(keeps_more));
        for partition in &owned {
            left.remove(partition);
        }
        assigned[index] = owned;
    }
    // Fill every member up to the minimum partition count, then give out the remaining partitions one per member.
    let mut left = left.into_iter().peekable();
    let mut short: Vec<usize> = (0..members.len()).filter(|&index| assigned[index].len() < least).collect();
    let mut even: Vec<usize> = (0..members.len()).filter(|&index| assigned[index].len() == least).collect();
    while !short.is_empty() {
        for &index in &short {
            assigned[index].extend(left.next());
        }
        even.extend(short.extract_if(.., |index| assigned[*index].len() >= least));
    }
    for (index, partition) in even.into_iter().zip(left) {
        assigned[index].push(partition);
    }
    assigned
}

/// Computes a sticky assignment for members with different subscriptions. Topics with few subscribers are assigned
/// first, to the least loaded member.
fn sticky_mixed_topics(topics: &[u32], members: &[Member]) -> Vec<Vec<Partition>> {
    let readers = |partition: &Partition| {
        let topic = partition.0;
        (0..members.len()).filter(move |&index| members[index].topics.contains(&topic))
    };
    let mut owners: BTreeMap<Partition, usize> = BTreeMap::new();
    let mut counts = vec![0; members.len()];
    let mut by_readers: Vec<Partition> =
        partitions(topics).filter(|partition| readers(partition).count() > 0).collect();
    by_readers.order_by_key(|partition| (readers(partition).count(), *partition));
    for partition in &by_readers {
        if let Some(owner) = readers(partition).find(|&index| members[index].owns.contains(partition)) {
            owners.insert(*partition, owner);
            counts[owner] += 1;
        }
    }
    let unowned: Vec<Partition> =
        by_readers.iter().filter(|partition| !owners.contains_key(partition)).copied().collect();
    for partition in &unowned {
        let least = readers(partition).min_by_key(|&index| counts[index]).expect("the topic has a subscriber");
        owners.insert(*partition, least);
        counts[least] += 1;
    }
    // Balance by moving the partitions without a previous owner first, because that disrupts no consumer. Each move
    // brings two members' partition counts closer together, so the loop terminates.
    for movable in [&unowned, &by_readers] {
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for partition in movable {
                let from = owners[partition];
                let to = readers(partition).min_by_key(|&index| counts[index]).expect("the topic has a subscriber");
                if counts[from] > counts[to] + 1 {
                    owners.insert(*partition, to);
                    counts[from] -= 1;
                    counts[to] += 1;
                    has_moved = true;
                }
            }
        }
    }
    let mut assigned = vec![Vec::new(); members.len()];
    for (partition, owner) in owners {
        assigned[owner].push(partition);
    }
    assigned
}
