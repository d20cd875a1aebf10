//! Arguments of the subcommands that run many simulations: `sweep`, `merge`, `compare`, `advise` and `search`.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use gameday_studies::study::{Design, Share, WarmUp};
use sim_core::{Ratio, SimDuration};

use super::{
    CHECKS, Execution, Format, Gate, Overrides, RESULTS, RUNS, Seed, Selection, Sharing, TimeLimit, WORK,
    positive_duration,
};

const GOALS: &str = "Metrics and goals";
pub(super) const STATISTICS: &str = "Statistics";

/// Options that `sweep` and `compare` share.
#[derive(Debug, Args)]
pub(crate) struct StudyArgs {
    /// Replications per configuration; `auto` adds replications until the confidence intervals meet --ci-width
    /// and the checks are decided
    #[arg(help_heading = STATISTICS, long, value_name = "N|auto")]
    pub(crate) reps: Option<Repetitions>,
    /// With --reps auto: target half-width of the confidence interval, relative to the mean [default: 2%]
    #[arg(help_heading = STATISTICS, long, value_name = "PERCENT")]
    pub(crate) ci_width: Option<Ratio>,
    /// With --reps auto: maximum replications per configuration [default: 200]
    #[arg(help_heading = STATISTICS, long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) cap: Option<u32>,
    /// Metric to report, such as error_rate, availability, throughput, cost, replicas, latency.p99 or web.utilisation;
    /// repeatable
    #[arg(help_heading = GOALS, long, value_name = "NAME")]
    pub(crate) metric: Vec<String>,
    /// Metric to optimise, such as "min latency.p99"; error_rate, availability, throughput, cost and replicas also
    /// work
    #[arg(help_heading = GOALS, long, value_name = "GOAL")]
    pub(crate) goal: Option<String>,
    /// Constraint that the best configuration must meet, such as "error_rate < 1%"; availability, throughput, cost,
    /// replicas and other metrics also work; repeatable
    #[arg(help_heading = GOALS, long, value_name = "LIMIT")]
    pub(crate) subject_to: Vec<String>,
    /// Time at the start of each run to exclude from metrics; `auto` detects it
    #[arg(help_heading = STATISTICS, long, value_name = "DURATION|auto", value_parser = warm_up)]
    pub(crate) warm_up: Option<WarmUp>,
    /// Folder for completed runs and results; an interrupted study resumes from it [default for sweep:
    /// results/NAME-sweep]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) execution: Execution,
}

#[derive(Debug, Args)]
pub(crate) struct SweepArgs {
    /// Study file, or a scenario (file or built-in name) to vary with --param
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Parameter to vary: a list (path=a,b,c) or a range with a number of values (path=1..5:3); append `log` for
    /// logarithmic spacing; repeatable
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUES")]
    pub(crate) param: Vec<String>,
    /// Experimental design: full, one-at-a-time, random:N, lhs:N (Latin hypercube) or sobol:N
    #[arg(help_heading = RUNS, long, value_name = "DESIGN", value_parser = design)]
    pub(crate) design: Option<Design>,
    /// Run only configurations whose parameters meet this condition, such as "replicas <= 3 * workers"
    #[arg(help_heading = RUNS, long, value_name = "CONSTRAINT")]
    pub(crate) constraint: Vec<String>,
    /// Parameter whose values are compared with each other
    #[arg(help_heading = GOALS, long, value_name = "FACTOR")]
    pub(crate) compare: Option<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Run shard I of N; `auto` claims runs from an --out folder that is shared with other processes
    #[arg(help_heading = WORK, long, value_name = "I/N|auto")]
    pub(crate) shard: Option<Shard>,
    /// Print the plan and its estimated duration without running the sweep
    #[arg(help_heading = WORK, long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) over: super::Over,
    #[command(flatten)]
    pub(crate) study: StudyArgs,
    #[command(flatten)]
    pub(crate) gate: SweepGate,
}

/// The options that decide the exit code of `sweep` and `merge`.
#[derive(Debug, Args)]
pub(crate) struct SweepGate {
    /// Exit with code 0 even if a group has no acceptable configuration
    #[arg(help_heading = CHECKS, long, conflicts_with = "fail_on_inconclusive")]
    pub(crate) no_fail: bool,
    #[command(flatten)]
    pub(crate) inconclusive: Gate,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArgs {
    /// Results folders of the shards of one sweep
    #[arg(value_name = "DIR", required = true)]
    pub(crate) folders: Vec<PathBuf>,
    /// Folder for the merged results [default: the first folder]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) gate: SweepGate,
}

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    /// Scenario files, built-in names or results folders; the first is the baseline
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    /// Add a variant of the baseline, such as services.web.balancer=Random; separate several overrides with `;`
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    pub(crate) set: Vec<String>,
    /// Override a field in every scenario and variant, such as duration=1min
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    common: Vec<String>,
    /// Use this entry of the scenario's `environments`
    #[arg(help_heading = RUNS, long, value_name = "NAME")]
    env: Option<String>,
    /// Use this entry of the scenario's `experiments`; repeat it to compare several, of which the first is the baseline
    #[arg(help_heading = RUNS, long, value_name = "NAME")]
    pub(crate) experiment: Vec<String>,
    /// Exit with code 4 if a check starts to fail, if there is new harm, or if harm or a metric is significantly worse
    /// than in the baseline by at least this percentage
    #[arg(help_heading = CHECKS, long, value_name = "PERCENT")]
    pub(crate) fail_on_regression: Option<Ratio>,
    #[command(flatten)]
    pub(crate) over: super::Over,
    /// Exit with code 4 if a check or harm regresses, and also if a variant does not pass
    #[arg(help_heading = CHECKS, long)]
    pub(crate) fail_on_inconclusive: bool,
    #[command(flatten)]
    pub(crate) study: StudyArgs,
}

#[derive(Debug, Args)]
#[command(mut_arg("shard", |shard| shard.requires("runs")))]
pub(crate) struct AdviseArgs {
    /// Scenario file or built-in name
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) limit: TimeLimit,
    /// Maximum number of runs, besides those that confirm the answer [default: about half a CPU minute, or a few
    /// minutes if that finds no fix]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) runs: Option<u64>,
    /// Additional candidate changes: a list (path=a,b,c) or a range (path=1..5); repeatable
    #[arg(long, value_name = "PATH=VALUES")]
    pub(crate) vary: Vec<String>,
    /// Metric to optimise, such as "min latency.p99"; error_rate, availability, throughput, cost and replicas also
    /// work [default: the harm of the worst incident, such as "max good_share" for failed or slow requests]
    #[arg(long, value_name = "GOAL")]
    pub(crate) goal: Option<String>,
    /// Constraint that a change must meet, such as "cost < $5"; error_rate, availability, throughput, replicas and
    /// other metrics also work; repeatable
    #[arg(long, value_name = "LIMIT")]
    pub(crate) subject_to: Vec<String>,
    /// Rank the changes by the downtime that they save over this period, such as 1y, and by their cost in it
    #[arg(long, value_name = "DURATION", value_parser = positive_duration)]
    #[arg(conflicts_with_all = ["runs", "goal", "subject_to", "out", "shard"])]
    pub(crate) over: Option<SimDuration>,
    /// Exit with code 99 unless the scenario passes with the top change, or needs none
    #[arg(long)]
    pub(crate) fail_on_inconclusive: bool,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Folder for completed runs and results; an interrupted command resumes from it [default: none]
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Write the best change to a new file that extends the scenario
    #[arg(help_heading = RESULTS, long, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) sharing: Sharing,
    #[command(flatten)]
    pub(crate) execution: Execution,
}

#[derive(Debug, Args)]
#[command(mut_arg("shard", |shard| shard.requires("runs")))]
pub(crate) struct SearchArgs {
    /// Scenario file or built-in name; its `search` section limits the faults to try
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Goal to test: "p99 < 250ms", "recovers within 5min", "no permanent harm", "no duplicate operations", "no lost
    /// writes" or "read your writes"; repeatable [default: the scenario's `expect`, no permanent harm, and recovery]
    #[arg(help_heading = GOALS, long, value_name = "GOAL")]
    pub(crate) expect: Vec<String>,
    /// Wall-clock time limit for the whole command [default: 10min, unless --runs is given]
    #[arg(help_heading = RUNS, long, value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) budget: Option<SimDuration>,
    /// Maximum number of runs [default: 300, unless --budget is given]
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) runs: Option<u64>,
    /// Mutate schedules that reached rare states, instead of drawing every schedule at random
    #[arg(help_heading = RUNS, long)]
    pub(crate) guided: bool,
    #[command(flatten)]
    pub(crate) seed: Seed,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    #[command(flatten)]
    pub(crate) gate: Gate,
    /// Folder for findings; the next search tries them first [default: results/NAME-search]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Write the finding to a new file that extends the scenario
    #[arg(help_heading = RESULTS, long, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) sharing: Sharing,
    #[command(flatten)]
    pub(crate) execution: Execution,
}

/// The number of replications per configuration.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Repetitions {
    Times(u32),
    Auto,
}

impl Repetitions {
    /// The number, unless it is chosen automatically.
    pub(crate) fn times(self) -> Option<u32> {
        if let Repetitions::Times(times) = self { Some(times) } else { None }
    }
}

impl FromStr for Repetitions {
    type Err = String;
    fn from_str(text: &str) -> Result<Repetitions, String> {
        match text.parse::<u32>() {
            _ if text == "auto" => Ok(Repetitions::Auto),
            Ok(times) if times > 0 => Ok(Repetitions::Times(times)),
            _ => Err("must be an integer of at least 1, or auto".to_owned()),
        }
    }
}

/// The value of `--shard`: a fixed part of the sweep, or `auto` to claim runs from a shared folder.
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
            _ => Err("must be I/N with I from 1 to N, such as 1/3, or auto".to_owned()),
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
        _ => Err("must be full, one-at-a-time, random:N, lhs:N or sobol:N".to_owned()),
    }
}

impl CompareArgs {
    /// The overrides of every scenario and variant.
    pub(crate) fn common(&self) -> Vec<String> {
        let experiment = self.experiment.first().filter(|_| self.experiment.len() == 1).cloned();
        [Selection { env: self.env.clone(), experiment }.overrides(), self.common.clone(), self.over.overrides()]
            .concat()
    }
}
