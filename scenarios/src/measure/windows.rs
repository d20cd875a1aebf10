//! The time windows of checks: before, during or after faults, or between two times.
//!
//! A window consists of whole sampling steps. Injection times are known only as the run proceeds, so each step is
//! classified when it ends. The time between two faults belongs to no fault window, because `AfterFaults` restarts
//! after each fault.

use language::schema::{During, Scenario};
use models::world::Fact;
use sim_core::{SimDuration, Time};

use super::Tally;

/// Stretches of a part that are told apart, at most; from half of it on, they are joined in pairs.
const STRETCHES_MAX: usize = 20;

/// Sorts steps into the parts that are wanted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Windows {
    wanted: Vec<During>,
    /// By fault: how often it is active.
    active: Vec<u32>,
    /// Whether any was active in the current step.
    touched: bool,
    struck: bool,
    /// The end of the last step in which any was.
    calm_from: Option<Time>,
    covered: Vec<Covered>,
}

/// The steps of a part.
#[derive(Clone, Debug, Default)]
pub(crate) struct Covered {
    /// When they ended, in order.
    pub(crate) ends: Vec<Time>,
    /// How long they are together.
    pub(crate) span: SimDuration,
}

/// What the end of a step means for a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// It belongs to it.
    Inside,
    /// It does not.
    Outside,
    /// It does not, and the part begins anew.
    Anew,
}

impl Windows {
    /// The parts that the checks of `scenario` look at, but for the whole.
    pub(crate) fn of(scenario: &Scenario) -> Windows {
        let mut wanted: Vec<During> = Vec::new();
        for expect in &scenario.expect {
            if expect.during != During::Whole && !wanted.contains(&expect.during) {
                wanted.push(expect.during);
            }
        }
        Windows {
            active: vec![0; scenario.faults.len()],
            covered: vec![Covered::default(); wanted.len()],
            wanted,
            ..Windows::default()
        }
    }

    /// Whether any fault has been injected.
    pub(crate) fn saw_fault(&self) -> bool {
        self.struck
    }

    /// Which of them `during` is, and its steps.
    pub(crate) fn find(&self, during: During) -> Option<(usize, &Covered)> {
        let at = self.wanted.iter().position(|wanted| *wanted == during)?;
        Some((at, &self.covered[at]))
    }

    /// The parts that `time` belongs to, each with the number of its step there.
    pub(super) fn at(&self, time: Time) -> Vec<(usize, usize)> {
        let step = |covered: &Covered| {
            let step = covered.ends.partition_point(|end| *end < time);
            // Steps are of one length, all but the last.
            let length = covered.span / covered.ends.len().max(1) as u64;
            covered.ends.get(step).filter(|end| end.since(time) <= length).map(|_| step)
        };
        self.covered.iter().map(step).enumerate().filter_map(|(part, step)| Some((part, step?))).collect()
    }

    pub(super) fn fact(&mut self, fact: &Fact) {
        match *fact {
            Fact::Injected { fault, at_once, .. } => {
                // Behind the faults is what people do.
                if let Some(active) = self.active.get_mut(usize::from(fault.0)) {
                    (self.touched, self.struck) = (true, true);
                    *active += u32::from(!at_once);
                }
            }
            Fact::Reverted { fault, .. } => {
                if let Some(active) = self.active.get_mut(usize::from(fault.0)) {
                    *active = active.saturating_sub(1);
                }
            }
            _ => {}
        }
    }

    /// What the step that ends now means for each part; `measured` is whether the warm-up is over.
    pub(super) fn end_step(&mut self, from: Time, to: Time, measured: bool) -> Vec<Part> {
        let parts: Vec<Part> = self.wanted.iter().map(|wanted| self.part(*wanted, from, to)).collect();
        for (covered, part) in self.covered.iter_mut().zip(&parts).filter(|_| measured) {
            match part {
                Part::Inside => {
                    covered.ends.push(to);
                    covered.span += to.since(from);
                }
                Part::Anew => *covered = Covered::default(),
                Part::Outside => {}
            }
        }
        if self.touched {
            self.calm_from = Some(to);
        }
        self.touched = self.active.iter().any(|active| *active > 0);
        parts
    }

    fn part(&self, during: During, from: Time, to: Time) -> Part {
        let inside = match during {
            During::Whole => true,
            During::BeforeFaults => !self.struck,
            During::Faults => self.touched,
            During::AfterFaults | During::Recovered(_) if self.touched => return Part::Anew,
            During::AfterFaults => self.struck,
            During::Recovered(within) => self.calm_from.is_some_and(|calm| calm + within <= from),
            During::Between(begin, end) => Time::ZERO + begin <= from && to <= Time::ZERO + end,
        };
        if inside { Part::Inside } else { Part::Outside }
    }
}

/// What was counted in a part of the run, cut into stretches of equal length for its scatter.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stretches {
    pub(crate) tallies: Vec<Tally>,
    /// Steps of each, in doublings.
    doublings: u32,
    /// Steps of the last.
    filled: u32,
}

impl Stretches {
    /// The stretch that the step of this number went into.
    pub(super) fn with_step(&mut self, step: usize) -> Option<&mut Tally> {
        self.tallies.get_mut(step >> self.doublings)
    }

    /// Takes in what was counted in a step.
    pub(super) fn end_step(&mut self, part: Part, tally: &Tally) {
        match part {
            Part::Outside => return,
            Part::Anew => return *self = Stretches::default(),
            Part::Inside => {}
        }
        if self.tallies.is_empty() || self.filled == 1 << self.doublings {
            if self.tallies.len() == STRETCHES_MAX {
                self.join();
            }
            self.tallies.push(Tally::default());
            self.filled = 0;
        }
        self.tallies.last_mut().expect("just seen to").merge(tally);
        self.filled += 1;
    }

    fn join(&mut self) {
        for pair in 0..STRETCHES_MAX / 2 {
            let mut joined = std::mem::take(&mut self.tallies[2 * pair]);
            joined.merge(&self.tallies[2 * pair + 1]);
            self.tallies[pair] = joined;
        }
        self.tallies.truncate(STRETCHES_MAX / 2);
        self.doublings += 1;
    }
}

#[cfg(test)]
mod tests {
    use models::chaos::{FaultId, InjectionId};

    use super::*;

    /// Which of steps of ten seconds are in each part, where facts come in the middle of some.
    fn sorted(wanted: During, facts: &[(u64, Fact)]) -> String {
        let mut windows =
            Windows { wanted: vec![wanted], active: vec![0], covered: vec![Covered::default()], ..Windows::default() };
        let time = |step: u64| Time::from_nanos(step * 10_000_000_000);
        for step in 0..10 {
            facts.iter().filter(|(at, _)| *at == step).for_each(|(_, fact)| windows.fact(fact));
            windows.end_step(time(step), time(step + 1), true);
        }
        let ends = &windows.covered[0].ends;
        (0..10).map(|step| if ends.contains(&time(step + 1)) { '#' } else { '.' }).collect()
    }

    #[test]
    fn steps_are_sorted_by_what_struck_and_was_mended() {
        let (fault, injection) = (FaultId(0), InjectionId(0));
        let struck = Fact::Injected { fault, injection, victims: 1, at_once: false };
        let mended = Fact::Reverted { fault, injection };
        let momentary = [(2, Fact::Injected { fault, injection, victims: 1, at_once: true })];
        let twice = [(2, struck), (4, mended), (6, struck), (7, mended)];
        assert_eq!(sorted(During::BeforeFaults, &twice), "##........");
        assert_eq!(sorted(During::Faults, &twice), "..###.##..");
        assert_eq!(sorted(During::AfterFaults, &twice), "........##", "the calm between does not count");
        assert_eq!(sorted(During::Faults, &twice[..1]), "..########", "what is never mended goes on");
        assert_eq!(sorted(During::Faults, &momentary), "..#.......", "what only strikes is over");
        assert_eq!(sorted(During::AfterFaults, &momentary), "...#######");
        assert_eq!(sorted(During::Recovered(SimDuration::from_secs(30)), &momentary), "......####");
        assert_eq!(sorted(During::BeforeFaults, &[]), "##########");
        let between = During::Between(SimDuration::from_secs(15), SimDuration::from_secs(60));
        assert_eq!(sorted(between, &[]), "..####....", "whole steps only");
    }

    #[test]
    fn stretches_join_and_lose_nothing() {
        let mut stretches = Stretches::default();
        for step in 1..=100_u64 {
            let tally = Tally { begun: step, ..Tally::default() };
            stretches.end_step(Part::Inside, &tally);
            stretches.end_step(Part::Outside, &tally);
            assert!(stretches.tallies.len() <= STRETCHES_MAX);
        }
        assert_eq!(stretches.tallies.iter().map(|tally| tally.begun).sum::<u64>(), 5_050);
        assert_eq!(stretches.tallies[0].begun, (1..=8).sum::<u64>(), "100 steps in stretches of 8");
        stretches.end_step(Part::Anew, &Tally::default());
        assert!(stretches.tallies.is_empty());
    }
}
