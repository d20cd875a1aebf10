//! `gameday merge`: combines the shards of a sweep. The result is identical to that of an unsharded sweep.
//!
//! See docs/guides/distributed-runs.md.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use anyhow::{Context, bail};
use gameday_studies::driver::Driver;
use gameday_studies::study::{Configurations, Finished, Share, Work, analyse};

use crate::args::MergeArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::study::{StudiedScenario, StudyFolder, conclude_sweep};
use gameday_store::Simulator;
use gameday_store::cell_files;
use gameday_store::results_folder::{self, PLAN};
use gameday_store::stored_sweep::{self, StoredPlan};

pub(crate) fn merge(args: &MergeArgs, console: &Console) -> anyhow::Result<Exit> {
    let first = &args.folders[0];
    let stored = read_plan(first)?;
    let plan = &stored.plan;
    for folder in &args.folders[1..] {
        let other = read_plan(folder)?;
        if other.simulator == stored.simulator && !other.plan.is_same_study(plan) {
            bail!("{} and {} contain different studies", first.display(), folder.display());
        }
        other.check_same(plan, &stored.simulator, folder)?;
    }
    if stored.simulator != Simulator::current() {
        console.note("these runs are from another version; merging them as recorded");
    }
    let to = StudyFolder::for_merge(args.out.as_ref().unwrap_or(first), &stored)?;
    args.folders.iter().filter(|folder| *folder != to.path()).try_for_each(|folder| to.cells.take_from(folder))?;
    let stop = AtomicBool::new(false);
    let work = Work { plan, driver: Driver::new(&to.cells, &(), &stop), share: Share::ALL };
    let (results, samples) = match work.run_on(&Configurations::default())? {
        Finished::Whole(samples) => (analyse(plan, &samples), samples),
        // Fall back to the stored summary, because a finished sweep may have been archived without its individual runs.
        Finished::Missing(_) if cell_files(first)?.is_empty() && first.join(stored_sweep::STUDY).exists() => {
            console.note(&format!("{} has no individual runs; using its {}", first.display(), stored_sweep::STUDY));
            (stored_sweep::results(first)?, vec![Vec::new(); plan.points.len()])
        }
        Finished::Missing(missing) => bail!(
            "{missing} runs are missing; merge the folders of the other shards too, or run the rest with: {} --out {}",
            plan.command,
            crate::shell_command::quoted_path(to.path())
        ),
        Finished::Stopped => bail!("the merge stopped unexpectedly"),
    };
    conclude_sweep((plan, &samples, &results), (&StudiedScenario::unknown(), to), (args.format, &args.gate), console)
}

fn read_plan(path: &Path) -> anyhow::Result<StoredPlan> {
    results_folder::check_format(path)?;
    StoredPlan::find(path)?.with_context(|| format!("{} does not contain a study: {PLAN} is missing", path.display()))
}
