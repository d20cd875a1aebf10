//! Holds the scenario for each point (parameter combination) of a study.
//!
//! A point is a [`Template`] and a list of overrides. The first few stay in memory, and the others are built again
//! when they are needed, so a large study takes little more memory than one of its runs.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use gameday_analysis::Template;
use gameday_analysis::cell::Fingerprint;
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use sim_core::SimDuration;

/// The limit on the total text size of the scenarios that stay in memory, in bytes. A loaded scenario takes about ten
/// times its text size.
const KEPT_BYTES: usize = 2 << 20;
/// Each of a scenario's data files counts as this many bytes towards `KEPT_BYTES`.
const FILE_BYTES: usize = 64 << 10;

/// The valid scenario of each point of a study.
#[derive(Clone, Debug, Default)]
pub struct Configurations {
    points: Vec<Configuration>,
    /// The files that [`add_file`](Self::add_file) has read, keyed by path and by the `common` overrides.
    templates: BTreeMap<(String, Vec<String>), Arc<Template>>,
    /// If set, this warm-up period replaces that of every scenario.
    warm_up: Option<SimDuration>,
}

/// The scenario of one study point, held as a template with overrides, as a loaded scenario, or as both.
#[derive(Clone, Debug)]
struct Configuration {
    origin: Option<(Arc<Template>, Vec<String>)>,
    kept: Option<Box<Loaded>>,
}

impl Configuration {
    /// Records the template and overrides of a study point, and keeps its `loaded` scenario if the memory limit allows.
    fn new(point: usize, template: &Arc<Template>, overrides: Vec<String>, loaded: Loaded) -> Configuration {
        let bytes = loaded.text.len() + FILE_BYTES * loaded.inputs.files.len();
        let kept = (point.saturating_mul(bytes) <= KEPT_BYTES).then(|| Box::new(loaded));
        Configuration { origin: Some((template.clone(), overrides)), kept }
    }
}

impl From<Vec<Loaded>> for Configurations {
    fn from(scenarios: Vec<Loaded>) -> Configurations {
        let mut all = Configurations::default();
        scenarios.into_iter().for_each(|loaded| all.add_loaded(loaded));
        all
    }
}

impl Configurations {
    /// Validates a variant of `template` for each list of `overrides`, in parallel. `None` if it was stopped.
    ///
    /// # Errors
    ///
    /// The index and the errors of the first variant that is invalid.
    pub fn of(
        template: &Arc<Template>,
        overrides: &[Vec<String>],
        stop: &AtomicBool,
    ) -> Result<Option<Configurations>, (usize, Diagnostics)> {
        let first_invalid = AtomicUsize::new(usize::MAX);
        let load = |point: usize| {
            let loaded = (point < first_invalid.load(Ordering::Relaxed)).then(|| template.load(&overrides[point]))?;
            let valid = loaded.map(|loaded| Configuration::new(point, template, overrides[point].clone(), loaded));
            Some(valid.map_err(|errors| (point, errors)).inspect_err(|_| {
                first_invalid.fetch_min(point, Ordering::Relaxed);
            }))
        };
        let Some(all) = in_parallel(overrides.len(), stop, &load) else { return Ok(None) };
        let points = all.into_iter().flatten().collect::<Result<_, _>>()?;
        Ok(Some(Configurations { points, ..Configurations::default() }))
    }

    /// Adds the scenario in `file`, applying the overrides in `common` and then those in `own`. The file is read only
    /// once for all points that differ only in `own`.
    ///
    /// # Errors
    ///
    /// Returns the syntax and validation errors of [`load`](gameday_analysis::load).
    pub fn add_file(&mut self, file: &str, common: &[String], own: &[String]) -> Result<(), Diagnostics> {
        let key = (file.to_owned(), common.to_vec());
        let template = match self.templates.get(&key) {
            Some(known) => known.clone(),
            None => match Template::read(file, common) {
                Ok(template) => self.templates.entry(key).or_insert(Arc::new(template)).clone(),
                // Retry with the point's own overrides included, because they may correct the error.
                Err(_) if !own.is_empty() => return self.add_file(file, &[common, own].concat(), &[]),
                Err(errors) => return Err(errors),
            },
        };
        self.add(&template, own.to_vec(), template.load(own)?);
        Ok(())
    }

    /// Adds a scenario that has been `loaded` from `template` with `overrides`.
    pub(super) fn add(&mut self, template: &Arc<Template>, overrides: Vec<String>, loaded: Loaded) {
        self.points.push(Configuration::new(self.len(), template, overrides, loaded));
    }

    /// Adds a scenario that has no template, and therefore stays in memory.
    pub fn add_loaded(&mut self, loaded: Loaded) {
        self.points.push(Configuration { origin: None, kept: Some(Box::new(loaded)) });
    }

    /// Removes the configuration at index `point`. The indices of later configurations decrease by one.
    pub fn remove(&mut self, point: usize) {
        self.points.remove(point);
    }

    /// The number of configurations in the study.
    pub fn len(&self) -> usize {
        self.points.len()
    }

    /// Whether the study has no configurations.
    pub fn is_empty(&self) -> bool {
        self.points.is_empty()
    }

    /// Returns the scenario of the configuration at index `point`, and rebuilds it if it is not in memory.
    ///
    /// # Panics
    ///
    /// If there is no such point.
    pub fn get(&self, point: usize) -> Cow<'_, Loaded> {
        let Configuration { origin, kept } = &self.points[point];
        kept.as_deref().map(Cow::Borrowed).unwrap_or_else(|| {
            let (template, overrides) = origin.as_ref().expect("a point that is not kept has an origin");
            let mut loaded = template.reload(overrides);
            loaded.scenario.warm_up = self.warm_up.unwrap_or(loaded.scenario.warm_up);
            Cow::Owned(loaded)
        })
    }

    /// Iterates over the scenarios of all configurations, loading one at a time.
    pub fn iter(&self) -> impl Iterator<Item = Cow<'_, Loaded>> {
        (0..self.len()).map(|point| self.get(point))
    }

    /// The template from which the configuration at index `point` was built, if it has one.
    pub(super) fn template(&self, point: usize) -> Option<&Arc<Template>> {
        self.points[point].origin.as_ref().map(|(template, _)| template)
    }

    pub(super) fn fingerprint(&self, point: usize) -> Fingerprint {
        match &self.points[point].origin {
            Some((template, overrides)) => template.fingerprint(&self.get(point), overrides),
            None => Fingerprint::of(&self.get(point)),
        }
    }

    pub(super) fn set_warm_up(&mut self, length: SimDuration) {
        self.warm_up = Some(length);
        self.points.iter_mut().flat_map(|point| &mut point.kept).for_each(|kept| kept.scenario.warm_up = length);
    }
}

/// The result of `work` for each index below `count`, computed on rayon's threads. `None` if it was stopped.
pub(super) fn in_parallel<T: Send + Sync>(
    count: usize,
    stop: &AtomicBool,
    work: &(dyn Fn(usize) -> T + Sync),
) -> Option<Vec<T>> {
    let results: Vec<OnceLock<T>> = (0..count).map(|_| OnceLock::new()).collect();
    for_each(count, stop, &|index| _ = results[index].set(work(index)));
    results.into_iter().map(OnceLock::into_inner).collect()
}

/// Calls `work` in parallel for each index below `count`, until `stop` is set. It is not generic, so rayon's code is
/// compiled once.
#[inline(never)]
fn for_each(count: usize, stop: &AtomicBool, work: &(dyn Fn(usize) + Sync)) {
    (0..count).into_par_iter().filter(|_| !stop.load(Ordering::Relaxed)).for_each(work);
}
