//! The results of a search.

use std::collections::BTreeMap;

use sim_core::results::{DegradedPeriod, Verdict};

use crate::fault::ScheduledFault;
use crate::goal::{Goal, Measured};
use crate::searched_scenario::{Case, SearchedScenario};
use crate::tested_scope::Scope;

/// A goal that is violated without any fault.
#[derive(Clone, Debug)]
pub struct Missed {
    /// The goal.
    pub goal: Goal,
    /// The goal's result in a run without faults.
    pub calm: Measured,
    /// The relaxed goal that the search used instead, which allows a result twice as bad. `None` if no such limit is
    /// possible.
    pub eased: Option<Goal>,
}

/// A fault schedule that violates a goal.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The violated goal.
    pub goal: Goal,
    /// The faults after shrinking.
    pub schedule: Vec<ScheduledFault>,
    /// The fault schedule as the search first found it, before shrinking.
    pub unshrunk: Vec<ScheduledFault>,
    /// Whether the schedule came from an earlier search.
    pub is_known: bool,
    /// The goal's result with the faults injected, on each of two seeds, before shrinking reduced the system's size.
    pub with: [Measured; 2],
    /// The goal's result without the faults, on the same two seeds as `with`.
    pub without: [Measured; 2],
    /// Whether shrinking finished.
    pub is_minimal: bool,
    /// The settings that shrinking reduced, as "path=value".
    pub reduced: Vec<String>,
    /// The text of a scenario that reproduces the violation as a failed check.
    pub text: String,
    pub(crate) case: Case,
}

impl Finding {
    /// Returns the index of the incident that violates the goal. `incidents` must come from a run of the reproducing
    /// scenario, [`text`](Self::text).
    pub fn incident_in(&self, subject: &SearchedScenario, incidents: &[DegradedPeriod]) -> Option<usize> {
        let check = subject.check(&self.goal, &self.case)?;
        let (from, until) = subject.window(&self.case, check.during);
        let named = check.slo.or(check.metric).unwrap_or_default();
        let harm = self.goal.harm();
        let rank = |incident: &DegradedPeriod| {
            let is_named = named.split('.').any(|part| part == incident.subject);
            let overlaps = incident.from_s.is_none_or(|start| start < until.as_secs_f64())
                && incident.to_s.is_none_or(|end| end > from.as_secs_f64());
            let is_relevant = overlaps && harm.is_none_or(|harm| harm == incident.harm());
            is_relevant.then_some((!is_named, incident.to_s.is_some()))
        };
        let ranked = incidents.iter().enumerate().filter_map(|(index, incident)| Some((rank(incident)?, index)));
        ranked.min().map(|(_, index)| index)
    }
}

/// The result of a search.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The goals that are violated without faults.
    pub missed: Vec<Missed>,
    /// Maps each schedule length, in faults, to the number of schedules of that length that were tried.
    pub tried: BTreeMap<usize, u64>,
    /// The number of tried schedules that came from earlier searches.
    pub known: u64,
    /// The number of schedules that violated a goal, whether or not the violation was confirmed.
    pub doubtful: u64,
    /// The number of violations that remain undecided: the run budget ran out before they were confirmed, or lasting
    /// harm occurred on only one seed.
    pub open: u64,
    /// The number of schedules that could not be evaluated: the run exceeded the size limit, or a goal's metric had no
    /// data.
    pub unjudged: u64,
    /// The schedule that came closest to violating a goal, with that goal and its result. Closeness is the fraction of
    /// the goal's error budget that was used.
    pub closest: Option<(Vec<ScheduledFault>, Goal, Measured)>,
    /// The search's coverage: the number of distinct abstract system states that its runs reached.
    pub states: usize,
    /// The number of runs, including baselines, confirmation and shrinking.
    pub runs: u64,
    /// The confirmed violation, if there is one.
    pub finding: Option<Finding>,
}

impl Outcome {
    /// The verdict of a search that covered `scope`. It passes only if faults acted, and every run met the goals
    /// without other lasting harm and without exposing a gap.
    pub fn verdict(&self, scope: &Scope) -> Verdict {
        let has_tested_faults = self.tried.values().sum::<u64>() > scope.without_effect;
        let is_clean = self.doubtful + self.open + self.unjudged == 0 && scope.other_harm.is_empty();
        if self.finding.is_some() || !self.missed.is_empty() || scope.has_lost_data() {
            Verdict::Fail
        } else if has_tested_faults && is_clean && scope.gaps.is_empty() {
            Verdict::Pass
        } else {
            Verdict::Inconclusive
        }
    }
}
