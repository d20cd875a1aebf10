//! A sweep that runs in memory.

use std::fmt;
use std::sync::atomic::AtomicBool;

use gameday_studies::driver::Driver;
use gameday_studies::study::{Finished, Replications, Request, Share, Work, analyse};
use scripting::Failure;
use sim_core::study::StudyResults;

use super::{Error, Scenario};

/// Runs a scenario with every combination of some values, on identical traffic, as `gameday sweep` does.
#[derive(Clone, Debug)]
#[must_use]
pub struct Sweep {
    request: Request,
    /// The varied parameters, in the syntax of `--param`.
    parameters: Vec<String>,
}

impl Sweep {
    pub(super) fn new(scenario: &Scenario) -> Sweep {
        let mut request = Request::of_scenario(&scenario.path);
        request.set.clone_from(&scenario.overrides);
        Sweep { request, parameters: Vec::new() }
    }

    /// Gives the setting at `path` each of these values in turn.
    pub fn vary<T: fmt::Display>(mut self, path: &str, values: impl IntoIterator<Item = T>) -> Sweep {
        let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
        self.parameters.push(format!("{path}={}", values.join(",")));
        self
    }

    /// Adds a metric to the results. If none is added, the results have the headline metrics.
    pub fn metric(mut self, name: &str) -> Sweep {
        self.request.metrics.push(name.to_owned());
        self
    }

    /// Sets the number of replications of each combination.
    pub fn replications(mut self, count: u32) -> Sweep {
        self.request.replications = Replications::Constant(count);
        self
    }

    /// Simulates all combinations, on rayon's current threads. It writes no files.
    ///
    /// The results have a point for each combination, with an estimate of each metric in the order in which they were
    /// added.
    ///
    /// # Errors
    ///
    /// If a value or the name of a metric is invalid, or a script fails.
    pub fn run(mut self) -> Result<StudyResults, Error> {
        self.parameters.iter().try_for_each(|parameter| self.request.vary(parameter))?;
        let stop = &AtomicBool::new(false);
        Failure::catch(|| {
            let study = self.request.study(stop)?.expect("the stop flag is never set");
            let work = Work { plan: &study.plan, driver: Driver::new(&(), &(), stop), share: Share::ALL };
            match work.run_on(&study.configurations) {
                Ok(Finished::Whole(samples)) => Ok(analyse(&study.plan, &samples)),
                _ => unreachable!("a sweep without a stop request or a store always completes"),
            }
        })?
    }
}
