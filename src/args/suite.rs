//! Arguments of the subcommands that work on all scenario files of a project: `test`, `fmt` and `lsp`.

use std::path::PathBuf;

use clap::Args;
use gameday_studies::study::Share;
use sim_core::Ratio;

use super::{CHECKS, Execution, Format, RESULTS, Shard, WORK};

const SELECTION: &str = "Selection";
const SNAPSHOTS: &str = "Snapshots";

#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    /// Scenario files, folders to search for them, or built-in names
    #[arg(value_name = "FILE", default_value = ".")]
    pub(crate) paths: Vec<PathBuf>,
    /// Run only the tests whose name contains this text; repeatable
    #[arg(help_heading = SELECTION, long, value_name = "TEXT")]
    pub(crate) filter: Vec<String>,
    /// Run only the tests of this environment
    #[arg(help_heading = SELECTION, long, value_name = "NAME")]
    pub(crate) env: Option<String>,
    /// Run only the tests of this experiment
    #[arg(help_heading = SELECTION, long, value_name = "NAME")]
    pub(crate) experiment: Option<String>,
    /// Run only shard I of N: every Nth test, starting with test I; or share the runs through the --out folder with `auto`
    #[arg(help_heading = SELECTION, long, value_name = "I/N|auto", value_parser = share)]
    pub(crate) shard: Option<Share>,
    /// Print the names of the tests without running them
    #[arg(help_heading = SELECTION, long, conflicts_with_all = ["update", "watch", "junit", "github_summary"])]
    pub(crate) list: bool,
    /// Override a field in every scenario, such as services.shop.replicas=20, and skip the snapshots; repeatable
    #[arg(help_heading = SELECTION, long, value_name = "PATH=VALUE", conflicts_with = "update")]
    pub(crate) set: Vec<String>,
    /// Write the snapshots, and delete those of tests that no longer exist
    #[arg(help_heading = SNAPSHOTS, long)]
    pub(crate) update: bool,
    /// Allowed relative difference of each number from its snapshot
    #[arg(help_heading = SNAPSHOTS, long, value_name = "PERCENT", default_value = "5%")]
    pub(crate) tolerance: Ratio,
    /// Maximum number of replications of a test [default: 1000]
    #[arg(help_heading = WORK, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) cap: Option<u32>,
    /// Run the tests again whenever one of their files changes
    #[arg(help_heading = WORK, long, conflicts_with_all = ["update", "github_summary"])]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) execution: Execution,
    /// Folder for the index page and the stored runs, which later tests reuse
    #[arg(help_heading = RESULTS, long, value_name = "DIR", default_value = "results/tests")]
    pub(crate) out: PathBuf,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) over: super::Over,
    /// Write the tests as JUnit XML to this file
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append a Markdown summary to this file, such as "$GITHUB_STEP_SUMMARY"
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) github_summary: Option<PathBuf>,
    /// Has no effect: an inconclusive test always fails
    #[arg(long, hide = true)]
    fail_on_inconclusive: bool,
}

fn share(text: &str) -> Result<Share, String> {
    match text.parse() {
        Ok(Shard::Part(share)) => Ok(share),
        // Processes with the same results folder always share their runs.
        Ok(_) => Ok(Share::ALL),
        Err(_) => Err("must be `auto`, or I/N with I from 1 to N, such as 1/3".to_owned()),
    }
}

#[derive(Debug, Args)]
pub(crate) struct FmtArgs {
    /// Files, or folders to search for them; - formats standard input
    #[arg(value_name = "FILE", default_value = ".")]
    pub(crate) paths: Vec<PathBuf>,
    /// Change nothing, but list the files that are not formatted and exit with code 4 if there are any
    #[arg(long)]
    pub(crate) check: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LspArgs {
    /// Has no effect: some editors pass it to every language server
    #[arg(long, hide = true)]
    stdio: bool,
}
