//! The types with which a program loads, runs and sweeps a scenario, and adds strategies.
//!
//! This crate is internal to gameday. Programs use it through `gameday`.

pub mod contract;
mod run;
mod strategy_registry;
mod sweep;

use std::fmt;
use std::path::Path;

use gameday_analysis::assessment::Schedule;
use gameday_loader::text::Diagnostics;
use scripting::Failure;

pub use self::run::{Run, needs_estimate};
pub use self::strategy_registry::Registry;
pub use self::sweep::Sweep;

/// A scenario file with overrides.
#[derive(Clone, Debug)]
pub struct Scenario {
    path: String,
    overrides: Vec<String>,
}

impl Scenario {
    /// Opens a scenario file, or the built-in scenario of that name.
    ///
    /// # Errors
    ///
    /// If the scenario cannot be read or is invalid.
    pub fn load(path: impl AsRef<Path>) -> Result<Scenario, Error> {
        let path = path.as_ref().to_string_lossy().into_owned();
        gameday_analysis::load(&path, &[])?;
        Ok(Scenario { path, overrides: Vec::new() })
    }

    /// Overrides a value, as `--set path=value` does. All overrides are checked together when the scenario runs.
    #[must_use]
    pub fn set(mut self, path: &str, value: impl fmt::Display) -> Scenario {
        self.overrides.push(format!("{path}={value}"));
        self
    }

    /// Simulates the replications that the scenario states, on rayon's current threads. It writes no files.
    ///
    /// The verdict rests on those replications only, by default on one. See [`run_sampled`](Scenario::run_sampled).
    ///
    /// # Errors
    ///
    /// If an override is invalid, a script fails, or the run exceeds the size limit of the simulator.
    pub fn run(&self) -> Result<Run, Error> {
        self.run_with(Schedule::EXACT)
    }

    /// Like [`run`](Scenario::run), but the verdict and the checks rest on as many replications as `gameday test`
    /// simulates. The metrics are still those of the stated replications.
    ///
    /// # Errors
    ///
    /// The same as those of [`run`](Scenario::run).
    pub fn run_sampled(&self) -> Result<Run, Error> {
        self.run_with(Schedule::of_test(None))
    }

    fn run_with(&self, schedule: Schedule) -> Result<Run, Error> {
        let loaded = gameday_analysis::load(&self.path, &self.overrides)?;
        Run::simulate(loaded, schedule, &())
    }

    /// Starts to define a sweep of this scenario.
    pub fn sweep(&self) -> Sweep {
        Sweep::new(self)
    }
}

/// An error in loading or running a scenario, or in looking up a name. Its `Debug` output is its message, so that
/// `unwrap` prints something readable.
#[non_exhaustive]
pub enum Error {
    /// A scenario, an override or a parameter is invalid.
    Invalid(Diagnostics),
    /// A script failed during a run.
    Script(Failure),
    /// A run could not be completed.
    Run(String),
    /// A metric name is unknown or ambiguous, or a strategy cannot be registered under the requested name.
    Name(String),
}

impl From<Diagnostics> for Error {
    fn from(diagnostics: Diagnostics) -> Error {
        Error::Invalid(diagnostics)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        Error::Script(failure)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Invalid(diagnostics) => f.write_str(&diagnostics.render(false)),
            Error::Script(failure) => failure.fmt(f),
            Error::Run(message) | Error::Name(message) => f.write_str(message),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
