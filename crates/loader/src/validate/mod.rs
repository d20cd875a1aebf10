//! Semantic validation of a parsed scenario: references resolve, values are in range, and calls form no cycle.
//!
//! The parser has already checked types and units. [`validate`] returns errors as a list of [`Problem`]s, each with the
//! path of the invalid value. [`caveats`] returns the warnings for a valid scenario.
//!
//! This file holds the entry point and the shared helpers. Each submodule validates one part of the scenario.

mod actions;
mod alerts;
mod allowances;
mod calibration;
mod capacity;
mod cluster;
mod components;
mod connections;
mod containers;
mod dependency_cycles;
mod disruption_budgets;
mod expect;
mod fault_search;
mod fault_targets;
mod faults;
mod gaps;
mod gitops;
mod ineffective_faults;
mod initial_state;
mod late_heartbeats;
mod late_peaks;
mod limitations;
mod millicores;
mod monitoring;
mod names;
mod nodes;
mod pipelines;
mod pod_rules;
mod prometheus_names;
mod recorded_cpu_time;
mod releases;
mod result_caveats;
mod rollout_analyses;
mod routing;
mod run_settings;
mod scaling;
mod services;
mod shard_sizes;
mod simulator_memory_limits;
mod stateful_sets;
mod steps;
mod stream_consumer_parallelism;
mod trigger_dependencies;
mod triggers;
mod unknowns;
mod unused_error_statuses;
mod workloads;

#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::collections::BTreeSet;

pub use alerts::unmeasured;
pub use calibration::{calibration_caveats, failed_calibration, load_factor};
pub use capacity::{endpoint_times, overloads};
pub use connections::connection_hazards;
pub use containers::undeclared_egress;
pub use dependency_cycles::deadlocks;
pub use disruption_budgets::strict_budgets;
use gameday_syntax::suggest::Suggestion;
pub use gaps::{KnownGap, gaps};
pub use gitops::unapplied_releases;
use indexmap::IndexMap;
pub use ineffective_faults::ineffective_faults;
pub use late_peaks::late_peaks;
pub use names::{DeclaredName, declared_names};
pub use result_caveats::{RECORDED_INJECTIONS_MAX, assumed_holds, caveats, fault_gaps, ignored_weights, not_modelled};
pub use routing::blocked_ejections;
pub use shard_sizes::unreliable_sizes;
use sim_core::dist::Distribution;
use sim_core::{Ratio, SettingsError};
pub use stateful_sets::held_releases;
pub use unused_error_statuses::unused_statuses;

use crate::inputs::Inputs;
use crate::layout::Layout;
pub use crate::schema::{NestedUse, nested_use};
use crate::schema::{Scenario, Service, split_reference};
use crate::text::{Code, Problem, key};

/// Returns all errors in `scenario`. `inputs` holds the data files that it refers to.
pub fn validate(scenario: &Scenario, inputs: &Inputs) -> Vec<Problem> {
    let mut check = Check::new(scenario, inputs);
    // A bad name would also cause an error wherever it is used.
    check.names();
    if !check.problems.is_empty() {
        return simulator_memory_limits::truncated(check.problems);
    }

    check.run();
    check.regions();
    check.cluster(&scenario.cluster());
    check.nodes();
    for (name, service) in &scenario.services {
        check.service(&format!("services.{}", key(name)), service);
        check.fits_some_node(name, service);
    }
    for (name, policies) in &scenario.bundles {
        check.bundle(name, policies);
    }
    for (name, workload) in &scenario.workloads {
        check.workload(&format!("workloads.{}", key(name)), workload);
    }
    check.components();
    check.filled_caches();
    check.connections();
    check.containers();
    check.faults();
    check.search();
    check.releases();
    check.pipelines();
    check.initial_state();
    check.pod_rules();
    check.metric_sources();
    check.lock_timeouts();
    if check.problems.is_empty() {
        check.problems.extend(dependency_cycles::find(scenario));
    }
    if check.problems.is_empty() {
        check.analyses();
        check.recorded_work();
    }
    check.expectations();
    check.allowances();
    check.task();
    check.unknowns();
    simulator_memory_limits::truncated(check.problems)
}

/// Whether each of the `faults` of `scenario` is valid. Nothing else is checked.
pub fn valid_faults(scenario: &Scenario, inputs: &Inputs) -> Vec<bool> {
    let mut check = Check::new(scenario, inputs);
    check.faults();
    check.targeted_containers();
    let mut valid = vec![true; scenario.faults.len()];
    let index = |problem: &Problem| problem.path.strip_prefix("faults[")?.split_once(']')?.0.parse::<usize>().ok();
    check.problems.iter().filter_map(index).for_each(|index| valid[index] = false);
    valid
}

struct Check<'a> {
    scenario: &'a Scenario,
    inputs: &'a Inputs,
    layout: Layout<'a>,
    problems: Vec<Problem>,
    /// The number of known names that have been searched for "did you mean" suggestions.
    compared: usize,
    /// The services that other services call, stored as pointers to their definitions. The set is computed on first
    /// use.
    called_by_services: OnceCell<BTreeSet<*const Service>>,
}

impl<'a> Check<'a> {
    fn new(scenario: &'a Scenario, inputs: &'a Inputs) -> Check<'a> {
        let layout = Layout::of(scenario);
        Check { scenario, inputs, layout, problems: Vec::new(), compared: 0, called_by_services: OnceCell::new() }
    }

    fn push(&mut self, code: Code, path: &str, message: impl Into<String>) {
        self.problems.push(Problem::new(code, path, message));
    }

    fn invalid(&mut self, path: &str, message: impl Into<String>) {
        self.push(Code::InvalidValue, path, message);
    }

    fn advise(&mut self, code: Code, path: impl Into<String>, message: impl Into<String>, help: impl Into<String>) {
        self.problems.push(Problem::new(code, path, message).help(help));
    }

    /// Reports the error, if any, from validating the settings at `path`.
    fn model(&mut self, path: &str, result: Result<(), SettingsError>) {
        let Err(error) = result else { return };
        let dot = if path.is_empty() || error.path().is_empty() { "" } else { "." };
        self.invalid(&format!("{path}{dot}{}", error.path()), error.message());
    }

    fn unknown<'b>(&mut self, path: &str, what: &str, name: &str, known: impl Iterator<Item = &'b str>) {
        let known: Vec<&str> = known.collect();
        let problem = Problem::new(Code::UnknownReference, path, format!("unknown {what} {name:?}"));
        // Suggestions take quadratic time when many names are unknown, so only the first errors get one.
        let is_worth_it = self.compared < COMPARED_MAX;
        self.compared += known.len();
        self.problems.push(if is_worth_it { problem.suggest(Suggestion::for_name(name, known)) } else { problem });
    }

    /// Reports an error unless `name` is a key of `known`.
    fn named<T>(&mut self, path: &str, what: &str, name: &str, known: &IndexMap<String, T>) {
        if !known.contains_key(name) {
            self.unknown(path, what, name, known.keys().map(String::as_str));
        }
    }

    fn at_most(&mut self, path: &str, what: &str, count: usize, most: usize) {
        if count > most {
            self.invalid(path, format!("too many {what}: the limit is {most}, found {count}"));
        }
    }

    fn share(&mut self, path: &str, share: Ratio) {
        if share > Ratio::ONE {
            self.invalid(path, format!("must be at most 100%, found {share}"));
        }
    }

    fn region(&mut self, path: &str, name: &str) {
        self.named(path, "region", name, &self.scenario.regions);
    }

    fn distribution(&mut self, path: &str, distribution: &Distribution) {
        self.model(path, distribution.validate());
        self.recorded(path, distribution);
    }

    fn recorded(&mut self, path: &str, distribution: &Distribution) {
        for recording in distribution.recordings() {
            if let Err(error) = self.inputs.failure(recording.file, recording.column.unwrap_or_default()) {
                self.push(Code::TraceFile, path, error);
            }
        }
    }

    fn weight(&mut self, path: &str, weight: f64) {
        if !(weight.is_finite() && weight >= 0.0) {
            self.invalid(path, format!("a weight must be finite and at least 0, found {weight}"));
        }
    }

    /// Checks that the sum of `weights` is positive and finite. `or_else` describes the effect of a zero sum.
    fn weights(&mut self, path: &str, weights: impl Iterator<Item = f64>, or_else: &str) {
        let total: f64 = weights.sum();
        if total == 0.0 {
            self.invalid(path, format!("at least one weight must be greater than 0, or {or_else}"));
        } else if total == f64::INFINITY {
            self.invalid(path, "the sum of the weights overflows; scale them down");
        }
    }

    fn named_service(&mut self, path: &str, name: &str) {
        self.named(path, "service", name, &self.scenario.services);
    }

    fn named_workload(&mut self, path: &str, name: &str) {
        self.named(path, "workload", name, &self.scenario.workloads);
    }

    fn endpoint(&mut self, path: &str, reference: &str) {
        let (service, endpoint) = split_reference(reference);
        let Some(found) = self.scenario.services.get(service) else {
            return self.named_service(path, service);
        };
        match endpoint {
            Some(endpoint) => {
                self.named(path, &format!("{service:?} endpoint"), endpoint, &found.endpoints);
                if let Some(version) = self.scenario.version_with(service, endpoint) {
                    let message = format!(
                        "endpoint {endpoint:?} exists only as a replacement in version {:?} of {service:?}",
                        version.name
                    );
                    self.advise(Code::InvalidValue, path, message, "call the endpoint that it replaces");
                }
            }
            None if found.default_endpoint().is_none() => {
                let known: Vec<&str> = found.endpoints.keys().map(String::as_str).collect();
                let message = format!("the endpoint of {service:?} must be specified (known: {})", known.join(", "));
                self.advise(Code::UnknownReference, path, message, "write \"service/endpoint\"");
            }
            _ => {}
        }
    }
}

/// The maximum number of replicas of one service. It guards against typos.
const REPLICAS_MAX: u32 = 100_000;
/// The maximum total number of known names that are searched for suggestions.
const COMPARED_MAX: usize = 100_000;
