//! Samples the rare outcomes that a scenario states for its triggered faults and actions.
//!
//! For example, 3 pages in 100 are answered after six hours, and those cause most of the downtime. An episode therefore
//! decides such draws in advance. A third of the episodes draw as usual, a third prefer the bad outcome of one draw,
//! and a third prefer those of all. A likelihood ratio of at most 3 corrects for that.

use gameday_loader::layout::Layout;
use gameday_loader::schema::{InjectionSpec, Scenario};
use models::chaos::{FaultId, ForcedDraw, Schedule, Trigger};
use sim_core::{Distribution, Draw, Recordings, Rng, Seed, SimDuration};

use crate::durations::Durations;
use crate::system::System;

/// A long time is preferred in proportion to its length plus this multiple of the mean.
const OFFSET: f64 = 0.1;
/// A few episodes show the long times of a distribution up to this rarity. An exponential one has 2.
const ORDINARY_RARITY: f64 = 2.5;

/// One random draw of a triggered fault or action.
pub(crate) struct Tail {
    id: FaultId,
    /// The recurring fault from which its chain of triggers starts. `None` if any fault may lead to it.
    root: Option<FaultId>,
    kind: Kind,
}

enum Kind {
    Reacts(f64),
    Takes(Durations),
    Lasts(Durations),
}

pub(crate) fn find(layout: &Layout<'_>, recordings: &Recordings, seed: Seed) -> Vec<Tail> {
    let specs: Vec<InjectionSpec<'_>> = layout.scenario.injections().collect();
    let mut tails = Vec::new();

    for (index, spec) in specs.iter().enumerate() {
        let Schedule::On(on) = spec.when else { continue };
        let durations = |distribution: &Distribution, what: &str| {
            Durations::random(distribution, recordings, seed.stream(&format!("fault/{index}/{what}")))
        };
        let takes = spec.people.map(|(_, takes)| takes).filter(|takes| !matches!(takes, Distribution::Constant(_)));

        let kinds = [
            on.chance.map(|chance| Kind::Reacts(chance.fraction())),
            takes.map(|takes| Kind::Takes(durations(takes, "takes"))),
            spec.random_duration.map(|lasts| Kind::Lasts(durations(lasts, "lasts"))),
        ];
        let root = root(&specs, &layout.faults, index);
        tails.extend(kinds.into_iter().flatten().map(|kind| Tail { id: FaultId(index as u16), root, kind }));
    }
    tails
}

/// The random times that pods and nodes take to start. The cluster draws those itself, so an episode cannot prefer the
/// long ones, and the interval allows for them until enough episodes have had the chance to show one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SlowStarts {
    /// The seconds that they add to an outage on average, and if they are long.
    pub(crate) mean: f64,
    pub(crate) long: f64,
    /// One in about this many is long.
    pub(crate) rarity: f64,
}

pub(crate) fn slow_starts(scenario: &Scenario, recordings: &Recordings, seed: Seed) -> SlowStarts {
    let mut distributions: Vec<&Distribution> = scenario.nodes.values().map(|pool| &pool.provision).collect();
    for pod in scenario.services.values().map(|service| &service.pod) {
        distributions.extend(pod.pull.iter().chain(&pod.startup));
        distributions
            .extend(pod.containers.iter().flat_map(|container| container.work.iter().chain(&container.startup)));
    }
    for release in &scenario.releases {
        distributions.extend(release.version.startup.iter().chain(&release.version.crash_after));
    }

    let mut starts = SlowStarts::default();
    for (index, distribution) in distributions.iter().enumerate() {
        if distributions[..index].contains(distribution) {
            continue;
        }

        let durations = Durations::random(distribution, recordings, seed.stream("starts"));
        starts.long = starts.long.max(durations.long_mean());
        if durations.rarity() > ORDINARY_RARITY {
            starts.mean += durations.mean();
            starts.rarity = starts.rarity.max(durations.rarity());
        }
    }
    starts
}

fn root(specs: &[InjectionSpec<'_>], names: &[String], mut index: usize) -> Option<FaultId> {
    for _ in specs {
        match specs[index].when.trigger() {
            None => return Some(FaultId(index as u16)),
            Some(Trigger::Begins(name) | Trigger::Ends(name)) => index = names.iter().position(|own| own == name)?,
            Some(_) => return None,
        }
    }
    None
}

impl Tail {
    /// Whether an injection of `fault` can lead to this draw.
    pub(crate) fn follows(&self, fault: FaultId) -> bool {
        self.root.is_none_or(|root| root == fault)
    }

    /// The mean seconds that it adds to an outage.
    pub(crate) fn mean(&self) -> f64 {
        match &self.kind {
            Kind::Reacts(_) => 0.0,
            Kind::Takes(durations) | Kind::Lasts(durations) => durations.mean(),
        }
    }

    /// One in about this many ordinary draws has the outcome that matters most.
    pub(crate) fn rarity(&self) -> f64 {
        match &self.kind {
            Kind::Reacts(chance) => 1.0 / chance,
            Kind::Takes(durations) | Kind::Lasts(durations) => durations.rarity(),
        }
    }

    /// Draws an outcome, and returns it with how much more often a preference for the bad ones gives it.
    fn draw(&self, prefers_bad: bool, rng: &mut Rng) -> (ForcedDraw, f64) {
        let mut time = |durations: &Durations, draw: fn(SimDuration) -> ForcedDraw| {
            let extra = 1e-9 + OFFSET * durations.mean();
            let seconds =
                if prefers_bad { durations.draw_long(extra, rng) } else { durations.draw(rng) }.unwrap_or(0.0);
            (draw(SimDuration::from_secs_f64(seconds)), durations.preference(seconds, extra))
        };

        match &self.kind {
            Kind::Takes(durations) => time(durations, ForcedDraw::Takes),
            Kind::Lasts(durations) => time(durations, ForcedDraw::Lasts),
            Kind::Reacts(chance) => {
                // A fault is rare if it usually does not happen, and so is the failure of a remedy that usually does.
                let rare = *chance < 0.5 || *chance == 1.0;
                let reacts = if prefers_bad { rare } else { rng.chance(*chance) };
                let odds = if reacts { *chance } else { 1.0 - chance };
                (ForcedDraw::Reacts(reacts), f64::from(reacts == rare) / odds)
            }
        }
    }
}

/// The draws of one episode, each with its preference.
pub(crate) struct Outcomes(Vec<((FaultId, ForcedDraw), f64)>);

impl Outcomes {
    /// Draws what may follow an injection of `fault`.
    pub(crate) fn draw(tails: &[Tail], fault: FaultId, rng: &mut Rng) -> Outcomes {
        let tails: Vec<&Tail> = tails.iter().filter(|tail| tail.follows(fault)).collect();
        if tails.is_empty() {
            return Outcomes(Vec::new());
        }

        let preferred = match rng.below(3) {
            0 => 0..0,
            1 => 0..tails.len(),
            _ => {
                let index = rng.below(tails.len());
                index..index + 1
            }
        };
        let mut outcomes = Vec::new();
        for (index, tail) in tails.iter().enumerate() {
            let (draw, preference) = tail.draw(preferred.contains(&index), rng);
            outcomes.push(((tail.id, draw), preference));
        }
        Outcomes(outcomes)
    }

    pub(crate) fn draws(&self) -> Vec<(FaultId, ForcedDraw)> {
        self.0.iter().map(|(draw, _)| *draw).collect()
    }

    /// The indices of the triggered faults that occurred although they usually do not.
    pub(crate) fn rare_faults(
        &self,
        system: &System<'_>,
        is_used: impl Fn(&(FaultId, ForcedDraw)) -> bool,
    ) -> Vec<usize> {
        let mut faults = Vec::new();
        for (draw, preference) in &self.0 {
            let index = usize::from(draw.0.0);
            let is_fault = index < system.question.scenario.faults.len();
            if is_fault && draw.1 == ForcedDraw::Reacts(true) && *preference > 1.0 && is_used(draw) {
                faults.push(index);
            }
        }
        faults
    }

    /// The likelihood ratio of the episode. A draw that was not used cannot have changed it, and does not count.
    pub(crate) fn likelihood(&self, is_used: impl Fn(&(FaultId, ForcedDraw)) -> bool) -> f64 {
        if self.0.is_empty() {
            return 1.0;
        }

        let preferences = || self.0.iter().map(|(draw, preference)| if is_used(draw) { *preference } else { 1.0 });
        3.0 / (1.0 + preferences().product::<f64>() + sim_core::stats::mean(preferences()))
    }
}
