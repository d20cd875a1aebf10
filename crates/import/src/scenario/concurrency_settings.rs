//! Writes a workload's concurrency, cores and queue length. Each value comes from the imported files or from the
//! defaults of a recognised server. Failing that, it is marked as a guess, with a reason.

use super::data_stores::Stores;
use super::span;
use crate::ron_output::{Entry, cite, element, field, fields, plain, setting};
use crate::system::{Application, Capacity, ClientOption, Container, Role, System, Workload};
use crate::value_origin::{Origin, Sourced};

/// The assumed concurrency limit of an unknown application. Without a limit, an overloaded pod would spread its CPU
/// over more and more requests, and its throughput would fall below what its CPU limit allows.
const WORKERS: u32 = 200;
/// The assumed core count of a multi-threaded process that has no CPU limit.
const CORES: u32 = 4;
/// The assumed request queue length, which is also the scenario language's default.
const QUEUE: u32 = 1_000;
/// Generated scenarios cap worker, core and connection counts at this value.
pub(super) const COUNT_MAX: u32 = 100_000;
/// The largest core count of a process.
const CORES_MAX: u32 = 1_024;

/// The fields `workers`, `cores`, `event_loop`, `queue` and `connections` of a service.
pub(super) fn capacity(workload: &Workload) -> Vec<Entry> {
    let millis = |resources: crate::system::Resources| resources.cpu_millis;
    let limit = workload.main().map(Container::effective_limits).and_then(millis);
    let request = workload.main().and_then(|main| millis(main.requests));
    capacity_of(&workload.application, limit, request)
}

pub(super) fn capacity_of(application: &Application, limit: Option<f64>, request: Option<f64>) -> Vec<Entry> {
    let capacity = &application.capacity;
    let workers = workers(capacity);
    let threads = capacity.limit.as_ref().map(|limit| &limit.origin).or(capacity.threads.as_ref().map(|t| &t.origin));
    let unknown = Origin::guess("the files do not show the server or its threads");
    let processes = capacity.processes.as_ref().filter(|_| workers.is_some()).map(|processes| &processes.origin);
    let mut all = vec![
        field("workers", workers.map_or(plain("None"), plain))
            .origin(threads.unwrap_or(&unknown))
            .origins(processes)
            .origins(&capacity.class),
        setting("cores", &cores(capacity, limit, request), plain),
    ];
    all.extend(capacity.event_loop.as_ref().map(|origin| field("event_loop", plain(true)).origin(origin)));
    if let Some(workers) = workers.filter(|_| application.role.value != Role::Worker) {
        all.push(queue(capacity, workers));
    }
    all.extend(capacity.connections.as_ref().map(|connections| setting("connections", connections, plain)));
    // Mark a timeout of 0 as handled without writing a setting, because 0 disables the timeout.
    all.extend(capacity.timeout_seconds.iter().filter(|timeout| timeout.value == 0.0).map(|off| cite(&off.origin)));
    all
}

/// Limits each server that consumes a queue to its configured consumer concurrency.
pub(crate) fn limit_consumers(system: &mut System) {
    let has_setting = |workload: &Workload| workload.role() == Role::Server && workload.application.consumers.is_some();
    if !system.workloads.iter().any(has_setting) {
        return;
    }
    let stores = Stores::new(system);
    let applies = |workload: &Workload| has_setting(workload) && stores.backlog(&workload.name).is_some();
    let applies: Vec<bool> = system.workloads.iter().map(applies).collect();
    for (Workload { name, application, .. }, _) in
        system.workloads.iter_mut().zip(applies).filter(|(_, applies)| *applies)
    {
        tracing::debug!(
            workload = name.as_str(),
            rule = "it consumes a queue",
            "worker count set to the consumer count"
        );
        application.capacity.threads = application.consumers.clone().map(|count| count.map(Some));
    }
}

/// The concurrent requests of a replica; `None` if they are unlimited.
pub(super) fn workers(capacity: &Capacity) -> Option<u32> {
    let threads = capacity.threads.as_ref().map_or(Some(WORKERS), |threads| threads.value);
    let each = capacity.limit.as_ref().map(|limit| limit.value).or(threads)?;
    Some(each.saturating_mul(capacity.process_count()).min(COUNT_MAX))
}

fn cores(capacity: &Capacity, limit: Option<f64>, request: Option<f64>) -> Sourced<u32> {
    let whole = |millis: f64| ((millis / 1e3).ceil() as u32).max(1);
    let cores = match (capacity.processes.as_ref().or(capacity.cores.as_ref()), limit) {
        (Some(stated), _) => stated.clone(),
        (None, Some(limit)) => Sourced::default_of("a runtime that follows its CPU limit", whole(limit)),
        (None, None) => Sourced::guess(
            request.map_or(CORES, whole).max(CORES),
            "without a CPU limit, it can use the idle cores of its node",
        ),
    };
    cores.map(|cores| cores.min(CORES_MAX))
}

fn queue(capacity: &Capacity, workers: u32) -> Entry {
    match (&capacity.limit, &capacity.accepted, &capacity.backlog) {
        (Some(limit), _, _) => setting("queue", &limit.with(0), plain),
        (None, Some(accepted), Some(backlog)) => {
            let waiting = accepted.value.saturating_sub(workers) + backlog.value;
            field("queue", plain(waiting)).origins([&accepted.origin, &backlog.origin])
        }
        (None, _, Some(backlog)) => setting("queue", backlog, plain),
        (None, _, None) => field("queue", plain(QUEUE)).guessed("the files do not give the server's backlog"),
    }
}

/// The maximum number of concurrent requests per replica, as limited by its workers and its connection pool.
pub(super) fn concurrency(workload: &Workload) -> Option<u32> {
    let Application { capacity, pool, clients, .. } = &workload.application;
    let named =
        clients.0.iter().filter(|client| client.option == ClientOption::PoolSize).map(|client| client.value as u32);
    let pools = pool.max.iter().chain(pool.max_by_variable.values()).map(|max| max.value).chain(named);
    pools.map(|max| max.saturating_mul(capacity.process_count())).chain(workers(capacity)).min()
}

/// Approximates a server's request timeout by a `Timeout` policy on each outgoing call. A request with several calls
/// can therefore run longer than the real server allows.
pub(super) fn deadline(workload: &Workload) -> Option<Entry> {
    let timeout = workload.application.capacity.timeout_seconds.as_ref().filter(|timeout| timeout.value > 0.0)?;
    Some(element(fields("Timeout", vec![element(span(timeout.value))])).origin(&timeout.origin))
}
