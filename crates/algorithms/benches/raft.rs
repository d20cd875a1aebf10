//! Benchmarks a Raft group, with and without invariant checks: `cargo bench -p gameday-algorithms --bench raft`.
//!
//! The group has five members in one data centre. The cases are:
//! - 64 clients that each propose a command shortly after their previous one is applied, so batches are small;
//! - the same clients without a pause, so all commands share a batch;
//! - an idle group that only sends heartbeats;
//! - elections after a crash.

#![expect(clippy::print_stdout, reason = "a benchmark prints its result")]

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use gameday_algorithms::raft::check::Checks;
use gameday_algorithms::raft::group::{Group, GroupSettings, Watch};
use gameday_algorithms::raft::{Input, Loss, MemberId, Output};
use sim_core::{Draw, RequestRng, Seed, SimDuration, Time};

const ENTRIES: u64 = 2_000_000;
const CLIENTS: u64 = 64;
const IDLE: SimDuration = SimDuration::from_secs(100_000);
const ELECTIONS: u32 = 30_000;

/// The CPU time that this thread has used, in seconds.
fn cpu_secs() -> f64 {
    let counted = std::fs::read_to_string("/proc/thread-self/schedstat").expect("the kernel counts CPU time");
    counted
        .split(' ')
        .next()
        .and_then(|ns| ns.parse::<f64>().ok())
        .expect("the first field is the CPU time in nanoseconds")
        / 1e9
}

fn five_member_group<W: Watch>(seed: u64, rests: bool, watch: W) -> Group<W> {
    Group::new(&GroupSettings { rests, ..GroupSettings::default() }, Seed::new(seed), watch)
}

/// Commits `ENTRIES` commands, and returns the commits per CPU second. Clients have a think time of up to `pause`.
fn commit<W: Watch>(pause: SimDuration, watch: W) -> (f64, W) {
    let mut group = five_member_group(1, true, watch);
    group.run_until(Time::ZERO + SimDuration::from_secs(5));
    let leader = group.leader().expect("a leader is elected within five seconds");
    let mut rng = RequestRng::new(1);
    let mut thinking: BinaryHeap<Reverse<(Time, u64)>> = (0..CLIENTS).map(|id| Reverse((group.now(), id))).collect();
    let mut commands = Vec::new();
    let before = group.member(leader).applied();
    let start = cpu_secs();
    loop {
        let next = thinking.peek().map_or(Time::MAX, |Reverse((at, _))| *at);
        let Some((id, output)) = group.next(next) else {
            while thinking.peek().is_some_and(|Reverse((at, _))| *at <= next) {
                commands.extend(thinking.pop().map(|Reverse((_, command))| command));
            }
            group.step(leader, Input::Propose(&commands));
            commands.clear();
            continue;
        };
        let Output::Apply(index) = output else { continue };
        let applied = group.member(id).applied();
        group.step(id, Input::Applied(index));
        if index / 50_000 > applied / 50_000 {
            group.step(id, Input::Compact { index, state: 1, bytes: 1 });
        }
        if id == leader {
            let now = group.now();
            thinking.extend((applied..index).map(|command| Reverse((now + pause.scale(rng.unit()), command))));
            if index - before >= ENTRIES {
                break;
            }
        }
    }
    assert_eq!(group.leader(), Some(leader), "the leader has not changed");
    (ENTRIES as f64 / (cpu_secs() - start), group.into_watch())
}

/// The simulated seconds per CPU second for an idle group.
fn idle() -> f64 {
    let mut group = five_member_group(2, false, Checks::default());
    let start = cpu_secs();
    group.run_until(Time::ZERO + IDLE);
    assert!(group.watch().violation().is_none());
    IDLE.as_secs_f64() / (cpu_secs() - start)
}

/// The elections per CPU second. In each round the leader crashes, another is elected, and the crashed member restarts.
fn elections() -> f64 {
    let mut group = five_member_group(3, true, Checks::default());
    let start = cpu_secs();
    for _ in 0..ELECTIONS {
        group.run_while(|group| group.leader().is_none());
        let leader: MemberId = group.leader().expect("a leader was just elected");
        group.crash(leader, Loss::Power);
        group.run_while(|group| group.leader().is_none());
        group.start(leader);
    }
    assert!(group.watch().violation().is_none());
    f64::from(ELECTIONS) / (cpu_secs() - start)
}

fn main() {
    for (what, pause) in [("one by one", SimDuration::from_millis(1)), ("together", SimDuration::ZERO)] {
        let (unwatched, ()) = commit(pause, ());
        let (watched, checks) = commit(pause, Checks::default());
        assert!(checks.violation().is_none(), "{:?}", checks.violation());
        println!("{watched:.0} committed entries a second, {what}, with checks; {unwatched:.0} without");
    }
    println!("{:.0} simulated seconds a second of an idle group", idle());
    println!("{:.0} elections a second", elections());
}
