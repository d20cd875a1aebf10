//! Compares recordings of real proxies under load with the equivalent scenarios. See tests/reality/README.md for the method.
//!
//! `results.json` has a row per system and repetition: the measured results, the plan (every arrival and service time)
//! and the scenario. The plan replaces the scenario's traffic, so the real and simulated systems receive the same
//! requests.
//!
//! Without overload, each repetition is compared separately. A retry storm amplifies small differences, so in that case
//! the simulation is compared with the range of all repetitions. The simulated range covers ten seeds.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use flate2::read::GzDecoder;
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::{Scenario, Step};
use models::traffic::{Arrivals, Times};
use models::world::{Fact, World};
use serde::Deserialize;
use sim_core::sim::Observer;
use sim_core::{Ratio, SimDuration, Time};

use crate::case_result::Case;
use crate::csv_table::Row as Line;

/// The relative tolerance for latencies without overload.
const STEADY_TOLERANCE: f64 = 0.05;
/// The relative tolerance for latencies during a retry storm, and for the time at which the storm ends.
const STORM_TOLERANCE: f64 = 0.1;
/// The tolerance for the error rate, in percentage points. The same number is also a threshold: a run whose error rate
/// exceeds this percentage counts as a retry storm.
const FAILED_MAX: f64 = 2.0;
/// The number of seeds. Jitter and random balancing make the runs differ.
const RUNS: u64 = 10;
/// How long the load generator waited for answers after the last request.
const DRAIN_TIMEOUT: SimDuration = SimDuration::from_secs(60);

/// The recorded results of one real system under one load plan (a list of arrival and service times).
#[derive(Deserialize)]
struct Row {
    system: String,
    rep: u32,
    plan: String,
    requests: u64,
    failed: BTreeMap<String, u64>,
    mean_ms: f64,
    p50_ms: f64,
    p95_ms: f64,
    p99_ms: f64,
    scenario: Option<String>,
}

/// The six metrics that are compared. The first four are the mean, p50, p95 and p99 latency of successful requests, in
/// ms. The fifth is the error rate in percent. The sixth is the end of the retry storm: the last second in which more
/// requests failed than succeeded, counted by when they were sent.
type Metrics = [f64; 6];

const NAMES: [&str; 6] = ["mean", "p50", "p95", "p99", "failed", "most fail until second"];
const FAILED: usize = 4;

/// The metrics measured on one real system, and the metrics of each simulated run of that system.
struct Compared<'a> {
    row: &'a Row,
    real: Metrics,
    runs: Result<Vec<Metrics>, String>,
}

/// Builds a test case for each recording in `results`, comparing the real proxy's metrics with the simulated metrics.
pub(crate) fn cases(results: &str, folder: &Path) -> Vec<Case> {
    let read = rows(results).and_then(|rows| Ok((seconds(folder)?, rows)));
    let (seconds, rows) = match read {
        Ok(read) => read,
        Err(error) => return Case::unreadable(error),
    };
    let compared = compare(&rows, &seconds, folder);
    let held = compared.iter().map(|comparison| Case::new(comparison.row.name(), || comparison.verdict(&compared)));
    held.chain(rows.iter().filter_map(|row| Some(Case::left_out(row.name(), row.skip_reason()?)))).collect()
}

/// Builds a Markdown table with one row per system, showing the range of each metric in the real and simulated runs.
pub(crate) fn table(results: &str, folder: &Path) -> Result<String, String> {
    let rows = rows(results)?;
    let seconds = seconds(folder)?;
    let compared = compare(&rows, &seconds, folder);
    let mut text = "| system | mean, ms | p50 | p95 | p99 | failed, % | most fail until second |\n".to_owned();
    text.push_str("| --- | --- | --- | --- | --- | --- | --- |");
    for repetitions in compared.chunk_by(|comparison, next| comparison.row.system == next.row.system) {
        write!(text, "\n| {} |", repetitions[0].row.system).expect("text takes text");
        for index in 0..NAMES.len() {
            let means: Result<Vec<f64>, &String> =
                repetitions.iter().map(|comparison| comparison.mean(index)).collect();
            let simulated = range(means?.into_iter());
            let real = range(repetitions.iter().map(|comparison| comparison.real[index]));
            let cell = if real == simulated { shown(real) } else { format!("{} / {}", shown(real), shown(simulated)) };
            write!(text, " {cell} |").expect("text takes text");
        }
    }
    Ok(text)
}

fn rows(results: &str) -> Result<Vec<Row>, String> {
    crate::json_cases::parse(results).map_err(|error| error.to_string())
}

fn seconds(folder: &Path) -> Result<Vec<Line>, String> {
    let text = std::fs::read_to_string(folder.join("seconds.csv"));
    text.map_err(|error| error.to_string())
        .and_then(|text| Line::all(&text))
        .map_err(|error| format!("seconds.csv: {error}"))
}

fn compare<'a>(rows: &'a [Row], seconds: &[Line], folder: &Path) -> Vec<Compared<'a>> {
    let supported = rows.iter().filter(|row| row.skip_reason().is_none());
    let compared = supported.map(|row| match row.real(seconds) {
        Ok(real) => Compared { row, real, runs: row.simulate(folder) },
        Err(error) => Compared { row, real: Metrics::default(), runs: Err(error) },
    });
    compared.collect()
}

fn range(values: impl Iterator<Item = f64>) -> (f64, f64) {
    values.fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), value| (low.min(value), high.max(value)))
}

fn shown((low, high): (f64, f64)) -> String {
    let number = |value: f64| match value {
        _ if value >= 100.0 || value.fract() == 0.0 => format!("{value:.0}"),
        _ => format!("{value:.1}"),
    };
    let low = number(low);
    let high = number(high);
    if low == high { low } else { format!("{low} to {high}") }
}

impl Row {
    fn name(&self) -> String {
        format!("{} {}", self.system, self.rep)
    }

    /// The reason why this system cannot be simulated, if any.
    fn skip_reason(&self) -> Option<&'static str> {
        if self.scenario.is_none() {
            return Some("the recorded system has no scenario");
        }
        None
    }

    /// Settings that the system needs in addition to its recorded scenario.
    fn settings(&self) -> Vec<String> {
        // HAProxy's `random` algorithm picks servers from a hash ring, which spreads load unevenly by default, so model
        // the ring. That is unnecessary for systems with "weight" in their name, because their server weights of 100
        // make the ring even.
        let is_on_ring = self.system.contains("haproxy-random") && !self.system.contains("weight");
        is_on_ring.then(|| "services.web.balancer.sampling=Ring".to_owned()).into_iter().collect()
    }

    fn real(&self, seconds: &[Line]) -> Result<Metrics, String> {
        let mut storm_until = 0.0;
        for line in seconds {
            let is_own = line.text("system")? == self.system && line.count("rep")? == self.rep;
            if is_own && line.count("failed")? > line.count("ok")? {
                storm_until = line.number("second")?;
            }
        }
        let failed = 100.0 * self.failed.values().sum::<u64>() as f64 / self.requests as f64;
        Ok([self.mean_ms, self.p50_ms, self.p95_ms, self.p99_ms, failed, storm_until])
    }

    /// Simulates this recording's scenario with the same arrival and service times that the real system received.
    fn simulate(&self, folder: &Path) -> Result<Vec<Metrics>, String> {
        let scenario = folder.join("scenarios").join(self.scenario.as_deref().unwrap_or_default());
        let loaded = gameday_analysis::load(&scenario.display().to_string(), &self.settings())
            .map_err(|error| error.render(false))?;
        let mut scenario = with_plan(loaded.scenario, &unpacked(folder, &self.plan)?)?;
        scenario.duration += DRAIN_TIMEOUT;
        let inputs = Inputs::read(&scenario, Path::new(""));
        if let Some(problem) = gameday_loader::validate::validate(&scenario, &inputs).first() {
            return Err(format!("{problem:?}"));
        }
        let run = |seed| {
            let scenario = Scenario { seed, ..scenario.clone() };
            let seen =
                gameday_analysis::simulation::observe(&scenario, &inputs, Requests::default(), &AtomicBool::new(false));
            seen.expect("the run is not stopped").metrics(self.requests)
        };
        (1..=RUNS).map(run).collect()
    }
}

impl Compared<'_> {
    /// The mean of a metric over all runs.
    fn mean(&self, index: usize) -> Result<f64, &String> {
        let runs = self.runs.as_ref()?;
        Ok(runs.iter().map(|run| run[index]).sum::<f64>() / runs.len() as f64)
    }

    /// Checks that the recorded values overlap the simulated range, within the tolerance.
    fn verdict(&self, all: &[Compared<'_>]) -> Result<(), String> {
        let runs = self.runs.as_ref().map_err(String::clone)?;
        let repetitions = || all.iter().filter(|comparison| comparison.row.system == self.row.system);
        let is_storm = repetitions().any(|comparison| comparison.real[FAILED] > FAILED_MAX);
        let mut mismatches = Vec::new();
        for (index, name) in NAMES.into_iter().enumerate() {
            let own = self.real[index];
            let real =
                if is_storm { range(repetitions().map(|comparison| comparison.real[index])) } else { (own, own) };
            let simulated = range(runs.iter().map(|run| run[index]));
            let slack = |value: f64| match (index, is_storm) {
                (FAILED, _) => FAILED_MAX,
                (_, true) => STORM_TOLERANCE * value,
                (_, false) => STEADY_TOLERANCE * value,
            };
            if simulated.1 < real.0 - slack(real.0) || simulated.0 > real.1 + slack(real.1) {
                mismatches.push(format!("{name} {}, real {}", shown(simulated), shown(real)));
            }
        }
        if mismatches.is_empty() { Ok(()) } else { Err(mismatches.join("; ")) }
    }
}

/// Returns the path of the load plan's CSV file, first decompressing it to a temporary folder if it is stored as gzip.
fn unpacked(folder: &Path, plan: &str) -> Result<PathBuf, String> {
    let plain = folder.join("plans").join(plan);
    if plain.exists() {
        return Ok(plain);
    }
    let describe = |error: std::io::Error| format!("{plan}.gz: {error}");
    let mut text = Vec::new();
    let packed = File::open(folder.join("plans").join(format!("{plan}.gz"))).map_err(describe)?;
    GzDecoder::new(packed).read_to_end(&mut text).map_err(describe)?;
    let to = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder.file_name().unwrap_or_default());
    std::fs::create_dir_all(&to).map_err(describe)?;
    std::fs::write(to.join(plan), text).map_err(describe)?;
    Ok(to.join(plan))
}

/// Replaces the scenario's traffic with the recorded arrival and service times in the CSV file `plan`.
fn with_plan(mut scenario: Scenario, plan: &Path) -> Result<Scenario, String> {
    if scenario.workloads.len() != 1 {
        return Err("a plan takes the place of one workload".to_owned());
    }
    let workload = &mut scenario.workloads[0];
    workload.rate = None;
    workload.arrivals = Arrivals::Times(Times {
        file: plan.display().to_string(),
        column: "t_us".to_owned(),
        work: Some("work_us".to_owned()),
        tokens: None,
        from: SimDuration::ZERO,
        speed: Ratio::ONE,
        repeat: false,
    });
    let to = workload.to.as_deref().and_then(|to| to.split_once('/')).ok_or("the workload calls no endpoint")?;
    let steps = scenario.services.get_mut(to.0).and_then(|service| service.endpoints.get_mut(to.1));
    let mut works = steps.into_iter().flatten().filter(|step| matches!(step, Step::Work(_)));
    *works.next().ok_or("the endpoint does no work")? = Step::RecordedWork;
    Ok(scenario)
}

/// When each request was sent, how long it took, and whether it succeeded.
#[derive(Default)]
struct Requests(Vec<(Time, SimDuration, bool)>);

impl Observer<World> for Requests {
    fn fact(&mut self, now: Time, fact: &Fact) {
        if let Fact::Returned { customer: Some(_), outcome, latency, .. } = *fact {
            self.0.push((Time::ZERO + now.since(Time::ZERO + latency), latency, outcome.is_ok()));
        }
    }
}

impl Requests {
    fn metrics(&self, sent: u64) -> Result<Metrics, String> {
        let answered = self.0.iter().filter(|(.., ok)| *ok);
        let mut latencies: Vec<f64> = answered.map(|(_, latency, _)| latency.as_secs_f64() * 1e3).collect();
        if self.0.len() as u64 != sent || latencies.is_empty() {
            return Err(format!("of {sent} requests {} ended, {} with an answer", self.0.len(), latencies.len()));
        }
        latencies.sort_by(f64::total_cmp);
        let quantile = |share: f64| latencies[(share * latencies.len() as f64) as usize];
        let mean = latencies.iter().sum::<f64>() / latencies.len() as f64;
        let failed = 100.0 * (1.0 - latencies.len() as f64 / sent as f64);
        Ok([mean, quantile(0.5), quantile(0.95), quantile(0.99), failed, self.storm_until()])
    }

    fn storm_until(&self) -> f64 {
        // Failures minus successes, by the second in which the requests were sent.
        let mut failures: BTreeMap<u64, i64> = BTreeMap::new();
        for &(sent, _, ok) in &self.0 {
            *failures.entry(sent.since(Time::ZERO).as_nanos() / 1_000_000_000).or_default() += if ok { -1 } else { 1 };
        }
        failures.iter().rev().find(|(_, more)| **more > 0).map_or(0.0, |(second, _)| *second as f64)
    }
}
