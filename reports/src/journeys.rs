//! Reads the funnel and the totals of journeys from results.

use sim_core::metric::journey as names;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use crate::format;

const HEADINGS: [&str; 6] = ["reached", "left", "failed", "gave up", "stuck", "value lost"];

/// The lost journeys of each workload that has a journey.
pub(crate) fn losses(results: &Results) -> impl Iterator<Item = &MetricValue> {
    results.of_kind("workload").filter(|value| value.metric.name == names::LOST)
}

/// A total of a workload's journeys in one replication, as text.
pub(crate) fn total(results: &Results, workload: &str, name: &str) -> String {
    format::count(results.figure("workload", workload, name).map_or(0.0, |total| total.value))
}

/// One sentence about each workload's journeys.
pub(crate) fn sentences(results: &Results) -> Vec<String> {
    let scope = if results.replications > 1 { " per replication" } else { "" };

    let mut sentences = Vec::new();
    for loss in losses(results) {
        let workload = &loss.metric.subject;
        let [started, completed, gained, lost, missed] =
            [names::STARTED, names::COMPLETED, names::VALUE_COMPLETED, names::LOST, names::VALUE_LOST]
                .map(|name| total(results, workload, name));
        sentences.push(format!(
            "{workload} started {started} journeys{scope}: {completed} completed (value {gained}), and {lost} were lost (value {missed})."
        ));
    }
    sentences
}

/// The funnel of the described replication.
pub(crate) struct FunnelTable {
    pub(crate) steps: Vec<String>,
    /// Each column with its heading.
    pub(crate) columns: Vec<(&'static str, Vec<String>)>,
}

pub(crate) fn funnel(results: &Results) -> Option<FunnelTable> {
    let rows =
        results.entries("funnel", ["workload", "step", "reached", "left", "failed", "gave_up", "stuck", "value_lost"]);
    let has_several = rows.first()?[0] != rows.last()?[0];

    let steps = rows
        .iter()
        .map(|[workload, step, ..]| if has_several { format!("{workload}: {step}") } else { (*step).to_owned() });
    let mut columns = Vec::new();
    for (index, heading) in (2..).zip(HEADINGS) {
        columns.push((heading, rows.iter().map(|row| format::count(row[index].parse().unwrap_or(0.0))).collect()));
    }
    Some(FunnelTable { steps: steps.collect(), columns })
}
