//! The command-line definition.
//!
//! The doc comments here are the source of `--help`, the man pages, docs/reference/cli.md and the MCP tool
//! descriptions.

mod audit;
mod availability;
mod capacity;
mod command_groups;
mod drills;
mod execution;
mod gate;
mod help_examples;
mod import;
mod render;
mod review;
mod study;
mod suite;
mod verify;

use std::num::NonZeroU32;
use std::path::PathBuf;

#[cfg(feature = "mcp")]
pub(crate) use self::import::LIVE;
pub(crate) use self::import::{DurationUnit, ImportArgs, Moment};
#[cfg(feature = "mcp")]
pub(crate) use self::render::TRUSTED;
pub(crate) use audit::AuditArgs;
pub(crate) use availability::{AvailabilityArgs, Over};
pub(crate) use capacity::{CapacityArgs, Lost};
use clap::builder::{EnumValueParser, NonEmptyStringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
pub(crate) use command_groups::command;
use drills::Drills;
pub(crate) use execution::{Execution, ProgressStyle, Sharing, Threads, TimeLimit, Trials};
use gameday_syntax::composition::Combination;
pub(crate) use gate::Gate;
pub(crate) use render::RenderOptions;
pub(crate) use review::{ReviewArgs, ReviewFormat};
use sim_core::{Ratio, SimDuration};
pub(crate) use study::{
    AdviseArgs, CompareArgs, MergeArgs, Repetitions, SearchArgs, Shard, StudyArgs, SweepArgs, SweepGate,
};
pub(crate) use suite::{FmtArgs, LspArgs, TestArgs};
pub(crate) use verify::VerifyArgs;

/// A deterministic discrete-event simulator for capacity planning and chaos engineering
#[derive(Debug, Parser)]
#[command(name = "gameday", version, max_term_width = 100, after_help = help_examples::GAMEDAY)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) subcommand: CliCommand,
}

// Help headings that several subcommands share.
const GLOBAL: &str = "Global options";
const RUNS: &str = "Scenario";
const RESULTS: &str = "Output";
const CHECKS: &str = "CI";
const WORK: &str = "Execution";
const REPLICATION: &str = "Replication";
const BACKUPS: &str = "Backups";
const HELM: &str = "Helm";
const COMPOSE: &str = "Compose";

/// Options that every subcommand accepts.
#[derive(Debug, Args)]
#[command(next_help_heading = GLOBAL)]
pub(crate) struct Global {
    /// Print only results, warnings and errors
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// Also print details, such as all metrics of a run and the simulation speed
    #[arg(short, long, global = true, conflicts_with = "quiet")]
    pub(crate) verbose: bool,
    /// When to use colour; `auto` uses it on a terminal, unless NO_COLOR is set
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
pub(crate) enum CliCommand {
    /// Simulate a scenario, print a summary and write a results folder
    #[command(after_help = help_examples::RUN)]
    Run(RunArgs),
    /// Run every scenario under the paths, in each environment and experiment, and fail unless all pass
    #[command(after_help = help_examples::TEST)]
    Test(TestArgs),
    /// Run a scenario interactively in the browser: inject faults, rewind and compare outcomes
    Play(PlayArgs),
    /// Run a parameter sweep and rank the configurations, with confidence intervals
    #[command(after_help = help_examples::SWEEP)]
    Sweep(SweepArgs),
    /// Merge the results of a sharded sweep
    Merge(MergeArgs),
    /// Compare scenarios, variants or recorded results on identical traffic
    #[command(after_help = help_examples::COMPARE)]
    Compare(CompareArgs),
    /// Rank fixes for an incident by simulating candidate changes, alone and in combination
    #[command(after_help = help_examples::ADVISE)]
    Advise(AdviseArgs),
    /// Estimate a year's availability from failure rates, and rank the causes of downtime
    #[command(after_help = help_examples::AVAILABILITY)]
    Availability(AvailabilityArgs),
    /// Find the highest load at which the checks pass, or the cheapest sizes for a target load
    #[command(after_help = help_examples::CAPACITY)]
    Capacity(CapacityArgs),
    /// Replay a load test on a scenario, and fail if the prediction is off
    Verify(VerifyArgs),
    /// Find the weak points of a system with fault drills, and write a tested patch for each
    #[command(after_help = help_examples::AUDIT)]
    Audit(AuditArgs),
    /// Test whether a change to the configuration makes the system less resilient, and name the responsible lines
    #[command(after_help = help_examples::REVIEW)]
    Review(ReviewArgs),
    /// Search for faults that violate a goal, and shrink them to a minimal failing scenario
    #[command(after_help = help_examples::SEARCH)]
    Search(SearchArgs),
    /// Validate scenario and study files without running them
    Check(CheckArgs),
    /// Print a scenario with its defaults, units and overrides resolved
    Explain(ExplainArgs),
    /// Format scenario and study files, keeping their comments and line breaks
    Fmt(FmtArgs),
    /// Serve diagnostics, completion and documentation to an editor (Language Server Protocol)
    Lsp(LspArgs),
    /// List the available scenarios and strategies, or show the fields of one
    List(ListArgs),
    /// Compare the metrics of scenarios with their stored snapshots
    Snapshot(SnapshotArgs),
    /// Calculate the risk of data loss with replication, erasure coding or backups
    #[command(after_help = help_examples::DURABILITY)]
    Durability(DurabilityArgs),
    /// Create a scenario from a template or a built-in scenario
    New(NewArgs),
    /// Create a scenario from Kubernetes manifests, Helm charts, Kustomize overlays, Compose files, nginx.conf and
    /// Prometheus rules, or calibrate one with access logs, traces and metrics
    #[command(after_help = help_examples::IMPORT)]
    Import(ImportArgs),
    /// Serve the subcommands as Model Context Protocol (MCP) tools over standard input and output
    #[cfg(feature = "mcp")]
    Mcp(McpArgs),
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Write the man pages to a folder
    Man(ManArgs),
    /// Write the reference documentation as Markdown to a folder
    Reference(ReferenceArgs),
    /// Assemble gameday.html from the WebAssembly module that scripts/page.sh builds
    #[command(hide = true)]
    Page(PageArgs),
}

fn replication(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse().map_err(|_| "must be the number of a replication; the first is 1")
}

/// The format of standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Human,
    Json,
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Scenario file or built-in name (see `gameday list`); - reads standard input, with data files relative to the
    /// current folder
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) seed: Seed,
    /// Exact number of replications; `auto` runs as many as `gameday test` [default: the verdict gets as many as about
    /// 2 s of CPU time allow]
    #[arg(help_heading = RUNS, long, value_name = "N|auto")]
    pub(crate) reps: Option<Repetitions>,
    /// Maximum number of replications [default: 200, or 1000 with --reps auto]
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) cap: Option<u32>,
    /// Run only this replication, counted from 1; the verdict and all files describe it
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = replication, conflicts_with_all = ["reps", "cap"])]
    pub(crate) replication: Option<NonZeroU32>,
    /// Simulated time, such as 90s or 1h30min (overrides the scenario)
    #[arg(help_heading = RUNS, long, value_name = "DURATION")]
    pub(crate) duration: Option<SimDuration>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Prometheus rules to evaluate instead of the scenario's: a rule file, manifests or a folder; repeatable
    #[arg(help_heading = RUNS, long, value_name = "FILE")]
    pub(crate) rules: Vec<PathBuf>,
    /// Confirm the trigger of each incident by running again without it, on identical traffic (at most 40 extra runs)
    #[arg(help_heading = RUNS, long, conflicts_with = "task")]
    pub(crate) confirm_cause: bool,
    /// Results folder [default: results/NAME, where NAME is the scenario's file name]
    #[arg(help_heading = RESULTS, long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Open the HTML report in a browser
    #[arg(help_heading = RESULTS, long)]
    pub(crate) open: bool,
    /// Write no HTML report and no charts, only the data files
    #[arg(help_heading = RESULTS, long, conflicts_with_all = ["open", "task"])]
    pub(crate) no_report: bool,
    /// Output format
    #[arg(help_heading = RESULTS, long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) execution: Execution,
    /// Additional formats to write to the results folder, separated by commas
    #[arg(help_heading = RESULTS, long, value_name = "FORMATS", value_delimiter = ',')]
    #[arg(value_parser = EnumValueParser::<Export>::new().try_map(export))]
    pub(crate) export: Vec<Export>,
    /// Trace one in N requests (with --export trace or otlp)
    #[arg(help_heading = RESULTS, long, value_name = "N", default_value = "100", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) trace_every: u64,
    /// The start of the run in --export openmetrics, grafana and otlp, such as 2026-11-27T09:00:00Z [default: the start
    /// of the year 2000]
    #[arg(help_heading = RESULTS, long, value_name = "TIME", value_parser = unix_nanos)]
    pub(crate) export_start: Option<u64>,
    /// Write the checks as JUnit XML to this file
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append a Markdown summary to this file, such as "$GITHUB_STEP_SUMMARY"
    #[arg(help_heading = CHECKS, long, value_name = "FILE")]
    pub(crate) github_summary: Option<PathBuf>,
    /// Check on three seeds whether your changes fix a built-in outage within its replica budget; writes no results
    #[arg(help_heading = CHECKS, long)]
    #[arg(conflicts_with_all = ["seed", "reps", "cap", "replication", "duration", "rules", "out", "open", "export", "trace_every", "export_start", "junit", "github_summary", "allow_inconclusive", "fail_on_inconclusive"])]
    pub(crate) task: bool,
    /// Exit with code 0 even if the run fails
    #[arg(help_heading = CHECKS, long, conflicts_with = "fail_on_inconclusive")]
    pub(crate) no_fail: bool,
    #[command(flatten)]
    pub(crate) gate: Gate,
}

/// An additional output format of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Export {
    /// openmetrics.txt: counters, gauges and histograms over time, for promtool and alert rules
    Openmetrics,
    /// trace.json: sampled requests, for Perfetto or chrome://tracing
    Trace,
    /// access.jsonl: client requests as a proxy access log
    AccessLog,
    /// parquet/: all metrics and time series, for data frames
    Parquet,
    /// chaos-mesh.yaml: the faults as a Chaos Mesh experiment, to confirm the result in staging
    ChaosMesh,
    /// otlp/: sampled requests as OpenTelemetry traces and logs, for Jaeger, Tempo and Loki
    Otlp,
    /// grafana-dashboard.json: a dashboard for the metrics in openmetrics.txt
    Grafana,
}

fn unix_nanos(text: &str) -> Result<u64, &'static str> {
    let nanos = text.parse::<jiff::Timestamp>().ok().and_then(|time| time.as_nanosecond().try_into().ok());
    nanos.ok_or("expected a time after 1970 with its zone, such as 2026-11-27T09:00:00Z")
}

/// Rejects a format that this build cannot write.
fn export(export: Export) -> Result<Export, &'static str> {
    match export {
        Export::Parquet if !cfg!(feature = "parquet") => {
            Err("this build has no Parquet support; rebuild with: cargo install --path . --features parquet")
        }
        export => Ok(export),
    }
}

impl RunArgs {
    /// Converts every option that changes the scenario to a `--set` value. Dedicated options, such as `--seed`, come
    /// last so that they take precedence.
    pub(crate) fn all_overrides(&self) -> Vec<String> {
        let own = [
            self.seed.setting(),
            self.reps.and_then(Repetitions::times).map(|reps| format!("replications={reps}")),
            self.duration.map(|duration| format!("duration=\"{duration}\"")),
            (!self.rules.is_empty()).then(|| {
                // Make the `--rules` paths absolute, because paths in a scenario are resolved against its folder, not
                // the current one.
                let whole = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
                let files = self.rules.iter().flat_map(|path| match gameday_loader::inputs::rule_files(path) {
                    found if found.is_empty() => vec![path.clone()],
                    found => found,
                });
                let files: Vec<String> =
                    files.map(|path| format!("{:?}", whole(&path).display().to_string())).collect();
                format!("monitoring.rules=[{}]", files.join(", "))
            }),
        ];
        self.overrides.all().into_iter().chain(own.into_iter().flatten()).collect()
    }
}

#[derive(Debug, Args)]
pub(crate) struct Seed {
    /// Random seed (overrides the scenario)
    #[arg(help_heading = RUNS, id = "seed", long = "seed", value_name = "N")]
    pub(crate) number: Option<u64>,
}

impl Seed {
    /// The option as a value of `--set`.
    pub(crate) fn setting(&self) -> Option<String> {
        self.number.map(|seed| format!("seed={seed}"))
    }
}

#[derive(Debug, Args)]
pub(crate) struct Overrides {
    /// Override a scenario field, such as services.shop.replicas=20; repeatable
    #[arg(help_heading = RUNS, long, value_name = "PATH=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
}

impl Overrides {
    /// The selection and the other overrides, as values of `--set`.
    pub(crate) fn all(&self) -> Vec<String> {
        [self.selection.overrides(), self.set.clone()].concat()
    }
}

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Use this entry of the scenario's `environments`
    #[arg(help_heading = RUNS, long, value_name = "NAME")]
    pub(crate) env: Option<String>,
    /// Use this entry of the scenario's `experiments`
    #[arg(help_heading = RUNS, long, value_name = "NAME")]
    pub(crate) experiment: Option<String>,
}

impl Selection {
    pub(crate) fn combination(&self) -> Combination {
        Combination { environment: self.env.clone(), experiment: self.experiment.clone() }
    }

    pub(crate) fn overrides(&self) -> Vec<String> {
        self.combination().overrides()
    }

    /// The name of the scenario `file` without its extension, followed by the selected names: `shop-staging-zone`.
    pub(crate) fn stem(&self, file: &str) -> String {
        let stem = std::path::Path::new(file).file_stem().unwrap_or_default().to_string_lossy();
        Vec::from_iter([&*stem].into_iter().chain(self.combination().names())).join("-")
    }
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Scenario files, study files or built-in names
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct PlayArgs {
    /// Scenario file or built-in name; sessions are saved next to it under new names
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    /// Port to listen on at 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "N")]
    pub(crate) port: Option<u16>,
    /// Print the URL without opening a browser
    #[arg(long)]
    pub(crate) no_open: bool,
    /// Simulate from the start after each action, instead of from a checkpoint
    #[arg(long)]
    pub(crate) no_shortcuts: bool,
    /// Play this replication, counted from 1 [default: the first]
    #[arg(help_heading = RUNS, long, value_name = "N", value_parser = replication)]
    pub(crate) replication: Option<NonZeroU32>,
    #[command(flatten)]
    pub(crate) seed: Seed,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Scenario file or built-in name
    #[arg(value_name = "FILE")]
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

#[derive(Debug, Args)]
pub(crate) struct SnapshotArgs {
    /// Scenario files; the snapshot of shop.ron is snapshots/shop.snap in the same folder
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Write the current metrics to the snapshots
    #[arg(long)]
    pub(crate) update: bool,
    /// Allowed relative difference per metric, such as 5%
    #[arg(long, value_name = "PERCENT", default_value = "0%")]
    pub(crate) tolerance: Ratio,
    /// Exit with code 4 also if the metrics match, but a scenario does not pass
    #[arg(long, conflicts_with = "update")]
    pub(crate) fail_on_inconclusive: bool,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) threads: Threads,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Show the fields, defaults and an example of a strategy or step (Hpa), a family of strategies (balancer) or a
    /// section of the scenario (Service)
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

#[derive(Debug, Args)]
pub(crate) struct DurabilityArgs {
    /// Number of replicas, or of fragments in an erasure code
    #[arg(help_heading = REPLICATION, long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) copies: u32,
    /// Number of replicas or fragments needed to recover the data, such as 6 for a 6+3 erasure code
    #[arg(help_heading = REPLICATION, long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) needed: u32,
    /// Failure rate of each replica, such as 2%/year or 3/year
    #[arg(help_heading = REPLICATION, long, value_name = "RATE", value_parser = positive_annual_rate, requires = "repair", required_unless_present = "backup_every")]
    pub(crate) failures: Option<f64>,
    /// Mean time to repair (MTTR) a failed replica
    #[arg(help_heading = REPLICATION, long, value_name = "DURATION", value_parser = positive_duration, requires = "failures")]
    pub(crate) repair: Option<SimDuration>,
    /// Repair failed replicas one at a time instead of in parallel
    #[arg(help_heading = REPLICATION, long)]
    pub(crate) one_at_a_time: bool,
    /// Rate of events that destroy all replicas at once, such as 0.0001%/year [default: none]
    #[arg(help_heading = REPLICATION, long, value_name = "RATE", value_parser = any_annual_rate, requires = "failures")]
    pub(crate) correlated: Option<f64>,
    /// Durability target, such as 11 for 99.999999999% per year; exits with 99 if it is missed
    #[arg(help_heading = REPLICATION, long, value_name = "N", requires = "failures", value_parser = clap::value_parser!(u32).range(1..=30))]
    pub(crate) nines: Option<u32>,
    /// Interval between the starts of backups
    #[arg(help_heading = BACKUPS, long, value_name = "DURATION", requires = "backup_takes")]
    pub(crate) backup_every: Option<SimDuration>,
    /// Duration of a backup; it cannot be restored until it is complete
    #[arg(help_heading = BACKUPS, long, value_name = "DURATION", requires = "backup_every")]
    pub(crate) backup_takes: Option<SimDuration>,
    /// Interval at which the change log is archived between backups [default: no log]
    #[arg(help_heading = BACKUPS, long, value_name = "DURATION", requires = "backup_every")]
    pub(crate) log_every: Option<SimDuration>,
    /// Output format
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
}

/// Parses an annual rate, such as "2%/year" or "3/year".
fn any_annual_rate(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix("/year").map(str::trim).and_then(|number| match number.strip_suffix('%') {
        Some(percent) => percent.parse::<f64>().ok().map(|percent| percent / 100.0),
        None => number.parse().ok(),
    });
    number
        .filter(|number| (0.0..=1e9).contains(number))
        .ok_or_else(|| "must be a rate such as 2%/year or 3/year".to_owned())
}

/// Parses an annual rate, and rejects one below 1e-9 per year.
fn positive_annual_rate(text: &str) -> Result<f64, String> {
    any_annual_rate(text)
        .and_then(|rate| if rate >= 1e-9 { Ok(rate) } else { Err("must be at least 1e-9/year".to_owned()) })
}

fn positive_duration(text: &str) -> Result<SimDuration, String> {
    text.parse()
        .and_then(|span| if span > SimDuration::ZERO { Ok(span) } else { Err("must be greater than 0s".to_owned()) })
}

#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// Template or built-in scenario to copy (see --list and `gameday list`), or `project` for a gameday.ron
    #[arg(default_value = "hello")]
    pub(crate) template: String,
    /// Write to this file, which must not exist, instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// List the templates
    #[arg(long)]
    pub(crate) list: bool,
    /// Create a GitHub Actions workflow that runs your scenarios, instead of a scenario
    #[arg(long, conflicts_with_all = ["template", "list"])]
    pub(crate) ci: bool,
    /// With --ci: create a workflow that reviews pull requests instead
    #[arg(long, requires = "ci")]
    pub(crate) review: bool,
    /// With --ci: take the Action from this GitHub repository, instead of a copy of gameday in .gameday/
    #[arg(long, requires = "ci", value_name = "OWNER/REPO@REF", value_parser = action_reference)]
    pub(crate) action: Option<String>,
    /// With --ci: create a job for GitLab CI/CD instead
    #[arg(long, requires = "ci", conflicts_with = "action")]
    pub(crate) gitlab: bool,
}

/// Accepts only characters that need no quotes in a workflow file.
fn action_reference(text: &str) -> Result<String, String> {
    let is_plain =
        |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "-_./+".contains(c));
    let parts = text.split_once('/').and_then(|(owner, rest)| Some((owner, rest.split_once('@')?)));
    match parts {
        Some((owner, (name, tag))) if [owner, name, tag].into_iter().all(is_plain) && !owner.starts_with('.') => {
            Ok(text.to_owned())
        }
        _ => Err("expected OWNER/REPO@REF, where REF is a tag or a commit".to_owned()),
    }
}

#[cfg(feature = "mcp")]
#[derive(Debug, Args)]
pub(crate) struct McpArgs {
    /// Working folder; paths in tool calls must be inside it, and nothing is written outside it
    #[arg(value_name = "DIR", default_value = ".")]
    pub(crate) folder: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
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

#[derive(Debug, Args)]
pub(crate) struct PageArgs {
    /// Folder with the output of wasm-bindgen, and NOTICES.txt
    #[arg(value_name = "DIR")]
    pub(crate) module: PathBuf,
    /// The HTML file to write
    #[arg(value_name = "FILE")]
    pub(crate) out: PathBuf,
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::Cli;

    #[test]
    fn the_argument_definitions_pass_claps_consistency_checks() {
        Cli::command().debug_assert();
    }

    #[test]
    fn help_examples_are_valid_commands() {
        for example in super::help_examples::ALL.iter().flat_map(|text| text.lines().skip(1)) {
            // Split on spaces outside single quotes, as a shell does.
            let mut pieces = example.trim().split('\'').enumerate();
            let words = pieces.by_ref().flat_map(|(index, piece)| match index % 2 {
                0 => piece.split_whitespace().collect::<Vec<_>>(),
                _ => vec![piece],
            });
            Cli::try_parse_from(words).unwrap_or_else(|error| panic!("{example}: {error}"));
        }
    }
}
