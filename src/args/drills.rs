//! The options with which `audit` and `review` simulate their drills.

use std::path::PathBuf;

use clap::Args;
use gameday_repository::Options;

use super::{Overrides, RUNS, RenderOptions, Seed};

#[derive(Debug, Args)]
pub(crate) struct Drills {
    /// Rates, service times, calls and SLOs that replace the guesses (see `import --write-assumptions`)
    #[arg(help_heading = RUNS, long, value_name = "FILE")]
    assume: Option<String>,
    #[command(flatten)]
    seed: Seed,
    #[command(flatten)]
    overrides: Overrides,
    /// Maximum number of seeds per drill, at least 10; they are added until its result is clear
    #[arg(help_heading = RUNS, long, value_name = "N", default_value = "90", value_parser = clap::value_parser!(u32).range(10..=10_000))]
    cap: u32,
}

impl Drills {
    /// The options of a command that works on these `targets` of `files`.
    pub(crate) fn options(&self, files: &[PathBuf], targets: &[String], render: &RenderOptions) -> Options {
        Options {
            files: files.to_vec(),
            targets: targets.to_vec(),
            request: render.request(),
            run_commands: render.run_commands,
            assume: self.assume.clone(),
            overrides: self.overrides.all(),
            seed: self.seed.number,
            cap: self.cap,
        }
    }
}
