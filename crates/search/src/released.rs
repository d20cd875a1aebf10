//! The released form of the scenario under search, and the functions that take it. Each converts it, and calls its
//! [internal](crate::internal) namesake.

use std::io;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use gameday_algorithms::released::Released;
use language::text::Diagnostics;
use language::{Loaded, released_or_error};
use sim_core::SimDuration;
use sim_core::results::DegradedPeriod;

use crate::internal::{self, SearchedScenario};
use crate::{CounterexampleTrace, Finding, Goal, Limits, Outcome, ScheduledFault, Scope, Strategy};

/// A scenario, its goals, and the faults that may be injected.
#[derive(Clone)]
pub struct Subject {
    /// The file as the user gave it.
    pub given: Loaded,
    /// Whether the file's own faults are injected in every run, because its actions or releases wait for them.
    pub keeps_faults: bool,
    /// The goals that the search tries to violate.
    pub goals: Vec<Goal>,
    /// The duration of each run. It is longer than the scenario's own if that would leave no time to recover after the
    /// faults.
    pub duration: SimDuration,
    /// The internal form, whose copies of the public fields may be out of date.
    rest: SearchedScenario,
}

impl Subject {
    /// Loads the scenario `file` with `overrides` and parses the goals in `asked`. If `asked` is empty, the default
    /// goals apply.
    ///
    /// # Errors
    ///
    /// If the file or a goal is invalid, or no fault can be drawn.
    pub fn read(file: &str, overrides: &[String], asked: &[String]) -> Result<Subject, Diagnostics> {
        let rest = SearchedScenario::read(file, overrides, asked)?;
        let given = released_or_error(&rest.given, file)?;
        Ok(Subject { given, keeps_faults: rest.keeps_faults, goals: rest.goals.clone(), duration: rest.duration, rest })
    }

    fn to_internal(&self) -> SearchedScenario {
        let mut internal = self.rest.clone();
        internal.given = self.given.to_internal();
        internal.keeps_faults = self.keeps_faults;
        internal.goals = self.goals.clone();
        internal.duration = self.duration;
        internal
    }

    /// The services that are single points of failure, because callers have no fallback. For most kinds of fault, the
    /// search avoids taking down all their replicas.
    pub fn single_points(&self) -> &[String] {
        self.rest.single_points()
    }

    /// The brokers, shared caches and shared locks that have no fallback. For most kinds of fault, the search only
    /// slows these components instead of taking them down.
    pub fn essential_components(&self) -> Vec<&String> {
        self.rest.essential_components()
    }

    /// The folder that the scenario's data files are relative to.
    pub fn folder(&self) -> &Path {
        self.rest.folder()
    }

    /// Parses and validates scenario text that was derived from the searched scenario, such as a finding.
    ///
    /// # Errors
    ///
    /// Returns the diagnostics of [`gameday_analysis::parse`] if the text is not a valid scenario.
    pub fn load(&self, text: &str) -> Result<Loaded, Diagnostics> {
        released_or_error(&self.rest.load(text)?, "the scenario")
    }
}

impl Finding {
    /// Returns the index of the incident that violates the goal. `incidents` must come from a run of the reproducing
    /// scenario, [`text`](Self::text).
    pub fn incident(&self, subject: &Subject, incidents: &[DegradedPeriod]) -> Option<usize> {
        self.incident_in(&subject.to_internal(), incidents)
    }
}

/// Searches for a fault schedule that violates a goal. Calls [`explore`] with the default strategy and drops the
/// [`Scope`].
///
/// # Errors
///
/// If the store cannot be written.
pub fn hunt(subject: &mut Subject, known: &[Vec<ScheduledFault>], limits: &Limits<'_>) -> io::Result<Outcome> {
    explore(subject, known, limits, Strategy::default()).map(|(outcome, _)| outcome)
}

/// Searches for a fault schedule that violates a goal, using the current rayon thread pool. The `known` schedules of
/// earlier findings are tried first.
///
/// Goals of `subject` that are violated without faults are relaxed or removed.
///
/// # Errors
///
/// If the store cannot be written.
pub fn explore(
    subject: &mut Subject,
    known: &[Vec<ScheduledFault>],
    limits: &Limits<'_>,
    strategy: Strategy,
) -> io::Result<(Outcome, Scope)> {
    subject.rest = subject.to_internal();
    let found = internal::explore(&mut subject.rest, known, limits, strategy);

    subject.keeps_faults = subject.rest.keeps_faults;
    subject.goals = subject.rest.goals.clone();
    subject.duration = subject.rest.duration;
    found
}

/// Traces the first request that violates the finding's goal only when the finding's faults are injected.
///
/// Returns `None` if no single request does, or if `stop` is set.
pub fn trace_counterexample(subject: &Subject, finding: &Finding, stop: &AtomicBool) -> Option<CounterexampleTrace> {
    internal::trace_counterexample(&subject.to_internal(), finding, stop)
}
