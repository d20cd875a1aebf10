//! Counts the processes of a service. If its cores are not configured, infers them from the language runtime, such as
//! one core per Node.js process.

use std::collections::BTreeMap;

use super::Subject;
use crate::base_scenario::{Base, service_path};
use crate::formatting::counted;
use crate::inferred_model::{Mark, Model};
use crate::span_grouping::Request;
use crate::structure::Traced;

/// Substrings of the instrumentation scope names that identify an asynchronous Python server.
const ASYNC_SCOPES: [&str; 6] = ["asgi", "fastapi", "starlette", "aiohttp", "tornado", "aio_pika"];
/// Every replica is expected to appear in the traces if they have at least this many requests per replica.
const REQUESTS_PER_REPLICA_MIN: usize = 20;
/// To bound the cost of finding the peak number of live processes, at most this many process start times are checked.
const STARTS_CHECKED_MAX: usize = 2_000;

/// The identifier that distinguishes the process of a request from the other processes of its service.
pub(super) fn instance<'a>(traced: &Traced<'a>, request: &Request) -> &'a str {
    let process = &traced.traces.processes()[request.process as usize];
    if process.instance.is_empty() { &process.replica } else { &process.instance }
}

/// Infers a service's process count, replica count and cores. `reported` is the number of replicas that have CPU
/// metrics.
pub(super) fn infer(subject: &mut Subject<'_>, reported: Option<f64>, base: &Base<'_>, model: &mut Model) {
    let settings = base.service(subject.service);
    let traced = subject.traced;
    let has_spans = !subject.is_dependency && !subject.requests.is_empty();
    let mut pods = 1;
    if has_spans {
        subject.processes = concurrent(subject, &|request| instance(traced, request));
        pods = concurrent(subject, &|request| &traced.traces.processes()[request.process as usize].replica);
    }
    let seen = reported.map_or(pods, |replicas| replicas.round() as usize).max(1);
    let process = |index: &usize| &traced.traces.processes()[traced.requests[*index].process as usize];
    let has_hosts = has_spans && subject.requests.iter().all(|index| !process(index).replica.is_empty());
    subject.replicas = match settings {
        Some(settings) => settings.replica_count().max(1) as usize,
        None if has_hosts || pods > 1 || reported.is_some() => seen,
        None => subject.processes,
    };
    // Replicas on one host can report the same name, so they cannot be counted by name. Suspect a wrong replica count
    // only if the processes do not divide evenly among the replicas.
    let is_uneven = has_hosts && !subject.processes.is_multiple_of(subject.replicas);
    match settings {
        None if subject.replicas > 1 => {
            let mark = Mark::Measured("the processes that reported".to_owned());
            model.services[subject.service].settings.push(("replicas", subject.replicas.to_string(), mark));
        }
        Some(settings) if seen != subject.replicas && (seen > 1 || reported.is_some() || is_uneven) => {
            // Trust the observed replica count only with CPU metrics or enough requests, since a few traces can miss a
            // replica by chance.
            let is_certain =
                reported.is_some() || subject.requests.len() >= REQUESTS_PER_REPLICA_MIN * subject.replicas;
            report_replicas(subject, seen, (base.scenario.is_scaled(settings), is_certain), model);
        }
        _ => {}
    }
    let service = &mut model.services[subject.service];
    service.is_event_loop = settings.is_some_and(|settings| settings.event_loop);
    service.is_jvm = has_spans && subject.language() == "java";
    let limit = settings.and_then(|settings| settings.pod.cpu_limit).map(|limit| limit.as_milli() as f64 / 1e3);
    let mut cores = settings.and_then(|settings| settings.usable_cores());
    let path = service_path(&service.name);
    let is_unknown = settings.is_none()
        || base.span(&format!("{path}.workers")).is_some() && base.is_unknown(&format!("{path}.workers"));
    if let Some((runtime, is_event_loop)) =
        single_threaded(subject).filter(|_| has_spans && is_unknown && base.is_unknown(&format!("{path}.cores")))
    {
        let (each, mark) = (subject.per_replica(1), Mark::Measured(format!("each {runtime} process uses one core")));
        service.settings.push(("cores", each.to_string(), mark.clone()));
        if is_event_loop {
            service
                .settings
                .extend([("workers", "None".to_owned(), mark.clone()), ("event_loop", "true".to_owned(), mark)]);
        }
        service.is_event_loop = is_event_loop;
        cores = Some(limit.map_or(each as f64, |limit| limit.min(each as f64)));
    }
    service.cores = cores.map(|cores| cores * subject.replicas as f64);
}

/// Reports that the recording shows `seen` replicas, which differs from the scenario's count.
fn report_replicas(subject: &mut Subject<'_>, seen: usize, (is_scaled, is_certain): (bool, bool), model: &mut Model) {
    let name = model.services[subject.service].name.clone();
    let replicas = subject.replicas;
    let difference = format!("has {} in the scenario, but {seen} reported", counted(replicas, "replica"));
    let measure = "set `replicas` and import again, or add the telemetry of the others";
    match is_scaled {
        true => {
            model.notes.push(format!("{name} {difference}; its autoscaler decides"));
            subject.replicas = seen.max(replicas);
        }
        false if seen < replicas && is_certain => model.add_contradiction(&name, format!("it {difference}"), measure),
        false => {
            model.add_unknown(&name, format!("it {difference}"), "if that is right, set `replicas` and import again")
        }
    }
}

/// The peak number of processes or replicas that were alive at once. `key` identifies the one that served a request.
fn concurrent<'a>(subject: &Subject<'a>, key: &dyn Fn(&Request) -> &'a str) -> usize {
    let mut lives: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for request in subject.requests.iter().map(|index| &subject.traced.requests[*index]) {
        let life = lives.entry(key(request)).or_insert((request.start, request.end));
        *life = (life.0.min(request.start), life.1.max(request.end));
    }
    let alive = |at: u64| lives.values().filter(|(start, end)| (*start..=*end).contains(&at)).count();
    lives.values().take(STARTS_CHECKED_MAX).map(|(start, _)| alive(*start)).max().unwrap_or(1)
}

/// If the service's language runtime uses only one core per process, returns the runtime's name and whether it runs an
/// event loop.
fn single_threaded(subject: &Subject<'_>) -> Option<(&'static str, bool)> {
    let request = &subject.traced.requests[*subject.requests.first()?];
    let scope = &subject.traced.operation(request.operation).scope;
    match subject.language() {
        "nodejs" => Some(("Node.js", true)),
        "python" => Some(("Python", ASYNC_SCOPES.iter().any(|name| scope.contains(name)))),
        "ruby" => Some(("Ruby", false)),
        _ => None,
    }
}
