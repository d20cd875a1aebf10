//! Runs replications of a growing set of configurations, and keeps their samples.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::atomic::AtomicBool;

use gameday_analysis::assessment::{Assessment, Evidence, assess};
use gameday_loader::layout::each_call;
use gameday_loader::schema::Scenario;
use models::policy::CallPolicy;

use super::configurations::ConfigurationSet;
use super::race::Race;
use crate::study::execute::assessment;
use crate::study::{Level, Sample, Work};

/// Runs candidate configurations, and holds the metric values of each replication.
pub(super) struct Runner<'a> {
    pub(super) configs: ConfigurationSet,
    pub(super) samples: Vec<Vec<Sample>>,
    /// The assessments so far, by configuration and number of replications.
    assessments: RefCell<BTreeMap<(usize, usize), Rc<Assessment>>>,
    /// Supplies the driver and the shard. Its plan is ignored.
    work: &'a Work<'a>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(configs: ConfigurationSet, work: &'a Work<'a>) -> Runner<'a> {
        Runner { samples: vec![Vec::new(); configs.plan.points.len()], assessments: RefCell::default(), configs, work }
    }

    /// A runner that records the same metrics, and has no configurations yet.
    pub(super) fn emptied(&self) -> Runner<'a> {
        Runner::new(self.configs.emptied(), self.work)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.work.driver.is_stopped()
    }

    /// Tells the user that `point` is the best change so far.
    pub(super) fn announce(&self, point: usize) {
        let Level { label, settings } = self.change(point);
        let caveat = if self.repeats_calls(point) { " (only if the calls are safe to repeat)" } else { "" };
        self.work.driver.progress.found(&format!("{label}{caveat}"), settings);
    }

    /// Whether the configuration `point` sends some call again in more cases than the baseline does.
    pub(super) fn repeats_calls(&self, point: usize) -> bool {
        repeats_calls(self.configs.base(), &self.configs.configurations.get(point).scenario)
    }

    /// Calls `add` with the configuration set and the stop flag, then creates an empty sample list for each new
    /// configuration.
    pub(super) fn grow<T>(&mut self, add: impl FnOnce(&mut ConfigurationSet, &AtomicBool) -> T) -> T {
        let result = add(&mut self.configs, self.work.driver.stop);
        self.samples.resize(self.configs.plan.points.len(), Vec::new());
        result
    }

    /// Applies `change` to the baseline and adds the resulting configuration. Returns its index and whether it is new,
    /// or `None` if the change is invalid or the study was interrupted.
    pub(super) fn add(&mut self, change: Level) -> Option<(usize, bool)> {
        let applied = (!self.is_stopped()).then(|| self.configs.apply(change))?.ok()?;
        Some(self.grow(|configs, _| configs.add(applied)))
    }

    /// Calls `with` on a `Race` over these configurations, and keeps the samples that it adds.
    pub(super) fn race<T>(&mut self, with: impl FnOnce(&mut Race<'_>) -> T) -> T {
        let work = Work { plan: &self.configs.plan, ..*self.work };
        let mut race = Race {
            work: &work,
            configurations: &self.configs.configurations,
            samples: std::mem::take(&mut self.samples),
        };
        let result = with(&mut race);
        self.samples = race.samples;
        result
    }

    /// Runs each configuration in `points` until it has `replications` results. Returns false if interrupted.
    pub(super) fn extend(&mut self, points: &[usize], replications: u32) -> io::Result<bool> {
        self.race(|race| race.extend(points, replications))
    }

    /// The number of runs that [`extend`](Self::extend) would need.
    pub(super) fn missing(&self, points: &[usize], replications: u32) -> u64 {
        points.iter().map(|point| u64::from(replications).saturating_sub(self.samples[*point].len() as u64)).sum()
    }

    pub(super) fn runs(&self) -> u64 {
        self.samples.iter().map(|samples| samples.len() as u64).sum()
    }

    /// Assesses the first `replications` of the configuration `point`, or all of them if it has fewer.
    pub(super) fn assess(&self, point: usize, replications: usize) -> Rc<Assessment> {
        let samples = &self.samples[point][..replications.min(self.samples[point].len())];
        let not_run = || assess(&[&Evidence::incomplete("it was not simulated".to_owned())]);
        let mut known = self.assessments.borrow_mut();
        Rc::clone(
            known.entry((point, samples.len())).or_insert_with(|| Rc::new(assessment(samples).unwrap_or_else(not_run))),
        )
    }

    /// Returns a metric's value in each replication of the configuration with index `point`.
    pub(super) fn values(&self, point: usize, metric: usize) -> Vec<f64> {
        self.samples[point].iter().map(|sample| sample.values[metric]).collect()
    }

    /// Returns a metric's values for the baseline and for configuration `point`, limited to the replications that both
    /// have run.
    pub(super) fn paired(&self, point: usize, metric: usize) -> (Vec<f64>, Vec<f64>) {
        self.values(0, metric).into_iter().zip(self.values(point, metric)).unzip()
    }

    pub(super) fn mean(&self, point: usize, metric: usize) -> f64 {
        mean(&self.values(point, metric))
    }

    /// The description and the overrides of a candidate.
    pub(super) fn change(&self, point: usize) -> &Level {
        &self.configs.plan.points[point].levels[0]
    }
}

/// Whether the scenario `changed` sends some call again in more cases than `base` does.
pub(super) fn repeats_calls(base: &Scenario, changed: &Scenario) -> bool {
    let [before, after] = [base, changed].map(repetitions);
    after.iter().flatten().zip(before.iter().flatten()).any(|(after, before)| after > before)
}

/// For each call: how often it can be retried, on how many kinds of failure, and whether it is hedged.
fn repetitions(scenario: &Scenario) -> Vec<[usize; 3]> {
    let mut all = Vec::new();
    each_call(scenario, &mut |_, _, policies| {
        let mut counts = [0; 3];
        for policy in policies {
            match policy {
                CallPolicy::Retry(retry) if retry.attempts > 1 => {
                    counts[0] += retry.attempts as usize;
                    counts[1] += retry.on.len() + retry.retry_on.len();
                }
                CallPolicy::RetryScript(_) => counts[0] += 1,
                CallPolicy::Hedge(_) => counts[2] += 1,
                _ => {}
            }
        }
        all.push(counts);
    });
    all
}

/// The mean of the values that are defined, or NaN if there are none.
pub(super) fn mean(values: &[f64]) -> f64 {
    sim_core::stats::mean(values.iter().copied().filter(|value| !value.is_nan()))
}

/// The path of an override.
pub(super) fn path(set: &str) -> &str {
    set.split_once('=').map_or(set, |(path, _)| path)
}

/// Whether two lists of overrides set the same paths.
pub(super) fn same_paths(a: &[String], b: &[String]) -> bool {
    a.iter().map(|set| path(set)).eq(b.iter().map(|set| path(set)))
}
