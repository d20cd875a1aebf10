//! The fast path for requests that need no special handling.
//!
//! The general path looks up the call, site, replica and service at every step, and those lookups are half the cost of
//! a request. The fast path looks them up once for the request and once for the response. It falls back to the general
//! path as soon as a request needs special handling. Both paths produce the same events, facts and random draws, in the
//! same order.

use gameday_algorithms::balance::{Choice, Settled};
use gameday_algorithms::ids::{CallId, ReplicaId, SiteId, TaskId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::SimDuration;
use sim_core::sim::Cx;

use super::TaskRecord;
use super::responses::JoinState;
use crate::cpu::CgroupId;
use crate::requests::call::{Blame, CallRecord, Origin, stop_timers};
use crate::requests::plan::{CallSite, Op, Position, Wanted};
use crate::service::{Replica, Service};
use crate::world::{Due, Event, Fact, IN_FLIGHT_MAX, Transit, World};

/// What is left to do for a task that has reached its replica.
enum Start {
    /// The task cannot use the fast path, and must be started by the general code.
    General,
    /// The task is already running on its worker's own core.
    Working,
    /// The task has a worker, and this work must be started in its control group.
    Thread(CgroupId, SimDuration),
}

/// Starts a task that has reached its replica, if a worker is free and the first step is CPU work.
#[inline(always)]
fn start(
    cx: &mut Cx<'_, World>,
    (id, task): (TaskId, &mut TaskRecord),
    (replica, service): (&mut Replica, &mut Service),
    ops: &[Op],
) -> Start {
    task.reached = cx.now;
    replica.reached += 1;
    let Op::Work(sampler) = &ops[task.at as usize] else { return Start::General };
    let is_plain =
        replica.has_free_worker() && replica.allows_fast_path() && service.settings.contention == SimDuration::ZERO;
    if !is_plain || task.deadline <= cx.now {
        return Start::General;
    }
    let now = cx.now;
    let waited = SimDuration::ZERO;
    replica.busy += 1;
    replica.taken += 1;
    service.levels.busy.rise(now);
    cx.emit(Fact::Started { service: replica.service, replica: task.replica, call: task.call, waited });
    let work = sampler.draw(&mut task.rng);
    if let Some(cgroup) = replica.cgroup {
        return Start::Thread(cgroup, work);
    }
    task.working = true;
    replica.working.rise(now);
    service.levels.working.rise(now);
    cx.after(work, Event::Step(id));
    Start::Working
}

/// Whether the calls of a site need nothing but timers and a balancer.
#[inline(always)]
fn is_plain(site: &CallSite, service: &Service) -> bool {
    site.allows_fast_path && !service.is_routed() && service.settings.proxy.is_none()
}

/// Picks the replica for the first attempt of a call.
#[inline(always)]
fn pick(
    cx: &mut Cx<'_, World>,
    (id, call): (CallId, &mut CallRecord),
    site: &CallSite,
    service: &mut Service,
) -> Option<ReplicaId> {
    service.attempts += 1;
    let upstream = &mut service.upstreams[0];
    let choice = Choice::new(call.key, call.from.region, &[], &mut call.rng).for_request(call.request);
    let mut choice = choice.in_zone(call.from.zone).repeatable(true);
    let Some(picked) = upstream.pool.pick(cx.now, &mut choice) else {
        service.unserved += 1;
        return None;
    };

    (call.picked, call.attempts, call.in_flight) = (Some(picked), 1, true);
    cx.emit(Fact::Sent { service: site.service, call: id });
    Some(upstream.replicas[picked.backend.index()])
}

impl World {
    /// Begins a workload's call and sends it, if all its policies have a [hint](gameday_algorithms::policy::FastPathHint). Returns
    /// false if it needs the general path.
    #[inline(always)]
    pub(crate) fn request_fast_path(
        &mut self,
        cx: &mut Cx<'_, World>,
        workload: WorkloadId,
        record: &CallRecord,
    ) -> bool {
        let World { requests, servers, chaos, .. } = self;
        requests.make_room_for_call(cx);
        let site = &requests.plan.sites[record.site];
        let service = &mut servers[site.service];
        if !is_plain(site, service) || chaos.links().are_disturbed() {
            return false;
        }

        let (id, call) = requests.calls.insert_and_get(|| *record);
        let client = Some((workload, record.from.region));
        let number = record.seed.number();
        cx.emit(Fact::Called {
            site: record.site,
            service: site.service,
            customer: client,
            call: id,
            parent: None,
            number,
        });
        call.open = site.pass_by_hints(cx, id, &mut requests.layers, requests.depth);
        match pick(cx, (id, call), site, service) {
            Some(replica) => self.dispatch(cx, id, replica),
            None => self.settle(cx, id, Outcome::NoBackend),
        }
        true
    }

    /// Whether an item that joined the agenda now would be the next to run.
    #[inline(always)]
    fn may_skip_agenda(&self, cx: &Cx<'_, World>) -> bool {
        self.fast_path && self.agenda.is_empty() && !cx.is_halted()
    }

    /// [Runs](World::run) a task where nothing but the agenda follows in this event. A single call is then sent at once.
    #[inline(always)]
    pub(super) fn run_last(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        match self.requests.plan.ops[self.requests.tasks[id].at as usize] {
            Op::End => {
                self.requests.note_running(cx.now, id);
                self.respond(cx, id);
            }
            Op::Call { ref sites, wanted: Wanted::Successes(1), before }
                if sites.len() == 1 && self.may_skip_agenda(cx) =>
            {
                self.call_at_once(cx, id, sites[0], before);
            }
            _ => self.run(cx, id),
        }
    }

    #[inline(never)]
    fn call_at_once(&mut self, cx: &mut Cx<'_, World>, id: TaskId, site: SiteId, number: u32) {
        self.requests.note_running(cx.now, id);
        self.requests.tasks[id].join = JoinState::new(1, 1);
        let call = self.begin_call(cx, id, site, number.into());
        self.call_fast_path(cx, call);
    }

    /// Sends the first attempt of a task's call, if all its policies have a hint. Otherwise [admits](World::admit) it.
    #[inline(never)]
    pub(crate) fn call_fast_path(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        let World { requests, servers, chaos, .. } = self;
        let Some(call) = requests.calls.get_mut(id) else { return };
        let site = &requests.plan.sites[call.site];
        let service = &mut servers[site.service];
        let may_be_diverted = site.has_egress || requests.connections.has_leases() || chaos.links().are_disturbed();
        if !self.fast_path || may_be_diverted || !is_plain(site, service) {
            return self.admit(cx, id, 0);
        }

        call.open = site.pass_by_hints(cx, id, &mut requests.layers, requests.depth);
        match pick(cx, (id, call), site, service) {
            Some(replica) => self.dispatch(cx, id, replica),
            None => self.settle(cx, id, Outcome::NoBackend),
        }
    }

    /// Sends an attempt to a replica in the same region, if the latency is constant. Returns false if it needs the
    /// general path.
    #[inline(always)]
    pub(crate) fn dispatch_fast_path(&mut self, cx: &mut Cx<'_, World>, call_id: CallId, to: ReplicaId) -> bool {
        let World { requests, servers, network, transits, chaos, .. } = self;
        let call = &requests.calls[call_id];
        let (replica, service) = servers.with_service(to);
        let place = replica.settings.place;
        if call.from.region != place.region || chaos.links().are_disturbed() || !requests.cancelled.is_empty() {
            return false;
        }
        let route = network.route(call.from, place);
        let transit = transits[route.index()];
        if matches!(transit, Transit::Random) {
            return false;
        }
        let first = requests.plan.endpoints[requests.plan.sites[call.site].target].start;
        let seed = call.start_attempt(cx);
        let (id, task) = requests.tasks.insert_and_get(|| TaskRecord::new(call, call_id, to, route, first, seed));
        if let Transit::Fixed(delay) = transit {
            cx.after(delay, Event::Reach(id));
            return true;
        }
        if id.index() >= IN_FLIGHT_MAX {
            cx.halt();
        }
        let start = start(cx, (id, task), (replica, service), &requests.plan.ops);
        self.complete_start(cx, id, start);
        true
    }

    /// Handles a task that has reached its replica.
    #[inline(always)]
    pub(super) fn reach_fast_path(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        let task = &mut self.requests.tasks[id];
        let replica = self.servers.with_service(task.replica);
        let start = start(cx, (id, task), replica, &self.requests.plan.ops);
        self.complete_start(cx, id, start);
    }

    #[inline(always)]
    fn complete_start(&mut self, cx: &mut Cx<'_, World>, id: TaskId, start: Start) {
        match start {
            Start::General => self.receive(cx, id),
            Start::Working => {}
            Start::Thread(cgroup, work) => self.start_thread(cx, id, cgroup, work),
        }
    }

    /// Sends the response of a task that is at its end, or with `own_core`, of one whose work on its worker's dedicated
    /// core is done, if that was its last step. Returns false if the task needs the general path.
    #[inline(always)]
    pub(super) fn finish_fast_path(&mut self, cx: &mut Cx<'_, World>, id: TaskId, own_core: bool) -> bool {
        let World { requests, servers, transits, chaos, .. } = self;
        let &TaskRecord { call, attempt, replica: replica_id, route, at, quality, .. } = &requests.tasks[id];
        if own_core && !matches!(requests.plan.ops[at as usize + 1], Op::End) || quality != Outcome::Ok {
            return false;
        }
        let (replica, service) = servers.with_service(replica_id);
        let transit = transits[route.index()];
        let now = cx.now;
        if !replica.allows_fast_path() || chaos.links().are_disturbed() || matches!(transit, Transit::Random) {
            return false;
        }
        // No connection slot needs returning, because a replica with a connection limit has no fast path.
        requests.tasks.remove(id);
        if own_core {
            replica.working.fall(now);
            service.levels.working.fall(now);
        }
        replica.busy -= 1;
        service.levels.busy.fall(now);
        let others_wait = !replica.wait_queue.is_empty();
        if !requests.calls.get(call).is_some_and(|call| call.awaits(attempt)) {
            self.forget_attempt(now, call, attempt);
        } else if let Transit::Fixed(delay) = transit {
            cx.after(delay, Event::Reply { call, attempt, outcome: Outcome::Ok });
        } else if !self.settle_fast_path(cx, call, false) {
            self.reply_general(cx, call, Outcome::Ok);
        }
        if others_wait {
            self.start_next_queued(cx, replica_id);
        }
        true
    }

    /// Completes a successful call on the fast path. Returns false if a policy, a release or a proxy must observe the
    /// response, which requires the general path. With `is_last`, nothing but the agenda follows in this event.
    #[inline(always)]
    pub(crate) fn settle_fast_path(&mut self, cx: &mut Cx<'_, World>, id: CallId, is_last: bool) -> bool {
        match self.requests.calls[id].origin {
            Origin::Workload(workload) => self.settle_request(cx, id, workload),
            Origin::Task(task, step) => {
                let Some((site, confidence)) = self.settle_downstream_call(cx, id, task, step) else { return false };
                if is_last && self.may_skip_agenda(cx) {
                    self.joined(cx, task, step, site, (Outcome::Ok, confidence));
                } else {
                    self.agenda.push_back(Due::Joined(task, step, site, (Outcome::Ok, confidence)));
                }
                true
            }
            _ => false,
        }
    }

    #[inline(never)]
    fn settle_request(&mut self, cx: &mut Cx<'_, World>, id: CallId, workload: WorkloadId) -> bool {
        let Some((call, latency)) = self.succeed(cx, id, Origin::Workload(workload)) else { return false };
        let client = call.client;
        let seed = call.seed;
        self.requests.calls.remove(id);
        if self.chaos.is_watched() {
            self.chaos.watch(workload, Outcome::Ok, latency);
        }
        self.requests.answered(cx, workload, client, (Outcome::Ok, latency), seed);
        true
    }

    /// Returns the call's site and the confidence of its response.
    #[inline(never)]
    fn settle_downstream_call(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: CallId,
        task: TaskId,
        step: Position,
    ) -> Option<(SiteId, u8)> {
        let (&CallRecord { site, confidence, .. }, _) = self.succeed(cx, id, Origin::Task(task, step))?;
        self.requests.calls.remove(id);
        self.end_outstanding_call(id);
        Some((site, confidence))
    }

    /// Releases a successful call's timers and backend, and reports the success. Returns the call, which the caller
    /// must remove, and its latency. Returns `None` if the call cannot use the fast path.
    #[inline(always)]
    fn succeed(&mut self, cx: &mut Cx<'_, World>, id: CallId, origin: Origin) -> Option<(&CallRecord, SimDuration)> {
        let World { requests, servers, .. } = self;
        let call = &requests.calls[id];
        let site = &requests.plan.sites[call.site];
        let service = &mut servers[site.service];
        if !site.allows_fast_path || service.watches_ends() || call.forks > 0 || call.blame != Blame::None {
            return None;
        }
        let first = id.index() * requests.depth;
        if call.open > 0 {
            stop_timers(cx, &mut requests.layers[first..first + usize::from(call.open)]);
        }
        requests.tried.remove(call.tried);
        let outcome = Outcome::Ok;
        if let Some(picked) = call.picked {
            let settled = Settled { outcome, latency: cx.now.since(call.sent), from: call.from.region };
            service.upstreams[usize::from(call.upstream)].pool.settle(cx.now, picked, settled);
        }
        let (client, parent) = match origin {
            Origin::Workload(workload) => (Some((workload, call.from.region)), None),
            Origin::Task(task, _) => (None, requests.tasks.get(task).map(|task| task.call)),
            _ => (None, None),
        };
        let service = site.service;
        let endpoint = site.target;
        let number = call.seed.number();
        let latency = cx.now.since(call.began);
        cx.emit(Fact::Returned {
            site: call.site,
            service,
            endpoint,
            outcome,
            latency,
            call: id,
            parent,
            customer: client,
            number,
        });
        requests.note_end(cx, id, origin, (outcome, latency));
        Some((&requests.calls[id], latency))
    }
}
