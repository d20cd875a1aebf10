//! The simulated world: it owns all subsystems and dispatches each event to the one that handles it.
//!
//! A network without latency needs no events, so immediate consequences are handled within the current event. Some
//! consequences could nest without bound, such as a task's calls, their completions, and retries without backoff. These
//! are put on a queue, called the agenda, and run in order. This keeps the stack depth constant.

mod event;
mod observer_events;

use std::collections::VecDeque;
use std::sync::mpsc::Sender;

pub use event::Event;
use gameday_algorithms::balance::{Balance, Pool};
use gameday_algorithms::ids::{
    CallId, ComponentId, DeploymentId, PolicyId, ReplicaId, ReplicaSetId, ServiceId, SiteId, TaskId, WorkloadId,
};
use gameday_algorithms::network::Network;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use gameday_algorithms::policy::Turn;
use gameday_algorithms::support::table::Table;
pub use observer_events::{Fact, Gauge};
use sim_core::queue::Queue;
use sim_core::sim::{self, Cx};
use sim_core::{Seed, SimDuration, Time};

use crate::chaos::Chaos;
use crate::cluster::{Cluster, ClusterSettings, Command};
use crate::component::{Admission, ComponentModel, Effect, ProcessEvent};
use crate::cpu::{CpuSettings, CpuUsage};
use crate::pipeline::Pipelines;
use crate::requests::Requests;
use crate::requests::attribution::DegradationCause;
use crate::requests::call::Origin;
use crate::requests::plan::{Plan, Position};
use crate::requests::workload::{ClientNumber, Workload};
use crate::service::{ReplicaSettings, Servers, Service, ServiceSettings};

/// The maximum number of calls in flight, and of attempts on replicas. The simulation halts if either exceeds it. The
/// limit corresponds to about 1 GB of memory. Even the library scenarios that collapse under overload stay far below
/// it.
///
/// It also limits the number of agenda items that one event can cause, because retries without backoff can repeat
/// forever while no time passes.
pub(crate) const IN_FLIGHT_MAX: usize = 2_000_000;

/// An item on the agenda: work that is done within the current event.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Due {
    /// Sends a call that a task has just begun.
    Call(CallId),
    /// Passes a call through its stack of policies, starting at the policy with the given index.
    Admit(CallId, u8),
    /// The policy with the given index releases a call that it held. The call ends if an outcome is given, and
    /// otherwise continues.
    Free(CallId, u8, Option<Outcome>),
    /// A circuit breaker changed state.
    BreakerChanged(PolicyId, Turn),
    /// Continues a task with its next step.
    Run(TaskId),
    /// A call made by a task ended, with this outcome and response confidence.
    Joined(TaskId, Position, SiteId, (Outcome, u8)),
    /// A component responded to a waiting task.
    Resume(TaskId, Admission),
    /// Notifies the components of a change in a replica's process.
    NotifyComponents(ReplicaId, ProcessEvent),
    /// Tells a model server component how many ML models, including its own, time-share a replica's GPUs. A count of 0
    /// means that its model was unloaded from that replica.
    ShareGpus(ComponentId, ReplicaId, u32),
    /// Closes the connections to a replica that keeps running.
    Disconnect(ReplicaId),
    /// Sends a mirrored request to the version under test.
    Mirror(CallId),
    /// Reconciles a rollout after a change.
    ReconcileRollout(DeploymentId),
    /// The controller of a StatefulSet reconciles its pods.
    SyncStatefulSet(ReplicaSetId),
    /// Picks another replica for a queued attempt whose replica is gone.
    Reassign(CallId, u32),
    /// Checks whether a replica can now take attempts from its proxy's pending queue.
    ServeQueue(ReplicaId),
    /// Applies a command that was issued at the given time.
    Apply(Command, Time),
}

/// How messages on a route travel.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transit {
    /// Messages arrive immediately, without an event.
    Instant,
    /// Every message has the same delay.
    Fixed(SimDuration),
    /// Each message has a random delay, and may be lost.
    Random,
}

/// The complete state of a simulated system. A clone continues exactly as the original would.
pub struct World {
    pub(crate) network: Network,
    pub(crate) requests: Requests,
    pub(crate) servers: Servers,
    pub(crate) cluster: Cluster,
    pub(crate) components: Table<ComponentId, Box<dyn ComponentModel>>,
    pub(crate) chaos: Chaos,
    pub(crate) pipelines: Pipelines,
    pub(crate) agenda: VecDeque<Due>,
    /// The current recursion depth of task starts. A finishing task starts the next queued task, which may itself
    /// finish at once.
    pub(crate) nested_starts: u16,
    /// How messages travel, indexed by route.
    pub(crate) transits: Vec<Transit>,
    pub(crate) sample_every: SimDuration,
    pub(crate) effects: Option<Sender<Effect>>,
    /// Whether requests may take the fast path of `requests/task/fast_path.rs`.
    pub(crate) fast_path: bool,
}

/// A derived `clone` is inline, so every crate that calls it would compile it again, with that of every part.
impl Clone for World {
    fn clone(&self) -> World {
        World {
            network: self.network.clone(),
            requests: self.requests.clone(),
            servers: self.servers.clone(),
            cluster: self.cluster.clone(),
            components: self.components.clone(),
            chaos: self.chaos.clone(),
            pipelines: self.pipelines.clone(),
            agenda: self.agenda.clone(),
            nested_starts: self.nested_starts,
            transits: self.transits.clone(),
            sample_every: self.sample_every,
            effects: self.effects.clone(),
            fast_path: self.fast_path,
        }
    }
}

impl World {
    /// Creates a world with the endpoints of `plan`, and no replicas or workloads.
    ///
    /// Gauges and CPU metrics are sampled every `sample_every`. Panics if that is zero.
    pub fn new(network: Network, plan: Plan, sample_every: SimDuration) -> World {
        assert!(sample_every > SimDuration::ZERO, "sampling needs an interval");
        World {
            network,
            requests: Requests::new(plan),
            servers: Servers::default(),
            cluster: Cluster::new(ClusterSettings::default(), Seed::new(0)),
            components: Table::default(),
            chaos: Chaos::default(),
            pipelines: Pipelines::default(),
            agenda: VecDeque::new(),
            nested_starts: 0,
            transits: Vec::new(),
            sample_every,
            effects: None,
            fast_path: true,
        }
    }

    /// Sets the cluster's settings and the seed of its random streams.
    ///
    /// Call this before adding replica sets.
    pub fn with_cluster(self, settings: ClusterSettings, seed: Seed) -> World {
        World { cluster: Cluster::new(settings, seed), ..self }
    }

    /// Adds a service whose calls are balanced by `pool`. Services get their ids in the order of adding.
    pub fn add_service(&mut self, settings: ServiceSettings, pool: Pool) -> ServiceId {
        assert!(settings.workers != Some(0), "a replica needs a worker");
        self.servers.add_service(Service::new(settings, pool))
    }

    /// Makes a service reply to the operations of hosted components in batches. Call this before it has replicas.
    pub fn batch_replies(&mut self, service: ServiceId) {
        self.servers[service].batches_replies = true;
    }

    /// Sets the CPU limit, cores and warm-up of a service. Call this before it has replicas.
    pub fn set_cpu(&mut self, service: ServiceId, settings: CpuSettings) {
        self.servers[service].cpu = settings;
    }

    /// Returns the CPU statistics of each service in each sampling interval, with the end of that interval.
    ///
    /// They cover the pods that have a CPU limit, shared cores or a shared node.
    pub fn cpu_history(&self) -> &[(Time, ServiceId, CpuUsage)] {
        self.servers.cpus.history()
    }

    /// Returns the CPU statistics of a replica's current pod, if it has a CPU limit, shared cores or a shared node.
    pub fn cpu_usage(&self, replica: ReplicaId) -> Option<CpuUsage> {
        self.servers[replica].cgroup.map(|cgroup| self.servers.cpus.usage(cgroup))
    }

    /// Adds a replica of `service` that is not managed by a pod. `weight` is its relative share of traffic, and
    /// `identity` identifies it to hashing balancers.
    ///
    /// Call this before the world starts.
    pub fn add_replica(
        &mut self,
        service: ServiceId,
        weight: u32,
        identity: u64,
        settings: ReplicaSettings,
    ) -> ReplicaId {
        let upstream = self.emptiest_upstream(service, 0, settings.place);
        let id = self.servers.push_replica(service, upstream, weight, identity, settings);
        self.servers[service].levels.running.rise(Time::ZERO);
        id
    }

    /// Makes the replicas of `service` store the data of `component` in `shards` shards. If `regions` is not empty,
    /// there is one shard per region.
    ///
    /// Call this before the service has replicas.
    pub fn keep_data(&mut self, service: ServiceId, component: ComponentId, shards: u16, regions: Vec<RegionId>) {
        let service = &mut self.servers[service];
        service.divide(shards);
        (service.data, service.regions) = (Some(component), regions);
    }

    /// Replaces the balancer of `service` with a custom one.
    ///
    /// Call this before the world starts.
    pub fn set_balancer(&mut self, service: ServiceId, balancer: Box<dyn Balance>) {
        self.servers.exchange_balancer(Time::ZERO, service, balancer);
    }

    /// Disables the request fast path. Tests use this to verify that the fast path does not change the results.
    pub fn disable_fast_path(&mut self) {
        self.fast_path = false;
    }

    /// Makes components send an `Effect` to `listener` whenever one of a request's operations takes effect.
    pub fn report_effects(&mut self, listener: Sender<Effect>) {
        self.effects = Some(listener);
    }

    /// Adds a workload. Workloads get their ids in the order of adding.
    pub fn add_workload(&mut self, workload: Workload) -> WorkloadId {
        self.requests.add_workload(workload)
    }

    /// Schedules the initial events. Call this once, before the first event.
    pub fn start(&mut self, cx: &mut Cx<'_, World>) {
        self.start_unless(cx, &|| false);
    }

    /// Starts the world like [`World::start`], but can be interrupted by `stopped`, because placing a million pods
    /// takes minutes.
    pub fn start_unless(&mut self, cx: &mut Cx<'_, World>, stopped: &dyn Fn() -> bool) {
        let transit = |route| match self.network.fixed(route) {
            Some(SimDuration::ZERO) => Transit::Instant,
            Some(delay) => Transit::Fixed(delay),
            None => Transit::Random,
        };
        self.transits = self.network.routes().map(transit).collect();
        self.start_components(cx);
        self.start_consensus_groups(cx);
        self.update_health_checks(cx);
        self.start_replica_sets(cx, stopped);
        if stopped() {
            return;
        }
        self.serve_api(cx);
        self.cluster.start_pools(cx);
        self.start_kubelets(cx);
        self.chaos.start_faults(cx);
        self.chaos.start_checks(cx);
        self.chaos.start_limits(cx);
        self.chaos.start_nemeses(cx);
        self.start_scaling(cx);
        self.cluster.start_releases(cx);
        self.pipelines.start(cx);
        self.cluster.start_monitoring(cx, self.chaos.targets_nodes(&self.cluster));
        self.begin_connected(cx);
        self.sample(cx);
        self.requests.start_workloads(cx);
        self.drain_agenda(cx);
        self.listen_to_facts(cx, 0);
    }

    /// Processes the agenda until it is empty, including items that are added meanwhile.
    #[inline]
    pub(crate) fn drain_agenda(&mut self, cx: &mut Cx<'_, World>) {
        for _ in 0..IN_FLIGHT_MAX {
            // The item is read in place, because copying it whole costs more than the dispatch.
            match self.agenda.front() {
                None => return,
                Some(_) if cx.is_halted() => return,
                Some(&Due::Call(call)) => {
                    self.agenda.pop_front();
                    self.call_fast_path(cx, call);
                }
                Some(&Due::Joined(task, step, site, answer)) => {
                    self.agenda.pop_front();
                    self.joined(cx, task, step, site, answer);
                }
                Some(_) => self.process_agenda_item(cx),
            }
        }
        cx.halt();
    }

    /// Processes one agenda item. For speed, `drain_agenda` handles the two most frequent kinds without calling this
    /// large function.
    #[inline(never)]
    fn process_agenda_item(&mut self, cx: &mut Cx<'_, World>) {
        let Some(due) = self.agenda.pop_front() else { return };
        match due {
            Due::Admit(call, layer) => self.admit(cx, call, layer),
            Due::Call(call) => self.call_fast_path(cx, call),
            Due::Free(call, layer, refused) => self.free(cx, call, layer, refused),
            Due::BreakerChanged(policy, turn) => self.breaker_changed(cx, policy, turn),
            Due::Run(task) => self.continue_task(cx, task),
            Due::Joined(task, step, site, answer) => self.joined(cx, task, step, site, answer),
            Due::Resume(task, answer) => self.resume_task(cx, task, answer),
            Due::NotifyComponents(replica, event) => self.notify_components(cx, replica, event),
            Due::Disconnect(replica) => self.disconnect(cx, replica),
            Due::ShareGpus(model, replica, models) => {
                self.with_component(cx, model, |component, env| component.take_turns(env, replica, models));
            }
            Due::Mirror(copy) => self.send(cx, copy),
            Due::ReconcileRollout(deployment) => self.sync_rollout(cx, deployment),
            Due::SyncStatefulSet(set) => self.sync_stateful_set(cx, set),
            Due::Reassign(call, attempt) => self.reassign(cx, call, attempt),
            Due::ServeQueue(replica) => self.serve_pending_queue(cx, replica),
            Due::Apply(command, decided) => self.apply(cx, command, decided),
        }
    }

    /// Returns the number of calls in flight, including workload requests. A hedged call counts once.
    pub fn calls_in_flight(&self) -> usize {
        self.requests.calls().iter().filter(|call| !matches!(call.origin, Origin::Fork(..))).count()
    }

    /// Returns the number of workload requests in flight.
    pub fn requests_in_flight(&self) -> usize {
        self.open_requests().count()
    }

    /// Returns the workload, region and start time of each client request in flight.
    pub fn open_requests(&self) -> impl Iterator<Item = (WorkloadId, RegionId, Time)> {
        self.requests.calls().iter().filter_map(|call| match call.origin {
            Origin::Workload(workload) => Some((workload, call.from.region, call.began)),
            _ => None,
        })
    }

    /// Returns the call site, the called service and the start time of each call in flight that will end in a
    /// [`Fact::Returned`].
    pub fn open_calls(&self) -> impl Iterator<Item = (SiteId, ServiceId, Time)> {
        let is_reported = |origin| !matches!(origin, Origin::Probe(..) | Origin::Mirror | Origin::Fork(..));
        let calls = self.requests.calls().iter().filter(move |call| is_reported(call.origin));
        calls.map(|call| (call.site, self.requests.target(call.site).1, call.began))
    }

    /// Returns the cause of the latency so far of each of the [open requests](World::open_requests), in the same order.
    pub fn open_request_causes(&self, now: Time) -> impl Iterator<Item = DegradationCause> {
        let client_calls =
            self.requests.calls().ids().filter(|id| matches!(self.requests[*id].origin, Origin::Workload(_)));
        client_calls.map(move |id| self.requests.latency_cause(now, id))
    }

    /// Returns the service with the most calls and attempts in flight, and their number.
    pub fn most_crowded(&self) -> Option<(ServiceId, usize)> {
        let mut counts = vec![0; self.servers.services().len()];
        let called = self.requests.calls().iter().map(|call| self.requests.target(call.site).1);
        let attempted = self.requests.tasks().iter().map(|task| self.servers[task.replica].service);
        called.chain(attempted).for_each(|service| counts[usize::from(service.0)] += 1);
        let counts = counts.into_iter().enumerate().map(|(index, count)| (ServiceId(index as u16), count));
        counts.max_by_key(|(_, count)| *count)
    }

    /// Returns the current gauge readings of every service.
    pub fn gauges(&self, now: Time) -> impl Iterator<Item = Fact> {
        self.servers.services().ids().flat_map(move |service| {
            [Gauge::Busy, Gauge::Working, Gauge::Waiting, Gauge::Running].map(|gauge| {
                let (value, integral) = self.gauge(now, service, gauge);
                Fact::Sampled { service, gauge, value, integral }
            })
        })
    }

    /// Returns the value of a gauge, and its integral since the start of the run.
    #[inline]
    pub(crate) fn gauge(&self, now: Time, id: ServiceId, gauge: Gauge) -> (u64, u64) {
        let service = &self.servers[id];
        let level = match gauge {
            Gauge::Busy => &service.levels.busy,
            Gauge::Working => &service.levels.working,
            Gauge::Waiting => &service.levels.waiting,
            Gauge::Running => &service.levels.running,
        };

        let mut integral = level.integral(now);
        if gauge == Gauge::Working && service.levels.was_stressed {
            integral = service.all_replicas().map(|replica| self.servers.cpu_time(now, replica)).sum();
        }
        (level.value(), u64::try_from(integral).unwrap_or(u64::MAX))
    }

    /// Returns the current report of each policy that has one.
    pub fn reports(&self) -> impl Iterator<Item = Fact> {
        let policies = self.requests.plan().policies();
        policies.filter_map(|(policy, running)| Some(Fact::Policy { policy, report: running.report()? }))
    }

    /// Returns the number of workload requests that have started since time zero.
    pub fn requests(&self) -> u64 {
        self.requests.begun()
    }

    /// Returns, for each replica of `service` in backend id order, the number of attempts that it has started and its
    /// mean number of busy cores (or workers).
    pub fn replicas_of(&self, service: ServiceId, now: Time) -> impl Iterator<Item = (u64, f64)> {
        let ids = self.servers[service].all_replicas();
        ids.map(move |id| &self.servers[id]).map(move |replica| (replica.taken, replica.working.mean(now)))
    }
}

impl sim::World for World {
    type Event = Event;
    type Fact = Fact;

    // Inlining this large function duplicates no code, because the event loop is its only caller.
    #[inline(always)]
    fn handle(&mut self, cx: &mut Cx<'_, World>, event: Event) {
        match event {
            Event::Arrive(workload) => self.arrive(cx, workload),
            Event::Think { workload, user } => {
                let seed = self.requests.next_seed(workload);
                self.start_request(cx, workload, ClientNumber::user(user), seed);
            }
            Event::AskAgain { workload, seed } => self.start_request(cx, workload, ClientNumber::default(), seed),
            Event::Reach(task) => self.reach(cx, task),
            Event::Step(task) => self.step(cx, task),
            Event::Share(replica) => self.share(cx, replica),
            Event::Reply { call, attempt, outcome } => self.deliver_reply(cx, call, attempt, outcome, true),
            Event::Wake { call, layer } => self.wake(cx, call, layer),
            Event::Resume { call, layer } => self.resume(cx, call, layer),
            Event::Sample => self.sample(cx),
            Event::Pod { pod, event } => self.pod_event(cx, pod, event),
            Event::Endpoint(replica) => self.publish_endpoint(cx.now, replica),
            Event::Apply(command) => self.commit(cx, command),
            Event::ServeApi => self.serve_api(cx),
            Event::AskApi { command, refusals } => self.send_to_api(cx, command, refusals),
            Event::HandIn(command) => self.submit_to_control_plane(cx, command),
            Event::Convene => self.wake_members(cx, 0),
            Event::Probe { pod, probe } => self.probe(cx, pod, probe),
            Event::MonitorNodes => self.monitor_nodes(cx),
            Event::Scrape => self.scrape(cx),
            Event::Schedule => self.schedule_again(cx),
            Event::CheckMemory => self.check_memory(cx),
            Event::ScaleNodes => self.scale_nodes(cx),
            Event::Deliver { pool, order } => self.deliver_node(cx, pool, order),
            Event::Reclaim(node) => self.reclaim_spot(cx, node),
            Event::Autoscale(replica_set) => self.autoscale(cx, replica_set),
            Event::Drain(node) => self.continue_drain(cx, node),
            Event::Remove(node) => self.remove_node(cx, node),
            Event::Release(release) => self.publish_release(cx, release),
            Event::Look(deployment) => self.rollout_timer(cx, deployment),
            Event::Push { pipeline, team } => self.push(cx, pipeline, team),
            Event::Job { pipeline, run, job } => self.advance_job(cx, pipeline, run, job),
            Event::Inject(fault) => self.inject(cx, fault),
            Event::Advance(injection) => self.advance(cx, injection),
            Event::Revert(injection) => self.end(cx, injection),
            Event::Resend(message) => self.resend(cx, message),
            Event::Halt(check) => self.halt_chaos(cx, check),
            Event::Judge(check) => self.judge_check(cx, check),
            Event::Transit(task) => self.continue_transit(cx, task),
            Event::SyncStatefulSet(set) => self.queue_sync(set),
            Event::AttachVolume(pod) => self.wake_volume(cx, pod),
            Event::Connection(connection) => self.fire_connection_timer(cx, connection),
            Event::ServeConnectionQueue(call) => self.serve_connection_queue(cx, call),
            Event::Container { replica, container, event } => self.container_timer(cx, replica, container, event),
            Event::ShareWithSidecar { host } => self.share_with_sidecar(cx, host),
            Event::PushCorrection { pipeline, team, original } => self.push_correction(cx, pipeline, team, original),
            Event::PollGit(service) => self.poll_git(cx, service),
            Event::SelfHeal(service) => self.heal_drift(cx, service),
            Event::ConveneRegion(region) => self.wake_members(cx, region.0.into()),
            Event::EndQuotaBackoff(set) => self.end_quota_backoff(cx, set),
            Event::EvictIntolerantPods(node) => self.evict_intolerant_pods(cx, node),
            Event::FinishHandshake(pod) => self.finish_handshake(cx, pod),
            Event::CheckHealth(service) => self.check_health(cx, service),
            Event::CheckLimit { limit } => self.check_limit(cx, limit),
            Event::RunNemesis { nemesis, is_triggered } => self.run_nemesis(cx, nemesis, is_triggered),
            Event::TakeStep { workload, user } => self.take_step(cx, workload, user),
            Event::EndPatience { workload, user } => self.end_patience(cx, workload, user),
            Event::Component(id, token) => self.with_component(cx, id, |component, env| component.wake(env, token)),
        }
        if !self.agenda.is_empty() {
            self.drain_agenda(cx);
        }
        self.listen_to_facts(cx, 0);
    }

    fn preload(&self, events: &[Event], queue: &Queue<Event>) {
        self.requests.preload(events, queue, &self.servers);
    }
}
