//! Counts every call as its caller sees it, as a proxy in front of each service would.
//!
//! A response is attributed to the process that sent it. A call without a response is counted by the proxy alone. A
//! call that never reaches the proxy, because of a DNS failure or an expired certificate, appears only as missing
//! traffic.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use models::chaos::FaultId;
use models::cluster::ReplicaSetId;
use models::outcome::Outcome;
use models::requests::attribution::Kind;
use models::requests::call::CallId;
use models::requests::meter::{LatencyCounts, MeterKey, RequestMeter};
use models::service::{ReplicaId, ServiceId};
use models::world::{Fact, Gauge};
use sim_core::SimDuration;

#[derive(Clone)]
pub(super) struct Proxy {
    /// For each replica, the latency counters of the calls that its current process has responded to, sorted by key.
    answered: Vec<Vec<(MeterKey, LatencyCounts)>>,
    /// The calls that no process responded to. This meter's histogram bounds also apply to `answered`.
    pub(super) unanswered: RequestMeter,
    /// The calls that have been sent to a pod, indexed by `CallId::index`. Each has the replica that started processing
    /// it, if any.
    calls: Vec<Option<(CallId, Option<ReplicaId>)>>,
    /// For each service, a pair: its number of running processes, and the pod count of each of its replica sets.
    services: Vec<(u64, BTreeMap<ReplicaSetId, u32>)>,
    /// The service of each replica set.
    owners: Vec<ServiceId>,
    /// For each fault, whether it makes a certificate expire. `expired` counts the active faults of that kind.
    certificates: Vec<bool>,
    expired: usize,
}

impl Proxy {
    pub(super) fn new(layout: &Layout<'_>, meter: RequestMeter) -> Proxy {
        let faults = layout.scenario.faults.iter();
        Proxy {
            answered: Vec::new(),
            unanswered: meter,
            calls: Vec::new(),
            services: vec![Default::default(); layout.scenario.services.len()],
            owners: layout.pods.iter().map(|pods| pods.service).collect(),
            certificates: faults.map(|fault| fault.what.properties().fails_calls_with(Kind::Certificate)).collect(),
            expired: 0,
        }
    }

    /// The counters of the calls that running processes have responded to.
    pub(super) fn answered(&self) -> impl Iterator<Item = (&MeterKey, &LatencyCounts)> {
        self.answered.iter().flatten().map(|(key, counts)| (key, counts))
    }

    fn record(&mut self, key: MeterKey, latency: SimDuration) {
        let Some(number) = key.process.map(|process| process.number() as usize) else {
            return self.unanswered.record(key, latency);
        };
        if self.answered.len() <= number {
            self.answered.resize(number + 1, Vec::new());
        }
        let counters = &mut self.answered[number];
        let bounds = self.unanswered.bounds();
        let at = counters.binary_search_by(|(known, _)| known.cmp(&key)).unwrap_or_else(|at| {
            let mut counts = LatencyCounts::default();
            counts.buckets.resize(bounds.len() + 1, 0);
            counters.reserve_exact(1);
            counters.insert(at, (key, counts));
            at
        });
        let (_, counts) = &mut counters[at];
        counts.buckets[bounds.partition_point(|bound| *bound < latency)] += 1;
        counts.sum_nanos += u128::from(latency.as_nanos());
    }

    fn is_certificate(&self, fault: FaultId) -> bool {
        self.certificates.get(usize::from(fault.0)).is_some_and(|is| *is)
    }

    /// Records a simulation event. If the event ends a call that the proxy has seen, returns the call's service,
    /// outcome and latency.
    pub(super) fn fact(&mut self, fact: &Fact) -> Option<(ServiceId, Outcome, SimDuration)> {
        match *fact {
            Fact::Sent { call, .. } => {
                if self.calls.len() <= call.index() {
                    self.calls.resize(call.index() + 1, None);
                }
                self.calls[call.index()] = Some((call, None));
            }
            Fact::Started { call, replica, .. } => {
                // Compare the call IDs, because this call may have ended and another call may have reused its slot.
                if let Some(Some((of, by))) = self.calls.get_mut(call.index())
                    && *of == call
                {
                    *by = Some(replica);
                }
            }
            Fact::Returned { service, endpoint, call, customer, outcome, latency, .. } => {
                let sent = self.calls.get_mut(call.index()).and_then(std::mem::take);
                let (running, pods) = &self.services[usize::from(service.0)];
                let is_seen = match outcome {
                    // If pods are running, `NoBackend` means a DNS failure, so the call never reached the proxy.
                    Outcome::NoBackend => *running == 0,
                    // A client's call was refused while a certificate is expired. If all pods are running, the client
                    // must have rejected the certificate, so the proxy saw no request.
                    Outcome::Refused if customer.is_some() && self.expired > 0 => {
                        *running < pods.values().map(|count| u64::from(*count)).sum()
                    }
                    _ => sent.is_some(),
                };
                if is_seen {
                    let is_response = outcome.is_served() || matches!(outcome, Outcome::Error | Outcome::Dependency);
                    let process = sent.and_then(|(_, by)| by).filter(|_| is_response);
                    self.record(MeterKey::server(process, endpoint, outcome), latency);
                    return Some((service, outcome, latency));
                }
            }
            Fact::Booted { replica, .. } => self.answered.get_mut(replica.number() as usize).map_or((), Vec::clear),
            Fact::Injected { fault, at_once: false, .. } if self.is_certificate(fault) => self.expired += 1,
            Fact::Reverted { fault, .. } if self.is_certificate(fault) => self.expired -= 1,
            Fact::Sampled { service, gauge: Gauge::Running, value, .. } => {
                self.services[usize::from(service.0)].0 = value;
            }
            Fact::Counted { replica_set, active, .. } => {
                let service = self.owners[usize::from(replica_set.0)];
                self.services[usize::from(service.0)].1.insert(replica_set, active);
            }
            _ => {}
        }
        None
    }
}
