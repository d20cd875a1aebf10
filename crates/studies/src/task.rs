//! Scores a fix for a built-in outage. On each of three seeds, the fix must reach a target percentage of good requests
//! without exceeding a replica budget.
//!
//! The seeds are fixed, so a verdict is reproducible and cannot rest on a lucky seed. Three seeds are not a statistical
//! test; `gameday compare` reports confidence intervals.

use std::path::Path;

use gameday_loader::schema::{Scenario, Service, Task};
use gameday_loader::text::{Code, Diagnostic, Diagnostics, Source};
use gameday_loader::{Loaded, outages};
use serde::Serialize;
use sim_core::condition::Condition;
use sim_core::metric;
use sim_core::results::{Results, Verdict};

/// The random seeds with which a proposed fix for an outage exercise is simulated and scored.
pub const SEEDS: [u64; 3] = [1, 2, 3];

/// A user's attempt at an outage exercise: the modified scenario, checked to contain only changes that the exercise
/// allows.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The targets to meet.
    pub task: Task,
    changed: Loaded,
}

/// The result of an attempt on one seed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Score {
    /// The seed.
    pub seed: u64,
    /// The fraction of good requests, from 0 to 1.
    pub good_share: f64,
    /// The mean total replica count of all services.
    pub servers: f64,
    /// Whether the target for good requests was met, without a failed condition such as lost data.
    pub served: bool,
    /// Whether the replica count was within the budget.
    pub within_budget: bool,
}

impl Score {
    /// Whether the fix met the target for good requests and stayed within the replica budget.
    pub fn is_fixed(&self) -> bool {
        self.served && self.within_budget
    }
}

impl Attempt {
    /// Validates a modified scenario against the outage that its task names. `file` is its name in diagnostics.
    ///
    /// # Errors
    ///
    /// If the scenario has no task, or changes something that the task does not allow.
    pub fn new(mut changed: Loaded, file: &str) -> Result<Attempt, Diagnostics> {
        let Some(task) = changed.scenario.task.clone() else {
            let help = "start from a built-in outage (see `gameday list`): gameday new slack-2021 --out mine.ron";
            return Err(Diagnostic::new(Code::MissingField, file, "this scenario has no task").help(help).into());
        };
        let text = outages::text(&task.of).expect("the name has been checked");
        let outage = gameday_loader::parse(&Source::new(&task.of, text), Path::new(""))?.scenario;
        if let Some(change) = changed.scenario.unfair_change(&outage) {
            let message = format!("{change} does not count as a fix for {}", task.of);
            let help = "keep the incident; change policies, queues, balancers, limits, scaling, rollouts or components";
            return Err(Diagnostic::new(Code::InvalidValue, file, message).help(help).into());
        }
        // Restore the original outage's SLOs, because they define the latency threshold by which the fix is scored.
        changed.scenario.expect = outage.expect;
        changed.scenario.replications = 1;
        Ok(Attempt { task, changed })
    }

    /// The scenario to run for one of [`SEEDS`].
    pub fn on(&self, seed: u64) -> Loaded {
        Loaded { scenario: Scenario { seed, ..self.changed.scenario.clone() }, ..self.changed.clone() }
    }

    /// Scores the results of a complete run on one seed.
    pub fn score(&self, results: &Results) -> Score {
        self.score_with(results, &results.conditions())
    }

    /// Like [`score`](Attempt::score), with the `conditions` of the run's assessment.
    pub fn score_with(&self, results: &Results, conditions: &[Condition]) -> Score {
        let value = |kind, subject: &str, name| results.figure(kind, subject, name).map(|measured| measured.value);
        let servers_of = |(name, service): (&String, &Service)| {
            value("service", name, metric::REPLICAS_MEAN).unwrap_or(f64::from(service.replica_count()))
        };
        let good_share = value("run", "", metric::GOOD_SHARE).unwrap_or(0.0) / 100.0;
        let servers = self.changed.scenario.services.iter().map(servers_of).sum();
        let is_sound = conditions.iter().all(|condition| condition.verdict != Verdict::Fail);
        let served = good_share >= self.task.good.fraction() && is_sound;
        let within_budget = servers <= f64::from(self.task.servers);
        Score { seed: results.seed, good_share, servers, served, within_budget }
    }
}
