//! The plan of one randomised Raft test: the group's settings and a list of faults, which a search can mutate and
//! shrink.
//!
//! Each plan has its own mix of faults, so that a fault absent from one plan is frequent in another (swarm testing,
//! Groce et al., 2012).

use sim_core::search::{Space, fewer};
use sim_core::{Draw, RequestRng, SimDuration, Time};

/// The time between the last injection and the clearing of all faults.
const CLEAR_DELAY: SimDuration = SimDuration::from_millis(500);

/// A fault or an operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash,
    Partition,
    Cut,
    Heal,
    SlowDisk,
    Clock,
    Transfer,
    Reconfigure,
    /// A crash just after the next election has begun, which is when most bugs appear.
    CrashInElection,
    /// The next leader reaches only some members and soon fails, so that the logs diverge across several terms.
    ShortLivedLeader,
}

const FAULTS: [Fault; 10] = {
    use Fault::*;
    [Crash, Partition, Cut, Heal, SlowDisk, Clock, Transfer, Reconfigure, CrashInElection, ShortLivedLeader]
};

/// One fault injection. Its target and parameters derive from its own seed, independently of other injections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Injection {
    pub(super) at: Time,
    pub(super) fault: Fault,
    pub(super) seed: u64,
}

/// The seeds, group size and fault schedule that fully determine one randomised Raft test run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// The seed for the group's settings.
    pub(super) settings: u64,
    /// The seed for clients, timers and messages.
    pub(super) seed: u64,
    pub(super) members: usize,
    pub(super) voters: usize,
    /// The fault injections, in time order.
    pub(super) injections: Vec<Injection>,
    /// The time at which all faults are cleared.
    pub(super) clear_at: Time,
}

/// The search space of fault plans, bounded by the maximum numbers of members and faults.
pub(super) struct Plans {
    pub(super) members: usize,
    pub(super) faults: usize,
}

impl Plans {
    /// Appends random faults to `plan` from time `from`, at a random rate. Their kinds come from `mix` plus a few
    /// randomly added kinds.
    fn continued(&self, mut plan: Plan, from: Time, mut mix: Vec<Fault>, rng: &mut RequestRng) -> Plan {
        mix.extend((0..=rng.below(5)).map(|_| FAULTS[rng.below(FAULTS.len())]));
        let every = SimDuration::from_millis([30, 120, 300][rng.below(3)]);
        let mut at = from;
        while plan.injections.len() < self.faults {
            plan.injections.push(Injection { at, fault: mix[rng.below(mix.len())], seed: rng.next_u64() });
            at = at + every.scale(rng.unit());
        }
        Plan { clear_at: at + CLEAR_DELAY, ..plan }
    }
}

impl Space for Plans {
    type Case = Plan;

    fn draw(&self, rng: &mut RequestRng) -> Plan {
        let voters = 3 + rng.below(3);
        let members = self.members.min(voters + rng.below(3));
        let settings = rng.next_u64();
        let seed = rng.next_u64();
        let plan = Plan { settings, seed, members, voters, injections: Vec::new(), clear_at: Time::ZERO };
        let from = Time::ZERO + SimDuration::from_millis(200).scale(rng.unit());
        self.continued(plan, from, vec![Fault::Heal], rng)
    }

    /// Mutates a plan: keeps its faults up to `moment` or shortly before, and generates new faults from then on. The
    /// new faults have the same kinds as the last few faults that were kept, plus some random kinds.
    fn vary(&self, plan: &Plan, moment: Time, rng: &mut RequestRng) -> Plan {
        let back = SimDuration::from_millis([0, 20, 200][rng.below(3)]).scale(rng.unit());
        let from = Time::ZERO + moment.since(Time::ZERO).saturating_sub(back);
        // Drop at least the last injection, to leave room for a new one.
        let from = from.min(plan.injections.last().map_or(Time::MAX, |last| last.at));
        let injections: Vec<Injection> =
            plan.injections.iter().copied().take_while(|injection| injection.at < from).collect();
        let mix = injections.iter().rev().take(6).map(|injection| injection.fault).chain([Fault::Heal]).collect();
        self.continued(Plan { injections, ..plan.clone() }, from, mix, rng)
    }
}

impl Plan {
    /// Returns plans with fewer faults or members. Removing a fault shifts later events and can change the result of a
    /// race, so each plan is returned with `seeds` different seeds.
    pub(super) fn simpler(&self, seeds: u64) -> Vec<Plan> {
        let mut plans: Vec<Plan> =
            fewer(&self.injections).into_iter().map(|injections| Plan { injections, ..self.clone() }).collect();
        plans.extend((3..self.members).map(|members| Plan {
            members,
            voters: self.voters.min(members),
            ..self.clone()
        }));
        let with =
            |other: u64| plans.iter().map(move |plan| Plan { seed: plan.seed.wrapping_add(other), ..plan.clone() });
        (0..seeds).flat_map(with).collect()
    }
}
