//! Infers the structure of the system: its endpoints, their calls, and the traffic that reaches them.
//!
//! Traces give the calls. Logs and metrics give the rates, and the latency of services without traces.

mod caches;
mod call_sequences;
mod endpoint_timing;
mod endpoints;
mod logs_and_metrics;
mod proxies;
mod queues;
mod recording_period;
mod request_stages;
mod retries_and_timeouts;
mod routes;
mod trace_sampling_ratio;
mod traffic;

use std::ops::Range;

use sim_core::order::Order;
use telemetry::{Interval, Telemetry};

pub(crate) use self::caches::guessed_keys;
pub(crate) use self::request_stages::Timeline;
use crate::base_scenario::{Base, Names};
use crate::duration_statistics::median;
use crate::inferred_model::{Endpoint, Model};
use crate::span_grouping::{self, Request};
use crate::{Options, capacity, load_profile};

/// The fraction of each recording that is held out for validation. It is taken from the end, so that drift over time
/// causes a mismatch.
const HELD_OUT: f64 = 0.25;
/// If less than this fraction of requests is traced, the latency from logs or metrics is preferred to that from traces.
const SAMPLED_SHARE: f64 = 0.5;
/// Failures get a separate duration distribution if their mean is below this multiple of the mean latency of successes.
const FAST_FAILURE: f64 = 0.7;
/// Failures get a separate duration distribution if their mean is at least this multiple of the mean latency of
/// successes.
const SLOW_FAILURE: f64 = 1.4;
/// A pause counts as a gap in the recording only if it exceeds this multiple of the median interval between traces.
const GAP_INTERVALS: f64 = 20.0;

/// Which time range of the recording to use: all of it, the part for fitting, or the part held out for validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    All,
    Training,
    HeldOut,
}

impl Part {
    /// The time range of this part within `period`. Gaps among the `arrivals` do not count towards its length.
    fn range_within(self, period: &Range<f64>, arrivals: &dyn Fn() -> Vec<Interval>) -> Range<f64> {
        let split = || {
            let gaps = load_profile::gaps(&arrivals(), period);
            let idle: f64 = gaps.iter().map(|gap| gap.end - gap.start).sum();
            let split = period.end - HELD_OUT * (period.end - period.start - idle);
            gaps.iter()
                .rev()
                .fold(split, |split, gap| if gap.end > split { split - (gap.end - gap.start) } else { split })
        };
        match self {
            Part::All => period.clone(),
            Part::Training => period.start..split(),
            Part::HeldOut => split()..period.end,
        }
    }
}

/// The telemetry, and how to read it.
#[derive(Clone, Copy)]
pub(crate) struct Evidence<'a> {
    pub(crate) telemetry: &'a Telemetry,
    pub(crate) options: &'a Options,
    /// The names of the trace files, to cite in the scenario's `// measured:` comments.
    pub(crate) trace_files: &'a str,
    /// What was read from each file.
    pub(crate) files: &'a [crate::ImportSummary],
    /// Whether the whole recording has a single entry point, or `None` if that is not known yet. Passing this on keeps
    /// workload names the same when only a part of the recording is used.
    pub(crate) has_one_entry: Option<bool>,
}

/// The traced requests of a part of the recording.
pub(crate) struct Traced<'a> {
    pub(crate) traces: &'a telemetry::traces::Traces,
    pub(crate) requests: Vec<Request>,
    /// The indices of the requests of each endpoint.
    pub(crate) by_endpoint: Vec<Vec<usize>>,
    /// For each endpoint, the indices of the requests that come from outside the traced services.
    roots: Vec<Vec<usize>>,
    /// The (caller, callee) endpoint pairs whose repeated calls are loops and not retries, because they are repeated
    /// even after a success.
    loops: std::collections::BTreeSet<(usize, usize)>,
    /// The period of this part of the recording, in seconds since 1970.
    pub(crate) period: Range<f64>,
    pub(crate) files: &'a str,
}

impl Traced<'_> {
    pub(crate) fn requests_of(&self, endpoint: usize) -> impl Iterator<Item = &Request> {
        self.by_endpoint.get(endpoint).into_iter().flatten().map(|index| &self.requests[*index])
    }

    fn roots(&self, endpoint: usize) -> impl Iterator<Item = &Request> {
        self.roots.get(endpoint).into_iter().flatten().map(|index| &self.requests[*index])
    }

    pub(crate) fn count(&self, endpoint: usize) -> usize {
        self.by_endpoint.get(endpoint).map_or(0, Vec::len)
    }

    pub(crate) fn operation(&self, index: u32) -> &telemetry::traces::Operation {
        &self.traces.operations()[index as usize]
    }

    fn seconds(&self) -> f64 {
        self.period.end - self.period.start
    }
}

/// Infers a model of the system from one part of the telemetry. The model's service times still include queueing.
pub(crate) fn infer(base: &Base<'_>, evidence: Evidence<'_>, part: Part) -> Model {
    let mut names = Names::new(base.scenario);
    let mut model = Model::default();
    for (service, endpoints) in base.endpoints.iter().enumerate() {
        let endpoint = |(index, original): (usize, &crate::base_scenario::BaseEndpoint<'_>)| Endpoint {
            service,
            name: original.name.to_owned(),
            base: Some(index),
            ..Endpoint::default()
        };
        model.endpoints.extend(endpoints.iter().enumerate().map(endpoint));
    }
    let traces = &evidence.telemetry.traces;
    let period = trace_period(traces, part);
    let nanoseconds = |seconds: f64| (seconds * 1e9) as u64;
    let first = if part == Part::HeldOut { nanoseconds(period.start) } else { 0 };
    let last = if part == Part::Training { nanoseconds(period.end) } else { u64::MAX };
    let requests = span_grouping::requests(traces, &(first..last), (base, &mut names), &mut model);
    model.add_services(names.all());
    let mut traced = Traced {
        traces,
        requests,
        by_endpoint: Vec::new(),
        roots: Vec::new(),
        loops: Default::default(),
        period,
        files: evidence.trace_files,
    };
    endpoints::assign(&mut traced, base, &mut model);
    let mut proxies = proxies::Proxies::new(base, &model);
    let targets = proxies.targets(&traced, &mut model);
    retries_and_timeouts::infer(&mut traced, &targets, &mut model);
    let timelines = endpoint_timing::measure(&traced, &targets, &mut model);
    caches::infer(&traced, base, &mut model);
    let publishers = queues::infer(&traced, (base, &mut names), &mut model);
    let mut counted = logs_and_metrics::place(evidence.telemetry, part, &traced, (&proxies, &mut names), &mut model);
    trace_sampling_ratio::infer(evidence, &traced, &mut counted, &mut model);
    logs_and_metrics::apply(&counted, &traced, base, &mut model);
    let coverage = traffic::infer((&traced, &counted), &publishers, evidence.has_one_entry, &mut proxies, &mut model);
    logs_and_metrics::mark_callees(&counted, coverage.factor, base, &mut model);
    caches::count_keys(base, &mut model);
    let resolve = |name: &str| names.find(name).map(|service| names.all()[service].clone());
    // Find the period that the request counts cover. CPU usage is divided by the request rate, so it must be measured
    // over the same period.
    let arrivals = counted
        .iter()
        .flat_map(|counts| &counts.stats.arrivals)
        .map(|counts| counts.start..counts.start + counts.length);
    let window = arrivals.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
    let window = window.or(Some(traced.period.clone()).filter(|period| period.end - period.start >= 1.0));
    let cpu = crate::pauses::cpu_outside_gaps(&evidence.telemetry.metrics, (window.as_ref(), &coverage.gaps), &resolve);
    if cpu.len() < evidence.telemetry.metrics.cpu(None, &resolve).len() {
        model.notes.push("ignored CPU usage that is from another period than the requests".to_owned());
    }
    capacity::infer(&traced, &timelines, &cpu, base, &mut model);
    if part == Part::All {
        model.notes.extend(base.shared_lines.note());
        model.notes.extend(traces.notes());
        model.notes.extend(evidence.telemetry.logs.notes(&resolve));
        model.notes.extend(evidence.telemetry.metrics.notes(&resolve));
    }
    model
}

/// The period in which traces begin. It extends one mean interval beyond the last trace, so that the rate is unbiased.
fn trace_period(traces: &telemetry::traces::Traces, part: Part) -> Range<f64> {
    // Health checks go on before and after the traffic.
    let firsts = traces.spans().chunk_by(|a, b| a.trace == b.trace).map(|trace| &trace[0]);
    let firsts = firsts.filter(|span| !traces.operations()[span.operation as usize].is_monitoring);
    let mut starts: Vec<u64> = firsts.map(|span| span.start).collect();
    starts.order_by_key(|start| *start);
    let first = starts.first().copied().unwrap_or(0);
    let last = starts.last().copied().unwrap_or(0);
    let intervals = || starts.windows(2).map(|pair| span_grouping::seconds(pair[0], pair[1]));
    // Exclude gaps in the recording when computing the mean interval between traces.
    let longest = load_profile::GAP_MIN.max(GAP_INTERVALS * median(intervals().collect()));
    let seconds = span_grouping::seconds(first, last);
    let idle = intervals().filter(|interval| *interval > longest).sum::<f64>();
    let usual = (seconds - idle).max(0.0) / intervals().filter(|interval| *interval <= longest).count().max(1) as f64;
    let start = first as f64 / 1e9;
    let arrival = |start: &u64| Interval { start: *start as f64 / 1e9, length: 0.0, count: 1.0 };
    part.range_within(&(start..start + seconds + usual), &|| starts.iter().map(arrival).collect())
}
