//! Halves and doubles each kind of guessed value in both versions, to see whether the review's verdict depends on it.

use std::path::Path;

use gameday_syntax::tree::Item;
use sim_core::SimDuration;

use super::comparison::DrillComparison;
use super::drill::{Drill, Kind};
use super::results::{DecisiveGuess, Effect, GuessReport};
use super::shared_conditions::Candidate;
use crate::guessed_values::{GuessedValue, changed};
use crate::variant_runner::Halt;

/// The initial number of seeds used to check whether a regression persists when a guessed input is halved or doubled.
const SEEDS_IF_WORSE: u32 = 3;

/// A category of guessed values that are varied together, such as request rates or service times.
struct Guess {
    name: &'static str,
    /// The fields or variants that hold this kind of guess.
    within: &'static [&'static str],
    /// Multiplies a value of this kind by a factor.
    scale: fn(&GuessedValue<'_>, f64) -> Option<Item>,
}

const RATES: &str = "request rates";
const GUESSES: [Guess; 5] = [
    Guess { name: RATES, within: &["rate"], scale: |value, factor| value.scaled_rate(factor) },
    Guess { name: "service times", within: &["Work", "Sleep"], scale: |value, factor| value.scaled(factor) },
    Guess { name: "start-up times", within: &["startup"], scale: scaled_startup },
    Guess { name: "worker counts", within: &["workers", "cores"], scale: |value, factor| value.scaled(factor) },
    Guess { name: "memory usage", within: &["base"], scale: |value, factor| value.scaled_size(factor) },
];
/// When guessed start-up times are doubled, they are raised to at least this value, to model a node that must first
/// pull the image.
const SLOW_STARTUP: SimDuration = SimDuration::from_secs(30);
/// If more than this fraction of the old version's requests are bad even without a fault, it is too unhealthy to serve
/// as a baseline.
pub(super) const BROKEN: f64 = 0.2;
/// The maximum number of seeds per fault drill when a guessed input is halved or doubled.
const SEEDS_MAX: u32 = 10;
/// The number of seeds used to confirm a regression that appears only when a guessed input is halved or doubled. A
/// confirmed regression makes the review inconclusive.
const SEEDS_CONFIRMING: u32 = 40;

/// The review's verdict before the sensitivity analysis. Each variant holds the fault drills to repeat with different
/// guessed inputs, to see whether the verdict changes.
pub(super) enum ProvisionalVerdict<'a> {
    /// No regression was found, but these fault drills could show one with different guessed inputs.
    Passed(&'a [Drill]),
    /// Regressions were found. Each entry has the index of the responsible change, if there is one, and the drills that
    /// show its regression.
    Failed(Vec<(Option<usize>, Vec<Drill>)>),
}

pub(super) fn vary(
    comparison: &DrillComparison<'_>,
    sides: [(&Candidate, &Path); 2],
    verdict: &ProvisionalVerdict<'_>,
    report: &mut GuessReport,
) -> Result<(), Halt> {
    if matches!(verdict, ProvisionalVerdict::Failed(regressions) if regressions.is_empty()) {
        return Ok(());
    }
    for kind in &GUESSES {
        let guess = kind.name;
        let mut compared = 0;
        for (factor, is_doubled) in [(2.0, true), (0.5, false)] {
            let [Some(base), Some(head)] = sides.map(|(side, folder)| varied(side, folder, kind, factor)) else {
                continue;
            };
            if base.is_like(sides[0].0) && head.is_like(sides[1].0) {
                continue;
            }
            let idle = comparison.run(&base, &Drill::of_system(Kind::NoFault), 1)?;
            let (requests, bad) = comparison.traffic(&idle);
            if idle.error().is_some() || bad > BROKEN * requests {
                continue;
            }
            compared += 1;
            let most_seeds = comparison.cap.min(SEEDS_CONFIRMING);
            let comparison = DrillComparison {
                cap: comparison.cap.min(SEEDS_MAX),
                background: bad / requests.max(1.0),
                ..comparison.clone()
            };
            let trial =
                Variation { comparison: &comparison, sides: [&base, &head], is_of_rates: guess == RATES, most_seeds };
            let decisive = |worse, change| DecisiveGuess { guess, is_doubled, worse, change };
            match verdict {
                ProvisionalVerdict::Passed(drills) => report
                    .decisive
                    .extend(trial.first_worse(drills, false)?.map(|drill| decisive(Some(drill.name()), None))),
                ProvisionalVerdict::Failed(regressions) => {
                    for (change, drills) in regressions {
                        report
                            .decisive
                            .extend(trial.first_worse(drills, true)?.is_none().then(|| decisive(None, *change)));
                    }
                }
            }
        }
        // Report this kind of guess as varied only if the versions could be compared at both half and double its value.
        // A value that already breaks the old version says nothing about the change.
        report.varied.extend((compared == 2).then_some(guess));
    }
    Ok(())
}

/// The old and new versions of the system, with one category of guessed inputs halved or doubled in both.
struct Variation<'a> {
    comparison: &'a DrillComparison<'a>,
    sides: [&'a Candidate; 2],
    is_of_rates: bool,
    /// The number of seeds used to confirm an apparent regression.
    most_seeds: u32,
}

impl Variation<'_> {
    /// Returns the first of `drills` in which the new version is worse. `were_worse` means that these drills showed a
    /// regression with the original guesses. An undecided result then also counts as worse.
    fn first_worse<'a>(&self, drills: &'a [Drill], were_worse: bool) -> Result<Option<&'a Drill>, Halt> {
        // Identify the drills whose result this guess cannot change. If a surge drill's inputs are guessed, the surge
        // is sized to reach a fixed utilisation, so only a different request rate affects its result.
        let is_fixed = |drill: &Drill| match &drill.kind {
            Kind::Surge(surge) => surge.is_guessed && !self.is_of_rates,
            kind => matches!(kind, Kind::BusyDrain(_)),
        };
        if let Some(drill) = drills.iter().find(|drill| were_worse && is_fixed(drill)) {
            return Ok(Some(drill));
        } else if self.sides[1].loaded.is_err() {
            return Ok(drills.first());
        }
        let drills: Vec<(&Drill, u32)> = drills
            .iter()
            .filter(|drill| !is_fixed(drill))
            .map(|drill| (drill, if were_worse { SEEDS_IF_WORSE } else { 1 }))
            .collect();
        if !were_worse {
            self.sides.iter().try_for_each(|side| self.comparison.warm(side, &drills))?;
        }
        for (drill, seeds) in drills {
            let is_worse = |comparison: &DrillComparison<'_>, seeds, effects: &[Effect]| {
                let found = comparison.compare(self.sides, drill, seeds)?.unwrap_or_default();
                Ok(found.iter().any(|difference| effects.contains(&difference.effect)))
            };
            let seemingly = [Effect::Worse, Effect::Undecided];
            // Confirm a new regression with more seeds, because among hundreds of comparisons one is often worse by
            // chance.
            let confirming = DrillComparison { cap: self.most_seeds, ..self.comparison.clone() };
            let is_confirmed = match were_worse {
                true => is_worse(self.comparison, seeds, &seemingly)?,
                false => {
                    is_worse(self.comparison, seeds, &[Effect::Worse])?
                        && is_worse(&confirming, confirming.cap, &seemingly)?
                }
            };
            if is_confirmed {
                return Ok(Some(drill));
            }
        }
        Ok(None)
    }
}

/// Returns a copy of `version` with all guessed values of one `kind` multiplied by `factor`.
fn varied(version: &Candidate, folder: &Path, kind: &Guess, factor: f64) -> Option<Candidate> {
    let scale = |value: &GuessedValue<'_>| (kind.scale)(value, factor).filter(|_| value.is_within(kind.within));
    Candidate::new("", changed(&Item::parse(version.template.source()).ok()?, &scale).file(), folder).ok()
}

fn scaled_startup(value: &GuessedValue<'_>, factor: f64) -> Option<Item> {
    match value.duration() {
        Some(time) if factor > 1.0 && value.item.name == "startup" && time.scale(factor) < SLOW_STARTUP => {
            Some(Item::string(&SLOW_STARTUP.to_string()))
        }
        _ => value.scaled(factor),
    }
}
