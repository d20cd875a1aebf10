//! Repeats a replication across the ranges of its scenario's unknowns.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::world::World;
use sim_core::Seed;

use super::measure;
use crate::assessment::{self, Evidence};
use crate::simulation::Setup;

/// The runs of replication `index` with other values of the scenario's unknowns.
pub(crate) struct RangeRuns<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) inputs: &'a Inputs,
    pub(crate) index: u32,
    pub(crate) prepare: &'a (dyn Fn(&mut World) + Sync),
    pub(crate) stop: &'a AtomicBool,
}

impl RangeRuns<'_> {
    /// Adds to the replication's `estimate` what the unknowns can change. Returns `None` if a run was stopped.
    pub(crate) fn add_to(
        &self,
        estimate: Evidence,
        advanced: &(dyn Fn(f64, u64) + Sync),
        has_idle_thread: bool,
        worst: Option<&Evidence>,
    ) -> Option<Arc<Evidence>> {
        let simulate = |scenario: &Scenario, inputs: &Inputs| self.simulate(scenario, inputs, advanced);
        estimate.with_ranges((self.scenario, self.inputs), self.index, &simulate, has_idle_thread, worst).map(Arc::new)
    }

    pub(crate) fn at_worst(&self) -> Option<Evidence> {
        let simulate = |scenario: &Scenario, inputs: &Inputs| self.simulate(scenario, inputs, &|_, _| {});
        assessment::at_worst((self.scenario, self.inputs), self.index, &simulate)
    }

    fn simulate(&self, scenario: &Scenario, inputs: &Inputs, advanced: &dyn Fn(f64, u64)) -> Option<Evidence> {
        let RangeRuns { index, prepare, stop, .. } = *self;
        let setup = Setup { scenario, inputs, seed: Seed::new(scenario.seed).replication(index), prepare, stop };
        let finished = setup.controlled(setup.replicate((), advanced));
        let is_whole = finished.is_complete || finished.overload.is_some();
        is_whole.then(|| measure(&Layout::of(scenario), inputs, &finished).1)
    }
}
