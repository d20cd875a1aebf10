//! Converts the rows of a case file into experiments and checks, and maps the results back to a verdict per row.
//!
//! Rows and families that test the same system share the same runs.

use std::collections::BTreeMap;

use rayon::iter::{IntoParallelRefIterator, ParallelIterator};

use crate::case_result::{Case, is_in_sample};
use crate::csv_table::Row;
use crate::metric_comparison::{Check, examine};
use crate::steady_state_experiment::Experiment;

/// An experiment, and the checks on its results.
pub(crate) type Part = (Experiment, Vec<Check>);

/// The experiments that a row needs, or the error that prevents setting them up.
pub(crate) struct Plan {
    name: String,
    parts: Result<Vec<Part>, String>,
}

impl Plan {
    /// Creates the plan for the case called `name` from its experiments and their checks.
    pub(crate) fn new(name: String, parts: Vec<Part>) -> Plan {
        Plan { name, parts: Ok(parts) }
    }

    /// Creates a plan that reports `error`, for a file or case that cannot be set up.
    pub(crate) fn failed(error: impl std::fmt::Display) -> Plan {
        Plan { name: "the file".to_owned(), parts: Err(error.to_string()) }
    }
}

/// The largest allowed half-width of a confidence interval at utilisation `rho`, as a fraction of the value.
pub(crate) fn limit(rho: f64) -> f64 {
    if rho >= 0.95 { 0.05 } else { 0.02 }
}

/// Calls `plan` on each row of a CSV file to set up its experiments. The columns in `name` identify the row.
pub(crate) fn rows(file: &str, name: &[&str], plan: fn(&Row) -> Result<Vec<Part>, String>) -> Vec<Plan> {
    let rows = match Row::all(file) {
        Ok(rows) => rows,
        Err(error) => return vec![Plan::failed(error)],
    };
    let called = |row: &Row| {
        let columns = name.iter().map(|column| format!("{column} {}", row.label(column)));
        columns.collect::<Vec<_>>().join(", ")
    };
    rows.iter().map(|row| Plan { name: called(row), parts: row.run(plan) }).collect()
}

/// An experiment with all its checks, and the index of the plan that each check belongs to.
struct SharedExperiment<'a> {
    experiment: &'a Experiment,
    checks: Vec<Check>,
    plans: Vec<usize>,
}

/// Runs the experiments of the `plans` selected for this test run, and returns one result per plan. Identical
/// experiments run only once.
pub(crate) fn execute(plans: &[Plan]) -> Vec<Case> {
    let mut experiments: BTreeMap<String, SharedExperiment<'_>> = BTreeMap::new();
    for (index, plan) in plans.iter().enumerate().filter(|(_, plan)| is_in_sample(&plan.name)) {
        for (experiment, checks) in plan.parts.iter().flatten() {
            let key = format!("{experiment:?}");
            let shared = || SharedExperiment { experiment, checks: Vec::new(), plans: Vec::new() };
            let shared = experiments.entry(key).or_insert_with(shared);
            shared.checks.extend(checks.iter().cloned());
            shared.plans.extend(checks.iter().map(|_| index));
        }
    }
    let experiments: Vec<SharedExperiment<'_>> = experiments.into_values().collect();
    let results: Vec<_> = experiments.par_iter().map(|shared| examine(shared.experiment, &shared.checks)).collect();
    let mut errors: Vec<Vec<String>> =
        plans.iter().map(|plan| plan.parts.clone().err().into_iter().collect()).collect();
    for (shared, result) in experiments.iter().zip(results) {
        match result {
            Err(error) => shared.plans.iter().for_each(|&plan| errors[plan].push(error.clone())),
            Ok(verdicts) => {
                for (&plan, verdict) in shared.plans.iter().zip(verdicts) {
                    errors[plan].extend(verdict.err());
                }
            }
        }
    }
    let case = |(plan, mut errors): (&Plan, Vec<String>)| {
        errors.dedup();
        // Report a set-up error as a failure, even if sampling would have skipped the case.
        match errors.is_empty() {
            true => Case::sampled(&plan.name, || Ok(())),
            false => Case::new(&plan.name, || Err(errors.join("; "))),
        }
    };
    plans.iter().zip(errors).map(case).collect()
}
