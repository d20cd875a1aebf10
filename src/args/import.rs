//! The arguments of `gameday import`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};
use sim_core::SimDuration;

use super::{COMPOSE, Format, RenderOptions, positive_duration};

const TELEMETRY: &str = "Telemetry options";
pub(crate) const LIVE: &str = "Live telemetry options";

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("live").multiple(true))]
pub(crate) struct ImportArgs {
    /// Files, charts, overlays or repositories to import; from a folder, the deployment closest to production is
    /// chosen; - reads standard input
    #[arg(value_name = "FILE", required_unless_present = "live")]
    pub(crate) files: Vec<PathBuf>,
    /// Import this target of the folder (see `audit --list`)
    #[arg(long, value_name = "NAME", conflicts_with_all = ["into", "values", "profile", "env_file"])]
    pub(crate) target: Option<String>,
    /// Scenario to calibrate: measurements replace its `// guess` values in the output, and the file is not modified
    #[arg(long, value_name = "FILE")]
    pub(crate) into: Option<String>,
    /// Rates, service times, calls and SLOs that replace the guesses
    #[arg(long, value_name = "FILE", conflicts_with = "into")]
    pub(crate) assume: Option<String>,
    /// Also write what the telemetry measures to this new file, for --assume
    #[arg(help_heading = TELEMETRY, long, value_name = "FILE", conflicts_with = "assume")]
    pub(crate) write_assumptions: Option<PathBuf>,
    /// Write to this file, which must not exist, instead of standard output
    #[arg(long, short, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Exit with 99 and write no scenario if a setting that affects traffic is not modelled, an input is unreadable, or
    /// the scenario is not validated against the telemetry
    #[arg(long)]
    pub(crate) strict: bool,
    /// Output format; json has the whole summary, the origin of each value, and the scenario
    #[arg(long, default_value = "human")]
    pub(crate) format: Format,
    #[command(flatten)]
    pub(crate) render: RenderOptions,
    /// Number of cores of the one machine on which all services run
    #[arg(help_heading = COMPOSE, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=8192))]
    pub(crate) cores: Option<u32>,
    /// Share of the requests that have a trace, such as 10% or 0.1, if no log or metric counts them
    #[arg(help_heading = TELEMETRY, long, value_name = "SHARE", value_parser = sample_ratio)]
    pub(crate) sample_ratio: Option<f64>,
    /// Unit of the durations in access logs whose format does not fix it
    #[arg(help_heading = TELEMETRY, long, value_name = "UNIT")]
    pub(crate) duration_unit: Option<DurationUnit>,
    /// The nginx log_format or Apache LogFormat of text logs, if it is not recognised
    #[arg(help_heading = TELEMETRY, long, value_name = "FORMAT")]
    pub(crate) log_format: Option<String>,
    /// Use only the telemetry of the last 30min, say, or since 2026-11-27T09:00:00Z [default for a server: 15min]
    #[arg(help_heading = TELEMETRY, long, value_name = "TIME", value_parser = moment)]
    pub(crate) since: Option<Moment>,
    /// Use only the telemetry until this time, written as for --since
    #[arg(help_heading = TELEMETRY, long, value_name = "TIME", value_parser = moment)]
    pub(crate) until: Option<Moment>,
    /// Fetch metrics from this Prometheus, with the token in GAMEDAY_PROMETHEUS_TOKEN if it is set
    #[arg(help_heading = LIVE, long, value_name = "URL", group = "live")]
    pub(crate) prometheus: Option<String>,
    /// Fetch only the series that have these labels, such as namespace="shop"
    #[arg(help_heading = LIVE, long, value_name = "MATCHERS", requires = "prometheus")]
    pub(crate) labels: Option<String>,
    /// Fetch traces from this Jaeger, with the token in GAMEDAY_JAEGER_TOKEN if it is set
    #[arg(help_heading = LIVE, long, value_name = "URL", group = "live")]
    pub(crate) jaeger: Option<String>,
    /// Fetch only the traces that involve this service; repeatable
    #[arg(help_heading = LIVE, long, value_name = "NAME", requires = "jaeger")]
    pub(crate) traces_of: Vec<String>,
    /// Save what is fetched in this new folder [default: telemetry-TIME, beside the scenario]
    #[arg(help_heading = LIVE, long, value_name = "DIR", requires = "live")]
    pub(crate) save: Option<PathBuf>,
    /// Give up on a request after this time
    #[arg(help_heading = LIVE, long, value_name = "DURATION", default_value = "2min", requires = "live")]
    #[arg(value_parser = positive_duration)]
    pub(crate) request_timeout: SimDuration,
}

/// The unit of a duration in an access log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DurationUnit {
    S,
    Ms,
    Us,
    Ns,
}

impl DurationUnit {
    pub(crate) fn seconds(self) -> f64 {
        [1.0, 1e-3, 1e-6, 1e-9][self as usize]
    }
}

fn sample_ratio(text: &str) -> Result<f64, String> {
    let (number, whole) = text.strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let ratio = number.trim().parse::<f64>().ok().map(|number| number / whole);
    ratio
        .filter(|ratio| *ratio > 0.0 && *ratio <= 1.0)
        .ok_or_else(|| "expected a share above 0 and up to 100%".to_owned())
}

/// An end of the time window.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Moment {
    Ago(SimDuration),
    /// In seconds since 1970.
    At(f64),
}

fn moment(text: &str) -> Result<Moment, String> {
    // A smaller number is a duration without its unit, rather than a Unix time.
    let date = gameday_files::dates::parse(text).filter(|seconds| *seconds > 1e8).map(Moment::At);
    date.or_else(|| text.parse().ok().map(Moment::Ago))
        .ok_or_else(|| "expected a duration such as 30min, or a time such as 2026-11-27T09:00:00Z".to_owned())
}
