//! Builds charts that overlay whole runs: the replications of a scenario, or the variants of a comparison.

use sim_core::results::{Group, Series};

use super::{Chooser, LINES, Line, LineStyle, Panel, Scale, line};
use crate::plot::chart::Chart;

/// The name of the series that has one group per replication.
pub(super) const SERIES: &str = "replications";

/// The column, title, unit and scale of each panel.
const PANELS: [(&str, &str, &str, Scale); 3] = [
    ("ok", "successful requests per second", "1/s", Scale::Linear),
    ("failed", "failed requests per second", "1/s", Scale::Linear),
    ("p99", "p99 latency (ms)", "ms", Scale::Fitting),
];

/// The approximate number of ticks on a panel's vertical axis.
const TICKS: usize = 4;

impl Chooser<'_> {
    /// A chart with one line per replication.
    pub(super) fn replications(&self) -> Option<Chart> {
        let series = self.series(SERIES, "replication")?;
        let shown = series.groups.len();
        let first = if shown < self.results.replications as usize {
            format!("first {shown} replications")
        } else {
            String::new()
        };
        let marks = format!("markers are from {}", crate::summary::sample::name(self.results));
        let marks = if self.windows.is_empty() { "" } else { &marks };
        let panels = panels(series, |group| format!("#{}", group.subject));
        self.timed(
            self.total_sample_size(),
            SERIES,
            "Throughput, failures and latency by replication",
            panels,
            [&first, marks],
        )
    }
}

/// Builds the throughput, failure and latency panels, with one line per run. A panel with no positive value is omitted.
pub(crate) fn panels(series: &Series, name: fn(&Group) -> String) -> Vec<Panel> {
    let panel = |(column, label, unit, scale): (&str, &str, &str, Scale)| {
        let groups = series.groups.iter().zip(LINES);
        let lines: Vec<Line> = groups
            .filter_map(|(group, color)| line(series, group, column, &name(group), color, LineStyle::Plain))
            .collect();
        let axis = scale.axis(&lines, TICKS)?;
        let label = if axis.logarithmic { format!("{label}, log scale") } else { label.to_owned() };
        Some(Panel { label, unit: unit.to_owned(), axis, lines })
    };
    PANELS.into_iter().filter_map(panel).collect()
}
