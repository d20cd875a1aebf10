//! Arguments of the verbs that run studies.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use scenarios::study::{Design, Share, WarmUp};
use sim_core::{Ratio, SimDuration};

use super::{CHECKS, Format, Overrides, ProgressStyle, RESULTS, RUNS, WORK, threads};

const GOALS: &str = "What counts";
const SURE: &str = "How often, how sure";

/// Options of all studies.
#[derive(Debug, Args)]
pub(crate) struct StudyArgs {
    /// Replications of each point; `auto` runs until the intervals are narrow enough
    #[arg(help_heading = SURE, long, value_name = "N|auto")]
    pub(crate) reps: Option<Repetitions>,
    /// With auto: how wide half of an interval may be, as a share of the figure [default: 2%]
    #[arg(help_heading = SURE, long, value_name = "PERCENT")]
    pub(crate) ci_width: Option<Ratio>,
    /// With auto: the most replications of a point [default: 200]
    #[arg(help_heading = SURE, long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) cap: Option<u32>,
    /// A figure to report, such as latency.p99 or web.utilisation; may be given repeatedly
    #[arg(help_heading = GOALS, long, value_name = "NAME")]
    pub(crate) metric: Vec<String>,
    /// What is best, such as "min latency.p99"
    #[arg(help_heading = GOALS, long, value_name = "GOAL")]
    pub(crate) goal: Option<String>,
    /// What must hold of the best, such as "ok_share > 99%"; may be given repeatedly
    #[arg(help_heading = GOALS, long, value_name = "LIMIT")]
    pub(crate) subject_to: Vec<String>,
    /// How much of each run's start no figure includes; `auto` finds it
    #[arg(help_heading = SURE, long, value_name = "SPAN|auto", value_parser = warm_up)]
    pub(crate) warm_up: Option<WarmUp>,
    /// The folder for finished runs and results, from which a stopped study goes on [default of a sweep:
    /// results/ and the file's name with -sweep]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// How to print the figures
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    /// How to show progress
    #[arg(help_heading = WORK, long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    /// How many threads share the runs [default: one a processor]
    #[arg(help_heading = WORK, long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
}

#[derive(Debug, Args)]
pub(crate) struct SweepArgs {
    /// The study file, or a scenario file to vary with --param
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// What to vary: path=a,b,c or a range path=1..5:3, `log` behind it for even ratios
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUES")]
    pub(crate) param: Vec<String>,
    /// Which combinations: full, one-at-a-time, random:N, lhs:N, sobol:N
    #[arg(help_heading = RUNS, long, value_name = "DESIGN", value_parser = design)]
    pub(crate) design: Option<Design>,
    /// What must hold between the factors of a point, such as "replicas <= 3 * workers"
    #[arg(help_heading = RUNS, long, value_name = "CONSTRAINT")]
    pub(crate) constraint: Vec<String>,
    /// The factor whose settings are compared with each other
    #[arg(help_heading = GOALS, long, value_name = "FACTOR")]
    pub(crate) compare: Option<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Do a part of the work: the Ith of N, or whatever others leave of a shared --out
    #[arg(help_heading = WORK, long, value_name = "I/N|auto")]
    pub(crate) shard: Option<Shard>,
    /// Print the plan and how long it will take, and run nothing
    #[arg(help_heading = WORK, long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) study: StudyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// The folders that shards of one sweep have written to
    #[arg(value_name = "DIR", required = true)]
    pub(crate) folders: Vec<PathBuf>,
    /// Where to put everything [default: the first folder]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// How to print the figures
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    /// Scenario files or results folders; the first is what the others are compared with
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    /// A variant of the first file, such as services.web.balancer=Random; several overrides with `;`
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    pub(crate) set: Vec<String>,
    /// An override of all that is compared, such as duration=1min
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    pub(crate) common: Vec<String>,
    /// Exit with 4 if a figure is worse by this much, and surely worse; less than this does not matter
    #[arg(help_heading = CHECKS, long, value_name = "PERCENT")]
    pub(crate) fail_on_regression: Option<Ratio>,
    #[command(flatten)]
    pub(crate) study: StudyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AdviseArgs {
    /// The scenario file
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// How long it may take; with less than it needs it tells what it knows by then
    #[arg(long, value_name = "SPAN", default_value = "10min", value_parser = budget)]
    pub(crate) budget: SimDuration,
    /// How many runs it may take [default: as many as take some minutes]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) runs: Option<u64>,
    /// Changes of your own to try as well: path=a,b,c or a range path=1..5
    #[arg(long, value_name = "PATH=VALUES")]
    pub(crate) vary: Vec<String>,
    /// What is best, such as "min latency.p99" [default: the most customers served well]
    #[arg(long, value_name = "GOAL")]
    pub(crate) goal: Option<String>,
    /// What must hold of a change, such as "cluster.cost < $5"; may be given repeatedly
    #[arg(long, value_name = "LIMIT")]
    pub(crate) subject_to: Vec<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// The folder for finished runs and results, from which a stopped search goes on [default: none]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// How to print the answer
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
    /// How to show progress
    #[arg(long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    /// Do whatever others leave of a shared --out, who were started with the same command
    #[arg(long, value_name = "auto", value_parser = ["auto"], hide_possible_values = true)]
    #[arg(requires_all = ["out", "runs"], conflicts_with = "budget")]
    pub(crate) shard: Option<String>,
    /// How many threads share the runs [default: one a processor]
    #[arg(long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
}

#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// The scenario file; its `search` gives the bounds of faults
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// What shall hold: "p99 < 250ms", "good again within 5min", "nobody charged twice", "no acknowledged write lost",
    /// "own writes read"; may be given repeatedly [default: what the file expects]
    #[arg(help_heading = GOALS, long, value_name = "GOAL")]
    pub(crate) expect: Vec<String>,
    /// How long it may search and shrink [default: 10min, unless --runs is given]
    #[arg(help_heading = RUNS, long, value_name = "SPAN", value_parser = budget)]
    pub(crate) budget: Option<SimDuration>,
    /// How many runs that may take [default: 300, unless --budget is given]
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) runs: Option<u64>,
    /// The root of all chance, instead of the file's
    #[arg(help_heading = RUNS, long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// The folder for findings, which the next search tries first [default: results/NAME-search]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// How to print the answer
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    /// How to show progress
    #[arg(help_heading = WORK, long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    /// Do whatever others leave of a shared --out, who were started with the same command
    #[arg(help_heading = WORK, long, value_name = "auto", value_parser = ["auto"], hide_possible_values = true)]
    #[arg(requires_all = ["out", "runs"], conflicts_with = "budget")]
    pub(crate) shard: Option<String>,
    /// How many threads share the runs [default: one a processor]
    #[arg(help_heading = WORK, long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
}

fn budget(text: &str) -> Result<SimDuration, String> {
    match text.parse()? {
        SimDuration::ZERO => Err("more than no time".to_owned()),
        span => Ok(span),
    }
}

#[derive(Debug, Args)]
pub(crate) struct TuneArgs {
    /// The scenario file
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// What to vary: path=a,b,c or a range path=1..5
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUES", required = true)]
    pub(crate) vary: Vec<String>,
    /// What must hold between the factors of a candidate
    #[arg(help_heading = RUNS, long, value_name = "CONSTRAINT")]
    pub(crate) constraint: Vec<String>,
    /// How many candidates, spread as a Latin hypercube
    #[arg(help_heading = RUNS, long, value_name = "N", default_value = "64", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) candidates: u32,
    /// Take every combination instead; ranges need steps
    #[arg(help_heading = RUNS, long, conflicts_with = "candidates")]
    pub(crate) all: bool,
    /// The probability with which the best finalist is selected
    #[arg(help_heading = SURE, long, value_name = "PERCENT", default_value = "95%", value_parser = probability)]
    pub(crate) probability: Ratio,
    /// A relative difference of the goal that does not matter
    #[arg(help_heading = SURE, long, value_name = "PERCENT", default_value = "1%", value_parser = positive)]
    pub(crate) indifference: Ratio,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    #[command(flatten)]
    pub(crate) study: StudyArgs,
}

impl TuneArgs {
    /// The candidates asked for.
    pub(crate) fn design(&self) -> Design {
        if self.all { Design::Full } else { Design::LatinHypercube { points: self.candidates } }
    }
}

/// How often to run a point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repetitions {
    Times(u32),
    Auto,
}

impl FromStr for Repetitions {
    type Err = String;
    fn from_str(text: &str) -> Result<Repetitions, String> {
        match text.parse::<u32>() {
            _ if text == "auto" => Ok(Repetitions::Auto),
            Ok(times) if times > 0 => Ok(Repetitions::Times(times)),
            _ => Err("a number from 1 on, or auto".to_owned()),
        }
    }
}

/// Which part of the work to do.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Shard {
    Part(Share),
    Auto,
}

impl FromStr for Shard {
    type Err = String;
    fn from_str(text: &str) -> Result<Shard, String> {
        if text == "auto" {
            return Ok(Shard::Auto);
        }
        let numbers =
            text.split_once('/').and_then(|(i, n)| Some((i.parse::<usize>().ok()?, n.parse::<usize>().ok()?)));
        match numbers {
            Some((index, count)) if (1..=count).contains(&index) => Ok(Shard::Part(Share { index: index - 1, count })),
            _ => Err("write the Ith of N as I/N, such as 1/3, or auto".to_owned()),
        }
    }
}

fn warm_up(text: &str) -> Result<WarmUp, String> {
    match text {
        "auto" => Ok(WarmUp::Auto),
        text => text.parse::<SimDuration>().map(WarmUp::Constant).map_err(|error| error.to_string()),
    }
}

fn design(text: &str) -> Result<Design, String> {
    let (name, points) =
        text.split_once(':').map_or((text, None), |(name, points)| (name, Some(points.parse::<u32>())));
    match (name, points) {
        ("full", None) => Ok(Design::Full),
        ("one-at-a-time", None) => Ok(Design::OneAtATime),
        ("random", Some(Ok(points))) => Ok(Design::Random { points }),
        ("lhs", Some(Ok(points))) => Ok(Design::LatinHypercube { points }),
        ("sobol", Some(Ok(points))) => Ok(Design::Sobol { points }),
        _ => Err("full, one-at-a-time, random:N, lhs:N or sobol:N".to_owned()),
    }
}

fn positive(text: &str) -> Result<Ratio, String> {
    let ratio = text.parse::<Ratio>().map_err(|error| error.to_string())?;
    if ratio.fraction() > 0.0 { Ok(ratio) } else { Err("more than 0%".to_owned()) }
}

fn probability(text: &str) -> Result<Ratio, String> {
    let ratio = positive(text)?;
    if ratio.fraction() < 1.0 { Ok(ratio) } else { Err("less than 100%".to_owned()) }
}
