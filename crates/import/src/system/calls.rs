//! Calls between workloads, and the points at which requests enter the system.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::System;
use crate::value_origin::Origin;

/// A call that is inferred because a workload has the address of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Call {
    /// The calling workload.
    pub from: String,
    /// The service that the address refers to.
    pub to: String,
    /// The name of the environment variable that holds the address, or `args` if the address is a command-line
    /// argument.
    pub by: String,
    /// The confidence in this call: `certain`, or `possible` if the address comes from a variable list that several
    /// workloads can share.
    pub certainty: &'static str,
}

/// The acyclic graph of calls between workloads, and its entry points. Calls to data stores are in
/// `System::store_uses`.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallGraph {
    /// The outgoing calls, keyed by the caller's name.
    pub(crate) outgoing: BTreeMap<String, Outgoing>,
    /// The names of all workloads in topological order, with callers before their callees.
    pub(crate) order: Vec<String>,
    pub(crate) traffic: Vec<EntryPoint>,
    /// The dependencies outside the imported files. Maps each one's name in the scenario to its host, or to the
    /// variable that holds its address.
    pub(crate) externals: BTreeMap<String, String>,
    /// Maps the scenario name of each external dependency to its host name, unless the host comes from a Secret.
    pub(crate) external_hosts: BTreeMap<String, String>,
    /// The known ports of hosts outside the imported files, keyed by (caller name, callee name).
    pub(crate) outside_ports: BTreeMap<(String, String), BTreeSet<u16>>,
}

/// The calls of one workload.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    pub(crate) edges: Vec<Edge>,
    pub(crate) stores: BTreeSet<String>,
    /// Whether each request makes just one of the outgoing calls, as in a router, instead of all of them.
    pub(crate) is_router: bool,
    /// Only one request in every `period` requests makes the outgoing calls.
    pub(crate) period: u32,
    /// Explanations of why some addresses did not become calls.
    pub(crate) remarks: Vec<String>,
}

/// An edge of the call graph: a call from a workload to one host.
#[derive(Clone, Debug)]
pub(crate) struct Edge {
    /// The called host: the name of a Service, or a key of [`CallGraph::externals`].
    pub(crate) host: String,
    /// The variable that holds the callee's address, or another source such as `args` or `depends_on`.
    pub(crate) variable: String,
    /// The workloads behind the host, each with its fraction of the calls.
    pub(crate) callees: Vec<(f64, String)>,
    /// The source locations from which this call was inferred, and any reasons why it is only a guess.
    pub(crate) origins: Vec<Origin>,
    pub(crate) is_external: bool,
}

/// A workload that gets requests from outside the files.
#[derive(Clone, Debug)]
pub(crate) struct EntryPoint {
    pub(crate) workload: String,
    /// The name of the workload's Service, or else of the workload itself.
    pub(crate) front: String,
    pub(crate) arrival: Arrival,
}

/// Why a workload gets traffic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// An Ingress, a gateway, a Service or a published port exposes the workload.
    Exposed,
    /// The named load generator calls the workload.
    Generated(String),
    /// The workload has a Service, but no known caller.
    UnknownCallers,
    /// The workload cannot be called, so it is assumed to start its own work.
    Background,
}

impl CallGraph {
    /// The workloads that `caller` calls.
    pub(crate) fn callees(&self, caller: &str) -> impl Iterator<Item = &str> {
        let edges = self.outgoing.get(caller).into_iter().flat_map(|outgoing| &outgoing.edges);
        edges.flat_map(|edge| &edge.callees).map(|(_, name)| name.as_str())
    }
}

impl Outgoing {
    /// Returns the fraction of this workload's requests that make a given outgoing call. It is the same for all of its
    /// calls.
    pub(crate) fn share(&self) -> f64 {
        1.0 / f64::from(self.period) / if self.is_router { self.edges.len() as f64 } else { 1.0 }
    }
}

impl System {
    /// The workloads and stores that `caller` calls.
    pub(crate) fn called_by(&self, caller: &str) -> impl Iterator<Item = &str> {
        let stores = self.graph.outgoing.get(caller).into_iter().flat_map(|outgoing| &outgoing.stores);
        self.graph.callees(caller).chain(stores.map(String::as_str))
    }

    /// The name of the dummy service that is generated when the imported files contain no application.
    pub(crate) fn placeholder_name(&self) -> String {
        if self.workload("app").is_some() { "placeholder-app" } else { "app" }.to_owned()
    }
}
