//! Builds Pareto frontier charts, which separate the points that offer a real trade-off from those that are dominated.

use sim_core::results::possible;

use super::{Chooser, TICKS, fitting, titled, with_unit};
use crate::plot::chart::{Chart, Mark, Measure, ScatterChart};
use crate::plot::style::{AXIS, BLUE};
use crate::{format, study_text};

impl Chooser<'_> {
    /// Builds scatter plots of the metrics that define the Pareto frontier. Each plots one metric against the first,
    /// which is the cost if the study has one.
    pub(super) fn frontiers(&self) -> Vec<Chart> {
        let over = &self.results.frontier_metrics;
        let Some((&x, others)) = over.split_first() else { return Vec::new() };
        if self.results.points.len() < 3 || self.results.frontier.is_empty() {
            return Vec::new();
        }
        others.iter().filter_map(|&y| self.frontier(x, y)).collect()
    }

    fn frontier(&self, x: usize, y: usize) -> Option<Chart> {
        let results = self.results;
        let over = &results.frontier_metrics;
        let mark = |(at, point): (usize, &sim_core::study::Point)| {
            let coordinate = |metric: usize| {
                let estimate = &point.estimates[metric];
                (estimate.mean, estimate.half_width.unwrap_or(0.0))
            };
            Mark {
                label: study_text::point_label(results, at),
                x: coordinate(x),
                y: coordinate(y),
                y_value: point.estimates[y].mean,
                is_highlighted: results.frontier.contains(&at),
                color: if results.frontier.contains(&at) { BLUE } else { AXIS },
            }
        };
        let is_measured = |at: usize| [x, y].iter().all(|metric| self.placeholder(*metric, &[at]).is_none());
        let marks = results.points.iter().enumerate().filter(|(at, _)| is_measured(*at)).map(mark);
        let marks: Vec<Mark> = marks.filter(|mark| mark.x.0.is_finite() && mark.y.0.is_finite()).collect();
        let measure = |metric: usize, coordinate: fn(&Mark) -> (f64, f64)| {
            let definition = &results.metrics[metric];
            // Scale the axis to include both ends of the error bars, which are drawn only for points on the Pareto
            // frontier.
            let ends = marks.iter().flat_map(|mark| {
                let (value, half_width) = coordinate(mark);
                <[f64; 2]>::from(possible(&definition.unit, value, if mark.is_highlighted { half_width } else { 0.0 }))
            });
            let axis = fitting(ends, TICKS)?;
            let label = with_unit(definition);
            let label = if axis.logarithmic { format!("{label}, log scale") } else { label };
            Some(Measure { label, unit: definition.unit.clone(), axis })
        };
        let horizontal = measure(x, |mark| mark.x)?;
        let vertical = measure(y, |mark| mark.y)?;
        let names: Vec<String> = over.iter().map(|metric| results.metrics[*metric].label()).collect();
        let blue = format!("blue: Pareto-optimal in {}; grey: dominated", format::list(&names, names.len()));
        let omitted = self.omitted(&[x, y]);
        let title = format!(
            "{} against {}: Pareto frontier",
            titled(&results.metrics[y]),
            format::prose_name(&results.metrics[x].label())
        );
        let x = &results.metrics[x].label();
        let y = &results.metrics[y].label();
        Some(
            Chart::Scatter(ScatterChart {
                caption: self.caption(&format!("frontier-{x}-{y}"), title, &[&blue, &omitted]),
                x: horizontal,
                y: vertical,
                target: None,
                joined: over.len() == 2,
                marks,
            })
            .keyed(format!("{y} against {x}: what to choose between")),
        )
    }
}
