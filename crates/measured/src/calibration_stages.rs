//! Runs the calibration stages twice. The first pass fits the first three quarters of the recording and validates the
//! result against the last quarter. The second pass fits the whole recording.

use std::collections::BTreeSet;
use std::path::Path;

use language::schema::Scenario;
use language::text::{Code, Diagnostics, Problem, Source};

use crate::base_scenario::{Base, Names};
use crate::fit::{fit, simulate};
use crate::formatting::{count, listed};
use crate::inferred_model::Model;
use crate::reconciliation::{Recorded, reconcile};
use crate::structure::{Evidence, Part, infer};
use crate::validate::{self, Comparison};
use crate::{Calibration, ImportSummary, scenario_writer, undetermined_values, unknown_ranges};

/// The typical number of simulations per fit, used to estimate progress.
const USUAL_RUNS: f64 = 6.0;

pub(crate) fn calibrate(
    source: &Source,
    folder: &Path,
    evidence: Evidence<'_>,
    progress: &dyn Fn(f64),
) -> Result<Calibration, Diagnostics> {
    let scenario = Scenario::without_extensions(source)?;
    if !scenario.services.is_empty() && !scenario.workloads.is_empty() {
        gameday_analysis::parse(source, folder)?;
    }
    let base = Base::new(source, &scenario)?;
    let runs = std::cell::Cell::new(0.0);
    let on_run = |done: f64| {
        runs.set(runs.get() + 1.0);
        progress(done + 0.5 * runs.get() / (runs.get() + USUAL_RUNS / 2.0));
    };
    let mut model = infer(&base, evidence, Part::All);
    if model.workloads.is_empty() && scenario.workloads.is_empty() {
        return Err(Diagnostics::locate(&[no_requests(evidence, &model)], source));
    }
    let evidence = Evidence { has_one_entry: Some(model.workloads.len() == 1), ..evidence };
    let held_out = hold_out(&base, folder, evidence, &|| on_run(0.0));
    runs.set(0.0);
    let (loaded, simulation) = fit(&base, &mut model, folder, &|| on_run(0.5))?;
    undetermined_values::add(&base, &mut model, simulation.as_ref());
    let names = Names::new(&loaded.scenario);
    let resolve = |name: &str| names.find(name).map(|service| names.all()[service].clone());
    let recorded = Recorded::count(evidence.telemetry, &resolve);
    let window = recorded.traffic.as_ref().map(|(period, _)| period);
    let cpu = window.map(|window| evidence.telemetry.metrics.cpu(Some(window), &resolve)).unwrap_or_default();
    let totals =
        simulation.as_ref().map(|run| reconcile(&recorded, &cpu, &loaded, run, &mut model)).unwrap_or_default();
    unknown_ranges::add(&base, (evidence.telemetry, &recorded), &resolve, &mut model);
    let validation = validate::verdict(held_out, Comparison::new(&model, &model, simulation.as_ref()));
    let source = Source::new(source.name(), scenario_writer::scenario(&base, &model, Some(&validation)));
    gameday_analysis::parse(&source, folder)?;
    let mut seen = BTreeSet::new();
    model.notes.retain(|note| seen.insert(note.clone()));
    Ok(Calibration {
        source,
        verdict: validation.verdict,
        summary: validation.summary,
        advice: validation.advice,
        is_held_out: validation.is_held_out,
        totals,
        entry_points: validation.entry_points,
        endpoints: validation.endpoints,
        unknowns: model.unknowns,
        notes: model.notes,
    })
}

/// Builds the error for telemetry that yields no workload. It lists the files that were read and why they were not
/// usable.
fn no_requests(evidence: Evidence<'_>, model: &Model) -> Problem {
    let read = |file: &ImportSummary| format!("{} {} in {}", count(file.count as f64), file.what, file.file);
    let mut help = vec![format!("read {}", listed(evidence.files.iter().map(read)))];
    help.extend(model.notes.iter().chain(model.unknowns.iter().map(|unknown| &unknown.limit)).cloned());
    help.push("a workload needs traces or log lines of clients' requests, or a request counter that rises".to_owned());
    Problem::new(Code::InvalidValue, "workloads", "the telemetry has no requests to make a workload of")
        .help(help.join("; "))
}

/// Fits the first part of the recording and compares it with the last; `None` if either has too few requests.
fn hold_out(base: &Base<'_>, folder: &Path, evidence: Evidence<'_>, on_run: &dyn Fn()) -> Option<Comparison> {
    let _span = tracing::debug_span!("hold_out").entered();
    let held_out = infer(base, evidence, Part::HeldOut);
    let is_enough = |workload: &crate::inferred_model::Workload| {
        workload
            .observed
            .latency
            .as_ref()
            .is_some_and(|latency| latency.count == 0.0 || latency.count >= validate::REQUESTS_MIN)
    };
    held_out.workloads.iter().any(is_enough).then_some(())?;
    let mut model = infer(base, evidence, Part::Training);
    // Discard errors here, because the later fit on the whole recording reports them.
    let (loaded, _) = fit(base, &mut model, folder, on_run).ok()?;
    Some(Comparison::new(&model, &held_out, simulate(&loaded, &held_out).as_ref()))
}
