//! Arguments of `availability`.

use std::path::PathBuf;

use clap::Args;
use sim_core::{Ratio, SimDuration};

use super::capacity::width;
use super::study::STATISTICS;
use super::{CHECKS, Execution, Format, Gate, Overrides, RESULTS, RUNS, Seed, TimeLimit, positive_duration};

#[derive(Debug, Args)]
pub(crate) struct AvailabilityArgs {
    /// Scenario file or built-in name
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Period over which availability is estimated [default: the scenario's `estimate_over`, or 1y]
    #[arg(help_heading = RUNS, long, value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) over: Option<SimDuration>,
    #[command(flatten)]
    pub(crate) seed: Seed,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Target half-width of the interval, relative to the downtime [default: 15%, with a limit on the work]
    #[arg(help_heading = STATISTICS, long, value_name = "PERCENT", value_parser = width)]
    pub(crate) ci_width: Option<Ratio>,
    /// Exit with code 0 even if a check fails
    #[arg(help_heading = CHECKS, long, conflicts_with = "fail_on_inconclusive")]
    pub(crate) no_fail: bool,
    #[command(flatten)]
    pub(crate) gate: Gate,
    /// Folder for completed runs and results; an interrupted command resumes from it [default: results/NAME-availability]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) limit: TimeLimit,
    #[command(flatten)]
    pub(crate) execution: Execution,
}

/// The option with which other commands judge by an estimate.
#[derive(Debug, Args)]
pub(crate) struct Over {
    /// Judge the SLOs by their estimate over this period, such as 1y, as `gameday availability` does
    #[arg(help_heading = CHECKS, long, value_name = "DURATION", value_parser = positive_duration)]
    over: Option<SimDuration>,
}

impl Over {
    /// The option as a value of `--set`.
    pub(crate) fn overrides(&self) -> Vec<String> {
        Vec::from_iter(self.over.map(|period| format!("estimate_over={period}")))
    }
}
