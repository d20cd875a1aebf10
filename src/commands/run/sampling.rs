//! Simulates the replications of `gameday run`, and stores each stated one as soon as it ends.

use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use gameday_analysis::assessment::Schedule;
use gameday_analysis::cell::{CellName, Fingerprint};
use gameday_analysis::record::RunRecord;
use gameday_analysis::report::{self, SampledReport, Sampling};
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use sim_core::sample::Sample;

use crate::args::{Repetitions, RunArgs};
use crate::console::Console;
use crate::progress::Reporter;
use crate::{replication, threads};
use gameday_store::results_folder::Folder;

/// Returns the scenario that has only the replication which `--replication` selects, if any.
pub(super) fn select(loaded: Loaded, args: &RunArgs) -> Result<Loaded, Diagnostics> {
    let Some(number) = args.replication else { return Ok(loaded) };

    let overrides = replication::overrides(loaded.scenario.seed, number);
    if args.file == super::STANDARD_INPUT {
        return gameday_analysis::load_from(&mut loaded.text.as_bytes(), "standard input", &overrides);
    }
    gameday_analysis::load(&args.file, &[args.all_overrides(), overrides.into()].concat())
}

/// Runs the sample that `args` ask for, and writes the stored runs to `folder`. `seed` is the one that the user knows.
pub(super) fn simulate(
    (loaded, seed): (&Loaded, u64),
    args: &RunArgs,
    folder: &mut Folder,
    console: &Console,
    stop: &AtomicBool,
) -> anyhow::Result<SampledReport> {
    let schedule = match args.reps {
        None if args.replication.is_none() => Schedule::of_run(args.cap),
        Some(Repetitions::Auto) => Schedule::of_test(args.cap),
        _ => Schedule::EXACT,
    };

    let point = Fingerprint::of(loaded);
    let store = Mutex::new((folder, Ok(())));
    let keep = |replication, record: RunRecord| {
        let (name, text) = gameday_store::cells::of_run(CellName { point, replication }, &record);
        let (folder, written) = &mut *store.lock().expect("writing does not panic");
        if written.is_ok() {
            *written = folder.write(&name, text);
        }
    };

    let sampling = Sampling { schedule, are_stated: args.reps.is_some(), keep: &keep };
    let reporter = Reporter::new(args.execution.progress, console.is_quiet(), loaded.scenario.replications);
    let mut report =
        threads::pool(&args.execution.threads)?.install(|| report::sample(loaded, sampling, &reporter, stop));
    reporter.finish();
    store.into_inner().expect("writing does not panic").1?;

    if let Some(number) = args.replication {
        report.run.results.seed = seed;
        report.explanation.seed = seed;
        report.explanation.sample = Some(Sample { replications: 1, described: number.get() - 1, is_final: true });
    }
    Ok(report)
}
