//! The pod lifecycle as the kubelet drives it: image pull, start, listening, crash and restart.
//!
//! A running container refuses connections until its startup has finished. As in Kubernetes, a pod without a readiness
//! probe counts as ready during that time.

use sim_core::rng::hash_words;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::needs::LOOKS_EVERY;
use super::pod::Container;
use super::{Cluster, PodEvent};
use crate::component::ProcessEvent;
use crate::ids::{PodId, ReplicaId, ServiceId};
use crate::kubernetes::incident::{Action, Affected, Cause, Incident, Recovery};
use crate::kubernetes::pod::Phase;
use crate::outcome::Outcome;
use crate::place::{NodeId, Place, Reachability};
use crate::service::{PodCpu, Replica, ReplicaSettings};
use crate::world::{Event, Fact, World};

/// Keeps the offset of a pod's CFS periods independent of its other random draws.
const CFS_PHASE: u64 = 1 << 41;

impl World {
    /// The next step in a pod's life.
    pub(crate) fn pod_event(&mut self, cx: &mut Cx<'_, World>, pod: PodId, event: PodEvent) {
        if event == PodEvent::Crash {
            self.cluster.pods[pod].fate = None;
            return self.crash(cx, pod, Cause::Crash);
        }
        self.cluster.pods[pod].timer = None;
        match event {
            PodEvent::Start => {
                let waits = self.cluster.replica_sets[self.cluster.pods[pod].replica_set].template.needs.waits;
                if waits && self.lacks(cx, pod) {
                    return self.cluster.schedule_pod(cx, pod, LOOKS_EVERY, PodEvent::Start);
                }
                self.start_container(cx, pod);
            }
            PodEvent::Listen => {
                self.end_startup_load(cx.now, pod);
                if self.lacks(cx, pod) {
                    return self.crash(cx, pod, Cause::MissingDependency);
                }
                self.listen(cx, pod);
            }
            PodEvent::Term => self.term(cx, pod),
            PodEvent::Kill => self.kill(cx, pod),
            PodEvent::Crash => unreachable!("seen to above"),
        }
    }

    /// Gives a pod its place and a replica there.
    pub(crate) fn occupy(&mut self, cx: &mut Cx<'_, World>, pod: PodId, node: NodeId) {
        self.cluster.node(node).pods.push(pod);
        let place = self.cluster.node(node).place;
        let replica_set = &mut self.cluster.replica_sets[self.cluster.pods[pod].replica_set];
        if let Some(count) = replica_set.in_zone(place.zone) {
            *count += 1;
        }
        let (service, template) = (replica_set.service, &replica_set.template);
        let settings = ReplicaSettings {
            place,
            speed: template.speed,
            gpu_speed: template.speed,
            error_rate: template.error_rate,
            down: template.down,
            defects: template.defects,
        };
        let (subset, version) = (replica_set.subset, replica_set.version);
        let (weight, share) = (template.weight, Some(template.cpu_share).filter(|share| *share < 1.0));
        let request = template.requests.unwrap_or_default().cpu;
        let id = self.new_replica(cx.now, (service, subset), weight, settings);
        let shared = self.cluster.node(node);
        let node = shared.pool.map(|_| (node, shared.allocatable.cpu));
        let phase = self.cluster.pods[pod].draws.branch(CFS_PHASE).number();
        self.servers.attach_cpu(cx.now, id, PodCpu { node, request, share, phase });
        let record = &mut self.cluster.pods[pod];
        (record.node, record.replica) = (Some(place.node), Some(id));
        let replica = &mut self.servers[id];
        (replica.pod, replica.reachability, replica.version) = (Some(pod), Reachability::Refusing, version);
        let backend = replica.backend;
        self.servers.pool_of(id).set_reached(backend, Reachability::Refusing);
        self.apply_to_newcomer(cx, pod);
    }

    /// A replica out of service: one that no pod needs any more, or a new one.
    fn new_replica(
        &mut self,
        now: Time,
        (service, subset): (ServiceId, u8),
        weight: u32,
        settings: ReplicaSettings,
    ) -> ReplicaId {
        let owner = &mut self.servers[service];
        let identity = hash_words(&[owner.settings.identity, owner.identities]);
        owner.identities += 1;
        let upstream = self.emptiest_upstream(service, subset, settings.place);
        if let Some(id) = self.take_vacant(service, upstream, settings.place) {
            let (replica, owner) = self.servers.with_service(id);
            replica.renew(now, &owner.settings, settings);
            let backend = replica.backend;
            self.servers.pool_of(id).replace(backend, weight, identity);
            return id;
        }
        let id = self.servers.push_replica(service, upstream, weight, identity, settings);
        let backend = self.servers[id].backend;
        self.servers.pool_of(id).set_up(backend, false);
        id
    }

    /// The upstream of a subset that needs a replica at this place most: one that has too few, or none in this zone. Those that are
    /// on their way out do not count.
    pub(crate) fn emptiest_upstream(&self, service: ServiceId, subset: u8, place: Place) -> u16 {
        let owner = &self.servers[service];
        let of_subset = (u16::from(subset)..owner.upstreams.len() as u16).step_by(usize::from(owner.subsets()));
        if of_subset.len() == 1 {
            return u16::from(subset);
        }
        let stays = |id: &&ReplicaId| match self.servers[**id].pod {
            Some(pod) => self.cluster.pod(pod).is_some_and(|pod| pod.is_active()),
            None => !owner.vacant.contains(id),
        };
        let sets = self.cluster.replica_sets().iter().filter(|set| set.service == service);
        let desired: u32 = sets.map(|set| set.desired).sum();
        let share = desired.div_ceil(of_subset.len() as u32) as usize;
        let home = owner.regions.iter().position(|region| *region == place.region);
        let need = |upstream: &u16| {
            let staying = || owner.upstreams[usize::from(*upstream)].replicas.iter().filter(stays);
            let near = staying().filter(|id| self.servers[**id].settings.place.zone == place.zone).count();
            let is_away = home.is_some_and(|home| home != usize::from(*upstream / owner.subsets()));
            (is_away, staying().count() >= share, near, staying().count())
        };
        of_subset.min_by_key(need).expect("a service has an upstream")
    }

    /// A vacant replica of this zone that no call and no task knows any more.
    fn take_vacant(&mut self, service: ServiceId, upstream: u16, place: Place) -> Option<ReplicaId> {
        let owner = &self.servers[service];
        let fits = |id: &ReplicaId| {
            let replica = &self.servers[*id];
            let at = replica.settings.place;
            (at.region, at.zone) == (place.region, place.zone)
                && replica.upstream == upstream
                && owner.upstreams[usize::from(upstream)].pool.is_idle(replica.backend)
                && !self.requests.tasks().iter().any(|task| task.is_on(*id))
                && !self.is_called_by_component(*id)
        };
        let index = owner.vacant.iter().position(fits)?;
        self.servers[service].vacant.remove(index)
    }

    /// A pod that is there from the beginning runs, and is as ready as it has been for long.
    pub(crate) fn begin_running(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let (node, replica_set) = (record.node.expect("a pod that runs has a node"), record.replica_set);
        self.cluster.node(node).images.push(replica_set);
        self.run_container(cx, pod);
        self.listen(cx, pod);
        self.replica_of(pod).warming_since = None;
        self.resume_probing(cx, pod);
        self.judge(cx, pod);
        self.route_now(pod);
    }

    /// A container starts; it listens when its start-up is over.
    fn start_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.run_container(cx, pod);
        let record = &mut self.cluster.pods[pod];
        let template = &self.cluster.replica_sets[record.replica_set].template;
        match &template.startup {
            Some(startup) => {
                let startup = startup.draw(&mut record.draws);
                self.start_up(cx, pod, startup);
            }
            None if template.needs.services.is_empty() => self.listen(cx, pod),
            None => self.cluster.schedule_pod(cx, pod, SimDuration::ZERO, PodEvent::Listen),
        }
        self.begin_probing(cx, pod);
        self.judge(cx, pod);
    }

    fn run_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let now = cx.now;
        let record = &mut self.cluster.pods[pod];
        record.phase = Phase::Running;
        record.container = Container::Running;
        record.started.get_or_insert(now);
        record.container_started = now;
        record.ending = None;
        if let Some(replica) = record.replica {
            let worked = u64::try_from(self.servers[replica].working.integral(now)).unwrap_or(u64::MAX);
            cx.emit(Fact::Booted { replica, worked });
        }
        let service = self.cluster.replica_sets[record.replica_set].service;
        self.servers[service].levels.running.rise(now);
        self.start_defects(cx, pod);
    }

    /// Begins a start-up. If it is CPU work, it takes longer where the pod is throttled or its node is saturated.
    fn start_up(&mut self, cx: &mut Cx<'_, World>, pod: PodId, duration: SimDuration) {
        if let Some(id) = self.busy_at_startup(pod) {
            match self.servers[id].cgroup {
                Some(cgroup) => return self.servers.start_up(cx, id, cgroup, duration),
                None => self.servers.set_busy_cores(cx.now, id, self.servers[id].cores().unwrap_or(1).into()),
            }
        }
        self.cluster.schedule_pod(cx, pod, duration, PodEvent::Listen);
    }

    fn end_startup_load(&mut self, now: Time, pod: PodId) {
        self.busy_at_startup(pod).into_iter().for_each(|id| self.servers.set_busy_cores(now, id, 0));
    }

    /// The replica of a pod whose start-up is CPU work.
    fn busy_at_startup(&self, pod: PodId) -> Option<ReplicaId> {
        let record = &self.cluster.pods[pod];
        record.replica.filter(|_| self.cluster.replica_sets[record.replica_set].template.startup_busy)
    }

    /// Ends the incident of a pod that can serve again. A pod without a readiness probe is ready before it listens.
    pub(super) fn recover_if_serving(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let is_starting =
            |id: ReplicaId| self.servers[id].reachability == Reachability::Refusing && !self.servers[id].settings.down;
        if record.ready && !record.replica.is_some_and(is_starting) {
            self.cluster.recovered(cx, pod, true);
        }
    }

    /// The process starts to accept connections.
    fn listen(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let id = self.cluster.pods[pod].replica.expect("a pod that runs has a replica");
        let (replica, service) = self.servers.with_service(id);
        replica.warming_since = service.cpu.warm_up.map(|_| cx.now);
        if !self.servers[id].settings.down {
            self.set_reachability(cx, id, Reachability::Listening);
            self.tell_components(cx, id, ProcessEvent::Listens);
            self.recover_if_serving(cx, pod);
        }
    }

    /// The container of a pod ends by itself, at once; unless it has just ended.
    pub(crate) fn crash(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Cause) {
        let record = &mut self.cluster.pods[pod];
        if !matches!(record.container, Container::Running | Container::Stopping) {
            return;
        }
        if record.deleting.is_none() {
            let affected = Affected::Pod(record.replica_set, record.serial);
            let incident = Incident { affected, cause, action: Action::Restart, since: cx.now };
            record.incident.get_or_insert(incident);
        }
        self.end_container(cx, pod, Some(Outcome::Reset));
        self.after_container(cx, pod);
    }

    /// The container has ended, and with it everything it had in hand: callers are told so, or if the
    /// machine is dead (`None`), hear nothing.
    pub(crate) fn end_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId, outcome: Option<Outcome>) {
        self.cluster.unschedule_pod(cx, pod);
        let record = &mut self.cluster.pods[pod];
        if let Some(fate) = record.fate.take() {
            cx.cancel(fate);
        }
        let was_running = matches!(record.container, Container::Running | Container::Stopping);
        record.container = Container::Terminated;
        if was_running {
            let service = self.cluster.replica_sets[record.replica_set].service;
            self.servers[service].levels.running.fall(cx.now);
        }
        if let Some(replica) = self.cluster.pods[pod].replica {
            let left = if outcome.is_some() { Reachability::Refusing } else { Reachability::Unreachable };
            self.set_reachability(cx, replica, left);
            self.tell_components(cx, replica, ProcessEvent::Ended);
            self.drop_tasks(cx, replica, outcome);
            self.cut_clients(cx, replica, outcome.is_none());
            self.servers.forget_pause(cx, replica);
        }
    }

    /// What follows the end of a container: the pod is gone, or starts it again.
    pub(crate) fn after_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        if self.cluster.pods[pod].deleting.is_some() {
            return self.remove_pod(cx, pod);
        }
        self.set_ready(cx, pod, false);
        let record = &mut self.cluster.pods[pod];
        record.restarts += 1;
        record.container = Container::Waiting;
        let again = record.crash_loop.ended(cx.now);
        self.cluster.schedule_pod(cx, pod, again.since(cx.now), PodEvent::Start);
    }

    /// Where a pod is, if it has a place.
    pub(crate) fn place_of(&self, pod: PodId) -> Option<Place> {
        self.cluster.pods[pod].replica.map(|replica| self.servers[replica].settings.place)
    }

    pub(crate) fn replica_of(&mut self, pod: PodId) -> &mut Replica {
        let replica = self.cluster.pods[pod].replica.expect("a pod that runs has a replica");
        &mut self.servers[replica]
    }
}

impl Cluster {
    /// Schedules the next step in a pod's life, in place of the one that was to come.
    pub(crate) fn schedule_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId, after: SimDuration, event: PodEvent) {
        self.unschedule_pod(cx, pod);
        self.pods[pod].timer = Some(cx.after(after, Event::Pod { pod, event }));
    }

    pub(crate) fn unschedule_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        if let Some(timer) = self.pods[pod].timer.take() {
            cx.cancel(timer);
        }
    }

    /// The image of a pod is fetched, unless its node has it already.
    pub(crate) fn fetch(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &mut self.pods[pod];
        let template = &self.replica_sets[record.replica_set].template;
        let pull = template.pull.as_ref().map_or(SimDuration::ZERO, |pull| pull.draw(&mut record.draws));
        let (node, replica_set) = (record.node.expect("a pod that is started has a node"), record.replica_set);
        let images = &mut self.node(node).images;
        let is_there = images.contains(&replica_set);
        if !is_there {
            images.push(replica_set);
        }
        self.schedule_pod(cx, pod, if is_there { SimDuration::ZERO } else { pull }, PodEvent::Start);
    }

    /// A pod's incident is over, for good or bad.
    pub(crate) fn recovered(&mut self, cx: &mut Cx<'_, World>, pod: PodId, success: bool) {
        if let Some(incident) = self.pods[pod].incident.take() {
            cx.emit(Fact::Recovered(Recovery { incident, success, took: cx.now.since(incident.since) }));
        }
    }
}
