//! Tests whether the verdict of a review holds across the ranges of the guessed values and the unknowns, and finds
//! where it changes.
//!
//! Each range is first tested at its end, so a guess without influence costs one round of drills. An end at which the
//! system would not work today is moved towards the estimate.

use std::path::Path;

use gameday_analysis::assessment::range_search::{Influence, influence};
use gameday_studies::trials::runner::{Assumed, Halt};

use super::comparison::{Background, Difference, DrillComparison};
use super::drill::{Drill, Kind};
use super::guess_ranges::{Guess, Range};
use super::results::{DecisiveGuess, Effect, GuessReport};
use super::shared_conditions::Candidate;

/// A version works at a value if, without a fault, the fraction of its requests that are bad rises by at most this.
const BAD_MAX: f64 = 0.02;
/// The shares of a range that are tried as its end, until the system works at one.
const ENDS: [f64; 4] = [1.0, 0.75, 0.5, 0.25];
/// The number of steps into which a range is divided to find a break-even value.
const STEPS: usize = 8;
/// The maximum number of seeds per drill at another value.
const SEEDS_MAX: u32 = 10;
/// The number of seeds that confirm a regression which appears only at another value.
const SEEDS_CONFIRMING: u32 = 40;

/// Two versions of the system, whose guesses vary together.
pub(super) struct Pair<'a> {
    pub(super) comparison: &'a DrillComparison<'a>,
    /// The old and the new version, each with the folder of its data files.
    pub(super) sides: [(&'a Candidate, &'a Path); 2],
}

/// The versions and the comparison at one value of a guess.
struct Varied<'a> {
    sides: [Candidate; 2],
    comparison: DrillComparison<'a>,
}

impl<'a> Pair<'a> {
    /// Adds to `report` the guesses with which one of `drills` is worse.
    pub(super) fn find_hidden_regressions(&self, drills: &[Drill], report: &mut GuessReport) -> Result<(), Halt> {
        for range in Range::all(self.sides[0].0, self.sides[1].0).iter().filter(|own| own.is_unfavourable()) {
            let Some((end, varied)) = self.end(range, 0, report)? else { continue };
            let drills = Vec::from_iter(drills.iter().filter(|own| !has_own_load(own)).map(|own| (own, 1)));
            varied.comparison.warm(varied.sides.each_ref(), &drills)?;
            for (drill, _) in drills {
                if let Some(guess) = self.decisive(range, (end, &varied), &|varied| self.is_worse(varied, drill))? {
                    report.decisive.push(DecisiveGuess { worse: Some(drill.name()), ..guess });
                    break;
                }
            }
        }
        Ok(())
    }

    /// Adds to `report` the first guess with which all the `regressions` of `change` are gone.
    pub(super) fn find_excuse(
        &self,
        change: Option<usize>,
        regressions: &[&Difference],
        report: &mut GuessReport,
    ) -> Result<(), Halt> {
        for range in Range::all(self.sides[0].0, self.sides[1].0) {
            let is_worse_unknown = range.guess == Guess::Unknown && range.is_rising();
            if is_worse_unknown || !regressions.iter().all(|own| can_depend(&own.drill, range.guess)) {
                continue;
            }
            // A longer probe timeout is meant for times at which the old version does not work.
            let working = usize::from(range.guess == Guess::ProbeTimes);
            let Some((end, varied)) = self.end(&range, working, report)? else { continue };
            if let Some(guess) = self.decisive(&range, (end, &varied), &|varied| are_gone(varied, regressions))? {
                report.decisive.push(DecisiveGuess { change, ..guess });
                break;
            }
        }
        Ok(())
    }

    /// Whether `difference` is too small to decide, and needs the start-up times to be just as they are guessed.
    ///
    /// If a pod is guessed to be ready just as the old one stops, one more second doubles a harm that is almost none.
    /// With a shorter and with a longer guess the drill is no worse, and the result must not depend on that choice.
    pub(super) fn is_coincidence(&self, difference: &Difference) -> Result<bool, Halt> {
        if difference.effect != Effect::Undecided || !can_depend(&difference.drill, Guess::Startups) {
            return Ok(false);
        }

        let ranges = Range::all(self.sides[0].0, self.sides[1].0);
        for is_rising in [false, true] {
            let range = ranges.iter().find(|range| range.guess == Guess::Startups && range.is_rising() == is_rising);
            let end = range.map(|range| self.end(range, 0, &mut GuessReport::default())).transpose()?;
            let Some((_, varied)) = end.flatten() else { return Ok(false) };

            // All seeds are run, because few of them can miss a rare harm.
            let comparison = DrillComparison { cap: self.comparison.cap, ..varied.comparison.clone() };
            let found = comparison.compare(varied.sides.each_ref(), &difference.drill, comparison.cap)?;
            if !found.is_ok_and(|found| found.iter().all(|other| other.effect == Effect::Better)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the two versions show all `regressions` with the guesses as they are.
    pub(super) fn shows(&self, regressions: &[&Difference]) -> Result<bool, Halt> {
        let sides = self.sides.map(|(side, _)| side);
        regressions.iter().try_fold(true, |all, own| Ok(all && self.comparison.shows(sides, own)?))
    }

    /// The versions at `share` of `range`. `None` if they have no guess of that kind.
    fn at(&self, range: &Range, share: f64) -> Option<Varied<'a>> {
        let scenarios = [self.sides[0].0.scenario()?, self.sides[1].0.scenario()?];
        let sides = [range.apply(share, self.sides[0], scenarios)?, range.apply(share, self.sides[1], scenarios)?];
        let mut comparison = DrillComparison { cap: self.comparison.cap.min(SEEDS_MAX), ..self.comparison.clone() };
        comparison.is_one_sided = comparison.runner.takes_shortcuts();
        if let Some(assumption) = range.assumption(share) {
            comparison.assumed = Assumed::Values([assumption].into());
        } else if sides[0].is_like(self.sides[0].0) && sides[1].is_like(self.sides[1].0) {
            return None;
        }
        Some(Varied { sides, comparison })
    }

    /// The largest share of `range` at which the version with the index `working` works, and the versions there.
    fn end(&self, range: &Range, working: usize, report: &mut GuessReport) -> Result<Option<(f64, Varied<'a>)>, Halt> {
        let works_at = |share: f64| {
            let Some(mut varied) = self.at(range, share) else { return Ok(None) };
            let idle = varied.comparison.run(&varied.sides[working], &Drill::of_system(Kind::NoFault), 1)?;
            let (requests, bad) = idle.traffic();
            varied.comparison.background = Background::of(&idle);
            let works =
                idle.error().is_none() && bad <= (self.comparison.background.share_in(&idle) + BAD_MAX) * requests;
            Ok(works.then_some((share, varied)))
        };
        let mut found = ENDS.into_iter().find_map(|share| works_at(share).transpose()).transpose()?;
        // An unknown can have so wide a range that the system works only in a small part of it.
        if found.is_none() && range.guess == Guess::Unknown {
            let share = |step: usize| ENDS[ENDS.len() - 1] * step as f64 / STEPS as f64;
            let is_broken = |step| Ok::<_, Halt>(Some(works_at(share(step))?.is_none()));
            if let Influence::ChangesAfter(step) = influence(STEPS, is_broken)? {
                found = works_at(share(step))?;
            }
        }
        let name = range.guess.name();
        report.varied.extend((found.is_some() && !report.varied.contains(&name)).then_some(name));
        Ok(found)
    }

    /// Finds where the verdict `changes` up to the share `end` of `range`, at which the versions are `at_end`.
    fn decisive(
        &self,
        range: &Range,
        (end, at_end): (f64, &Varied<'_>),
        changes: &dyn Fn(&Varied<'_>) -> Result<bool, Halt>,
    ) -> Result<Option<DecisiveGuess>, Halt> {
        let share = |step: usize| end * step as f64 / STEPS as f64;
        let changes_at = |step: usize| match step {
            STEPS => changes(at_end).map(Some),
            _ => self.at(range, share(step)).map(|varied| changes(&varied)).transpose(),
        };

        let Influence::ChangesAfter(same) = influence(STEPS, changes_at)? else { return Ok(None) };
        Ok(Some(range.decisive([same, same + 1].map(share))))
    }

    fn is_worse(&self, varied: &Varied<'_>, drill: &Drill) -> Result<bool, Halt> {
        let has = |comparison: &DrillComparison<'_>, seeds, effects: &[Effect]| {
            let found = comparison.compare(varied.sides.each_ref(), drill, seeds)?.unwrap_or_default();
            Ok(found.iter().any(|difference| effects.contains(&difference.effect)))
        };
        // More seeds must confirm it, because among hundreds of comparisons one is often worse by chance.
        let confirming = DrillComparison {
            cap: self.comparison.cap.min(SEEDS_CONFIRMING),
            is_one_sided: false,
            ..varied.comparison.clone()
        };
        Ok(varied.sides[1].loaded.is_err()
            || (has(&varied.comparison, 1, &[Effect::Worse])?
                && has(&confirming, confirming.cap, &[Effect::Worse, Effect::Undecided])?))
    }
}

/// Whether the drill brings the system to a fixed utilisation, whatever the guesses are.
pub(super) fn has_own_load(drill: &Drill) -> bool {
    matches!(&drill.kind, Kind::Surge(surge) | Kind::BusyDrain(surge) if surge.is_guessed)
}

/// Whether another value of `guess` can show that a regression in `drill` is none.
fn can_depend(drill: &Drill, guess: Guess) -> bool {
    match (guess, &drill.kind) {
        (Guess::ProbeTimes, _) => true,
        // A start-up that outlasts the time until the crash would turn the drill into another.
        (Guess::Startups, Kind::Crashes) => false,
        _ if has_own_load(drill) => false,
        // With fewer requests, a fault harms fewer, but no less of them.
        (Guess::Rates, kind) => matches!(kind, Kind::NoFault | Kind::AsWritten | Kind::Surge(_)),
        _ => true,
    }
}

fn are_gone(varied: &Varied<'_>, regressions: &[&Difference]) -> Result<bool, Halt> {
    let sides = varied.sides.each_ref();
    regressions.iter().try_fold(true, |all, own| Ok(all && !varied.comparison.shows(sides, own)?))
}
