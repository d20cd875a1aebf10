//! The data files that a scenario refers to. Each is read once, and shared by all replications.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use gameday_algorithms::released::Released;
use gameday_spec::inputs as internal;
pub use gameday_spec::inputs::{rule_files, rules_only};
use models::traffic::{BuildContext, Traces};
use monitoring::watch::Watch;
use sim_core::{Recordings, SimDuration};

use crate::extensions::Extensions;
use crate::schema::{Allowance, Scenario, Workload};

/// The contents of a scenario's data files, and the errors from reading them.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// The recorded traffic.
    pub traces: Traces,
    /// The recorded samples for empirical distributions.
    pub recordings: Recordings,
    /// The alert rules, anomaly detectors and Alertmanager, in their initial state.
    pub watch: Option<Watch>,
    /// The paths of all data files, as written in the scenario.
    pub files: BTreeSet<String>,
    /// The values of the settings that have no field in the `Scenario` structs.
    pub extensions: Extensions,
    /// The internal inputs, without what the public fields hold.
    rest: internal::Inputs,
    changed: BTreeMap<Vec<String>, Result<Scenario, String>>,
}

impl Inputs {
    /// Reads the files that `scenario` names, relative to `folder`. A file that cannot be read is remembered and
    /// reported by [`validate`](crate::validate::validate).
    pub fn read(scenario: &Scenario, folder: &Path) -> Inputs {
        Inputs::from_parts(internal::Inputs::read(&scenario.to_internal(), folder), Extensions::default())
    }

    pub(crate) fn from_parts(mut rest: internal::Inputs, mut extensions: Extensions) -> Inputs {
        let mut changed = BTreeMap::new();
        for values in rest.changes() {
            let scenario = match rest.changed(values) {
                Ok(scenario) => Scenario::from_internal(scenario).map_err(|error| error.to_string()),
                Err(message) => Err(message.to_owned()),
            };
            changed.insert(values.clone(), scenario);
        }

        extensions.guessed = std::mem::take(&mut rest.guessed_unknowns);
        Inputs {
            traces: std::mem::take(&mut rest.traces),
            recordings: std::mem::take(&mut rest.recordings),
            watch: rest.watch.take(),
            files: std::mem::take(&mut rest.files),
            extensions,
            rest,
            changed,
        }
    }

    pub(crate) fn to_internal(&self) -> internal::Inputs {
        let mut inputs = self.rest.clone();
        inputs.traces = self.traces.clone();
        inputs.recordings = self.recordings.clone();
        inputs.watch = self.watch.clone();
        inputs.files = self.files.clone();
        inputs.guessed_unknowns = self.extensions.guessed.clone();
        inputs
    }

    /// Lists the paths of the data files that `scenario` refers to, without opening them.
    pub fn files(scenario: &Scenario) -> BTreeSet<String> {
        internal::Inputs::files(&scenario.to_internal())
    }

    /// The names of all alerts that could fire.
    pub fn alerts(&self) -> Vec<String> {
        self.to_internal().alerts()
    }

    /// The entries of the scenario's `allow`.
    #[inline]
    pub fn allowances(&self) -> &[Allowance] {
        self.extensions.value::<Vec<Allowance>>("", "allow").map_or(&[], Vec::as_slice)
    }

    /// The scenario after an action or fault has applied the overrides in `values`.
    ///
    /// # Errors
    ///
    /// If an override is invalid, or if no action or fault sets these values.
    pub fn changed(&self, values: &[String]) -> Result<&Scenario, &str> {
        match self.changed.get(values) {
            Some(changed) => changed.as_ref().map_err(String::as_str),
            None => Err("no action or fault sets these values"),
        }
    }

    /// The context for building a workload's arrival process, in a run of `duration`.
    pub fn traffic_context(&self, workload: &Workload, duration: SimDuration) -> BuildContext {
        self.to_internal().traffic_context(&workload.to_internal(), duration)
    }

    #[doc(hidden)]
    pub fn surroundings(&self, workload: &Workload, duration: SimDuration) -> BuildContext {
        self.traffic_context(workload, duration)
    }
}
