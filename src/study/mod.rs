//! Code shared by the subcommands that run studies: applies the options, runs the plan and prints the results.

mod confirmation;
mod dry_run_estimate;
mod study_folder;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

pub(crate) use self::confirmation::{StudiedScenario, confirmation};
use anyhow::Context;
pub(crate) use dry_run_estimate::describe;
pub(crate) use gameday_answers::study::{Addition, StudyVerdict, rank};
use gameday_loader::text::Diagnostics;
use gameday_studies::driver::{Driver, Store};
use gameday_studies::study::{
    Contrast, Finished, Plan, Replications, Request, Sample, Share, Study, StudyAssessment, Work,
};
use rayon::ThreadPool;
use serde_json::json;
use sim_core::study::{Point, StudyResults};
pub(crate) use study_folder::StudyFolder;

use crate::args::{Format, StudyArgs, SweepGate};
use crate::console::Console;
use crate::exit::{Exit, Judgement};
use crate::progress::StudyReporter;
use crate::{interrupt, shell_command};
use gameday_store::format::{marked, merged};

/// The options and resources of a running study.
pub(crate) struct Session<'a> {
    pub(crate) args: &'a StudyArgs,
    pub(crate) console: &'a Console,
    pub(crate) stop: &'static AtomicBool,
    pub(crate) threads: ThreadPool,
}

/// How a study ended.
pub(crate) enum Ended {
    /// The study is complete. Holds its results, and the samples of each configuration.
    Results(Box<StudyResults>, Vec<Vec<Sample>>),
    /// The study is incomplete. Holds the number of runs that remain for other shards.
    Missing(usize),
    Stopped,
}

impl<'a> Session<'a> {
    pub(crate) fn begin(args: &'a StudyArgs, console: &'a Console) -> anyhow::Result<Session<'a>> {
        Ok(Session {
            args,
            console,
            stop: interrupt::listen()?,
            threads: crate::threads::pool(&args.execution.threads)?,
        })
    }

    /// Applies the command-line options to `request` and prepares the study of `files`. Returns `None` if interrupted.
    pub(crate) fn prepare(&self, request: Request, files: &[String]) -> Result<Option<Study>, Diagnostics> {
        let request = self.with_options(request, files);
        self.threads.install(|| request.study(self.stop))
    }

    /// Prints the errors or warnings of a prepared study. Returns the exit code if the command ends here.
    pub(crate) fn accept(&self, prepared: Result<Option<Study>, Diagnostics>) -> Result<Study, Exit> {
        let study = prepared.map_err(|diagnostics| {
            self.console.diagnostics(&diagnostics);
            Exit::Invalid
        })?;
        study
            .inspect(|study| self.qualify(study))
            .filter(|_| !interrupt::is_requested())
            .ok_or_else(|| self.stopped(None))
    }

    /// Applies the command-line options to `request`. `files` are the input files, for the command that reproduces the
    /// study.
    pub(crate) fn with_options(&self, mut request: Request, files: &[String]) -> Request {
        request.command = shell_command::command(files);
        if !self.args.metric.is_empty() {
            request.metrics.clone_from(&self.args.metric);
        }
        request.limits.extend(self.args.subject_to.iter().cloned());
        request.goal = self.args.goal.clone().or(request.goal);
        request.warm_up = self.args.warm_up.or(request.warm_up);
        request.replications = self.args.replications(&request.replications);
        request
    }

    /// Runs this process's shard of the plan, reusing stored runs, and builds the results with `analyse`.
    pub(crate) fn run(
        &self,
        prepared: &Study,
        store: &dyn Store,
        share: Share,
        analyse: impl FnOnce(&mut Vec<Vec<Sample>>) -> StudyResults,
    ) -> anyhow::Result<Ended> {
        let reporter = StudyReporter::new(self.args.execution.progress, self.console.is_quiet());
        let work = Work { plan: &prepared.plan, driver: Driver::new(store, &reporter, self.stop), share };
        let finished = self.threads.install(|| work.run_on(&prepared.configurations));
        reporter.finish();
        Ok(match finished.context("cannot continue the study")? {
            Finished::Whole(mut samples) => {
                let results = analyse(&mut samples);
                self.note_empty(&results);
                Ended::Results(Box::new(results), samples)
            }
            Finished::Missing(missing) => Ended::Missing(missing),
            Finished::Stopped => Ended::Stopped,
        })
    }

    /// Prints a note for each configuration that produced no metrics.
    fn note_empty(&self, results: &StudyResults) {
        let is_empty = |point: &&Point| point.estimates.iter().all(|estimate| estimate.mean.is_nan());
        for point in results.points.iter().filter(is_empty) {
            self.console.note(&format!(
                "`{}` has no metrics: no request succeeded, or the run exceeded the simulation size limit",
                point.label
            ));
        }
    }

    /// Warns about modelling caveats, cost constraints that lack a price, and configurations that never reach a steady
    /// state.
    fn qualify(&self, prepared: &Study) {
        self.console.caveats(prepared.configurations.iter().take_while(|_| !interrupt::is_requested()));
        for limit in &prepared.plan.limits {
            let named = limit.text.split(['<', '>']).next().unwrap_or_default().trim();
            if named.rsplit('.').next() == Some(sim_core::metric::COST) && limit.metric.name != sim_core::metric::COST {
                let instead = limit.metric.label();
                self.console.warning(&format!("there is no price for {named}, so `{}` limits {instead}", limit.text));
            }
        }
        let unsettled = &prepared.plan.unsettled;
        if let Some(first) = unsettled.first() {
            self.console.note(&format!(
                "{} of {} configurations, such as `{}`, reach no steady state; they use the warm-up of the others",
                unsettled.len(),
                prepared.plan.points.len(),
                prepared.plan.points[*first].label
            ));
        }
    }

    /// Reports that the study was interrupted, and returns the exit code.
    pub(crate) fn stopped(&self, place: Option<&StudyFolder>) -> Exit {
        stopped(place, self.console)
    }
}

/// Reports where an interrupted study has stored its completed runs, and returns the exit code.
pub(crate) fn stopped(place: Option<&StudyFolder>, console: &Console) -> Exit {
    match place {
        Some(place) => {
            let path = place.path().display();
            let earlier = if place.has_results() { ", next to earlier results" } else { "" };
            console.note(&format!("interrupted: completed runs are in {path}{earlier}; repeat the command to resume"));
        }
        None => console.note("interrupted"),
    }
    Exit::Interrupted
}

/// Saves a study's results in its folder, if it has one, and prints them even if saving fails.
///
/// After Ctrl-C the results are printed, but the report is not written.
pub(crate) fn save_and_print(
    results: &StudyResults,
    (plan, addition): (&Plan, Addition),
    place: Option<StudyFolder>,
    console: &Console,
    print: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<Exit> {
    let kept = place.map(|place| place.finish(results, (plan, addition), console)).transpose();
    print()?;
    match kept? {
        Some(Ok(path)) => console.report(&path.join("report.html")),
        Some(Err(unfinished)) => return Ok(stopped(Some(&unfinished), console)),
        None if interrupt::is_requested() => return Ok(stopped(None, console)),
        None => {}
    }
    Ok(Exit::Pass)
}

/// Saves and prints a complete sweep with its verdict, and returns the exit code.
pub(crate) fn conclude_sweep(
    (plan, samples, results): (&Plan, &[Vec<Sample>], &StudyResults),
    (scenario, place): (&StudiedScenario, StudyFolder),
    (format, gate): (Format, &SweepGate),
    console: &Console,
) -> anyhow::Result<Exit> {
    let verdict = StudyVerdict::new(
        plan,
        results,
        StudyAssessment::new(plan, samples, results),
        Some(Contrast::new(plan, samples, results)),
    );
    let print = || {
        console.result(&match format {
            Format::Json => format!("{:#}\n", marked(merged(json!(results), verdict.json()))),
            Format::Human => console.fit(|width, color| verdict.text(console.is_verbose(), width, color)),
        })?;
        scenario.suggest_test(&verdict, (results, plan), console);
        Ok(())
    };
    let judgement = Judgement::new(verdict.verdict, verdict.is_judged);
    Ok(match save_and_print(results, (plan, verdict.addition("sweep", results, plan)), Some(place), console, print)? {
        Exit::Pass if !gate.no_fail => gate.inconclusive.exit(judgement, Exit::CheckFailed, console),
        exit => exit,
    })
}

/// The default results folder, `results/NAME-sweep`. The suffix separates it from a run of the same scenario.
pub(crate) fn default_folder(file: &str) -> PathBuf {
    let mut name = Path::new(file).file_stem().unwrap_or_default().to_owned();
    name.push("-sweep");
    Path::new("results").join(name)
}

impl StudyArgs {
    /// Returns the replication settings from the command line. `given` holds the study's own settings, which are the
    /// fallback.
    fn replications(&self, given: &Replications) -> Replications {
        use crate::args::Repetitions;
        match (self.reps, self.ci_width, given) {
            (Some(Repetitions::Times(times)), ..) => Replications::Constant(times),
            (None, None, given) => given.clone(),
            (_, width, given) => {
                let mut precision = match given {
                    Replications::Auto(precision) => precision.clone(),
                    Replications::Constant(_) => Default::default(),
                };
                precision.ci_width = width.unwrap_or(precision.ci_width);
                precision.cap = self.cap.unwrap_or(precision.cap);
                precision.least = precision.least.min(precision.cap);
                Replications::Auto(precision)
            }
        }
    }
}
