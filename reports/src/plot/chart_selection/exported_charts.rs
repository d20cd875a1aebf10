//! Selects the charts that are written to `plots/`.
//!
//! Dashboards and scripts refer to these files by name, so a file is written even if the report omits the chart because
//! another one shows the same curves.

use sim_core::results::Group;

use super::{Chooser, OWN_CHARTS};
use crate::format;
use crate::plot::chart::Chart;

impl Chooser<'_> {
    /// Returns the charts that are written as files but not shown in the HTML report. `omitted` holds the charts that
    /// the report left out.
    pub(super) fn only_as_files(&self, mut omitted: Vec<Chart>) -> Vec<Chart> {
        // If the report omits a chart of a component, shard or policy, do not write it as a file either. There can be
        // dozens of such charts.
        let is_detail = |chart: &Chart| {
            ["-by-component", "-by-shard", "-by-policy"].iter().any(|end| chart.caption().name.ends_with(end))
        };
        omitted.retain(|chart| !is_detail(chart));
        omitted.extend(self.traffic());
        omitted.extend(self.latency_per_workload());
        omitted
    }

    fn traffic(&self) -> Option<Chart> {
        self.over_time("traffic", "Offered, successful and failed requests", vec![self.traffic_panel()?], "")
    }

    /// Builds a latency chart for each of the first few workloads. Builds none for a single workload, which the
    /// `latency` chart already covers.
    fn latency_per_workload(&self) -> Vec<Chart> {
        let Some(series) = self.series("latency", "workload").filter(|series| series.groups.len() > 1) else {
            return Vec::new();
        };
        let notes = self.ranking.cut_note("workload", (OWN_CHARTS, series.groups.len()), "busiest");
        let chart = |group: &Group| {
            let name = format!("latency-{}", format::slug(&group.subject));
            let key = format!("Latency of {}: median, 95th and 99th percentile", group.subject);
            let title = format!("Latency of {}: p50, p95 and p99", group.subject);
            let requests = self.sample_size("workload", &group.subject, "request");
            let panels = vec![self.latency_panel(series, group)?];
            Some(self.over_time_of(requests, &name, &title, panels, &notes)?.keyed(key))
        };
        self.ranked(series).into_iter().take(OWN_CHARTS).filter_map(chart).collect()
    }
}
