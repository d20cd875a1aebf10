//! Arguments of `audit`.

use std::path::PathBuf;

use clap::Args;

use super::{CHECKS, Drills, Gate, RESULTS, RenderOptions, ReviewFormat, Trials};

#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// A repository, a scenario, or configuration that `import` reads; - reads standard input
    #[arg(value_name = "FILE", default_value = ".")]
    pub(crate) files: Vec<PathBuf>,
    /// Audit this target instead of those that may be production; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) target: Vec<String>,
    /// List the targets, and audit nothing
    #[arg(long, conflicts_with_all = ["target", "patch", "format"])]
    pub(crate) list: bool,
    #[command(flatten)]
    pub(crate) drills: Drills,
    /// Folder for completed runs and results; an interrupted command resumes from it [default: results/audit]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: ReviewFormat,
    /// Write all remedies to this file, as one diff for `git apply`
    #[arg(help_heading = RESULTS, long, value_name = "FILE")]
    pub(crate) patch: Option<PathBuf>,
    /// Append the Markdown report to this file, such as "$GITHUB_STEP_SUMMARY"
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) github_summary: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) gate: Gate,
    #[command(flatten)]
    pub(crate) render: RenderOptions,
    #[command(flatten)]
    pub(crate) trials: Trials,
}
