//! Finds how wrong each value marked `// guess` can be before the capacity result changes.

use gameday_analysis::Template;
use gameday_analysis::assessment::range_search::{Influence, influence};
use gameday_loader::text::Source;
use gameday_studies::trials::guessed_values::{GuessedValue, changed};
use gameday_studies::trials::runner::Halt;
use gameday_syntax::guess::MarkedLines;
use gameday_syntax::tree::Item;

use crate::results::{GuessEffect, Guesses};
use crate::system_under_test::{Point, System};

/// The maximum number of guessed values that the sensitivity analysis varies.
const VARIED_MAX: usize = 100;
/// The maximum number of replications for testing one varied guess.
const REPLICATIONS_MAX: u32 = 8;

/// The steps in which a guess is made larger or smaller, as far as its range allows.
const FACTORS: [f64; 7] = [1.0, 1.25, 1.5, 2.0, 3.0, 4.0, 10.0];

/// Adds to `found` each guessed value that, within its range, makes the checks fail at the `passing` load or pass at
/// the `failing` load.
pub(crate) fn vary(
    system: &System<'_>,
    passing: &Point,
    failing: Option<&Point>,
    found: &mut Guesses,
) -> Result<(), Halt> {
    let source = system.template.source();
    let scenario = Item::parse(source).unwrap_or_default();
    let unchanged = scenario.file();
    for MarkedLines { guess, lines, .. } in source.marked_lines() {
        if found.varied >= VARIED_MAX {
            break;
        }
        let is_own = |value: &GuessedValue<'_>| value.item.mark().is_some_and(|mark| lines.contains(&mark.line));
        // Longer times and higher counts would cancel out, so a line that has both varies only its times.
        let has_times =
            changed(&scenario, &|own| own.duration().and(own.scaled(2.0)).filter(|_| is_own(own))).file() != unchanged;
        let is_wanted = |value: &GuessedValue<'_>| is_own(value) && value.duration().is_some() == has_times;
        // Whether the result at `point` turns into `to` with this factor. `None` if the factor does not apply.
        let turns = |factor: f64, point: &Point, to: bool| -> Result<Option<bool>, Halt> {
            let scale =
                |value: &GuessedValue<'_>| value.scaled(factor).filter(|_| is_wanted(value) && value.allows(factor));
            let text = changed(&scenario, &scale).file();
            let template = Template::new(Source::new(source.name(), &text), &system.question.folder).ok();
            let Some(template) = template.filter(|template| text != unchanged && template.load(&[]).is_ok()) else {
                return Ok(None);
            };
            let passes = |system: &System<'_>| system.decide(point, REPLICATIONS_MAX).map(|own| own.trial.passes());
            Ok(Some(passes(&System { template: &template, ..system.clone() })? == to && passes(system)? != to))
        };
        let mut is_varied = false;
        let outcomes = [(passing, true)].into_iter().chain(failing.map(|point| (point, false)));
        for ((point, is_worse), is_larger) in outcomes.flat_map(|outcome| [(outcome, true), (outcome, false)]) {
            let turns_at =
                |index: usize| turns(if is_larger { FACTORS[index] } else { 1.0 / FACTORS[index] }, point, !is_worse);
            let result = influence(FACTORS.len() - 1, turns_at)?;
            is_varied |= result != Influence::Untested;
            if let Influence::ChangesAfter(step) = result {
                let factor = FACTORS[step + 1];
                let (line, text, factor_percent) = (guess.line, guess.text.clone(), (100.0 * factor).round() as u32);
                found.decisive.push(GuessEffect { line, text, is_doubled: is_larger, is_worse, factor_percent });
                break;
            }
        }
        found.varied += usize::from(is_varied);
    }
    Ok(())
}
