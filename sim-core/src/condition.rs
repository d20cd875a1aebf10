//! The conditions that a run must meet besides its checks, and the rule that combines both into a verdict.
//!
//! For example, a run whose checks pass still fails if an incident is unrecovered at its end, and is inconclusive if
//! its fault hit nothing. docs/reference/verdict-rules.md lists the conditions.

use serde::{Deserialize, Serialize};

use crate::harm::Harm;
use crate::results::{Check, Results, Verdict};

/// The end of the message of a condition that the scenario allows.
const ALLOWED: &str = " (allowed)";

/// What a [`Condition`] is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConditionKind {
    /// An incident has not ended, its harm cannot be undone, or pods keep restarting.
    Unrecovered,
    /// Requests or messages arrive faster than they complete.
    Overload,
    /// A steady-state hypothesis held, or was violated.
    SteadyState,
    /// The guard stopped the faults.
    Abort,
    /// A fault or an operator action did not act as the scenario describes.
    NoEffect,
    /// The run depends on something that is not modelled.
    Gap,
    /// The scenario does not match the telemetry that it was calibrated with.
    Calibration,
    /// The run did not reach its end.
    Incomplete,
    /// The verdict changes within the range of an unknown.
    Unknown,
    /// A random fault has never hit some kind of victim.
    Chance,
}

impl ConditionKind {
    /// Every kind of condition.
    pub const ALL: &[ConditionKind] = &[
        ConditionKind::Unrecovered,
        ConditionKind::Overload,
        ConditionKind::SteadyState,
        ConditionKind::Abort,
        ConditionKind::NoEffect,
        ConditionKind::Gap,
        ConditionKind::Calibration,
        ConditionKind::Incomplete,
        ConditionKind::Unknown,
        ConditionKind::Chance,
    ];

    /// The identifier in machine-readable output, such as "no_effect".
    pub const fn id(self) -> &'static str {
        match self {
            ConditionKind::Unrecovered => "unrecovered",
            ConditionKind::Overload => "overload",
            ConditionKind::SteadyState => "steady_state",
            ConditionKind::Abort => "abort",
            ConditionKind::NoEffect => "no_effect",
            ConditionKind::Gap => "gap",
            ConditionKind::Calibration => "calibration",
            ConditionKind::Incomplete => "incomplete",
            ConditionKind::Unknown => "unknown",
            ConditionKind::Chance => "chance",
        }
    }

    /// Whether the condition says that the scenario does not test what it should. The other kinds say how the simulated
    /// system behaved.
    pub const fn concerns_scenario(self) -> bool {
        matches!(
            self,
            ConditionKind::NoEffect
                | ConditionKind::Gap
                | ConditionKind::Calibration
                | ConditionKind::Unknown
                | ConditionKind::Chance
        )
    }
}

/// A result that counts towards the verdict of a run, although the scenario has no `expect` entry for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// What the condition is about.
    pub kind: ConditionKind,
    /// The kind of harm, for an incident or an overload.
    pub harm: Option<Harm>,
    /// The workload, component, steady state, fault or setting concerned. Empty for the whole run.
    pub subject: String,
    /// The service that a gap belongs to, if it is known.
    pub service: Option<String>,
    /// `Pass` if the condition held, or if the scenario allows what happened.
    pub verdict: Verdict,
    /// What happened, as a clause.
    pub message: String,
    /// What would decide or accept the condition, as a clause. Empty if it passed.
    pub help: String,
}

impl Condition {
    /// Creates a condition without a kind of harm.
    pub fn new(kind: ConditionKind, subject: &str, verdict: Verdict, message: String, help: String) -> Condition {
        let help = if verdict == Verdict::Pass { String::new() } else { help };
        Condition { kind, harm: None, subject: subject.to_owned(), service: None, verdict, message, help }
    }

    /// The condition as a pass, because the scenario allows what happened.
    #[must_use]
    pub fn allowed(self) -> Condition {
        Condition { verdict: Verdict::Pass, message: self.message + ALLOWED, help: String::new(), ..self }
    }

    /// Whether the condition was created with `message`, whether or not it was then [allowed](Condition::allowed).
    pub fn has_message(&self, message: &str) -> bool {
        self.message == message || self.message == format!("{message}{ALLOWED}")
    }

    /// Whether the condition is about the same thing as `other`, which may be from another variant of the scenario.
    pub fn is_like(&self, other: &Condition) -> bool {
        (self.kind, self.harm, &self.subject) == (other.kind, other.harm, &other.subject)
    }

    /// The message, followed by the help if there is any.
    pub fn describe(&self) -> String {
        if self.help.is_empty() { self.message.clone() } else { format!("{}; {}", self.message, self.help) }
    }
}

impl Verdict {
    /// The worse of two verdicts. A failure is worse than an inconclusive result.
    #[must_use]
    pub fn worse(self, other: Verdict) -> Verdict {
        match (self, other) {
            (Verdict::Fail, _) | (_, Verdict::Fail) => Verdict::Fail,
            (Verdict::Inconclusive, _) | (_, Verdict::Inconclusive) => Verdict::Inconclusive,
            (Verdict::Pass, Verdict::Pass) => Verdict::Pass,
        }
    }
}

/// Whether the scenario states anything that must hold: a check or a steady state.
pub fn has_criteria(checks: &[Check], conditions: &[Condition]) -> bool {
    !checks.is_empty() || conditions.iter().any(|condition| condition.kind == ConditionKind::SteadyState)
}

/// Whether anything was found for or against the system: it has [criteria](has_criteria), or a condition does not pass.
pub fn is_judged(checks: &[Check], conditions: &[Condition]) -> bool {
    has_criteria(checks, conditions) || conditions.iter().any(|condition| condition.verdict != Verdict::Pass)
}

/// The verdict of a run: the worst of its checks and conditions. Without [criteria](has_criteria), a run can fail but
/// cannot pass.
pub fn verdict(checks: &[Check], conditions: &[Condition]) -> Verdict {
    let best = if has_criteria(checks, conditions) { Verdict::Pass } else { Verdict::Inconclusive };
    let checks = checks.iter().map(|check| check.verdict);
    checks.chain(conditions.iter().map(|condition| condition.verdict)).fold(best, Verdict::worse)
}

impl Results {
    /// The verdict of the run, from its checks and its [conditions](Results::conditions).
    pub fn verdict(&self) -> Verdict {
        verdict(&self.checks, &self.conditions)
    }

    /// The conditions that count towards the verdict besides the checks, worst first.
    pub fn conditions(&self) -> Vec<Condition> {
        self.conditions.clone()
    }
}
