//! Builds a fan chart of how p99 latency and failures vary across the replications of a run.

use sim_core::metric;

use super::{Chooser, Line, LineStyle, Panel, Scale};
use crate::plot::chart::{Band, Chart};
use crate::plot::style::{BLUE, VERMILION};

/// The name of the time series that holds the percentiles across replications.
pub(super) const SERIES: &str = "spread";

/// The approximate number of ticks on a panel's vertical axis.
const TICKS: usize = 4;

impl Chooser<'_> {
    /// A chart of the median across replications, with bands for the central 50% and 95%.
    pub(super) fn spread(&self) -> Option<Chart> {
        let series = self.series(SERIES, "run")?;
        let group = series.groups.first()?;
        let column = |name: &str| {
            let at = series.columns.iter().position(|column| column.name == name)?;
            group.values.get(at)
        };
        let panel = |name: &str, label: &str, unit: &str, color, scale: Scale| {
            let [low, lower_quartile, median, upper_quartile, high] =
                ["p2.5", "p25", "p50", "p75", "p97.5"].map(|line| column(&format!("{name}.{line}")));
            let band = |low: &[f64], high: &[f64]| Band {
                points: group.t_s.iter().zip(low).zip(high).map(|((at, low), high)| (*at, *low, *high)).collect(),
            };
            let bands = vec![band(low?, high?), band(lower_quartile?, upper_quartile?)];
            let points = group.t_s.iter().copied().zip(median?.iter().copied()).collect();
            let line =
                Line { subject: None, label: "median".to_owned(), color, style: LineStyle::Plain, points, bands };
            // Scale the axis to the upper edge of the widest band, not to the median.
            let edge = Line { points: group.t_s.iter().copied().zip(high?.iter().copied()).collect(), ..line.clone() };
            let axis = scale.axis(&[edge], TICKS)?;
            Some(Panel { label: label.to_owned(), unit: unit.to_owned(), axis, lines: vec![line] })
        };
        let panels = [
            panel(metric::LATENCY_P99, "p99 latency (ms)", "ms", BLUE, Scale::Linear),
            panel("failed", "failed requests per second", "1/s", VERMILION, Scale::Linear),
        ];
        let panels: Vec<Panel> = panels.into_iter().flatten().collect();
        if panels.is_empty() {
            return None;
        }
        let title = "Variation across replications: median, 50% and 95% ranges";
        self.over_all("spread", title, panels)
    }
}
