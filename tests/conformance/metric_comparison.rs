//! Compares simulated metrics with their expected values, running as many replications as the precision requires.
//!
//! The tolerance is 3.5 standard errors of the simulated mean. That is meaningful only if the standard error is small,
//! so replications are added until the half-width of the 95% interval is below its limit. Of a thousand correct values,
//! one or two still deviate by more than 3.5 standard errors. A check therefore fails only if the deviation recurs on a
//! fresh sample three times as large, in which a real error is more evident.

use crate::control_variates::{Control, Estimate};
use crate::steady_state_experiment::{Experiment, Metric, Replication};

/// The tolerance, in standard errors.
const ERRORS_MAX: f64 = 3.5;
/// The maximum number of replications, as a multiple of those in the first round.
const GROWTH_MAX: u32 = 60;
/// The maximum number of calls that are simulated only to measure rare events more precisely.
const CALLS_MAX: f64 = 5e5;

/// A metric and its expected value.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    /// The name of the column in the case file.
    pub(crate) name: String,
    /// The metric to measure.
    pub(crate) metric: Metric,
    /// The expected value.
    pub(crate) expected: Expected,
    /// How wide the confidence interval may be.
    pub(crate) width: Width,
    /// An optional control variate, as a pair: a correlated metric of the same requests, and its known mean. The check
    /// estimates the plain difference between the two metrics. It does not fit a regression coefficient, because a
    /// sample may have only one or two congestion episodes, and the fit would be unreliable.
    pub(crate) paired: Option<(Metric, f64)>,
}

/// The expected value of a metric.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Expected {
    /// An exact value.
    Exactly(f64),
    /// A measured value and its standard error.
    Measured(f64, f64),
    /// An approximate value and the allowed deviation.
    Roughly(f64, f64),
    /// An upper bound.
    AtMost(f64),
    /// A rare event that occurs in clusters, as (probability, index of dispersion). The index of dispersion is the
    /// variance of the event count divided by its mean. The test supplies it, because the runs may have too few events
    /// to estimate the variance.
    Rare(f64, f64),
}

/// The limit on the width of a metric's confidence interval.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Width {
    /// No limit.
    Any,
    /// The maximum half-width.
    Half(f64),
    /// The target half-width for a rare event. Replications are added until the target is met or [`CALLS_MAX`] calls
    /// have been simulated.
    HalfOfFew(f64),
    /// The width limit for a quantile check. The two metrics are the fractions of requests that take longer than 0.95
    /// and 1.05 times the quantile. The number is the target half-width, relative to the quantile.
    ///
    /// Replications stop at [`CALLS_MAX`] calls even if the target is missed. The target may be out of reach, because a
    /// busy queue's slowest 0.1% can all come from one congestion episode in millions of requests.
    Quantile(Metric, Metric, f64),
}

impl Check {
    /// A check against an exact value, with a confidence interval of half-width at most `half`.
    pub(crate) fn new(name: &str, metric: Metric, expected: f64, half: f64) -> Check {
        let expected = Expected::Exactly(expected);
        let width = Width::Half(half);
        Check { name: name.to_owned(), metric, expected, width, paired: None }
    }

    /// Builds a check that a fraction `share` of the queueing or response times exceeds `quantile`. The check tests
    /// that fraction instead of the sample quantile, because only the fraction's estimate is unbiased. `half` is the
    /// quantile's target half-width, in seconds.
    pub(crate) fn quantile(name: &str, above: fn(f64) -> Metric, share: f64, quantile: f64, half: f64) -> Check {
        let (expected, width) = if quantile > 0.0 {
            let width = Width::Quantile(above(0.95 * quantile), above(1.05 * quantile), half / quantile);
            (Expected::Exactly(share), width)
        } else {
            (Expected::AtMost(share), Width::Any)
        };
        Check { name: name.to_owned(), metric: above(quantile), expected, width, paired: None }
    }

    /// Reduces the variance by pairing with another metric whose mean is known.
    pub(crate) fn paired(self, with: (Metric, f64)) -> Check {
        Check { paired: Some(with), ..self }
    }

    fn estimate(&self, runs: &[Replication], experiment: &Experiment) -> Estimate {
        let samples = |metric: Metric| runs.iter().map(|run| metric.value(run)).collect::<Vec<_>>();
        let known = experiment.controls.iter().filter(|(control, _)| *control != self.metric);
        let controls: Vec<Control> = known.map(|&(metric, mean)| Control { samples: samples(metric), mean }).collect();
        let mut own = samples(self.metric);
        if let Some((metric, mean)) = self.paired {
            own.iter_mut().zip(samples(metric)).for_each(|(own, paired)| *own += mean - paired);
        }
        Estimate::new(&own, &controls)
    }

    /// Returns the confidence interval's half-width divided by its limit. A value above 1 means that more replications
    /// are needed.
    fn width(&self, runs: &[Replication], experiment: &Experiment) -> f64 {
        let half = || self.estimate(runs, experiment).half_width();
        match self.width {
            Width::Any => 0.0,
            Width::Half(limit) | Width::HalfOfFew(limit) => half() / limit,
            Width::Quantile(shorter, longer, limit) => {
                let share = |metric: Metric| runs.iter().map(|run| metric.value(run)).sum::<f64>() / runs.len() as f64;
                half() / (share(shorter) - share(longer)) * 0.1 / limit
            }
        }
    }

    /// Checks that the metric's estimate from `runs` is within the tolerance of its expected value.
    fn verdict(&self, runs: &[Replication], experiment: &Experiment) -> Result<(), String> {
        let Estimate { value, error, .. } = self.estimate(runs, experiment);
        let requests = runs.iter().map(|run| run.arrived).sum::<u64>() as f64;
        let (expected, tolerance) = match self.expected {
            Expected::Exactly(expected) => (expected, ERRORS_MAX * error),
            Expected::AtMost(expected) => (expected.min(value), ERRORS_MAX * error),
            Expected::Roughly(expected, deviation) => (expected, deviation.max(ERRORS_MAX * error)),
            Expected::Measured(expected, of) => (expected, ERRORS_MAX * (error * error + of * of).sqrt()),
            Expected::Rare(expected, dispersion) => {
                let scatter = (dispersion * expected / requests).sqrt();
                // Always tolerate a difference of four occurrences of the rare event, which is not statistically
                // significant.
                (expected, (ERRORS_MAX * error.max(scatter)).max(4.0 / requests))
            }
        };
        // Allow for rounding errors in metrics without variance.
        let rounding = 1e-9 * (1.0 + expected.abs());
        if (value - expected).abs() <= tolerance + rounding {
            return Ok(());
        }
        let Check { name, .. } = self;
        Err(format!(
            "{name}: expected {expected:.6}, got {value:.6}, standard error {error:.2e}, tolerance {tolerance:.2e}"
        ))
    }
}

/// Runs an experiment until every metric is precise enough, and evaluates each check.
pub(crate) fn examine(experiment: &Experiment, checks: &[Check]) -> Result<Vec<Result<(), String>>, String> {
    let paired = checks.iter().filter_map(|check| check.paired).map(|(metric, _)| metric);
    let metrics: Vec<Metric> = checks.iter().map(|check| check.metric).chain(paired).collect();
    let (runs, widest) = run_long_enough(experiment, checks, &metrics)?;
    let count = runs.len() as u32;
    if widest > 1.0 {
        return Err(format!("after {count} replications the half width is still {widest:.2} times its limit"));
    }
    let verdicts =
        |runs: &[Replication]| checks.iter().map(|check| check.verdict(runs, experiment)).collect::<Vec<_>>();
    let first_look = verdicts(&runs);
    if first_look.iter().all(Result::is_ok) {
        return Ok(first_look);
    }
    let second_look = verdicts(&experiment.runs(count..4 * count, &metrics)?);
    Ok(first_look.into_iter().zip(second_look).map(|(first, second)| first.or(second)).collect())
}

/// Adds replications until the confidence intervals are narrow enough. Returns the runs, and the largest ratio of a
/// half-width to its limit among the checks with a mandatory limit (`Width::Half`).
fn run_long_enough(
    experiment: &Experiment,
    checks: &[Check],
    metrics: &[Metric],
) -> Result<(Vec<Replication>, f64), String> {
    let first = experiment.replications;
    let most = first * GROWTH_MAX;
    let calls = experiment.rate * experiment.length * f64::from(experiment.fan_out);
    let enough = most.min((CALLS_MAX / calls) as u32);
    let mut runs = experiment.runs(0..first, metrics)?;
    loop {
        let count = runs.len() as u32;
        let mut must = 0.0f64;
        let mut should = 0.0f64;
        for check in checks {
            let of = if matches!(check.width, Width::Half(_)) { &mut must } else { &mut should };
            *of = of.max(check.width(&runs, experiment));
        }
        let wanted = |widest: f64| (f64::from(count) * widest * widest * 1.1) as u32;
        let goal = (wanted(must).min(most)).max(wanted(should).min(enough));
        if goal <= count || must <= 1.0 && should <= 1.0 {
            return Ok((runs, must));
        }
        runs.extend(experiment.runs(count..goal, metrics)?);
    }
}
