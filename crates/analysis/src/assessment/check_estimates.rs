//! Estimates the value of a check, and the range of values that chance leaves open. docs/reference/statistics.md has
//! the model.

use sim_core::results::Verdict;

use super::Evidence;
use super::random_faults::has_random_harm;
use crate::metrics::check_samples::CheckSample;
use crate::metrics::confidence_intervals::latency::Latencies;
use crate::metrics::confidence_intervals::share::Share;
use crate::metrics::confidence_intervals::{self, Estimate, Support};

/// A long queue can reach a threshold if the upper bound of the tail latency is at least this fraction of it.
const WITHIN_REACH: f64 = 0.7;

/// The sources of chance in a set of replications.
pub(super) struct Chance {
    /// Whether chance decides when a fault comes, or which kind of victim it has.
    has_random_harm: bool,
    /// Whether nothing disturbs the system, so that its only incidents are random busy periods.
    pub(super) is_steady: bool,
}

impl Chance {
    pub(super) fn of(replications: &[&Evidence]) -> Chance {
        Chance {
            has_random_harm: replications.iter().copied().any(has_random_harm),
            is_steady: replications.iter().all(|evidence| evidence.is_steady),
        }
    }
}

/// The estimate of one check over all replications.
pub(super) struct CheckEstimate {
    pub(super) estimate: Estimate,
    /// The requests behind the value, if it is a percentage of them.
    pub(super) share: Option<Share>,
    pub(super) replications: usize,
}

/// Estimates a check whose `samples` have these `values`. Returns `None` if it has none.
pub(super) fn estimate(samples: &[&CheckSample], values: &[f64], chance: &Chance) -> Option<CheckEstimate> {
    let rule = &samples[0].rule;
    let replications = samples.len();
    if rule.is_maximum {
        let margin = |value: &f64| rule.margin(*value).unwrap_or(f64::NEG_INFINITY);
        let worst = values.iter().copied().min_by(|a, b| margin(a).total_cmp(&margin(b)))?;
        return Some(CheckEstimate { estimate: Estimate::alone(worst), share: None, replications });
    }

    let batches: Vec<f64> = samples[0].batches.iter().map(|value| value.unwrap_or(f64::NAN)).collect();
    let plain = confidence_intervals::from_values(values, &batches, samples.len(), &rule.unit)?;
    if let Some(requests) = requests(samples).filter(|_| rule.unit == "%") {
        let mut share = Share { burst: least_burst(samples), ..Share::new(plain.value, requests) };
        // In a single replication, a scheduled outage would look like a random burst.
        if samples.len() > 1 {
            share = share.with_bursts_in(values);
        } else if chance.is_steady || chance.has_random_harm {
            share = share.with_bursts_in(&batches);
        }
        share.burst = share.burst.max(unseen_burst(samples, chance).unwrap_or(1.0));
        return Some(CheckEstimate { estimate: share.widen(plain), share: Some(share), replications });
    }

    // Do not pool latencies if the mean is infinite, because that would hide a replication in which nothing succeeded.
    let is_pooled = rule.at_least.is_none() && plain.value.is_finite();
    let estimate = is_pooled.then(|| pooled_latency(samples)).flatten().unwrap_or(plain);
    Some(CheckEstimate { estimate, share: None, replications })
}

/// The number of requests that the check counts, if it is about their outcomes.
pub(super) fn requests(samples: &[&CheckSample]) -> Option<u64> {
    samples.iter().map(|sample| sample.trials).sum()
}

/// The number of requests that fail together by design, even if none has failed.
pub(super) fn least_burst(samples: &[&CheckSample]) -> f64 {
    samples.iter().filter_map(|sample| sample.batch_size).fold(1.0, f64::max)
}

/// The number of requests that one long queue would make bad, if it could reach a threshold or a limit. A run that
/// happens to lack such a queue has few bad requests, which look independent.
fn unseen_burst(samples: &[&CheckSample], chance: &Chance) -> Option<f64> {
    let threshold_ms =
        samples.iter().filter_map(|sample| sample.queue_limit_ms).chain(samples[0].rule.within_ms).reduce(f64::min)?;
    if !chance.is_steady && samples.iter().any(|sample| sample.is_disrupted) {
        return None;
    }

    let tail = pooled_latency(samples)?;
    // A change of load also correlates the latencies, so it takes a clearer sign to suspect a queue there.
    let is_within_reach = match chance.is_steady {
        true => tail.range.1 > WITHIN_REACH * threshold_ms,
        false => tail.range.1 > threshold_ms && tail.support == Support::FewBusyPeriods,
    };
    is_within_reach.then(|| latencies(samples).map(|all| all.busy_period_size()))?
}

fn pooled_latency(samples: &[&CheckSample]) -> Option<Estimate> {
    let statistic = samples.iter().find_map(|sample| sample.rule.statistic)?;
    Some(latencies(samples)?.estimate(statistic))
}

fn latencies(samples: &[&CheckSample]) -> Option<Latencies> {
    Latencies::new(samples.iter().filter_map(|sample| sample.latency.as_deref()))
}

/// The number of requests at which the same percentage would decide the check, rounded up to two digits. `None` if
/// there are enough already, or if no realistic number is enough.
pub(super) fn requests_to_decide(sample: &CheckSample, share: Share) -> Option<u64> {
    let decides = |requests: f64| {
        let (low, high) = Share { requests, ..share }.range();
        sample.rule.verdict(low, high) != Verdict::Inconclusive
    };
    if decides(share.requests) {
        return None;
    }

    let mut round_numbers = (0..10).flat_map(|zeros| (10..100).map(move |digits| digits * 10_u64.pow(zeros)));
    round_numbers.find(|count| *count as f64 > share.requests && decides(*count as f64))
}
