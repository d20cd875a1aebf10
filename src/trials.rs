//! What `capacity`, `audit` and `review` share: running their trials within a budget, and resuming them.

use std::path::Path;
use std::time::Duration;

use gameday_studies::driver::{Driver, Store};

use crate::args::Trials;
use crate::console::Console;
use crate::interrupt::{self, Budget};
use crate::progress::StudyReporter;
use crate::threads;

/// The part of the wall-clock budget that is reserved for writing the results.
const RESERVED: Duration = Duration::from_millis(500);

/// Does `work` with a driver that has the threads, the budget and the progress display of `args`.
pub(crate) fn run<T: Send>(
    args: &Trials,
    store: &dyn Store,
    console: &Console,
    work: impl FnOnce(Driver<'_>, &StudyReporter) -> T + Send,
) -> anyhow::Result<T> {
    let threads = threads::pool(&args.execution.threads)?;
    let limit = (!args.sharing.is_shared()).then_some(args.limit.budget);
    let budget = Budget::new(limit);
    budget.reserve(RESERVED);
    let reporter = StudyReporter::new(args.execution.progress, console.is_quiet()).within(limit);

    let answer = budget.watch(|stop| {
        let driver = Driver { store, progress: &reporter, stop, takes_shortcuts: !args.no_shortcuts };
        threads.install(|| work(driver, &reporter))
    });
    reporter.finish();
    Ok(answer)
}

/// Says why the work has stopped early, and how to resume it from the results folder `place`.
pub(crate) fn how_to_resume(place: &Path) -> String {
    let cause = if interrupt::is_requested() { "interrupted" } else { "the budget ended" };
    format!("{cause}: completed runs are in {}; repeat the command to resume", place.display())
}
