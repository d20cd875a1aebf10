//! `gameday test`: runs every scenario under some paths, in each of its environments and experiments. See
//! docs/guides/ci.md.

mod watch;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use anyhow::{Context, ensure};
use gameday_loader::text::Diagnostics;
use gameday_syntax::composition::Combination;
use rayon::ThreadPool;
use reports::suite::{Outcome, Status, Suite};
use serde_json::json;
use sim_core::results::Verdict;

use super::run::ci;
use crate::args::{Format, TestArgs};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::progress::StudyReporter;
use crate::{interrupt, shell_command, threads};
use gameday_answers::incident_facts::incident_facts;
use gameday_store::Cells;
use gameday_store::format::marked;
use gameday_store::results_folder::{self, Kind};
use gameday_suite::discover::{Subject, Test};
use gameday_suite::execute::Judged;
use gameday_suite::prepared::Index;
use gameday_suite::snapshot::Differences;
use gameday_suite::{Options, discover, execute, snapshot};

pub(crate) fn test(args: &TestArgs, console: &Console) -> anyhow::Result<Exit> {
    ci::invalidate_junit(args.junit.as_deref())?;
    let session = Session {
        args,
        options: options(args),
        console,
        stop: interrupt::listen()?,
        threads: threads::pool(&args.execution.threads)?,
    };
    if args.watch { watch::watch(&session) } else { session.run(&mut drop) }
}

fn options(args: &TestArgs) -> Options {
    Options {
        paths: args.paths.clone(),
        filter: args.filter.clone(),
        only: Combination { environment: args.env.clone(), experiment: args.experiment.clone() },
        shard: args.shard,
        set: args.set.clone(),
        estimate: args.over.overrides(),
        update: args.update,
        tolerance: args.tolerance,
        cap: args.cap,
    }
}

struct Session<'a> {
    args: &'a TestArgs,
    options: Options,
    console: &'a Console,
    stop: &'a AtomicBool,
    threads: ThreadPool,
}

impl Session<'_> {
    /// Runs the tests once. Calls `on_input` for each file that they read.
    fn run(&self, on_input: &mut dyn FnMut(PathBuf)) -> anyhow::Result<Exit> {
        let Session { args, console, .. } = self;
        let index = Index::read(&args.out);
        let found = self.threads.install(|| discover::discover(&self.options, &index))?;
        found.inputs.into_iter().for_each(on_input);
        found.bases.iter().for_each(|file| {
            console.note(&format!("{file} is not a test: other files extend it; name it to test it too"))
        });
        ensure!(found.total > 0, "found no test; `gameday new service --out shop.ron` creates a scenario");
        ensure!(found.matching > 0, "none of the {} tests matches; `gameday test --list` has their names", found.total);
        found.warnings.iter().for_each(|warning| console.warning(warning));
        let tests = found.tests;
        ensure!(!tests.is_empty(), "this shard has none of the {} tests; use fewer shards", found.matching);
        let mut errors = Vec::new();
        for error in tests.iter().filter_map(|test| test.subject.errors()).flat_map(|errors| &errors.0) {
            errors.extend((!errors.contains(error)).then(|| error.clone()));
        }
        let is_invalid = !errors.is_empty();
        if is_invalid {
            console.diagnostics(&Diagnostics(errors));
        }
        if args.list {
            let names = tests.iter().map(|test| &test.name);
            console.result(&match args.format {
                Format::Json => format!("{:#}\n", json!(Vec::from_iter(names))),
                Format::Human => names.map(|name| format!("{name}\n")).collect(),
            })?;
            return Ok(if is_invalid { Exit::Invalid } else { Exit::Pass });
        }
        let valid = || tests.iter().filter_map(|test| Some((test, test.subject.valid()?)));
        let warnings = valid().flat_map(|(test, own)| own.summary.warnings.iter().map(|text| (&test.file, text)));
        BTreeSet::from_iter(warnings)
            .iter()
            .for_each(|(file, text)| console.warning(&format!("{}: {text}", file.display())));
        if !args.set.is_empty() && tests.iter().any(|test| test.needs_snapshot) {
            console.note("the snapshots are not compared, because --set changes the scenarios");
        }
        results_folder::check(&args.out, Kind::Tests)?;
        ci::check_files(args.junit.as_deref(), args.github_summary.as_deref(), &args.out)?;
        let cells = Cells::begin(&args.out, Kind::Tests)?;
        index.extend(valid().map(|(_, own)| own), &cells.folder).context("cannot save the index of scenarios")?;
        let reporter = StudyReporter::new(args.execution.progress, console.is_quiet());
        let judged = self.threads.install(|| execute::judge(&tests, &self.options, &cells, &reporter, self.stop));
        reporter.finish();
        let Some(judged) = judged.context("cannot save a completed run")? else {
            console.note("interrupted: repeat the command to resume");
            return Ok(Exit::Interrupted);
        };
        // An invalid file may extend others, which would then be taken for tests and get snapshots.
        let updates = args.update && !is_invalid;
        if args.update && is_invalid {
            console.note("no snapshot was updated, because a file is invalid");
        }
        let outcomes = tests.iter().zip(&judged).map(|(test, judged)| self.outcome(test, judged.as_ref(), updates));
        let suite = Suite::new(outcomes.collect::<anyhow::Result<_>>()?, found.bases);
        self.report(&suite, cells)?;
        if judged.iter().flatten().any(|judged| judged.assessment.needs_replications()) {
            console.note("more replications may decide an inconclusive test: raise --cap");
        }
        let has = |status: Status| suite.tests.iter().any(|test| test.status == status);
        Ok(match FailOn::AnythingButPass.exit(suite.verdict, Exit::CheckFailed) {
            _ if has(Status::Invalid) => Exit::Invalid,
            Exit::CheckFailed if !has(Status::Fail) && !has(Status::Inconclusive) => Exit::Regression,
            exit => exit,
        })
    }

    fn outcome(&self, test: &Test, judged: Option<&Judged>, updates: bool) -> anyhow::Result<Outcome> {
        let mut outcome = Outcome::new(&test.name, &test.file.to_string_lossy());
        if let Some(Judged { assessment, .. }) = judged {
            outcome.set_assessment(&assessment.check_results(), assessment.conditions(), assessment.replications());
            let example = assessment.example().filter(|_| assessment.verdict() == Verdict::Fail);
            outcome.command = self.command(test, example, assessment.replications());
            outcome.claim = assessment.claim();
            outcome.incident = incident_facts(assessment);
        }
        if let Some(errors) = test.subject.errors() {
            outcome.status = Status::Invalid;
            outcome.reasons = errors.0.iter().map(|error| error.message.clone()).collect();
            return Ok(outcome);
        }
        if let Some(error) = judged.and_then(|judged| judged.error.clone()) {
            outcome.status = Status::Invalid;
            outcome.reasons = vec![error];
            return Ok(outcome);
        }

        let mut differences = Differences::default();
        if self.args.set.is_empty() {
            differences = snapshot::differences(test, judged, &self.options)?;
        }
        outcome.changes = differences.changes;
        if differences.is_earlier && !updates {
            self.console.note(&format!(
                "{} is from an earlier release, and misses changes that only some replications show; rewrite it with \
                 `gameday test --update`",
                test.snapshot.display()
            ));
        }
        if updates {
            let is_outdated = differences.is_earlier || differences.is_smaller || !outcome.changes.is_empty();
            let action = snapshot::update(&test.snapshot, judged, is_outdated)?;
            action.into_iter().for_each(|action| self.console.note(&format!("{action} {}", test.snapshot.display())));
            outcome.changes.clear();
        }
        if matches!(test.subject, Subject::Deleted) {
            outcome.status = Status::Pass;
        }
        if outcome.status == Status::Pass && !outcome.changes.is_empty() {
            outcome.status = Status::Changed;
            if let Some(example) = differences.example {
                outcome.command = self.command(test, Some(example as u32), outcome.replications);
            }
        }
        Ok(outcome)
    }

    /// The command that opens the replication `example` of a test, or else repeats all its `replications`.
    fn command(&self, test: &Test, example: Option<u32>, replications: u32) -> String {
        let overrides = [test.combination.overrides(), self.args.set.clone()].concat();
        let period = test.subject.valid().and_then(|prepared| prepared.summary.estimate_over);
        let (name, options) = match (period, example) {
            (Some(period), _) => ("availability", format!("--over {period}")),
            (None, Some(index)) => ("run", format!("--replication {}", index + 1)),
            (None, None) => ("run", format!("--reps {replications}")),
        };
        format!("{} {options}", shell_command::suggested(name, &test.file, &overrides))
    }

    /// Prints the outcomes, and writes the index page and the files for CI.
    fn report(&self, suite: &Suite, cells: Cells) -> anyhow::Result<()> {
        let Session { args, console, .. } = self;
        let data = format!("{:#}\n", marked(json!(suite)));
        console.result(&match args.format {
            Format::Json => data.clone(),
            Format::Human => console.fit(|width, color| suite.text(width, color)),
        })?;
        let _turn = cells.lock_results()?;
        let mut folder = cells.folder;
        if !folder.has_already("tests.json", &data) {
            folder.write("tests.json", data)?;
            folder.write("index.html", reports::html::suite(suite))?;
            folder.finish(Kind::Tests.manifest(), &|text| console.warning(text))?;
        }
        let junit = args.junit.as_deref().map(|path| (path, suite.junit()));
        ci::write_files(junit, args.github_summary.as_deref().map(|path| (path, suite.markdown())))?;
        console.report(&args.out.join("index.html"));
        if suite.tests.iter().any(|test| test.status == Status::Changed) {
            console.note("if the changes are intended, accept them with `gameday test --update`");
        }
        Ok(())
    }
}
