//! Halves and doubles each value marked `// guess`, to see whether the capacity result depends on it.

use gameday_analysis::Template;
use gameday_syntax::guess::MarkedLines;
use gameday_syntax::tree::Item;
use language::text::Source;

use crate::guessed_values::{GuessedValue, changed};
use crate::results::{GuessEffect, Guesses};
use crate::system_under_test::{Point, System};
use crate::variant_runner::Halt;

/// The maximum number of guessed values that the sensitivity analysis varies.
const VARIED_MAX: usize = 100;
/// The maximum number of replications for testing one varied guess.
const REPLICATIONS_MAX: u32 = 8;

/// Adds to `found` each guessed value that, when halved or doubled, makes the checks fail at the `passing` load or pass
/// at the `failing` load.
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
        let mut effects = Vec::new();
        let mut is_varied = false;
        for (factor, is_doubled) in [(2.0, true), (0.5, false)] {
            let is_own = |value: &GuessedValue<'_>| value.item.mark().is_some_and(|mark| lines.contains(&mark.line));
            let text = changed(&scenario, &|value| value.scaled(factor).filter(|_| is_own(value))).file();
            let template = Template::new(Source::new(source.name(), &text), &system.question.folder).ok();
            let Some(template) = template.filter(|template| text != unchanged && template.load(&[]).is_ok()) else {
                continue;
            };
            let varied = System { template: &template, ..system.clone() };
            let passes = |system: &System<'_>, point: &Point| {
                system.decide(point, REPLICATIONS_MAX).map(|outcome| outcome.trial.passes())
            };
            let turns = |point: &Point, to: bool| Ok(passes(&varied, point)? == to && passes(system, point)? != to);
            is_varied = true;
            let is_worse = turns(passing, false)?;
            if is_worse || failing.map(|point| turns(point, true)).transpose()? == Some(true) {
                effects.push(GuessEffect { line: guess.line, text: guess.text.clone(), is_doubled, is_worse });
            }
            if is_worse {
                break;
            }
        }
        found.varied += usize::from(is_varied);
        found.decisive.extend(effects.into_iter().max_by_key(|effect| effect.is_worse));
    }
    Ok(())
}
