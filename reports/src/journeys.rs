//! Reads the funnel and the totals of journeys from results.

use sim_core::logs::FunnelStep;
use sim_core::metric::journey as names;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use crate::format;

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
    let rows = &results.logs.funnel;
    let has_several = rows.first()?.workload != rows.last()?.workload;

    let name =
        |row: &FunnelStep| if has_several { format!("{}: {}", row.workload, row.step) } else { row.step.clone() };
    let cells = |value: fn(&FunnelStep) -> f64| rows.iter().map(|row| format::count(value(row))).collect();
    let columns = vec![
        ("reached", cells(|row| row.reached as f64)),
        ("left", cells(|row| row.left as f64)),
        ("failed", cells(|row| row.failed as f64)),
        ("gave up", cells(|row| row.gave_up as f64)),
        ("stuck", cells(|row| row.stuck as f64)),
        ("value lost", cells(|row| row.value_lost)),
    ];
    Some(FunnelTable { steps: rows.iter().map(name).collect(), columns })
}
