//! Delivery pipelines: what becomes of a push until customers have it.
//!
//! ```text
//! push ──▶ run: jobs, each after those it needs ──▶ the one that deploys ──▶ release ──▶ production
//!            │ its group is free · somebody approves · a runner is free · it works        │
//!            └── fails, is skipped, is cancelled                     goes back ◀──────────┘
//! ```
//!
//! Which jobs run is decided by the rules of GitHub Actions (`run`, `condition`, `concurrency`: plain state machines);
//! `delivery` carries them out in the world, where a deployment is a real release with a rollout of its own. So health
//! checks, analyses and the way back are the rollout's.
//!
//! There is one branch, and everything that was pushed is in what is pushed later: a fault that nobody has found goes to
//! production with the next change too. It is found by a job that catches it, by a rollout that goes back, or by people who
//! release another version; then it is taken out. Left out: steps within a job, matrices, and runs that people start again.

pub mod concurrency;
mod condition;
mod delivery;
mod run;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Distribution, Ratio, SettingsError, SimDuration, forward_check};

pub use concurrency::{Concurrency, Group};
pub use condition::Condition;
pub(crate) use delivery::Pipelines;
pub use delivery::{Change, News, Pipeline, Team};
pub use run::{Conclusion, Graph, Run};

pub use crate::ids::{JobId, PipelineId};
use crate::support::refuse::refuse;

/// A part of a pipeline that runs in one go.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Job {
    /// The jobs that have to be through before. Default none.
    pub needs: Vec<String>,
    /// When it runs, as GitHub Actions has it: `"!cancelled() && needs.test.result == 'success'"`. Default `"success()"`: all
    /// that comes before it went well, and nothing was skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#if: Option<String>,
    /// What it must not be in progress beside. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// How long people take to approve it, before it begins; after 30 days it fails. Default nobody is asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<Distribution>,
    /// How long it works on its runner. Default no time.
    pub takes: Distribution,
    /// It is cancelled when it has run for so long. Default 6h.
    pub timeout: SimDuration,
    /// The share of its runs that fail though nothing is wrong. Default 0%.
    pub flaky: Ratio,
    /// The share of faulty versions that it finds out. Default 0%.
    pub catches: Ratio,
    /// Whether others go on as if it had succeeded when it fails. Default false.
    pub continue_on_error: bool,
    /// Whether it then brings the change to production, and ends when that is through or has gone back. Default false.
    pub deploy: bool,
}

impl Default for Job {
    fn default() -> Job {
        Job {
            needs: Vec::new(),
            r#if: None,
            concurrency: None,
            approval: None,
            takes: Distribution::Constant(SimDuration::ZERO),
            timeout: SimDuration::from_secs(6 * 3_600),
            flaky: Ratio::ZERO,
            catches: Ratio::ZERO,
            continue_on_error: false,
            deploy: false,
        }
    }
}

impl Job {
    /// What is wrong with it, if anything is.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.timeout == SimDuration::ZERO, "timeout", "nothing is done in no time");
        for (field, share) in [("flaky", self.flaky), ("catches", self.catches)] {
            refuse!(share > Ratio::ONE, field, "{share} is more than all");
        }
        self.concurrency.as_ref().map_or(Ok(()), |how| how.validate().map_err(|error| error.under("concurrency")))
    }

    forward_check!(pub fn check(&self));
}
