//! Repeats the result of calibration beside the verdict of a run.

use super::analyses::rounded;
use crate::schema::{Calibration, CalibrationUnknown, CalibrationVerdict, Scenario, Workload};
use crate::text::{Code, Problem};

/// A run extrapolates if its peak rate is more than this multiple of the recorded rate.
const LOAD_FACTOR_MAX: f64 = 1.2;
/// The number of unknown limits that are described.
const UNKNOWNS_MAX: usize = 3;

/// Returns the verdict of calibration and its unknown limits, if the scenario was calibrated.
///
/// The verdict has the path `calibration` only if it is no warning: the run stays within what was validated.
pub fn calibration_caveats(scenario: &Scenario) -> Vec<Problem> {
    let Some(calibration) = &scenario.calibration else { return Vec::new() };
    let verdict = failed_calibration(scenario).unwrap_or_else(|| validated_range(scenario, calibration));
    std::iter::once(verdict).chain(unknown_limits(&calibration.unknowns)).collect()
}

/// Returns a warning if the scenario disagrees with its recording, or was not compared with it.
pub fn failed_calibration(scenario: &Scenario) -> Option<Problem> {
    let calibration = scenario.calibration.as_ref()?;
    let (finding, help) = match calibration.verdict {
        CalibrationVerdict::Matches => return None,
        CalibrationVerdict::Mismatch => {
            ("does not match its recording", "add what the scenario lacks, then calibrate it again")
        }
        CalibrationVerdict::Unvalidated => {
            ("was not validated against a recording", "calibrate it with a longer or more complete recording")
        }
    };
    let message = format!("the scenario {finding}, so do not trust its results{}", summary(calibration));
    Some(Problem::new(Code::Unmeasured, "calibration.verdict", message).help(help))
}

/// The peak rate of a run as a multiple of the recorded rate: the highest of any workload, and of all together.
/// `None` if no rate was recorded.
pub fn load_factor(scenario: &Scenario) -> Option<f64> {
    let rates = &scenario.calibration.as_ref()?.rates;
    let each =
        rates.iter().filter_map(|(name, rate)| Some((peak_rate(scenario.workloads.get(name)?)?, rate.as_per_second())));
    let total = (
        scenario.workloads.values().filter_map(peak_rate).sum(),
        rates.values().map(|rate| rate.as_per_second()).sum(),
    );
    let pairs = each.chain([total]).filter(|(_, recorded): &(f64, f64)| *recorded > 0.0);
    pairs.map(|(peak, recorded)| peak / recorded).reduce(f64::max)
}

/// The highest request rate of a workload, or the mean rate of its bursts. `None` if only a run can show it.
fn peak_rate(workload: &Workload) -> Option<f64> {
    workload.rate_max().or_else(|| Some(workload.rate.as_ref()?.rate_max()))
}

/// Says at what load the scenario matches its recording, and how the run goes beyond that.
fn validated_range(scenario: &Scenario, calibration: &Calibration) -> Problem {
    let recorded: f64 = calibration.rates.values().map(|rate| rate.as_per_second()).sum();
    let load = if recorded > 0.0 { format!("{} req/s", rounded(recorded)) } else { "an unknown load".to_owned() };
    let validated = format!("the scenario matches its recording at {load}");
    let factor = load_factor(scenario).filter(|factor| *factor > LOAD_FACTOR_MAX);
    let is_unknown = scenario.workloads.values().any(|workload| peak_rate(workload).is_none());
    let differences = [
        factor.map(|factor| format!("{} times the recorded load", rounded(factor))),
        (is_unknown && factor.is_none()).then(|| "a workload without a `rate`".to_owned()),
        (!scenario.faults.is_empty()).then(|| "faults".to_owned()),
        (!scenario.actions.is_empty()).then(|| "operator actions".to_owned()),
    ];
    let differences: Vec<String> = differences.into_iter().flatten().collect();
    if differences.is_empty() {
        let message = format!("{validated}{}", summary(calibration));
        return Problem::new(Code::Unmeasured, "calibration", message)
            .help("higher loads and faults are not validated");
    }
    let message = format!(
        "{validated}, but this run extrapolates to {}; agreement at low load does not validate capacity",
        differences.join(" and to ")
    );
    Problem::new(Code::Unmeasured, "calibration.rates", message).help("confirm the result with a load test or a drill")
}

/// The summary as further sentences of a message, which has no final full stop.
fn summary(calibration: &Calibration) -> String {
    match calibration.summary.trim().trim_end_matches('.') {
        "" => String::new(),
        text => format!(". {text}"),
    }
}

fn unknown_limits(unknowns: &[CalibrationUnknown]) -> Option<Problem> {
    let count = match unknowns.len() {
        0 => return None,
        1 => "1 limit".to_owned(),
        count => format!("{count} limits"),
    };
    let mut message = format!("the recording does not show {count}");
    for CalibrationUnknown { about, limit, measure } in unknowns.iter().take(UNKNOWNS_MAX) {
        message += &format!(". For {about}, {limit}: {}", measure.trim_end_matches('.'));
    }
    match unknowns.len().saturating_sub(UNKNOWNS_MAX) {
        0 => {}
        1 => message += ". 1 more is in `calibration.unknowns`",
        more => message += &format!(". {more} more are in `calibration.unknowns`"),
    }
    let help = "delete an entry once you have set its limit";
    Some(Problem::new(Code::Unmeasured, "calibration.unknowns", message).help(help))
}
