//! The plan of a trial, as data that a search can mutate and shrink: the group's settings and a list of faults.
//!
//! Each plan has its own mix of faults, so that a fault absent from one plan is frequent in another (swarm testing,
//! Groce et al., 2012).

use sim_core::search::{Space, fewer};
use sim_core::{Draw, RequestRng, SimDuration, Time};

/// After the last fault things stay as they are for so long, before all is mended.
const AFTERMATH: SimDuration = SimDuration::from_millis(500);

/// What can go wrong, or be done.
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
    /// The next leader reaches only some of the others, and not for long: so the logs of several terms end differently on few
    /// members each.
    ShortReign,
}

const FAULTS: [Fault; 10] = {
    use Fault::*;
    [Crash, Partition, Cut, Heal, SlowDisk, Clock, Transfer, Reconfigure, Ambush, ShortReign]
};

/// One fault. Whom it hits, and how, follows from its own number, whichever others there are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Strike {
    pub(super) at: Time,
    pub(super) fault: Fault,
    pub(super) number: u64,
}

/// A trial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// What the group's settings derive from.
    pub(super) settings: u64,
    /// And what its clients, timers and messages do.
    pub(super) seed: u64,
    pub(super) members: usize,
    pub(super) voters: usize,
    /// In order.
    pub(super) strikes: Vec<Strike>,
    /// When all is mended.
    pub(super) calm: Time,
}

/// All plans with so many members and faults at most.
pub(super) struct Plans {
    pub(super) members: usize,
    pub(super) faults: usize,
}

impl Plans {
    /// `plan` with more faults `from` then on, of a new mix and at a new pace.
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

    /// The very same until that moment, or shortly before; then more of what has led there, and something else.
    fn vary(&self, plan: &Plan, moment: Time, draws: &mut RequestRng) -> Plan {
        let back = SimDuration::from_millis([0, 20, 200][draws.below(3)]).scale(draws.unit());
        let from = Time::ZERO + moment.since(Time::ZERO).saturating_sub(back);
        // Room for one more at least.
        let from = from.min(plan.strikes.last().map_or(Time::MAX, |last| last.at));
        let strikes: Vec<Strike> = plan.strikes.iter().copied().take_while(|strike| strike.at < from).collect();
        let mix = strikes.iter().rev().take(6).map(|strike| strike.fault).chain([Fault::Heal]).collect();
        self.continued(Plan { strikes, ..plan.clone() }, from, mix, draws)
    }
}

impl Plan {
    /// Plans with fewer faults or members. Without one fault all that follows happens at other moments, and a race may go the
    /// other way: so each is there with so many `seeds`.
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
