//! Decides how many replications `test` and `--reps auto` run.

use sim_core::condition::ConditionKind;
use sim_core::results::Verdict;

use super::conditions::AssessedCondition;
use super::random_faults::Coverage;
use super::{AssessedCheck, Assessment};

/// The default limit on the replications.
const CAP: u32 = 200;
/// The same if a few replications can have most of the harm.
const CAP_WITH_RARE_HARM: u32 = 1_000;
/// The factor by which the replications grow. Few looks at the data keep a lucky streak from ending the test.
const GROWTH: u32 = 4;

/// How far a verdict can be due to luck.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Luck {
    has_uneven_faults: bool,
    lacks_draws: bool,
    /// Whether more replications can overturn every check and condition that fails.
    explains_failures: bool,
}

impl Luck {
    pub(super) fn new(faults: &Coverage<'_>, checks: &[AssessedCheck], conditions: &[AssessedCondition]) -> Luck {
        let of_checks = checks.iter().map(|assessed| (assessed.check.verdict, assessed.may_be_unlucky));
        let of_conditions = conditions.iter().map(|assessed| (assessed.condition.verdict, assessed.may_be_unlucky));
        let mut failures = of_checks.chain(of_conditions).filter(|(verdict, _)| *verdict == Verdict::Fail);
        let is_complete = conditions.iter().all(|assessed| assessed.condition.kind != ConditionKind::Incomplete);

        Luck {
            has_uneven_faults: faults.is_uneven(),
            lacks_draws: is_complete && !faults.is_complete(),
            explains_failures: failures.all(|(_, may_be_unlucky)| may_be_unlucky),
        }
    }
}

impl Assessment {
    /// Whether the verdict is inconclusive, and more replications could decide it.
    pub fn needs_replications(&self) -> bool {
        let is_open = self.luck.lacks_draws || self.open_checks().next().is_some() || self.has_open_condition();
        self.verdict == Verdict::Inconclusive && self.has_criteria() && is_open
    }

    /// Whether the verdict is a pass or a failure that may be luck.
    pub fn needs_confirmation(&self) -> bool {
        match self.verdict {
            Verdict::Pass => self.luck.lacks_draws || self.has_single_value(),
            Verdict::Fail => self.luck.explains_failures,
            Verdict::Inconclusive => false,
        }
    }

    /// The number of replications to assess next. `None` if the verdict stands, or if `cap` or its default is too low.
    pub fn next_replications(&self, cap: Option<u32>) -> Option<u32> {
        let cap = cap.unwrap_or(if self.luck.has_uneven_faults { CAP_WITH_RARE_HARM } else { CAP });
        if self.replications >= cap || !(self.needs_replications() || self.needs_confirmation()) {
            return None;
        }

        let mut next = cap.min(self.replications.saturating_mul(GROWTH));
        let only_lacks_requests = self.verdict == Verdict::Inconclusive
            && !(self.luck.lacks_draws || self.has_single_value() || self.has_open_condition());
        let growth = self.open_checks().try_fold(1.0, |most: f64, check| Some(most.max(check.growth?)));
        if let Some(growth) = growth.filter(|_| only_lacks_requests) {
            let needed = (growth * f64::from(self.replications)).ceil() as u32;
            if needed > cap {
                return None;
            }
            next = needed.clamp(self.replications + 1, next);
        }
        Some(next)
    }

    /// Whether other draws of the faults could still turn the result around.
    pub fn rests_on_few_draws(&self) -> bool {
        let is_open = if self.verdict == Verdict::Fail { self.luck.explains_failures } else { self.luck.lacks_draws };
        self.luck.has_uneven_faults && is_open
    }

    /// Whether the replications may all have missed a rare event, such as a hit on the victim that matters.
    pub fn may_miss_harm(&self) -> bool {
        self.luck.has_uneven_faults && self.luck.lacks_draws
    }

    fn open_checks(&self) -> impl Iterator<Item = &AssessedCheck> {
        self.checks.iter().filter(|assessed| assessed.check.verdict == Verdict::Inconclusive && !assessed.is_certain)
    }

    fn has_open_condition(&self) -> bool {
        self.objections().any(|(_, _, is_certain)| !is_certain)
    }

    fn has_single_value(&self) -> bool {
        self.checks.iter().any(|check| check.is_single_value)
    }
}
