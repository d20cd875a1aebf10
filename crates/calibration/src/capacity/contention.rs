//! Infers which resource a service's requests compete for while they are not waiting for calls: the service's cores, a
//! lock, or nothing.

use std::collections::BTreeMap;

use telemetry::traces::{Protocol, StoreKind};

use super::Subject;
use super::concurrency_limits::{Group, Overlap};
use super::lock_detection::{Serialisation, overlap_freely};
use crate::base_scenario::Base;
use crate::distribution_fit::Shape;
use crate::duration_statistics::{mean, sorted};
use crate::formatting::{count, significant};
use crate::inferred_model::{Cpu, Lock, Model};

/// A service counts as CPU-bound if its CPU time exceeds this fraction of its busy time. The busy time is the sum of
/// each request's longest interval without a call.
const CPU_BOUND_SHARE: f64 = 0.5;
/// An inferred lock is treated as CPU saturation if two conditions hold. First, the lock admits exactly as many
/// requests as the service has cores. Second, a request holds it for more than this fraction of its time outside calls.
const CORE_LOCK_SHARE: f64 = 0.7;
/// The cores of a dependency explain an inferred lock if they allow at most this multiple of its throughput.
const CORES_MARGIN: f64 = 1.25;
/// A dependency's lock is uncertain if its measured CPU utilisation is at least this fraction of the lock's. Requests
/// that share a core slow each other more than a queue for it would.
const LIKE_CPU: f64 = 2.0 / 3.0;

pub(super) fn infer(subject: &Subject<'_>, base: &Base<'_>, model: &mut Model) {
    let groups = subject.groups(&|index, _| vec![subject.timelines[index].longest]);
    let service = &model.services[subject.service];
    let cores = service.cores.map(|cores| (cores / subject.processes as f64).ceil().max(1.0) as usize);
    let busy = groups.iter().flatten().map(|period| period.seconds()).sum::<f64>()
        / (subject.traced.period.end - subject.traced.period.start);
    // In a CPU-bound service, requests that run one after another can look like a lock. Look for one only if the
    // simulated threads would share cores, because only a lock can then reproduce that order. In other CPU-bound
    // services, the simulation already makes requests wait for a core.
    let shares_cores = !service.is_event_loop && !subject.is_dependency;
    let is_computing = matches!(service.cpu, Cpu::Measured { cores, .. } if cores > CPU_BOUND_SHARE * busy)
        || service.cpu == Cpu::Saturating;
    let overlap = Overlap::new(&groups);
    let mut lock = (subject.is_complete && (!is_computing || shares_cores))
        .then(|| Serialisation::find(&groups, overlap.peak()))
        .flatten()
        .filter(|lock| !is_computing || Some(lock.holders) == cores && lock.share > CORE_LOCK_SHARE);
    // Set aside a lock whose evidence is inconclusive, so that it becomes an unknown. Drop it for a
    // CPU-bound service, whose cores already impose the same limit.
    let is_like_cpu = |lock: &Serialisation| match (&service.cpu, service.cores) {
        (Cpu::Measured { cores: used, .. }, Some(cores)) => used / cores >= LIKE_CPU * lock.utilisation,
        _ => false,
    };
    let uncertain =
        lock.take_if(|lock| !lock.is_certain || subject.is_dependency && is_like_cpu(lock)).filter(|_| !is_computing);
    let is_at_cores = |limit: usize| Some(limit) == cores && service.cpu == Cpu::Unknown;
    let has_ceiling = subject.is_complete && overlap.ceiling().is_some_and(|ceiling| is_at_cores(ceiling.limit));
    let is_open = subject.is_dependency && service.cpu == Cpu::Unknown;
    let is_exact = |lock: &Serialisation| is_at_cores(lock.holders) && lock.share > CORE_LOCK_SHARE;
    // The waits of such a lock are wrong, so the fit must find the queueing instead.
    let explained =
        lock.take_if(|lock| is_open && !is_exact(lock) && cores.is_some_and(|cores| cores_explain(cores, lock)));
    let cpu = match &lock {
        _ if service.cpu != Cpu::Unknown => service.cpu.clone(),
        Some(lock) if is_exact(lock) => Cpu::Saturating,
        Some(_) => Cpu::Waiting,
        None if has_ceiling || explained.is_some() => Cpu::Saturating,
        None if cores.is_some_and(|cores| overlap_freely(&groups, cores)) || is_mostly_network(subject, base) => {
            Cpu::Waiting
        }
        None => Cpu::Unknown,
    };
    tracing::debug!(?cpu, is_computing, has_ceiling, has_lock = lock.is_some(), "classified the own time");
    if let Some(lock) = &uncertain {
        report_uncertain(subject, lock, model);
    }
    if let Some(lock) = &lock {
        remove_waits(subject, &groups, lock, model);
    }
    let service = &mut model.services[subject.service];
    let modelled = |lock: Serialisation| Lock {
        holders: if subject.is_dependency { lock.holders } else { subject.per_replica(lock.holders) },
        share: lock.share,
        is_shared: subject.is_dependency && subject.replicas > 1,
        evidence: format!("{} requests waited their turn in {}", count(lock.contended as f64), subject.traced.files),
    };
    service.lock = lock.filter(|_| cpu != Cpu::Saturating || shares_cores).map(modelled);
    service.possible_lock = uncertain.map(modelled);
    service.cpu = cpu;
}

/// Whether `cores` would limit the throughput about as much as `lock`, or more. Requests that share a core, or that
/// meet on one of several replicas, look from outside as if they held a lock for part of their time.
fn cores_explain(cores: usize, lock: &Serialisation) -> bool {
    cores as f64 * lock.share <= CORES_MARGIN * lock.holders as f64
}

/// Warns that overlapping requests are slightly slower, and that the traces cannot tell whether a lock or a busy
/// machine is the cause.
fn report_uncertain(subject: &Subject<'_>, lock: &Serialisation, model: &mut Model) {
    let rate = subject.requests.len() as f64 / (subject.traced.period.end - subject.traced.period.start);
    let limit = format!(
        "its requests are a little slower when they overlap, as with a lock that would saturate at about {} requests \
         per second, but the estimate has no lock",
        significant(rate / lock.utilisation, 2)
    );
    model.add_doubt(&model.services[subject.service].name.clone(), limit, "record unsampled traces at a higher load");
}

/// Whether the service is an untraced dependency whose latency can be assumed to involve little CPU time. This holds if
/// it is external, or is a cache or broker, whose commands take microseconds.
fn is_mostly_network(subject: &Subject<'_>, base: &Base<'_>) -> bool {
    let protocol = &subject.traced.operation(subject.traced.requests[subject.requests[0]].operation).protocol;
    let has_no_cores = base.service(subject.service).is_none_or(|settings| settings.usable_cores().is_none());
    let is_light = matches!(protocol, Protocol::Database { store: StoreKind::Cache, .. } | Protocol::Messaging { .. });
    subject.is_dependency && (has_no_cores || is_light)
}

/// Subtracts the estimated wait for the inferred lock from the time that each endpoint spends outside its calls.
fn remove_waits(subject: &Subject<'_>, groups: &[Group], lock: &Serialisation, model: &mut Model) {
    let mut times: BTreeMap<u32, (Vec<f64>, Vec<f64>)> = BTreeMap::new();
    for group in groups {
        for (period, wait) in group.iter().zip(lock.waits(group)) {
            let own = subject.timelines[period.request as usize].own;
            let index = period.request as usize;
            if subject.traced.requests[index].is_ok() {
                let (owns, waits) = times.entry(period.class).or_default();
                owns.push((own - wait).max(0.0));
                waits.push(wait.min(own));
            }
        }
    }
    for (endpoint, (owns, waits)) in times {
        if let Some(time) = &mut model.endpoints[endpoint as usize].time {
            time.measured = Shape::fit(&sorted(owns));
            (time.mean, time.known_wait, time.is_exact) = (time.measured.mean(), time.known_wait + mean(&waits), true);
        }
    }
}
