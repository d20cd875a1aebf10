//! End-to-end tests of Raft: random trials, and the deliberate bugs that they must detect.
//!
//! `snapshots/` has a transcript for each feature, such as pre-vote, learners and flow control.

mod bug_search;
mod fault_plan;
mod random_trial;
mod scripted_cases;

use bug_search::Found;
use fault_plan::{Plan, Plans};
use sim_core::search::Explorer;
use sim_core::stats::Welford;
use sim_core::{Seed, SimDuration, Time};

use super::check::Checks;
use super::group::{Group, GroupSettings};
use super::transcript::Transcript;
use super::{Loss, Mutant};

/// A random plan with up to 7 members and 60 faults.
fn random_plan(seed: u64) -> Plan {
    Explorer::new(Seed::new(seed)).propose(&Plans { members: 7, faults: 60 })
}

#[test]
fn scripts_produce_the_expected_transcripts() {
    let scripts = [
        ("election", include_str!("scripts/election.txt")),
        ("pre-vote", include_str!("scripts/pre-vote.txt")),
        ("check-quorum", include_str!("scripts/check-quorum.txt")),
        ("replication", include_str!("scripts/replication.txt")),
        ("commit", include_str!("scripts/commit.txt")),
        ("read-only", include_str!("scripts/read-only.txt")),
        ("learner", include_str!("scripts/learner.txt")),
        ("snapshot", include_str!("scripts/snapshot.txt")),
        ("membership", include_str!("scripts/membership.txt")),
        ("transfer", include_str!("scripts/transfer.txt")),
        ("flow-control", include_str!("scripts/flow-control.txt")),
    ];
    for (family, script) in scripts {
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!(family, scripted_cases::play(script));
        });
    }
}

/// Runs `TRIALS` random trials. No check fails in the first 3,000:
///
/// ```text
/// TRIALS=3000 cargo test --release -p gameday-algorithms --lib random_trials_violate_no_raft_guarantee
/// ```
///
/// Each trial draws a group, its settings and its faults, while clients read and write. The faults are crashes with
/// torn writes, one-way and two-way partitions, slow disks, clock errors, membership changes, leadership transfers and
/// short-lived leaders. Messages are also delayed, lost and duplicated.
#[test]
fn random_trials_violate_no_raft_guarantee() {
    let trials = number("TRIALS", 300);
    let mut answered = 0;
    for seed in 0..trials {
        match random_trial::run(&random_plan(seed), None, ()).1 {
            Ok(count) => answered += count as u64,
            Err(violation) => panic!("seed {seed}: {violation}"),
        }
    }
    assert!(answered > 50 * trials, "only {answered} operations completed");
}

#[test]
fn the_same_seed_gives_the_same_transcript() {
    let watched = |seed| random_trial::run(&random_plan(seed), None, Transcript::default()).0.take();
    assert!(watched(7) == watched(7) && watched(7) != watched(8));
}

/// Prints the transcript of one trial. The environment variable `SEED` selects the trial, and `MUTANT` optionally names
/// a bug to enable.
///
/// ```text
/// MUTANT="stale acks" SEED=7 cargo test --release -p gameday-algorithms --lib show_a_trial -- --ignored --nocapture
/// ```
#[test]
#[ignore = "for people to read"]
#[expect(clippy::print_stdout, reason = "the test prints a transcript")]
fn show_a_trial_transcript_for_debugging() {
    let mutant = std::env::var("MUTANT").ok().and_then(|_| selected().next());
    let (mut transcript, result) = random_trial::run(&random_plan(number("SEED", 0)), mutant, Transcript::default());
    println!("{}{result:?}", transcript.take());
}

/// The bug named by the `MUTANT` environment variable, or all bugs.
fn selected() -> impl Iterator<Item = Mutant> {
    let selected = std::env::var("MUTANT").ok();
    Mutant::ALL.into_iter().filter(move |mutant| selected.as_deref().is_none_or(|selected| selected == mutant.label()))
}

/// Reads a number from the environment variable `name`, or returns `default` if it is not set.
fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().expect("a whole number"))
}

/// Every test run searches for one deliberate bug, to prove that the checks can fail.
#[test]
fn search_finds_the_local_read_bug_and_shrinks_it_to_at_most_five_faults() {
    let found = bug_search::find(Mutant::LocalRead, 0, true, 200).expect("200 trials find the bug");
    let plan = bug_search::shrunk(&found, Mutant::LocalRead);
    assert_eq!(found.rule, "linearizability");
    assert!(plan.injections.len() <= 5, "{plan:?}");
    assert!(
        random_trial::run(&plan, Some(Mutant::LocalRead), ()).1.is_err()
            && random_trial::run(&plan, None, ()).1.is_ok()
    );
}

/// Searches for each deliberate bug, and prints the table below. Environment variables set the number of searches per
/// bug (`HUNTS`), the first seed (`SEED`) and the maximum trials per search (`TRIALS`).
///
/// ```text
/// TRIALS=3000 cargo test --release -p gameday-algorithms --lib finds_every_deliberate -- --ignored --nocapture
/// ```
///
/// "Random" and "Guided" are the trials needed to expose the bug: the median of five searches, on trials with 20 faults
/// and 3 to 5 members. Findings are shrunk, guided ones first, until one has at most ten faults and passes without the
/// bug. "Faults" and "Members" describe that trial. Message delay and loss are settings, and do not count as faults.
///
/// | Bug | Random | Guided | Faults | Members | Findings shrunk | Violation |
/// |---|---|---|---|---|---|---|
/// | over-truncate | 1 | 1 | 0 | 3 | 1 | an assertion |
/// | lonely commit | 1 | 1 | 0 | 3 | 1 | committed on a quorum |
/// | unsorted progress | 1 | 1 | 0 | 3 | 1 | committed on a quorum |
/// | early answer | 1 | 1 | 0 | 3 | 1 | committed on a quorum |
/// | unflushed entry | 2 | 2 | 0 | 3 | 1 | committed on a quorum |
/// | early read | 3 | 3 | 3 | 3 | 1 | linearizability |
/// | local read | 4 | 4 | 1 | 4 | 1 | linearizability |
/// | zero term | 4 | 4 | 0 | 3 | 1 | liveness |
/// | snapshot race | 7 | 7 | 4 | 3 | 1 | order |
/// | conflict livelock | 9 | 9 | 2 | 5 | 1 | liveness |
/// | read quorum | 30 | 22 | 5 | 3 | 1 | linearizability |
/// | joint ignored | 37 | 44 | 3 | 5 | 1 | committed on a quorum |
/// | log compare | 41 | 29 | 4 | 5 | 1 | leader completeness |
/// | figure 8 | 445 | 432 | 4 | 3 | 2 | leader completeness |
/// | single step | 462 | 596 | 1 | 5 | 1 | an assertion |
/// | reused read | 919 | > 3,000 | 3 | 5 | 1 | linearizability |
/// | stale membership | 1,440 | 1,830 | 5 | 5 | 1 | election safety |
/// | transfer read | 1,519 | > 3,000 | 1 | 5 | 1 | linearizability |
/// | lost vote | > 3,000 | > 3,000 | 5 | 3 | 1 | election safety |
/// | stale acks | > 3,000 | > 3,000 | 4 | 5 | 1 | state machine safety |
///
/// "lost vote" and "stale acks" are found in fewer than half of the searches.
///
/// Coverage guidance does not help here. Ten bugs appear in the first 16 trials, which both methods share. For six
/// more, the medians are within a factor of 1.5, which five searches cannot distinguish. For two rare bugs, guidance is
/// worse. A likely reason is that these bugs need particular settings, and a mutated trial keeps its settings.
#[test]
#[ignore = "takes minutes"]
#[expect(clippy::print_stdout, reason = "the test prints a table")]
fn random_or_guided_search_finds_every_deliberate_raft_bug() {
    let first = number("SEED", 0);
    let searches = number("HUNTS", 5);
    let max_trials = number("TRIALS", 5_000);
    let median = |found: &[Found]| {
        found.get(searches as usize / 2).map_or(format!("over {max_trials}"), |result| result.trials.to_string())
    };
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let mut missed = Vec::new();
    for mutant in selected() {
        let [random, guided] = [false, true].map(|is_guided| {
            let mut found: Vec<Found> = (first..first + searches)
                .filter_map(|seed| bug_search::find(mutant, seed, is_guided, max_trials))
                .collect();
            found.sort_by_key(|result| result.trials);
            found
        });
        let mut shrunk =
            guided.iter().chain(&random).map(|result| (bug_search::shrunk(result, mutant), result.rule)).zip(1..);
        // The plan must pass without the bug, which shows that the bug causes the violation.
        let small =
            shrunk.find(|((plan, _), _)| plan.injections.len() <= 10 && random_trial::run(plan, None, ()).1.is_ok());
        missed.extend(small.is_none().then_some(mutant.label()));
        let small = small
            .map(|((plan, rule), tried)| format!("{} | {} | {tried} | {rule}", plan.injections.len(), plan.members));
        println!("| {} | {} | {} | {} |", mutant.label(), median(&random), median(&guided), small.unwrap_or_default());
    }
    std::panic::set_hook(default_hook);
    assert!(missed.is_empty(), "not found in {max_trials} trials, or not shrunk to ten faults: {missed:?}");
}

/// The time without a leader, in milliseconds, when the leader crashes after ten idle seconds.
fn failover_ms(rests: bool, seed: u64) -> f64 {
    let mut group =
        Group::new(&GroupSettings { rests, ..GroupSettings::default() }, Seed::new(seed), Checks::default());
    group.run_until(Time::ZERO + SimDuration::from_secs(10) + SimDuration::from_micros(137 * seed));
    let leader = group.leader().expect("a leader is elected within ten seconds");
    group.crash(leader, Loss::Power);
    let crash = group.now();
    group.run_while(|group| group.leader().is_none());
    assert_eq!(group.watch().violation(), None);
    group.now().since(crash).as_millis_f64()
}

#[test]
fn skipping_idle_heartbeats_does_not_change_failover_time() {
    let mean_and_error = |rests| {
        let mut failovers = Welford::default();
        (0..1_000).for_each(|seed| failovers.record(failover_ms(rests, seed)));
        (failovers.mean(), failovers.standard_error().expect("there are enough samples"))
    };
    let (with, error_with) = mean_and_error(true);
    let (without, error_without) = mean_and_error(false);
    assert!(
        (with - without).abs() < 3.5 * error_with.hypot(error_without),
        "{with} ms with rests, {without} ms without"
    );
}
