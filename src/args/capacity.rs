//! Arguments of `capacity`.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use gameday_capacity::Target;
use sim_core::{Ratio, SimDuration};

use super::study::{Repetitions, STATISTICS, budget};
use super::{Format, Gate, Overrides, ProgressStyle, RESULTS, RUNS, WORK, threads};

const QUESTION: &str = "Question";

#[derive(Debug, Args)]
pub(crate) struct CapacityArgs {
    /// Scenario file or built-in name
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Scale only this workload [default: all workloads together]
    #[arg(help_heading = QUESTION, long, value_name = "NAME")]
    pub(crate) workload: Option<String>,
    /// Require the checks to pass while any one of these is lost
    #[arg(help_heading = QUESTION, long, value_name = "WHAT")]
    pub(crate) survive: Option<Lost>,
    /// Find the cheapest sizes for this load: a multiple of today's, such as 3x, or a rate, such as 500/s
    #[arg(help_heading = QUESTION, id = "for", long = "for", value_name = "LOAD")]
    pub(crate) target: Option<Target>,
    /// Random seed (overrides the scenario)
    #[arg(help_heading = RUNS, long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Replications per load; `auto` adds them until the interval is narrow enough
    #[arg(help_heading = STATISTICS, long, value_name = "N|auto", default_value = "auto")]
    pub(crate) reps: Repetitions,
    /// Target half-width of the limit's interval, relative to the limit
    #[arg(help_heading = STATISTICS, long, value_name = "PERCENT", default_value = "3%", value_parser = width)]
    pub(crate) ci_width: Ratio,
    /// With --reps auto, which is the default: maximum replications per load, including the recommended one
    #[arg(help_heading = STATISTICS, long, value_name = "N", default_value = "200", value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) cap: u32,
    #[command(flatten)]
    pub(crate) gate: Gate,
    /// Folder for completed runs and results; an interrupted command resumes from it [default: results/NAME-capacity]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// With --for: write the sizes and their load to a new file that extends the scenario
    #[arg(help_heading = RESULTS, long, value_name = "FILE", requires = "for")]
    pub(crate) save: Option<PathBuf>,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    /// Wall-clock time limit for the whole command; when it expires, the results so far are reported
    #[arg(help_heading = WORK, long, value_name = "DURATION", default_value = "10min", value_parser = budget)]
    pub(crate) budget: SimDuration,
    /// Progress display
    #[arg(help_heading = WORK, long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    /// Share the work with other processes that run the same command with the same --out folder
    #[arg(help_heading = WORK, long, value_name = "auto", value_parser = ["auto"], hide_possible_values = true)]
    #[arg(requires = "out", conflicts_with = "budget")]
    pub(crate) shard: Option<String>,
    /// Simulate everything in full, even where that cannot change the answer
    #[arg(help_heading = WORK, long)]
    pub(crate) no_shortcuts: bool,
    /// Number of threads that run simulations [default: one per CPU]
    #[arg(help_heading = WORK, long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
}

/// The unit of infrastructure whose loss the system must survive, as given by `--survive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Lost {
    Pod,
    Node,
    Zone,
}

pub(super) fn width(text: &str) -> Result<Ratio, String> {
    let width = text.parse::<Ratio>().map_err(|error| error.to_string())?;
    (0.002..=0.5).contains(&width.fraction()).then_some(width).ok_or_else(|| "must be from 0.2% to 50%".to_owned())
}
