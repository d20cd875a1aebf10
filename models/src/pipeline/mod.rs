//! CI/CD pipelines: the path of a change from push to production.
//!
//! ```text
//! push ──▶ run: jobs in dependency order ──▶ deploy job ──▶ release ──▶ production
//!            │ concurrency group · approval · runner · work    │
//!            └── failed, skipped or cancelled    rollback ◀────┘
//! ```
//!
//! `run`, `condition` and `concurrency` are pure state machines that follow GitHub Actions and decide which jobs run.
//! `runtime` executes them in the simulation, where a deployment is an ordinary release with its own rollout. Health
//! checks, analyses and rollbacks therefore belong to the rollout.
//!
//! There is one branch, and each push contains all earlier ones, so an undetected defect also ships with the next
//! change. A defect is removed once a job catches it, a rollout is rolled back, or an operator releases another
//! version. A team with rework then corrects its change and pushes it again.
//!
//! Not modelled: steps within a job, matrix builds, and manual re-runs.

pub mod concurrency;
mod condition;
mod defect_rework;
mod run;
mod runtime;

pub use concurrency::{Concurrency, Group};
pub use condition::Condition;
pub use defect_rework::Reworked;
pub use gameday_algorithms::ids::{JobId, PipelineId};
use gameday_algorithms::support::validation::refuse;
pub use run::{Conclusion, Graph, Run};
pub(crate) use runtime::Pipelines;
pub use runtime::{Change, Pipeline, PipelineEvent, Team};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Distribution, Ratio, SettingsError, SimDuration};

/// A job of a CI/CD pipeline, modelled on GitHub Actions.
///
/// Limitations: steps within a job, matrix builds and manual re-runs are not modelled. `if` supports only the `needs`
/// context, and no functions that return strings. A job runs no real test: `catches` is a probability. To test a
/// version on a smaller system, add a service as in the scenario `staging`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Job {
    /// The jobs that must finish before this one starts. Default: none. Upstream: GitHub Actions `jobs.<job_id>.needs`.
    pub needs: Vec<String>,
    /// The condition under which the job runs, such as `"!cancelled() && needs.test.result == 'success'"`.
    /// Default: `"success()"`, which requires that all preceding jobs succeeded and none was skipped.
    /// Upstream: GitHub Actions `jobs.<job_id>.if`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#if: Option<String>,
    /// The concurrency group of the job. Default: none. Upstream: GitHub Actions `jobs.<job_id>.concurrency`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<Concurrency>,
    /// The time that manual approval takes before the job starts. The job fails if it is not approved within 30 days.
    /// If omitted, no approval is required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<Distribution>,
    /// The time that the job runs on its runner. Default: 0s.
    pub takes: Distribution,
    /// The running time after which the job is cancelled. Default: 6h.
    /// Upstream: GitHub Actions `jobs.<job_id>.timeout-minutes`.
    pub timeout: SimDuration,
    /// The probability that the job fails although the change has no defect. Default: 0%.
    pub flaky: Ratio,
    /// The probability that the job detects a defective version. Default: 0%.
    pub catches: Ratio,
    /// Whether a failure of this job counts as a success for other jobs. Default: false.
    /// Upstream: GitHub Actions `jobs.<job_id>.continue-on-error`.
    pub continue_on_error: bool,
    /// Whether the job deploys the change to production after its own work. It then ends when the rollout has completed
    /// or been rolled back. Default: false.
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
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.timeout == SimDuration::ZERO, "timeout", "must be greater than 0s");
        for (field, share) in [("flaky", self.flaky), ("catches", self.catches)] {
            refuse!(share > Ratio::ONE, field, "must be at most 100%, found {share}");
        }
        self.concurrency
            .as_ref()
            .map_or(Ok(()), |concurrency| concurrency.validate().map_err(|error| error.under("concurrency")))
    }
}
