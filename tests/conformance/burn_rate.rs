//! Checks burn-rate alerts against Sloth's tests: the thresholds derived from windows and error budget percentages, and
//! whether both windows must exceed the threshold.

use monitoring::promql::Settings;
use monitoring::rules::Rules;
use monitoring::series::Store;
use monitoring::slo::{Burn, BurnAlert, Indicator, Objective, workbook};
use serde::Deserialize;
use serde_json::Value;
use sim_core::{Ratio, SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::{cases, expect, parameters, parameters_except, read};

const MINUTE: SimDuration = SimDuration::from_secs(60);

pub(crate) fn burn_rate(file: &str) -> Vec<Case> {
    cases(file, |kind, input, expected| match kind {
        // Ignore `objectivePercent`: a burn rate is relative to the error budget, so it does not depend on the
        // objective.
        "slo.burn_rate" => generated(&parameters_except(input, &["objectivePercent"])?, &expected["factor"]),
        "slo.fire" => expect(expected, "fires", fires(&parameters(input)?)?),
        _ => Err(format!("nothing of a budget: {kind:?}")),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Windows {
    slo_period_days: u64,
    severity: String,
    budget_percent: f64,
    short_window_minutes: u64,
    long_window_minutes: u64,
}

/// Checks that the percentage of the error budget gives the expected burn rate, and that one of the alerts generated
/// for the SLO period uses that rate.
fn generated(windows: &Windows, expected: &Value) -> Result<(), String> {
    let period = MINUTE * (windows.slo_period_days * 24 * 60);
    let [short, long] = [windows.short_window_minutes, windows.long_window_minutes].map(|minutes| MINUTE * minutes);
    let burn = Burn::of_budget(Ratio::new(windows.budget_percent / 100.0), period, short, long);
    let factor: f64 = read(expected)?;
    if (burn.factor - factor).abs() > 1e-9 {
        return Err(format!("{} instead of {factor}", burn.factor));
    }
    let alerts = workbook(period);
    let same =
        |other: &Burn| (other.short, other.long) == (burn.short, burn.long) && (other.factor - factor).abs() <= 1e-9;
    let is_there = alerts.iter().any(|alert| alert.severity == windows.severity && alert.any_of.iter().any(same));
    if is_there { Ok(()) } else { Err(format!("not among {alerts:?}")) }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Ratios {
    factor: f64,
    objective_percent: f64,
    short_error_ratio: f64,
    long_error_ratio: f64,
}

/// Whether the generated rules fire at the given error ratios of the two windows.
fn fires(ratios: &Ratios) -> Result<bool, String> {
    let [short, long] = [5, 60].map(|minutes| MINUTE * minutes);
    let burn = Burn { short: Some(short), long, factor: ratios.factor };
    let alert = BurnAlert { severity: "page".to_owned(), any_of: vec![burn], hold: SimDuration::ZERO };
    let objective = Objective {
        name: "case".to_owned(),
        ratio: format!("{}%", ratios.objective_percent).parse()?,
        period: MINUTE * (30 * 24 * 60),
        indicator: Indicator::Bad("errors_total".to_owned()),
        total: "requests_total".to_owned(),
    };
    let mut rules = Rules::parse(&objective.rules(&[alert]), Settings::default()).map_err(|all| format!("{all:?}"))?;
    let mut store = Store::default();
    // There are no request counters here, so the error ratios are stored directly.
    let given =
        [("slo:errors:ratio_rate5m", ratios.short_error_ratio), ("slo:errors:ratio_rate1h", ratios.long_error_ratio)];
    for (name, ratio) in given {
        let series = store.series(name, &[("slo", "case")]);
        store.append(series, Time::ZERO, ratio);
    }
    Ok(!rules.tick(Time::ZERO, &mut store).is_empty())
}
