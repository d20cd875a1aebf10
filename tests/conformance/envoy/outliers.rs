//! Compares outlier detection with recordings of Envoy in which one host always fails.

use models::balance::{BackendId, Balancer, Outliers, RoundRobin};
use models::outcome::Outcome;
use serde::Deserialize;
use serde_json::Value;
use sim_core::{Ratio, SimDuration, Time};

use super::{Bench, same};
use crate::case_result::Case;
use crate::case_settings_parser::Settings;
use crate::json_cases;

/// Envoy's default `update_merge_window`, which the recordings did not change.
const MERGE_WINDOW: SimDuration = SimDuration::from_secs(1);
const FAILING: BackendId = BackendId(0);
/// The number of start times to try, spread over one outlier detection interval. The recordings do not say where in
/// Envoy's interval they began.
const PHASES: u64 = 10;

/// A recorded burst of requests, which is over before any ejection ends.
#[derive(Deserialize)]
struct Burst {
    config: String,
    hosts: u32,
    requests: u32,
    requests_to_bad_host: u32,
    client_500: Option<u32>,
    /// Envoy's own counters, which the model does not keep.
    #[serde(default, rename = "stats")]
    _stats: Value,
}

/// A recording of steady traffic that spans several ejections.
#[derive(Deserialize)]
struct Timeline {
    config: String,
    base_ejection_s: f64,
    interval_s: f64,
    max_ejection_s: f64,
    gaps_start_and_length_s: Vec<(f64, f64)>,
    requests_to_bad: u32,
}

/// Runs the cases of the family `envoy-outlier`.
pub(crate) fn outliers(file: &str) -> Vec<Case> {
    json_cases::numbered(file, "case", |case: &Value| match case.get("gaps_start_and_length_s") {
        Some(_) => timeline(&json_cases::parameters(case)?),
        None => burst(&json_cases::parameters(case)?),
    })
}

/// Returns the number of hosts and the settings that `config` describes.
fn configured(config: &str) -> Result<(u32, Outliers), String> {
    let config = config.replace("outlier_detection {} (all defaults)", "").replace("all defaults", "");
    let mut text = Settings::new(&config);
    let default = Outliers::default();
    let hosts = text.number("hosts")?.ok_or("the number of hosts is missing")?;
    let percent: Option<f64> = text.number("max_ejection_percent")?;
    let outliers = Outliers {
        in_a_row: text.number("consecutive_5xx")?.unwrap_or(default.in_a_row),
        share_max: percent.map_or(default.share_max, |percent| Ratio::new(percent / 100.0)),
        interval: text.duration("interval")?.unwrap_or(default.interval),
        ejection: text.duration("base_ejection_time")?.unwrap_or(default.ejection),
        ejection_max: text.duration("max_ejection_time")?.unwrap_or(default.ejection_max),
        merge_window: text.duration("update_merge_window")?.or(Some(MERGE_WINDOW)),
        ..default
    };
    text.finish().map(|()| (hosts, outliers))
}

fn bench(hosts: u32, outliers: Outliers) -> Bench {
    Bench::new(&Balancer::RoundRobin(RoundRobin::default()), outliers, &["here"], hosts)
}

/// Sends one request, and returns whether it reached the failing host.
fn fails(bench: &mut Bench) -> Result<bool, String> {
    Ok(bench.send(&[], |host| if host == FAILING { Outcome::Error } else { Outcome::Ok })? == FAILING)
}

fn burst(case: &Burst) -> Result<(), String> {
    let (hosts, outliers) = configured(&case.config)?;
    same("the number of hosts", hosts.into(), case.hosts.into(), 0.0)?;
    let mut bench = bench(hosts, outliers);
    let mut failed = 0;
    for _ in 0..case.requests {
        failed += u32::from(fails(&mut bench)?);
    }
    same("requests to the failing host", failed.into(), case.requests_to_bad_host.into(), 0.0)?;
    case.client_500.map_or(Ok(()), |recorded| same("errors", failed.into(), recorded.into(), 0.0))
}

/// Compares the length of each ejection, and the time since the previous one, with the recording. An ejection is a
/// period without requests to the failing host.
fn timeline(case: &Timeline) -> Result<(), String> {
    let (hosts, outliers) = configured(&case.config)?;
    same("the base ejection time", outliers.ejection.as_secs_f64(), case.base_ejection_s, 1e-9)?;
    same("the interval", outliers.interval.as_secs_f64(), case.interval_s, 1e-9)?;
    same("the maximum ejection time", outliers.ejection_max.as_secs_f64(), case.max_ejection_s, 1e-9)?;
    let recorded = &case.gaps_start_and_length_s;
    let end = recorded.last().map(|(start, length)| start + length).ok_or("no ejection was recorded")?;
    // The request rate is not recorded. Derive it from the number of requests that the failing host received between
    // ejections.
    let in_service = end - recorded.iter().map(|(_, length)| length).sum::<f64>();
    let spacing = SimDuration::from_secs_f64(in_service / f64::from(case.requests_to_bad.max(1) * hosts));
    let compare = |phase: u64| {
        let mut bench = bench(hosts, outliers.clone());
        bench.now = Time::ZERO + outliers.interval * phase / PHASES;
        let mut previous_end = 0.0;
        for (index, &(start, length)) in recorded.iter().enumerate() {
            let (before, lasted) = next_gap(&mut bench, hosts, spacing, 2.0 * end)?;
            same(&format!("the time before gap {index}"), before, start - previous_end, case.interval_s)?;
            same(&format!("the length of gap {index}"), lasted, length, case.interval_s)?;
            previous_end = start + length;
        }
        Ok(())
    };
    (1..PHASES).fold(compare(0), |first, phase| first.or_else(|error| compare(phase).map_err(|_: String| error)))
}

/// Sends requests until the failing host has been ejected and receives traffic again. Returns the seconds until the
/// ejection began, and its length.
fn next_gap(bench: &mut Bench, hosts: u32, spacing: SimDuration, limit_s: f64) -> Result<(f64, f64), String> {
    let began = bench.now;
    let mut last = bench.now;
    while bench.now.since(began).as_secs_f64() < limit_s {
        bench.now = bench.now + spacing;
        if fails(bench)? {
            if bench.now.since(last) > spacing * u64::from(2 * hosts) {
                return Ok((last.since(began).as_secs_f64(), bench.now.since(last).as_secs_f64()));
            }
            last = bench.now;
        }
    }
    Err("the failing host was not ejected, or did not return".to_owned())
}
