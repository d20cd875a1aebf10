//! Totals of lost data and of other anomalies, as far as the described incidents do not state them already.

use sim_core::figure::{Attention, MetricValue};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::results::{DegradedPeriod, Results};

use super::{LISTED_MAX, on_average};
use crate::words;

/// Counters that are reported even if their rate is too low for an incident: the metric, its kind of harm, and the
/// words before and after the component's name.
const TOLERATED: [(&str, Harm, &str, &str); 2] = [
    (metric::STALE, Harm::StaleReads, "reads from", "were stale (missed an acknowledged write)"),
    (metric::HANDLED_AGAIN, Harm::Redelivery, "records in", "were processed more than once"),
];

/// Whether any replication lost data.
pub(crate) fn has_loss(results: &Results) -> bool {
    losses(results).next().is_some()
}

/// Data loss: "6,055 acknowledged writes to orders were lost."
pub(crate) fn lost(results: &Results) -> Vec<String> {
    let sentence = |figure: &MetricValue| {
        let (count, subject, mean) = (words::count(figure.value), &figure.metric.subject, on_average(results));
        match figure.metric.unit.as_str() {
            "writes" => format!("{count} acknowledged writes to {subject} were lost{mean}."),
            unit => format!("{count} {unit} in {subject} were destroyed{mean}."),
        }
    };
    losses(results).filter(|figure| !is_described(results, Harm::LostWrites, figure)).map(sentence).collect()
}

/// Discarded messages, repeated operations, stale reads and duplicate records.
pub(crate) fn anomalies(results: &Results) -> Vec<String> {
    let (mut sentences, mean) = (Vec::new(), on_average(results));
    for (harm, outcome) in [(Harm::DeadLetters, "never processed"), (Harm::RepeatedOperations, "repeated")] {
        let total = results.figure("run", "", harm.metric()).filter(|total| !is_described(results, harm, total));
        let sentence = |total: &MetricValue| {
            format!("In total, {} {} were {outcome}{mean}.", words::count(total.value), harm.unit())
        };
        sentences.extend(total.map(sentence));
    }
    for (name, harm, what, outcome) in TOLERATED {
        let counts = results.of_kind("component").filter(|figure| figure.metric.name == name);
        // A cache serves stale responses by design.
        let counts = counts.filter(|figure| figure.metric.unit != "answers" && !is_described(results, harm, figure));
        let sentence = |figure: &MetricValue| {
            format!("{} {what} {} {outcome}{mean}.", words::count(figure.value), figure.metric.subject)
        };
        sentences.extend(counts.map(sentence));
    }
    sentences
}

fn losses(results: &Results) -> impl Iterator<Item = &MetricValue> {
    results.of_kind("component").filter(|figure| figure.metric.attention == Attention::Loss && figure.value > 0.0)
}

/// Whether a total is zero, or is the sum of the incidents that the summary describes.
fn is_described(results: &Results, harm: Harm, total: &MetricValue) -> bool {
    let subject = &total.metric.subject;
    let described = results.troubles.iter().take(LISTED_MAX);
    let own = described.filter(|one| one.harm() == harm && (subject.is_empty() || one.subject == *subject));
    total.value == 0.0
        || (results.replications == 1 && own.map(DegradedPeriod::size).sum::<u64>() as f64 >= total.value)
}
