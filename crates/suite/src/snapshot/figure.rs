//! Summarises a quantity over the replications, and decides whether another sample differs by more than chance.
//!
//! For example, `2.7 % (2.1 to 3.3), max 4.1 in 68 of 200 replications` says that 68 replications had this harm. Among
//! those, 2.7% is the median, and the range reaches from the 10th to the 90th percentile.
//!
//! Chance often gives a quantity two distinct values, as when a fault hits the primary or spares it. A mean then has a
//! wide interval, which hides a shift of both values. The tests here use ranks, and assume no distribution.

use std::fmt;

use super::series::Series;
use super::{rounded, split_range};

/// The quantiles that a figure keeps.
const QUANTILES: [f64; 3] = [0.1, 0.5, 0.9];
/// A difference is more than chance if it is less likely than this. It is low, because a suite has hundreds of figures.
const SIGNIFICANCE: f64 = 0.0005;
/// A few ranks are never that unlikely. A value that moves by this many widths of the range has changed too.
const WIDTHS: f64 = 2.0;
/// A value has jumped if it is this multiple of the stored maximum.
const FAR_BEYOND: f64 = 2.0;
/// Few figures can jump by chance at all, so a jump needs less evidence.
const SIGNIFICANCE_OF_JUMP: f64 = 0.01;
/// The width of a range means little with fewer values than this.
const VALUES_MIN: usize = 4;

/// `count` of `size` replications.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Frequency {
    count: usize,
    size: usize,
}

impl Frequency {
    fn is_all(self) -> bool {
        self.count == self.size
    }

    fn fraction(self) -> f64 {
        self.count as f64 / self.size as f64
    }

    fn is_significantly_above(self, other: Frequency) -> bool {
        self.chance_above(other) < SIGNIFICANCE
    }

    /// The probability that chance alone makes this so much higher than `other`, by Fisher's exact test.
    fn chance_above(self, other: Frequency) -> f64 {
        let total = self.count + other.count;
        let all = ln_choose(self.size + other.size, total);
        let probability = |count| libm::exp(ln_choose(self.size, count) + ln_choose(other.size, total - count) - all);
        (self.count..=total.min(self.size)).map(probability).sum()
    }

    /// Whether this is higher than `other` by more than chance. All against none counts in a sample of any size.
    fn exceeds(self, other: Frequency) -> bool {
        self.is_all() && other.count == 0 || self.is_significantly_above(other)
    }
}

/// The natural logarithm of the number of ways to choose `count` of `size`.
fn ln_choose(size: usize, count: usize) -> f64 {
    let ln_factorial = |number: usize| libm::lgamma(number as f64 + 1.0);
    ln_factorial(size) - ln_factorial(count) - ln_factorial(size - count)
}

/// What a snapshot keeps of a [`Series`].
#[derive(Debug, PartialEq)]
pub(super) struct Figure {
    /// The values at the [`QUANTILES`], among the replications that have the quantity.
    points: [f64; 3],
    max: f64,
    unit: String,
    frequency: Frequency,
}

impl Figure {
    /// Returns `None` if no replication has the quantity.
    pub(super) fn of(series: &Series) -> Option<Figure> {
        let values = sorted_values(series);
        let frequency = Frequency { count: values.len(), size: series.values.len() };
        (!values.is_empty()).then(|| Figure {
            points: QUANTILES.map(|quantile| values[rank(quantile, values.len())]),
            max: values[values.len() - 1],
            unit: series.unit.to_owned(),
            frequency,
        })
    }

    /// Reads the text of a figure from a snapshot of `size` replications.
    pub(super) fn parse(text: &str, size: usize) -> Option<Figure> {
        let (text, count) = match text.strip_suffix(&format!(" of {size} replications")) {
            Some(rest) => rest.rsplit_once(" in ").and_then(|(text, count)| Some((text, count.parse().ok()?)))?,
            None => (text, size),
        };
        let (text, max) = match text.rsplit_once(", max ") {
            Some((text, max)) => (text, Some(max.parse().ok()?)),
            None => (text, None),
        };
        let (text, range) = split_range(text).map_or((text, None), |(text, range)| (text, Some(range)));
        let (median, unit) = text.split_once(' ').unwrap_or((text, ""));
        let median: f64 = median.parse().ok()?;
        let (low, high) = range.unwrap_or((median, median));
        let max = max.unwrap_or(high);

        let is_valid = [low, median, high, max].is_sorted() && (max - low).is_finite() && (1..=size).contains(&count);
        is_valid.then(|| Figure {
            points: [low, median, high],
            max,
            unit: unit.to_owned(),
            frequency: Frequency { count, size },
        })
    }

    pub(super) fn median(&self) -> f64 {
        self.points[1]
    }

    fn width(&self) -> f64 {
        self.points[2] - self.points[0]
    }

    /// Whether chance cannot explain that another sample of `size` replications lacks the quantity.
    pub(super) fn is_more_than_chance(&self, size: usize) -> bool {
        self.frequency.exceeds(Frequency { count: 0, size })
    }

    /// If `series` differs from this figure by more than the fraction `tolerance` and by more than chance, returns one
    /// of its values that shows the difference.
    pub(super) fn moved_to(&self, series: &Series, tolerance: f64) -> Option<f64> {
        let new = Figure::of(series)?;
        let is_material = |old: f64, new: f64| (new - old).abs() > tolerance * old.abs();

        let has_new_frequency = is_material(self.frequency.fraction(), new.frequency.fraction())
            && (self.frequency.exceeds(new.frequency) || new.frequency.exceeds(self.frequency));
        if has_new_frequency || new.unit != self.unit {
            return Some(new.median());
        }

        let values = sorted_values(series);
        let has_width = |figure: &Figure| figure.frequency.is_all() || figure.frequency.count >= VALUES_MIN;
        let far = if has_width(self) && has_width(&new) { WIDTHS * self.width().max(new.width()) } else { f64::MAX };
        // The median comes first, because a typical replication shows a change best.
        for index in [1, 2, 0] {
            let from = self.points[index];
            let to = new.points[index];
            if is_material(from, to) && ((to - from).abs() > far || self.is_passed(index, &values)) {
                return Some(to);
            }
        }
        self.beyond_max(&values, new.frequency.size, tolerance)
    }

    /// If too many of `size` new replications exceed the stored maximum, returns the median of their `values`.
    fn beyond_max(&self, values: &[f64], size: usize, tolerance: f64) -> Option<f64> {
        let beyond = &values[values.partition_point(|value| *value <= self.max + tolerance * self.max.abs())..];
        let none = Frequency { count: 0, size: self.frequency.size };

        let far = Frequency { count: beyond.iter().filter(|value| **value > FAR_BEYOND * self.max).count(), size };
        let has_jumped = far.is_all() || far.chance_above(none) < SIGNIFICANCE_OF_JUMP;
        let has_changed = has_jumped || Frequency { count: beyond.len(), size }.is_significantly_above(none);
        has_changed.then(|| beyond[beyond.len() / 2])
    }

    /// Whether more of the new `values` lie on one side of the point `index` than chance explains.
    fn is_passed(&self, index: usize, values: &[f64]) -> bool {
        let point = self.points[index];
        let size = self.frequency.count;
        let rank = rank(QUANTILES[index], size);

        let above = Frequency { count: values.iter().filter(|value| **value > point).count(), size: values.len() };
        let below = Frequency { count: values.iter().filter(|value| **value < point).count(), size: values.len() };
        above.is_significantly_above(Frequency { count: size - rank, size })
            || below.is_significantly_above(Frequency { count: rank + 1, size })
    }
}

/// The index of a quantile among `count` sorted values.
fn rank(quantile: f64, count: usize) -> usize {
    (quantile * (count - 1) as f64).round() as usize
}

/// The values are rounded as in the file, so that rounding alone is no difference.
fn sorted_values(series: &Series) -> Vec<f64> {
    let mut values: Vec<f64> = series.present().filter_map(|(_, value)| rounded(value).parse().ok()).collect();
    values.sort_by(f64::total_cmp);
    values
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [low, median, high] = self.points;
        write!(f, "{median}")?;
        if !self.unit.is_empty() {
            write!(f, " {}", self.unit)?;
        }
        if low < high {
            write!(f, " ({low} to {high})")?;
        }
        if high < self.max {
            write!(f, ", max {}", self.max)?;
        }
        if !self.frequency.is_all() {
            write!(f, " in {} of {} replications", self.frequency.count, self.frequency.size)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(values: impl IntoIterator<Item = f64>) -> Series {
        Series { key: String::new(), unit: "ms", values: values.into_iter().collect(), is_harm: true }
    }

    fn has_changed(old: &Series, new: &Series) -> bool {
        Figure::of(old).unwrap().moved_to(new, 0.05).is_some()
    }

    /// 200 values, of which `high` lie near 300 and the others near 20, each multiplied by `factor`.
    fn two_levels(high: u32, factor: f64) -> Series {
        series((0..200).map(|index| factor * if index < high { 300.0 } else { 20.0 } + f64::from(index % 7) / 10.0))
    }

    #[test]
    fn a_figure_reads_back_from_its_text() {
        let figure = Figure::of(&series([0.0, 2.104, 2.7, 3.3, f64::NAN])).unwrap();
        assert_eq!(figure.to_string(), "2.7 ms (2.1 to 3.3) in 3 of 5 replications");
        assert_eq!(Figure::parse(&figure.to_string(), 5), Some(figure));

        for damaged in ["NaN ms", "inf ms", "2 ms (3 to 1)", "2 ms in 6 of 5 replications", "pass"] {
            assert_eq!(Figure::parse(damaged, 5), None, "{damaged}");
        }
    }

    #[test]
    fn fishers_test_agrees_with_the_number_of_orders() {
        // All against none has the probability 1 / C(2n, n): 1 in 924 for six, and 1 in 3,432 for seven.
        let is_significant =
            |size| Frequency { count: size, size }.is_significantly_above(Frequency { count: 0, size });
        assert!(!is_significant(6) && is_significant(7));
    }

    #[test]
    fn a_shift_shows_even_if_chance_decides_between_two_distant_values() {
        assert!(has_changed(&two_levels(90, 1.0), &two_levels(90, 1.1)));
        assert!(!has_changed(&two_levels(90, 1.0), &two_levels(90, 1.04)));
        assert!(!has_changed(&two_levels(90, 1.0), &two_levels(110, 1.0)));
        assert!(has_changed(&two_levels(10, 1.0), &two_levels(60, 1.0)));
    }

    #[test]
    fn harm_that_gets_more_frequent_is_a_change() {
        let harm = |count: u32| series((0..200).map(|index| if index < count { 5.0 } else { 0.0 }));
        assert!(has_changed(&harm(40), &harm(80)) && has_changed(&harm(80), &harm(40)));
        assert!(!has_changed(&harm(40), &harm(55)));
    }

    #[test]
    fn a_jump_in_seven_replications_is_a_change() {
        let old = two_levels(0, 1.0);
        assert!(has_changed(&old, &two_levels(7, 1.0)) && !has_changed(&old, &two_levels(3, 1.0)));

        let figure = Figure::of(&two_levels(3, 1.0)).unwrap();
        assert_eq!(figure.to_string(), "20.3 ms (20 to 20.6), max 300");
        assert_eq!(Figure::parse(&figure.to_string(), 200), Some(figure));
    }

    #[test]
    fn four_replications_show_a_value_far_beyond_the_stored_ones() {
        assert!(has_changed(&series([0.0, 31.0, 0.0, 0.0]), &series([323.0, 359.0, 360.0, 374.0])));
        assert!(has_changed(&series([57.0, 58.0, 59.0, 60.0]), &series([543.0, 600.0, 690.0, 1170.0])));
    }

    #[test]
    fn four_replications_show_a_shift_that_is_large_beside_their_range() {
        let old = series([100.0, 101.0, 102.0, 103.0]);
        assert!(has_changed(&old, &series([110.0, 111.0, 112.0, 113.0])));
        assert!(!has_changed(&old, &series([104.0, 109.0, 112.0, 118.0])));
        assert!(!has_changed(&series([0.0, 0.0, 5.0, 0.0]), &series([0.0, 9.0, 0.0, 0.0])));
    }
}
