//! Reads the plan and the results in a sweep folder, in any format version.

use std::path::Path;

use anyhow::{Context, ensure};
use gameday_studies::study::Plan;
use sim_core::study::StudyResults;

use crate::format::read_json;
use crate::results_folder::PLAN;
use crate::{Simulator, legacy_sweep};

/// The file with the results of a finished sweep.
pub const STUDY: &str = "study.json";

pub struct StoredPlan {
    pub plan: Plan,
    /// The gameday version that produced the folder's runs.
    pub simulator: Simulator,
}

impl StoredPlan {
    pub fn find(folder: &Path) -> anyhow::Result<Option<StoredPlan>> {
        let (plan, simulator) = if folder.join(PLAN).exists() {
            let mut file = read_json(&folder.join(PLAN))?;
            ensure!(file.get("search").is_none(), "{} contains a search, not a sweep", folder.display());
            (file["plan"].take(), Simulator::from_id(file["sources"].as_str().unwrap_or_default()))
        } else {
            let Some(plan) = legacy_sweep::plan(folder) else { return Ok(None) };
            (plan, Simulator::format1())
        };
        let plan =
            serde_json::from_value(plan).with_context(|| format!("the plan in {} is damaged", folder.display()))?;
        Ok(Some(StoredPlan { plan, simulator }))
    }

    /// Fails unless `plan` and `simulator` match this stored plan, so that `folder` never mixes runs of different
    /// studies or gameday versions.
    pub fn check_same(&self, plan: &Plan, simulator: &Simulator, folder: &Path) -> anyhow::Result<()> {
        let folder = folder.display();
        ensure!(
            self.simulator == *simulator,
            "the runs in {folder} are from another version with different models; run all shards with one version"
        );
        ensure!(
            self.plan.is_same_study(plan),
            "{folder} contains a different study; shards that share a folder must run the same study"
        );
        Ok(())
    }
}

/// The results that the sweep in `folder` recorded.
pub fn results(folder: &Path) -> anyhow::Result<StudyResults> {
    let path = folder.join(STUDY);
    let shown = folder.display();
    ensure!(path.exists(), "the study in {shown} is not finished; resume it with `gameday sweep`, or merge its shards");
    let mut results = read_json(&path)?;
    ensure!(
        legacy_sweep::migrate_results(&mut results, folder),
        "{shown} was written by an earlier release, and its {} is missing or damaged",
        legacy_sweep::PLAN
    );
    serde_json::from_value(results).with_context(|| format!("{} is damaged", path.display()))
}
