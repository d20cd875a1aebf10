//! Downsamples lines to the resolution of a chart.
//!
//! A day at one-second intervals has 86,400 points, but a chart is about 1,000 pixels wide. Only the first, minimum,
//! maximum and last point of each pixel column are visible (the M4 aggregation of Jugel et al., VLDB 2014). Keeping
//! those four preserves every peak, which averaging would not.

/// Downsampling always uses at least this many pixel columns.
const COLUMNS_MIN: usize = 32;

/// Splits a line at its gaps (NaN values) and downsamples it to about `budget` points, four per pixel column.
pub(crate) fn strokes(points: &[(f64, f64)], budget: usize) -> Vec<Vec<(f64, f64)>> {
    let downsampler = Downsampler::new(points, points.len(), budget);
    let strokes = points.split(|point| !point.1.is_finite()).filter(|stroke| !stroke.is_empty());
    strokes.map(|stroke| downsampler.downsample(stroke)).collect()
}

/// Splits a step line at its gaps and downsamples it to about `budget` points. A step line holds each value until the
/// next. Interpolating, as [`strokes`] does, would make a drop appear before the fault that caused it.
///
/// Repeated values do not count towards `budget`. Corners are added after downsampling, so that steps stay vertical.
pub(crate) fn steps(points: &[(f64, f64)], budget: usize) -> Vec<Vec<(f64, f64)>> {
    // Halve the budget, because each step takes two points: its start and its end.
    let downsampler = Downsampler::new(points, changes(points), budget / 2);
    let mut strokes = Vec::new();
    for (from, to) in runs(points) {
        let run = &points[from..to];
        let level = run.chunk_by(|a, b| a.1 == b.1).map(|level| level[0]).collect::<Vec<_>>();
        // Extend the segment's last value to the start of the following gap.
        let until = points.get(to).unwrap_or(&points[to - 1]).0;
        strokes.push(with_corners(&downsampler.downsample(&level), until));
    }
    strokes
}

/// The number of points that a line needs without downsampling.
pub(crate) fn need(points: &[(f64, f64)], stepped: bool) -> usize {
    if stepped { 2 * changes(points) } else { points.len() }
}

/// Divides `budget` points among lines by max-min fairness: no line gets more than it needs, and the others share the
/// rest.
pub(crate) fn allotted(needs: &[usize], budget: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..needs.len()).collect();
    order.sort_by_key(|line| needs[*line]);
    let mut left = budget;
    let mut allotted = vec![0; needs.len()];
    for (done, line) in order.into_iter().enumerate() {
        allotted[line] = needs[line].min(left / (needs.len() - done));
        left -= allotted[line];
    }
    allotted
}

/// The index ranges of `points` between gaps.
fn runs(points: &[(f64, f64)]) -> Vec<(usize, usize)> {
    let mut runs = Vec::new();
    let mut at = 0;
    for run in points.chunk_by(|a, b| a.1.is_finite() == b.1.is_finite()) {
        if run[0].1.is_finite() {
            runs.push((at, at + run.len()));
        }
        at += run.len();
    }
    runs
}

/// Counts the runs of equal consecutive values in a step line.
fn changes(points: &[(f64, f64)]) -> usize {
    points.chunk_by(|a, b| a.1 == b.1).count()
}

/// Adds corner points so that each value is held until the next, and the last one until `until`.
fn with_corners(levels: &[(f64, f64)], until: f64) -> Vec<(f64, f64)> {
    let mut held: Vec<(f64, f64)> = Vec::with_capacity(2 * levels.len());
    for level in levels {
        held.extend(held.last().map(|before| (level.0, before.1)));
        held.push(*level);
    }
    held.extend(levels.last().filter(|last| last.0 < until).map(|last| (until, last.1)));
    held
}

/// Downsamples all segments of a line with the same pixel columns.
struct Downsampler {
    from: f64,
    width: f64,
    columns: usize,
    crowded: bool,
}

impl Downsampler {
    /// Creates a downsampler for a line that would take `needed` points to draw in full.
    fn new(points: &[(f64, f64)], needed: usize, budget: usize) -> Downsampler {
        let columns = (budget / 4).max(COLUMNS_MIN);
        let ends = points.first().zip(points.last()).map_or((0.0, 0.0), |(first, last)| (first.0, last.0));
        Downsampler { from: ends.0, width: ends.1 - ends.0, columns, crowded: needed > budget.max(4 * COLUMNS_MIN) }
    }

    fn downsample(&self, stroke: &[(f64, f64)]) -> Vec<(f64, f64)> {
        let column = |x: f64| match self.width > 0.0 {
            true => ((x - self.from) / self.width * self.columns as f64).floor(),
            false => 0.0,
        };
        match self.crowded {
            true => stroke.chunk_by(|a, b| column(a.0) == column(b.0)).flat_map(extremes).collect(),
            false => stroke.to_vec(),
        }
    }
}

/// The first, minimum, maximum and last points of a column, in time order and without duplicates.
fn extremes(column: &[(f64, f64)]) -> Vec<(f64, f64)> {
    let indices = 0..column.len();
    let least = indices.clone().min_by(|a, b| column[*a].1.total_cmp(&column[*b].1));
    let greatest = indices.max_by(|a, b| column[*a].1.total_cmp(&column[*b].1));
    let mut kept = [Some(0), least, greatest, column.len().checked_sub(1)];
    kept.sort_unstable();
    let mut kept: Vec<usize> = kept.into_iter().flatten().collect();
    kept.dedup();
    kept.into_iter().map(|at| column[at]).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_are_split_at_gaps_and_short_ones_keep_all_points() {
        let points = [(0.0, 1.0), (1.0, f64::NAN), (2.0, 3.0), (3.0, 4.0)];
        assert_eq!(strokes(&points, 40), [vec![(0.0, 1.0)], vec![(2.0, 3.0), (3.0, 4.0)]]);
        let held = [vec![(0.0, 1.0), (1.0, 1.0)], vec![(2.0, 3.0), (3.0, 3.0), (3.0, 4.0)]];
        assert_eq!(steps(&points, 40), held);
        assert!(strokes(&[], 40).is_empty() && steps(&[], 40).is_empty());
    }

    #[test]
    fn long_line_with_few_changes_keeps_every_step() {
        // One sample per second for a day, all 0% except for two seconds at 100%.
        let share = |second: u32| if (30_000..30_002).contains(&second) { 100.0 } else { 0.0 };
        let points: Vec<(f64, f64)> = (0..86_400).map(|second| (f64::from(second), share(second))).collect();
        let up = [(0.0, 0.0), (30_000.0, 0.0), (30_000.0, 100.0), (30_002.0, 100.0), (30_002.0, 0.0), (86_399.0, 0.0)];
        assert_eq!(steps(&points, 100), [up]);
    }

    #[test]
    fn chart_points_that_short_lines_do_not_need_are_allotted_to_longer_lines() {
        assert_eq!(allotted(&[1_000, 10, 400, 10], 900), [480, 10, 400, 10]);
        assert_eq!(allotted(&[1_000, 1_000], 900), [450, 450]);
        assert_eq!(allotted(&[5, 6], 900), [5, 6]);
        assert!(allotted(&[], 900).is_empty());
    }

    proptest! {
        #[test]
        fn downsampling_keeps_the_minimum_maximum_and_end_points(values in prop::collection::vec(0.0..1e3_f64, 1..3000), columns in 1_usize..60) {
            let points: Vec<(f64, f64)> = values.iter().enumerate().map(|(at, y)| (at as f64, *y)).collect();
            let kept: Vec<(f64, f64)> = strokes(&points, 4 * columns).concat();
            prop_assert!(kept.len() <= 4 * (columns.max(COLUMNS_MIN) + 1));
            prop_assert!(kept.windows(2).all(|pair| pair[0].0 < pair[1].0));
            let bounds = |points: &[(f64, f64)]| points.iter().fold((f64::MAX, f64::MIN), |(a, b), p| (a.min(p.1), b.max(p.1)));
            prop_assert_eq!(bounds(&kept), bounds(&points));
            prop_assert_eq!((kept.first(), kept.last()), (points.first(), points.last()));
            let held: Vec<(f64, f64)> = steps(&points, 8 * columns).concat();
            prop_assert!(held.len() <= 8 * (columns.max(COLUMNS_MIN) + 1));
            prop_assert!(held.windows(2).all(|pair| pair[0].0 == pair[1].0 || pair[0].1 == pair[1].1), "upright");
            prop_assert_eq!(bounds(&held), bounds(&points));
        }
    }
}
