//! The results of `gameday advise`, as plain data.

use sim_core::SimDuration;
use sim_core::condition::Condition;
use sim_core::harm::Harm;
use sim_core::miss::Missed;
use sim_core::results::{DegradedPeriod, Results, Verdict};
use sim_core::study::{Comparison, StudyResults};

use crate::study::Plan;

/// The ranking of the candidate changes, with the evidence that they are safe.
#[derive(Clone, Debug, PartialEq)]
pub struct Recommendation {
    /// The ranking.
    pub advice: Advice,
    /// The run without a change, with its incidents, root causes and confirmed triggers.
    pub baseline: Results,
    /// The faults and operator actions that had no effect in any replication of the baseline. The list is empty if
    /// `advise` diagnosed only some of the replications, because a fault could still have an effect in one of the
    /// others.
    pub missed: Vec<Missed>,
    /// The error message if the baseline exceeded the simulator's size limit, in which case no candidate is tested.
    pub overload: Option<String>,
    /// The check results and the harm (such as failed requests or lost writes) of the unchanged scenario.
    pub without_change: Outcome,
    /// The check results and the harm after applying each change in [`Advice::cures`], in the same order.
    pub outcomes: Vec<Outcome>,
    /// The candidates that are unsafe or could not be evaluated. Those that improve the goal most come first.
    pub rejected: Vec<Rejection>,
    /// The plan of the configurations in [`Advice::results`].
    pub plan: Plan,
    /// Whether the work was stopped before it was complete. A change that helps may then be missing from the ranking.
    pub was_stopped: bool,
}

impl Recommendation {
    /// The outcome with the top change or, if no change helps, without any.
    pub fn outcome(&self) -> &Outcome {
        self.outcomes.first().unwrap_or(&self.without_change)
    }
}

/// The ranking of the candidate changes.
#[derive(Clone, Debug, PartialEq)]
pub struct Advice {
    /// The metrics of every candidate that was loaded. The first point is the baseline.
    pub results: StudyResults,
    /// The index of the goal's metric in `results`.
    pub metric: usize,
    /// Up to five changes that are safe and help, best first.
    pub cures: Vec<Mitigation>,
    /// The worst incident of the baseline.
    pub trouble: Option<DegradedPeriod>,
    /// The health of the baseline.
    pub standing: Standing,
    /// The latency threshold of a good request, if it is the same for all workloads.
    pub within: Option<SimDuration>,
    /// A pair: (candidates tested, all candidates). In a large scenario, the second number includes untested candidates
    /// that would turn out to be invalid or duplicates.
    pub tried: (usize, usize),
    /// The number of follow-up candidates tested, each of which combines the best changes or makes one of them larger.
    pub pairs: usize,
    /// The total number of runs, excluding the diagnosis of the baseline.
    pub runs: u64,
    /// The statistical confidence that the top-ranked change is the best of the finalists, or `None` if there were too
    /// few runs to establish it.
    pub probability: Option<f64>,
}

/// The health of the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// There is no incident, failed check or bad request.
    Well,
    /// There is no incident or failed check, and almost no bad request, so changes are ranked by latency.
    NearlyWell,
    /// There is something to fix, or the user set a goal.
    Curable,
}

/// A change that helps, or a combination of changes.
#[derive(Clone, Debug, PartialEq)]
pub struct Mitigation {
    /// The index of this change's configuration among the points of the results.
    pub point: usize,
    /// The overrides that apply this change.
    pub set: Vec<String>,
    /// The paired comparison of this change with the baseline, on the goal's metric.
    pub effect: Comparison,
    /// The replica-hours that this change adds to the baseline.
    pub server_hours: f64,
}

/// The checks and the harm of one configuration, over all its replications.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The verdict of `gameday run` with [`run_replications`](Outcome::run_replications).
    pub verdict: Verdict,
    /// The number of replications that give this verdict, unless the scenario's own number does.
    pub run_replications: Option<u32>,
    /// The conditions that count towards the verdict besides the checks.
    pub conditions: Vec<Condition>,
    /// Whether no check or condition speaks against the configuration, even if its verdict is inconclusive.
    pub is_acceptable: bool,
    /// What the configuration gives up compared with the baseline, such as redundancy, as clauses.
    pub gives_up: Vec<String>,
    /// Whether the configuration adds a retry or a hedge, so that some call must be safe to repeat.
    pub repeats_calls: bool,
    /// The scenario's checks.
    pub checks: Vec<CheckResult>,
    /// Each kind of harm that occurs, with its mean size per replication.
    pub harm: Vec<(Harm, f64)>,
    /// The costs that replica-hours do not include.
    pub extra_costs: Vec<ExtraCost>,
    /// The number of replications.
    pub replications: u32,
}

impl Outcome {
    /// Whether every check passes. `None` if the scenario has no checks.
    pub fn meets_checks(&self) -> Option<bool> {
        (!self.checks.is_empty()).then(|| self.checks.iter().all(|check| check.verdict == Verdict::Pass))
    }

    /// Whether every SLO check passes. `None` if the scenario has no SLO.
    pub fn meets_slo(&self) -> Option<bool> {
        let objectives = self.checks.iter().filter(|check| check.is_slo);
        objectives.map(|check| check.verdict == Verdict::Pass).reduce(|all, passes| all && passes)
    }
}

/// One of the scenario's checks, in one configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckResult {
    /// The name of the check, with its window unless that is the whole run.
    pub name: String,
    /// The required value, such as "below 250ms".
    pub demand: String,
    /// Whether the check is an SLO.
    pub is_slo: bool,
    /// The unit of the value.
    pub unit: String,
    /// The check's value over all replications, or `None` if the metric has no observations.
    pub value: Option<f64>,
    /// The check's verdict.
    pub verdict: Verdict,
    /// Why the check has that verdict, if the value alone does not show it.
    pub reason: String,
    /// The number of replications that meet the limit on their own.
    pub met_in: u32,
}

/// A cost that replica-hours do not include.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraCost {
    /// Each replica may use more CPU.
    Cpu,
    /// Each replica may use more memory.
    Memory,
    /// The cluster has more nodes.
    Nodes,
}

impl ExtraCost {
    /// The identifier in machine-readable output.
    pub const fn id(self) -> &'static str {
        match self {
            ExtraCost::Cpu => "cpu",
            ExtraCost::Memory => "memory",
            ExtraCost::Nodes => "nodes",
        }
    }
}

/// A candidate that is not recommended, whatever its effect on the goal.
#[derive(Clone, Debug, PartialEq)]
pub struct Rejection {
    /// The description of the change.
    pub change: String,
    /// The overrides that apply the rejected change.
    pub set: Vec<String>,
    /// The mean of the goal's metric, if the candidate was simulated.
    pub value: Option<f64>,
    /// Whether the change would count as an improvement if it had not been rejected.
    pub helps: bool,
    /// Why the change was rejected. There is at least one reason.
    pub reasons: Vec<Reason>,
}

/// Why a candidate was rejected.
#[derive(Clone, Debug, PartialEq)]
pub enum Reason {
    /// The changed scenario is invalid. Holds the first error.
    Invalid(String),
    /// The candidate changes the test instead of the system. Holds the changed part of the scenario, such as "faults".
    ChangesTest(&'static str),
    /// The candidate's simulation panicked.
    Panicked,
    /// The candidate's simulation exceeded the size limit.
    TooLarge,
    /// A check has a worse verdict than in the baseline.
    BreaksCheck(Shift),
    /// A condition fails that does not fail in the baseline, such as a steady state. Holds what happened.
    BreaksCondition(String),
    /// A check that already fails misses its limit by more.
    WorsensCheck(Shift),
    /// The candidate introduces or increases a kind of harm.
    IncreasesHarm(Shift),
    /// The candidate avoids dead-lettering only because messages stay unacknowledged until the end of the run. Holds
    /// the change in the number of unacknowledged messages.
    PostponesHarm(Shift),
    /// The candidate raises the memory limit of this leaking service, which only delays the OOM kills.
    PostponesLeak(String),
    /// With the candidate applied, the named release is not promoted even if its version is healthy.
    BlocksHealthyRelease(String),
    /// With the candidate applied, the named release is neither promoted nor rolled back.
    StallsRelease(String),
    /// The rollout strategy promotes this release, although it is harmful.
    PromotesHarmfulRelease(String),
    /// The candidate could not be tested with a defect-free version of the named release, because the run budget was
    /// spent or that run failed.
    UntestedRelease(String),
}

impl Reason {
    /// The identifier in machine-readable output, such as "breaks_check".
    pub const fn id(&self) -> &'static str {
        match self {
            Reason::Invalid(_) => "invalid",
            Reason::ChangesTest(_) => "changes_test",
            Reason::Panicked => "panicked",
            Reason::TooLarge => "too_large",
            Reason::BreaksCheck(_) => "breaks_check",
            Reason::BreaksCondition(_) => "breaks_condition",
            Reason::WorsensCheck(_) => "worsens_check",
            Reason::IncreasesHarm(_) => "increases_harm",
            Reason::PostponesHarm(_) | Reason::PostponesLeak(_) => "postpones_harm",
            Reason::BlocksHealthyRelease(_) => "blocks_healthy_release",
            Reason::StallsRelease(_) => "stalls_release",
            Reason::PromotesHarmfulRelease(_) => "promotes_harmful_release",
            Reason::UntestedRelease(_) => "untested_release",
        }
    }
}

/// The mean of a check or of a kind of harm, without and with a change, on identical traffic.
#[derive(Clone, Debug, PartialEq)]
pub struct Shift {
    /// The name of the check, the harm or the metric.
    pub name: String,
    /// The unit of both values.
    pub unit: String,
    /// The value without the change. NaN if there were no observations.
    pub before: f64,
    /// The value with the change. NaN if there were no observations.
    pub after: f64,
}
