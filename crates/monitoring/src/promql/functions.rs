//! The PromQL functions that alerting rules use.
//!
//! Rates follow Prometheus' `extrapolatedRate`. A decrease in a counter is a reset, so the previous value is added. The
//! increase between the first and last sample is extrapolated to each edge of the window that is closer than 1.1 times
//! the mean sample interval, and otherwise by half that interval. A counter is never extrapolated below zero.

use super::calendar;
use super::expression::Kind;
use super::expression::Kind::{Range, Scalar, Vector};
use super::functions::Evaluation::{Each, Over, Special};
use crate::series::Sample;

/// A PromQL function.
pub(super) struct Function {
    pub(super) name: &'static str,
    /// The types of the function's arguments.
    pub(super) takes: &'static [Kind],
    /// The number of trailing arguments that are optional.
    pub(super) optional: usize,
    pub(super) evaluation: Evaluation,
    pub(super) reads: Reads,
}

/// The samples of a range that a function needs.
#[derive(Clone, Copy)]
pub(super) enum Reads {
    All,
    /// The last two samples.
    Newest,
    /// The first and last samples, and the samples around each counter reset, as needed for an [`Extrapolation`].
    Change {
        is_counter: bool,
        is_rate: bool,
    },
}

// Print only the name: stored runs are identified by a hash of the `Debug` output, which must not contain function
// addresses.
impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

/// How a function is evaluated. The closures also receive the function's scalar arguments.
#[derive(Clone, Copy)]
pub(super) enum Evaluation {
    /// Maps each value of an instant vector. If the vector is omitted, the evaluation time is used.
    Each(fn(f64, &[f64]) -> f64),
    /// Reduces the samples of a window to one value.
    Over(fn(&Window, &[f64]) -> Option<f64>),
    Special(SpecialFunction),
}

/// The functions that the evaluator handles as special cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecialFunction {
    Time,
    Timestamp,
    ToScalar,
    ToVector,
    HistogramQuantile,
    LastOverTime,
    /// A sorting function. It returns its input unchanged, because the order of results does not matter to rules.
    Sort,
}

impl Function {
    /// The minimum number of samples that this function needs in its range for a meaningful result.
    pub(super) fn samples_needed(&self) -> usize {
        if self.name.ends_with("_over_time") { 1 } else { 2 }
    }

    pub(super) fn yields(&self) -> Kind {
        match self.evaluation {
            Special(SpecialFunction::Time | SpecialFunction::ToScalar) => Scalar,
            _ => Vector,
        }
    }
}

/// Looks up a supported PromQL function by name.
pub(super) fn find(name: &str) -> Option<&'static Function> {
    FUNCTIONS.iter().find(|function| function.name == name)
}

/// For a valid PromQL function that is not implemented, returns its argument types and how many of them are optional.
pub(super) fn unsupported(name: &str) -> Option<(&'static [Kind], usize)> {
    Some(match name {
        "acos" | "acosh" | "asin" | "asinh" | "atan" | "atanh" | "cos" | "cosh" | "sin" | "sinh" | "tan" | "tanh"
        | "deg" | "rad" | "histogram_avg" | "histogram_count" | "histogram_sum" | "histogram_stddev"
        | "histogram_stdvar" | "sort_by_label" | "sort_by_label_desc" => (&[Vector], 0),
        "histogram_fraction" => (&[Scalar, Scalar, Vector], 0),
        "mad_over_time"
        | "first_over_time"
        | "ts_of_first_over_time"
        | "ts_of_last_over_time"
        | "ts_of_max_over_time"
        | "ts_of_min_over_time" => (&[Range], 0),
        "info" => (&[Vector, Vector], 1),
        "pi" => (&[], 0),
        _ => return None,
    })
}

const fn each(name: &'static str, evaluation: fn(f64, &[f64]) -> f64) -> Function {
    Function { name, takes: &[Vector], optional: 0, evaluation: Each(evaluation), reads: Reads::All }
}

const fn part_of_date(name: &'static str, evaluation: fn(f64, &[f64]) -> f64) -> Function {
    Function { name, takes: &[Vector], optional: 1, evaluation: Each(evaluation), reads: Reads::All }
}

const fn over(name: &'static str, evaluation: fn(&Window, &[f64]) -> Option<f64>) -> Function {
    Function { name, takes: &[Range], optional: 0, evaluation: Over(evaluation), reads: Reads::All }
}

const fn change<const IS_COUNTER: bool, const IS_RATE: bool>(name: &'static str) -> Function {
    let reads = Reads::Change { is_counter: IS_COUNTER, is_rate: IS_RATE };
    Function { reads, ..over(name, |window, _| extrapolated(window, IS_COUNTER, IS_RATE)) }
}

const fn special(name: &'static str, takes: &'static [Kind], kind: SpecialFunction) -> Function {
    Function { name, takes, optional: 0, evaluation: Special(kind), reads: Reads::All }
}

static FUNCTIONS: &[Function] = &[
    each("abs", |value, _| value.abs()),
    each("ceil", |value, _| value.ceil()),
    each("floor", |value, _| value.floor()),
    each("exp", |value, _| libm::exp(value)),
    each("ln", |value, _| libm::log(value)),
    each("log2", |value, _| libm::log2(value)),
    each("log10", |value, _| libm::log10(value)),
    each("sqrt", |value, _| value.sqrt()),
    each("sgn", |value, _| if value == 0.0 || value.is_nan() { value } else { value.signum() }),
    Function { takes: &[Vector, Scalar], optional: 1, ..each("round", round) },
    Function { takes: &[Vector, Scalar, Scalar], ..each("clamp", |value, to| clamp(value, to[0], to[1])) },
    Function { takes: &[Vector, Scalar], ..each("clamp_min", |value, to| clamp(value, to[0], f64::INFINITY)) },
    Function { takes: &[Vector, Scalar], ..each("clamp_max", |value, to| clamp(value, f64::NEG_INFINITY, to[0])) },
    part_of_date("minute", |seconds, _| (seconds / 60.0).floor().rem_euclid(60.0)),
    part_of_date("hour", |seconds, _| (seconds / 3_600.0).floor().rem_euclid(24.0)),
    // Add 4 because 1 January 1970 was a Thursday, and Sunday is 0.
    part_of_date("day_of_week", |seconds, _| ((seconds / 86_400.0).floor() + 4.0).rem_euclid(7.0)),
    part_of_date("day_of_month", |seconds, _| calendar::part(seconds, |date| date.day().into())),
    part_of_date("day_of_year", |seconds, _| calendar::part(seconds, |date| date.day_of_year())),
    part_of_date("days_in_month", |seconds, _| calendar::part(seconds, |date| date.days_in_month().into())),
    part_of_date("month", |seconds, _| calendar::part(seconds, |date| date.month().into())),
    part_of_date("year", |seconds, _| calendar::year(seconds)),
    change::<true, true>("rate"),
    change::<true, false>("increase"),
    change::<false, false>("delta"),
    Function { reads: Reads::Newest, ..over("irate", |window, _| last_two(window, true)) },
    Function { reads: Reads::Newest, ..over("idelta", |window, _| last_two(window, false)) },
    over("deriv", |window, _| trend(window, window.samples.first()?.time).map(|(slope, _)| slope)),
    Function { takes: &[Range, Scalar], ..over("predict_linear", predict) },
    Function { takes: &[Range, Scalar, Scalar], ..over("holt_winters", smoothed) },
    Function { takes: &[Range, Scalar, Scalar], ..over("double_exponential_smoothing", smoothed) },
    over("changes", |window, _| {
        let differs = |before: f64, after: f64| before != after && !(before.is_nan() && after.is_nan());
        Some(window.steps().filter(|(before, after)| differs(*before, *after)).count() as f64)
    }),
    over("resets", |window, _| Some(window.steps().filter(|(before, after)| after < before).count() as f64)),
    over("sum_over_time", |window, _| Some(sum(window.values()))),
    over("avg_over_time", |window, _| Some(mean(window.values()))),
    over("count_over_time", |window, _| Some(window.samples.len() as f64)),
    Function { reads: Reads::Newest, ..over("present_over_time", |_, _| Some(1.0)) },
    over("min_over_time", |window, _| window.values().reduce(f64::min)),
    over("max_over_time", |window, _| window.values().reduce(f64::max)),
    over("stdvar_over_time", |window, _| Some(variance(window.values()))),
    over("stddev_over_time", |window, _| Some(variance(window.values()).sqrt())),
    Function {
        takes: &[Scalar, Range],
        ..over("quantile_over_time", |window, q| Some(quantile(q[0], window.values().collect())))
    },
    special("last_over_time", &[Range], SpecialFunction::LastOverTime),
    special("time", &[], SpecialFunction::Time),
    special("timestamp", &[Vector], SpecialFunction::Timestamp),
    special("scalar", &[Vector], SpecialFunction::ToScalar),
    special("vector", &[Scalar], SpecialFunction::ToVector),
    special("histogram_quantile", &[Scalar, Vector], SpecialFunction::HistogramQuantile),
    special("sort", &[Vector], SpecialFunction::Sort),
    special("sort_desc", &[Vector], SpecialFunction::Sort),
];

/// The samples of one series between two times, in milliseconds. There is always at least one sample.
pub(super) struct Window<'a> {
    pub(super) from: i64,
    pub(super) to: i64,
    /// The evaluation time, which differs from `to` if there is an offset.
    pub(super) now: i64,
    pub(super) samples: &'a [Sample],
}

impl Window<'_> {
    fn values(&self) -> impl Iterator<Item = f64> + Clone {
        self.samples.iter().map(|sample| sample.value)
    }

    /// Each pair of consecutive values.
    fn steps(&self) -> impl Iterator<Item = (f64, f64)> {
        self.samples.windows(2).map(|pair| (pair[0].value, pair[1].value))
    }
}

pub(super) fn seconds(millis: i64) -> f64 {
    millis as f64 / 1e3
}

fn clamp(value: f64, min: f64, max: f64) -> f64 {
    // Check for NaN explicitly: PromQL propagates it, but `f64::max` and `f64::min` ignore it.
    if value.is_nan() || min.is_nan() || max.is_nan() { f64::NAN } else { value.min(max).max(min) }
}

/// Rounds to the nearest multiple of the argument (default 1). Ties round up.
fn round(value: f64, to: &[f64]) -> f64 {
    let inverse = 1.0 / to.first().unwrap_or(&1.0);
    (value * inverse + 0.5).floor() / inverse
}

/// Extends the increase between the first and the last sample of a window to the whole window. Times are in seconds.
pub(super) struct Extrapolation {
    sampled: f64,
    to_start: f64,
    to_end: f64,
    /// The number by which the increase is divided: the window's length for `rate`, and otherwise 1.
    divisor: f64,
}

impl Extrapolation {
    /// Prepares the extrapolation for the window `from..to`, which has `count` samples (at least two) between the times
    /// `first` and `last`. Times are in milliseconds.
    #[inline]
    pub(super) fn new((from, to): (i64, i64), (first, last): (i64, i64), count: usize, is_rate: bool) -> Extrapolation {
        let sampled = seconds(last - first);
        let between = sampled / (count - 1) as f64;
        let reach = |gap: f64| if gap >= between * 1.1 { between / 2.0 } else { gap };
        let to_start = reach(seconds(first - from));
        let to_end = reach(seconds(to - last));
        Extrapolation { sampled, to_start, to_end, divisor: if is_rate { seconds(to - from) } else { 1.0 } }
    }

    /// Extrapolates `increase` for a series whose first value in the window is `first`.
    #[inline]
    pub(super) fn apply(&self, increase: f64, first: f64, is_counter: bool) -> f64 {
        let Extrapolation { sampled, mut to_start, to_end, divisor } = *self;
        if is_counter && increase > 0.0 && first >= 0.0 {
            to_start = to_start.min(sampled * (first / increase));
        }
        increase * ((sampled + to_start + to_end) / sampled / divisor)
    }
}

fn extrapolated(window: &Window, is_counter: bool, is_rate: bool) -> Option<f64> {
    let [first, .., last] = window.samples else { return None };
    let resets = window.steps().filter(|(before, after)| is_counter && after < before);
    let increase = resets.fold(last.value - first.value, |increase, (before, _)| increase + before);
    let span = (first.time, last.time);
    let count = window.samples.len();
    Some(Extrapolation::new((window.from, window.to), span, count, is_rate).apply(increase, first.value, is_counter))
}

/// Computes `irate` or `idelta` from the last two samples.
fn last_two(window: &Window, is_rate: bool) -> Option<f64> {
    let [.., before, last] = window.samples else { return None };
    if !is_rate {
        return Some(last.value - before.value);
    }
    let increase = if last.value < before.value { last.value } else { last.value - before.value };
    Some(increase / seconds(last.time - before.time))
}

/// Least-squares linear regression: returns the slope per second, and the fitted value at `at`.
fn trend(window: &Window, at: i64) -> Option<(f64, f64)> {
    let [first, _, ..] = window.samples else { return None };
    if window.values().all(|value| value == first.value) {
        return Some(if first.value.is_infinite() { (f64::NAN, f64::NAN) } else { (0.0, first.value) });
    }
    let points = window.samples.iter().map(|sample| (seconds(sample.time - at), sample.value));
    let n = window.samples.len() as f64;
    let x = sum(points.clone().map(|(x, _)| x));
    let y = sum(points.clone().map(|(_, y)| y));
    let covariance = sum(points.clone().map(|(x, y)| x * y)) - x * y / n;
    let slope = covariance / (sum(points.map(|(x, _)| x * x)) - x * x / n);
    Some((slope, y / n - slope * x / n))
}

fn predict(window: &Window, after: &[f64]) -> Option<f64> {
    trend(window, window.now).map(|(slope, value)| slope * after[0] + value)
}

/// Holt's double exponential smoothing. Returns `None` if a factor is not between 0 and 1, which is an error in
/// Prometheus.
fn smoothed(window: &Window, factors: &[f64]) -> Option<f64> {
    if factors.iter().any(|factor| !(*factor > 0.0 && *factor < 1.0)) {
        return None;
    }
    let [first, second, ..] = window.samples else { return None };
    let of_value = factors[0];
    let of_trend = factors[1];
    let mut before = 0.0;
    let mut level = first.value;
    let mut slope = second.value - first.value;
    for (number, value) in window.values().enumerate().skip(1) {
        if number > 1 {
            slope = of_trend * (level - before) + (1.0 - of_trend) * slope;
        }
        (before, level) = (level, of_value * value + (1.0 - of_value) * (level + slope));
    }
    Some(level)
}

/// Neumaier's compensated summation, which corrects for rounding errors.
pub(super) fn sum(values: impl Iterator<Item = f64>) -> f64 {
    let mut sum = 0.0_f64;
    let mut lost = 0.0;
    for value in values {
        let next = sum + value;
        if next.is_infinite() {
            lost = 0.0;
        } else if sum.abs() >= value.abs() {
            lost += (sum - next) + value;
        } else {
            lost += (value - next) + sum;
        }
        sum = next;
    }
    sum + lost
}

pub(super) fn mean(values: impl Iterator<Item = f64> + Clone) -> f64 {
    sum(values.clone()) / values.count() as f64
}

/// The population variance by Welford's method, which gives exactly 0 for equal values.
pub(super) fn variance(values: impl Iterator<Item = f64>) -> f64 {
    let mut n = 0.0;
    let mut mean = 0.0;
    let mut squares = 0.0;
    for value in values {
        n += 1.0;
        let delta = value - mean;
        mean += delta / n;
        squares += delta * (value - mean);
    }
    squares / n
}

/// The `q` quantile with linear interpolation. NaN sorts first.
pub(super) fn quantile(q: f64, mut values: Vec<f64>) -> f64 {
    if values.is_empty() || q.is_nan() {
        return f64::NAN;
    }
    if !(0.0..=1.0).contains(&q) {
        return f64::INFINITY.copysign(q);
    }
    values.sort_by(|a, b| b.is_nan().cmp(&a.is_nan()).then(a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal)));
    let rank = q * (values.len() - 1) as f64;
    let lower = rank.floor() as usize;
    let weight = rank - rank.floor();
    values[lower] * (1.0 - weight) + values[(lower + 1).min(values.len() - 1)] * weight
}
