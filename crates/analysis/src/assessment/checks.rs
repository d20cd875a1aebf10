//! Judges the `expect` entries of a scenario as pass, fail or inconclusive.
//!
//! A check applies to a metric over the whole run or over a time window. The metric's
//! [estimate](crate::metrics::confidence_intervals) is a range of values. The check passes if the whole range meets the
//! limit, fails if the whole range misses it, and is inconclusive otherwise. The range is normally the confidence
//! interval. If the data does not support a confidence interval, a more cautious range is used. The results do not show
//! that range.
//!
//! A fault or an incident widens the range, although the variation that it causes is not sampling noise. With either,
//! a check therefore also fails if its value and half of its replications miss the limit. The random busy periods of an
//! undisturbed system are only sampling noise.
//!
//! A count that must be below 1, a percentage that must be 100%, and a maximum must meet their limit in every
//! replication, not only on average.
//!
//! A check on the latency of successful requests fails if it leaves out too much of the demand.
//!
//! A check on an alert or on notifications passes only if there is no [objection](AlertSample::objection): a reason to
//! doubt that the simulated value would hold in production.
//!
//! A violated consistency guarantee of a store is always reported as a failed check.

use gameday_loader::schema::During;
use indexmap::IndexMap;
use sim_core::digits::grouped;
use sim_core::results::{Check, Verdict};
use sim_core::stats::{Interval, mean};

use super::check_estimates::{self, Chance, CheckEstimate, requests_to_decide};
use super::schedule::{FEWEST, more_replications};
use super::{AssessedCheck, CheckId, Evidence};
use crate::metrics::alerts::AlertSample;
use crate::metrics::check_samples::{CheckSample, Observation, Rule};
use crate::metrics::confidence_intervals::Support;
use crate::metrics::confidence_intervals::share::Share;
use crate::metrics::{LEVEL, PROBABILITY};

const FEW_TRIALS: &str = "errors are random here, and too few requests were measured to show that they are this rare";
const UNSTARTED_JOURNEYS: &str = "the `users` were held up, and the journeys that they did not start could change this; \
    use a `rate`, or check `journeys.completed`";
const UNFINISHED_JOURNEYS: &str = "the journeys that are still under way at the end could change this; raise `duration`, or \
                                   add a `warm_up` that is longer than a journey";
const ONE_OUTCOME: &str = "one replication cannot show how often this happens";
/// A replication can stand for a failed check if it misses the limit by this fraction of the check's own miss.
const TYPICAL_MISS: f64 = 0.5;

pub(super) fn assess(replications: &[&Evidence]) -> Vec<AssessedCheck> {
    let chance = Chance::of(replications);

    let mut checks = violated_guarantees(replications);
    for index in 0..replications[0].checks.len() {
        let samples: Vec<&CheckSample> = replications.iter().filter_map(|own| own.checks.get(index)).collect();
        let mut assessed = match replications[0].findings {
            Some(_) => super::estimates::check(index, &samples),
            None => check(index, &samples, &chance),
        };
        assessed.example = example(replications, index, assessed.margin);
        checks.push(assessed);
    }
    checks
}

/// The first replication that misses the limit of the check `index` about as far as all do, whose margin is `margin`.
/// If none misses it that far, the worst one that misses it, or else the first that has no value.
fn example(replications: &[&Evidence], index: usize, margin: Option<f64>) -> Option<u32> {
    let enough = TYPICAL_MISS * margin.filter(|margin| *margin < 0.0).unwrap_or(f64::NEG_INFINITY);

    let samples =
        || (0..).zip(replications).filter_map(|(number, evidence)| Some((number, evidence.checks.get(index)?)));

    let misses =
        samples().filter(|(_, sample)| is_miss(sample)).map(|(number, CheckSample { rule, observation, .. })| {
            let margin = observation.value().and_then(|value| rule.margin(value)).filter(|margin| *margin <= 0.0);
            (number, margin.unwrap_or(f64::NEG_INFINITY).max(enough))
        });
    let unmeasured = samples().find(|(_, sample)| sample.observation.value().is_none()).map(|(number, _)| number);
    misses.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(number, _)| number).or(unmeasured)
}

/// Whether a replication misses the check by itself.
fn is_miss(sample: &CheckSample) -> bool {
    sample.observation.value().is_some_and(|value| sample.rule.is_missed_by(value))
        || sample.alerts.as_ref().is_some_and(AlertSample::is_failure)
}

/// A failed check for each consensus group that violated a guarantee. These are too serious to need an `expect` entry.
fn violated_guarantees(replications: &[&Evidence]) -> Vec<AssessedCheck> {
    // For each store: the first violation, its replication, and the number of replications that have one.
    let mut by_store: IndexMap<&String, (&String, u32, usize)> = IndexMap::new();
    for (replication, evidence) in (0..).zip(replications) {
        for (store, description) in &evidence.violations {
            by_store.entry(store).or_insert((description, replication, 0)).2 += 1;
        }
    }

    let check = |(store, (description, first, count)): (&String, (&String, u32, usize))| AssessedCheck {
        id: CheckId::Guarantees(store.clone()),
        check: Check {
            figure: Check::guarantees_id(store),
            demand: "kept".to_owned(),
            during: During::Whole.to_string(),
            value: None,
            low: None,
            high: None,
            unit: String::new(),
            verdict: Verdict::Fail,
            reason: format!("{description}{}", super::conditions::in_replications(count, replications.len())),
        },
        name: format!("consistency guarantees of {store}"),
        window: None,
        margin: None,
        is_certain: true,
        expects_harm: false,
        misses: count as u32,
        example: Some(first),
        is_final_failure: true,
    };
    by_store.into_iter().map(check).collect()
}

/// Judges one check from its sample in each replication.
fn check(index: usize, samples: &[&CheckSample], chance: &Chance) -> AssessedCheck {
    let rule = &samples[0].rule;
    let values: Vec<f64> = samples.iter().filter_map(|sample| sample.observation.value()).collect();
    let misses = values.iter().filter(|value| rule.is_missed_by(**value)).count();
    let found = check_estimates::estimate(samples, &values, chance);
    let (verdict, reason) = match &found {
        Some(found) => judge(samples, (&values, misses), found, chance.is_steady),
        None if samples.iter().all(|sample| sample.observation == Observation::EmptyWindow) => {
            let help = match rule.during {
                During::Recovered(_) => "give the faults a `lasts` that ends early enough, or raise `duration`",
                _ => "move the window or the faults into the measured part of the run",
            };
            (
                Verdict::Inconclusive,
                format!("the window ({}) contains no measured sampling interval; {help}", rule.during),
            )
        }
        None => (Verdict::Inconclusive, "the metric has no observations".to_owned()),
    };
    let is_broken = rule.is_for_each_replication() && misses > 0;
    let is_clear_miss = found.as_ref().is_some_and(|found| rule.excludes(found));

    let alerts: Vec<&AlertSample> = samples.iter().filter_map(|sample| sample.alerts.as_ref()).collect();
    let is_open = verdict != Verdict::Fail && !alerts.is_empty();
    let objection = is_open.then(|| AlertSample::objection(&alerts, (rule.above, rule.below), &values)).flatten();
    // Omit an unreliable value of an alerting check. The value itself may meet the limit, which would mislead readers.
    let estimate = found.map(|found| found.estimate).filter(|_| objection.is_none());
    let survivors = survivors(samples).filter(|_| verdict != Verdict::Fail);
    let survivor_margin = survivors.as_ref().map(|(margin, _)| *margin);
    let all_misses = samples.iter().filter(|sample| is_miss(sample)).count();
    let objection = objection.map(|(verdict, reason)| match verdict {
        Verdict::Fail => (verdict, reason + &super::conditions::in_replications(all_misses, samples.len())),
        _ => (verdict, reason),
    });
    let (verdict, reason) =
        objection.or(survivors.map(|(_, reason)| (Verdict::Fail, reason))).unwrap_or((verdict, reason));

    let (low, high) = estimate.and_then(|estimate| estimate.interval()).unzip();
    let value = estimate.map(|estimate| estimate.value);
    let margin = value.and_then(|value| rule.margin(value));
    let is_certain = match verdict {
        Verdict::Pass => true,
        // With an incident, a check can fail although its interval still meets the limit.
        Verdict::Fail => {
            let could_pass = [low, high].into_iter().flatten().any(|end| rule.margin(end).is_some_and(|own| own > 0.0));
            is_broken || is_clear_miss || !could_pass || margin.is_some_and(|margin| margin > 0.0)
        }
        Verdict::Inconclusive => {
            value.is_none_or(|value| depends_on_unfinished_journeys(samples, (value, value)) && margin > Some(0.0))
                || has_unmeasured_time(samples)
        }
    };

    let Rule { figure, demand, during, unit, name, .. } = rule.clone();
    AssessedCheck {
        id: CheckId::Expect(index),
        check: Check { figure, demand, during: during.to_string(), value, low, high, unit, verdict, reason },
        name,
        window: (during != During::Whole).then(|| during.to_string()),
        margin: survivor_margin.or(margin),
        is_certain,
        expects_harm: rule.expects_harm,
        misses: all_misses as u32,
        example: None,
        is_final_failure: is_broken || verdict == Verdict::Fail && is_certain && samples.len() >= FEWEST as usize,
    }
}

/// Judges the estimate of a check. `misses` of its `values` miss the limit.
fn judge(
    samples: &[&CheckSample],
    (values, misses): (&[f64], usize),
    found: &CheckEstimate,
    is_steady: bool,
) -> (Verdict, String) {
    let rule = &samples[0].rule;
    let estimate = found.estimate;

    let is_disrupted = !is_steady && samples.iter().any(|sample| sample.is_disrupted);
    let is_usual_miss = is_disrupted && rule.is_missed_by(estimate.value) && 2 * misses >= values.len();
    if rule.is_for_each_replication() && misses > 0 || rule.excludes(found) || is_usual_miss {
        let reason = match samples.len() {
            1 if estimate.value.is_infinite() => "no request succeeded".to_owned(),
            1 => String::new(),
            all if estimate.value.is_infinite() => {
                let count = values.iter().filter(|value| value.is_infinite()).count();
                format!("no request succeeded in {count} of {all} replications")
            }
            all if rule.is_count && rule.is_for_each_replication() => {
                format!("the count is not zero in {misses} of {all} replications")
            }
            all => format!("the limit is missed in {misses} of {all} replications"),
        };
        return (Verdict::Fail, reason);
    }

    let shortage = found.share.and_then(|share| Some(requests_to_decide(samples[0], share)? as f64 / share.requests));
    let advice = more_replications(samples.len(), shortage);
    let undecided = |reason: &str| (Verdict::Inconclusive, format!("{reason}; {advice}"));
    match rule.verdict(estimate.range.0, estimate.range.1) {
        Verdict::Inconclusive => undecided(&doubt(samples[0], found)),
        Verdict::Pass if depends_on_unfinished_journeys(samples, estimate.range) => {
            let mut unfinished = samples.iter().filter_map(|sample| sample.unfinished_journeys);
            let reason = if unfinished.any(|unfinished| unfinished.unstarted > 0) {
                UNSTARTED_JOURNEYS
            } else {
                UNFINISHED_JOURNEYS
            };
            (Verdict::Inconclusive, reason.to_owned())
        }
        Verdict::Pass if has_few_trials(samples, estimate.value) => undecided(FEW_TRIALS),
        Verdict::Pass if rests_on_one_outcome(rule, values) => undecided(ONE_OUTCOME),
        Verdict::Pass if has_unmeasured_time(samples) => {
            let count = samples.len() - values.len();
            let reason = format!(
                "the time was not measured in {count} of {} replications, in which its start or end did not occur",
                samples.len()
            );
            (Verdict::Inconclusive, reason)
        }
        verdict if estimate.value.is_infinite() => (verdict, "no request succeeded".to_owned()),
        verdict => (verdict, String::new()),
    }
}

/// Whether most journeys were cut short, or they could move a value in this range beyond the limit.
fn depends_on_unfinished_journeys(samples: &[&CheckSample], (low, high): (f64, f64)) -> bool {
    let rule = &samples[0].rule;
    let unfinished = || samples.iter().filter_map(|sample| sample.unfinished_journeys);
    let ratio = mean(unfinished().map(|unfinished| unfinished.ratio));
    let shift = mean(unfinished().map(|unfinished| unfinished.shift));
    if shift.abs() > 0.0 && rule.verdict(low + shift, high + shift) != Verdict::Pass {
        return true;
    }

    // A completed share falls as the rest grows. Any other total can only rise.
    let low = if rule.unit == "%" { low - ratio * low.min(100.0 - low) } else { low };
    ratio > 1.0 || ratio > 0.0 && rule.verdict(low, high * (1.0 + ratio)) != Verdict::Pass
}

/// If a latency covers too little of the demand, returns the negative margin and the reason.
fn survivors(samples: &[&CheckSample]) -> Option<(f64, String)> {
    let shares = || samples.iter().filter_map(|sample| sample.left_out);
    let (_, most) = shares().next()?;
    let share = mean(shares().map(|(share, _)| share));
    let reason = format!(
        "the latency leaves out the {:.1}% of requests that failed or were held up; if that is intended, limit them \
         with an SLO or a check on `error_rate`",
        100.0 * share
    );
    (share > most).then(|| (1.0 - share / most, reason))
}

/// Explains why a check whose estimated range includes its limit is inconclusive.
fn doubt(sample: &CheckSample, found: &CheckEstimate) -> String {
    if let Some(share) = found.share
        && let Some(needed) = requests_to_decide(sample, share)
    {
        let bursts = if share.burst >= 2.0 { ", because bad ones can come in bursts" } else { "" };
        return format!(
            "too few requests were measured{bursts}: {} of about {} that would decide the check",
            grouped(share.requests as u64),
            grouped(needed)
        );
    }

    let reason = match found.estimate.support {
        Support::Interval | Support::Value => "the value is too close to the limit to rule out chance",
        Support::CorrelatedBatches => "the value changes during the run, and is on both sides of the limit",
        Support::FewBusyPeriods => "the slow requests came in too few bursts to rule out chance",
        Support::FewRequests => "too few requests were measured",
    };
    reason.to_owned()
}

/// Whether `count`, a number of failed requests, comes from too few requests to rule out a miss of the limit. A run
/// without errors has no variance, so its confidence interval cannot show that.
fn has_few_trials(samples: &[&CheckSample], count: f64) -> bool {
    let rule = &samples[0].rule;
    let Some(requests) = check_estimates::requests(samples).filter(|requests| rule.is_count && *requests > 0) else {
        return false;
    };

    let per_percent = requests as f64 / samples.len() as f64 / 100.0;
    let burst = check_estimates::least_burst(samples);
    let (low, high) = Share { burst, ..Share::new(count / per_percent, requests) }.range();
    rule.verdict(low * per_percent, high * per_percent) != Verdict::Pass
}

/// Whether a single yes-or-no outcome is too little evidence for the limit on its probability. One rollback shows that
/// the probability is above 0, but not that it is above 0.9.
fn rests_on_one_outcome(rule: &Rule, values: &[f64]) -> bool {
    let ([outcome], PROBABILITY) = (values, rule.unit.as_str()) else { return false };
    let range = Interval::share(u64::from(*outcome > 0.0), 1, LEVEL);
    range.is_some_and(|range| rule.verdict(range.low, range.high) != Verdict::Pass)
}

/// Whether a replication lacks a time that has an upper limit. For example, a release that is never rolled back has no
/// `detect` time, so the mean of the other replications is too low. Alerts have their own [`AlertSample::objection`].
fn has_unmeasured_time(samples: &[&CheckSample]) -> bool {
    let rule = &samples[0].rule;
    let is_missing = |sample: &&CheckSample| sample.observation == Observation::Missing && sample.alerts.is_none();
    rule.unit == "s" && rule.below.is_some() && samples.iter().any(is_missing)
}

impl Rule {
    /// Whether the limit applies to each replication, rather than to their mean.
    fn is_for_each_replication(&self) -> bool {
        self.is_maximum
            || self.at_least == Some(100.0)
            || self.is_count && self.below == Some(1.0) && self.above.is_none()
    }

    pub(crate) fn is_missed_by(&self, value: f64) -> bool {
        self.verdict(value, value) == Verdict::Fail
    }

    /// Whether the whole range of an estimate misses the limit.
    ///
    /// If three replications in ten collapse, Student's interval reaches 100% good requests, which they rule out. The
    /// bound for few failures does not, so it counts too once the replications have measured the size of a burst.
    fn excludes(&self, found: &CheckEstimate) -> bool {
        let of_share = found.share.filter(|_| found.replications >= FEWEST as usize).map(Share::range);
        of_share.into_iter().chain([found.estimate.range]).any(|(low, high)| self.verdict(low, high) == Verdict::Fail)
    }

    /// The verdict on a metric whose value is between `low` and `high`.
    pub(super) fn verdict(&self, low: f64, high: f64) -> Verdict {
        // For each limit: whether the whole range meets it, and whether the whole range misses it.
        let sides = [
            self.below.map(|limit| (high < limit, low >= limit)),
            self.above.map(|limit| (low > limit, high <= limit)),
            self.at_least.map(|limit| (low >= limit, high < limit)),
        ];
        let verdicts = sides.into_iter().flatten().map(|side| match side {
            (true, _) => Verdict::Pass,
            (_, true) => Verdict::Fail,
            _ => Verdict::Inconclusive,
        });
        verdicts.reduce(Verdict::worse).unwrap_or(Verdict::Inconclusive)
    }

    /// The headroom between `value` and the limit, as a fraction of the limit. For a lower limit on a percentage, it is
    /// the unused fraction of the error budget.
    pub(super) fn margin(&self, value: f64) -> Option<f64> {
        let share = |room: f64, of: f64| (room / of.abs().max(1e-9)).clamp(-1e9, 1e9);
        let least = self.at_least.or(self.above);
        let above = least.map(|least| share(value - least, if self.unit == "%" { 100.0 - least } else { least }));
        let below = self.below.map(|most| share(most - value, most));
        above.into_iter().chain(below).reduce(f64::min).filter(|margin| !margin.is_nan())
    }
}
