//! Checks that only requests with recorded CPU time reach a `RecordedWork` step, and that all recorded CPU time is
//! used.
//!
//! These checks require that all references resolve and that the call graph has no cycle.

use std::collections::BTreeMap;

use super::Check;
use super::dependency_cycles::{self, Endpoint};
use crate::schema::{Scenario, Step, walk};
use crate::text::{Code, key};

impl Check<'_> {
    pub(super) fn recorded_work(&mut self) {
        let scenario = self.scenario;
        let mut search = Search { scenario, known: BTreeMap::new() };
        for (name, workload) in &scenario.workloads {
            let brings_work = workload.users.is_none() && workload.arrivals.bring_work();
            let done_at = workload.endpoints().find_map(|to| search.from(to));
            match done_at {
                Some(path) if !brings_work => self.missing_recorded_work(path, &format!("the requests of {name:?}")),
                Some(path) if scenario.estimate_over.is_some() => {
                    let message = "an estimate over a period draws its own requests, which have no recorded work";
                    let help = "use `Work(Empirical(file: …, column: …))` to draw from the recorded values";
                    self.advise(Code::InvalidValue, path, message, help);
                }
                None if brings_work => {
                    let path = format!("workloads.{}.arrivals.work", key(name));
                    let message = "`work` is unused: no endpoint that these requests reach has a `RecordedWork` step";
                    let help = "replace `Work(…)` with `RecordedWork` in the endpoint that does this work";
                    self.advise(Code::InvalidValue, path, message, help);
                }
                _ => {}
            }
        }
        for (name, service) in &scenario.services {
            let done_at = service.probed().find_map(|endpoint| search.from(&format!("{name}/{endpoint}")));
            if let Some(path) = done_at {
                self.missing_recorded_work(path, &format!("the probes of {name:?}"));
            }
        }
        for (name, component) in scenario.components.iter().filter(|(_, component)| component.connects_to().is_some()) {
            if let Some(path) = component.calls().into_iter().find_map(|(_, to)| search.from(to)) {
                self.missing_recorded_work(path, &format!("new connections of {name:?}"));
            }
        }
    }

    fn missing_recorded_work(&mut self, path: String, source: &str) {
        let help = "use a duration, such as `Work(\"20ms\")`, or name the recorded column: \
                    `arrivals: Times(file: …, column: …, work: \"cpu_ms\")`";
        let message = format!("{source} reach this step, but have no recorded work");
        self.advise(Code::InvalidValue, path, message, help);
    }
}

/// Finds the `RecordedWork` steps that an endpoint reaches, directly or through calls.
struct Search<'a> {
    scenario: &'a Scenario,
    /// Memoised results: for each endpoint, the path of the first `RecordedWork` step that it reaches, if any.
    known: BTreeMap<Endpoint, Option<String>>,
}

impl Search<'_> {
    fn from(&mut self, to: &str) -> Option<String> {
        let at = self.scenario.resolve(to)?;
        self.at(at)
    }

    fn at(&mut self, at: Endpoint) -> Option<String> {
        if let Some(known) = self.known.get(&at) {
            return known.clone();
        }
        let (name, service) = self.scenario.services.get_index(at.0).expect("resolved names exist");
        let (endpoint, steps) = service.endpoints.get_index(at.1).expect("resolved names exist");
        let own = recorded_work_in(&format!("services.{}.endpoints.{}", key(name), key(endpoint)), steps);
        let mut calls = dependency_cycles::calls(self.scenario, at).into_iter();
        let found = own.or_else(|| calls.find_map(|(called, _)| self.at(called)));
        self.known.insert(at, found.clone());
        found
    }
}

fn recorded_work_in(path: &str, steps: &[Step]) -> Option<String> {
    let mut found = None;
    walk(path, steps, &mut |path, step| {
        if matches!(step, Step::RecordedWork) {
            found.get_or_insert_with(|| path.to_owned());
        }
    });
    found
}
