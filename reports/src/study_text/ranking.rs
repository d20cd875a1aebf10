//! States which configuration of a study is best, or which are tied, and how many miss the constraints.

use std::collections::BTreeSet;

use sim_core::study::{Comparison, Point, StudyResults, Verdict, Winner};

use super::{ROUNDING, behind, failure_change, group_label, label_within_group, placeholder_text, runs, value};
use crate::format;

/// The maximum number of configurations listed in one sentence.
const NAMES_MAX: usize = 4;

/// The result of the study in one or two sentences.
pub fn headline(results: &StudyResults) -> String {
    match &results.winners[..] {
        [] if !results.unmet.is_empty() => {
            format!("No configuration meets {}. {}", results.unmet.join(" and "), verdicts(results))
        }
        [] => verdicts(results),
        [only] => format!("{}.", sentence(results, only)),
        several => tally(results, several),
    }
}

/// Describes the winner or tie in one group of configurations, without a final full stop.
pub(crate) fn sentence(results: &StudyResults, winner: &Winner) -> String {
    let leaders = leaders(results, winner);
    let result = if leaders.len() > 1 { tie(results, winner, &leaders) } else { lead(results, winner) };
    let infeasible = infeasible(results, winner).map_or_else(String::new, |count| format!("; {count}"));
    match group_label(results, &winner.shared) {
        place if place.is_empty() => format::capitalised(&result) + &infeasible,
        place => format!("At {place}, {result}{infeasible}"),
    }
}

/// Returns the index of the configuration with the best mean, followed by the configurations tied with it.
///
/// A tie is an equal mean or a difference that is not significant. A single replication has no significance test, so
/// only an equal value counts there.
pub(crate) fn leaders(results: &StudyResults, winner: &Winner) -> Vec<usize> {
    let is_tied = |comparison: &&Comparison| {
        is_equal(results, winner, comparison.other)
            || (comparison.p.is_some() && winner.rivals.contains(&comparison.other))
    };
    std::iter::once(winner.best)
        .chain(winner.comparisons.iter().filter(is_tied).map(|comparison| comparison.other))
        .collect()
}

/// Whether the configuration `point` has the same mean as the winner in the metric that ranks the study.
fn is_equal(results: &StudyResults, winner: &Winner, point: usize) -> bool {
    let [best, other] = [winner.best, point].map(|point| results.points[point].estimates[winner.metric].mean);
    (best - other).abs() <= ROUNDING * best.abs()
}

/// Describes a tie for first place: "no significant difference between base and pr (tied at p99 latency 5.22 ± 0.14
/// ms)".
fn tie(results: &StudyResults, winner: &Winner, leaders: &[usize]) -> String {
    let names: Vec<String> = leaders.iter().map(|point| label_within_group(results, winner, *point)).collect();
    let names = format::list(&names, NAMES_MAX);
    let metric = format::prose_name(&results.metrics[winner.metric].label());
    let best = value(results, winner.best, winner.metric);
    let is_exact = leaders.iter().all(|point| is_equal(results, winner, *point));
    let is_whole_group = leaders.len() > winner.comparisons.len() + winner.excluded.len();
    match (is_whole_group, is_exact) {
        (true, true) => format!("no significant difference between {names} (tied at {metric} {best})"),
        (true, false) => format!("no significant difference between {names} (best {metric} {best})"),
        (false, true) => format!("the best are {names}, tied at {metric} {best}"),
        (false, false) => format!("the best are {names}, tied within the margin of error (best {metric} {best})"),
    }
}

/// Describes a sole winner and its lead: "the best is balancer=PeakEwma with p99 latency 90.0 ± 1.8 ms; next is
/// balancer=Random, 60.0 ± 1.0 ms behind".
fn lead(results: &StudyResults, winner: &Winner) -> String {
    let name = |point: usize| label_within_group(results, winner, point);
    let metric = &results.metrics[winner.metric];
    let best = value(results, winner.best, winner.metric);
    let mut text = format!("the best is {} with {}", name(winner.best), named_value(metric, &best));
    let Some(next) = nearest(winner) else { return text };
    let far: Vec<String> = winner
        .comparisons
        .iter()
        .filter(|comparison| is_far(comparison))
        .map(|comparison| name(comparison.other))
        .collect();
    if !far.is_empty() && far.len() < winner.comparisons.len() {
        text.push_str(&format!(", far ahead of {}", format::list(&far, NAMES_MAX)));
    }
    let gap = match (placeholder_text(results, next), failure_change(results, next)) {
        (Some(text), Some(change)) => format!("{text}, {change}"),
        (Some(text), None) => text.to_owned(),
        (None, _) => format!("{} behind", behind(next, &metric.unit)),
    };
    let caveat = match next.p {
        None => " (one replication each, so the difference may be random)",
        Some(_) if next.verdict == Verdict::NoDifference => " (significant but small)",
        Some(_) => "",
    };
    format!("{text}; next is {}, {gap}{caveat}", name(next.other))
}

/// Prefixes a value with its metric's name ("p99 latency 90.0 ms"), unless the unit already names the metric ("9
/// replicas").
fn named_value(metric: &sim_core::metric_value::Metric, value: &str) -> String {
    let name = format::prose_name(&metric.label());
    if name == metric.unit { value.to_owned() } else { format!("{name} {value}") }
}

/// Counts a group's infeasible configurations: "5 of 16 configurations miss a constraint". Returns `None` if all are
/// feasible.
pub(crate) fn infeasible(results: &StudyResults, winner: &Winner) -> Option<String> {
    let missed = winner.excluded.len();
    let is_in_group = |point: &&Point| {
        point.levels.iter().zip(&winner.shared).all(|(level, shared)| shared.is_none_or(|shared| shared == *level))
    };
    let all = results.points.iter().filter(is_in_group).count();
    let verb = if missed == 1 { "misses" } else { "miss" };
    (missed > 0).then(|| format!("{missed} of {all} configurations {verb} a constraint or a check"))
}

/// Returns the winner's comparison with the configuration whose result is closest to its own.
fn nearest(winner: &Winner) -> Option<&Comparison> {
    winner.comparisons.iter().min_by(|a, b| a.difference.abs().total_cmp(&b.difference.abs()))
}

/// Whether the compared configuration has at least twice the winner's value, or less than half of it.
fn is_far(comparison: &Comparison) -> bool {
    comparison.relative.is_some_and(|(relative, ..)| !(-0.5..1.0).contains(&relative))
}

/// Says what to choose in a study with several groups of configurations: one candidate that is best or tied for best in
/// every group, a candidate for each group, or any of them.
fn tally(results: &StudyResults, winners: &[Winner]) -> String {
    let names = |winner: &Winner| {
        Vec::from_iter(leaders(results, winner).into_iter().map(|at| label_within_group(results, winner, at)))
    };
    let best = Vec::from_iter(winners.iter().map(names));
    let parameters = |is_shared: bool| {
        let own = results.factors.iter().zip(&winners[0].shared).filter(|(_, shared)| shared.is_some() == is_shared);
        Vec::from_iter(own.map(|(factor, _)| factor.name.as_str())).join(" and ")
    };
    let metric = format::prose_name(&results.metrics[winners[0].metric].name);
    let shared = |point: &Point| {
        Vec::from_iter(point.levels.iter().zip(&winners[0].shared).map(|(own, shared)| shared.map(|_| *own)))
    };
    let mut unsolved = BTreeSet::from_iter(results.points.iter().map(shared));
    winners.iter().for_each(|winner| _ = unsolved.remove(&winner.shared));
    let other = if unsolved.is_empty() { "" } else { " other" };
    let groups = format!("{}{other} values of {}", winners.len(), parameters(true));
    let is_all_tied =
        |(own, winner): (&Vec<String>, &Winner)| own.len() > winner.comparisons.len() + winner.excluded.len();
    let always = Vec::from_iter(best[0].iter().filter(|name| best.iter().all(|own| own.contains(name))).cloned());
    let mut text = match &always[..] {
        _ if best.iter().zip(winners).all(is_all_tied) => {
            format!("The choice of {} makes no significant difference to {metric}, at {groups}.", parameters(false))
        }
        [] => {
            let choice = |(own, winner): (&Vec<String>, &Winner)| {
                format!("{} at {}", own[0], group_label(results, &winner.shared))
            };
            let choices = format::list(&Vec::from_iter(best.iter().zip(winners).map(choice)), NAMES_MAX);
            format!("The best choice by {metric} depends on {}: {choices}.", parameters(true))
        }
        [only] => match best.iter().filter(|own| own.len() == 1).count() {
            0 => format!("Choose {only}: no other is tied for the best {metric} at all {groups}."),
            wins if wins == winners.len() => format!("Choose {only}: it has the best {metric} at all {groups}."),
            wins => format!("Choose {only}: it has the best {metric} at {wins} of {groups}, and is tied at the rest."),
        },
        several => {
            format!(
                "Choose any of {}: they are tied for the best {metric} at all {groups}.",
                format::list(several, NAMES_MAX)
            )
        }
    };
    if !unsolved.is_empty() {
        let places = Vec::from_iter(unsolved.iter().map(|own| group_label(results, own)));
        text = format!("No configuration is acceptable at {}. {text}", format::list(&places, NAMES_MAX));
    }
    // Also name the configurations that are far behind the winner, because a very bad result matters more than a narrow
    // lead.
    let far = winners.iter().flat_map(|winner| {
        winner
            .comparisons
            .iter()
            .filter(|comparison| is_far(comparison))
            .map(move |comparison| label_within_group(results, winner, comparison.other))
    });
    let far = Vec::from_iter(far.collect::<BTreeSet<_>>());
    if !far.is_empty() {
        text.push_str(&format!(" Far behind at some of them: {}.", format::list(&far, NAMES_MAX)));
    }
    text
}

/// The result of a study without a winner: "6 comparisons: 2 better, 1 worse, 3 inconclusive."
fn verdicts(results: &StudyResults) -> String {
    let all = [Verdict::Better, Verdict::Worse, Verdict::Different, Verdict::NoDifference, Verdict::Inconclusive];
    let count =
        |verdict: Verdict| results.comparisons.iter().filter(|comparison| comparison.verdict == verdict).count();
    let label = |verdict: Verdict| match verdict {
        Verdict::NoDifference => "with no difference",
        other => other.as_str(),
    };
    let counts = all.into_iter().map(|verdict| (count(verdict), label(verdict))).filter(|(n, _)| *n > 0);
    let counts: Vec<String> = counts.map(|(n, words)| format!("{n} {words}")).collect();
    let configurations = format::plural(results.points.len() as f64, "configuration");
    match results.comparisons.len() {
        0 if !results.frontier.is_empty() => {
            let names: Vec<String> = results.frontier_metrics.iter().map(|at| results.metrics[*at].label()).collect();
            format!(
                "The Pareto frontier of {} has {} of {configurations}.",
                names.join(" and "),
                results.frontier.len()
            )
        }
        0 => format!("{} of {configurations}.", format::plural(runs(results) as f64, "replication")),
        n => format!("{}: {}.", format::plural(n as f64, "comparison"), counts.join(", ")),
    }
}
