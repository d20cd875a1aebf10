//! The request path: workloads, the calls that they cause, and the tasks that serve those calls.
//!
//! ```text
//! workload ──▶ call ──▶ policies ──▶ balancer ──▶ network ──▶ replica ──▶ task ──▶ (downstream calls)
//!               ▲                                                          │
//!               └────── policies ◀────────────── network ◀─── response ◀───┘
//! ```

pub mod attribution;
pub mod call;
pub mod clients;
pub(crate) mod connections;
mod error_details;
mod failover;
mod host_cache_prefetch;
pub mod meter;
pub mod plan;
pub mod task;
pub mod tokens;
pub mod workload;

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::balance::{BackendId, Picked};
use gameday_algorithms::ids::{Call, CallId, EndpointId, ReplicaId, ServiceId, SiteId, Task, TaskId, WorkloadId};
use gameday_algorithms::policy::Effect;
use gameday_algorithms::support::slots::{Lists, Slots};
use gameday_algorithms::support::table::{Table, found_by_id};

use self::attribution::{Cause, Observations, StateLog, Trail};
use self::call::{CallRecord, Layer};
use self::connections::Connections;
use self::error_details::Details;
use self::meter::RequestMeter;
use self::plan::Plan;
use self::task::TaskRecord;
use self::workload::Workload;

/// All workloads, endpoints, calls and tasks.
#[derive(Clone)]
pub(crate) struct Requests {
    plan: Plan,
    workloads: Table<WorkloadId, Workload>,
    calls: Slots<CallRecord, Call>,
    tasks: Slots<TaskRecord, Task>,
    /// The per-call state of the policy layers, with `depth` entries per call slot.
    layers: Vec<Layer>,
    depth: usize,
    /// The backends that each call must avoid on further attempts.
    tried: Lists<BackendId>,
    /// A scratch buffer for the side effects of a policy decision. It is drained immediately after each decision.
    effects: Vec<Effect>,
    /// The forks of each call that has parallel attempts.
    forks: BTreeMap<CallId, Vec<CallId>>,
    /// The cancelled attempts, such as losing hedges, that their replica has not dropped or finished yet.
    cancelled: BTreeSet<(CallId, u32)>,
    /// The abandoned attempts that still hold a slot at a replica with a connection limit.
    abandoned: BTreeMap<(CallId, u32), (ReplicaId, Picked)>,
    /// The number of client requests since the start of the run.
    begun: u64,
    /// The delays and failures of each call, indexed by its slot.
    trails: Vec<Trail>,
    /// The number of failed attempts since the last sample of resource holders, by call site and cause.
    failures: BTreeMap<(SiteId, Cause), u64>,
    is_degraded: bool,
    begun_at_last_sample: u64,
    outstanding: task::outstanding_calls::OutstandingCalls,
    /// The current batch of each cache server with one thread.
    reply_batches: BTreeMap<ReplicaId, task::reply_batches::ReplyBatch>,
    /// The statuses and transport errors of attempts that are failing.
    pub(crate) details: Details,
    /// The history of why replicas were not serving traffic.
    states: StateLog,
    observations: Observations,
    /// The number of new keys that clients have created, across all workloads.
    new_keys: u64,
    /// The connections of channels, pools and persistent clients.
    pub(crate) connections: Connections,
    /// The request counters that simulated monitoring reads, or `None` if monitoring does not need them.
    pub(crate) meter: Option<Box<RequestMeter>>,
}

found_by_id!(Requests {
    calls[CallId] => CallRecord,
    tasks[TaskId] => TaskRecord,
});

impl Requests {
    /// Calls that have begun and not ended.
    pub(crate) fn calls(&self) -> &Slots<CallRecord, Call> {
        &self.calls
    }

    /// Returns all tasks: the attempts that are in transit to a replica, queued there or running there.
    pub(crate) fn tasks(&self) -> &Slots<TaskRecord, Task> {
        &self.tasks
    }

    /// Returns the attempts that callers have abandoned but that still occupy a connection slot at their replica.
    pub(crate) fn abandoned(&self) -> impl Iterator<Item = (ReplicaId, Picked)> {
        self.abandoned.values().copied()
    }

    /// All workloads.
    pub(crate) fn workloads(&self) -> &Table<WorkloadId, Workload> {
        &self.workloads
    }

    /// The number of client requests since the start of the run.
    pub(crate) fn begun(&self) -> u64 {
        self.begun
    }

    /// The endpoint that a call site's calls go to, and its service.
    #[inline]
    pub(crate) fn target(&self, site: SiteId) -> (EndpointId, ServiceId) {
        let site = &self.plan.sites[site];
        (site.target, site.service)
    }

    /// Marks all call sites that target `service`, so that their calls check whether the caller's egress sidecar can
    /// forward them.
    pub(crate) fn route_through_sidecars(&mut self, service: ServiceId) {
        for site in self.plan.sites.ids() {
            let site = &mut self.plan.sites[site];
            site.has_egress |= site.service == service;
        }
    }

    /// All endpoints and call sites.
    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Mutable access to the endpoints and call sites, for changing their policies.
    pub(crate) fn plan_mut(&mut self) -> &mut Plan {
        &mut self.plan
    }

    /// Creates the request state for a plan, without any workloads.
    pub(crate) fn new(plan: Plan) -> Requests {
        Requests {
            depth: plan.depth(),
            plan,
            workloads: Table::default(),
            calls: Slots::default(),
            tasks: Slots::default(),
            layers: Vec::new(),
            tried: Lists::default(),
            effects: Vec::new(),
            forks: BTreeMap::new(),
            outstanding: Default::default(),
            reply_batches: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            abandoned: BTreeMap::new(),
            begun: 0,
            trails: Vec::new(),
            failures: BTreeMap::new(),
            is_degraded: false,
            begun_at_last_sample: 0,
            details: Details::default(),
            states: StateLog::default(),
            observations: Observations::default(),
            new_keys: 0,
            connections: Connections::default(),
            meter: None,
        }
    }
}
