//! Arguments of `review`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::{CHECKS, Drills, Gate, RESULTS, RenderOptions, Trials};

#[derive(Debug, Args)]
pub(crate) struct ReviewArgs {
    /// The old and the new version, each a scenario or configuration that `import` reads; with --base, the files and
    /// folders of the new version
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// Take the old version from Git, at the commit where the current branch left this branch or commit
    #[arg(long, value_name = "REF")]
    pub(crate) base: Option<String>,
    /// Review only this target of the folder (see `audit --list`); repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) target: Vec<String>,
    #[command(flatten)]
    pub(crate) drills: Drills,
    /// Folder for completed runs and results; an interrupted command resumes from it [default: results/review]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Output format; markdown is a pull request comment
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: ReviewFormat,
    /// Write the drills as JUnit XML to this file
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append the Markdown comment to this file, such as "$GITHUB_STEP_SUMMARY"
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) github_summary: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) gate: Gate,
    #[command(flatten)]
    pub(crate) render: RenderOptions,
    #[command(flatten)]
    pub(crate) trials: Trials,
}

/// The format of a review or an audit on standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReviewFormat {
    Human,
    Json,
    Markdown,
    Sarif,
    Html,
}
