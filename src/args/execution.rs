//! The options that say how simulations are run.

use std::num::NonZeroUsize;

use clap::{Args, ValueEnum};
use sim_core::SimDuration;

use super::{WORK, positive_duration};

/// `--threads` may be at most this many per CPU. More threads use memory without speeding anything up.
const THREADS_PER_CPU: usize = 8;

#[derive(Debug, Args)]
pub(crate) struct Threads {
    /// Number of threads that run simulations [default: one per CPU]
    #[arg(help_heading = WORK, id = "threads", long = "threads", value_name = "N", value_parser = threads)]
    pub(crate) count: Option<NonZeroUsize>,
}

#[derive(Debug, Args)]
pub(crate) struct Execution {
    /// Progress display
    #[arg(help_heading = WORK, long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    #[command(flatten)]
    pub(crate) threads: Threads,
}

#[derive(Debug, Args)]
pub(crate) struct TimeLimit {
    /// Wall-clock time limit for the whole command; when it expires, the results so far are reported
    #[arg(help_heading = WORK, long, value_name = "DURATION", default_value = "10min", value_parser = positive_duration)]
    pub(crate) budget: SimDuration,
}

#[derive(Debug, Args)]
pub(crate) struct Sharing {
    /// Share the work with other processes that run the same command with the same --out folder
    #[arg(help_heading = WORK, long, value_name = "auto", value_parser = ["auto"], hide_possible_values = true)]
    #[arg(requires = "out", conflicts_with = "budget")]
    shard: Option<String>,
}

impl Sharing {
    pub(crate) fn is_shared(&self) -> bool {
        self.shard.is_some()
    }
}

/// The options of the commands that try variants one by one: `capacity`, `audit` and `review`.
#[derive(Debug, Args)]
pub(crate) struct Trials {
    #[command(flatten)]
    pub(crate) limit: TimeLimit,
    #[command(flatten)]
    pub(crate) sharing: Sharing,
    /// Simulate everything in full, even where that cannot change the answer
    #[arg(help_heading = WORK, long)]
    pub(crate) no_shortcuts: bool,
    #[command(flatten)]
    pub(crate) execution: Execution,
}

/// How to show progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProgressStyle {
    /// A progress bar on a terminal, otherwise plain lines
    Auto,
    /// Plain lines
    Plain,
    /// No progress output
    None,
}

fn threads(text: &str) -> Result<NonZeroUsize, String> {
    let threads: NonZeroUsize = text.parse().map_err(|_| "must be an integer of at least 1".to_owned())?;
    let most = THREADS_PER_CPU * std::thread::available_parallelism().map_or(1, usize::from);
    if threads.get() > most {
        return Err(format!("must be at most {most} ({THREADS_PER_CPU} per CPU)"));
    }
    Ok(threads)
}
