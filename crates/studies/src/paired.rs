//! The paired comparison of `compare`, `sweep`, `advise` and `review`, and the margin of each.
//!
//! Two configurations get the same traffic and faults in each replication, so the difference within a pair is one
//! observation. docs/reference/statistics.md shows the margins as a table.

use sim_core::metric_value::{Better, Metric};
use sim_core::stats::{Interval, Welford, mean, student, student_p_value};

/// A difference of this many percentage points always matters, because it is one request in 1,000.
pub(crate) const POINTS: f64 = 0.1;

/// How large and how certain a rise must be to count.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Margin {
    /// The rise that does not matter, as a fraction of the baseline.
    pub relative: f64,
    /// A further amount that does not matter, in the metric's unit.
    pub absolute: f64,
    /// The confidence level.
    pub level: f64,
    /// A rise of this many standard errors is significant, however few the pairs are.
    pub errors_max: f64,
    /// Whether the whole interval must lie beyond the margin. Otherwise the mean must, and the interval above zero.
    pub is_strict: bool,
    /// A rise by this fraction of the baseline is too large to ignore, even if it is not significant.
    pub large: f64,
}

impl Margin {
    /// `compare` and `sweep`. `--fail-on-regression` replaces `relative`.
    pub const COMPARE: Margin =
        Margin { relative: 0.05, absolute: 0.0, level: 0.95, errors_max: f64::INFINITY, is_strict: false, large: 1.0 };
    /// The side effects of a change in `advise`, which rejects a candidate rather than risk harm.
    pub const ADVISE: Margin = Margin { errors_max: 2.0, large: 0.25, ..Margin::COMPARE };
    /// `review`, which makes hundreds of comparisons, and sets `absolute` for each kind of harm. For scale, a third
    /// replica reduces the impact of a crash by a third.
    pub const REVIEW: Margin = Margin { relative: 0.25, level: 0.99, is_strict: true, large: 2.0, ..Margin::COMPARE };
    /// The confidence level at which `review` concludes that a change is no worse.
    pub const REVIEW_CLEARS: f64 = 0.8;

    /// Whether a `difference` from the `baseline` value of `metric` is large enough to matter.
    pub(crate) fn is_exceeded(self, metric: &Metric, baseline: f64, difference: f64) -> bool {
        let is_percentage = metric.unit == "%";
        let is_relative = !is_percentage || metric.better != Better::Neither;
        is_percentage && difference.abs() >= POINTS
            || is_relative && relative_change(metric, baseline, difference) > self.relative
    }
}

/// The size of a `difference` as a fraction of the `baseline`.
///
/// A percentage is judged by its rarer outcome. For example, a success rate that falls from 99.99% to 99.92% has eight
/// times the bad requests, which is a change of 700%.
pub fn relative_change(metric: &Metric, baseline: f64, difference: f64) -> f64 {
    let is_mostly_good = metric.unit == "%" && metric.better == Better::Higher && (50.0..=100.0).contains(&baseline);
    let base = if is_mostly_good { 100.0 - baseline } else { baseline };
    if difference == 0.0 { 0.0 } else { (difference / base).abs() }
}

/// The values of one metric in the same replications of two configurations.
#[derive(Clone, Debug)]
pub struct Paired {
    pub(crate) before: Vec<f64>,
    pub(crate) after: Vec<f64>,
}

impl Paired {
    /// Pairs the replications in which both have a value.
    pub fn new(before: &[f64], after: &[f64]) -> Paired {
        let pairs = before.iter().zip(after).filter(|(old, new)| !old.is_nan() && !new.is_nan());
        let (before, after) = pairs.map(|(old, new)| (*old, *new)).unzip();
        Paired { before, after }
    }

    /// The same pairs the other way round, so that a fall is a rise.
    #[must_use]
    pub fn reversed(&self) -> Paired {
        Paired { before: self.after.clone(), after: self.before.clone() }
    }

    /// The means before and after.
    pub(crate) fn means(&self) -> [f64; 2] {
        [&self.before, &self.after].map(|values| mean(values.iter().copied()))
    }

    pub(crate) fn differences(&self) -> Welford {
        self.before.iter().zip(&self.after).map(|(old, new)| new - old).collect()
    }

    /// The two-sided p-value of the mean difference. `None` for a single pair.
    pub(crate) fn p_value(&self) -> Option<f64> {
        let differences = self.differences();
        let error = differences.standard_error()?;
        let t = if differences.mean() == 0.0 { 0.0 } else { differences.mean() / error };
        Some(student_p_value(differences.count() as f64 - 1.0, t))
    }

    /// Whether the metric rises by more than the margin, and chance cannot explain that.
    pub fn rises(&self, margin: Margin) -> bool {
        let tested = if margin.is_strict { self.excess(margin) } else { self.differences() };
        let Some(error) = tested.standard_error() else { return false };

        let errors = student(tested.count() as f64 - 1.0, margin.level).min(margin.errors_max);
        self.seems_to_rise(margin) && tested.mean() > errors * error
    }

    /// Whether the mean rises by more than the margin, which can be chance.
    pub fn seems_to_rise(&self, margin: Margin) -> bool {
        self.excess(margin).mean() > 0.0
    }

    /// Whether the pairs leave it open that the metric rises by more than the margin.
    pub fn may_rise(&self, margin: Margin) -> bool {
        let excess = self.excess(margin);
        excess.interval(margin.level).map_or(excess.mean(), |Interval { high, .. }| high) > 0.0
    }

    /// Whether the rise of the mean is [large](Margin::large). Any rise from zero is.
    pub fn is_large_rise(&self, margin: Margin) -> bool {
        let [before, after] = self.means();
        after > before && after >= (1.0 + margin.large) * before
    }

    /// The rise beyond the margin in each pair.
    fn excess(&self, margin: Margin) -> Welford {
        let pairs = self.before.iter().zip(&self.after);
        pairs.map(|(old, new)| new - (1.0 + margin.relative) * old - margin.absolute).collect()
    }
}
