//! Builds the latency distribution chart: the cumulative distribution, and its complement on a logarithmic scale.
//!
//! The upper panel shows typical requests and the lower one the tail. When both axes are logarithmic, a straight line
//! in the lower panel is a power-law tail, and a downward bend is a lighter one.

use sim_core::results::Distribution;

use super::Chooser;
use crate::format;
use crate::plot::axis::{Axis, Tick};
use crate::plot::chart::{Caption, Chart, Line, LineChart, LineStyle, Panel, XAxis};
use crate::plot::style::LINES;

/// The number of points on each curve.
const POINTS: u32 = 200;
/// The smallest tail probability that is shown.
const RAREST: f64 = 1e-6;
/// The approximate number of ticks on the horizontal axis.
const TICKS: usize = 6;

impl Chooser<'_> {
    /// Builds the latency distribution chart, with a cumulative panel and a tail panel, and one line per workload.
    pub(super) fn tails(&self) -> Option<Chart> {
        let (shown, notes) = self.latencies("workload", 2);
        let n = shown.iter().map(|distribution| distribution.histogram.count()).max()?;
        let rarest = (1.0 / n as f64).clamp(RAREST, 0.1);
        let lines = |points: fn(&Distribution, f64) -> Vec<(f64, f64)>| -> Vec<Line> {
            let line = |(distribution, color): (&&Distribution, _)| {
                let points = points(distribution, rarest.max(1.0 / distribution.histogram.count() as f64));
                let label = self.label(("workload", &distribution.subject));
                Line { subject: None, label, color, style: LineStyle::Plain, points, bands: Vec::new() }
            };
            shown.iter().zip(LINES).map(line).collect()
        };
        let within = lines(within);
        let slower = lines(slower);
        let reached = slower.iter().flat_map(|line| &line.points).map(|point| point.0).filter(|ms| *ms > 0.0);
        let (min, max) = reached.fold((f64::INFINITY, 0.0_f64), |(a, b), ms| (a.min(ms), b.max(ms)));
        if max <= min {
            return None;
        }
        let x_axis = Axis::fitting([min, max].into_iter(), TICKS, format::plain);
        let label = if x_axis.logarithmic { "latency (ms, log scale)" } else { "latency (ms)" };
        let shares = Axis { from: 100.0 * rarest, to: 100.0, logarithmic: true, ticks: ticks(rarest) };
        let panel =
            |label: &str, axis: Axis, lines| Panel { label: label.to_owned(), unit: "%".to_owned(), axis, lines };
        Some(Chart::Lines(LineChart {
            caption: Caption::new(
                "latency-tail-by-workload".to_owned(),
                "Latency distribution of successful requests".to_owned(),
                self.subtitle(&[notes]),
            ),
            x_axis: XAxis::Measured(x_axis, label.to_owned()),
            panels: vec![
                panel("requests at or below this latency (%)", Axis::linear(100.0, 5), within),
                panel("requests above this latency (%, log scale)", shares, slower),
            ],
            windows: Vec::new(),
            warm_up_s: 0.0,
        }))
    }
}

/// The cumulative distribution: the percentage of requests at or below each latency.
fn within(distribution: &Distribution, _rarest: f64) -> Vec<(f64, f64)> {
    let share = |at: u32| f64::from(at) / f64::from(POINTS);
    (1..=POINTS).map(|at| (milliseconds(distribution, share(at)), 100.0 * share(at))).collect()
}

/// The percentage of requests above each latency, down to the probability `rarest`.
fn slower(distribution: &Distribution, rarest: f64) -> Vec<(f64, f64)> {
    let share = |at: u32| libm::exp10(libm::log10(rarest) * f64::from(at) / f64::from(POINTS));
    // Skip the fastest request, which can be arbitrarily fast and would add a decade to the axis.
    (1..=POINTS).map(|at| (milliseconds(distribution, 1.0 - share(at)), 100.0 * share(at))).collect()
}

fn milliseconds(distribution: &Distribution, quantile: f64) -> f64 {
    distribution.histogram.quantile(quantile.clamp(0.001, 1.0)) as f64 / 1e6
}

/// Ticks at 100%, 10%, 1% and so on, down to the probability `rarest`.
fn ticks(rarest: f64) -> Vec<Tick> {
    let all = (0..=6).map(|power| 100.0 * libm::exp10(-f64::from(power)));
    let shown = all.filter(|at| *at >= 99.0 * rarest);
    shown.map(|at| Tick { at, label: format::trimmed(at, 6) }).collect()
}
