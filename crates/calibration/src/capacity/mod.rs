//! Infers the capacity of each service: its workers, cores, locks, pools and consumers, and how much of its service
//! time is CPU time.
//!
//! These limits normally come from configuration. The number of concurrent spans gives a lower bound on each limit, and
//! reveals a limit that was reached during the recording.

mod concurrency_limits;
mod consumers;
mod contention;
mod lock_detection;
mod pools;
mod process_count;
mod workers;

use telemetry::ServiceName;
use telemetry::metrics::CpuUsage;

use self::concurrency_limits::{Group, Period};
use crate::base_scenario::Base;
use crate::distribution_fit::Shape;
use crate::formatting::{count, listed};
use crate::inferred_model::{Body, Cpu, Model, OwnTime};
use crate::span_grouping::{Request, store_role};
use crate::structure::{Timeline, Traced};

/// Missing server spans are reported only if a service lacks at least this many.
const MISSING_SPANS_MIN: usize = 10;
/// Missing server spans are reported if more than one in this many calls lacks one.
const MISSING_SPANS_ONE_IN: usize = 10;

/// A start and an end, in nanoseconds.
type Times = (u64, u64);

/// The service whose capacity is being inferred, with its traced requests.
struct Subject<'a> {
    service: usize,
    endpoints: &'a [usize],
    traced: &'a Traced<'a>,
    timelines: &'a [Timeline],
    /// The indices of the service's requests that have server spans. If it has no server spans at all, this lists the
    /// requests seen in its callers' client spans instead.
    requests: Vec<usize>,
    is_dependency: bool,
    replicas: usize,
    /// The peak number of processes that emitted spans concurrently, or 1 if the spans do not identify their process.
    processes: usize,
    /// Whether every request has a trace (no sampling), so that overlapping spans show the true concurrency.
    is_complete: bool,
}

impl Subject<'_> {
    /// Collects the time intervals that `times_of` returns for each of the service's requests, grouped by process.
    fn groups(&self, times_of: &dyn Fn(usize, &Request) -> Vec<Times>) -> Vec<Group> {
        let periods = self.requests.iter().flat_map(|index| {
            let request = &self.traced.requests[*index];
            let process = if self.is_dependency { "" } else { process_count::instance(self.traced, request) };
            let trace = request.trace;
            let class = request.endpoint;
            let period = move |(start, end): (u64, u64)| Period {
                start,
                end: end.max(start),
                trace,
                class,
                request: *index as u32,
            };
            times_of(*index, request).into_iter().map(move |times| (process, period(times)))
        });
        concurrency_limits::groups(periods)
    }

    /// The language of the process that traced the first request, or an empty text.
    fn language(&self) -> &str {
        let first = self.requests.first().map(|index| &self.traced.requests[*index]);
        first.map_or("", |own| &self.traced.traces.processes()[own.process as usize].language)
    }

    /// Converts a count per process to a count per replica.
    fn per_replica(&self, count: usize) -> usize {
        (count * self.processes).div_ceil(self.replicas)
    }
}

pub(crate) fn infer(traced: &Traced<'_>, timelines: &[Timeline], cpu: &[CpuUsage], base: &Base<'_>, model: &mut Model) {
    let by_service = model.by_service();
    add_cpu(cpu, &by_service, base, model);
    for (service, endpoints) in by_service.iter().enumerate() {
        let _span = tracing::debug_span!("capacity", service = model.services[service].name).entered();
        let all = endpoints.iter().filter_map(|endpoint| traced.by_endpoint.get(*endpoint)).flatten().copied();
        let has_spans = all.clone().any(|index| !traced.requests[index].is_dependency);
        if has_spans {
            report_missing_spans(all.clone().map(|index| &traced.requests[index]).collect(), service, model);
        }
        let requests: Vec<usize> = all.filter(|index| traced.requests[*index].is_dependency != has_spans).collect();
        // Treat a service with only client spans as an untraced dependency: some systems emit a database's spans from
        // the caller's process, under the database's name.
        let is_client =
            |index: &usize| traced.operation(traced.requests[*index].operation).kind == telemetry::traces::Kind::Client;
        let is_dependency = !has_spans || requests.iter().all(is_client);
        let is_complete = model.sampling.unwrap_or(traced.traces.kept_share()) >= 1.0;
        let mut subject = Subject {
            service,
            endpoints,
            traced,
            timelines,
            requests,
            is_dependency,
            replicas: 1,
            processes: 1,
            is_complete,
        };
        let usage = cpu.iter().find(|usage| name(usage) == model.services[service].name);
        let reported = usage.and_then(|usage| usage.replicas);
        process_count::infer(&mut subject, reported, base, model);
        let series = reported.filter(|_| usage.is_some_and(|usage| usage.is_of_processes)).map(f64::round);
        model.services[service].processes_per_series =
            series.map(|series| subject.processes as f64 / series.max(1.0)).filter(|ratio| *ratio > 1.0);
        let first = subject.requests.first().filter(|_| is_dependency);
        model.services[service].store =
            first.and_then(|at| store_role(traced.operation(traced.requests[*at].operation)));
        model.services[service].is_dependency = is_dependency && !subject.requests.is_empty();
        let is_open = endpoints.iter().any(|endpoint| model.endpoints[*endpoint].body != Body::Fixed);
        if is_open && !subject.requests.is_empty() {
            workers::infer(&subject, base, model);
            consumers::infer(&subject, base, model);
            contention::infer(&subject, base, model);
            pools::infer(&subject, base, model);
        }
    }
    pools::remove_double_limits(base, model);
}

/// Warns if many successful calls to a traced service have no server span, which suggests that some of its processes
/// are not traced.
fn report_missing_spans(requests: Vec<&Request>, service: usize, model: &mut Model) {
    let missing = requests.iter().filter(|request| request.is_dependency && request.is_ok()).count();
    if missing >= MISSING_SPANS_MIN && MISSING_SPANS_ONE_IN * missing > requests.len() {
        let share = missing as f64 / requests.len() as f64;
        let missing = count(missing as f64);
        let all = count(requests.len() as f64);
        let limit =
            format!("{missing} of {all} calls to it have no server span, so some of its processes are not seen");
        model.add_missing(share, &model.services[service].name.clone(), limit, "add the traces of all its processes");
    }
}

fn name(usage: &CpuUsage) -> &str {
    let (ServiceName::Known(name) | ServiceName::Unknown(name)) = &usage.service;
    name
}

/// Records each service's measured CPU usage. If none of a service's endpoints has a measured latency, they get an
/// empty service time, which fitting later derives from the CPU usage.
fn add_cpu(cpu: &[CpuUsage], by_service: &[Vec<usize>], base: &Base<'_>, model: &mut Model) {
    let mut unused = Vec::new();
    let has_rate = model.workloads.iter().any(|workload| workload.profile.is_some());
    if !has_rate && !cpu.is_empty() {
        model.notes.push("the CPU usage was not used, because the request rate is unknown".to_owned());
    }
    for usage in cpu {
        let only = (model.services.len() == 1 && cpu.len() == 1).then_some(0);
        let Some(service) = model.services.iter().position(|service| service.name == name(usage)).or(only) else {
            continue;
        };
        model.services[service].cpu = Cpu::Measured { cores: usage.cores, source: usage.source.clone() };
        let endpoints = &by_service[service];
        let is_timed = endpoints.iter().any(|index| model.endpoints[*index].time.is_some());
        for index in endpoints.iter().filter(|_| !is_timed && has_rate) {
            let endpoint = &mut model.endpoints[*index];
            if endpoint.base.is_some_and(|own| base.endpoints[service][own].has_open_time()) {
                endpoint.body = if endpoint.body == Body::Fixed { Body::Kept } else { endpoint.body.clone() };
                endpoint.time = Some(OwnTime { is_exact: true, ..OwnTime::new(Shape::constant(0.0), String::new()) });
            }
        }
        if has_rate && endpoints.iter().all(|index| model.endpoints[*index].body == Body::Fixed) {
            unused.push(model.services[service].name.clone());
        }
    }
    if !unused.is_empty() {
        model.notes.push(format!(
            "the CPU usage of {} was not used, because no service time there is a guess",
            listed(unused)
        ));
    }
    for endpoint in model.endpoints.iter_mut().filter(|endpoint| matches!(endpoint.body, Body::Forward(_))) {
        endpoint.time = Some(OwnTime { is_exact: true, ..OwnTime::new(Shape::constant(0.0), String::new()) });
    }
}
