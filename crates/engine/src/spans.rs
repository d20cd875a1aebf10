//! Records distributed traces for one in N requests.
//!
//! A call is reported when it ends, after its children, so finished calls are buffered until their parent ends.
//! Sampling depends only on the request number, so runs with different balancers trace the same requests.
//!
//! Not recorded: calls that end after their parent abandoned them, and requests still in flight at the end of the run.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::requests::call::CallId;
use models::world::{Fact, World};
use sim_core::Time;
use sim_core::results::{Attempt, Trace, TracedCall};
use sim_core::rng::mix;
use sim_core::sim::{self, Observer};

/// The maximum number of traces, which keeps the file small enough for trace viewers.
const TRACES_MAX: usize = 10_000;

/// The observer that records the traces of one replication.
pub struct Spans {
    /// The names of the workloads and of the endpoints, by id.
    workloads: Vec<String>,
    endpoints: Vec<String>,
    every: u64,
    /// The attempts of each call in flight, with the call ID under which each was sent.
    open: BTreeMap<CallId, Vec<(CallId, Attempt)>>,
    /// Maps each concurrent copy of a call, such as a hedged request, to the original call.
    forks: BTreeMap<CallId, CallId>,
    /// Finished calls, keyed by their parent call.
    ended: BTreeMap<CallId, Vec<Node>>,
    /// The most recently finished call without a parent.
    last: Option<Node>,
    traces: Vec<Trace>,
}

/// A call and its child calls.
struct Node {
    call: TracedCall,
    children: Vec<Node>,
}

impl Spans {
    /// Creates an observer that traces one in `every` requests of `scenario`, up to 10,000 traces.
    ///
    /// # Panics
    ///
    /// If `every` is zero.
    pub fn new(scenario: &Scenario, every: u64) -> Spans {
        assert!(every > 0, "`every` must be at least 1");
        let (open, forks, ended) = Default::default();
        let workloads = scenario.workloads.keys().cloned().collect();
        let endpoints = Layout::of(scenario).endpoint_names();
        Spans { workloads, endpoints, every, open, forks, ended, last: None, traces: Vec::new() }
    }

    /// Returns the sampled traces, in the order in which their requests ended.
    pub fn finish(self) -> Vec<Trace> {
        self.traces
    }

    /// The original call if `call` is a concurrent copy, and otherwise `call` itself.
    fn original(&self, call: CallId) -> CallId {
        self.forks.get(&call).copied().unwrap_or(call)
    }

    /// Stores the trace of a client request that has just ended, if it is sampled.
    fn finish_request(&mut self, workload: usize) {
        let Some(root) = self.last.take() else { return };
        let number = root.call.number;
        if !mix(number).is_multiple_of(self.every) || self.traces.len() == TRACES_MAX {
            return;
        }
        let workload = &self.workloads[workload];
        let mut calls = Vec::new();
        flatten(root, None, &mut calls);
        self.traces.push(Trace { number, workload: workload.clone(), calls });
    }
}

fn flatten(node: Node, parent: Option<usize>, calls: &mut Vec<TracedCall>) {
    let at = calls.len();
    calls.push(TracedCall { parent, ..node.call });
    node.children.into_iter().for_each(|child| flatten(child, Some(at), calls));
}

impl Observer<World> for Spans {
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        match *fact {
            Fact::Sent { call, .. } => {
                let attempt = Attempt { sent_ns: now.as_nanos(), started_ns: None, waited_ns: 0, replica: None };
                self.open.entry(self.original(call)).or_default().push((call, attempt));
            }
            Fact::Forked { call, fork } => _ = self.forks.insert(fork, self.original(call)),
            Fact::Started { call, replica, waited, .. } => {
                let attempts = self.open.get_mut(&self.original(call)).into_iter().flatten();
                if let Some((_, attempt)) = attempts.rev().find(|(by, _)| *by == call) {
                    attempt.started_ns = Some(now.as_nanos());
                    (attempt.waited_ns, attempt.replica) = (waited.as_nanos(), Some(replica.number()));
                }
            }
            Fact::Returned { endpoint, outcome, latency, call, parent, customer, number, .. } => {
                let attempts = self.open.remove(&call).unwrap_or_default();
                attempts.iter().for_each(|(by, _)| _ = self.forks.remove(by));
                let node = Node {
                    call: TracedCall {
                        number,
                        parent: None,
                        target: self.endpoints[usize::from(endpoint.0)].clone(),
                        from_ns: now.as_nanos() - latency.as_nanos(),
                        to_ns: now.as_nanos(),
                        outcome: outcome.label().to_owned(),
                        attempts: attempts.into_iter().map(|(_, attempt)| attempt).collect(),
                    },
                    children: self.ended.remove(&call).unwrap_or_default(),
                };
                match parent {
                    // The parent has already ended and abandoned this call.
                    Some(parent) if !self.open.contains_key(&parent) => {}
                    Some(parent) => self.ended.entry(parent).or_default().push(node),
                    None => self.last = Some(node),
                }
                if let Some((workload, _)) = customer {
                    self.finish_request(usize::from(workload.0));
                }
            }
            _ => {}
        }
    }
}
