//! Lays out and labels the shaded periods on a time axis: the warm-up, faults and releases. A shaded period is called a
//! lane.
//!
//! If there are only a few periods, each gets its own lane. Shading a fault that is injected many times would hide the
//! data, so such a fault is drawn as a row of ticks above each panel instead. Injections that are too close to
//! distinguish share one tick.

use std::collections::BTreeMap;

use sim_core::order::Order;

use super::axis::Axis;
use super::chart::{LineChart, XAxis};
use super::event_periods::Window;
use super::style::Font;

/// A fault or other event is drawn as tick marks instead of shaded periods if it occurs at least this many times.
const TICKS_MIN: usize = 6;
/// The maximum number of shaded periods in a chart. With more, all are drawn as tick marks.
const OWN_LANES: usize = 20;
/// A shaded period narrower than this many pixels is drawn as a line.
pub(crate) const LANE_MIN: f64 = 3.0;
/// Tick marks within this many pixels of each other are merged. The distance doubles until at most `JOINED_MAX` remain.
const CLOSE: f64 = 3.0;
/// The maximum number of ticks after merging.
const JOINED_MAX: usize = 60;
/// The number of label rows above the plot. A shaded period whose label fits in no row is left unlabelled.
const LANE_ROWS: usize = 4;

/// A shaded range of the horizontal axis, in pixels.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Lane {
    pub(crate) name: String,
    pub(crate) left: f64,
    pub(crate) right: f64,
    pub(crate) style: LaneStyle,
}

/// How a period on the time axis is painted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LaneStyle {
    /// Tinted, for a fault or a release.
    Tinted,
    /// A tick above each panel, for a frequent event.
    Tick,
    /// Pale, for the warm-up.
    Pale,
}

/// Splits `windows` into the periods drawn as tick marks and the periods drawn as shaded bands.
pub(crate) fn split(windows: &[Window]) -> (Vec<&Window>, Vec<&Window>) {
    let mut times: BTreeMap<&String, usize> = BTreeMap::new();
    windows.iter().for_each(|window| *times.entry(&window.name).or_default() += 1);
    let (ticks, lanes): (Vec<_>, Vec<_>) = windows.iter().partition(|window| times[&window.name] >= TICKS_MIN);
    if lanes.len() > OWN_LANES { (windows.iter().collect(), Vec::new()) } else { (ticks, lanes) }
}

/// Lays out the warm-up and every fault or release period within the axis range. Returns each with the row of its
/// label, if it has one.
pub(crate) fn lanes(chart: &LineChart, x_axis: &Axis, plot: (f64, f64), face: Font) -> Vec<(Lane, Option<usize>)> {
    if !matches!(chart.x_axis, XAxis::Time(..)) {
        return Vec::new();
    }
    let lane = |name: &str, from_s: f64, to_s: f64, style: LaneStyle| {
        let x = |at: f64| plot.0 + x_axis.place(at) * (plot.1 - plot.0);
        Lane { name: name.to_owned(), left: x(from_s), right: x(to_s), style }
    };
    let seen = |window: &&Window| window.to_s >= x_axis.from && window.from_s <= x_axis.to;
    let (ticks, lanes) = split(&chart.windows);
    let ticks = ticks.into_iter().filter(seen).map(|tick| lane("", tick.from_s, tick.to_s, LaneStyle::Tick));
    let lanes =
        lanes.into_iter().filter(seen).map(|window| lane(&window.name, window.from_s, window.to_s, LaneStyle::Tinted));
    let mut all = joined(ticks.collect());
    all.extend(lanes);
    all.order_by(|a, b| a.left.total_cmp(&b.left));
    let warm_up = (chart.warm_up_s > x_axis.from).then(|| lane("warm-up", 0.0, chart.warm_up_s, LaneStyle::Pale));
    named(warm_up.into_iter().chain(all), plot, face)
}

/// Merges ticks that are close together.
fn joined(mut ticks: Vec<Lane>) -> Vec<Lane> {
    ticks.order_by(|a, b| a.left.total_cmp(&b.left));
    let mut close = CLOSE;
    loop {
        let mut groups: Vec<Lane> = Vec::new();
        for tick in &ticks {
            match groups.last_mut().filter(|group| tick.left - group.right <= close) {
                Some(group) => group.right = group.right.max(tick.right),
                None => groups.push(tick.clone()),
            }
        }
        if groups.len() <= JOINED_MAX {
            return groups;
        }
        close *= 2.0;
    }
}

/// Assigns each shaded period's label to the first row that has room for it.
fn named(lanes: impl Iterator<Item = Lane>, plot: (f64, f64), face: Font) -> Vec<(Lane, Option<usize>)> {
    let mut free_from = [f64::NEG_INFINITY; LANE_ROWS];
    let mut placed = Vec::new();
    for mut lane in lanes {
        lane.name = face.fitted(&lane.name, plot.1 - plot.0);
        let start = name_start(&lane, plot.1, face);
        // If a fault is too short to shade and occurs repeatedly, label only its first occurrence.
        let has_same_name = |(other, _): &(Lane, Option<usize>)| other.name == lane.name;
        let named = lane.right - lane.left >= LANE_MIN || !placed.iter().any(has_same_name);
        let row = free_from.iter().position(|free| named && !lane.name.is_empty() && *free <= start.min(lane.left));
        if let Some(row) = row {
            free_from[row] = lane.right.max(start + face.width(&lane.name) + 8.0);
        }
        placed.push((lane, row));
    }
    placed
}

/// Returns the x coordinate of a shaded period's label: inside the period if it fits, otherwise to its right, but
/// always within the plot.
pub(crate) fn name_start(lane: &Lane, plot_right: f64, face: Font) -> f64 {
    let width = face.width(&lane.name);
    let inside = width + 8.0 <= lane.right - lane.left;
    (if inside { lane.left } else { lane.right } + 4.0).min(plot_right - width)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tick_at(left: f64) -> Lane {
        Lane { name: String::new(), left, right: left, style: LaneStyle::Tick }
    }

    #[test]
    fn fault_markers_are_merged_only_if_they_are_close_together() {
        let ticks = joined([10.0, 12.0, 15.0, 30.0, 90.0].map(tick_at).to_vec());
        let ticks: Vec<_> = ticks.iter().map(|tick| (tick.left, tick.right)).collect();
        assert_eq!(ticks, [(10.0, 15.0), (30.0, 30.0), (90.0, 90.0)]);
    }

    #[test]
    fn repeated_fault_is_drawn_as_ticks() {
        let window = |name: &str, at: f64| Window {
            name: name.to_owned(),
            kind: "faults",
            service: None,
            from_s: at,
            to_s: at + 1.0,
        };
        let mut windows: Vec<Window> = (0..TICKS_MIN).map(|at| window("monkey", at as f64)).collect();
        windows.push(window("LoseZone", 3.0));
        let (ticks, lanes) = split(&windows);
        assert_eq!((ticks.len(), lanes.len()), (TICKS_MIN, 1));
        assert_eq!(lanes[0].name, "LoseZone");
    }

    #[test]
    fn merged_ticks_are_few_and_cover_every_injection() {
        let lanes: Vec<Lane> = (0..5_000).map(|at| tick_at(f64::from(at * 37 % 5_000) * 0.2)).collect();
        let sparse: Vec<Lane> = (0..200).map(|at| tick_at(f64::from(at) * 5.0)).collect();
        for lanes in [lanes, sparse] {
            let few = joined(lanes.clone());
            assert!(few.len() <= JOINED_MAX, "{}", few.len());
            let covered = |lane: &Lane| few.iter().any(|few| few.left <= lane.left && lane.right <= few.right);
            assert!(lanes.iter().all(covered));
        }
    }
}
