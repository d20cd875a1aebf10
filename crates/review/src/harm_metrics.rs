//! The metrics of harm that a review measures under each injected fault, and the statistical test for whether a metric
//! differs between two versions.

use gameday_analysis::assessment::{AssessedCheck, CheckId};
use gameday_studies::drills::FAULT;
use gameday_studies::paired::{Margin, Paired};
use gameday_studies::trials::results::{Trial, check_name};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::results::Verdict;

use super::drill::{Drill, Kind};
use super::results::Effect;

const MARGIN: f64 = Margin::REVIEW.relative;
/// The smallest increase in failed or slow requests that counts as a difference. The increase must reach both values of
/// the pair: a number of requests per run, and a fraction of the requests to the targeted service.
const REQUESTS_MIN: (f64, f64) = (0.25, 2e-4);
/// In a zone outage, failed or slow requests count as a difference only if they increase by this fraction of the
/// requests to the targeted service.
///
/// The threshold is higher than for other faults. Until the outage is detected, a least-busy balancer loses some calls
/// to each dead pod, so a version with more replicas would otherwise look worse.
const ZONE_MIN: f64 = 0.03;
/// The smallest increase in the time that requests hang, in seconds, that counts as a difference.
const HANGING_MIN: f64 = 5.0;
const BACKLOG_MIN: f64 = 10.0;
/// The smallest increase per run that counts as a difference between versions, for failed checks and for harm other
/// than a backlog.
const HARM_MIN: f64 = 0.25;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Measure {
    /// Requests that fail, miss their latency threshold, get no response, or that blocked users do not send.
    Requests,
    /// Requests that still wait for a response at the end.
    Hanging,
    Harm(Harm),
    /// Whether the scenario check with this `name` fails. `slo_of` is its workload, if the check is an SLO.
    Check {
        name: String,
        slo_of: Option<String>,
    },
    /// Whether a store violates its consistency guarantees.
    Guarantees,
    /// Whether a condition of this kind fails, as in `gameday run`.
    Condition(ConditionKind),
}

/// The result of comparing one harm metric between two versions on the seeds run so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Judgement {
    Same,
    Differs(Effect),
    /// More seeds are needed. Holds whether the new version's mean is worse by more than the margin.
    Open(bool),
}

impl Measure {
    /// Lists the harm metrics to compare in `drill`. `trial` is a run of the old version in that drill.
    pub(super) fn all(drill: &Drill, trial: &Trial) -> Vec<Measure> {
        let mut all = vec![Measure::Requests];
        all.extend(matches!(drill.kind, Kind::LostDependency(_)).then_some(Measure::Hanging));
        // Ignore blocked rollouts when testing a bad release, because such a release is supposed to stall.
        let counts =
            |harm: &Harm| *harm != Harm::Requests && (*harm != Harm::BlockedRollout || !drill.is_bad_release());
        all.extend(Harm::ALL.iter().copied().filter(counts).map(Measure::Harm));
        all.push(Measure::Guarantees);
        if matches!(drill.kind, Kind::AsWritten | Kind::NoFault) {
            let checks = trial.assessment.checks().iter().filter(|own| !is_violation(own));
            for assessed in checks {
                let slo_of = assessed.check.slo().map(|(workload, _)| workload.to_owned());
                all.push(Measure::Check { name: check_name(assessed), slo_of });
            }
            all.extend(
                ConditionKind::ALL.iter().filter(|kind| !kind.concerns_scenario()).copied().map(Measure::Condition),
            );
        }
        all
    }

    pub(super) fn label(&self) -> String {
        match self {
            Measure::Requests => Harm::Requests.label(),
            Measure::Hanging => "requests that hang".to_owned(),
            Measure::Harm(Harm::Backlog) => "delayed messages".to_owned(),
            Measure::Harm(Harm::BlockedDrain) => "the drain is blocked".to_owned(),
            Measure::Harm(Harm::BlockedRollout) => "the rollout is blocked".to_owned(),
            Measure::Harm(harm) => harm.label(),
            Measure::Check { name, .. } => format!("the check {name} fails"),
            Measure::Guarantees => "a store violates its consistency guarantees".to_owned(),
            Measure::Condition(ConditionKind::SteadyState) => "a steady state is violated".to_owned(),
            Measure::Condition(ConditionKind::Abort) => "the guard aborts the experiment".to_owned(),
            Measure::Condition(ConditionKind::Overload) => "requests or messages pile up".to_owned(),
            Measure::Condition(_) => "the system does not recover".to_owned(),
        }
    }

    /// Whether this metric is 0 or 1 in each run, so that its mean is a fraction of the runs.
    pub(super) fn is_share(&self) -> bool {
        matches!(self, Measure::Check { .. } | Measure::Guarantees | Measure::Condition(_)) || self.is_blockage()
    }

    pub(super) fn is_blockage(&self) -> bool {
        matches!(self, Measure::Harm(Harm::BlockedDrain | Harm::BlockedRollout))
    }

    /// The value of the measure in one run. Only the requests of `workloads` count.
    pub(super) fn value_in(&self, trial: &Trial, workloads: &[String]) -> f64 {
        // A count is absent if it is zero. Without a percentage of good requests, all requests count as bad.
        let of = |name: &str, metric| trial.metric("workload", name, metric).unwrap_or(0.0);
        let bad = |name: &String| (of(name, "requests") + of(name, "unsent")) * (1.0 - of(name, "good_share") / 100.0);
        let mut checks = trial.assessment.checks().iter();
        let value = match self {
            Measure::Requests => workloads.iter().map(bad).sum(),
            Measure::Hanging => workloads.iter().map(|name| of(name, "unfinished")).sum(),
            Measure::Harm(harm) => trial.metric("run", "", harm.metric()).unwrap_or(0.0),
            Measure::Check { name, .. } => {
                f64::from(!checks.any(|own| check_name(own) == *name && own.is_acceptable()))
            }
            Measure::Guarantees => f64::from(checks.any(is_violation)),
            Measure::Condition(kind) => {
                let fails = |own: &Condition| own.kind == *kind && own.verdict == Verdict::Fail;
                f64::from(trial.assessment.conditions().iter().any(fails))
            }
        };
        if self.is_share() { value.min(1.0) } else { value }
    }

    /// The smallest absolute increase in this metric that counts as a difference.
    ///
    /// The arguments are request counts per run of the old version. `reached` counts the requests to the targeted
    /// service, `bad` those that fail or are too slow, and `background` those that do so even without a fault.
    pub(super) fn floor(&self, drill: &Drill, (reached, bad): (f64, f64), background: f64) -> f64 {
        let share = if drill.kind == Kind::Zone { ZONE_MIN } else { REQUESTS_MIN.1 };
        match self {
            Measure::Requests => REQUESTS_MIN.0.max(share * reached) - MARGIN * background.min(bad),
            Measure::Hanging => (bad * HANGING_MIN / FAULT.as_secs_f64()).max(1.0),
            Measure::Harm(Harm::DegradedResponses) => REQUESTS_MIN.0.max(share * reached),
            Measure::Harm(Harm::Backlog | Harm::Redelivery) => BACKLOG_MIN,
            _ => HARM_MIN,
        }
    }

    /// The increase in this metric that is no harm, because `fewer_bad` requests fail or are too slow. A fallback that
    /// answers them is an improvement.
    pub(super) fn excused(&self, fewer_bad: f64) -> f64 {
        if *self == Measure::Harm(Harm::DegradedResponses) { (1.0 + MARGIN) * fewer_bad.max(0.0) } else { 0.0 }
    }
}

fn is_violation(check: &AssessedCheck) -> bool {
    matches!(check.id, CheckId::Guarantees(_))
}

/// Compares a metric's per-seed values in the old and new versions. In the first round (`is_first`), only a large
/// difference is accepted.
pub(super) fn judge(base: &[f64], head: &[f64], floor: f64, is_first: bool) -> Judgement {
    if base == head {
        return Judgement::Same;
    }

    let margin = Margin { absolute: floor, ..Margin::REVIEW };
    let worse = Paired::new(base, head);
    let better = worse.reversed();
    let is_clear = |paired: &Paired| paired.rises(margin) && (!is_first || paired.is_large_rise(margin));

    if is_clear(&worse) {
        Judgement::Differs(Effect::Worse)
    } else if is_clear(&better) {
        Judgement::Differs(Effect::Better)
    } else if may_be_worse(base, head, floor) || is_first && better.seems_to_rise(margin) {
        Judgement::Open(worse.seems_to_rise(margin))
    } else {
        Judgement::Same
    }
}

/// Whether the seeds so far leave it open that `head` is worse than `base`.
pub(super) fn may_be_worse(base: &[f64], head: &[f64], floor: f64) -> bool {
    Paired::new(base, head).may_rise(Margin { absolute: floor, level: Margin::REVIEW_CLEARS, ..Margin::REVIEW })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_differ_only_if_the_change_is_large_and_statistically_significant() {
        let base = [10.0, 12.0, 9.0, 11.0];
        let times = |factor: f64| base.map(|value| value * factor);
        assert_eq!(judge(&base, &times(1.1), 0.25, true), Judgement::Same);
        assert_eq!(judge(&base, &times(2.0), 0.25, true), Judgement::Open(true));
        assert_eq!(judge(&base, &times(2.0), 0.25, false), Judgement::Differs(Effect::Worse));
        assert_eq!(judge(&base, &times(0.1), 0.25, true), Judgement::Differs(Effect::Better));
        assert_eq!(judge(&base, &[0.0, 90.0, 0.0, 0.0], 0.25, false), Judgement::Open(true));
    }
}
