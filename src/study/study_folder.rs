//! The results folder of a study. The plan is written first, then each completed run, and finally the analysis.
//!
//! The plan and the runs are in `cells/`, which several processes can share. The results of an earlier study remain
//! until the new ones are complete. See docs/guides/distributed-runs.md.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_answers::study::Addition;
use gameday_studies::study::Plan;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use serde_json::json;
use sim_core::digest::Digest;
use sim_core::study::StudyResults;

use crate::console::Console;
use crate::interrupt::is_requested;
use gameday_store::Simulator;
use gameday_store::cells::{Cells, remove_stale_claims};
use gameday_store::format::{marked, merged};
use gameday_store::results_folder::{self, Folder, Kind, PLAN};
use gameday_store::stored_sweep::{STUDY, StoredPlan};

/// A study's results folder, opened for writing.
#[derive(Debug)]
pub(crate) struct StudyFolder {
    pub(crate) cells: Cells,
    shared: bool,
}

impl StudyFolder {
    /// Prepares the folder at `path` for `plan`, keeping the finished runs in it.
    ///
    /// `shared` means that other processes may be writing to the same folder.
    pub(crate) fn begin(path: &Path, plan: &Plan, shared: bool, console: &Console) -> anyhow::Result<StudyFolder> {
        results_folder::check(path, Kind::Study)?;
        let simulator = Simulator::current();
        if let Some(stored) = StoredPlan::find(path)? {
            // Check that processes sharing this folder run the same study. Skip the check for a folder in the old
            // storage format 1, because no running shard can be using it.
            if shared && stored.simulator != Simulator::format1() {
                stored.check_same(plan, &simulator, path)?;
            } else if stored.simulator != simulator {
                console.warning(&format!(
                    "the runs in {} are from another version with different models, so they are simulated again",
                    path.display()
                ));
            } else if has_changed(&stored.plan, plan) {
                console.warning(&format!(
                    "the runs in {} do not match the current scenario and its files, so they are simulated again",
                    path.display()
                ));
            }
        }
        StudyFolder::open(path, plan, simulator, shared)
    }

    /// Makes the folder at `path` ready to receive the recorded runs of `from`.
    pub(crate) fn for_merge(path: &Path, from: &StoredPlan) -> anyhow::Result<StudyFolder> {
        results_folder::check(path, Kind::Study)?;
        if let Some(stored) = StoredPlan::find(path)? {
            stored.check_same(&from.plan, &from.simulator, path)?;
        }
        StudyFolder::open(path, &from.plan, from.simulator.clone(), true)
    }

    fn open(path: &Path, plan: &Plan, simulator: Simulator, shared: bool) -> anyhow::Result<StudyFolder> {
        let text = marked(json!({ "gameday": env!("CARGO_PKG_VERSION"), "sources": simulator.id(), "plan": plan }));
        let place = StudyFolder { cells: Cells { folder: Folder::begin(path, Kind::Study)?, simulator }, shared };
        let written = place.cells.folder.write_now(PLAN, format!("{text:#}\n"));
        written.with_context(|| format!("cannot write to {}", path.display()))?;
        remove_stale_claims(path)?;
        Ok(place)
    }

    /// Writes the study's results, moves them into place and returns their path. After Ctrl-C, it returns the
    /// unfinished folder instead.
    pub(crate) fn finish(
        mut self,
        results: &StudyResults,
        (plan, addition): (&Plan, Addition),
        console: &Console,
    ) -> anyhow::Result<Result<PathBuf, StudyFolder>> {
        if is_requested() {
            return Ok(Err(self));
        }
        let _turn = self.shared.then(|| self.cells.lock_results()).transpose()?;
        let Addition { verdicts, ranking, json, .. } = &addition;
        let study = format!("{:#}\n", marked(merged(json!(results), json.clone())));
        // Of the processes that share a folder, only the first to finish writes the results.
        if self.shared && self.cells.folder.has_already(STUDY, &study) {
            return Ok(Ok(self.path().to_owned()));
        }
        for (name, text) in reports::csv::study(results) {
            self.cells.folder.write(&name, text)?;
        }
        if !verdicts.is_empty() {
            self.cells.folder.write("configurations.csv", reports::csv::configurations(results, verdicts))?;
        }
        let variants = addition.variants(results, plan, &self.cells);
        let plots = [reports::plot::opening_plots(ranking), reports::study_plots(results, variants.as_ref())].concat();
        let image = |plot| (!is_requested()).then(|| reports::png(plot));
        let Some(images) = plots.par_iter().map(image).collect::<Option<Vec<_>>>() else { return Ok(Err(self)) };
        for (plot, image) in plots.iter().zip(images) {
            self.cells.folder.write(&format!("plots/{}.svg", plot.name), &plot.svg)?;
            self.cells.folder.write(&format!("plots/{}.png", plot.name), image)?;
        }
        self.cells.folder.write("report.html", addition.page(results, plan, variants.as_ref()))?;
        self.cells.folder.write(STUDY, study)?;
        let digest = Digest::combine(results.points.iter().map(|point| point.digest));
        let path = self.path().to_owned();
        let manifest = json!({
            "gameday": env!("CARGO_PKG_VERSION"),
            "study": results.study,
            "scenario": results.scenario,
            "seed": results.seed,
            "points": results.points.len(),
            "runs": results.points.iter().map(|point| u64::from(point.replications)).sum::<u64>(),
            "digest": format!("{digest:016x}"),
        });
        self.cells.folder.finish(manifest, &|text| console.warning(text))?;
        // Remove the stale lock files of runs that other processes released while the results folder was being
        // replaced.
        remove_stale_claims(&path)?;
        Ok(Ok(path))
    }

    /// Whether the folder holds the results of an earlier study.
    pub(super) fn has_results(&self) -> bool {
        self.cells.folder.has_complete_results()
    }

    /// The path of the folder.
    pub(crate) fn path(&self) -> &Path {
        self.cells.folder.place()
    }
}

/// Whether any configuration has the same label in both plans but a different scenario.
fn has_changed(old: &Plan, new: &Plan) -> bool {
    let old: BTreeMap<_, _> = old.points.iter().map(|point| (&point.label, point.fingerprint)).collect();
    new.points.iter().any(|point| old.get(&point.label).is_some_and(|old| *old != point.fingerprint))
}
