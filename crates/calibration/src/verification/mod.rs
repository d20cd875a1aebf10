//! Replays the load of a test on a scenario, and compares the prediction with what the test measured.
//!
//! Nothing is fitted. The predicted range covers several seeds, and the variation of service times that the scenario's
//! `unknowns` give. If the scenario is off, its other unknowns are tried one at a time, to name a value that would agree.

pub(crate) mod narrowing;
mod replay;

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::schema::UnknownRange;
use gameday_loader::text::Diagnostics;
use gameday_loader::unknown_values::assume;
use serde::Serialize;
use sim_core::results::Verdict;
use telemetry::load_tests::{LoadTest, REQUESTS_MIN, Request};

use crate::duration_statistics::{median, quantile, sorted};

/// The percentiles that are compared: the name, the fraction, the relative tolerance and the fewest requests needed.
const PERCENTILES: [(&str, f64, f64, f64); 4] =
    [("p50", 0.5, 0.15, 0.0), ("p90", 0.9, 0.25, 0.0), ("p95", 0.95, 0.25, 0.0), ("p99", 0.99, 0.3, 1e3)];
/// Latencies may also differ by this many milliseconds, for the network and the rounding of the tools.
const LATENCY_FLOOR_MS: f64 = 2.0;
/// An error rate may be outside its range by this many points, plus this fraction of it.
const ERROR_TOLERANCE: (f64, f64) = (1.0, 0.1);
/// Above this error rate in percent, latency is not compared: it only describes the requests that were lucky.
const LATENCY_ERRORS_MAX: f64 = 10.0;
/// A test cannot confirm a scenario if more than this fraction of its requests are on malformed lines.
const BROKEN_MAX: f64 = 0.01;
/// A measurement that only the width of the range covers confirms nothing: an error rate that is this many points from
/// the estimate, or a latency that differs from it by this factor.
const FAR: (f64, f64) = (25.0, 3.0);
/// Each case runs with enough seeds for this many requests, but with no more than this many seeds.
const SEEDS: (f64, f64) = (100_000.0, 5.0);
/// The number of values of an unknown that are tried, at most.
const TRIED_VALUES: usize = 7;
/// The number of windows in the timeline.
const WINDOWS: usize = 20;

/// The comparison of a scenario with one load test.
#[derive(Clone, Debug, Serialize)]
pub struct Verification {
    /// Whether the scenario predicts the test.
    pub verdict: Verdict,
    /// The metrics that were compared.
    pub metrics: Vec<ComparedMetric>,
    /// What was assumed, and what would make the scenario agree, as sentences.
    pub notes: Vec<String>,
    /// The test and its prediction over time. A test that has only totals has the same values throughout.
    pub timeline: Vec<Window>,
}

/// One metric, as measured and predicted.
#[derive(Clone, Debug, Serialize)]
pub struct ComparedMetric {
    /// "errors", "p50", "p90", "p95" or "p99".
    pub name: &'static str,
    /// "%" or "ms".
    pub unit: &'static str,
    /// The value in the test.
    pub measured: f64,
    /// The prediction. `None` if no simulated request succeeded.
    pub predicted: Option<Prediction>,
    /// Whether the measurement is within a tolerance of the predicted range.
    pub agrees: bool,
}

/// A predicted value with its range.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Prediction {
    /// The median of the runs with the scenario's estimates.
    pub estimate: f64,
    /// The lowest value of any run.
    pub low: f64,
    /// The highest value of any run.
    pub high: f64,
}

/// The requests that were sent in a part of the test.
#[derive(Clone, Debug, Serialize)]
pub struct Window {
    /// The middle of the part, in seconds.
    pub at_s: f64,
    /// The measured successful requests per second, and their prediction.
    pub goodput: (Option<f64>, Option<Prediction>),
    /// The measured median latency in milliseconds, and its prediction.
    pub p50_ms: (Option<f64>, Option<Prediction>),
}

/// Compares the scenario with `test`, whose requests go to `workload`. `progress` is called after each run.
///
/// # Errors
///
/// If the scenario is invalid with the load and the duration of the test.
pub fn verify(
    template: &Template,
    workload: &str,
    test: &LoadTest,
    progress: &dyn Fn(),
) -> Result<Verification, Diagnostics> {
    let loaded = template.load(&replay::overrides(template.scenario(), workload, test))?;
    let verifier = Verifier { loaded: &loaded, workload, test, progress };
    let runs = verifier.runs(&[]);
    let metrics = runs.as_ref().map(|runs| verifier.compare(runs)).unwrap_or_default();
    let mut notes = Vec::new();
    let verdict = if runs.is_none() || metrics.iter().any(|own| !own.agrees) {
        notes.extend(runs.is_none().then(|| "The scenario is so overloaded that its run had to stop.".to_owned()));
        notes.extend(verifier.agreeing_value());
        Verdict::Fail
    } else if let Some(doubt) = doubt(test, &metrics) {
        notes.push(doubt);
        Verdict::Inconclusive
    } else {
        Verdict::Pass
    };
    if test.failed > 0.0 && replay::timeout(test).is_none() && loaded.scenario.workloads[workload].policies.is_empty() {
        notes.push("The file shows no timeout. If the test had one, give the workload that `Timeout`.".to_owned());
    }
    if test.requests.is_empty() && test.arrivals.len() == 1 {
        notes.push("The file has only totals, so its load is taken as constant from start to end.".to_owned());
    } else if test.requests.is_empty() && verdict == Verdict::Fail {
        notes.push("The file hides users who send in step, whose bursts can make a test slower.".to_owned());
    }
    if test.offset > 0.0 && !loaded.scenario.faults.is_empty() {
        notes.push(format!("On the clock of the scenario's faults, this run starts at {:.0} s.", test.offset));
    }
    notes.extend(test.notes.iter().cloned());
    let timeline = runs.map(|runs| verifier.timeline(&runs)).unwrap_or_default();
    Ok(Verification { verdict, metrics, notes, timeline })
}

/// Why `metrics` that all agree do not confirm the scenario, if they do not.
fn doubt(test: &LoadTest, metrics: &[ComparedMetric]) -> Option<String> {
    let is_far = |own: &&ComparedMetric| {
        let estimate = own.predicted.map_or(0.0, |predicted| predicted.estimate);
        let (low, high) = (estimate.min(own.measured), estimate.max(own.measured));
        if own.unit == "%" { high - low > FAR.0 } else { high > FAR.1 * low + LATENCY_FLOOR_MS }
    };
    let has_tail = metrics.iter().any(|own| own.name.starts_with("p9"));
    if test.count() < REQUESTS_MIN {
        Some(format!("A test needs {REQUESTS_MIN} requests to confirm a scenario."))
    } else if test.doubt.is_some() {
        test.doubt.clone()
    } else if test.broken as f64 > BROKEN_MAX * test.count() {
        Some("Too many lines of the file are malformed; export it again.".to_owned())
    } else if !has_tail && 100.0 * test.failed / test.count() <= LATENCY_ERRORS_MAX {
        Some("The file has no p90, p95 or p99 of the whole test; use one that has.".to_owned())
    } else {
        let name = metrics.iter().find(is_far)?.name;
        Some(format!("The range of {name} is too wide to confirm the scenario; test further from saturation."))
    }
}

/// The requests of each run, and whether that run has the estimates of the service times.
type Runs = Vec<(Vec<Request>, bool)>;

struct Verifier<'a> {
    loaded: &'a Loaded,
    workload: &'a str,
    test: &'a LoadTest,
    progress: &'a dyn Fn(),
}

impl Verifier<'_> {
    fn ranges(&self) -> impl Iterator<Item = &UnknownRange> {
        self.loaded.inputs.open_unknowns(&self.loaded.scenario).into_iter().map(|(_, own)| &own.range)
    }

    /// Runs the scenario, with some unknowns at `assumed` values. `None` if a run with the estimates had to stop.
    fn runs(&self, assumed: &[(&UnknownRange, &str)]) -> Option<Runs> {
        let variation = self.ranges().find(|range| matches!(range, UnknownRange::ServiceTime { .. }));
        let values = variation.map(UnknownRange::values).unwrap_or_default();
        let ends = values.first().into_iter().chain(values.last()).map(|value| variation.zip(Some(value.as_str())));
        let mut runs = Vec::new();
        for end in std::iter::once(None).chain(ends) {
            let values = Vec::from_iter(assumed.iter().copied().chain(end));
            let (mut scenario, mut inputs) = assume(&self.loaded.scenario, &self.loaded.inputs, &values).ok()?;
            replay::use_exact_times(&mut scenario, &mut inputs, self.workload, self.test);
            for seed in 0..(SEEDS.0 / self.test.count()).clamp(1.0, SEEDS.1) as u64 {
                match replay::simulate(&scenario, &inputs, self.workload, self.test, seed) {
                    Some(requests) => runs.push((requests, end.is_none())),
                    None if end.is_none() => return None,
                    None => {}
                }
                (self.progress)();
            }
        }
        Some(runs)
    }

    fn compare(&self, runs: &Runs) -> Vec<ComparedMetric> {
        let test = self.test;
        let metric = |name, unit, measured: f64, predicted: Option<Prediction>, slack: &dyn Fn(f64) -> f64| {
            let is_within =
                |own: Prediction| (own.low - slack(own.low)..=own.high + slack(own.high)).contains(&measured);
            ComparedMetric { name, unit, measured, predicted, agrees: predicted.is_some_and(is_within) }
        };
        let errors = 100.0 * test.failed / test.count();
        let failed = |all: &[Request]| {
            Some(100.0 * all.iter().filter(|own| !own.is_ok).count() as f64 / all.len().max(1) as f64)
        };
        let slack = |percent: f64| ERROR_TOLERANCE.0 + ERROR_TOLERANCE.1 * percent;
        let mut metrics = vec![metric("errors", "%", errors, predict(runs, &failed), &slack)];
        for (name, share, tolerance, requests_min) in PERCENTILES {
            if name == "p90" && self.measured_latency(0.95).is_some() {
                continue;
            }
            let measured =
                self.measured_latency(share).filter(|_| test.count() >= requests_min && errors <= LATENCY_ERRORS_MAX);
            let predicted = predict(runs, &|all| latency_ms(all.iter(), share, test.has_failed_latencies));
            let slack = |milliseconds: f64| LATENCY_FLOOR_MS + tolerance * milliseconds;
            metrics.extend(measured.map(|measured| metric(name, "ms", measured, predicted, &slack)));
        }
        metrics
    }

    fn measured_latency(&self, share: f64) -> Option<f64> {
        let given = self.test.quantiles.iter().find(|(own, _)| (own - share).abs() < 1e-9);
        given.map(|(_, seconds)| 1e3 * seconds).or_else(|| latency_ms(self.test.requests.iter(), share, false))
    }

    /// Says with which value of an unknown the scenario would agree, if there is one.
    fn agreeing_value(&self) -> Option<String> {
        self.ranges().filter(|range| !matches!(range, UnknownRange::ServiceTime { .. })).find_map(|range| {
            let values = range.values();
            // The values are closest together at the unfavourable end, where they matter most.
            let from_worst = |step: usize| step * step * (values.len() - 1) / (TRIED_VALUES - 1).pow(2);
            let mut tried = Vec::from_iter((0..TRIED_VALUES).map(|step| &values[values.len() - 1 - from_worst(step)]));
            tried.dedup();
            let agrees = |value: &&String| {
                self.runs(&[(range, value)]).is_some_and(|runs| self.compare(&runs).iter().all(|own| own.agrees))
            };
            let value = tried.into_iter().find(agrees)?;
            Some(format!("The scenario would agree if {} were {value}.", range.subject()))
        })
    }

    fn timeline(&self, runs: &Runs) -> Vec<Window> {
        let test = self.test;
        let length = test.seconds() / WINDOWS as f64;
        let window = |index: usize| {
            let is_inside = move |own: &&Request| (own.start / length) as usize == index;
            let goodput =
                |all: &[Request]| Some(all.iter().filter(is_inside).filter(|own| own.is_ok).count() as f64 / length);
            let p50 = |all: &[Request]| latency_ms(all.iter().filter(is_inside), 0.5, test.has_failed_latencies);
            let measured = match test.requests.is_empty() {
                true => (Some((test.count() - test.failed) / test.seconds()), self.measured_latency(0.5)),
                false => (goodput(&test.requests), p50(&test.requests)),
            };
            let at_s = (index as f64 + 0.5) * length;
            Window { at_s, goodput: (measured.0, predict(runs, &goodput)), p50_ms: (measured.1, predict(runs, &p50)) }
        };
        (0..WINDOWS).map(window).collect()
    }
}

fn latency_ms<'a>(requests: impl Iterator<Item = &'a Request>, share: f64, has_failed: bool) -> Option<f64> {
    let latencies = sorted(requests.filter(|own| own.is_ok || has_failed).map(|own| own.latency).collect());
    (!latencies.is_empty()).then(|| 1e3 * quantile(&latencies, share))
}

fn predict(runs: &Runs, metric: &dyn Fn(&[Request]) -> Option<f64>) -> Option<Prediction> {
    let values =
        Vec::from_iter(runs.iter().filter_map(|(requests, is_estimate)| Some((metric(requests)?, *is_estimate))));
    let estimates = Vec::from_iter(values.iter().filter(|(_, is_estimate)| *is_estimate).map(|(value, _)| *value));
    let all = sorted(values.iter().map(|(value, _)| *value).collect());
    (!estimates.is_empty()).then(|| Prediction { estimate: median(estimates), low: all[0], high: all[all.len() - 1] })
}
