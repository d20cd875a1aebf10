//! Lets `gameday compare` take results folders as input. Their recorded values are used wherever possible, and the user
//! is told when a folder has to be simulated again.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::Ordering;

use anyhow::bail;
use gameday_loader::text::Diagnostics;
use gameday_studies::driver::{Driver, MemoryStore, Record, Store};
use gameday_studies::study::gate::{self, Observed};
use gameday_studies::study::{
    CellName, Configurations, Fingerprint, Plan, Repeat, Replications, Request, Share, Study, analyse_with_summaries,
};
use sim_core::metric::{LATENCY_ALL_P99, LATENCY_P99};
use sim_core::metric_value::Metric;
use sim_core::rng::hash_name;

use crate::args::CompareArgs;
use crate::console::Console;
use crate::interrupt;
use crate::progress::StudyReporter;
use crate::study::{Ended, Session, StudyFolder};
use gameday_answers::compare::resilience_score_check;
use gameday_store::results_folder::{self, Kind};
use gameday_store::stored_run::RecordedRun;

/// The default number of replications per variant, used unless an option or a recorded results folder sets it.
const REPLICATIONS: u32 = 10;

/// The results folders that are inputs to a comparison. Call this type's methods in the order in which they are
/// defined.
pub(super) struct Recordings<'a> {
    args: &'a CompareArgs,
    console: &'a Console,
    /// The results folders whose recorded values are used instead of simulating, keyed by variant index.
    folders: BTreeMap<usize, Recording>,
}

struct Recording {
    run: RecordedRun,
    /// Whether this gameday build can simulate more replications and combine them with those recorded in the folder.
    can_extend: bool,
    /// The errors, such as missing data files, that prevent simulating this folder's scenario again.
    missing_data: Option<Diagnostics>,
}

impl<'a> Recordings<'a> {
    pub(super) fn read(args: &'a CompareArgs, console: &'a Console) -> anyhow::Result<Recordings<'a>> {
        let mut folders = BTreeMap::new();
        for (index, file) in args.files.iter().enumerate().filter(|(_, file)| super::is_folder(file)) {
            let is_run = results_folder::kind(Path::new(file)) == Some(Kind::Run);
            let reason = match is_run.then(|| RecordedRun::read(Path::new(file))).transpose()? {
                None => "it has no readable manifest.json",
                Some(run) if run.replications == 0 => "its run was interrupted",
                Some(run) if run.cells.is_empty() && run.has_pooled_latency => "cells/ is incomplete",
                Some(_) if !args.common().is_empty() || args.study.warm_up.is_some() => {
                    "the options change its scenario"
                }
                Some(run) => {
                    folders.insert(index, Recording { run, can_extend: false, missing_data: None });
                    continue;
                }
            };
            warn_simulated(file, reason, console);
        }
        Ok(Recordings { args, console, folders })
    }

    /// Loads the scenario of each variant. A folder's data files are needed only if it has to be simulated.
    /// Returns `None` after Ctrl-C.
    pub(super) fn load_scenarios(&mut self, request: &Request) -> Result<Option<Configurations>, Diagnostics> {
        let mut all = Configurations::default();
        for (index, variant) in request.variants.iter().enumerate() {
            if interrupt::is_requested() {
                return Ok(None);
            }
            match (all.add_file(&variant.file, &request.set, &variant.set), self.folders.get_mut(&index)) {
                (added, None) => added?,
                (Ok(()), Some(recording)) => recording.can_extend = recording.run.can_extend(&all.get(index)),
                (Err(errors), Some(recording)) => {
                    let Some(loaded) = recording.run.scenario_without_data()? else { return Err(errors) };
                    recording.missing_data = Some(errors);
                    all.add_loaded(loaded);
                }
            }
        }
        Ok(Some(all))
    }

    /// Chooses a replication count that every results folder can supply, so that none has to be simulated again. With
    /// `--fail-on-regression`, the count is at least two.
    pub(super) fn default_replications(&self) -> u32 {
        let only_folders = self.folders.len() == self.args.files.len() && self.args.set.is_empty();
        let limiting = self.folders.values().filter(|recording| only_folders || !recording.can_extend);
        let counts = limiting.map(|recording| recording.run.replications);
        counts.filter(|count| *count > 1 || self.args.fail_on_regression.is_none()).min().unwrap_or(REPLICATIONS)
    }

    /// Decides which results folders can supply the requested `replications`, and tells the user whether each is reused
    /// or simulated.
    pub(super) fn choose(&mut self, replications: &Replications) -> Result<(), Diagnostics> {
        let (wanted, needed) = match replications {
            Replications::Constant(count) => (*count, count.to_string()),
            Replications::Auto(precision) => (precision.cap, format!("up to {}", precision.cap)),
        };
        for (index, recording) in std::mem::take(&mut self.folders) {
            let file = &self.args.files[index];
            let run = &recording.run;
            let shortage = format!("it recorded {} of the {needed} replications needed", run.replications);
            if run.replications < wanted && !recording.can_extend {
                warn_simulated(file, &shortage, self.console);
                recording.missing_data.map_or(Ok(()), Err)?;
                continue;
            } else if run.replications < wanted {
                self.console.note(&format!("{file}: {shortage}; simulating the rest"));
            } else if run.cells.is_empty() && run.replications > 1 {
                let why = if run.is_format1 { "an earlier release wrote it" } else { "cells/ is incomplete" };
                self.console.warning(&format!(
                    "{file} has only the recorded means of its replications ({why}). They are compared unpaired, which \
                     can miss small differences. Pass its scenario.ron to simulate it again"
                ));
            } else if run.replications > wanted {
                self.console.note(&format!("{file}: using {wanted} of its {} recorded replications", run.replications));
            }
            self.folders.insert(index, recording);
        }
        if wanted == 1 && self.args.study.reps.is_none() {
            self.console.note("only one replication per variant; pass --reps 10 to get confidence intervals");
        }
        Ok(())
    }

    /// Adapts `plan` to use the recorded results. Removes and returns the default metrics that a results folder lacks.
    pub(super) fn adapt(&self, plan: &mut Plan) -> anyhow::Result<Vec<Metric>> {
        let mut dropped = Vec::new();
        for (index, Recording { run, .. }) in self.folders.iter().filter(|(_, recording)| !recording.can_extend) {
            // Fingerprint the recorded values instead of the scenario, because two gameday versions may give different
            // results for the same scenario.
            let content: String = run.cells.iter().map(Record::text).collect();
            plan.points[*index].fingerprint = Fingerprint(hash_name(&content));
            // If the folder lacks `latency_all.p99`, compare `latency.p99` instead. Otherwise a regression gate would
            // ignore latency entirely.
            for metric in plan.metrics.iter_mut().filter(|metric| !run.has(metric)) {
                let is_default = self.args.study.metric.is_empty() && self.args.study.goal.is_none();
                if is_default
                    && metric.name == LATENCY_ALL_P99
                    && plan.limits.iter().all(|limit| limit.metric != *metric)
                {
                    dropped.push(metric.clone());
                    metric.name = LATENCY_P99.to_owned();
                }
            }
            for metric in plan.metrics.extract_if(.., |metric| !run.has(metric)) {
                let is_required = !self.args.study.metric.is_empty()
                    || plan.goal.iter().any(|goal| goal.metric == metric)
                    || plan.limits.iter().any(|limit| limit.metric == metric)
                    || matches!(plan.repeat, Repeat::Until(..));
                if is_required {
                    bail!(
                        "{} was written by an earlier release, which did not record {}; pass its scenario.ron to \
                         simulate it again",
                        run.folder.display(),
                        metric.label()
                    );
                }
                dropped.push(metric);
            }
        }
        Ok(dropped)
    }

    /// Simulates the variants that have no recorded results, and analyses all variants. Also returns each variant's
    /// check results and harm.
    pub(super) fn run(
        &self,
        session: &Session<'_>,
        prepared: &Study,
        place: Option<&StudyFolder>,
    ) -> anyhow::Result<(Ended, Vec<Observed>)> {
        let plan = &prepared.plan;
        let mut rest = prepared.clone();
        let recorded = MemoryStore::new(gate::REPLICATIONS_MAX);
        let mut summaries = Vec::new();
        for (&index, Recording { run, .. }) in &self.folders {
            for (cell, replication) in run.cells.iter().zip(0..) {
                let name = CellName { point: plan.points[index].fingerprint, replication };
                match place {
                    Some(place) => place.cells.save(name, cell)?,
                    None => recorded.insert(name, cell),
                }
            }
            if run.cells.is_empty() {
                rest.plan.points.remove(index - summaries.len());
                rest.configurations.remove(index - summaries.len());
                summaries.push((index, run.summary(&plan.metrics, &prepared.configurations.get(index).scenario)?));
            }
        }
        let store = place.map_or(&recorded as &dyn Store, |place| &place.cells);
        // If the replication count is fixed, evaluate the checks first, so that the metric comparison can reuse their
        // runs.
        let mut observed = None;
        if let Repeat::Times(count) = plan.repeat {
            observed = self.observe(session, prepared, count, store)?;
            if observed.is_none() {
                return Ok((Ended::Stopped, Vec::new()));
            }
        }
        let ended = session.run(&rest, store, Share::ALL, |samples| {
            summaries.iter().for_each(|(index, _)| samples.insert(*index, Vec::new()));
            analyse_with_summaries(plan, samples, &summaries)
        })?;
        if let (None, Ended::Results(results, _)) = (&observed, &ended) {
            let count = results.points.iter().map(|point| point.replications).min().unwrap_or(1);
            observed = self.observe(session, prepared, count, store)?;
        }
        Ok(observed.map_or((Ended::Stopped, Vec::new()), |observed| (ended, observed)))
    }

    /// Evaluates each variant against the combined checks of all variants, over `count` replications. Returns `None` if
    /// interrupted.
    fn observe(
        &self,
        session: &Session<'_>,
        prepared: &Study,
        count: u32,
        store: &dyn Store,
    ) -> anyhow::Result<Option<Vec<Observed>>> {
        let checks = gate::all_checks(&prepared.configurations);
        let reporter = StudyReporter::new(self.args.study.execution.progress, self.console.is_quiet());
        let observe = |index: usize| -> anyhow::Result<Option<Observed>> {
            let loaded = &*prepared.configurations.get(index);
            if let Some(Recording { run, can_extend, missing_data }) = self.folders.get(&index) {
                let own = &loaded.scenario.expect;
                let lacks_checks = *own != checks
                    && gate::applicable_with(&loaded.scenario, &loaded.inputs, &checks)
                        .iter()
                        .any(|check| !own.contains(check));
                let is_enough = !lacks_checks && (!can_extend || run.replications == count);
                if is_enough || missing_data.is_some() {
                    return run.observed(count, self.folders.len() < prepared.plan.points.len()).map(Some);
                }
                if lacks_checks {
                    let file = &self.args.files[index];
                    self.console.warning(&format!("simulating {file} to evaluate checks that it did not record"));
                }
            }
            // Do not mix replications stored by another gameday version with new ones.
            let is_foreign = self.folders.get(&index).is_some_and(|recording| !recording.can_extend);
            let store = if is_foreign { &() } else { store };
            Ok(session.threads.install(|| {
                Observed::simulate(
                    (loaded, prepared.plan.points[index].fingerprint),
                    &checks,
                    count,
                    Driver::new(store, &reporter, session.stop),
                )
            })?)
        };
        let minimums = resilience_score_check::minimums(&prepared.configurations);
        let judge = |index: usize| -> anyhow::Result<Option<Observed>> {
            let Some(mut observed) = observe(index)? else { return Ok(None) };
            let recording = self.folders.get(&index);
            if let Some((size, verdict)) = recording.map(|recording| recording.run.sample()).transpose()?.flatten() {
                observed.add_sample(size, verdict);
            }
            if minimums.is_empty() {
                return Ok(Some(observed));
            }

            let mut score = recording.map(|recording| recording.run.resilience_score()).transpose()?.flatten();
            if score.is_none() && recording.is_none_or(|recording| recording.missing_data.is_none()) {
                if recording.is_some() {
                    let file = &self.args.files[index];
                    self.console.warning(&format!("simulating {file} for a resilience score, which it did not record"));
                }
                let loaded = &*prepared.configurations.get(index);
                score = session.threads.install(|| resilience_score_check::score(loaded, &reporter, session.stop));
            }
            resilience_score_check::judge(&mut observed, &minimums, score);
            Ok((!session.stop.load(Ordering::Relaxed)).then_some(observed))
        };
        let observed = (0..prepared.configurations.len()).map(judge).collect();
        reporter.finish();
        observed
    }
}

fn warn_simulated(folder: &str, reason: &str, console: &Console) {
    console.warning(&format!("simulating {folder} again, because {reason}. Its recorded values are not used"));
}
