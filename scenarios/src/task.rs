//! Whether an outage has been mended: enough requests served, with few enough servers, on each of three seeds.
//!
//! The seeds are fixed, so that a verdict can be repeated and no lucky one picked. Three are no proof: `compare` has intervals.

use std::path::Path;

use language::schema::{Scenario, Service, Task};
use language::text::{Code, Diagnostic, Diagnostics, Source};
use language::{Loaded, outages};
use serde::Serialize;
use sim_core::metric;
use sim_core::results::Results;

/// The seeds on which a task is judged.
pub const SEEDS: [u64; 3] = [1, 2, 3];

/// Somebody's changes to an outage, all of which count as mending.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// What is asked.
    pub task: Task,
    changed: Loaded,
}

/// How an attempt did on one seed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Score {
    /// Which.
    pub seed: u64,
    /// The share of requests that were answered well and in time, from 0 to 1.
    pub good_share: f64,
    /// The servers of all services, on average over the run.
    pub servers: f64,
    /// Whether as many were served as the task asks.
    pub served: bool,
    /// Whether that took no more servers than it allows.
    pub within_budget: bool,
}

impl Score {
    /// Whether it does all that the task asks.
    pub fn is_mended(&self) -> bool {
        self.served && self.within_budget
    }
}

impl Attempt {
    /// Holds a scenario, for messages called `file`, against the outage that its task names.
    ///
    /// # Errors
    ///
    /// It has no task, or changes what is not there to be changed.
    pub fn new(mut changed: Loaded, file: &str) -> Result<Attempt, Diagnostics> {
        let Some(task) = changed.scenario.task.clone() else {
            let help =
                "the outages of `gameday list` have one, and their copies: gameday new slack-2021 --out mine.ron";
            return Err(Diagnostic::new(Code::MissingField, file, "this scenario has no task").help(help).into());
        };
        let text = outages::text(&task.of).expect("the name has been checked");
        let outage = language::parse(&Source::new(&task.of, text), Path::new(""))?.scenario;
        if let Some(change) = changed.scenario.unfair_change(&outage) {
            let message = format!("{change} does not count as mending {}", task.of);
            let help =
                "the day stays as it was; change policies, queues, balancers, limits, scaling, rollouts or components";
            return Err(Diagnostic::new(Code::InvalidValue, file, message).help(help).into());
        }
        // Objectives say what is in time.
        changed.scenario.expect = outage.expect;
        changed.scenario.replications = 1;
        Ok(Attempt { task, changed })
    }

    /// What to run for one of [`SEEDS`].
    pub fn on(&self, seed: u64) -> Loaded {
        Loaded { scenario: Scenario { seed, ..self.changed.scenario.clone() }, ..self.changed.clone() }
    }

    /// Judges the whole of such a run.
    pub fn score(&self, results: &Results) -> Score {
        let value = |kind, subject: &str, name| results.figure(kind, subject, name).map(|figure| figure.value);
        let servers_of = |(name, service): (&String, &Service)| {
            value("service", name, metric::REPLICAS_MEAN).unwrap_or(f64::from(service.replica_count()))
        };
        let good_share = value("run", "", metric::GOOD_SHARE).unwrap_or(0.0) / 100.0;
        let servers = self.changed.scenario.services.iter().map(servers_of).sum();
        let (served, within_budget) =
            (good_share >= self.task.good.fraction(), servers <= f64::from(self.task.servers));
        Score { seed: results.seed, good_share, servers, served, within_budget }
    }
}
