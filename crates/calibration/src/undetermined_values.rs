//! Reports what calibration could not determine: capacity limits that the recorded load never approached, and guessed
//! values that it could not replace.

use std::collections::BTreeSet;

use models::policy::CallPolicy;

use crate::base_scenario::{Base, Role, service_path, workload_path};
use crate::fit::Simulation;
use crate::formatting::{listed, percent, significant, time};
use crate::inferred_model::{Body, Cpu, Model, Unknown, Workload};
use crate::load_profile::rate_text;

/// A warning says that guessed calls contradict the recording if the calls take up nearly all of the caller's measured
/// latency, leaving less than this fraction for the caller's own work.
const OWN_SHARE_MIN: f64 = 0.01;
/// Guessed downstream calls are reported as contradicting the recording only if the caller's measured latency exceeds
/// this many seconds.
const CONTRADICTING_LATENCY_MIN_S: f64 = 1e-3;
/// If a service's CPU usage exceeds this multiple of the CPU usage of its requests, the excess is reported as
/// background work.
const BACKGROUND_CPU_FACTOR: f64 = 1.2;
/// An allowance, in cores, for a service's idle CPU usage. Only unexplained usage beyond it is reported as background
/// work.
const IDLE_CORES: f64 = 0.01;

/// Adds to the model a warning for each capacity limit that the recording does not reveal, busiest services first.
pub(crate) fn add(base: &Base<'_>, model: &mut Model, simulation: Option<&Simulation>) {
    let by_service = model.by_service();
    // Measure how busy an endpoint is as its mean number of concurrent requests that are not waiting for a call.
    let busy = |endpoint: &usize| {
        let run = simulation.and_then(|run| Some((run.endpoints.get(&model.reference(*endpoint))?, run.seconds)));
        run.map_or(0.0, |(run, seconds)| run.attempts / seconds * run.own.mean())
    };
    let load: Vec<f64> = by_service.iter().map(|endpoints| endpoints.iter().map(busy).sum()).collect();
    let mut unmeasured = Vec::new();
    for (service, endpoints) in by_service.iter().enumerate() {
        let is_timed =
            |index: &usize| model.endpoints[*index].time.as_ref().is_some_and(|time| !time.source.is_empty());
        if endpoints.iter().any(is_timed) {
            capacity(base, model, service, endpoints);
            missing_calls(base, model, service, endpoints);
        } else if base.endpoints_of(service).iter().any(|endpoint| endpoint.has_open_time()) && load[service] > 0.0 {
            unmeasured.push(model.services[service].name.clone());
        }
    }
    timeouts(base, model);
    crate::implausible_calls::report(base, model);
    crate::recording_quality::check(model);
    for server in model.caches.iter().map(|cache| model.services[cache.server].name.clone()).collect::<BTreeSet<_>>() {
        let limit = "its number of keys is a guess, which decides how long it takes to refill".to_owned();
        model.add_unknown(
            &server,
            limit,
            "scale the workload's `keys` and the cache's `entries` and `preloaded` together",
        );
    }
    let rank = |about: &str| {
        model.services.iter().position(|service| service.name == about).map_or(0.0, |service| load[service])
    };
    let mut ranked: Vec<_> = model.unknowns.iter().map(|unknown| (rank(&unknown.about), unknown.clone())).collect();
    let is_first = |about: &str| ["traces", "traffic"].contains(&about);
    ranked.sort_by(|a, b| is_first(&b.1.about).cmp(&is_first(&a.1.about)).then(b.0.total_cmp(&a.0)));
    model.unknowns = grouped(ranked.into_iter().map(|(_, unknown)| unknown));
    if !unmeasured.is_empty() {
        let limit = "nothing measures the latency, so the service times are still guesses".to_owned();
        model.add_unknown(&listed(unmeasured), limit, "add traces, or a histogram of request durations");
        model.unknowns.rotate_right(1);
    }
    workloads(base, model);
}

/// Merges warnings that have the same text into one that lists all the affected services or workloads.
fn grouped(unknowns: impl Iterator<Item = Unknown>) -> Vec<Unknown> {
    let mut groups: Vec<(Unknown, Vec<String>)> = Vec::new();
    for unknown in unknowns {
        match groups.iter_mut().find(|(first, _)| first.limit == unknown.limit && first.measure == unknown.measure) {
            Some((_, subjects)) => subjects.push(unknown.about),
            None => groups.push((unknown.clone(), vec![unknown.about])),
        }
    }
    groups.into_iter().map(|(first, subjects)| Unknown { about: subjects.join(", "), ..first }).collect()
}

fn capacity(base: &Base<'_>, model: &mut Model, index: usize, endpoints: &[usize]) {
    let service = model.services[index].clone();
    let is_dependency = service.is_dependency;
    let is_traced = endpoints.iter().any(|endpoint| matches!(model.endpoints[*endpoint].body, Body::Traced(_)));
    let is_unknown = |field: &str| {
        let path = format!("{}.{field}", service_path(&service.name));
        !service.settings.iter().any(|(name, ..)| *name == field)
            && (base.service(index).is_none() || base.span(&path).is_some() && base.is_unknown(&path))
    };
    if !is_traced
        && !is_dependency
        && (is_unknown("workers") || base.span(&format!("{}.workers", service_path(&service.name))).is_none())
    {
        let workers = base.service(index).and_then(|settings| settings.workers);
        let assumed = workers.map_or("none is".to_owned(), |workers| format!("{workers} per replica are"));
        model.add_unknown(
            &service.name,
            format!("its limit on concurrent requests is unknown, and {assumed} assumed"),
            "set `workers`",
        );
    }
    if let Some(lock) = &service.lock {
        let name = &service.name;
        let holders = lock.holders;
        let evidence = &lock.evidence;
        model.notes.push(format!(
            "{name} works on at most {holders} of its requests at a time, which is modelled as a lock: {evidence}"
        ));
    }
    cpu_time(model, &service);
    let cores = service.cores;
    if is_dependency && service.lock.is_none() {
        let limit =
            "known only from the callers' spans, so disks, locks and quotas are assumed to have room".to_owned();
        model.add_unknown(&service.name, limit, "record the latency at a higher load");
    } else if is_unknown("cores")
        && !is_dependency
        && !model.unknowns.iter().any(|unknown| unknown.about == service.name && base.service(index).is_none())
    {
        let assumed = cores.map_or("no limit is".to_owned(), |cores| format!("{cores} in all are"));
        model.add_unknown(
            &service.name,
            format!("the cores that it can use are unknown, and {assumed} assumed"),
            "set `cores` or `pod.cpu_limit`",
        );
    }
    for endpoint in endpoints {
        let Some(own) = model.endpoints[*endpoint].time.as_ref().filter(|time| time.is_whole_latency) else { continue };
        if own.mean < OWN_SHARE_MIN * own.measured.mean() && own.measured.mean() > CONTRADICTING_LATENCY_MIN_S {
            let reference = model.reference(*endpoint);
            let latency = time(own.measured.mean());
            let limit = format!("it takes {latency}, which is less than its calls take, so a guessed call is wrong");
            model.add_contradiction(&reference, limit, "add traces, or remove the call");
        }
    }
    let has_calls = base
        .endpoints_of(index)
        .iter()
        .any(|endpoint| endpoint.role == Role::Placeholder && !endpoint.sites.is_empty());
    if !is_traced && !is_dependency && (has_calls || base.service(index).is_none()) {
        let limit = "it has no traces, so its calls are not measured".to_owned();
        model.add_unknown(&service.name, limit, "add its traces");
    }
}

/// Warns if a service's CPU time is assumed instead of measured, or if it uses more CPU than its requests explain.
fn cpu_time(model: &mut Model, service: &crate::inferred_model::Service) {
    let used = significant(service.used_cores, 2);
    let cores = service.cores;
    match (&service.cpu, cores) {
        (Cpu::Unknown, Some(_)) => {
            let mut limit = format!(
                "its CPU time is not measured, so its own time is assumed to use {used} {}",
                if used == 1.0 { "core" } else { "cores" }
            );
            if service.refuted_cpu > 0.0 {
                let before = significant(service.used_cores / (1.0 - service.refuted_cpu), 2);
                limit += &format!(", reduced from {before} because its latency varies too little for that");
            }
            model.add_unknown(
                &service.name,
                limit,
                "add container_cpu_usage_seconds_total or process_cpu_seconds_total",
            );
        }
        (Cpu::Waiting, Some(_)) if !service.is_dependency => {
            let limit = "its CPU time is not measured; its requests overlap without slowing down, so little is assumed"
                .to_owned();
            model.add_unknown(
                &service.name,
                limit,
                "add container_cpu_usage_seconds_total or process_cpu_seconds_total",
            );
        }
        (Cpu::Measured { cores: measured, .. }, _)
            if *measured > BACKGROUND_CPU_FACTOR * service.used_cores + IDLE_CORES =>
        {
            let rest = significant(measured - service.used_cores, 2);
            let limit = format!(
                "it used {rest} cores more than its requests explain, which is taken to be background work and left out"
            );
            model.add_unknown(&service.name, limit, "measure its CPU usage without traffic");
        }
        _ => {}
    }
}

/// Reports the configured calls of a traced service that appear in no trace.
fn missing_calls(base: &Base<'_>, model: &mut Model, service: usize, endpoints: &[usize]) {
    if !endpoints.iter().any(|endpoint| matches!(model.endpoints[*endpoint].body, Body::Traced(_))) {
        return;
    }
    let sites = base
        .endpoints_of(service)
        .iter()
        .filter(|endpoint| endpoint.role == Role::Placeholder)
        .flat_map(|endpoint| &endpoint.sites);
    let sites = sites.filter(|site| !base.endpoints[site.service][site.endpoint].is_poll());
    // A call that names a specific endpoint was written by the user. Report its removal even if other endpoints of that
    // service are still called.
    let is_called = |site: &crate::base_scenario::Site<'_>| {
        let is_own = |endpoint: &&crate::inferred_model::Endpoint| {
            endpoint.service == site.service && endpoint.base == Some(site.endpoint)
        };
        model.endpoints.iter().filter(is_own).any(|endpoint| endpoint.observed.count > 0.0)
    };
    let is_written = |site: &&crate::base_scenario::Site<'_>| {
        site.call.to.contains('/') && !base.is_open(&site.path) && site.path.matches('[').count() == 1
    };
    let dropped: BTreeSet<String> =
        sites.clone().filter(is_written).filter(|site| !is_called(site)).map(|site| site.call.to.clone()).collect();
    if !dropped.is_empty() {
        let name = &model.services[service].name;
        model.notes.push(format!("removed the calls from {name} to {}, because no trace has them", listed(dropped)));
    }
    // Do not report a consumer's call to its broker as missing if the broker delivers messages to it.
    let delivers = |broker: usize| {
        let own = model.endpoints.iter().enumerate().filter(|(_, endpoint)| endpoint.service == broker);
        let mut consumers = own
            .filter(|(_, endpoint)| matches!(endpoint.body, Body::Dependency(_)))
            .flat_map(|(index, _)| model.callees(index));
        consumers.any(|(consumer, _)| model.endpoints[consumer].service == service)
    };
    let is_missing = |callee: &usize| !model.links.contains_key(&(service, *callee)) && !delivers(*callee);
    let missing: BTreeSet<usize> = sites.map(|site| site.service).filter(is_missing).collect();
    if !missing.is_empty() {
        let names = listed(missing.iter().map(|callee| model.services[*callee].name.clone()));
        let limit = format!(
            "no trace has a call from it to {names}, so the scenario has none and a fault there does not affect it"
        );
        model.add_unknown(
            &model.services[service].name.clone(),
            limit,
            "check that its client for them is instrumented",
        );
    }
}

fn timeouts(base: &Base<'_>, model: &mut Model) {
    let is_configured = |(caller, callee): &(usize, usize)| {
        let mut sites = base
            .endpoints_of(*caller)
            .iter()
            .flat_map(|endpoint| &endpoint.sites)
            .filter(|site| site.service == *callee);
        sites.any(|site| {
            let mut policies = site.call.policies.iter().enumerate();
            policies.any(|(index, policy)| {
                matches!(policy, CallPolicy::Timeout(_)) && !base.is_guess(&format!("{}.policies[{index}]", site.path))
            })
        })
    };
    let unknown = model.links.iter().filter(|(link, settings)| settings.timeout.is_none() && !is_configured(link));
    let calls: Vec<String> = unknown
        .map(|((caller, callee), _)| format!("{} -> {}", model.services[*caller].name, model.services[*callee].name))
        .collect();
    if !calls.is_empty() {
        let limit =
            format!("no call timed out, so timeouts and any retries after them are unknown for {}", listed(calls));
        model.add_unknown("calls", limit, "add the clients' `Timeout` and `Retry` policies");
    }
}

fn workloads(base: &Base<'_>, model: &mut Model) {
    for name in base.scenario.workloads.keys() {
        let path = format!("{}.rate", workload_path(name));
        let profile = model
            .workloads
            .iter()
            .find(|workload| workload.name == *name)
            .and_then(|workload| workload.profile.as_ref());
        match profile {
            _ if model.obsolete_workloads.contains(name) => {}
            Some(profile) if !base.is_open(&path) => {
                let rate = rate_text(profile.mean);
                model.notes.push(format!("{path} is not marked `// guess` and was kept; the recording has {rate}"));
            }
            None if base.is_guess(&path) => {
                let limit = "its rate is not in the recording, so it is still a guess".to_owned();
                model.add_unknown(name, limit, "add an access log or a request counter");
            }
            _ => {}
        }
    }
    let is_guess =
        |workload: &&Workload| workload.profile.is_none() && !base.scenario.workloads.contains_key(&workload.name);
    let unknown = |workload: &Workload| Unknown {
        about: workload.name.clone(),
        limit: format!("its rate is not in the recording, so {} is assumed", rate_text(model.guessed_rate(workload))),
        measure: "set its `rate`, or record several minutes of traces, logs or metrics".to_owned(),
    };
    let guessed = grouped(model.workloads.iter().filter(is_guess).map(unknown));
    model.unknowns.splice(0..0, guessed);
    if !model.obsolete_workloads.is_empty() {
        let names = listed(model.obsolete_workloads.iter().cloned());
        model.notes.push(format!("removed guessed workloads whose real callers the traces show: {names}"));
    }
    if let Some(ratio) = model.sampling.filter(|ratio| *ratio < 1.0) {
        let limit = format!(
            "only {} of the requests have traces, which cannot show a mutex or a pool that the configuration lacks",
            percent(ratio)
        );
        model.add_unknown("sampling", limit, "record a minute of traces without sampling");
    }
}
