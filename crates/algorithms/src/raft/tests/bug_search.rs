//! Searches for a fault schedule that exposes a deliberate Raft bug, using the algorithm of `gameday search`. The
//! search is either random or coverage-guided.
//!
//! Coverage counts abstract states, which are coarse summaries of the group. They record the state of a member when it
//! receives each kind of message, and how far the members have diverged. They are not tailored to any bug.

use std::panic::{AssertUnwindSafe, catch_unwind};

use sim_core::search::{Coverage, Explorer, shrink};
use sim_core::{Seed, Time};

use super::fault_plan::{Plan, Plans};
use super::random_trial;
use crate::raft::group::{Host, Watch};
use crate::raft::{Body, Input, Loss, Member, MemberId, Mutant, Output, Role};

const PLANS: Plans = Plans { members: 5, faults: 20 };
/// Limits for the second pass of shrinking a failing fault plan, as a pair: (maximum number of trials, fault
/// threshold). While the plan has more faults than the threshold, the pass tries each simplification with many seeds.
const SECOND_PASS: (u32, usize) = (1_500, 10);

#[derive(Default)]
struct States {
    coverage: Coverage,
    /// The member's role, term and last log term before the current step.
    before: [u64; 3],
    /// `led` is the latest term that had a leader. `crashed` holds the term in which each member last crashed.
    led: u64,
    crashed: [u64; PLANS.members],
}

fn role_and_terms(member: &Member) -> [u64; 3] {
    [member.role() as u64, member.term(), member.log().last().term]
}

impl Watch for States {
    fn before(&mut self, now: Time, member: &Member, input: &Input<'_>) {
        self.before = role_and_terms(member);
        let (what, term) = match input {
            Input::Message(_, message) => match message.body {
                Body::Vote { tentative: false, .. } => (0, message.term),
                Body::Voted { tentative: false, granted: true } => (1, message.term),
                Body::Append { .. } => (2, message.term),
                Body::Appended { .. } => (3, message.term),
                Body::Conflict { .. } => (4, message.term),
                Body::Heard { .. } => (5, message.term),
                Body::Chunk { .. } => (6, message.term),
                _ => return,
            },
            Input::Read(_) => (7, member.term()),
            _ => return,
        };
        let apart = (term + 2).saturating_sub(member.term()).min(3);
        let has_committed = member.log().term(member.commit()) == Some(member.term());
        let flags = match member.role() {
            Role::Leader => [has_committed, member.is_handing_over(), member.term() < self.led],
            _ => [
                member.configuration().is_joint(),
                member.leader().is_some(),
                self.crashed[member.id().index()] == term,
            ],
        };
        let flags = flags.map(u64::from);
        self.coverage.reach(now, [[what, apart, self.before[0]], flags].as_flattened());
    }

    fn crashed(&mut self, _: Time, member: &Member, _: Loss) {
        self.crashed[member.id().index()] = member.term();
    }

    fn after(&mut self, now: Time, hosts: &[Host], id: MemberId, _: &[Output]) {
        let member = hosts[id.index()].member();
        if role_and_terms(member) == self.before || member.role() != Role::Leader {
            return;
        }
        self.led = self.led.max(member.term());
        let count = |is: &dyn Fn(&Member) -> bool| hosts.iter().filter(|host| is(host.member())).count().min(2) as u64;
        let state = [
            count(&|other| other.role() == Role::Leader),
            count(&|other| other.term() + 1 < member.term()),
            count(&|other| other.log().last().index > member.commit() && !member.log().contains(other.log().last())),
            count(&|other| other.log().last().term > self.before[2]),
            count(&|other| other.configuration() != member.configuration()).min(1),
        ];
        self.coverage.reach(now, &state);
    }
}

/// Runs a trial, and returns its observer or the name of the violated rule.
fn attempt<W: Watch>(plan: &Plan, mutant: Mutant, watch: W) -> Result<W, &'static str> {
    match catch_unwind(AssertUnwindSafe(|| random_trial::run(plan, Some(mutant), watch))) {
        Ok((watch, Ok(_))) => Ok(watch),
        Ok((_, Err(violation))) => Err(violation.rule.label()),
        // A panic means that an assertion inside the Raft implementation failed, which also counts as finding the bug.
        Err(_) => Err("an assertion"),
    }
}

/// The result of a successful search: the fault plan that exposes a bug, and the Raft guarantee that it violates.
pub(super) struct Found {
    /// The number of trials that the search needed.
    pub(super) trials: u64,
    pub(super) plan: Plan,
    pub(super) rule: &'static str,
}

/// Searches for a bug in at most `max_trials` trials.
pub(super) fn find(mutant: Mutant, seed: u64, is_guided: bool, max_trials: u64) -> Option<Found> {
    let mut explorer = Explorer::new(Seed::new(seed));
    (1..=max_trials).find_map(|trials| {
        let plan = explorer.propose(&PLANS);
        match attempt(&plan, mutant, is_guided.then(Box::<States>::default)) {
            Ok(states) => states.iter().for_each(|states| explorer.learn(&plan, &states.coverage)),
            Err(rule) => return Some(Found { trials, plan, rule }),
        }
        None
    })
}

/// Shrinks a failing plan to a small one that violates the same rule.
pub(super) fn shrunk(found: &Found, mutant: Mutant) -> Plan {
    let breaks = |plan: &Plan| attempt(plan, mutant, ()) == Err(found.rule);
    let plan = shrink(found.plan.clone(), |plan| plan.simpler(1), |plan| Some(breaks(plan)));
    let mut left = 0..SECOND_PASS.0;
    let simpler = |plan: &Plan| plan.simpler(if plan.injections.len() > SECOND_PASS.1 { 60 } else { 1 });
    shrink(plan, simpler, |plan| left.next().map(|_| breaks(plan)))
}
