//! Runs counterfactual replications within a budget, and measures how much of each incident remains in them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::diagnosis::triggers::incident_overlap::{self, Extent};
use gameday_analysis::metrics::Replication;
use gameday_analysis::simulation::replay;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use sim_core::results::DegradedPeriod;

use super::RUNS_MAX;
use super::removable_events::{self, Removable, Timings};
use gameday_analysis::Progress;

/// A counterfactual run: a replay of the scenario with some events, such as faults, removed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counterfactual {
    /// The indices of the removed events, in ascending order.
    removed: Vec<usize>,
    /// An offset to the replication index, which selects another seed. With 0, the run uses the original's random
    /// numbers.
    pub(super) offset: u32,
}

impl Counterfactual {
    pub(super) fn without(removed: &[usize]) -> Counterfactual {
        let removed: BTreeSet<usize> = removed.iter().copied().collect();
        Counterfactual { removed: removed.into_iter().collect(), offset: 0 }
    }
}

/// The counterfactual runs of one replication. Each is simulated once, and its result is reused for all incidents.
pub(super) struct Counterfactuals<'a> {
    scenario: &'a Scenario,
    inputs: &'a Inputs,
    replication: u32,
    pub(super) events: &'a [Removable],
    timings: Timings,
    incidents: &'a [DegradedPeriod],
    original: Vec<Extent>,
    /// The size of each incident in each counterfactual run, or `None` if the run did not complete.
    done: BTreeMap<Counterfactual, Option<Vec<Extent>>>,
    progress: &'a dyn Progress,
    stop: &'a AtomicBool,
}

impl<'a> Counterfactuals<'a> {
    pub(super) fn new(
        (scenario, inputs): (&'a Scenario, &'a Inputs),
        (replication, original): (u32, &Replication),
        events: &'a [Removable],
        incidents: &'a [DegradedPeriod],
        progress: &'a dyn Progress,
        stop: &'a AtomicBool,
    ) -> Counterfactuals<'a> {
        let timings = removable_events::timings(scenario, original);
        let original = incident_overlap::for_incidents(&Layout::of(scenario), original, incidents, false);
        let done = BTreeMap::new();
        Counterfactuals { scenario, inputs, replication, events, timings, incidents, original, done, progress, stop }
    }

    /// Simulates the counterfactuals in `wanted` that have not run yet, in order, up to a total of `RUNS_MAX` runs.
    pub(super) fn run(&mut self, wanted: &[Counterfactual]) {
        let mut new: Vec<&Counterfactual> = Vec::new();
        for trial in wanted {
            // Add 1 because the replay of the original run also counts towards the budget.
            if 1 + self.done.len() + new.len() < RUNS_MAX && !self.done.contains_key(trial) && !new.contains(&trial) {
                new.push(trial);
            }
        }
        if new.is_empty() || self.was_interrupted() {
            return;
        }
        self.progress.planned(new.len());
        let extents: Vec<Option<Vec<Extent>>> = new.par_iter().map(|trial| self.simulate(trial)).collect();
        for (trial, extents) in new.into_iter().zip(extents) {
            self.done.insert(trial.clone(), extents);
        }
    }

    fn simulate(&self, trial: &Counterfactual) -> Option<Vec<Extent>> {
        let removed: Vec<&Removable> = trial.removed.iter().map(|index| &self.events[*index]).collect();
        let scenario = removable_events::remove(self.scenario, &self.timings, &removed);
        let index = self.replication.wrapping_add(trial.offset);
        let replication = replay(&scenario, self.inputs, index, self.progress, self.stop)?;
        // When replaying the original replication, also count an incident that has moved to another time. Do not do so
        // for other replications, because their random faults occur at different times anyway.
        Some(incident_overlap::for_incidents(&Layout::of(&scenario), &replication, self.incidents, trial.offset == 0))
    }

    fn extent(&self, trial: &Counterfactual, incident: usize) -> Option<&Extent> {
        Some(&self.done.get(trial)?.as_ref()?[incident])
    }

    /// The fraction of an incident, from 0 to 1, that remains in `trial`. `None` if the trial has not completed.
    pub(super) fn remaining(&self, trial: &Counterfactual, incident: usize) -> Option<f64> {
        Some(self.extent(trial, incident)?.relative_to(&self.original[incident]))
    }

    /// Whether the clients that an incident affected send no requests in `trial`. The incident then cannot occur there.
    pub(super) fn is_idle(&self, trial: &Counterfactual, incident: usize) -> bool {
        self.extent(trial, incident).is_some_and(Extent::is_idle)
    }

    pub(super) fn was_interrupted(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}
