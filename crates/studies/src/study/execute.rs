//! Runs the cells of a plan in parallel, each at most once. A cell is one replication of one configuration (a point).
//!
//! Stored cells are reused, and several processes may share a store. The number of replications of a point depends only
//! on that point's own results, so the output is identical for any number of threads or processes.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use gameday_analysis::assessment::{Assessment, Evidence, assess_stored};
use gameday_analysis::cell::{CellName, Fingerprint, strip_checksum, with_checksum};
use gameday_analysis::metrics::over_replications;
use gameday_analysis::record::{self, RunRecord};
use gameday_loader::Loaded;
use sim_core::order::Order;
use sim_core::rng::{hash_name, mix};

use super::advise::{CHECK, fill_check_values};
use super::configurations::Configurations;
use super::plan::{Plan, Repeat};
use crate::driver::{ClaimResult, Driver, Record, gather};

/// The maximum number of result files. Larger sweeps store runs in batches, because shared file systems are slow with
/// many small files.
const FILES_MAX: usize = 4_096;

/// The shard of a study that this process runs. Other processes run the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The zero-based index of the shard.
    pub index: usize,
    /// The total number of shards.
    pub count: usize,
}

impl Share {
    /// A single shard that covers the whole study.
    pub const ALL: Share = Share { index: 0, count: 1 };
}

/// A plan with everything that is needed to execute it.
pub struct Work<'a> {
    /// The plan to execute.
    pub plan: &'a Plan,
    /// Runs and stores the replications.
    pub driver: Driver<'a>,
    /// The shard that this process runs.
    pub share: Share,
}

/// The values of the plan's metrics, and the evidence, in one replication of one configuration.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    pub(super) values: Vec<f64>,
    pub(super) digest: u64,
    pub(super) events: u64,
    /// `None` if an earlier release stored the replication.
    pub(super) evidence: Option<Arc<Evidence>>,
}

/// Assesses the replications of one configuration. `None` if there are none, or if they have no evidence.
pub(super) fn assessment(samples: &[Sample]) -> Option<Assessment> {
    assess_stored(samples.iter().map(|sample| &sample.evidence))
}

/// The [demands](Evidence::demands) on one configuration. `None` if its replications have no evidence.
pub(super) fn demands(samples: &[Sample]) -> Option<u64> {
    Some(samples.first()?.evidence.as_ref()?.demands)
}

/// The outcome of executing a study's plan.
#[derive(Clone, Debug, PartialEq)]
pub enum Finished {
    /// The study is complete. Holds each configuration's results per replication, in the plan's order.
    Whole(Vec<Vec<Sample>>),
    /// The study is incomplete. Holds the number of replications that another process must still run.
    Missing(usize),
    /// The stop flag was set before the study was complete.
    Stopped,
}

/// A batch is stored as one line per run, with only the plan's metrics. The evidence follows a tab.
impl Record for Vec<Sample> {
    fn text(&self) -> String {
        let line = |Sample { values, digest, events, evidence }: &Sample| {
            let line = values.iter().fold(format!("{digest:016x} {events}"), |line, value| format!("{line} {value}"));
            evidence.iter().fold(line, |line, evidence| format!("{line}\t{}", evidence.to_json())) + "\n"
        };
        with_checksum(self.iter().map(line).collect())
    }

    fn parse(text: &str) -> Option<Vec<Sample>> {
        let sample = |line: &str| {
            let (line, evidence) = match line.split_once('\t') {
                Some((line, json)) => (line, Some(Arc::new(Evidence::from_json(json)?))),
                None => (line, None),
            };
            let mut words = line.split(' ');
            let digest = u64::from_str_radix(words.next()?, 16).ok()?;
            let events = words.next()?.parse().ok()?;
            Some(Sample {
                values: words.map(|word| word.parse().ok()).collect::<Option<_>>()?,
                digest,
                events,
                evidence,
            })
        };
        strip_checksum(text)?.lines().map(sample).collect()
    }
}

impl Work<'_> {
    /// Runs this process's shard of the plan. Without `configurations`, only stored results are used.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    pub fn run_on(&self, configurations: &Configurations) -> io::Result<Finished> {
        let mut samples: Vec<Vec<Sample>> = vec![Vec::new(); self.plan.points.len()];
        let mut open: Vec<usize> = (0..samples.len()).collect();
        let mut target = self.plan.repeat.first();
        let mut missing = 0;
        while !open.is_empty() {
            match self.extend(configurations, &mut samples, &open, target)? {
                Some(elsewhere) => missing += elsewhere,
                None => return Ok(Finished::Stopped),
            }
            // Keep only the configurations that need more replications. Skip those that still lack results from another
            // shard, because their precision cannot be judged yet.
            open.retain(|&point| samples[point].len() as u32 == target && !self.is_settled(&samples[point]));
            // A variant's further replications need their pairs in the baseline.
            if self.plan.factors.is_empty() && missing == 0 && open.first().is_some_and(|point| *point > 0) {
                open.insert(0, 0);
            }
            target = (target + target.div_ceil(2)).min(self.plan.repeat.most());
        }
        Ok(if missing == 0 { Finished::Whole(samples) } else { Finished::Missing(missing) })
    }

    /// Whether a configuration with these `samples` needs no further replications.
    fn is_settled(&self, samples: &[Sample]) -> bool {
        let Repeat::Until(precision, metrics) = &self.plan.repeat else { return true };
        let narrow = |&metric: &usize| {
            let values: Vec<f64> = samples.iter().map(|sample| sample.values[metric]).filter(|v| !v.is_nan()).collect();
            values.is_empty()
                || over_replications(&values, &self.plan.metrics[metric].unit).is_some_and(|interval| {
                    interval.half_width() <= precision.ci_width.fraction() * interval.value.abs()
                })
        };
        let is_decided = || assessment(samples).is_none_or(|assessment| !assessment.is_undecided());
        samples.len() as u32 >= precision.cap || metrics.iter().all(narrow) && is_decided()
    }

    /// Runs each configuration in `points` until it has `replications` results, and returns the number of missing
    /// replications that belong to other shards. Returns `None` if interrupted; `samples` then holds the finished
    /// replications, without gaps.
    pub(super) fn extend(
        &self,
        configurations: &Configurations,
        samples: &mut [Vec<Sample>],
        points: &[usize],
        replications: u32,
    ) -> io::Result<Option<usize>> {
        let left = |&point: &usize| (samples[point].len() as u32..replications).map(move |r| (point, r));
        let mut wanted: Vec<(usize, u32)> = points.iter().flat_map(left).collect();
        let is_fixed = matches!(self.plan.repeat, Repeat::Times(_));
        if is_fixed {
            // Sort by replication, so that each shard gets some runs of every configuration.
            wanted.order_by_key(|(_, replication)| *replication);
        }
        self.driver.progress.planned(wanted.len());
        let size = if is_fixed { wanted.len().div_ceil(FILES_MAX).next_power_of_two() } else { 1 };
        let batches: Vec<(usize, &[(usize, u32)])> = wanted.chunks(size).enumerate().collect();
        let all = gather(&batches, |&(number, cells)| {
            // If the number of replications depends on a configuration's results, assign shards by configuration, so
            // that one shard runs all its replications.
            let number = if is_fixed { number } else { cells[0].0 };
            let is_mine = !configurations.is_empty() && number % self.share.count == self.share.index;
            self.batch(configurations, cells, is_mine)
        })?;
        let mut missing = 0;
        let mut stopped = BTreeSet::new();
        for (got, (_, cells)) in all.into_iter().zip(batches) {
            let points = cells.iter().map(|(point, _)| *point);
            match got {
                ClaimResult::Done(batch) => {
                    let kept = points.zip(batch).filter(|(point, _)| !stopped.contains(point));
                    kept.for_each(|(point, sample)| samples[point].push(sample));
                }
                ClaimResult::Missing => missing += cells.len(),
                ClaimResult::Claimed | ClaimResult::Stopped => stopped.extend(points),
            }
        }
        Ok(stopped.is_empty().then_some(missing))
    }

    /// Loads or runs a batch of (configuration index, replication) pairs. A batch with a single run is stored with all
    /// its metrics, so that other studies can reuse it.
    fn batch(
        &self,
        configurations: &Configurations,
        cells: &[(usize, u32)],
        is_mine: bool,
    ) -> io::Result<ClaimResult<Vec<Sample>>> {
        let name =
            |&(point, replication): &(usize, u32)| CellName { point: self.plan.points[point].fingerprint, replication };
        let is_reused = std::cell::Cell::new(false);
        let reused = || {
            is_reused.set(true);
            self.driver.progress.advanced(cells.len() as f64, 0);
        };
        if let [cell] = cells {
            let mut got = self.driver.load_or_make(
                name(cell),
                reused,
                is_mine.then_some(|| self.record(configurations, *cell)),
            )?;
            // If a replication reused from another study lacks replica counts, add and store them now. `gameday merge`
            // cannot derive them later, because it does not load the scenarios.
            if let ClaimResult::Done(found) = &mut got
                && is_reused.get()
                && !configurations.is_empty()
                && self.plan.counts_replicas()
                && found.cell.add_fixed_replicas(&configurations.get(cell.0).scenario)
                && let Some(_claim) = self.driver.store.claim(name(cell))?
            {
                self.driver.store.save(name(cell), &*found)?;
            }
            return Ok(got.map(|record| vec![self.sample(&record)]));
        }
        let metrics = self.plan.metrics.iter().flat_map(|metric| [&metric.kind, &metric.subject, &metric.name]);
        let runs = cells.iter().map(name).flat_map(|name| [name.point.0, u64::from(name.replication)]);
        let all = metrics.map(|word| hash_name(word)).chain(runs).fold(0, |hash, word| mix(hash ^ word));
        let run = || cells.iter().map(|cell| Some(self.sample(&self.record(configurations, *cell)?))).collect();
        self.driver.load_or_make(
            CellName { point: Fingerprint(all), replication: cells[0].1 },
            reused,
            is_mine.then_some(run),
        )
    }

    /// Simulates one replication of the configuration with index `point`. Returns `None` if the run was interrupted.
    fn record(&self, configurations: &Configurations, (point, replication): (usize, u32)) -> Option<RunRecord> {
        let loaded = &configurations.get(point);
        if self.plan.metrics.iter().all(|metric| metric.kind != CHECK) {
            return self.simulate(loaded, replication);
        }
        // Catch panics, so that a candidate that `advise` generated cannot abort the search.
        let panicked = |_| Some(RunRecord::failed("the simulation panicked"));
        catch_unwind(AssertUnwindSafe(|| self.simulate(loaded, replication))).unwrap_or_else(panicked)
    }

    fn simulate(&self, loaded: &Loaded, replication: u32) -> Option<RunRecord> {
        let mut record = record::simulate_in_study(
            loaded,
            replication,
            self.plan.points.len(),
            self.driver.progress,
            self.driver.stop,
        )?;
        if self.plan.counts_replicas() {
            record.cell.add_fixed_replicas(&loaded.scenario);
        }
        Some(record)
    }

    fn sample(&self, RunRecord { cell, evidence, .. }: &RunRecord) -> Sample {
        let mut values = cell.values(&self.plan.metrics);
        if let Some(evidence) = evidence {
            fill_check_values(&self.plan.metrics, evidence, &mut values);
        }
        Sample { values, digest: cell.digest, events: cell.events, evidence: evidence.clone() }
    }
}
