//! Draws charts as SVG with plotters, and converts them to PNG.
//!
//! [`plots`] draws the charts that the results have data for. The output does not depend on installed fonts or
//! libraries, and the same results give identical bytes.
//!
//! `chart_selection` (for runs) and `study` select the charts and describe them with the types in `chart`. Each type of
//! chart has a module that lays it out, such as `line_chart`. `primitives` draws the shapes, and `png` rasterises the
//! result. `event_periods` finds when faults were active, and `shaded_periods` lays out those periods behind the lines.
//!
//! Every chart has a title, and a subtitle with the sample size and seed. Line charts have only horizontal grid lines,
//! labels at the ends of the lines instead of a legend, and shaded bands for faults.

pub(crate) mod availability;
mod axis;
mod bars;
mod call_graph;
mod capacity;
mod chart;
mod chart_selection;
pub(crate) mod display_names;
mod downsample;
pub(crate) mod event_periods;
mod forest_plot;
mod health_timeline;
mod heat_map;
pub(crate) mod json_data;
mod labels;
mod lanes;
mod line_chart;
pub(crate) mod paired_bars;
mod png;
mod primitives;
mod scatter;
mod shaded_periods;
mod study;
pub(crate) mod style;
mod titles_and_axes;
pub(crate) mod verdict_grid;
mod verification;

#[cfg(test)]
mod tests;

pub use availability::cause_plots;
pub(crate) use chart::{Caption, Chart};
pub use png::png;
use sim_core::results::{Results, Series};
use sim_core::rng::hash_name;
use sim_core::study::StudyResults;
use style::{Canvas, PHONE, WIDE};

use crate::ranking::Ranking;

/// A chart, ready to be written to a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// The file name without its extension: lower-case letters, digits and hyphens.
    pub name: String,
    /// The chart's title.
    pub title: String,
    /// Alternative text that gives the peaks and values. Plain text, not escaped.
    pub alt: String,
    /// The SVG document.
    pub svg: String,
}

/// The versions of one chart that an HTML page embeds.
pub(crate) struct PagePlot {
    /// The version for wide screens and for printing.
    pub(crate) wide: Plot,
    pub(crate) phone: Plot,
    /// The data for the interactive version, if the chart has a time axis.
    pub(crate) data: Option<serde_json::Value>,
}

/// The charts of a run, selected and drawn once for both its files and its [page](crate::html::report_with).
pub struct RunCharts {
    chosen: chart_selection::Chosen,
    /// The rendered version of each chart in `chosen`, in the same order.
    plots: Vec<Plot>,
}

impl RunCharts {
    /// Selects and draws the charts that `results` have data for.
    pub fn of(results: &Results) -> RunCharts {
        let chosen = chart_selection::charts(results);
        RunCharts { plots: drawn(&chosen.charts, &WIDE), chosen }
    }

    /// All charts, most important first.
    pub fn plots(&self) -> &[Plot] {
        &self.plots
    }

    /// Returns the charts to embed in the HTML report.
    pub(crate) fn for_page(&self) -> PageCharts {
        let shown = &self.chosen.charts[..self.chosen.shown];
        // Recompute the charts' file names, because in the HTML report they need to be unique only among the charts
        // shown.
        let wide = |(plot, chart): (&Plot, &Chart)| Plot { name: file_name(shown, chart.caption()), ..plot.clone() };
        let mut others = for_page(shown, self.plots.iter().zip(shown).map(wide).collect());
        let lead = (!others.is_empty()).then(|| others.remove(self.chosen.lead));
        let events = others.drain(..self.chosen.events.min(others.len())).collect();
        let map = others.iter().position(|plot| plot.wide.name == "call-graph").map(|at| others.remove(at));
        PageCharts { lead, events, map, others, cut: self.chosen.cut }
    }
}

/// The charts of a run, by their place on its page.
pub(crate) struct PageCharts {
    /// The chart that best explains the verdict.
    pub(crate) lead: Option<PagePlot>,
    /// The overview, and what happened to Raft groups, autoscalers, pods and faults.
    pub(crate) events: Vec<PagePlot>,
    pub(crate) map: Option<PagePlot>,
    pub(crate) others: Vec<PagePlot>,
    /// The number of charts that were omitted for lack of room.
    pub(crate) cut: usize,
}

/// Draws the charts that `results` have data for, most important first.
pub fn plots(results: &Results) -> Vec<Plot> {
    RunCharts::of(results).plots
}

/// Draws an outage with and without the mitigation `change` in one small chart; `None` if there is no traffic to plot.
pub fn remedy(bad: &Results, mitigated: &Results, change: &str) -> Option<Plot> {
    drawn(
        &[chart_selection::mitigation_comparison::chart(bad, mitigated, change)?],
        &Canvas { width: 880.0, panel_height: 220.0, ..WIDE },
    )
    .pop()
}

/// Draws the charts of a study, most important first. `variants` holds the time series of each configuration.
pub fn study_plots(results: &StudyResults, variants: Option<&Series>) -> Vec<Plot> {
    drawn(&study::charts(results, variants), &WIDE)
}

/// Draws the charts that open a study: how its strategies behave, cost against reliability, and the verdicts.
pub fn opening_plots(ranking: &Ranking) -> Vec<Plot> {
    drawn(&study::opening(ranking), &WIDE)
}

/// Draws the charts of [`opening_plots`] in the versions that a page embeds.
pub(crate) fn opening_for_page(ranking: &Ranking) -> Vec<PagePlot> {
    on_page(&study::opening(ranking))
}

/// Draws the charts of a study in the versions that its HTML report embeds.
pub(crate) fn study_plots_for_page(results: &StudyResults, variants: Option<&Series>) -> Vec<PagePlot> {
    on_page(&study::charts(results, variants))
}

/// The chart of a capacity curve, if the curve has any points.
pub(crate) fn capacity_for_page(curve: &crate::capacity::Curve) -> Vec<PagePlot> {
    on_page(capacity::chart(curve).as_slice())
}

/// The chart of each load test that has a prediction.
pub(crate) fn verification_for_page(tests: &[crate::verification::ComparedTest]) -> Vec<PagePlot> {
    on_page(&Vec::from_iter(tests.iter().enumerate().filter_map(verification::chart)))
}

/// Draws `charts` in the versions that a page embeds.
pub(crate) fn on_page(charts: &[Chart]) -> Vec<PagePlot> {
    for_page(charts, drawn(charts, &WIDE))
}

/// Combines the `wide` plots of `charts` with their phone versions and JSON data.
fn for_page(charts: &[Chart], wide: Vec<Plot>) -> Vec<PagePlot> {
    let pictures = wide.into_iter().zip(drawn(charts, &PHONE));
    pictures
        .zip(charts)
        .map(|((wide, phone), chart)| PagePlot { wide, phone, data: json_data::to_json(chart) })
        .collect()
}

fn drawn(charts: &[Chart], canvas: &Canvas) -> Vec<Plot> {
    let plot = |chart: &Chart| Plot {
        name: file_name(charts, chart.caption()),
        title: chart.caption().title.clone(),
        alt: chart.alt(),
        svg: line_chart::svg(chart, canvas),
    };
    charts.iter().map(plot).collect()
}

/// Returns a chart's file name. If names collide, as for services called "shop 1" and "shop-1", each gets a hash suffix
/// that does not depend on the order of the charts.
fn file_name(charts: &[Chart], caption: &Caption) -> String {
    let shared = charts.iter().filter(|other| other.caption().name == caption.name).count() > 1;
    let mark = if shared { format!("-{:08x}", hash_name(&caption.key) >> 32) } else { String::new() };
    format!("{}{mark}", caption.name)
}
