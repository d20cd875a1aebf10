//! Compares how long a Raft group is without a leader with the trials in Figure 16 of the Raft paper.
//!
//! Each case has five members. The leader sends heartbeats to all of them, then crashes at a uniformly random time
//! before the next heartbeat. Two of the four followers lack its last entries and cannot be elected. A trial ends when
//! all four know the new leader. The file's `source` field describes the network and disks. The distribution of 10,000
//! elections must be within a Kolmogorov-Smirnov distance of 0.08 of the recorded one.

use models::raft::group::{Group, GroupSettings};
use models::raft::{Body, Entry, Input, Loss, MemberId, Members, Message, Payload, Position, Settings};
use serde::Deserialize;
use sim_core::{Distribution, Draw, Recordings, Seed, SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::flat;

const TRIALS: u32 = 10_000;
const DISTANCE_MAX: f64 = 0.08;

#[derive(Deserialize)]
struct Elections {
    figure: String,
    /// The shortest and the longest election timeout.
    timeout_ms: (f64, f64),
    samples_ms: Vec<f64>,
}

/// Compares simulated election times with the Raft paper's, with one case per range of election timeouts.
pub(crate) fn raft_elections(file: &str) -> Vec<Case> {
    flat(
        file,
        // Ignore these keys, which only summarise `samples_ms`.
        &["trials", "min", "median", "mean", "max"],
        |case: &Elections| format!("figure {}, {:?} ms", case.figure, case.timeout_ms),
        |case| {
            let mut trials: Vec<f64> = (0..TRIALS).map(|trial| without_leader(case.timeout_ms, trial)).collect();
            let mut recorded = case.samples_ms.clone();
            let distance = kolmogorov_smirnov(&mut trials, &mut recorded);
            if distance <= DISTANCE_MAX { Ok(()) } else { Err(format!("the distributions are {distance:.3} apart")) }
        },
    )
}

/// Simulates one election, and returns the milliseconds from the leader's crash until all other members know the new
/// leader.
fn without_leader(timeout_ms: (f64, f64), trial: u32) -> f64 {
    let seed = Seed::new(1).replication(trial + 1);
    let mut rng = seed.stream("crash");
    let settings = settings(timeout_ms);
    let mut group = Group::new(&settings, seed, ());
    let dead = MemberId(0);
    let others = Members::first(5).without(dead);
    group.crash(dead, Loss::Process);
    // Deliver the last message that the leader sent before it crashed. Two followers get its whole log, one lacks an
    // entry and one lacks two. The logs differed in length in the paper's trials too.
    let delay = settings.delay.sampler(&Recordings::default());
    let mut heard: Vec<(SimDuration, MemberId)> = others.iter().map(|id| (delay.draw(&mut rng), id)).collect();
    heard.sort_unstable();
    for (after, id) in heard {
        group.run_until(Time::ZERO + after);
        let entries = vec![Entry { term: 1, payload: Payload::Blank }; [3, 3, 3, 2, 1][id.index()]];
        let body = Body::Append { previous: Position::default(), entries, commit: 0 };
        group.step(id, Input::Message(dead, Message { term: 1, body }));
    }
    let crash = Time::ZERO + settings.raft.heartbeat.scale(rng.unit());
    group.run_while(|group| {
        let leader = group.leader();
        leader.is_none() || others.iter().any(|id| group.member(id).leader() != leader)
    });
    group.now().since(crash).as_millis_f64()
}

fn settings((shortest, longest): (f64, f64)) -> GroupSettings {
    let span = |ms: f64| SimDuration::from_secs_f64(ms / 1e3);
    let uniform = |low: f64, high: f64| Distribution::Uniform { low: span(low), high: span(high) };
    GroupSettings {
        raft: Settings {
            election_timeout: (span(shortest), span(longest)),
            heartbeat: span(shortest / 2.0),
            pre_vote: false,
            check_quorum: false,
            // Let disk syncs overlap, because the paper's implementation stores the log and the vote in separate files.
            overlapping_syncs: true,
            ..Settings::default()
        },
        delay: uniform(0.1, 0.3),
        // The time to persist state is the write plus the sync: 4.9 to 9.1 ms for a voter, and at least 0.5 ms for a
        // candidate.
        write: Distribution::Constant(span(0.5)),
        sync: uniform(4.4, 8.6),
        sync_candidate: Some(Distribution::Exponential { mean: span(4.5) }),
        ..GroupSettings::default()
    }
}

/// The largest difference between two empirical distribution functions.
fn kolmogorov_smirnov(left: &mut [f64], right: &mut [f64]) -> f64 {
    left.sort_unstable_by(f64::total_cmp);
    right.sort_unstable_by(f64::total_cmp);
    let share = |sorted: &[f64], value: f64| sorted.partition_point(|x| *x <= value) as f64 / sorted.len() as f64;
    let values = left.iter().chain(right.iter());
    values.map(|value| (share(left, *value) - share(right, *value)).abs()).fold(0.0, f64::max)
}
