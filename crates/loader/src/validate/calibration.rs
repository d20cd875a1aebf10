//! Builds the notes and warnings, shown with a run's results, on how well the scenario matches the telemetry that it
//! was calibrated against.

use models::traffic::Profile;
use sim_core::{SimDuration, Time};

use super::rollout_analyses::rounded;
use crate::schema::{Calibration, CalibrationUnknown, CalibrationVerdict, Scenario, Workload};
use crate::text::{Code, Problem};

/// A run is flagged as exceeding the calibrated load if its peak rate is more than this multiple of the recorded peak.
const LOAD_FACTOR_MAX: f64 = 1.2;
/// A run understates the real load if its peak rate is less than this fraction of the recorded one.
const LOAD_FACTOR_MIN: f64 = 0.8;
/// A warning describes at most this many of the limits that calibration could not determine.
const UNKNOWNS_MAX: usize = 3;

/// Returns the calibration verdict, and a warning about limits that calibration could not determine. Empty if the
/// scenario was not calibrated.
///
/// If the run stays within the conditions under which the scenario was validated, the verdict is only informational.
/// Callers can recognise this case, because only then is the verdict's `path` exactly `calibration`.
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
        _ => ("was not validated against a recording", "calibrate it with a longer or more complete recording"),
    };
    let message = format!("the scenario {finding}, so do not trust its results{}", summary(calibration));
    Some(Problem::new(Code::Unmeasured, "calibration.verdict", message).help(help))
}

/// Which kind of peak request rate to compare: a sustained or an instantaneous one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Peak {
    /// The highest rate over 30 s. See [`Calibration::sustained_rate`].
    Sustained,
    Instant,
}

/// Returns the highest ratio of simulated to recorded peak rate. It compares each workload and the total, for both
/// sustained and instantaneous peaks. `None` if no rate was recorded.
pub fn load_factor(scenario: &Scenario) -> Option<f64> {
    let all = [Peak::Sustained, Peak::Instant].into_iter().flat_map(|kind| peaks(scenario, kind));
    all.map(|(_, peak, recorded)| peak / recorded).reduce(f64::max)
}

/// Returns (workload name, simulated peak rate, recorded peak rate) for each recorded workload, followed by the totals
/// with no name.
fn peaks(scenario: &Scenario, kind: Peak) -> Vec<(Option<&String>, f64, f64)> {
    let Some(Calibration { rates, peaks, .. }) = &scenario.calibration else { return Vec::new() };
    let peak = |workload| peak_rate(workload, scenario.duration, kind);
    let recorded =
        |name: &String| peaks.get(name).filter(|_| kind == Peak::Instant).unwrap_or(&rates[name]).as_per_second();
    let each = rates.keys().filter_map(|name| Some((Some(name), peak(scenario.workloads.get(name)?)?, recorded(name))));
    let all = (None, scenario.workloads.values().filter_map(peak).sum(), rates.keys().map(recorded).sum());
    each.chain([all]).filter(|(.., recorded)| *recorded > 0.0).collect()
}

/// The highest request rate of a workload in a run; for bursty arrivals, the mean rate of the bursts. `None` if the
/// rate cannot be known without simulating.
fn peak_rate(workload: &Workload, duration: SimDuration, kind: Peak) -> Option<f64> {
    let profile = workload.rate.as_ref()?;
    let highest = profile.rate_max();
    let reached = match profile {
        Profile::Steps(points) | Profile::Ramp(points) => {
            let inside = points.iter().filter(|(at, _)| *at < duration);
            let points = inside.map(|(at, rate)| (at.as_secs_f64(), rate.as_per_second()));
            let points: Vec<(f64, f64)> = [(0.0, profile.rate_at(Time::ZERO))].into_iter().chain(points).collect();
            let rates = points.iter().map(|(_, rate)| *rate);
            match (profile, kind) {
                (Profile::Steps(_), Peak::Sustained) => Calibration::sustained_rate(&points, duration.as_secs_f64()),
                (Profile::Steps(_), Peak::Instant) => rates.fold(0.0, f64::max),
                _ => rates.fold(profile.rate_at(Time::ZERO + duration), f64::max),
            }
        }
        _ => highest,
    };
    Some(workload.rate_max().unwrap_or(highest) * if highest > 0.0 { reached / highest } else { 1.0 })
}

/// Describes the shortfall if the run's load is well below the recorded load.
fn missing_load(scenario: &Scenario, is_total_known: bool) -> Option<String> {
    let is_low = |(name, peak, recorded): &(Option<&String>, f64, f64)| {
        *peak < LOAD_FACTOR_MIN * recorded && (name.is_some() || is_total_known)
    };
    let (name, peak, recorded) = peaks(scenario, Peak::Sustained).into_iter().find(is_low)?;
    let whose = name.map(|name| format!(" for {name}")).unwrap_or_default();
    Some(format!("reaches only {} of the recorded {} req/s{whose}", rounded(peak), rounded(recorded)))
}

/// Builds a message that states the load at which the scenario matches its telemetry, and how this run goes beyond
/// those conditions, for example with more load or with faults.
fn validated_range(scenario: &Scenario, calibration: &Calibration) -> Problem {
    let recorded: f64 = calibration.rates.values().map(|rate| rate.as_per_second()).sum();
    let load = if recorded > 0.0 { format!("{} req/s", rounded(recorded)) } else { "an unknown load".to_owned() };
    let validated = format!("the scenario matches its recording at {load}");
    let factor = load_factor(scenario).filter(|factor| *factor > LOAD_FACTOR_MAX);
    let is_unknown = scenario.workloads.values().any(|workload| workload.rate.is_none());
    let differences = [
        factor.map(|factor| format!("{} times the recorded load", rounded(factor))),
        (is_unknown && factor.is_none()).then(|| "a workload without a `rate`".to_owned()),
        (!scenario.faults.is_empty()).then(|| "faults".to_owned()),
        (!scenario.actions.is_empty()).then(|| "operator actions".to_owned()),
    ];
    let differences: Vec<String> = differences.into_iter().flatten().collect();
    if let Some(missing) = missing_load(scenario, !is_unknown) {
        let beyond = match differences.is_empty() {
            true => String::new(),
            false => format!(" extrapolates to {} and", differences.join(" and to ")),
        };
        let message = format!("{validated}, but this run{beyond} {missing}, so a pass does not hold for the real load");
        return Problem::new(Code::Unmeasured, "calibration.rates", message).help("raise `rate`, or lengthen the run");
    }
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

/// Formats the calibration summary for appending to a message: it starts with ". " and has no final full stop.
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
    for CalibrationUnknown { about, limit, measure, .. } in unknowns.iter().take(UNKNOWNS_MAX) {
        let measure = measure.trim_end_matches('.');
        message += &match about.as_str() {
            "calls" | "sampling" | "traces" | "traffic" => {
                let mut letters = limit.chars();
                let first = letters.next().map(|letter| letter.to_uppercase().to_string()).unwrap_or_default();
                format!(". {first}{}: {measure}", letters.as_str())
            }
            _ => format!(". For {about}, {limit}: {measure}"),
        };
    }
    match unknowns.len().saturating_sub(UNKNOWNS_MAX) {
        0 => {}
        1 => message += ". 1 more is in `calibration.unknowns`",
        more => message += &format!(". {more} more are in `calibration.unknowns`"),
    }
    let help = "once you have set a limit, delete its entry from `calibration.unknowns`";
    Some(Problem::new(Code::Unmeasured, "calibration.unknowns", message).help(help))
}
