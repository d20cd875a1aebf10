//! Seeded random tests of the database's pure state machines. They check that invariants hold while replicas fail and
//! writers contend for rows.

use std::collections::BTreeSet;

use sim_core::{Draw, Rng, Seed, SimDuration, Time};

use super::CopyId;
use super::leaderless::{LeaderlessState, LinkDelays};
use super::log_replication::{Commit, LogReplicationSettings, ShardReplicas, State, Synchronous};
use super::merge::Conflicts;
use super::rows::{Lock, Owner, Rows, TransactionId};

const MS: SimDuration = SimDuration::from_millis(1);

fn for_each_seed(seeds: u64, trial: impl Fn(&mut Rng)) {
    (0..seeds).for_each(|seed| trial(&mut Seed::new(seed).stream("trial")));
}

/// Runs a shard with majority commit through random link failures and leader crashes, and returns the number of lost
/// writes. `choose` picks the next leader, given the number of writes that each replica is missing.
fn count_lost_writes(rng: &mut Rng, choose: impl Fn(Vec<(u64, CopyId)>) -> Option<(u64, CopyId)>) -> u64 {
    let count = 3 + rng.below(3);
    let synchronous = Synchronous::Majority;
    let apply = MS * rng.below(3) as u64;
    let mut replicas =
        ShardReplicas::new(LogReplicationSettings { commit: Commit::Received, synchronous, patience: None, apply });
    for _ in 0..count {
        let id = replicas.add(Time::ZERO);
        replicas.place(id, MS * rng.below(30) as u64, 1.0);
    }
    let mut now = Time::ZERO;
    let mut lost = 0;
    for writer in 0..300 {
        now = now + MS * rng.below(20) as u64;
        let leader = replicas.leader().expect("there is always a leader");
        while replicas.committed(now).is_some() {}
        let other = CopyId(rng.below(count) as u16);
        match rng.below(20) {
            0..12 if replicas.state(leader) == State::Up => _ = replicas.write(now, rng.below(9) as u64, writer),
            12 | 13 if other != leader => {
                let state = [State::Cut, State::Frozen, State::Down][rng.below(3)];
                lost += replicas.set_state(now, other, state);
            }
            14..17 => lost += replicas.set_state(now, other, State::Up),
            17 => {
                lost += replicas.set_state(now, leader, State::Down);
                let others: Vec<CopyId> = replicas.ids().filter(|id| *id != leader).collect();
                // Replicas that were partitioned from the old leader are still running. Mark them as up, so that they
                // can be elected.
                for id in others.iter().filter(|id| replicas.state(**id) == State::Cut).collect::<Vec<_>>() {
                    replicas.set_state(now, *id, State::Up);
                }
                now = now + MS * 100;
                let candidates = others.into_iter().filter(|id| replicas.state(*id) == State::Up);
                let candidates: Vec<_> = candidates.map(|id| (replicas.missing(now, id), id)).collect();
                if 2 * candidates.len() > count
                    && let Some((_, next)) = choose(candidates)
                {
                    lost += replicas.promote(now, next).lost;
                    replicas.take_waiting().for_each(drop);
                }
            }
            _ => {}
        }
    }
    let leader = replicas.leader().expect("there is always a leader");
    replicas.set_state(now, leader, State::Up);
    (0..count as u16).for_each(|id| _ = replicas.set_state(now, CopyId(id), State::Up));
    replicas.check_recovered(now + MS * 100, MS * 100);
    lost
}

#[test]
fn majority_writes_survive_failover_to_the_most_up_to_date_replica() {
    for_each_seed(3_000, |rng| assert_eq!(count_lost_writes(rng, |candidates| candidates.into_iter().min()), 0));
    // Control: promoting the replica that lags most does lose writes.
    assert!((0..3_000).any(|seed| count_lost_writes(&mut Seed::new(seed).stream("trial"), |candidates| {
        candidates.into_iter().max()
    }) > 0));
}

#[test]
fn leaderless_replicas_eventually_converge() {
    for_each_seed(2_000, |rng| {
        let conflicts = [Conflicts::Siblings, Conflicts::Merge, Conflicts::LastWriterWins { clock_error: MS }];
        let conflicts = conflicts[rng.below(3)];
        let mut state = LeaderlessState::new(conflicts);
        let mut now = Time::ZERO;
        let mut lost = 0;
        let mut partitioned = [false; 3];
        for _ in 0..100 {
            now = now + MS * rng.below(30) as u64;
            let at = rng.below(3);
            let other = rng.below(3);
            if rng.chance(0.2) {
                // A replica that rejoins exchanges missed writes with all the others.
                partitioned[other] = !partitioned[other];
                if !partitioned[other] {
                    (0..3).for_each(|replica| lost += state.rejoin(now, replica, MS).1);
                }
                continue;
            }
            let link = |replica: usize| {
                let span = if replica == at { SimDuration::ZERO } else { MS * (1 + replica as u64) };
                (replica == at || !partitioned[replica] && !partitioned[at]).then_some((span, span))
            };
            let links: Vec<LinkDelays> = (0..3).map(link).collect();
            let key = rng.below(4) as u64;
            if rng.chance(0.5) {
                lost += state.write((now, now.as_nanos() as i64), key, at, &links, |_| true, 2).lost;
            } else if let Some((_, missed)) = state.read(now, key, &links, |_| true, 2) {
                assert_eq!(missed, 0, "a quorum read sees every acknowledged write");
            }
        }
        (0..3).for_each(|replica| lost += state.rejoin(now, replica, MS).1);
        lost += state.forget(now + MS * 100);
        assert_eq!(state.differing(), 0);
        assert!(lost == 0 || matches!(conflicts, Conflicts::LastWriterWins { .. }), "{lost} lost");
    });
}

/// A write that waits for a row lock, and completes as soon as it has the lock.
struct Writer {
    number: u64,
    transaction: Option<TransactionId>,
    place: (u16, u64),
}

#[test]
fn row_locks_never_deadlock() {
    for_each_seed(3_000, |rng| {
        let mut rows = Rows::default();
        let mut waiting = Vec::<Writer>::new();
        let mut open = BTreeSet::new();
        let resume = |waiting: &mut Vec<Writer>, rows: &mut Rows, next: Vec<u64>| {
            let mut next = next;
            while let Some(number) = next.pop() {
                let index =
                    waiting.iter().position(|writer| writer.number == number).expect("the new lock owner was waiting");
                let Writer { place: (shard, key), .. } = waiting.swap_remove(index);
                next.extend(rows.release(number, shard, key));
            }
        };
        for number in 0..200 {
            match rng.below(10) {
                0 | 1 => {
                    rows.begin(number);
                    open.insert(number);
                }
                2 if !open.is_empty() => {
                    let id = *open.iter().nth(rng.below(open.len())).expect("the index is in range");
                    open.remove(&id);
                    if !rng.chance(0.5) || !rows.commit(id) {
                        rows.abort(id);
                    }
                    for shard in rows.shards(id) {
                        let next = rows.notify(id, shard);
                        resume(&mut waiting, &mut rows, next);
                    }
                    rows.notify(id, 0);
                }
                3 if rng.chance(0.3) => {
                    let next = rows.restart(rng.below(2) as u16);
                    resume(&mut waiting, &mut rows, next);
                }
                4 if !waiting.is_empty() => {
                    let Writer { number, place: (shard, key), .. } = waiting.swap_remove(rng.below(waiting.len()));
                    assert!(rows.give_up(number, shard, key), "a waiting writer is queued");
                }
                _ => {
                    let transaction = open.iter().nth(rng.below(open.len() + 1)).copied();
                    let place = (rng.below(2) as u16, rng.below(4) as u64);
                    let owner = transaction.map_or(Owner::Write(number), |id| Owner::Transaction(id, number));
                    match rows.lock(owner, place.0, place.1) {
                        Lock::Got => _ = rows.release(number, place.0, place.1),
                        Lock::Waits => waiting.push(Writer { number, transaction, place }),
                        Lock::Fails => {}
                    }
                }
            }
            rows.check(|writer| waiting.iter().any(|waiter| waiter.number == writer));
        }
        // A transaction can end once none of its writes is waiting. Without a deadlock, there is always such a
        // transaction.
        while let Some(id) =
            open.iter().copied().find(|id| waiting.iter().all(|writer| writer.transaction != Some(*id)))
        {
            open.remove(&id);
            rows.abort(id);
            for shard in rows.shards(id) {
                let next = rows.notify(id, shard);
                resume(&mut waiting, &mut rows, next);
            }
            rows.notify(id, 0);
        }
        assert!(open.is_empty() && waiting.is_empty() && rows.are_free(), "{} are deadlocked", open.len());
    });
}
