//! Selects the charts that are written to `plots/`.
//!
//! Dashboards and scripts refer to these files by name, so a file is written even if the report omits the chart because
//! another one shows the same curves.

use sim_core::results::{Group, Results};

use super::{Chooser, OWN_CHARTS, Selection};
use crate::plot::chart::Chart;
use crate::words;

/// The charts of the report, in its order, followed by all others.
pub(in crate::plot) fn charts(results: &Results) -> Vec<Chart> {
    let chooser = Chooser::new(results);
    let Selection { shown: mut charts, redundant, cut } = chooser.select();
    // Components, shards and policies have dozens of series. Their charts are written only if the report shows them.
    let is_detail = |chart: &Chart| {
        ["-by-component", "-by-shard", "-by-policy"].iter().any(|end| chart.caption().name.ends_with(end))
    };
    charts.extend(redundant.into_iter().chain(cut).filter(|chart| !is_detail(chart)));
    charts.extend(chooser.traffic());
    charts.extend(chooser.latency_per_workload());
    charts
}

impl Chooser<'_> {
    fn traffic(&self) -> Option<Chart> {
        self.over_time("traffic", "Offered, successful and failed requests", vec![self.traffic_panel()?], "")
    }

    /// One chart for each of the first few workloads. A single workload already has the chart `latency`.
    fn latency_per_workload(&self) -> Vec<Chart> {
        let Some(series) = self.series("latency", "workload").filter(|series| series.groups.len() > 1) else {
            return Vec::new();
        };
        let notes = self.ranking.cut_note("workload", (OWN_CHARTS, series.groups.len()), "busiest");
        let chart = |group: &Group| {
            let name = format!("latency-{}", words::slug(&group.subject));
            let key = format!("Latency of {}: median, 95th and 99th percentile", group.subject);
            let title = format!("Latency of {}: p50, p95 and p99", group.subject);
            let requests = self.asked("workload", &group.subject, "request");
            let panels = vec![self.latency_panel(series, group)?];
            Some(self.over_time_of(requests, &name, &title, panels, &notes)?.keyed(key))
        };
        self.ranked(series).into_iter().take(OWN_CHARTS).filter_map(chart).collect()
    }
}
