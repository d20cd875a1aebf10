//! Halves and doubles each value marked `// guess`, to see whether the capacity result depends on it.

use gameday_analysis::Template;
use language::Loaded;
use language::text::Source;
use sim_core::SimDuration;

use crate::results::{GuessEffect, Guesses};
use crate::ron_tree::Item;
use crate::system_under_test::{Point, System};
use crate::variant_runner::Halt;

/// The maximum number of guessed values that the sensitivity analysis varies.
const VARIED_MAX: usize = 100;
/// The maximum number of replications for testing one varied guess.
const REPLICATIONS_MAX: u32 = 8;
/// The integer fields that are halved and doubled if they are marked as guesses.
const COUNTS: [&str; 6] = ["workers", "cores", "replicas", "max", "queue", "partitions"];
/// Guessed lines with these fields are not varied, because they configure the run instead of the system.
const OF_RUN: [&str; 2] = ["duration:", "warm_up:"];

/// Adds to `found` each guessed value that, when halved or doubled, makes the checks fail at the `passing` load or pass
/// at the `failing` load.
pub(crate) fn vary(
    system: &System<'_>,
    passing: &Point,
    failing: Option<&Point>,
    found: &mut Guesses,
) -> Result<(), Halt> {
    let source = system.template.source();
    let lines: Vec<&str> = source.text().split_inclusive('\n').collect();
    for guess in source.guesses() {
        let Some(line) = lines.get(guess.line - 1).filter(|_| found.varied < VARIED_MAX) else { continue };
        let mut effects = Vec::new();
        let mut is_varied = false;
        for (factor, is_doubled) in [(2.0, true), (0.5, false)] {
            let changed = scaled(line, factor);
            let text = [&lines[..guess.line - 1], &[&changed], &lines[guess.line..]].concat().concat();
            let template = Template::new(Source::new(source.name(), text), &system.question.folder).ok();
            let Some(template) = template.filter(|template| changed != *line && template.load(&[]).is_ok()) else {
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

/// Whether a line of a scenario has a field or a variant that starts with the whole word `start`, such as `rate:`.
pub(crate) fn has_word(line: &str, start: &str) -> bool {
    line.match_indices(start).any(|(at, _)| !line[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_'))
}

/// Whether the rate of a workload is a guess.
pub(crate) fn has_guessed_rate(loaded: &Loaded) -> bool {
    let scenario = Item::parse(&Source::new("", loaded.text.as_str())).unwrap_or_default();
    scenario.all("workloads").iter().any(|workload| workload.get("rate").is_some_and(Item::has_guess))
}

/// Returns a line of scenario text with its durations and capacity counts multiplied by `factor`.
pub(crate) fn scaled(line: &str, factor: f64) -> String {
    if OF_RUN.iter().any(|field| line.contains(field)) {
        return line.to_owned();
    }
    let part = |(index, text): (usize, &str)| match (index % 2 == 1, text.parse::<SimDuration>()) {
        (true, Ok(duration)) => duration.scale(factor).to_string(),
        (true, Err(_)) => text.to_owned(),
        (false, _) => scaled_counts(text, factor),
    };
    line.split('"').enumerate().map(part).collect::<Vec<_>>().join("\"")
}

fn scaled_counts(text: &str, factor: f64) -> String {
    let mut result = String::new();
    let mut is_count = false;
    for piece in text.split_inclusive(':') {
        let value = piece.trim_start();
        let rest = value.trim_start_matches(|c: char| c.is_ascii_digit());
        match value[..value.len() - rest.len()].parse::<u32>() {
            Ok(count) if is_count => result += &format!(" {}{rest}", (f64::from(count) * factor).ceil()),
            _ => result += piece,
        }
        let field = piece.trim_end_matches(':').rsplit(|c: char| !c.is_alphanumeric() && c != '_').next();
        is_count = field.is_some_and(|field| COUNTS.contains(&field));
    }
    result
}

#[cfg(test)]
mod tests {
    use super::scaled;

    #[test]
    fn scaling_a_guessed_value_changes_service_times_and_workers_but_not_rate_or_run_duration() {
        let work = r#""get": [Work(LogNormal(mean: "5ms", cv: 1)), Call(to: "db")], // guess"#;
        assert_eq!(scaled(work, 2.0), work.replace("5ms", "10ms"));
        assert_eq!(
            scaled("(workers: 5, priority: 4, idle_max: 8), // guess", 0.5),
            "(workers: 3, priority: 4, idle_max: 8), // guess"
        );
        for line in [r#"rate: "10/s", // guess"#, r#"duration: "1min", // guess"#] {
            assert_eq!(scaled(line, 2.0), line);
        }
    }
}
