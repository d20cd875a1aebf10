//! What can be said on the command line.

mod examples;
mod study;

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::builder::{EnumValueParser, NonEmptyStringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use sim_core::{Ratio, SimDuration};

pub(crate) use study::{
    AdviseArgs, CompareArgs, MergeArgs, Repetitions, SearchArgs, Shard, StudyArgs, SweepArgs, TuneArgs,
};

/// Rehearse bad days: run a system, its traffic and its faults in virtual time.
#[derive(Debug, Parser)]
#[command(name = "gameday", version, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// Headings of options, as several verbs have them.
const GLOBAL: &str = "Global options";
const RUNS: &str = "What is run";
const RESULTS: &str = "Results";
const CHECKS: &str = "In CI";
const WORK: &str = "How it is run";
const COPIES: &str = "Copies";
const BACKUPS: &str = "Backups";

/// Options of every verb.
#[derive(Debug, Args)]
#[command(next_help_heading = GLOBAL)]
pub(crate) struct Global {
    /// No progress and no notes, only results and errors
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// More notes: speed, threads, files written
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    pub(crate) verbose: bool,
    /// Colours; `auto` means on a terminal, unless NO_COLOR is set
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: When,
}

/// When to use colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum When {
    Auto,
    Always,
    Never,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run a scenario, print its figures and write its results folder
    #[command(after_help = examples::RUN)]
    Run(RunArgs),
    /// Open a control room in the browser: watch a scenario live, break things, go back, try otherwise
    Play(PlayArgs),
    /// Run a scenario at many settings, each many times: which is best, by how much, how sure
    #[command(after_help = examples::SWEEP)]
    Sweep(SweepArgs),
    /// Put together what the shards of a sweep have run
    Merge(MergeArgs),
    /// Compare scenarios, or variants of one, on the very same customers
    #[command(after_help = examples::COMPARE)]
    Compare(CompareArgs),
    /// Try what would have helped: each change alone, then the best in pairs, on the same customers
    #[command(after_help = examples::ADVISE)]
    Advise(AdviseArgs),
    /// Look for faults that break a goal, and shrink them to a small scenario that fails
    #[command(after_help = examples::SEARCH)]
    Search(SearchArgs),
    /// Find the settings that serve a goal best; `advise --vary` tries them beside its own
    #[command(hide = true)]
    Tune(TuneArgs),
    /// Check scenarios without running them
    Check(CheckArgs),
    /// Show a scenario with everything resolved: defaults, units, overrides
    Explain(ExplainArgs),
    /// List the scenarios at hand and every strategy they can choose
    List(ListArgs),
    /// Compare scenarios' figures with golden ones that are kept beside them
    Snapshot(SnapshotArgs),
    /// Tell how likely copies and backups are to lose data, by theory
    #[command(after_help = examples::DURABILITY)]
    Durability(DurabilityArgs),
    /// Begin a scenario from a commented template that runs
    New(NewArgs),
    /// Make a scenario of manifests, Compose files, nginx.conf and rule files; or fit one to access logs, traces and metrics
    #[command(after_help = examples::IMPORT)]
    Import(ImportArgs),
    /// Serve assistants: the other verbs as tools of the Model Context Protocol, over standard input and output
    #[cfg(feature = "mcp")]
    Mcp(McpArgs),
    /// Print a completion script for a shell
    Completions(CompletionsArgs),
    /// Write the man pages to a folder
    Man(ManArgs),
    /// Write the reference documentation as Markdown to a folder
    Reference(ReferenceArgs),
}

/// Threads that each processor may have to share: more make nothing quicker, and each takes memory.
const THREADS_A_PROCESSOR: usize = 8;

fn threads(text: &str) -> Result<NonZeroUsize, String> {
    let threads: NonZeroUsize = text.parse().map_err(|_| "a whole number above 0 is needed".to_owned())?;
    let most = THREADS_A_PROCESSOR * std::thread::available_parallelism().map_or(1, usize::from);
    if threads.get() > most {
        return Err(format!("more than {most}, which are {THREADS_A_PROCESSOR} a processor"));
    }
    Ok(threads)
}

/// For people or for programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Human,
    Json,
}

/// How to show progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ProgressStyle {
    /// A bar on a terminal, plain lines elsewhere
    Auto,
    /// Plain lines
    Plain,
    /// Nothing
    None,
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The scenario file, or an outage of `gameday list`; - is standard input, whose data files are found from the current folder
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// The root of all chance, instead of the file's
    #[arg(help_heading = RUNS, long, value_name = "N")]
    pub(crate) seed: Option<u64>,
    /// How many independent replications to run, instead of the file's number
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) reps: Option<u32>,
    /// How much virtual time to run, such as 90s or 1h30min, instead of the file's
    #[arg(help_heading = RUNS, long, value_name = "SPAN")]
    pub(crate) duration: Option<SimDuration>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Your own alerts: a file of Prometheus' rules, instead of the scenario's; says which would have rung, and when
    #[arg(help_heading = RUNS, long, value_name = "FILE")]
    pub(crate) rules: Vec<PathBuf>,
    /// Where to write the results [default: results/ and the file's name]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Open the report when it is written
    #[arg(help_heading = RESULTS, long)]
    pub(crate) open: bool,
    /// How to print the figures
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    /// How to show progress
    #[arg(help_heading = WORK, long, value_name = "STYLE", default_value = "auto")]
    pub(crate) progress: ProgressStyle,
    /// How many threads share the replications [default: one a processor]
    #[arg(help_heading = WORK, long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
    /// Also write these, into the results
    #[arg(help_heading = RESULTS, long, value_name = "WHAT", value_delimiter = ',', value_parser = EnumValueParser::<Export>::new().try_map(export))]
    pub(crate) export: Vec<Export>,
    /// Of how many requests the trace has one
    #[arg(help_heading = RESULTS, long, value_name = "N", default_value = "100", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) trace_every: u64,
    /// Write the checks as JUnit XML to this file
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append a summary in Markdown to this file, such as "$GITHUB_STEP_SUMMARY"
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) github_summary: Option<PathBuf>,
    /// Judge whether your changes mend an outage within its budget of servers, on three seeds; writes no results
    #[arg(help_heading = CHECKS, long)]
    #[arg(conflicts_with_all = ["seed", "reps", "duration", "rules", "out", "open", "export", "trace_every", "junit", "github_summary"])]
    pub(crate) task: bool,
    /// Exit with 0 though checks fail
    #[arg(help_heading = CHECKS, long)]
    pub(crate) no_fail: bool,
}

/// What a run can be written as besides its results folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Export {
    /// openmetrics.txt: counters, gauges and histograms over time, for promtool and alert rules
    Openmetrics,
    /// trace.json: sampled requests, for Perfetto or chrome://tracing
    Trace,
    /// access.jsonl: customers' requests, as a proxy logs them
    AccessLog,
    /// parquet/: all figures and series, for data frames
    Parquet,
}

/// What this build can write.
fn export(export: Export) -> Result<Export, &'static str> {
    match export {
        Export::Parquet if !cfg!(feature = "parquet") => {
            Err("this build has no Parquet; build one with: cargo install --path . --features parquet")
        }
        export => Ok(export),
    }
}

impl RunArgs {
    /// All overrides, those with an option of their own last.
    pub(crate) fn all_overrides(&self) -> Vec<String> {
        let own = [
            self.seed.map(|seed| format!("seed={seed}")),
            self.reps.map(|reps| format!("replications={reps}")),
            self.duration.map(|duration| format!("duration=\"{duration}\"")),
            (!self.rules.is_empty()).then(|| {
                // The scenario's own files are relative to its folder, these are not.
                let whole = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
                let files: Vec<String> =
                    self.rules.iter().map(|path| format!("{:?}", whole(path).display().to_string())).collect();
                format!("monitoring.rules=[{}]", files.join(", "))
            }),
        ];
        self.overrides.set.iter().cloned().chain(own.into_iter().flatten()).collect()
    }
}

#[derive(Debug, Args)]
pub(crate) struct Overrides {
    /// Override a value of the file, such as services.shop.replicas=20; may be given repeatedly
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    pub(crate) set: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// The scenario files
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// How to print what is found
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct PlayArgs {
    /// The scenario file; sessions are saved beside it, under new names
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// The port on 127.0.0.1 [default: a free one]
    #[arg(long, value_name = "N")]
    pub(crate) port: Option<u16>,
    /// Print the address and open no browser
    #[arg(long)]
    pub(crate) no_open: bool,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// The scenario file
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// The scenario files; that of shop.ron is kept as snapshots/shop.snap beside it
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    /// Keep the figures of this version as golden ones
    #[arg(long)]
    pub(crate) update: bool,
    /// By how much a figure may differ, such as 5%
    #[arg(long, value_name = "SHARE", default_value = "0%")]
    pub(crate) tolerance: Ratio,
    /// How many threads share the replications [default: one a processor]
    #[arg(long, value_name = "N", value_parser = threads)]
    pub(crate) threads: Option<NonZeroUsize>,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Show the settings, defaults and an example of this: a strategy or step such as Hpa, all of a family such as
    /// balancer, a part of the file such as Service
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// How to print the list
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct DurabilityArgs {
    /// How many copies there are, or pieces of an erasure code
    #[arg(help_heading = COPIES, long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) copies: u32,
    /// How many of them must be left to have all data: 6 of the 9 pieces of a 6+3 code
    #[arg(help_heading = COPIES, long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) needed: u32,
    /// How often each one fails, such as 2%/year or 3/year
    #[arg(help_heading = COPIES, long, value_name = "RATE", value_parser = a_year, requires = "repair", required_unless_present = "backup_every")]
    pub(crate) failures: Option<f64>,
    /// How long it takes on average until one that has failed is replaced
    #[arg(help_heading = COPIES, long, value_name = "SPAN", value_parser = some_time, requires = "failures")]
    pub(crate) repair: Option<SimDuration>,
    /// Replace one after the other, not all at once
    #[arg(help_heading = COPIES, long)]
    pub(crate) one_at_a_time: bool,
    /// How often a backup begins
    #[arg(help_heading = BACKUPS, long, value_name = "SPAN", requires = "backup_takes")]
    pub(crate) backup_every: Option<SimDuration>,
    /// How long a backup takes; before that it is worth nothing
    #[arg(help_heading = BACKUPS, long, value_name = "SPAN", requires = "backup_every")]
    pub(crate) backup_takes: Option<SimDuration>,
    /// How often the log of changes is saved between backups, if it is
    #[arg(help_heading = BACKUPS, long, value_name = "SPAN", requires = "backup_every")]
    pub(crate) log_every: Option<SimDuration>,
    /// How to print it
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

/// How often something happens in a year: "2%/year", "3/year".
fn a_year(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix("/year").map(str::trim).and_then(|number| match number.strip_suffix('%') {
        Some(percent) => percent.parse::<f64>().ok().map(|percent| percent / 100.0),
        None => number.parse().ok(),
    });
    number
        .filter(|number| (1e-9..=1e9).contains(number))
        .ok_or_else(|| "a rate such as 2%/year or 3/year is needed".to_owned())
}

fn some_time(text: &str) -> Result<SimDuration, String> {
    text.parse().and_then(|span| if span > SimDuration::ZERO { Ok(span) } else { Err("it takes some time".to_owned()) })
}

#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// Template or built-in scenario to copy (see --list and `gameday list`)
    #[arg(default_value = "hello")]
    pub(crate) template: String,
    /// Write to this file, which must not exist, instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// List the templates
    #[arg(long)]
    pub(crate) list: bool,
    /// A GitHub Actions workflow that checks scenarios, instead of a scenario
    #[arg(long, conflicts_with_all = ["template", "list"])]
    pub(crate) ci: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The files; of a folder all that can be read; - is standard input
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
    /// The scenario whose guesses access logs, traces and metrics replace; it stays as it is
    #[arg(long, value_name = "FILE")]
    pub(crate) into: Option<String>,
    /// Write to this file, which must not exist, instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
}

#[cfg(feature = "mcp")]
#[derive(Debug, Args)]
pub(crate) struct McpArgs {
    /// The folder that assistants may use: what they name is there, and nothing is written elsewhere
    #[arg(value_name = "DIR", default_value = ".")]
    pub(crate) folder: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// The shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Folder for gameday.1 and one page per subcommand
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct ReferenceArgs {
    /// Folder for the Markdown pages
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::Cli;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn examples_can_be_typed_in() {
        for example in super::examples::ALL.iter().flat_map(|text| text.lines().skip(1)) {
            // As a shell would: quotes hold together what blanks divide.
            let mut pieces = example.trim().split('\'').enumerate();
            let words = pieces.by_ref().flat_map(|(index, piece)| match index % 2 {
                0 => piece.split_whitespace().collect::<Vec<_>>(),
                _ => vec![piece],
            });
            Cli::try_parse_from(words).unwrap_or_else(|wrong| panic!("{example}: {wrong}"));
        }
    }
}
