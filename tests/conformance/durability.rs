//! Compares the durability that replication, repair and backups provide with exact values.
//!
//! Not tested: the time to recover data from a backup, which equals the restore time and is an input.

use serde::Deserialize;
use serde_json::Value;
use sim_core::SimDuration;
use sim_core::stats::redundancy::{Backups, Redundancy, YEAR, down};

use crate::case_result::Case;
use crate::json_cases::{Plain, parameters, parameters_except};
use crate::nginx_and_haproxy_balancing::each;

const ERROR_MAX: f64 = 1e-9;

/// Runs each case with the check for its kind.
pub(crate) fn durability(file: &str) -> Vec<Case> {
    let name = |Plain { id, kind, .. }: &Plain| format!("{id} {kind}");
    each(file, name, |Plain { kind, input, expected, .. }| match kind.as_str() {
        "k-of-n" => k_of_n(input, expected),
        "series-parallel" => series_parallel(input, expected),
        "mttf-mttr" => mttf_mttr(input, expected),
        "data-loss" => data_loss(input, expected),
        "budget" => budget(input, expected),
        "backup-schedule" => backup_schedule(input, expected),
        _ => Err(format!("unknown kind {kind}")),
    })
}

/// Checks `found` against `expected[key]` within the relative tolerance. Passes if the key is absent.
fn agree(expected: &Value, key: &str, found: f64) -> Result<(), String> {
    match expected.get(key).and_then(Value::as_f64) {
        Some(wanted) if (found - wanted).abs() > ERROR_MAX * wanted.abs() => {
            Err(format!("{key}: {found} instead of {wanted}"))
        }
        _ => Ok(()),
    }
}

fn k_of_n(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        n: usize,
        needed: usize,
        each_available: f64,
        independent: Option<bool>,
    }
    let Input { n, needed, each_available, independent } = parameters(input)?;
    if independent == Some(false) {
        return Err("the formula assumes independent failures".to_owned());
    }
    agree(expected, "available", 1.0 - down(&vec![1.0 - each_available; n], n - needed))
}

fn series_parallel(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Part {
        One(f64),
        Parallel(Vec<f64>),
    }
    #[derive(Deserialize)]
    struct Input {
        in_series: Vec<Part>,
    }
    let Input { in_series } = parameters(input)?;
    let part = |part: &Part| match part {
        Part::One(available) => 1.0 - available,
        Part::Parallel(parts) => {
            down(&parts.iter().map(|available| 1.0 - available).collect::<Vec<f64>>(), parts.len() - 1)
        }
    };
    agree(expected, "available", 1.0 - down(&in_series.iter().map(part).collect::<Vec<f64>>(), 0))
}

fn hours(hours: f64) -> SimDuration {
    SimDuration::from_secs_f64(hours * 3600.0)
}

fn mttf_mttr(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        mean_hours_to_failure: f64,
        mean_hours_to_repair: f64,
    }
    let Input { mean_hours_to_failure, mean_hours_to_repair } = parameters(input)?;
    let failures_a_year = YEAR.as_secs_f64() / 3600.0 / mean_hours_to_failure;
    let single = Redundancy {
        pieces: 1,
        may_miss: 0,
        failures_a_year,
        repair: hours(mean_hours_to_repair),
        one_at_a_time: false,
    };
    let down = single.down();
    agree(expected, "available", 1.0 - down)?;
    agree(expected, "failures_a_year", failures_a_year * (1.0 - down))?;
    agree(expected, "down_minutes_a_year", down * YEAR.as_secs_f64() / 60.0)
}

fn data_loss(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        pieces: u32,
        may_miss: u32,
        failures_a_year_each: f64,
        mean_repair_hours: f64,
        repairs: String,
    }
    // Ignore `scheme`, which is only a label for `pieces` and `may_miss`.
    let Input { pieces, may_miss, failures_a_year_each, mean_repair_hours, repairs } =
        parameters_except(input, &["scheme"])?;
    let one_at_a_time = match repairs.as_str() {
        "one at a time" => true,
        "all at once" => false,
        other => return Err(format!("unknown repair {other}")),
    };
    let repair = hours(mean_repair_hours);
    let data = Redundancy { pieces, may_miss, failures_a_year: failures_a_year_each, repair, one_at_a_time };
    let loss = data.loss_within_a_year();
    agree(expected, "mean_years_to_loss", data.mean_years_to_loss())?;
    agree(expected, "loss_within_a_year", loss)?;
    // Round to the four decimal places of the expected value.
    agree(expected, "nines", (-libm::log10(loss) * 1e4).round() / 1e4)
}

fn budget(input: &Value, expected: &Value) -> Result<(), String> {
    let objective = input["objective"].as_f64().ok_or("there is no objective")?;
    let down = down(&[1.0 - objective], 0);
    agree(expected, "minutes_in_30_days", down * 30.0 * 1440.0)?;
    agree(expected, "minutes_a_year_365", down * 365.0 * 1440.0)?;
    agree(expected, "seconds_a_day", down * 86400.0)
}

fn backup_schedule(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        copy_every_h: f64,
        copy_takes_h: f64,
        log_shipped_every_h: Option<f64>,
    }
    let Input { copy_every_h, copy_takes_h, log_shipped_every_h } =
        parameters_except(input, &["restore_takes_h", "model"])?;
    let backups =
        Backups { every: hours(copy_every_h), takes: hours(copy_takes_h), log_every: log_shipped_every_h.map(hours) };
    let (worst, mean) = backups.loss();
    agree(expected, "data_lost_h_worst", worst.as_secs_f64() / 3600.0)?;
    agree(expected, "data_lost_h_mean", mean.as_secs_f64() / 3600.0)
}
