//! Finds the changes that raise the availability of a period, for `gameday advise --over`.
//!
//! An estimate is too costly for every candidate. Each round therefore first runs the replays of the top causes with
//! every candidate, and estimates only those that help most. It keeps one, and the next round starts from there.
//! Changes that cost nothing come first, because they may make the others needless.
//! Once a set passes, each of its changes is left out again if the rest passes too.
//!
//! No change may lose more data than the design that it is added to, even if the scenario allows such a loss.
//!
//! Not tested: two changes of which neither helps alone.

mod design;
mod healthy_releases;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use gameday_analysis::Template;
use gameday_analysis::availability::FULL_EFFORT;
use gameday_availability::Effort;
use gameday_loader::schema::Scenario;
use gameday_loader::text::{Diagnostics, key};
use rayon::prelude::*;
use sim_core::Time;
use sim_core::order::Order;
use sim_core::results::Verdict;

pub use self::design::EstimatedDesign;
use self::design::Estimator;
use super::candidates::{levels_of, offered};
use super::runner::same_paths;
use crate::study::{Factor, Level};
use gameday_analysis::Progress;

/// The most changes in a set.
const ROUNDS_MAX: usize = 6;
/// The most candidates that the first round estimates, and that a later one does.
const ESTIMATED_FIRST: usize = 5;
const ESTIMATED_LATER: usize = 3;
/// The events that a round spends on replays, and their limits for one run.
const SCREENING_EVENTS: u64 = 40_000_000;
const RUN_EVENTS: (u64, u64) = (100_000, 2_000_000);
/// A change helps if it removes this fraction of the downtime.
const HELPS: f64 = 0.05;
/// A change that costs nothing comes first if it removes this fraction.
const HELPS_MUCH: f64 = 0.2;
/// Of the changes that save this fraction of what the best saves, the cheapest comes first.
const NEARLY_BEST: f64 = 0.9;
/// Costs that differ by less than this factor are the same.
const SAME_COST: f64 = 1.01;
/// The same for a replay, whose faults and rollouts change its cost too.
const SCREENED_COST: f64 = 1.05;
/// The effort of an estimate that only ranks a design.
const RANKING: Effort = Effort {
    precision: 0.2,
    for_precision: 4_000_000,
    for_clear_pass: 0,
    for_verdict: 0,
    for_calm_bound: 0,
    checks_itself: false,
};
/// The effort of one that would also show a loss of data.
const CHECKING: Effort = Effort { checks_itself: true, ..RANKING };
/// The effort of one that decides its verdict.
const DECIDING: Effort = Effort { for_verdict: FULL_EFFORT.for_verdict / 5, ..CHECKING };

/// The result of [`next_nine`].
pub struct Ladder {
    pub without_change: EstimatedDesign,
    /// The single changes that help, best first.
    pub steps: Vec<EstimatedDesign>,
    /// The cheapest set that passes, or else the best one. `None` if no change is needed, or none helps.
    pub best: Option<EstimatedDesign>,
    /// The labels of the user's own changes that do not help.
    pub useless: Vec<String>,
    /// The labels of the changes that would help, but lose data.
    pub lossy: Vec<String>,
    /// The number of different changes that were run.
    pub tried: usize,
}

struct Search<'a> {
    estimator: Estimator<'a>,
    own: Vec<Level>,
    tried: BTreeSet<Vec<String>>,
    lossy: BTreeSet<String>,
}

/// Searches from the scenario of `template`, which must have `estimate_over`. The values of `own` are candidates too.
/// Returns `None` if `stop` was set before the scenario itself was estimated.
///
/// # Errors
///
/// If the scenario is invalid or overloads the simulator, or if no value of one of the factors is valid.
pub fn next_nine(
    template: &Template,
    own: &[Factor],
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Result<Option<Ladder>, Diagnostics> {
    let mut levels = Vec::new();
    for factor in own {
        levels.extend(levels_of(factor, &|level| template.load(&level.settings).err())?);
    }

    let mut estimator = Estimator::new(template, progress, stop)?;
    let Some(without_change) = estimator.estimate_base(DECIDING)? else { return Ok(None) };
    let mut search = Search { estimator, own: levels, tried: BTreeSet::new(), lossy: BTreeSet::new() };
    let steps = search.steps_from(&without_change);
    let best = if without_change.verdict == Verdict::Pass { None } else { search.climb(&without_change, &steps) };

    let helps = |level: &Level| {
        let mut changes = steps.iter().chain(&best).flat_map(|design| &design.changes);
        changes.any(|change| change.settings == level.settings)
    };
    let useless = search.own.iter().filter(|level| !helps(level) && !search.lossy.contains(&level.label));
    let useless = useless.map(|level| level.label.clone()).collect();
    let lossy = Vec::from_iter(search.lossy);
    Ok(Some(Ladder { without_change, steps, best, useless, lossy, tried: search.tried.len() }))
}

impl Search<'_> {
    /// Adds changes to one of the first `steps` from the design `start`, until the design passes.
    fn climb(&mut self, start: &EstimatedDesign, steps: &[EstimatedDesign]) -> Option<EstimatedDesign> {
        let mut steps = steps.to_vec();
        let mut best: Option<EstimatedDesign> = None;
        for round in 1..=ROUNDS_MAX {
            let Some(mut design) = choose(best.as_ref().unwrap_or(start), &steps, round == ROUNDS_MAX).cloned() else {
                break;
            };
            if design.is_within_budget() {
                let Some(decided) = self.estimator.estimate(&design.changes, DECIDING) else { break };
                if !decided.loses_no_more_than(start) {
                    break;
                }
                if decided.verdict == Verdict::Pass {
                    return Some(self.without_needless_changes(start, decided));
                }
                design = decided;
            }

            self.estimator.announce(&design);
            steps = if round < ROUNDS_MAX && !design.is_blocked { self.steps_from(&design) } else { Vec::new() };
            best = Some(design);
        }
        best
    }

    fn without_needless_changes(&self, start: &EstimatedDesign, mut design: EstimatedDesign) -> EstimatedDesign {
        // The design without its last change is known not to pass.
        for index in (0..design.changes.len() - 1).rev() {
            let mut changes = design.changes.clone();
            changes.remove(index);

            let is_promising =
                |smaller: &EstimatedDesign| smaller.is_within_budget() && smaller.cost <= SAME_COST * design.cost;
            if self.estimator.estimate(&changes, RANKING).as_ref().is_some_and(is_promising)
                && let Some(smaller) = self.estimator.estimate(&changes, DECIDING)
                && smaller.verdict == Verdict::Pass
                && smaller.loses_no_more_than(start)
            {
                design = smaller;
            }
        }
        design
    }

    /// The designs with one more change that are better than `design`, best first.
    fn steps_from(&mut self, design: &EstimatedDesign) -> Vec<EstimatedDesign> {
        let with = |change: &Level| [&design.changes[..], std::slice::from_ref(change)].concat();
        // A replay has fixed faults, so it cannot judge a change of their rates.
        let mut chosen = [self.own.clone(), better_slas(&design.loaded.scenario)].concat();
        chosen.retain(|offer| design.changes.iter().all(|change| change.settings != offer.settings));
        self.tried.extend(chosen.iter().map(|offer| offer.settings.clone()));
        chosen.extend(self.screen(design));

        let helps = |step: &EstimatedDesign| step.excess < (1.0 - HELPS) * design.excess;
        let mut steps = Vec::new();
        for change in &chosen {
            let mut step = self.estimator.estimate(&with(change), RANKING).filter(helps);
            if step.as_ref().is_some_and(|step| step.has_data() && step.is_as_safe_as(design)) {
                step = self.estimator.estimate(&with(change), CHECKING).filter(helps);
            }
            match step {
                Some(step) if step.is_as_safe_as(design) => steps.push(step),
                Some(step) if !step.loses_no_more_than(design) => _ = self.lossy.insert(change.label.clone()),
                _ => {}
            }
        }

        let mut ranked = Vec::new();
        while let Some(most) = steps.iter().map(|step| design.excess - step.excess).reduce(f64::max) {
            let nearly_best =
                || (0..steps.len()).filter(|index| design.excess - steps[*index].excess >= NEARLY_BEST * most);
            let has_priced = nearly_best().any(|index| !steps[index].has_other_costs);
            let nearly_best = || nearly_best().filter(|index| !has_priced || !steps[*index].has_other_costs);
            let cheapest = nearly_best().map(|index| steps[index].cost).fold(f64::INFINITY, f64::min);
            let affordable = nearly_best().filter(|index| steps[*index].cost <= SAME_COST * cheapest);
            let index = affordable.min_by(|first, second| steps[*first].excess.total_cmp(&steps[*second].excess));
            ranked.push(steps.remove(index.expect("the best step is nearly the best")));
        }
        ranked
    }

    /// The candidates that remove most downtime from the replays of the top causes of `design`.
    fn screen(&mut self, design: &EstimatedDesign) -> Vec<Level> {
        let estimator = &self.estimator;
        let mut offers = offered(&design.loaded);
        offers.retain(|offer| is_practical(&design.loaded.scenario, offer));
        offers.retain(|offer| design.changes.iter().all(|change| change.settings != offer.settings));
        let most = if design.changes.is_empty() { ESTIMATED_FIRST } else { ESTIMATED_LATER };
        let causes = estimator.top_causes(design);
        if causes.is_empty() {
            return Vec::new();
        }

        let events = (SCREENING_EVENTS / (offers.len() * causes.len()).max(1) as u64).clamp(RUN_EVENTS.0, RUN_EVENTS.1);
        let before: Vec<_> =
            causes.iter().map(|cause| estimator.replay(design, cause, &[], (Time::MAX, events))).collect();
        let try_offer = |change: Level| {
            if !estimator.is_fair(design, &change) {
                return None;
            }

            let mut offer = Screened { change, gain: 0.0, is_free: true };
            for (cause, before) in causes.iter().zip(&before) {
                let Some(before) = before.filter(|run| run.downtime > 0.0) else { continue };
                let after = estimator.replay(design, cause, &offer.change.settings, (before.end, u64::MAX))?;
                offer.gain += cause.share * (1.0 - after.downtime / before.downtime);
                offer.is_free &= after.cost <= SCREENED_COST * before.cost;
            }
            Some(offer)
        };

        estimator.progress.planned(offers.len());
        let screened = offers.into_par_iter().map(try_offer).inspect(|_| estimator.progress.advanced(1.0, 0));
        let screened: Vec<Screened> = screened.flatten().collect();
        self.tried.extend(screened.iter().map(|offer| offer.change.settings.clone()));
        shortlist(screened, most)
    }
}

/// For each dependency with an SLA, one more nine.
fn better_slas(scenario: &Scenario) -> Vec<Level> {
    let mut levels = Vec::new();
    for (name, service) in &scenario.services {
        let Some(sla) = service.sla else { continue };
        let uptime = format!("{}%", (1e9 * (90.0 + 10.0 * sla.uptime.fraction())).round() / 1e9);
        let setting = format!("services.{}.sla.uptime={uptime}", key(name));
        levels.push(Level { label: format!("get an SLA of {uptime} for {name}"), settings: vec![setting] });
    }
    levels
}

/// Whether a team could make the change `offer`. It cannot alter a service that others run. Nor does it know which of
/// the releases that share their service's strategy will be bad.
fn is_practical(scenario: &Scenario, offer: &Level) -> bool {
    let mut paths = Vec::new();
    for (name, _) in scenario.services.iter().filter(|(_, service)| service.sla.is_some()) {
        paths.push(format!("services.{}.", key(name)));
    }
    for (index, release) in scenario.releases.iter().enumerate() {
        let of_service = scenario.services[&release.service].rollout.clone().unwrap_or_default();
        if release.rollout.as_ref().is_none_or(|own| *own == of_service) {
            paths.push(format!("releases[{index}].rollout"));
        }
    }

    !paths.iter().any(|path| offer.settings.iter().all(|setting| setting.starts_with(path)))
}

/// A candidate after its replays.
struct Screened {
    change: Level,
    /// The fraction of the downtime that it has removed.
    gain: f64,
    is_free: bool,
}

/// The `most` promising changes. Those that cost nothing get up to two thirds of the places.
fn shortlist(mut offers: Vec<Screened>, most: usize) -> Vec<Level> {
    offers.retain(|offer| offer.gain > HELPS);
    offers.order_by(|first, second| second.gain.total_cmp(&first.gain));
    let (free, paid): (Vec<Screened>, Vec<Screened>) = offers.into_iter().partition(|offer| offer.is_free);

    let mut chosen: Vec<Level> = Vec::new();
    for (group, places, alike_max) in [(&free, (2 * most).div_ceil(3), 1), (&paid, most, 2), (&free, most, 1)] {
        for Screened { change, .. } in group {
            // A second value of a setting is worth its place only if it may be cheaper.
            let alike = chosen.iter().filter(|other| same_paths(&other.settings, &change.settings)).count();
            if chosen.len() < places && alike < alike_max && chosen.iter().all(|other| other.label != change.label) {
                chosen.push(change.clone());
            }
        }
    }
    chosen
}

/// The one of the `steps` from the design `from` with which the search goes on.
fn choose<'a>(from: &EstimatedDesign, steps: &'a [EstimatedDesign], is_last: bool) -> Option<&'a EstimatedDesign> {
    // A change whose price is unknown is the last resort.
    let is_priced = |step: &EstimatedDesign| step.has_other_costs == from.has_other_costs;
    let has_priced = steps.iter().any(|step| is_priced(step) && step.excess <= (1.0 - HELPS_MUCH) * from.excess);
    let steps = || steps.iter().filter(|step| is_priced(step) || !has_priced || is_last);

    let added_cost = |step: &EstimatedDesign| (step.cost - SAME_COST * from.cost).max(0.0);
    let saving = |step: &EstimatedDesign| from.excess - step.excess;

    let cheapest_first = |first: &&EstimatedDesign, second: &&EstimatedDesign| {
        added_cost(first).total_cmp(&added_cost(second)).then(first.excess.total_cmp(&second.excess))
    };
    let enough = steps().filter(|step| step.is_within_budget()).min_by(cheapest_first);
    let free = steps().filter(|step| added_cost(step) == 0.0 && saving(step) >= HELPS_MUCH * from.excess);
    let price = |step: &EstimatedDesign| added_cost(step) / saving(step);
    let best_value = steps().min_by(|first, second| price(first).total_cmp(&price(second)));

    match enough {
        Some(step) if is_last || added_cost(step) == 0.0 => Some(step),
        _ => free.min_by(cheapest_first).or(enough).or(best_value),
    }
}
