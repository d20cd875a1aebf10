//! Runs a scenario and collects the same per-endpoint statistics as the telemetry readers.
//!
//! The run uses the recorded rates, on a compressed or stretched timeline: a long recording stays cheap, and a short
//! one still yields tail latencies. Faults, operator actions and releases are disabled.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use models::requests::call::CallId;
use models::world::{Fact, World};
use scenarios::Loaded;
use scenarios::layout::Layout;
use scenarios::run::observe;
use scenarios::schema::split_reference;
use sim_core::sim::{self, Observer};
use sim_core::{SimDuration, Time};

use crate::seen::{Made, Seen};

/// Customers' requests in a run.
const REQUESTS: f64 = 50_000.0;
/// Those of a run that autoscalers have to follow, so that nothing is quicker than it was.
const REQUESTS_MAX: f64 = 1_000_000.0;

/// By "service/endpoint", and by the service where it is seen as a whole.
pub(crate) type Table = BTreeMap<String, Seen<String>>;

/// Counts attempts of calls, each for itself as tracers and proxies see them.
struct Watch<'a> {
    layout: Layout<'a>,
    /// When each attempt of a call was sent.
    sent: BTreeMap<CallId, Vec<u64>>,
    /// Calls that are under way more than once, by the ids of the others.
    forks: BTreeMap<CallId, CallId>,
    /// Calls that have ended, by the one for which they were made.
    made: BTreeMap<CallId, Vec<Made<String>>>,
    table: Table,
}

impl Observer<World> for Watch<'_> {
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        let whole = |forks: &BTreeMap<CallId, CallId>, call| forks.get(&call).copied().unwrap_or(call);
        match *fact {
            Fact::Forked { call, fork } => _ = self.forks.insert(fork, whole(&self.forks, call)),
            Fact::Sent { call, .. } => {
                self.sent.entry(whole(&self.forks, call)).or_default().push(now.as_nanos());
            }
            Fact::Returned { service, endpoint, outcome, latency, call, parent, .. } => {
                let callee = self.layout.endpoint_name(service, endpoint);
                let to = now.as_nanos();
                // What a policy has rejected was never sent.
                let mut sent = self.sent.remove(&call).unwrap_or_default();
                let last = sent.pop().unwrap_or(to - latency.as_nanos());
                let mut made = self.made.remove(&call).unwrap_or_default();
                let seen = self.table.entry(callee.clone()).or_default();
                for (from, failed) in sent.into_iter().map(|from| (from, true)).chain([(last, !outcome.is_served())]) {
                    let to = if from == last { to } else { from };
                    seen.visit((from, to), failed, if from == last { std::mem::take(&mut made) } else { Vec::new() });
                    if let Some(parent) = parent {
                        let call = Made { callee: callee.clone(), from, to, failed };
                        self.made.entry(whole(&self.forks, parent)).or_default().push(call);
                    }
                }
            }
            _ => {}
        }
    }
}

/// Runs a scenario whose workloads have the rates of a recording of so many `seconds`; none if it holds too much at once.
pub(crate) fn rehearse(loaded: &Loaded, seconds: Option<f64>) -> Option<(Table, f64)> {
    let mut scenario = loaded.scenario.uneventful();
    scenario.expect.clear();
    let seconds = seconds.unwrap_or_else(|| scenario.duration.as_secs_f64());
    let end = Time::ZERO + SimDuration::from_secs_f64(seconds);
    let rates = scenario.workloads.values().filter_map(|workload| workload.rate.as_ref());
    let requests = rates.map(|rate| rate.rate_mean(Time::ZERO, end)).sum::<f64>() * seconds;
    let is_scaled = scenario.services.values().any(|service| scenario.is_scaled(service));
    // Recorded arrivals come when they did.
    let is_recorded = scenario.workloads.values().any(|workload| workload.arrivals.have_own_times());
    let pace = if requests > 0.0 && !is_recorded { REQUESTS / requests } else { 1.0 };
    let pace = if is_scaled { pace.max((REQUESTS_MAX / requests).min(1.0)) } else { pace };
    for workload in scenario.workloads.values_mut() {
        if let Some(rate) = &mut workload.rate {
            rate.stretch(pace);
        }
    }
    scenario.duration = SimDuration::from_secs_f64(seconds * pace);
    scenario.warm_up = SimDuration::ZERO;
    let (sent, forks, made, table) = Default::default();
    let watch = Watch { layout: Layout::of(&scenario), sent, forks, made, table };
    let mut table = observe(&scenario, &loaded.inputs, watch, &AtomicBool::new(false))?.table;
    for name in scenario.services.keys() {
        let of_service = table.iter().filter(|(place, _)| split_reference(place).0 == name);
        let whole = of_service.fold(Seen::default(), |mut whole, (_, seen)| {
            whole.add(seen, |callee| Some(callee.clone()));
            whole
        });
        table.insert(name.clone(), whole);
    }
    Some((table, scenario.duration.as_secs_f64()))
}
