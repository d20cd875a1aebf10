//! Describes lost data and other anomalies of stateful components, which no request metric shows.

use sim_core::metric;
use sim_core::results::Results;

use super::on_average;
use crate::words;

/// A component's metric, and the words before and after the component's name in the sentence that reports it.
type Count = (&'static str, &'static str, &'static str);

const LOST: [Count; 2] =
    [(metric::LOST, "acknowledged writes to", "were lost"), (metric::DESTROYED, "records in", "were destroyed")];

const ANOMALIES: [Count; 5] = [
    (metric::STALE, "reads from", "were stale (missed an acknowledged write)"),
    (metric::SKIPPED, "records in", "were never processed"),
    (metric::HANDLED_AGAIN, "records in", "were processed more than once"),
    (metric::DEAD_LETTERS, "messages in", "were dead-lettered"),
    (metric::DROPPED, "messages in", "were dropped"),
];

/// Data loss: "6,055 acknowledged writes to orders were lost."
pub(crate) fn lost(results: &Results) -> Vec<String> {
    LOST.iter().flat_map(|count| sentences(results, count)).collect()
}

/// Stale reads, and records that were skipped, duplicated or discarded.
pub(crate) fn anomalies(results: &Results) -> Vec<String> {
    ANOMALIES.iter().flat_map(|count| sentences(results, count)).collect()
}

/// One sentence for each component whose count is not zero.
fn sentences(results: &Results, (name, what, outcome): &Count) -> Vec<String> {
    let figures = results.of_kind("component").filter(|figure| figure.metric.name == *name && figure.value > 0.0);
    // A cache serves stale responses by design.
    let counts = figures.filter(|figure| figure.metric.unit != "answers");
    let mean = on_average(results);
    counts
        .map(|figure| format!("{} {what} {} {outcome}{mean}.", words::count(figure.value), figure.metric.subject))
        .collect()
}
