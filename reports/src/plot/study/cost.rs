//! Builds the chart of each configuration's cost against its reliability.
//!
//! The vertical axis counts nines, so 99% and 99.9% are as far apart as 99.9% and 99.99%.

use sim_core::results::Verdict;

use super::{Chooser, TICKS, fitting, titled};
use crate::plot::axis::{Axis, Tick};
use crate::plot::chart::{Chart, Mark, Measure, ScatterChart};
use crate::plot::scatter::LABELS_MAX;
use crate::plot::style::{FAILED, GREEN, ORANGE};
use crate::ranking::Ranking;
use crate::{format, study_text};

/// The number of nines in a percentage: 3 for 99.9%. It is infinite for 100%.
fn nines(percent: f64) -> f64 {
    -libm::log10((1.0 - percent / 100.0).max(0.0))
}

/// An axis of nines that covers `percentages`. If one of them is 100%, it has its own tick above all others.
fn nines_axis(percentages: &[f64]) -> Axis {
    let finite = percentages.iter().map(|percent| nines(*percent)).filter(|nines| nines.is_finite());
    let first = (finite.clone().reduce(f64::min).unwrap_or(3.0) - 0.1).floor().max(0.0) as usize;
    let last = (finite.fold(0.0, f64::max) - 1e-6).ceil().max(first as f64 + 1.0) as usize;

    let mut ticks = Vec::new();
    for count in first..=last {
        let percent = 100.0 - 100.0 * libm::exp10(-(count as f64));
        ticks.push(Tick { at: count as f64, label: format!("{}%", format::trimmed(percent, count)) });
    }
    if percentages.iter().any(|percent| *percent >= 100.0) {
        ticks.push(Tick { at: last as f64 + 1.0, label: "100%".to_owned() });
    }
    Axis { from: first as f64, to: ticks[ticks.len() - 1].at, logarithmic: false, ticks }
}

impl Chooser<'_> {
    /// `None` unless the configurations are judged, and differ in their cost.
    pub(super) fn cost_and_reliability(&self, ranking: &Ranking) -> Option<Chart> {
        ranking.verdicts.first()?;
        let is_unequal = |metric: &usize| {
            (1..self.results.points.len()).any(|point| ranking.mean(point, *metric) != ranking.mean(0, *metric))
        };
        let [x, y] = [ranking.cost().or_else(|| ranking.costs().find(is_unequal))?, ranking.reliability()?];
        let [cost, reliability] = [x, y].map(|metric| &ranking.results.metrics[metric]);
        let mut points = Vec::from_iter(ranking.rows().into_iter().map(|(point, _)| point));
        points.retain(|point| (ranking.mean(*point, x) + ranking.mean(*point, y)).is_finite());

        let slo = ranking.slo.iter().filter(|(name, _)| *name == reliability.name).map(|(_, target)| *target);
        let limits = ranking.constraints.iter().filter(|constraint| constraint.metric == y);
        let target = slo.chain(limits.map(|constraint| constraint.limit)).reduce(f64::max);
        let y_axis = nines_axis(&Vec::from_iter(points.iter().map(|point| ranking.mean(*point, y)).chain(target)));
        let costs = points.iter().map(|point| ranking.mean(*point, x));
        let mut x_axis = fitting(costs.clone(), TICKS)?;
        if !x_axis.logarithmic {
            x_axis = Axis::around(0.9 * costs.clone().reduce(f64::min)?, 1.1 * costs.reduce(f64::max)?, TICKS);
        }

        let choice = ranking.choice();
        let mut marks = Vec::new();
        for (rank, &point) in points.iter().enumerate() {
            let note = if choice == Some(point) { " (best)" } else { "" };
            marks.push(Mark {
                label: format!("{}{note}", study_text::point_label(self.results, point)),
                x: (ranking.mean(point, x), 0.0),
                y: (nines(ranking.mean(point, y)).min(y_axis.to), 0.0),
                y_value: ranking.mean(point, y),
                is_highlighted: rank < LABELS_MAX,
                color: match ranking.verdict(point) {
                    Some(Verdict::Fail) => FAILED,
                    Some(Verdict::Pass) => GREEN,
                    _ => ORANGE,
                },
            });
        }

        let scale = if x_axis.logarithmic { ", log scale" } else { "" };
        let x_label = match cost.name.as_str() {
            "replicas" => format!("Mean number of replicas{scale}"),
            _ => format!("{} ({}{scale})", titled(cost), cost.unit),
        };
        let colors = "red: fails · amber: inconclusive · green: passes";
        let cut = if marks.len() > LABELS_MAX { format!("the first {LABELS_MAX} are labelled") } else { String::new() };
        Some(Chart::Scatter(ScatterChart {
            caption: self.caption("cost-and-reliability", "Cost against reliability".to_owned(), &[colors, &cut]),
            target: target.map(|target| (nines(target).min(y_axis.to), format!("SLO {}%", format::trimmed(target, 6)))),
            x: Measure { label: x_label, unit: cost.unit.clone(), axis: x_axis },
            y: Measure { label: format!("{}, in nines", titled(reliability)), unit: "%".to_owned(), axis: y_axis },
            marks,
            joined: false,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_nine_has_its_own_tick() {
        let ticks = nines_axis(&[72.4, 99.0, 99.99, 100.0]).ticks;
        let labels = Vec::from_iter(ticks.iter().map(|tick| tick.label.as_str()));
        assert_eq!(labels, ["0%", "90%", "99%", "99.9%", "99.99%", "100%"]);
    }
}
