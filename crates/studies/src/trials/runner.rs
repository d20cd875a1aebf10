//! Runs variants of a scenario, caching the results in a study's store so that each is simulated at most once.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};

use gameday_analysis::{Template, record};
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use gameday_loader::unknown_values::assume;
use sim_core::Time;
use sim_core::rng::{hash_name, mix};

use crate::driver::Driver;
use crate::study::{CellName, Fingerprint};
use crate::trials::results::{Replication, Trial};

/// At most this many variants are loaded at once.
const BATCH_SIZE: usize = 32;

/// An error that prevents a capacity analysis or a review.
#[derive(Debug)]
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
pub enum Halt {
    Stopped,
    Store(io::Error),
}

/// A value that several threads change.
#[derive(Default)]
pub struct Shared<T>(Mutex<T>);

impl<T> Shared<T> {
    pub fn new(value: T) -> Shared<T> {
        Shared(Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }
}

impl<T: Clone> Clone for Shared<T> {
    fn clone(&self) -> Shared<T> {
        Shared::new(self.lock().clone())
    }
}

/// Threads can share a runner while they make the same [assumption](TrialRunner::assuming). Otherwise each needs a
/// [fork](TrialRunner::fork).
pub struct TrialRunner<'a> {
    driver: Driver<'a>,
    replications: Shared<BTreeMap<CellName, Arc<Replication>>>,
    /// The trials so far, by variant and number of replications.
    trials: Shared<BTreeMap<(Fingerprint, u32), Arc<Trial>>>,
    assumed: Shared<Assumed>,
    /// The replications that this runner and its forks have used.
    used: Arc<Shared<BTreeSet<CellName>>>,
}

/// What trials assume of the unknowns of their scenario.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assumed {
    /// Nothing, so the assessment covers the ranges.
    #[default]
    Nothing,
    /// The values that are marked as guesses are right. The assessment covers the other ranges.
    Guesses,
    /// The named unknowns have these values, and the others have their estimates.
    Values(BTreeMap<String, String>),
}

impl Assumed {
    pub const ESTIMATES: Assumed = Assumed::Values(BTreeMap::new());

    /// The scenario with the assumed values.
    fn apply(&self, mut loaded: Loaded) -> Result<Loaded, String> {
        let unknowns = loaded.inputs.open_unknowns(&loaded.scenario);
        match self {
            Assumed::Values(values) if !unknowns.is_empty() => {
                let values = unknowns.iter().filter_map(|(name, own)| Some((&own.range, values.get(*name)?.as_str())));
                let (scenario, inputs) = assume(&loaded.scenario, &loaded.inputs, &Vec::from_iter(values))?;
                return Ok(Loaded { scenario, inputs, text: loaded.text, guesses: Vec::new() });
            }
            Assumed::Guesses if !unknowns.is_empty() => loaded.inputs.guessed_unknowns.clear(),
            _ => {}
        }
        Ok(loaded)
    }
}

/// The fingerprints of the variants of one template that have been loaded, by their overrides and assumptions.
#[derive(Default)]
pub struct KnownVariants(Shared<BTreeMap<(Vec<String>, Assumed), Fingerprint>>);

/// A variant of a template, to be run once with each of its seeds.
pub struct SeededVariant {
    pub overrides: Vec<String>,
    pub seeds: Vec<u64>,
    /// The time of the variant's fault, if its runs may end once the system is calm again.
    pub calm_after: Option<Time>,
}

impl SeededVariant {
    /// The name of the run with `seed`, if the scenario has the fingerprint `point`.
    fn run_name(&self, point: Fingerprint, seed: u64) -> Fingerprint {
        let whole = mix(mix(point.0) ^ seed);
        Fingerprint(if self.calm_after.is_some() { mix(whole ^ hash_name("until calm")) } else { whole })
    }
}

/// A variant to simulate.
struct Job {
    loaded: Arc<Loaded>,
    /// The seed that replaces the variant's own.
    seed: Option<u64>,
    calm_after: Option<Time>,
}

impl<'a> TrialRunner<'a> {
    pub fn new(driver: Driver<'a>) -> TrialRunner<'a> {
        TrialRunner {
            driver,
            replications: Shared::default(),
            trials: Shared::default(),
            assumed: Shared::default(),
            used: Arc::default(),
        }
    }

    /// A runner with the same store and the current assumption, whose memory is freed when it is dropped.
    pub fn fork(&self) -> TrialRunner<'a> {
        TrialRunner { assumed: self.assumed.clone(), used: Arc::clone(&self.used), ..TrialRunner::new(self.driver) }
    }

    pub fn takes_shortcuts(&self) -> bool {
        self.driver.takes_shortcuts
    }

    /// Does `work`, whose trials make the given assumption.
    pub fn assuming<T>(&self, assumed: Assumed, work: impl FnOnce() -> T) -> T {
        let before = std::mem::replace(&mut *self.assumed.lock(), assumed);
        let result = work();
        *self.assumed.lock() = before;
        result
    }

    /// The total number of replications so far over all scenario variants, whether simulated or read from the store.
    pub fn runs(&self) -> u64 {
        self.used.lock().len() as u64
    }

    /// Returns `Halt::Stopped` if the stop flag is set.
    pub fn check_stop(&self) -> Result<(), Halt> {
        if self.driver.is_stopped() { Err(Halt::Stopped) } else { Ok(()) }
    }

    /// Runs one trial for each list of overrides. An invalid variant gives a failed trial.
    pub fn run(
        &self,
        template: &Template,
        variants: &[Vec<String>],
        replications: u32,
    ) -> Result<Vec<Arc<Trial>>, Halt> {
        let mut trials = Vec::new();
        for batch in variants.chunks(BATCH_SIZE) {
            let mut points = Vec::new();
            let mut jobs = BTreeMap::new();
            for overrides in batch {
                self.check_stop()?;
                points.push(self.load(template, overrides).map(|(point, loaded)| {
                    jobs.insert(point, Job { loaded, seed: None, calm_after: None });
                    point
                }));
            }
            self.simulate(&jobs, replications)?;
            trials.extend(points.into_iter().map(|point| self.trial(point, replications)));
        }
        Ok(trials)
    }

    /// Runs each variant with each of its seeds, and returns the trials by variant and then by seed.
    ///
    /// Loading a small variant takes as long as simulating it. It is therefore loaded once for all its seeds, and not at
    /// all if it is `known` and they have been run.
    pub fn run_seeds(
        &self,
        (template, known): (&Template, &KnownVariants),
        variants: &[SeededVariant],
    ) -> Result<Vec<Vec<Arc<Trial>>>, Halt> {
        let mut trials = Vec::new();
        for batch in variants.chunks(BATCH_SIZE) {
            let mut points = Vec::new();
            let mut jobs = BTreeMap::new();
            for variant @ SeededVariant { overrides, seeds, calm_after } in batch {
                self.check_stop()?;
                let key = (overrides.clone(), self.assumed.lock().clone());
                let has_run = |point: &Fingerprint| {
                    seeds.iter().all(|seed| self.trials.lock().contains_key(&(variant.run_name(*point, *seed), 1)))
                };
                let point = known.0.lock().get(&key).copied();
                let finished = point.filter(has_run);
                let load = || {
                    let (point, loaded) = self.load(template, overrides)?;
                    known.0.lock().insert(key, point);
                    for &seed in seeds {
                        let job = Job { loaded: Arc::clone(&loaded), seed: Some(seed), calm_after: *calm_after };
                        jobs.insert(variant.run_name(point, seed), job);
                    }
                    Ok(point)
                };
                points.push(finished.map_or_else(load, Ok));
            }
            self.simulate(&jobs, 1)?;
            for (point, variant) in points.into_iter().zip(batch) {
                let trial = |seed: &u64| self.trial(point.clone().map(|point| variant.run_name(point, *seed)), 1);
                trials.push(variant.seeds.iter().map(trial).collect());
            }
        }
        Ok(trials)
    }

    /// A variant under the current assumption, or why it is invalid.
    fn load(&self, template: &Template, overrides: &[String]) -> Result<(Fingerprint, Arc<Loaded>), String> {
        let loaded = template.load(overrides).map_err(|errors| errors.0[0].message.clone())?;
        let assumed = self.assumed.lock().clone();
        let loaded = assumed.apply(loaded)?;
        let point = template.fingerprint(&loaded, overrides);
        tracing::trace!(point = format!("{:016x}", point.0), ?overrides, "loaded a variant");
        Ok((point, Arc::new(loaded)))
    }

    /// Loads or simulates the first `replications` of each job, unless they are in memory.
    fn simulate(&self, jobs: &BTreeMap<Fingerprint, Job>, replications: u32) -> Result<(), Halt> {
        let Driver { progress, stop, .. } = self.driver;
        let all = jobs.keys().flat_map(|point| names(*point, replications));
        let new = all.filter(|name| !self.replications.lock().contains_key(name));
        let new = Vec::from_iter(new.map(|name| (name, (name, &jobs[&name.point]))));

        let simulate = |(name, Job { loaded, seed, calm_after }): &(CellName, &Job), replication| {
            let mut loaded = Cow::Borrowed(&**loaded);
            if let Some(seed) = seed {
                loaded.to_mut().scenario.seed = *seed;
            }
            let record = match calm_after {
                Some(fault_at) => record::simulate_until_calm(&loaded, *fault_at, progress, stop)?,
                None => record::simulate(&loaded, replication, None, progress, stop)?,
            };
            tracing::debug!(%name, events = record.cell.events, "simulated a replication");
            Some(record)
        };
        let done = self.driver.run_all(&new, simulate, Replication::new).map_err(Halt::Store)?.ok_or(Halt::Stopped)?;
        for (replication, (name, _)) in done.into_iter().zip(new) {
            self.used.lock().insert(name);
            self.replications.lock().insert(name, Arc::new(replication));
        }
        Ok(())
    }

    fn trial(&self, point: Result<Fingerprint, String>, replications: u32) -> Arc<Trial> {
        let point = match point {
            Ok(point) => point,
            Err(error) => return Arc::new(Trial::failed(error)),
        };
        if let Some(trial) = self.trials.lock().get(&(point, replications)) {
            return Arc::clone(trial);
        }
        let all = Vec::from_iter(names(point, replications).map(|name| Arc::clone(&self.replications.lock()[&name])));
        let trial = Arc::new(Trial::new(&all));
        self.trials.lock().insert((point, replications), Arc::clone(&trial));
        trial
    }
}

fn names(point: Fingerprint, replications: u32) -> impl Iterator<Item = CellName> {
    (0..replications).map(move |replication| CellName { point, replication })
}
