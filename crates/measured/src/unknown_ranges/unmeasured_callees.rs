//! Gives a range to the time in callees that nothing measures.
//!
//! For example, a log shows that a request to `web` takes 40 ms. The fit leaves its database the guessed 2 ms, but the
//! database may as well take 36 ms, which matters once it is slow or busy.

use std::collections::BTreeSet;

use gameday_syntax::tree::Item;
use language::layout::{Caller, each_call};
use language::schema::ServiceRole;

use super::Entry;
use crate::base_scenario::Base;
use crate::fit::Simulation;
use crate::formatting::significant;
use crate::inferred_model::{Cpu, Model};

/// The highest fraction of a request's time that is spent in a callee.
const SHARE_MAX: f64 = 0.9;
/// A callee used at most this fraction of its cores in the recording, or the latency would not have been calm.
const UTILISATION_MAX: f64 = 0.6;

/// A range for each untraced service whose measured latency includes that of such callees.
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
    by_service.iter().enumerate().filter_map(entry).collect()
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
