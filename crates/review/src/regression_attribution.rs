//! Finds which configuration changes affect the simulation, and which of them cause each regression or improvement.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use gameday_studies::trials::runner::{Halt, TrialRunner};
use sim_core::stats::{Interval, mean};

use super::comparison::{Difference, DrillComparison};
use super::results::Confirmation;
use super::scenario_versions::{Versions, new_flaws};
use super::scope::Scope;
use super::shared_conditions::{Candidate, Conditions};

/// A change is held responsible for a regression or improvement if it explains a large enough fraction of it. The first
/// fraction applies when the change is reverted from the new version. The second applies when the change is applied
/// alone to the old version.
const SHARES: (f64, f64) = (0.25, 0.5);
const LEVEL: f64 = 0.9;
/// The maximum number of seeds used to test whether a change is responsible for a difference.
const SEEDS_MAX: usize = 30;

/// Builds and caches the intermediate versions, which have only some of the changes.
pub(super) struct IntermediateVersions<'a> {
    pub(super) versions: &'a Versions<'a>,
    pub(super) conditions: &'a Conditions<'a>,
    folder: &'a Path,
    pub(super) head: Rc<Candidate>,
    known: RefCell<BTreeMap<Vec<usize>, Option<Rc<Candidate>>>>,
}

impl<'a> IntermediateVersions<'a> {
    pub(super) fn new(
        versions: &'a Versions<'a>,
        conditions: &'a Conditions<'a>,
        folder: &'a Path,
        head: Candidate,
    ) -> IntermediateVersions<'a> {
        IntermediateVersions { versions, conditions, folder, head: Rc::new(head), known: RefCell::default() }
    }

    fn build(&self, indices: &[usize]) -> Option<Candidate> {
        self.conditions.prepare(&self.versions.without(indices)?, "", self.folder).ok()
    }

    /// Returns the new version of the configuration with the changes at `indices` reverted, building it on first use.
    pub(super) fn without(&self, indices: &[usize]) -> Option<Rc<Candidate>> {
        self.known.borrow_mut().entry(indices.to_vec()).or_insert_with(|| self.build(indices).map(Rc::new)).clone()
    }

    /// Returns the changes among `indices` that affect the simulated system, or that add or remove a configuration
    /// mistake. It searches by bisection, because such changes are rare: most changes in a large set affect only labels
    /// and versions.
    pub(super) fn modelled(&self, runner: &TrialRunner<'_>, indices: &[usize]) -> Result<Vec<usize>, Halt> {
        runner.check_stop()?;
        let is_like_head = |candidate: Candidate| {
            let own = &candidate.mistakes;
            let head = &self.head.mistakes;
            candidate.is_like(&self.head) && new_flaws(own, head).is_empty() && new_flaws(head, own).is_empty()
        };
        if indices.is_empty() || self.build(indices).is_some_and(is_like_head) {
            return Ok(Vec::new());
        }
        let (first, second) = indices.split_at(indices.len() / 2);
        if first.is_empty() {
            return Ok(second.to_vec());
        }
        Ok([self.modelled(runner, first)?, self.modelled(runner, second)?].concat())
    }

    /// Builds the new version with the changes at `indices` reverted. `None` if the result is invalid, or has a
    /// configuration mistake that neither the old nor the new version has.
    pub(super) fn valid_without(&self, indices: &[usize]) -> Option<Rc<Candidate>> {
        let known = [&self.versions.base.mistakes[..], &self.head.mistakes].concat();
        self.without(indices)
            .filter(|candidate| candidate.loaded.is_ok() && new_flaws(&candidate.mistakes, &known).is_empty())
    }

    /// Finds the `modelled` changes that are responsible for a difference, and returns how that was confirmed.
    pub(super) fn blame(
        &self,
        comparison: &DrillComparison<'_>,
        modelled: &[usize],
        difference: &Difference,
    ) -> Result<(Vec<usize>, Option<Confirmation>), Halt> {
        let is_near = |index: &usize| {
            let Some((subject, other)) = difference.drill.subject.as_ref().zip(self.without(&[*index])) else {
                return true;
            };
            Scope::between(&other, &self.head).includes(subject.name())
        };
        let (near, far): (Vec<usize>, Vec<usize>) = modelled.iter().copied().partition(is_near);
        let ways = [Confirmation::Reverting, Confirmation::Applying];
        for (suspects, way) in [&near, &far].into_iter().flat_map(|suspects| ways.map(|way| (suspects, way))) {
            let mut found = Vec::new();
            for index in suspects {
                let others: Vec<usize> = modelled.iter().copied().filter(|other| other != index).collect();
                let version = if way == Confirmation::Reverting {
                    self.valid_without(&[*index])
                } else {
                    self.valid_without(&others)
                };
                if version.map(|candidate| explains(comparison, &candidate, difference, way)).transpose()? == Some(true)
                {
                    found.push(*index);
                }
            }
            if !found.is_empty() {
                return Ok((found, Some(way)));
            }
        }
        Ok((Vec::new(), None))
    }
}

/// Tests whether a change explains enough of `difference`. Depending on `way`, `version` is the new version with that
/// change reverted, or the old version with only that change applied.
fn explains(
    comparison: &DrillComparison<'_>,
    version: &Candidate,
    difference: &Difference,
    way: Confirmation,
) -> Result<bool, Halt> {
    let seeds = difference.base.len().min(SEEDS_MAX);
    let size = difference.size();
    let runs = comparison.run(version, &difference.drill, seeds as u32)?;
    let own = runs.values(&difference.measure);
    let (more, less, least) = match way {
        Confirmation::Reverting => (&difference.head, &own, SHARES.0),
        Confirmation::Applying => (&own, &difference.base, SHARES.1),
    };
    let shares: Vec<f64> = more.iter().zip(less).map(|(more, less)| (more - less) / size).collect();
    let share = mean(shares.iter().copied());
    let interval = Interval::of(&shares, LEVEL);
    let is_certain = share >= 1.0 - least || interval.is_some_and(|interval| interval.low > 0.0);
    Ok(runs.error().is_none() && share >= least && is_certain)
}
