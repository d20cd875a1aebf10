//! The types with which a program loads, runs and sweeps a scenario, and adds strategies.
//!
//! This crate is internal to gameday. Programs use it through `gameday`.

pub mod contract;
mod run;
mod strategy_registry;
pub mod summary;
mod sweep;

use std::fmt;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use gameday_analysis::report::Report;
use gameday_spec::text::Diagnostics;
use scripting::Failure;

pub use self::run::Run;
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

    /// Simulates all replications, on rayon's current threads. It writes no files.
    ///
    /// # Errors
    ///
    /// If an override is invalid, a script fails, or the run exceeds the size limit of the simulator.
    pub fn run(&self) -> Result<Run, Error> {
        let loaded = gameday_analysis::load(&self.path, &self.overrides)?;
        let (run, verdict) = Failure::catch(|| {
            let never = AtomicBool::new(false);
            let Report { mut run, assessment, .. } = gameday_analysis::report::report(&loaded, &(), &never);
            let mut verdict = assessment.verdict();
            if loaded.scenario.has_scorecard() && run.overload.is_none() {
                let scores =
                    gameday_experiments::scorecard::score(&loaded, &run.results, &(), &never).unwrap_or_default();
                verdict = gameday_experiments::scorecard::verdict(&loaded, &assessment, &scores);
                gameday_experiments::scorecard::attach(&loaded, &mut run.results, scores);
            }
            (run, verdict)
        })?;
        run.overload.map_or(Ok(Run::new(loaded, run.results, verdict)), |overload| Err(Error::Run(overload)))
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
