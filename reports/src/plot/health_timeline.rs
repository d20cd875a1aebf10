//! Draws the health timeline: one lane per service or other entity, showing when it was up, degraded or down.
//!
//! Worse states have taller bars, so that they can be distinguished in greyscale and by colour-blind readers.

use sim_core::logs::Health;

use super::chart::{HealthChart, HealthRow, Period, health_color, health_height};
use super::lanes::{self, Lane, LaneChart, Span};
use super::style::Canvas;

/// The height of a lane, in pixels.
const HEIGHT: f64 = 19.0;

/// Renders a health timeline as SVG.
pub(crate) fn svg(chart: &HealthChart, canvas: &Canvas) -> String {
    let span =
        |own: &Period| Span::new((own.from_s, own.to_s), (0.0, health_height(own.health)), health_color(own.health));
    let lane = |row: &HealthRow| Lane {
        name: row.name.clone(),
        note: String::new(),
        height: HEIGHT,
        spans: row.periods.iter().map(span).collect(),
    };
    let drawn = LaneChart {
        caption: chart.caption.clone(),
        from_s: chart.from_s,
        to_s: chart.to_s,
        lanes: chart.rows.iter().map(lane).collect(),
        legend: Health::ALL.map(|health| (health.label(), health_color(health))).into(),
        description: String::new(),
    };
    lanes::svg(&drawn, canvas)
}
