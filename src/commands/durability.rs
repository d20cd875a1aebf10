//! `gameday durability`: calculates the risk of data loss for replicas and backups analytically, without a simulation.
//!
//! The model assumes independent failures, so it can yield any number of nines. In practice, such small risks are
//! outweighed by correlated failures, such as operator errors, bugs and fires. The reported risk is therefore never
//! below one in a billion, unless `--nines` sets a stricter target. `--correlated` adds such failures to the model.

use clap::CommandFactory;
use clap::error::ErrorKind;
use serde_json::{Map, json};
use sim_core::SimDuration;
use sim_core::stats::redundancy::{Backups, Redundancy, YEAR};

use crate::args::{Cli, DurabilityArgs, Format};
use crate::console::Console;
use crate::exit::Exit;

/// The allowance for rounding errors when counting nines.
const ROUNDING: f64 = 1e-9;
/// The reported durability may exceed the `--nines` target by at most this many nines.
const NINES_BEYOND_TARGET: u32 = 3;
/// The shortest unavailability that is reported, in seconds per year.
const DOWN_MIN: f64 = 1.0;

const CAVEAT: &str = "\
This assumes that replicas fail independently. An operator error, bug or fire that destroys all of them
is more likely than one in a billion, so keep an off-site backup. Use --correlated to include them.
";

pub(crate) fn durability(args: &DurabilityArgs, console: &Console) -> anyhow::Result<Exit> {
    let mut text = String::new();
    let mut object = Map::new();
    let mut exit = Exit::Pass;
    if let Some((failures_a_year, repair)) = args.failures.zip(args.repair) {
        let DurabilityArgs { copies: pieces, needed, one_at_a_time, .. } = *args;
        if needed > pieces {
            usage_error(&format!("--needed ({needed}) must be at most --copies ({pieces})"));
        }
        let data = Redundancy { pieces, may_miss: pieces - needed, failures_a_year, repair, one_at_a_time };
        let years_max = args.nines.map_or(0.0, |nines| power_of_ten(nines + NINES_BEYOND_TARGET)).max(1e9);
        let chance_min = 1.0 / years_max;
        let independent = data.loss_within_a_year();
        let correlated = args.correlated.unwrap_or(0.0);
        let loss = (independent - (1.0 - independent) * libm::expm1(-correlated)).max(chance_min);
        let years = data.mean_years_to_loss();
        let years = if correlated > 0.0 { 1.0 / (1.0 / years + correlated) } else { years }.min(years_max);
        let down = (data.down() * YEAR.as_secs_f64()).max(DOWN_MIN);
        let tenfold = std::iter::successors(Some(loss), |chance| Some(chance * 10.0));
        let nines = tenfold.take_while(|chance| *chance < 0.1 + ROUNDING).count();
        let only_if = |is_capped: bool, words: &'static str| if is_capped { words } else { "" };
        text.push_str(&format!(
            "{pieces} replicas, {needed} needed; failure rate {failures_a_year}/year each, MTTR {repair}\n  \
             annual loss probability  {}1 in {} ({nines} nines)\n  \
             mean time to data loss   {}{} years\n  \
             unavailability           {}{} per year, if failed replicas return with their data\n",
            only_if(loss == chance_min, "less than "),
            rounded(1.0 / loss),
            only_if(years == years_max, "more than "),
            rounded(years),
            only_if(down == DOWN_MIN, "less than "),
            SimDuration::from_secs(down.round() as u64),
        ));
        if let Some(target) = args.nines {
            let is_met = nines >= target as usize;
            let condition = only_if(is_met && args.correlated.is_none(), " if failures are independent");
            let verdict = if is_met { "met" } else { "missed" };
            text.push_str(&format!("  {:25}{verdict}{condition}\n", format!("target of {target} nines")));
            object.insert("target_met".to_owned(), json!(is_met));
            exit = if is_met { Exit::Pass } else { Exit::CheckFailed };
        }
        text.push_str(only_if(args.correlated.is_none(), CAVEAT));
        object.insert("loss_within_a_year".to_owned(), json!(loss));
        object.insert("nines".to_owned(), json!(nines));
        object.insert("mean_years_to_loss".to_owned(), json!(years));
        object.insert("down_seconds_a_year".to_owned(), json!(down));
        // List the values that were capped for display. For these, the calculated result is even better than the
        // reported one.
        let bounds = [
            ("loss_within_a_year", loss == chance_min),
            ("mean_years_to_loss", years == years_max),
            ("down_seconds_a_year", down == DOWN_MIN),
        ];
        let bounds: Vec<&str> = bounds.into_iter().filter(|(_, is_bound)| *is_bound).map(|(name, _)| name).collect();
        object.insert("bounds".to_owned(), json!(bounds));
    }
    if let Some((every, takes)) = args.backup_every.zip(args.backup_takes) {
        if args.log_every.is_some_and(|log| log >= every) {
            usage_error("--log-every must be shorter than --backup-every");
        }
        let (worst, mean) = Backups { every, takes, log_every: args.log_every }.loss();
        text.push_str(&format!(
            "backup every {every}, taking {takes}{}\n  \
             data loss window (RPO)   {mean} on average, {worst} at worst\n",
            args.log_every.map_or_else(String::new, |log| format!("; log archived every {log}"))
        ));
        object.insert("lost_seconds_mean".to_owned(), json!(mean.as_secs_f64()));
        object.insert("lost_seconds_worst".to_owned(), json!(worst.as_secs_f64()));
    }
    match args.format {
        Format::Json => console.result(&format!("{:#}\n", json!(object)))?,
        Format::Human => console.result(&text)?,
    }
    Ok(exit)
}

fn power_of_ten(exponent: u32) -> f64 {
    (0..exponent).fold(1.0, |power, _| power * 10.0)
}

/// Exits with a usage error, as clap does for any other invalid argument.
fn usage_error(message: &str) -> ! {
    Cli::command().error(ErrorKind::ValueValidation, message).exit()
}

/// Formats a number with two significant digits: 42, 150 thousand, 1.2 million.
fn rounded(value: f64) -> String {
    let value: f64 = format!("{value:.1e}").parse().expect("a formatted number parses");
    if value >= 1e15 {
        return format!("{value:e}");
    }
    let units = [(1e12, " trillion"), (1e9, " billion"), (1e6, " million"), (1e3, " thousand")];
    let (unit, name) = units.into_iter().find(|(unit, _)| value >= *unit).unwrap_or((1.0, ""));
    format!("{}{name}", value / unit)
}
