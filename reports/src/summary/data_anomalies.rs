//! Describes the totals of lost data and other data anomalies, unless the summary's incidents already cover them.

use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Attention, MetricValue};
use sim_core::results::{DegradedPeriod, Results};

use super::{LISTED_MAX, on_average};
use crate::format;

/// The counters that are reported even if their rate is too low for an incident. Each entry holds the metric, the kind
/// of harm, and two sentence fragments that go before and after the component's name.
const TOLERATED: [(&str, Harm, &str, &str); 2] = [
    (metric::STALE, Harm::StaleReads, "reads from", "were stale (missed an acknowledged write)"),
    (metric::HANDLED_AGAIN, Harm::Redelivery, "records in", "were processed more than once"),
];

/// Whether any replication lost data.
pub(crate) fn has_loss(results: &Results) -> bool {
    losses(results).next().is_some()
}

/// Describes any data loss: "6,055 acknowledged writes to orders were lost."
pub(crate) fn lost(results: &Results) -> Vec<String> {
    let sentence = |metric: &MetricValue| {
        let count = format::count(metric.value);
        let subject = &metric.metric.subject;
        let mean = on_average(results);
        match metric.metric.unit.as_str() {
            "writes" => format!("{count} acknowledged writes to {subject} were lost{mean}."),
            unit => format!("{count} {unit} in {subject} were destroyed{mean}."),
        }
    };
    losses(results).filter(|metric| !is_described(results, Harm::LostWrites, metric)).map(sentence).collect()
}

/// Returns sentences about discarded messages, repeated operations, stale reads and duplicate records.
pub(crate) fn anomalies(results: &Results) -> Vec<String> {
    let mut sentences = Vec::new();
    let mean = on_average(results);
    for (harm, outcome) in [(Harm::DeadLetters, "never processed"), (Harm::RepeatedOperations, "repeated")] {
        let total = results.figure("run", "", harm.metric()).filter(|total| !is_described(results, harm, total));
        let sentence = |total: &MetricValue| {
            format!("In total, {} {} were {outcome}{mean}.", format::count(total.value), harm.unit())
        };
        sentences.extend(total.map(sentence));
    }
    for (name, harm, what, outcome) in TOLERATED {
        let counts = results.of_kind("component").filter(|metric| metric.metric.name == name);
        // Skip caches, because they serve stale responses by design. Their counts are recognised by the unit "answers".
        let counts = counts.filter(|metric| metric.metric.unit != "answers" && !is_described(results, harm, metric));
        let sentence = |metric: &MetricValue| {
            format!("{} {what} {} {outcome}{mean}.", format::count(metric.value), metric.metric.subject)
        };
        sentences.extend(counts.map(sentence));
    }
    sentences
}

fn losses(results: &Results) -> impl Iterator<Item = &MetricValue> {
    results.of_kind("component").filter(|metric| metric.metric.attention == Attention::Loss && metric.value > 0.0)
}

/// Whether a total needs no sentence of its own, because it is zero or the summary's incidents already account for all
/// of it.
fn is_described(results: &Results, harm: Harm, total: &MetricValue) -> bool {
    let subject = &total.metric.subject;
    let described = results.troubles.iter().take(LISTED_MAX);
    let own =
        described.filter(|incident| incident.harm() == harm && (subject.is_empty() || incident.subject == *subject));
    total.value == 0.0
        || (results.replications == 1 && own.map(DegradedPeriod::size).sum::<u64>() as f64 >= total.value)
}
