//! Runs the calibration stages twice. The first pass fits the first three quarters of the recording and validates the
//! result against the last quarter. The second pass fits the whole recording.
//!
//! The final scenario is that of the second pass, so that it has the rare routes of the last quarter too. Calibration
//! starts from a scenario, not from the description of an import, because `--into` has only a scenario.
//!
//! Queueing time is removed by simulation, unless spans show the wait, because a formula would not cover pools, event
//! loops or CPU limits. Missing evidence gives the lower capacity: for example, a service's own time counts as CPU
//! time.

use std::collections::BTreeSet;
use std::path::Path;

use gameday_loader::schema::Scenario;
use gameday_loader::text::{Code, Diagnostics, Problem, Source};
use gameday_loader::unknown_values::{HOST, set_host};
use gameday_syntax::tree::Item;
use telemetry::Interval;
use telemetry::load_tests::LoadTest;

use crate::base_scenario::{Base, Names};
use crate::duration_statistics::quantile;
use crate::fit::{fit, simulate};
use crate::formatting::{count, listed};
use crate::inferred_model::Model;
use crate::pauses::{EXACT_S, cpu_outside_gaps};
use crate::reconciliation::{Recorded, reconcile};
use crate::structure::{Evidence, Part, infer};
use crate::validate::{self, Comparison};
use crate::verification::narrowing::narrow;
use crate::{Calibration, ImportSummary, scenario_writer, undetermined_values, unknown_ranges};

/// The typical number of simulations per fit, used to estimate progress.
const USUAL_RUNS: f64 = 6.0;

pub(crate) fn calibrate(
    source: &Source,
    folder: &Path,
    evidence: Evidence<'_>,
    tests: &[(String, LoadTest)],
    progress: &dyn Fn(f64),
) -> Result<Calibration, Diagnostics> {
    let cleaned = crate::background_cpu::removed(source);
    let source = cleaned.as_ref().unwrap_or(source);
    let scenario = Scenario::from_source(source)?;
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
    let cpu = window.map(|_| cpu_outside_gaps(&evidence.telemetry.metrics, (window, &recorded.gaps), &resolve));
    let cpu = cpu.unwrap_or_default();
    let totals =
        simulation.as_ref().map(|run| reconcile(&recorded, &cpu, &loaded, run, &mut model)).unwrap_or_default();
    unknown_ranges::add(&base, (evidence.telemetry, &recorded), &resolve, simulation.as_ref(), &mut model);
    for (name, test) in tests {
        let draft = Source::new(source.name(), scenario_writer::draft(&base, &model)?);
        narrow(draft, folder, (name, test), &mut model, &|| on_run(0.5))?;
    }
    // The fitted times depend on the host, so a host that is now known needs a new fit.
    if let Some(cores) = model.narrowed.get(HOST).filter(|[low, high]| low == high).and_then(|own| own[0].parse().ok())
    {
        let mut tree = Item::parse(source)?;
        set_host(&mut tree, cores);
        let source = Source::new(source.name(), tree.file_like(source.text()));
        let mut calibration = calibrate(&source, folder, evidence, tests, progress)?;
        calibration.notes.insert(0, format!("the higher load shows that the host's number of cores is {cores}"));
        return Ok(calibration);
    }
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

/// The traffic of the busiest entry point as a load test. `None` if its rate is unknown.
pub(crate) fn load_test(source: &Source, evidence: Evidence<'_>, seconds: f64) -> Option<LoadTest> {
    let scenario = Scenario::from_source(source).ok()?;
    let model = infer(&Base::new(source, &scenario).ok()?, evidence, Part::All);
    let observed = model.workloads.iter().map(|own| &own.observed).max_by(|a, b| a.count.total_cmp(&b.count))?;
    let count = observed.rate? * seconds;
    let (period, mut arrivals) = Recorded::count(evidence.telemetry, &|name| Some(name.to_owned())).traffic?;
    // The counts per second show whether the load was even, random or in bursts.
    let mut counts = vec![0.0; seconds.ceil() as usize];
    arrivals.retain(|own| own.length <= EXACT_S);
    for arrival in &arrivals {
        counts.get_mut((arrival.start - period.start) as usize).into_iter().for_each(|own| *own += arrival.count);
    }
    let total = Some(counts.iter().sum::<f64>()).filter(|total| *total > 0.0)?;
    let second = |(at, own): (usize, &f64)| Interval { start: at as f64, length: 1.0, count: own * count / total };
    // A latency without the wait for a worker says little about an overload.
    let samples = observed.latency.iter().filter(|own| observed.includes_queue && !own.samples.is_empty());
    let quantiles = samples.flat_map(|own| [0.5, 0.95, 0.99].map(|share| (share, quantile(&own.samples, share))));
    Some(LoadTest {
        arrivals: counts.iter().enumerate().map(second).collect(),
        failed: count * observed.failed.unwrap_or(0.0),
        quantiles: quantiles.collect(),
        ..LoadTest::default()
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
