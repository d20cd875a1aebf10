//! Gives a range to the time in callees that nothing measures.
//!
//! For example, a log shows that a request to `web` takes 40 ms. The fit leaves its database the guessed 2 ms, but the
//! database may as well take 36 ms, which matters once it is slow or busy. No latency bounds the time of
//! a queue's consumer, so its only bound is that it kept up.

use std::collections::BTreeSet;

use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::ServiceRole;
use gameday_syntax::tree::Item;

use super::Entry;
use crate::base_scenario::Base;
use crate::fit::{Simulated, Simulation};
use crate::formatting::{duration, significant};
use crate::inferred_model::{Cpu, Model};

/// The highest fraction of a request's time that is spent in a callee.
const SHARE_MAX: f64 = 0.9;
/// In a calm recording, a service used at most this fraction of its cores and workers.
const UTILISATION_MAX: f64 = 0.6;
/// The longest time that a consumer waits for each message, in seconds.
const WAIT_MAX_S: f64 = 2.0;

/// A range for each untraced service whose measured latency includes that of such callees, and for each consumer
/// whose time is a guess.
pub(super) fn entries(base: &Base<'_>, model: &Model, simulation: &Simulation) -> Vec<Entry> {
    let by_service = model.by_service();
    let guessed = guessed_services(base, model, &by_service);
    let has_no_metric = |service: &usize| !matches!(model.services[*service].cpu, Cpu::Measured { .. });
    let name = |service: &usize| Item::string(&model.services[*service].name).compact();
    let entry = |(caller, endpoints): (usize, &Vec<usize>)| {
        let takes_work = has_no_metric(&caller);
        // The seconds of each second that could be the callees' instead.
        let busy = |index: &usize| {
            let time = model.endpoints[*index].time.as_ref().filter(|time| time.is_whole_latency)?;
            let rate = simulation.endpoints.get(&model.reference(*index))?.attempts / simulation.seconds;
            Some(SHARE_MAX * rate * (time.mean - if takes_work { 0.0 } else { time.cpu }))
        };
        let busy = Some(endpoints.iter().filter_map(busy).sum::<f64>()).filter(|busy| *busy > 0.0)?;
        let callees = Some(reached(base, caller, &guessed)).filter(|all| !all.is_empty())?;
        let room = |callee: &usize| model.services[*callee].cores.map_or(1.0, |cores| UTILISATION_MAX * cores / busy);
        let cpu_share = callees.iter().filter(|own| has_no_metric(own)).map(room).reduce(f64::min).unwrap_or(0.0);
        let (of, from) = (Vec::from_iter(callees.iter().map(name)).join(", "), name(&caller));
        let kind = format!("takes_work: {takes_work}, cpu_share: {:?}", significant(cpu_share.min(1.0), 2));
        Some(Entry {
            name: format!("callees-{}", model.services[caller].name),
            range: format!("TimeIn(of: [{of}], from: {from}, low: 0.0, high: {SHARE_MAX:?}, {kind})"),
            basis: "only the latency of the whole request was measured".to_owned(),
            measure: "traces would show this".to_owned(),
        })
    };
    let mut entries = Vec::from_iter(by_service.iter().enumerate().filter_map(entry));
    // The latency of a measured caller bounds the time of its callees.
    let measured = (0..by_service.len()).filter(|service| !guessed.contains(service) && !base.is_consumer(*service));
    let bounded = BTreeSet::from_iter(measured.flat_map(|caller| reached(base, caller, &guessed)));
    for consumer in guessed.iter().copied().filter(|service| base.is_consumer(*service)) {
        let mut services = &reached(base, consumer, &guessed) - &bounded;
        services.insert(consumer);
        let runs = by_service[consumer].iter().filter_map(|index| simulation.endpoints.get(&model.reference(*index)));
        let Some(seconds) = longest_wait(base, consumer, &Vec::from_iter(runs), simulation.seconds) else { continue };
        let (of, high) = (Vec::from_iter(services.iter().map(name)).join(", "), seconds / services.len() as f64);
        entries.push(Entry {
            name: format!("consumer-{}", model.services[consumer].name),
            range: format!(r#"WaitTime(of: [{of}], low: "0s", high: "{}")"#, duration(high)),
            basis: "nothing measures how long a message takes, but the consumers kept up".to_owned(),
            measure: "traces of the consumers would show this".to_owned(),
        });
    }
    entries
}

/// The seconds that `consumer` could take longer for each message, and still keep up with the recorded rate.
fn longest_wait(base: &Base<'_>, consumer: usize, runs: &[&Simulated], seconds: f64) -> Option<f64> {
    let service = base.service(consumer)?;
    let replicas = f64::from(service.replica_count());
    let brokers = base.scenario.brokers();
    let brokers = brokers.filter(|(_, to, _)| base.scenario.resolve(to).is_some_and(|(own, _)| own == consumer));
    let deliveries = brokers.map(|(.., broker)| match (broker.prefetch, broker.partitions) {
        (Some(prefetch), _) if prefetch > 0 => replicas * f64::from(prefetch),
        (_, Some(partitions)) => f64::from(partitions),
        _ => f64::INFINITY,
    });
    let workers = service.workers.map_or(f64::INFINITY, |workers| replicas * f64::from(workers));
    let rate = Some(runs.iter().map(|run| run.attempts).sum::<f64>() / seconds).filter(|rate| *rate > 0.0)?;
    let busy = runs.iter().map(|run| run.attempts * run.own.mean()).sum::<f64>() / seconds;
    let spare = UTILISATION_MAX * workers.min(deliveries.sum()) - busy;
    Some((spare / rate).min(WAIT_MAX_S)).filter(|wait| *wait > 0.0)
}

/// The services whose latency is a guess. Caches and brokers are left out, because their commands take microseconds.
fn guessed_services(base: &Base<'_>, model: &Model, by_service: &[Vec<usize>]) -> BTreeSet<usize> {
    // A service that a workload calls without the name of an endpoint cannot get another endpoint.
    let mut bare = BTreeSet::new();
    each_call(base.scenario, &mut |caller, to, _| {
        bare.extend((!matches!(caller, Caller::Service(_))).then(|| to.to_owned()));
    });
    let is_timed = |index: &usize| model.endpoints[*index].time.as_ref().is_some_and(|time| !time.source.is_empty());
    let is_guessed = |service: &usize| {
        base.endpoints_of(*service).iter().any(|own| own.has_open_time())
            && !by_service[*service].iter().any(is_timed)
            && ![ServiceRole::Cache, ServiceRole::Broker].iter().any(|role| base.is_store(*service, *role))
            && !bare.contains(&model.services[*service].name)
    };
    (0..model.services.len()).filter(is_guessed).collect()
}

/// The `guessed` services that `caller` calls, directly or through each other.
fn reached(base: &Base<'_>, caller: usize, guessed: &BTreeSet<usize>) -> BTreeSet<usize> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![caller]);
    while let Some(service) = pending.pop() {
        let callees = base.endpoints_of(service).iter().flat_map(|own| &own.sites).map(|site| site.service);
        pending.extend(callees.filter(|own| guessed.contains(own) && found.insert(*own)));
    }
    found
}
