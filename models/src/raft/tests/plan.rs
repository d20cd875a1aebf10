//! The plan of a trial, as data that a search can mutate and shrink: the group's settings and a list of faults.
//!
//! Each plan has its own mix of faults, so that a fault absent from one plan is frequent in another (swarm testing,
//! Groce et al., 2012).

use sim_core::search::{Space, fewer};
use sim_core::{Draw, RequestRng, SimDuration, Time};

/// The time between the last injection and the clearing of all faults.
const AFTERMATH: SimDuration = SimDuration::from_millis(500);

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
    /// A crash just after the next election has begun: the moment at which most bugs show.
    Ambush,
    /// The next leader reaches only some members and soon fails, so that the logs diverge across several terms.
    ShortReign,
}

const FAULTS: [Fault; 10] = {
    use Fault::*;
    [Crash, Partition, Cut, Heal, SlowDisk, Clock, Transfer, Reconfigure, Ambush, ShortReign]
};

/// One fault injection. Its target and parameters derive from its own seed, independently of other injections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Strike {
    pub(super) at: Time,
    pub(super) fault: Fault,
    pub(super) number: u64,
}

/// The inputs that determine a trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// The seed for the group's settings.
    pub(super) settings: u64,
    /// The seed for clients, timers and messages.
    pub(super) seed: u64,
    pub(super) members: usize,
    pub(super) voters: usize,
    /// The fault injections, in time order.
    pub(super) strikes: Vec<Strike>,
    /// The time at which all faults are cleared.
    pub(super) calm: Time,
}

/// The space of plans, given by the maximum numbers of members and faults.
pub(super) struct Plans {
    pub(super) members: usize,
    pub(super) faults: usize,
}

impl Plans {
    /// Extends `plan` with faults from time `from` on, using a new random mix and rate.
    fn continued(&self, mut plan: Plan, from: Time, mut mix: Vec<Fault>, draws: &mut RequestRng) -> Plan {
        mix.extend((0..=draws.below(5)).map(|_| FAULTS[draws.below(FAULTS.len())]));
        let every = SimDuration::from_millis([30, 120, 300][draws.below(3)]);
        let mut at = from;
        while plan.strikes.len() < self.faults {
            plan.strikes.push(Strike { at, fault: mix[draws.below(mix.len())], number: draws.next_u64() });
            at = at + every.scale(draws.unit());
        }
        Plan { calm: at + AFTERMATH, ..plan }
    }
}

impl Space for Plans {
    type Case = Plan;

    fn draw(&self, draws: &mut RequestRng) -> Plan {
        let voters = 3 + draws.below(3);
        let members = self.members.min(voters + draws.below(3));
        let (settings, seed) = (draws.next_u64(), draws.next_u64());
        let plan = Plan { settings, seed, members, voters, strikes: Vec::new(), calm: Time::ZERO };
        let from = Time::ZERO + SimDuration::from_millis(200).scale(draws.unit());
        self.continued(plan, from, vec![Fault::Heal], draws)
    }

    /// Keeps the plan up to `moment` or shortly before, then continues with its recent kinds of fault and some new
    /// ones.
    fn vary(&self, plan: &Plan, moment: Time, draws: &mut RequestRng) -> Plan {
        let back = SimDuration::from_millis([0, 20, 200][draws.below(3)]).scale(draws.unit());
        let from = Time::ZERO + moment.since(Time::ZERO).saturating_sub(back);
        // Drop at least the last injection, to leave room for a new one.
        let from = from.min(plan.strikes.last().map_or(Time::MAX, |last| last.at));
        let strikes: Vec<Strike> = plan.strikes.iter().copied().take_while(|strike| strike.at < from).collect();
        let mix = strikes.iter().rev().take(6).map(|strike| strike.fault).chain([Fault::Heal]).collect();
        self.continued(Plan { strikes, ..plan.clone() }, from, mix, draws)
    }
}

impl Plan {
    /// Returns plans with fewer faults or members. Removing a fault shifts later events and can change the result of a
    /// race, so each plan is returned with `seeds` different seeds.
    pub(super) fn simpler(&self, seeds: u64) -> Vec<Plan> {
        let mut plans: Vec<Plan> =
            fewer(&self.strikes).into_iter().map(|strikes| Plan { strikes, ..self.clone() }).collect();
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
