//! Judges a candidate against the baseline: whether it is safe, and how much it fixes.
//!
//! All comparisons are paired by replication.
//!
//! A candidate that increases any kind of harm is rejected, because errors and repeated charges have no common unit.

use gameday_analysis::assessment::Assessment;
use gameday_loader::schema::Scenario;
use sim_core::condition::Condition;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Attention, Metric};
use sim_core::results::Verdict;

use super::checks::{CheckRule, Status};
use super::report::{CheckResult, Reason, Shift};
use super::runner::{Runner, mean};
use super::{INDIFFERENCE, evaded_faults, release_promotion_check};
use crate::paired::{Margin, Paired};
use crate::study::{Limit, Plan};

/// The ranking weight of the harm that the goal measures. It is large enough to outweigh all other kinds of remaining
/// harm together.
const GOAL_WEIGHT: u32 = 100;

/// The checks and the kinds of harm by which every candidate is judged. Each metric is given by its index in the plan's
/// `metrics`.
pub(super) struct Criteria {
    /// The scenario's checks, followed by the implicit check that no store violates its consistency guarantees.
    checks: Vec<CheckRule>,
    /// The metric of each kind of harm, in the order of [`Harm::ALL`].
    harms: Vec<usize>,
    /// The metrics that count lost, repeated or dead-lettered data. They also reveal amounts too small to be an
    /// incident.
    invariants: Vec<usize>,
    incidents: usize,
    /// The scenario's `replications` setting.
    own: usize,
    /// The kinds of harm that occur in most replications of the baseline.
    present: Vec<Harm>,
    /// The kind of harm that the goal measures.
    target: Option<Harm>,
    is_default_goal: bool,
}

/// Ranks a configuration by its failed checks and conditions, and then by its remaining harm. Lower is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tier {
    failed_checks: usize,
    /// A weighted count of the kinds of harm that remain.
    harm: u32,
}

/// A candidate, compared with the baseline.
#[derive(Clone, Debug)]
pub(super) struct Score {
    /// Why the candidate is unsafe. Empty if it is safe.
    pub(super) reasons: Vec<Reason>,
    pub(super) tier: Tier,
    /// The mean improvement of the goal's metric.
    pub(super) gain: f64,
    /// Whether the candidate fixes a failing check or removes a kind of harm, which is useful whatever the gain.
    pub(super) repairs: bool,
    /// Whether the candidate meets the `--subject-to` limits.
    pub(super) is_within_limits: bool,
    /// Whether all checks pass and almost no harm remains.
    pub(super) is_complete: bool,
}

impl Score {
    /// Whether the candidate is an improvement, leaving safety aside.
    pub(super) fn improves(&self) -> bool {
        self.is_within_limits && (self.gain > 0.0 || self.repairs)
    }

    pub(super) fn helps(&self) -> bool {
        self.reasons.is_empty() && self.improves()
    }
}

/// Adds a metric to the plan unless it is already there, and returns its index.
pub(super) fn record(plan: &mut Plan, metric: Metric) -> usize {
    plan.metrics.iter().position(|known| known.measures_same(&metric)).unwrap_or_else(|| {
        plan.metrics.push(metric);
        plan.metrics.len() - 1
    })
}

impl Criteria {
    /// Adds the metrics that the criteria need to `plan`. `baseline` is a run of `scenario`.
    pub(super) fn new(plan: &mut Plan, scenario: &Scenario, baseline: &Assessment) -> Criteria {
        let rule = |entry: (usize, _)| Some(CheckRule::new(plan, entry, baseline.expectation(entry.0)?));
        let mut checks: Vec<CheckRule> = scenario.expect.iter().enumerate().filter_map(rule).collect();
        checks.push(CheckRule::guarantees(plan));

        let known = gameday_analysis::known_metrics(scenario);
        let mut of_run = |name: &str| {
            let found = known.iter().find(|metric| metric.kind == "run" && metric.name == name);
            record(plan, found.expect("every run has the metrics of harm").clone())
        };
        let incidents = of_run(metric::INCIDENTS);
        let harms = Harm::ALL.iter().map(|harm| of_run(harm.metric())).collect();
        let is_invariant = |metric: &Metric| {
            metric.attention == Attention::Loss || [metric::DONE_AGAIN, metric::DEAD_LETTERS].contains(&&*metric.name)
        };
        let invariants =
            known.iter().filter(|metric| is_invariant(metric)).map(|metric| record(plan, metric.clone())).collect();
        let is_needed = |metric: &&Metric| {
            release_promotion_check::is_outcome(metric) || evaded_faults::is_needed(metric) || is_unprocessed(metric)
        };
        for metric in known.iter().filter(is_needed) {
            record(plan, metric.clone());
        }
        let own = scenario.replications as usize;
        Criteria { checks, harms, invariants, incidents, own, present: Vec::new(), target: None, is_default_goal: true }
    }

    /// Determines which kinds of harm the candidates should remove, once the baseline has run and the goal is set.
    pub(super) fn set_targets(&mut self, runner: &Runner<'_>, is_default_goal: bool) {
        let goal = &runner.configs.plan.goal.as_ref().expect("the goal is set").metric;
        self.target = match goal.label().as_str() {
            _ if goal.attention == Attention::Loss => Some(Harm::LostWrites),
            metric::GOOD_SHARE | metric::OK_SHARE => Some(Harm::Requests),
            name => Harm::ALL.iter().copied().find(|harm| harm.metric() == name),
        };
        let is_present = |harm: &Harm| {
            let sizes = runner.values(0, self.metric_of(*harm));
            2 * sizes.iter().filter(|size| **size > 0.0).count() > sizes.len()
        };
        self.present = Harm::ALL.iter().copied().filter(is_present).collect();
        self.is_default_goal = is_default_goal;
    }

    pub(super) fn metric_of(&self, harm: Harm) -> usize {
        self.harms[Harm::ALL.iter().position(|known| *known == harm).expect("Harm::ALL lists every kind")]
    }

    /// The first replication of the baseline that has an incident.
    pub(super) fn first_incident(&self, runner: &Runner<'_>) -> Option<u32> {
        runner.values(0, self.incidents).iter().position(|count| *count > 0.0).map(|index| index as u32)
    }

    pub(super) fn has_incidents(&self, runner: &Runner<'_>, point: usize) -> bool {
        runner.mean(point, self.incidents) > 0.0
    }

    /// The metric of the first check that the baseline fails.
    pub(super) fn failed_check(&self, runner: &Runner<'_>) -> Option<usize> {
        let assessment = runner.assess(0, usize::MAX);
        self.checks.iter().find(|rule| rule.status(&assessment) == Status::Missed).map(|rule| rule.metric)
    }

    /// Returns the reason, a panic or the size limit, if a replication of the candidate at `point` produced no metrics.
    pub(super) fn failure(&self, runner: &Runner<'_>, point: usize) -> Option<Reason> {
        let failed = runner.samples[point].iter().find(|sample| sample.values[self.incidents].is_nan())?;
        Some(if failed.events == 0 { Reason::Panicked } else { Reason::TooLarge })
    }

    /// Compares `point`, which must have been run, with the baseline.
    pub(super) fn score(&self, runner: &Runner<'_>, point: usize) -> Score {
        let plan = &runner.configs.plan;
        let goal = plan.goal.as_ref().expect("the goal is set");
        let (before, after) = runner.paired(point, plan.index_of(&goal.metric));
        let gain = goal.score(mean(&after) - mean(&before));
        let excess = |limit: &Limit| limit.excess_over(&runner.values(point, plan.index_of(&limit.metric)));
        let failure = self.failure(runner, point);
        let is_within_limits =
            failure.is_none() && !gain.is_nan() && plan.limits.iter().all(|limit| excess(limit) <= 0.0);
        let tier = self.tier(runner, point, after.len());
        let base = self.tier(runner, 0, after.len());
        let is_gone = |harm: &Harm| {
            let (before, after) = runner.paired(point, self.metric_of(*harm));
            mean(&after) <= INDIFFERENCE * mean(&before)
        };
        Score {
            reasons: failure.map_or_else(|| self.side_effects(runner, point, gain), |failure| vec![failure]),
            tier,
            gain: if gain.is_nan() { f64::NEG_INFINITY } else { gain },
            repairs: self.is_default_goal && tier < base,
            is_within_limits,
            is_complete: tier.failed_checks == 0 && self.present.iter().all(is_gone),
        }
    }

    /// Counts the failed checks and the remaining harm of the configuration at `point`, over its first `replications`.
    fn tier(&self, runner: &Runner<'_>, point: usize, replications: usize) -> Tier {
        let values = |point: usize, metric: usize| runner.values(point, metric)[..replications].to_vec();
        let assessment = runner.assess(point, replications);
        let missed = self.checks.iter().filter(|rule| rule.status(&assessment) == Status::Missed).count();
        let remaining = |harm: &Harm| {
            let [before, after] = [0, point].map(|point| mean(&values(point, self.metric_of(*harm))));
            // The weighted penalty applies if over half of this harm remains, and only if the baseline has several
            // kinds of harm. With one kind, the goal already measures it.
            let mostly_remains = self.present.len() > 1 && after > before / 2.0;
            let weight = if Some(*harm) == self.target { GOAL_WEIGHT } else { 2 };
            // Add a further penalty of 1 if any of this harm remains. Failed or slow requests are exempt, because a
            // cheaper fix may leave a few of them and still meet the SLO.
            weight * u32::from(mostly_remains) + u32::from(*harm != Harm::Requests && after > 0.0)
        };
        let harm = if self.is_default_goal { self.present.iter().map(remaining).sum() } else { 0 };
        Tier { failed_checks: missed + failed_conditions(&assessment).count(), harm }
    }

    /// Lists the checks and kinds of harm that the candidate with index `point` makes worse than the baseline.
    ///
    /// For permanent harm, such as lost writes, any rise beyond [`INDIFFERENCE`] counts. Other harm must also be
    /// significant or large: see [`increases`].
    fn side_effects(&self, runner: &Runner<'_>, point: usize, gain: f64) -> Vec<Reason> {
        let metrics = &runner.configs.plan.metrics;
        let shift = |name: String, metric: usize, before: &[f64], after: &[f64]| Shift {
            name,
            unit: metrics[metric].unit.clone(),
            before: mean(before),
            after: mean(after),
        };
        let mut reasons = evaded_faults::reasons(runner, point);
        for rule in &self.checks {
            let (before, after) = runner.paired(point, rule.metric);
            let moved = || shift(metrics[rule.metric].label(), rule.metric, &before, &after);
            let status = |point: usize| rule.status(&runner.assess(point, after.len()));
            let shortfalls = |values: &[f64]| values.iter().map(|value| rule.shortfall(*value)).collect::<Vec<_>>();
            if status(point) > status(0) {
                reasons.push(Reason::BreaksCheck(moved()));
            } else if status(point) == Status::Missed && increases(&shortfalls(&before), &shortfalls(&after)) {
                reasons.push(Reason::WorsensCheck(moved()));
            }
        }
        // If the goal metric improved, skip the regression test for the kind of harm that the goal measures. The goal
        // metric is more precise than the incident sizes compared here.
        let guarded = Harm::ALL.iter().filter(|harm| gain <= 0.0 || Some(**harm) != self.target);
        let is_halved = |harm: &Harm| {
            let (before, after) = runner.paired(point, self.metric_of(*harm));
            2.0 * mean(&after) < mean(&before)
        };
        let guarded = guarded.filter(|harm| !harm.outweighed_by().iter().any(is_halved));
        let harms = guarded.map(|harm| (harm.label(), self.metric_of(*harm), harm.is_permanent()));
        let invariants = self.invariants.iter().map(|metric| (metrics[*metric].label(), *metric, true));
        for (name, metric, is_permanent) in harms.chain(invariants) {
            let (before, after) = runner.paired(point, metric);
            let grows = |n: &usize| mean(&after[..*n]) > (1.0 + INDIFFERENCE) * mean(&before[..*n]);
            let worse = match is_permanent {
                true => [after.len(), after.len().min(self.own)].into_iter().find(grows),
                false if self.replaces_bad_requests(runner, point, metric) => None,
                false if self.uncovers_backlog(runner, point, metric) => None,
                false => increases(&before, &after).then_some(after.len()),
            };
            reasons.extend(worse.map(|n| Reason::IncreasesHarm(shift(name, metric, &before[..n], &after[..n]))));
        }
        let paired = runner.samples[0].len().min(runner.samples[point].len());
        let [before, after] = [0, point].map(|point| runner.assess(point, paired));
        let is_new = |own: &&Condition| {
            let is_alike = |known: &Condition| known.is_like(own) || known.harm.is_some() && own.harm.is_some();
            !failed_conditions(&before).any(is_alike)
        };
        reasons
            .extend(failed_conditions(&after).filter(is_new).map(|own| Reason::BreaksCondition(own.message.clone())));
        reasons
    }

    /// Whether a rise in `metric` only means that an existing fallback catches more failures, which is an improvement.
    ///
    /// This requires that `metric` counts degraded responses, and that the baseline already serves some. The candidate
    /// `point` must also remove at least as many failed or slow requests as it adds degraded responses.
    fn replaces_bad_requests(&self, runner: &Runner<'_>, point: usize, metric: usize) -> bool {
        let increase = |harm: Harm| {
            let (before, after) = runner.paired(point, self.metric_of(harm));
            mean(&after) - mean(&before)
        };
        metric == self.metric_of(Harm::DegradedResponses)
            && self.present.contains(&Harm::DegradedResponses)
            && increase(Harm::DegradedResponses) <= -increase(Harm::Requests)
    }

    /// Whether a rise in the backlog `metric` under the candidate `point` only reveals a backlog that the baseline
    /// already had.
    ///
    /// A backlog incident is detected relative to the queue's normal delay, and constant redeliveries raise that delay.
    /// The baseline can therefore have more unprocessed messages than the candidate without having a backlog incident.
    fn uncovers_backlog(&self, runner: &Runner<'_>, point: usize, metric: usize) -> bool {
        let levels = || runner.configs.plan.metrics.iter().enumerate().filter(|(_, level)| is_unprocessed(level));
        let increase = |(index, _): (usize, &Metric)| {
            let (before, after) = runner.paired(point, index);
            mean(&after) - mean(&before)
        };
        let growth = |subject: &str| levels().filter(|(_, level)| level.subject == subject).map(increase).sum::<f64>();
        metric == self.metric_of(Harm::Backlog)
            && self.present.contains(&Harm::Redelivery)
            && !self.present.contains(&Harm::Backlog)
            && levels().all(|(_, level)| growth(&level.subject) <= 0.0)
    }

    /// Returns the result of each check for the candidate `point`. The built-in check of consistency guarantees is
    /// listed only if the baseline or the candidate fails it.
    pub(super) fn check_results(&self, runner: &Runner<'_>, point: usize) -> Vec<CheckResult> {
        let (implicit, explicit) = self.checks.split_last().expect("there is an implicit check");
        let is_violated = [0, point].iter().any(|point| runner.mean(*point, implicit.metric) > 0.0);
        let assessment = runner.assess(point, usize::MAX);
        let result = |rule: &CheckRule| {
            let metric = &runner.configs.plan.metrics[rule.metric];
            let values = runner.values(point, rule.metric);
            let found = rule.result(&assessment).map(|own| &own.check);
            let value = found.and_then(|check| check.value).filter(|value| value.is_finite());
            CheckResult {
                name: metric.label(),
                demand: rule.demand.clone(),
                is_slo: rule.is_slo,
                unit: metric.unit.clone(),
                value: value.or(Some(mean(&values))).filter(|value| !value.is_nan()),
                verdict: found.map_or(Verdict::Pass, |check| check.verdict),
                reason: found.map(|check| check.reason.clone()).unwrap_or_default(),
                met_in: values.iter().filter(|value| !value.is_nan() && rule.shortfall(**value) == 0.0).count() as u32,
            }
        };
        explicit.iter().chain(is_violated.then_some(implicit)).map(result).collect()
    }
}

fn failed_conditions(assessment: &Assessment) -> impl Iterator<Item = &Condition> {
    assessment.conditions().iter().filter(|condition| condition.verdict == Verdict::Fail)
}

/// Whether `metric` measures a component's unprocessed messages or records: those that are waiting, buffered or
/// unacknowledged, or the consumer lag.
fn is_unprocessed(metric: &Metric) -> bool {
    metric.kind == "component"
        && metric.unit != "requests"
        && matches!(metric.name.as_str(), "waiting" | "unacknowledged" | "buffered" | "lag")
}

/// Whether a quantity that should be low is higher in `after` than in the paired replications `before`.
///
/// A large increase counts, including any from zero. A smaller one must be significant.
pub(super) fn increases(before: &[f64], after: &[f64]) -> bool {
    let paired = Paired::new(before, after);
    paired.is_large_rise(Margin::ADVISE) || paired.rises(Margin::ADVISE)
}
