//! Arguments of `capacity`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use gameday_capacity::Target;
use sim_core::Ratio;

use super::study::{Repetitions, STATISTICS};
use super::{Format, Gate, Overrides, RESULTS, Seed, Trials};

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
    #[command(flatten)]
    pub(crate) seed: Seed,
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
    #[command(flatten)]
    pub(crate) trials: Trials,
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
