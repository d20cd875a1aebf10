//! What a scenario file may say of delivery: who pushes what, and the jobs on its way to production.

use indexmap::IndexMap;
use models::chaos::Schedule;
use models::pipeline::{Concurrency, Job};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Scenario, Version};

/// A pipeline, by the rules of GitHub Actions: each push begins a run of its jobs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// Who pushes, by name.
    pub teams: IndexMap<String, Team>,
    /// The jobs of a run, by name.
    pub jobs: IndexMap<String, Job>,
    /// What a run must not be in progress beside. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// How many jobs can run at once. Default any number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runners: Option<u32>,
}

/// People who push to the branch that goes to production.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Team {
    /// When, by the clock: `Random(mean: "2h")`, `BusinessHours(mean: "2h")`.
    pub pushes: Schedule,
    /// What, by weight: names of `releases` that have no time of their own. Each may come again and again.
    pub changes: IndexMap<String, f64>,
}

impl Scenario {
    /// Whether a pipeline brings the release that is called so.
    pub fn is_pushed(&self, release: &str) -> bool {
        let teams = self.pipelines.values().flat_map(|pipeline| pipeline.teams.values());
        teams.flat_map(|team| team.changes.keys()).any(|change| change == release)
    }
}

impl Version {
    /// Whether anything is worse with it than with the one that the service describes.
    pub fn is_faulty(&self) -> bool {
        let harmless = Version { latency: 1.0, startup: None, ..self.clone() };
        self.latency > 1.0 || !harmless.is_bare()
    }
}
