//! Schema of `pipelines`: CI/CD pipelines, the teams that push changes and the jobs that deliver them.

use indexmap::IndexMap;
use models::chaos::Schedule;
use models::pipeline::{Concurrency, Job};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Distribution;

use super::{Scenario, Version};

/// A CI/CD pipeline, modelled on GitHub Actions. Each push starts a run of its jobs.
///
/// Limitations: there is one branch. If it holds several defects, a push behaves like the newest one. A deployment
/// counts as failed only if it is rolled back or an operator replaces it, not if a later push corrects it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// The teams that push changes, by name.
    pub teams: IndexMap<String, Team>,
    /// The jobs of each pipeline run, by name. Upstream: GitHub Actions `jobs`.
    pub jobs: IndexMap<String, Job>,
    /// Concurrency group that keeps pipeline runs from overlapping. If omitted, runs may overlap. Upstream: GitHub
    /// Actions `concurrency`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// Number of runners: the maximum number of jobs that run at once. Default: unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runners: Option<u32>,
}

/// A team that pushes changes to the production branch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Team {
    /// Time-based schedule of the team's pushes, such as `Random(mean: "2h")` or `BusinessHours(mean: "2h")`.
    pub pushes: Schedule,
    /// The changes that the team pushes, with their relative weights. Each key names an entry of `releases` that has no
    /// `when`, and can be pushed repeatedly.
    pub changes: IndexMap<String, f64>,
    /// How the team corrects a change whose defect was found by a job or a rollback. If omitted, the change is dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rework: Option<Rework>,
}

/// Rework: a team corrects a defective change and pushes it again.
///
/// Limitations: only defects are reworked. A change whose run fails on a flaky job waits for the next push.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rework {
    /// The time from finding the defect until the correction is pushed, at least 1s.
    pub takes: Distribution,
    /// The changes that a correction can produce, with their relative weights, in the same form as the team's
    /// `changes`. A correction that is itself defective is reworked again.
    pub changes: IndexMap<String, f64>,
}

impl Team {
    /// The names of the releases that the team can push, including the follow-up fixes in `rework`.
    pub fn releases(&self) -> impl Iterator<Item = &String> {
        self.changes.keys().chain(self.rework.iter().flat_map(|rework| rework.changes.keys()))
    }
}

impl Scenario {
    /// Whether a push of `version`, whose release is called `release`, is a defect. A change that a team makes as a
    /// correction may consist of another pod template or other probes.
    pub fn is_defect(&self, release: &str, version: &Version) -> bool {
        let mut teams = self.pipelines.values().flat_map(|pipeline| pipeline.teams.values());
        let is_correction =
            teams.any(|team| team.rework.as_ref().is_some_and(|rework| rework.changes.contains_key(release)));
        if is_correction { version.as_demand().is_faulty() } else { version.is_faulty() }
    }

    /// Whether a team of any pipeline can push the release with this name.
    pub fn is_pushed(&self, release: &str) -> bool {
        let teams = self.pipelines.values().flat_map(|pipeline| pipeline.teams.values());
        teams.flat_map(Team::releases).any(|change| change == release)
    }
}

impl Version {
    /// Whether this version counts as faulty. It does if it is slower than the service's original definition, or if it
    /// sets any field other than `latency` and `startup`, such as an error rate.
    pub fn is_faulty(&self) -> bool {
        let harmless = Version { latency: 1.0, startup: None, ..self.clone() };
        self.latency > 1.0 || !harmless.is_bare()
    }
}
