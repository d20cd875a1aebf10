//! Invariants that must hold in every simulation.
//!
//! [`World::check`] recomputes the world's counters and looks for impossible states, such as work on a dead replica, a
//! pod on a removed node, or a pod that will never start. It can be called between any two events. [`Ledger`] is an
//! observer that totals the events (`Fact`) that the simulation emits about requests, autoscaler decisions and
//! recoveries. It compares these totals with the world's state.
//!
//! Both are meant for tests: each check takes time proportional to the size of the world.

use gameday_algorithms::connection::Owner;
use gameday_algorithms::ids::{ComponentId, InjectionId, PodId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{NodeId, Reachability};
use gameday_algorithms::self_healing::{Affected, Incident};
use sim_core::{Observer, SimDuration, Time};

use crate::cluster::{Command, Issued, MAIN};
use crate::service::{Service, SplitStats};
use crate::world::{Fact, World};

impl World {
    /// Panics if the world's state is inconsistent. Call this between events.
    pub fn check(&self) {
        assert!(self.agenda.is_empty(), "the agenda must be empty between events");
        self.servers.services().ids().for_each(|id| self.check_service(id));
        self.servers.replicas().ids().for_each(|id| self.check_replica(id));
        self.cluster.replica_sets().ids().for_each(|id| self.check_deployment(id));
        self.cluster.nodes().ids().for_each(|id| self.check_node(id));
        self.check_tasks();
        self.check_releases();
        self.check_connections();
        self.check_chaos();
        self.components.iter().for_each(|component| component.check());
    }

    /// Checks that every fault effect belongs to an active injection, and that each replica's settings without those
    /// effects match its pod template.
    fn check_chaos(&self) {
        let active: Vec<InjectionId> = self.active_injections().collect();
        let lasts = |injection: &InjectionId| active.contains(injection);
        assert!(
            self.chaos.links().injections().all(|injection| lasts(&injection)),
            "a network rule outlived its injection"
        );
        for replica in self.servers.replicas() {
            let own = replica.condition.as_ref().map_or(&replica.settings, |condition| condition.base());
            if let Some(pod) = replica.pod {
                let replica_set = self.cluster[pod].replica_set;
                let template = &self.cluster[replica_set].template;
                let wanted = (template.speed, template.error_rate);
                assert_eq!(
                    (own.speed, own.error_rate),
                    wanted,
                    "a replica's base settings differ from its pod template"
                );
            }
            if let Some(condition) = &replica.condition {
                assert!(replica.pod.is_some(), "a replica without a pod has fault effects");
                assert!(condition.injections().all(|injection| lasts(&injection)), "an effect outlived its injection");
            }
        }
        for node in self.cluster.nodes().iter().filter(|node| !node.removed) {
            assert_eq!(node.alive, node.outages.is_empty(), "a node must be down exactly while it has an outage");
            assert!(
                node.outages.iter().chain(&node.cordons).all(lasts),
                "a node's outage or cordon outlived its injection"
            );
        }
        let member_faults = self.consensus_groups().flat_map(|(_, group)| group.injections());
        assert!(
            member_faults.into_iter().all(|injection| lasts(&injection)),
            "a Raft member's fault outlived its injection"
        );
        let closed = self.cluster.is_anything_closed();
        assert!(!(closed && active.is_empty()), "a zone or pool is closed without an active injection");
    }

    /// Checks that a service's gauges equal the sums over its replicas.
    fn check_service(&self, id: ServiceId) {
        let service = &self.servers[id];
        let mut busy = 0;
        let mut waiting = 0;
        let mut working = 0;
        for replica in service.all_replicas().map(|id| &self.servers[id]) {
            assert_eq!(replica.service, id, "a replica belongs to its service");
            busy += u64::from(replica.busy);
            waiting += replica.wait_queue.len() as u64;
            working += replica.working.value();
        }
        let calls = self.requests.calls().iter();
        waiting += calls.filter(|call| call.is_queued && self.requests.target(call.site).1 == id).count() as u64;
        let levels = &service.levels;
        let kept = (levels.busy.value(), levels.waiting.value(), levels.working.value());
        assert_eq!(kept, (busy, waiting, working), "busy, waiting and working of service {}", id.0);
        let replica_sets = self.cluster.replica_sets().iter().filter(|replica_set| replica_set.service == id);
        let pods = replica_sets.flat_map(|replica_set| &replica_set.pods);
        let running = pods.filter(|&&pod| self.cluster[pod].containers[MAIN].runs()).count() as u64;
        assert_eq!(levels.running.value(), running, "running replicas of service {}", id.0);
    }

    /// Checks that a replica is within its capacity, and holds no requests unless it is running.
    fn check_replica(&self, id: ReplicaId) {
        let replica = &self.servers[id];
        // Skip the capacity checks if the limits were changed during the run: requests admitted earlier may exceed the
        // new ones.
        let was_resized = self.chaos.has_resized(replica.service);
        if !was_resized {
            assert!(replica.busy <= replica.workers, "{id:?} has more requests in service than workers");
            let fits = replica.wait_queue.len() <= replica.room() || self.is_called_by_component(id);
            assert!(fits, "the queue of {id:?} exceeds its capacity");
        }
        assert!(replica.held() <= replica.held_max, "{id:?} exceeds its memory limit");
        let served = replica.busy > 0 || replica.is_paused();
        assert!(served || replica.wait_queue.is_empty(), "{id:?} is idle but has queued requests");
        // A database's replica applies writes in a thread beside its workers.
        let hosts_data = self.servers[replica.service].data.is_some();
        let cores = if hosts_data { self.servers[replica.service].shared_cores() } else { replica.cores() };
        if let Some(cores) = cores.filter(|_| !was_resized) {
            assert!(replica.working.value() <= u64::from(cores), "{id:?} uses more cores than it has");
        }
        // Check this only for listening replicas: a process that is starting uses cores without serving requests.
        if replica.reachability == Reachability::Listening && !hosts_data {
            assert!(
                replica.working.value() <= u64::from(replica.busy),
                "{id:?} uses more cores than it has requests in service"
            );
        }
        let runs = match replica.pod {
            Some(pod) => {
                let record = self.cluster.pod(pod).unwrap_or_else(|| panic!("the pod of {id:?} is gone"));
                assert_eq!(record.replica, Some(id), "a pod must refer to its replica");
                record.containers[MAIN].runs()
            }
            // A replica without a pod runs only if its service has no replica set.
            None => !self.cluster.replica_sets().iter().any(|set| set.service == replica.service),
        };
        if !runs {
            assert_ne!(replica.reachability, Reachability::Listening, "{id:?} listens but is not running");
            assert_eq!((replica.held(), replica.working.value()), (0, 0), "stopped replica {id:?} holds requests");
        }
        if replica.reachability == Reachability::Unreachable {
            assert_eq!(replica.held(), 0, "unreachable replica {id:?} holds requests");
        }
    }

    /// Checks that a replica set's counters match its pods, and that no pod is stuck.
    fn check_deployment(&self, id: ReplicaSetId) {
        let replica_set = &self.cluster[id];
        let mut active = 0;
        let mut ready = 0;
        let mut marked = 0;
        for &pod in &replica_set.pods {
            let record = self.cluster.pod(pod).unwrap_or_else(|| panic!("{pod:?} of {id:?} is gone"));
            assert_eq!(record.replica_set, id, "a pod belongs to its deployment");
            active += u32::from(record.is_active());
            ready += u32::from(record.ready && record.deleting.is_none());
            marked += u32::from(record.marked);
            assert!(
                !(record.marked && record.deleting.is_some()),
                "{pod:?} is terminating but still marked for deletion"
            );
            if record.node.is_none() {
                self.check_waiting(pod);
            }
            if let Some(node) = record.node {
                let node = &self.cluster[node];
                assert!(!node.removed, "{pod:?} is on a node that is gone");
                assert_eq!(node.pods.iter().filter(|&&other| other == pod).count(), 1, "{pod:?} is on its node once");
                let stays_down = self.cluster.stays_down(pod);
                let awaits_report =
                    self.cluster.is_on_cut_off_node(pod) && record.deleting.is_some() && !record.containers.any_runs();
                record.containers.check(
                    node.alive && !awaits_report,
                    record.deleting.is_some(),
                    record.timer.is_some(),
                    stays_down,
                );
            }
        }
        let kept = (replica_set.active, replica_set.ready, replica_set.marked);
        assert_eq!(kept, (active, ready, marked), "active, ready and marked pods of {id:?}");
        let placed = replica_set.pods.iter().filter(|&&pod| self.cluster[pod].node.is_some()).count();
        let spread: u32 = replica_set.spread.iter().flatten().sum();
        assert!(replica_set.spread.is_empty() || spread as usize == placed, "the spread counts of {id:?} are wrong");
        self.check_commands(id);
    }

    /// Checks that a pod without a node is either queued for scheduling or being bound.
    fn check_waiting(&self, pod: PodId) {
        let record = &self.cluster[pod];
        assert!(record.deleting.is_none(), "{pod:?} is terminating without a node");
        let is_bound = |issued: &Issued| matches!(issued.command, Command::Bind { pod: of, .. } if of == pod);
        let waits = self.cluster.waits_for_node(pod);
        let comes = self.cluster.issued().any(is_bound);
        assert!(waits || comes, "{pod:?} is neither queued for scheduling nor being bound");
        assert!(!(waits && comes), "{pod:?} is both queued for scheduling and being bound");
    }

    /// Checks that each pending change to a replica set has a control plane command, and that the set has its desired
    /// size if nothing is pending.
    fn check_commands(&self, id: ReplicaSetId) {
        let replica_set = &self.cluster[id];
        let commands: Vec<Command> = self.cluster.issued().map(|issued| issued.command).collect();
        let creates = commands.iter().filter(|command| **command == Command::Create { replica_set: id }).count();
        assert_eq!(
            (replica_set.creating - replica_set.refused.pods) as usize,
            creates,
            "pending create commands of {id:?}"
        );
        let is_coming =
            |pod| commands.iter().any(|command| matches!(command, Command::Delete { pod: of, .. } if *of == pod));
        for &pod in replica_set.pods.iter().filter(|&&pod| self.cluster[pod].marked) {
            assert!(is_coming(pod), "{pod:?} is marked but has no delete command");
        }
        if self.cluster.stateful_set(id).is_some() {
            self.cluster.check_stateful_set(id);
        } else if replica_set.creating + replica_set.marked == 0 {
            assert_eq!(
                replica_set.active, replica_set.desired,
                "{id:?} has no pending commands but not its desired size"
            );
        }
    }

    fn check_node(&self, id: NodeId) {
        let node = &self.cluster[id];
        assert!(!node.removed || node.pods.is_empty(), "{id:?} is gone, with pods on it");
        assert!(
            !node.removed || node.incident.or(node.drain).is_none(),
            "removed node {id:?} has an open incident or drain"
        );
        let mut cpu = 0;
        let mut memory = 0;
        for &pod in &node.pods {
            let record = self.cluster.pod(pod).unwrap_or_else(|| panic!("{pod:?} on {id:?} is gone"));
            assert_eq!(record.node, Some(id), "a pod must refer to its node");
            let requests = self.cluster[record.replica_set].template.requests;
            let requests = requests.unwrap_or_default();
            (cpu, memory) = (cpu + requests.cpu.as_milli(), memory + requests.memory.count());
        }
        let room = node.allocatable;
        let fits = cpu <= room.cpu.as_milli() && memory <= room.memory.count();
        assert!(fits || node.pool.is_none(), "{id:?} has {room:?}; its pods request {cpu}m and {memory} B");
    }

    /// Checks that each replica's count of held requests matches the tasks that it holds.
    fn check_tasks(&self) {
        let mut here = vec![0; self.servers.replicas().len()];
        for task in self.requests.tasks().iter() {
            if let Some(replica) = task.held_by() {
                here[replica.0 as usize] += 1;
            }
        }
        let held: Vec<u32> = self.servers.replicas().iter().map(|replica| replica.held()).collect();
        assert_eq!(held, here, "requests held by each replica");
    }

    /// Checks that a balancer's connection counts equal the calls in flight plus the open connections of clients and
    /// pools.
    fn check_connections(&self) {
        let none =
            |service: &Service| service.upstreams.iter().map(|upstream| vec![0; upstream.replicas.len()]).collect();
        let mut in_flight: Vec<Vec<Vec<u32>>> = self.servers.services().iter().map(none).collect();
        for call in self.requests.calls().iter().filter(|call| call.in_flight) {
            // Skip calls that bypassed the load balancer, which does not count them.
            let Some(picked) = call.picked else { continue };
            let service = self.requests.target(call.site).1;
            in_flight[usize::from(service.0)][usize::from(call.upstream)][picked.backend.index()] += 1;
        }
        for (replica, picked) in self.requests.abandoned() {
            let of = &self.servers[replica];
            in_flight[usize::from(of.service.0)][usize::from(of.upstream)][picked.backend.index()] += 1;
        }
        self.requests.check_connections();
        // Keep two counts for each replica: the connections that count towards its connection limit, and the
        // connections of long-lived clients.
        let mut counts = vec![(0, 0); self.servers.replicas().len()];
        for connection in self.requests.connections.accepted() {
            let replica = &self.servers[connection.to.replica];
            in_flight[usize::from(replica.service.0)][usize::from(replica.upstream)][replica.backend.index()] +=
                u32::from(connection.is_balanced);
            let (slots, clients) = &mut counts[connection.to.replica.0 as usize];
            *slots += u32::from(connection.has_own_slot());
            *clients += u32::from(matches!(connection.owner, Owner::Persistent(..)));
        }
        for ((id, replica), counts) in self.servers.replicas().entries().zip(counts) {
            let clients = self.requests.workloads().iter().filter_map(|workload| workload.clients());
            let clients: u32 = clients.map(|clients| clients.connected_to(id)).sum();
            assert_eq!((replica.connected, clients), counts, "connection slots and persistent clients of {id:?}");
        }
        for (service, in_flight) in self.servers.services().iter().zip(in_flight) {
            for (upstream, in_flight) in service.upstreams.iter().zip(in_flight) {
                assert_eq!(upstream.pool.backends().connections, in_flight, "connections of each backend");
            }
        }
    }

    /// Checks that only the stable version and the one being released get traffic, and that rollouts respect their
    /// surge limit.
    fn check_releases(&self) {
        for deployment in self.cluster.deployments() {
            let versions = self.servers[deployment.service].versions.as_ref().expect("releases have versions");
            let set = |id: &ReplicaSetId| &self.cluster[*id];
            assert!(deployment.sets.contains(&deployment.stable), "the stable version is one of the service's");
            assert_eq!(set(&deployment.stable).subset, versions.stable, "the stable version is in the stable pool");
            let Some(active) = &deployment.active else {
                assert_eq!(versions.traffic.canary, 0, "without a release all traffic goes to the stable version");
                let asked: u32 = deployment.requested_sizes.iter().sum();
                assert_eq!(asked, deployment.wanted, "requested sizes must sum to the desired replica count");
                continue;
            };
            let release = &self.cluster[active.release];
            let others = deployment.sets.iter().filter(|id| **id != deployment.stable && **id != release.replica_set);
            for other in others {
                let serves = set(other).selected && set(other).subset != versions.stable;
                assert!(!serves, "superseded {other:?} must receive no traffic");
            }
            // Scaling down during a rollout can temporarily exceed the surge limit, so measure the surge from the
            // highest desired size. Pods of versions left over from an earlier release can also exceed the limit, so
            // skip the check while any such version remains.
            let asked: u32 = deployment.requested_sizes.iter().sum();
            if let Some((surge, _)) = release.rollout.bounds(deployment.wanted_max).filter(|_| active.older.is_empty())
            {
                assert!(
                    asked <= deployment.wanted_max + surge,
                    "{asked} pods exceed the surge limit for {}",
                    deployment.wanted_max
                );
            }
        }
    }

    /// Panics if the number of requests routed to new versions differs from what the traffic weights predict by more
    /// than six standard errors.
    pub fn check_shares(&self) {
        for versions in self.servers.services().iter().filter_map(|service| service.versions.as_ref()) {
            let SplitStats { canary, expected, variance } = versions.split_stats;
            let off = (canary as f64 - expected).abs();
            assert!(off <= 6.0 * variance.sqrt() + 1.0, "{canary} requests to new versions instead of {expected}");
        }
    }

    /// Panics if a load balancer still has an outdated view of a pod after the pod's state has been unchanged for the
    /// duration `long`. Updates that are waiting for the control plane to elect a leader are exempt.
    pub fn check_endpoints(&self, now: Time, long: SimDuration) {
        for replica_set in self.cluster.replica_sets() {
            for &pod in &replica_set.pods {
                let record = &self.cluster[pod];
                let Some(replica) = record.replica.map(|replica| &self.servers[replica]) else { continue };
                let since = record.deleting.unwrap_or(record.ready_changed).max(record.ready_changed);
                let since = since.max(replica_set.selected_changed);
                if now.since(since) < long || record.replica.is_some_and(|id| self.cluster.endpoint_awaits_leader(id)) {
                    continue;
                }
                let service = &self.servers[replica_set.service];
                let upstream = &service.upstreams[usize::from(replica.upstream)];
                // Expect terminating pods to get traffic while no pod is ready, unless a proxy queues the requests
                // instead.
                let falls_back = upstream.ready_endpoints == 0 && !service.settings.holds_requests();
                let may_serve = record.deleting.is_none() || falls_back;
                let serves = record.ready && may_serve && replica_set.selected;
                assert_eq!(upstream.pool.backends().is_up(replica.backend), serves, "the balancer's view of {pod:?}");
            }
        }
    }

    /// Panics if a PodDisruptionBudget is violated. Use this only if all pod terminations are evictions.
    pub fn check_budgets(&self) {
        for (id, replica_set) in self.cluster.replica_sets().entries() {
            let siblings = self.cluster.replica_sets().iter().filter(|other| other.service == replica_set.service);
            let desired: u32 = siblings.map(|set| set.desired).sum();
            if let Some(status) = self.cluster.budget(id) {
                assert!(status.healthy >= status.desired.min(desired), "drained below its budget: {status:?}");
            }
        }
    }

    /// Panics unless every pod that can run is ready and no incident is open. `long` is the time since the last fault.
    pub fn check_recovered(&self, now: Time, long: SimDuration) {
        for (index, replica_set) in self.cluster.replica_sets().iter().enumerate() {
            let ready = if replica_set.template.down { replica_set.desired } else { replica_set.ready };
            assert_eq!(ready, replica_set.desired, "ready pods of deployment {index}");
        }
        let is_down = |incident: &Incident| match incident.affected {
            Affected::Pod(replica_set, _) => self.cluster[replica_set].template.down,
            Affected::Node(_) => false,
        };
        assert_eq!(self.incidents().find(|incident| !is_down(incident)), None, "an incident is still open");
        self.components.iter().for_each(|component| component.check_recovered(now, long));
    }
}

/// An observer that totals the events (facts) that a simulation emits, so that tests can compare the totals with the
/// world's state.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    arrived: u64,
    ended: [u64; Outcome::ALL.len()],
    injected: u64,
    reverted: u64,
    /// The minimum and maximum replicas of each replica set, and whether its autoscaler has scaled it.
    bounds: Vec<Option<(u32, u32, bool)>>,
    /// The component metrics that must never be emitted.
    never: Vec<(ComponentId, u8)>,
}

impl Ledger {
    /// Creates a ledger with the autoscaler's minimum and maximum replicas for each replica set.
    pub fn new(bounds: impl IntoIterator<Item = Option<(u32, u32)>>) -> Ledger {
        let bounds = bounds.into_iter().map(|bounds| bounds.map(|(min, max)| (min, max, false))).collect();
        Ledger { bounds, ..Ledger::default() }
    }

    /// Adds the invariant that `component` never emits this metric.
    pub fn never(mut self, component: ComponentId, reading: u8) -> Ledger {
        self.never.push((component, reading));
        self
    }

    /// Panics unless the state of `world` agrees with the event totals in this ledger.
    pub fn check(&self, world: &World) {
        assert_eq!(self.arrived, world.requests());
        let ended = self.ended.iter().sum::<u64>();
        let in_flight = world.requests_in_flight() as u64;
        assert_eq!(self.arrived, ended + in_flight, "requests are conserved");
        assert_eq!(self.ended[Outcome::Cancelled as usize], 0, "a workload request was cancelled");
        assert!(self.reverted <= self.injected, "more reverts than injections");
        let active = world.active_injections().count() as u64;
        assert!(active <= self.injected - self.reverted, "a reverted injection is still active");
    }

    fn scaled(&mut self, replica_set: ReplicaSetId, to: u32) {
        let Some(Some((min, max, has_scaled))) = self.bounds.get_mut(usize::from(replica_set.0)) else {
            panic!("{replica_set:?} has no autoscaler")
        };
        assert!((*min..=*max).contains(&to), "{to} replicas of {replica_set:?} are not in {min}..={max}");
        *has_scaled = true;
    }
}

impl Observer<World> for Ledger {
    fn fact(&mut self, now: Time, fact: &Fact) {
        match fact {
            Fact::Called { customer: Some(_), .. } => self.arrived += 1,
            Fact::Returned { customer: Some(_), outcome, .. } => self.ended[*outcome as usize] += 1,
            Fact::Scaled { replica_set, to, .. } => self.scaled(*replica_set, *to),
            Fact::Component { component, reading, .. } => {
                assert!(!self.never.contains(&(*component, *reading)), "{component:?} violates an invariant");
            }
            Fact::Injected { .. } => self.injected += 1,
            Fact::Reverted { .. } => self.reverted += 1,
            Fact::Counted { active, ready, .. } => assert!(ready <= active, "{ready} of {active} pods are ready"),
            Fact::Broken { rule, .. } => panic!("a Raft invariant is violated: {}", rule.label()),
            Fact::Recovered(recovery) => {
                assert!(recovery.incident.since <= now, "an incident ended before it started");
                assert_eq!(recovery.took, now.since(recovery.incident.since));
            }
            _ => {}
        }
    }
}
