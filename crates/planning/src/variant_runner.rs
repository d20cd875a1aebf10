//! Runs variants of a scenario, caching the results in a study's store so that each is simulated at most once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

use gameday_analysis::{Template, run};
use gameday_experiments::study::{CellName, ClaimResult, Fingerprint, Progress, Store, gather, once};
use language::Loaded;
use language::text::Diagnostics;
use sim_core::rng::{hash_name, mix};

use crate::variant_results::Trial;

/// At most this many variants are loaded at once.
const BATCH_SIZE: usize = 32;

/// The execution context of an analysis: the run store, the progress reporter and the stop flag.
#[derive(Clone, Copy)]
pub struct Runner<'a> {
    store: &'a dyn Store,
    progress: &'a dyn Progress,
    stop: &'a AtomicBool,
}

impl<'a> Runner<'a> {
    /// Creates a runner that uses the current rayon thread pool until `stop` is set. Pass `&()` as `store` to keep no
    /// results, or as `progress` to report none.
    pub fn new(store: &'a dyn Store, progress: &'a dyn Progress, stop: &'a AtomicBool) -> Runner<'a> {
        Runner { store, progress, stop }
    }
}

/// An error that prevents a capacity analysis or a review.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The requested analysis does not apply to the scenario. Holds the reason.
    Unsuitable(String),
    /// The store cannot be written.
    Store(io::Error),
    /// A scenario is invalid.
    Invalid(Diagnostics),
}

impl From<Diagnostics> for Error {
    fn from(errors: Diagnostics) -> Error {
        Error::Invalid(errors)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Unsuitable(reason) => f.write_str(reason),
            Error::Invalid(errors) => f.write_str(&errors.render(false)),
            Error::Store(error) => write!(f, "cannot save a completed run: {error}"),
        }
    }
}

impl std::error::Error for Error {}

/// Why an analysis ended early: it was interrupted, or the results store failed.
pub(crate) enum Halt {
    Stopped,
    Store(io::Error),
}

pub(crate) struct TrialRunner<'a> {
    runner: Runner<'a>,
    known: RefCell<BTreeMap<CellName, Rc<Trial>>>,
    runs: Cell<u64>,
}

impl<'a> TrialRunner<'a> {
    pub(crate) fn new(runner: Runner<'a>) -> TrialRunner<'a> {
        TrialRunner { runner, known: RefCell::default(), runs: Cell::new(0) }
    }

    /// The total number of replications so far over all scenario variants, whether simulated or read from the store.
    pub(crate) fn runs(&self) -> u64 {
        self.runs.get()
    }

    /// Returns `Halt::Stopped` if the stop flag is set.
    pub(crate) fn check_stop(&self) -> Result<(), Halt> {
        if self.runner.stop.load(Ordering::Relaxed) { Err(Halt::Stopped) } else { Ok(()) }
    }

    /// Runs one trial for each list of overrides. An invalid variant gives a failed trial.
    pub(crate) fn run(
        &self,
        template: &Template,
        variants: &[Vec<String>],
        replications: u32,
    ) -> Result<Vec<Rc<Trial>>, Halt> {
        let mut trials = Vec::new();
        for batch in variants.chunks(BATCH_SIZE) {
            let mut names = Vec::new();
            let mut new = BTreeMap::new();
            for overrides in batch {
                self.check_stop()?;
                names.push(template.load(overrides).map(|mut loaded| {
                    let point = Fingerprint(mix(template.fingerprint(&loaded, overrides).0 ^ hash_name("trial")));
                    let name = CellName { point, replication: replications };
                    loaded.scenario.replications = replications;
                    new.extend((!self.known.borrow().contains_key(&name)).then_some((name, loaded)));
                    name
                }));
            }
            self.add(&Vec::from_iter(new))?;
            trials.extend(names.into_iter().map(|name| match name {
                Ok(name) => Rc::clone(&self.known.borrow()[&name]),
                Err(errors) => Rc::new(Trial::failed(errors.0[0].message.clone())),
            }));
        }
        Ok(trials)
    }

    fn add(&self, new: &[(CellName, Loaded)]) -> Result<(), Halt> {
        let Runner { store, progress, stop } = self.runner;
        progress.planned(new.iter().map(|(name, _)| name.replication as usize).sum());
        let get = |(name, loaded): &(CellName, Loaded)| {
            let simulate = || {
                let relay = Relay { progress, reported: Mutex::default() };
                let run = run::run(&loaded.scenario, &loaded.inputs, &relay, stop);
                (!run.interrupted || !stop.load(Ordering::Relaxed)).then(|| Trial::from_run(&loaded.scenario, run))
            };
            once((store, stop), *name, || progress.advanced(name.replication.into(), 0), Some(simulate))
        };
        for (result, (name, _)) in gather(new, get).map_err(Halt::Store)?.into_iter().zip(new) {
            let ClaimResult::Done(trial) = result else { return Err(Halt::Stopped) };
            self.runs.set(self.runs.get() + u64::from(name.replication));
            self.known.borrow_mut().insert(*name, Rc::new(trial));
        }
        Ok(())
    }
}

/// Turns the cumulative progress of each replication into the increments that a study reports.
struct Relay<'a> {
    progress: &'a dyn Progress,
    reported: Mutex<BTreeMap<u32, (f64, u64)>>,
}

impl run::Progress for Relay<'_> {
    fn advanced(&self, replication: u32, share: f64, events: u64) {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let before = reported.insert(replication, (share, events)).unwrap_or_default();
        self.progress.advanced(share - before.0, events.saturating_sub(before.1));
    }
}
