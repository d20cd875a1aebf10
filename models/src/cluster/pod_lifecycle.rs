//! The pod lifecycle as the kubelet drives it: image pull, start, listening, crash and restart.
//!
//! A running container refuses connections until its startup has finished. As in Kubernetes, a pod without a readiness
//! probe counts as ready during that time. All containers follow the same steps; [`containers`](super::containers) has
//! their state and order.

use std::sync::Arc;

use gameday_algorithms::ids::{PodId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, Place, Reachability};
use gameday_algorithms::pod::Phase;
use gameday_algorithms::pod::container::{CONTAINERS_MAX, ContainerKind, ContainerTemplate};
use gameday_algorithms::pod::probe::ProbeKind;
use gameday_algorithms::self_healing::{Cause, Recovery};
use sim_core::rng::hash_words;
use sim_core::sim::Cx;
use sim_core::{Bytes, Cores, SimDuration, Time};

use super::container_stats::PodLayout;
use super::containers::MAIN;
use super::startup_dependencies::DEPENDENCY_POLL_INTERVAL;
use super::{Cluster, PodEvent};
use crate::component::ProcessEvent;
use crate::service::{PodCpu, Replica, ReplicaSettings, Servers};
use crate::world::{Event, Fact, World};

/// Selects the random substream for the offset of a pod's CFS periods, so that drawing the offset does not affect the
/// pod's other random values.
const CFS_PHASE: u64 = 1 << 41;

impl World {
    /// Gives the main container of a service's pods its name and requests, and adds other containers to the pods.
    ///
    /// [`Template::requests`](super::Template::requests) must be the [effective request] of the whole pod. Call this
    /// before the world starts. Panics if there are more than [`CONTAINERS_MAX`] other containers.
    ///
    /// [effective request]: gameday_algorithms::pod::container::effective_request
    pub fn set_containers(
        &mut self,
        service: ServiceId,
        main: (&str, Option<Cores>, Option<Bytes>),
        others: Vec<ContainerTemplate>,
    ) {
        let layout = self.pod_layout(main, others);
        self.cluster.containers.set_layout(service, layout);
    }

    /// Does the same for one version of a service, whose main container has `cpu_limit`.
    pub fn set_version_containers(
        &mut self,
        id: ReplicaSetId,
        main: (&str, Option<Cores>, Option<Bytes>),
        cpu_limit: Option<Cores>,
        others: Vec<ContainerTemplate>,
    ) {
        let layout = self.pod_layout(main, others);
        self.cluster.containers.set_version(id, layout, cpu_limit);
    }

    fn pod_layout(
        &mut self,
        (name, cpu, memory): (&str, Option<Cores>, Option<Bytes>),
        others: Vec<ContainerTemplate>,
    ) -> PodLayout {
        assert!(others.len() <= CONTAINERS_MAX, "a pod has too many containers");
        others.iter().flat_map(|other| &other.egress).for_each(|to| self.requests.route_through_sidecars(*to));
        PodLayout { name: name.to_owned(), cpu, memory, others: others.into_iter().map(Arc::new).collect() }
    }

    /// Handles a timer of a pod or of its main container.
    pub(crate) fn pod_event(&mut self, cx: &mut Cx<'_, World>, pod: PodId, event: PodEvent) {
        let record = &mut self.cluster.pods[pod];
        if event == PodEvent::Start && !record.containers[MAIN].is_launched() {
            record.timer = None;
            return self.start_containers(cx, pod);
        }
        self.container_event(cx, pod, MAIN, event);
    }

    /// Handles a timer that [`Cluster::schedule_container`] has set for a sidecar or init container.
    pub(crate) fn container_timer(
        &mut self,
        cx: &mut Cx<'_, World>,
        replica: ReplicaId,
        container: u8,
        event: PodEvent,
    ) {
        let pod = self.servers[replica].pod.expect("a pod's timers end with the pod");
        self.container_event(cx, pod, container, event);
    }

    fn container_event(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8, event: PodEvent) {
        self.cluster.pods[pod].containers[container].fired(event);
        match event {
            PodEvent::Start => self.start_container(cx, pod, container),
            PodEvent::Listen => self.finish_startup(cx, pod, container),
            PodEvent::Term => self.term(cx, pod, container),
            PodEvent::Kill => self.kill(cx, pod, container),
            PodEvent::Crash if container == MAIN => self.crash(cx, pod, Cause::Crash),
            PodEvent::Crash => self.crash_container(cx, pod, container, Cause::OutOfMemory),
        }
    }

    /// Binds a pod to a node, and creates the pod's replica and the cgroups of its containers on that node.
    pub(crate) fn occupy(&mut self, cx: &mut Cx<'_, World>, pod: PodId, node: NodeId) {
        self.cluster.node(node).pods.push(pod);
        let place = self.cluster.node(node).place;
        let set = self.cluster.pods[pod].replica_set;
        let replica_set = &mut self.cluster.replica_sets[set];
        if let Some(count) = replica_set.in_zone(place.zone) {
            *count += 1;
        }
        let service = replica_set.service;
        let template = &replica_set.template;
        let settings = ReplicaSettings {
            place,
            speed: template.speed,
            gpu_speed: template.speed,
            error_rate: template.error_rate,
            down: template.down,
            defects: template.defects,
        };
        let subset = replica_set.subset;
        let version = replica_set.version;
        let weight = template.weight;
        let share = Some(template.cpu_share).filter(|share| *share < 1.0);
        // Give the main container the pod's CPU request minus the requests of sidecars that use CPU. The requests of
        // idle sidecars stay with the main container, because a node shares CPU by each pod's total request.
        let busy = self.cluster.containers.others((service, set)).iter().filter(|other| other.uses_cpu());
        let request = template.requests.unwrap_or_default().cpu.as_milli();
        let request =
            Cores::milli(busy.filter_map(|other| other.cpu).map(Cores::as_milli).fold(request, u64::saturating_sub));
        let id = self.new_replica(cx.now, (service, subset), weight, settings);
        let shared = self.cluster.node(node);
        let node = shared.pool.map(|_| (node, shared.allocatable.cpu));
        let phase = self.cluster.pods[pod].rng.branch(CFS_PHASE).number();
        let limit = self.cluster.containers.cpu_limit(set, self.servers[service].cpu.limit);
        self.servers.attach_cpu(cx.now, id, PodCpu { node, request, limit, share, phase });
        let record = &mut self.cluster.pods[pod];
        (record.node, record.replica) = (Some(place.node), Some(id));
        record.containers.sidecars().for_each(|sidecar| sidecar.attach(cx.now, &mut self.servers, id, node));
        let replica = &mut self.servers[id];
        replica.is_proxied = record.containers.next_proxy(MAIN).is_some();
        (replica.pod, replica.reachability, replica.version) = (Some(pod), Reachability::Refusing, version);
        let backend = replica.backend;
        self.servers.pool_of(id).set_reached(backend, Reachability::Refusing);
        self.apply_faults_to_new_pod(cx, pod);
    }

    /// Allocates a replica for a new pod, reusing the slot of a removed one if possible. It gets no traffic yet.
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
            let cpu_time = self.servers.cpu_time(now, id);
            let (replica, owner) = self.servers.with_service(id);
            replica.renew(cpu_time, &owner.settings, settings);
            let backend = replica.backend;
            self.servers.pool_of(id).replace(backend, weight, identity);
            return id;
        }
        let id = self.servers.push_replica(service, upstream, weight, identity, settings);
        let backend = self.servers[id].backend;
        self.servers.pool_of(id).set_up(backend, false);
        id
    }

    /// Chooses the backend pool (upstream) that a new replica at `place` joins, among the pools of the traffic subset
    /// `subset`.
    ///
    /// The first preference is a pool in the replica's region. The second is a pool with less than an even share of the
    /// replicas, and the third is the pool with the fewest replicas in the same zone. Terminating replicas do not
    /// count.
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
        let sets = self.cluster.sets_of_service(service);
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

    /// Takes the slot of a removed replica in the zone of `place` for reuse, provided that no call or task still refers
    /// to it.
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

    /// Runs a pod that exists when the run begins, as if it had started long ago.
    pub(crate) fn begin_running(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &mut self.cluster.pods[pod];
        record.containers.launch_all();
        let node = record.node.expect("a pod that runs has a node");
        let replica_set = record.replica_set;
        self.cluster.node(node).images.push(replica_set);
        for container in self.cluster.pods[pod].containers.ids().rev() {
            if self.cluster.pods[pod].containers[container].kind() != ContainerKind::Init {
                self.run_container(cx, pod, container);
                self.listen(cx, pod, container);
            }
        }
        self.replica_of(pod).warming_since = None;
        self.resume_probing(cx, pod);
        self.update_readiness(cx, pod);
        self.route_now(pod);
    }

    /// Starts each of the pod's containers that no longer has to wait for an earlier container in the start order.
    pub(super) fn start_containers(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        while let Some(container) = self.cluster.pods[pod].containers.launch_next() {
            self.start_container(cx, pod, container);
        }
    }

    fn lacks_dependency(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) -> bool {
        self.cluster.lacks_dependency(cx, (&self.servers, self.chaos.links()), pod, container)
    }

    /// Starts or restarts a container, unless it waits for its dependencies.
    fn start_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        let waits = self.cluster.replica_sets[self.cluster.pods[pod].replica_set].template.needs.waits;
        if container == MAIN && waits && self.lacks_dependency(cx, pod, MAIN) {
            return self.cluster.schedule_container(cx, pod, MAIN, DEPENDENCY_POLL_INTERVAL, PodEvent::Start);
        }
        self.run_container(cx, pod, container);
        let record = &mut self.cluster.pods[pod];
        let template = &self.cluster.replica_sets[record.replica_set].template;
        match (&mut record.containers[container].sidecar, &template.startup) {
            (Some(sidecar), _) if sidecar.template().starts_at_once() => self.listen(cx, pod, container),
            (Some(sidecar), _) => {
                if let Some(startup) = sidecar.start_up(cx, &mut self.servers) {
                    self.cluster.schedule_container(cx, pod, container, startup, PodEvent::Listen);
                }
            }
            (None, Some(startup)) => {
                let startup = startup.draw(&mut record.rng);
                self.start_up(cx, pod, startup);
            }
            (None, None) if template.needs.services.is_empty() => self.listen(cx, pod, MAIN),
            (None, None) => self.cluster.schedule_container(cx, pod, MAIN, SimDuration::ZERO, PodEvent::Listen),
        }
        self.begin_probing(cx, pod, container);
        self.update_readiness(cx, pod);
    }

    fn run_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        let now = cx.now;
        self.cluster.pods[pod].containers[container].start(now);
        self.update_stressor(cx, pod, container);

        let record = &mut self.cluster.pods[pod];
        record.started.get_or_insert(now);
        let own = &mut record.containers[container];
        if let Some(sidecar) = &own.sidecar {
            let is_probed = sidecar.template().probes.iter().any(|(kind, _)| *kind == ProbeKind::Startup);
            if own.kind() == ContainerKind::NativeSidecar && !is_probed {
                own.pass();
            }
            return self.cluster.watch_memory(cx, &self.servers, pod, container);
        }
        record.phase = Phase::Running;
        if let Some(replica) = record.replica {
            let worked = u64::try_from(self.servers.cpu_time(now, replica)).unwrap_or(u64::MAX);
            cx.emit(Fact::Booted { replica, worked });
            self.requests.meter.iter_mut().for_each(|meter| meter.restart(replica));
        }
        let service = self.cluster.replica_sets[record.replica_set].service;
        self.servers[service].levels.running.rise(now);
        self.start_defects(cx, pod);
    }

    /// Finishes a container's startup. The process either crashes or starts listening. An init container that does not
    /// crash exits successfully instead.
    fn finish_startup(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        if container == MAIN {
            self.end_startup_load(cx.now, pod);
        }
        if self.lacks_dependency(cx, pod, container) {
            return self.crash_container(cx, pod, container, Cause::MissingDependency);
        }
        let own = &mut self.cluster.pods[pod].containers[container];
        if own.sidecar.as_mut().is_some_and(|sidecar| sidecar.fails_startup()) {
            return self.crash_container(cx, pod, container, Cause::Crash);
        }
        if own.kind() != ContainerKind::Init {
            return self.listen(cx, pod, container);
        }
        own.exit(cx);
        own.pass();
        self.start_containers(cx, pod);
    }

    /// Begins the main container's start-up. A CPU-bound start-up takes longer than `duration` if the pod is throttled
    /// or its node is saturated.
    fn start_up(&mut self, cx: &mut Cx<'_, World>, pod: PodId, duration: SimDuration) {
        if let Some(id) = self.busy_at_startup(pod) {
            match self.servers[id].cgroup {
                Some(cgroup) => return self.servers.start_up(cx, id, cgroup, duration),
                None => self.servers.set_busy_cores(cx.now, id, self.servers[id].cores().unwrap_or(1).into()),
            }
        }
        self.cluster.schedule_container(cx, pod, MAIN, duration, PodEvent::Listen);
    }

    fn end_startup_load(&mut self, now: Time, pod: PodId) {
        self.busy_at_startup(pod).into_iter().for_each(|id| self.servers.set_busy_cores(now, id, 0));
    }

    /// Returns the pod's replica if its start-up is CPU-bound, and otherwise `None`.
    fn busy_at_startup(&self, pod: PodId) -> Option<ReplicaId> {
        let record = &self.cluster.pods[pod];
        record.replica.filter(|_| self.cluster.replica_sets[record.replica_set].template.startup_busy)
    }

    /// Closes a pod's incident if the pod can serve again. Readiness alone is not enough, because a pod without a
    /// readiness probe is ready before it listens.
    pub(super) fn recover_if_serving(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let is_starting =
            |id: ReplicaId| self.servers[id].reachability == Reachability::Refusing && !self.servers[id].settings.down;
        if record.ready && !record.replica.is_some_and(is_starting) {
            self.cluster.recovered(cx, pod, true);
        }
    }

    /// Makes a container's process accept connections. The pod accepts them once its main container and all its proxies
    /// listen.
    fn listen(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        let record = &mut self.cluster.pods[pod];
        let id = record.replica.expect("a pod that runs has a replica");
        if let Some(sidecar) = &record.containers[container].sidecar {
            sidecar.start_background(cx, &mut self.servers);
        } else {
            let (replica, service) = self.servers.with_service(id);
            replica.warming_since = service.cpu.warm_up.map(|_| cx.now);
            if replica.settings.down {
                return;
            }
        }
        record.containers[container].listen();
        let is_proxy = record.containers[container].is_proxy();
        if record.containers.accept_requests() {
            self.set_reachability(cx, id, Reachability::Listening);
        }
        if container == MAIN {
            self.notify_components(cx, id, ProcessEvent::Listens);
        } else if is_proxy && cx.now > Time::ZERO {
            self.disturb_components(cx);
        }
        self.recover_if_serving(cx, pod);
    }

    /// Returns the location of a pod, if it is bound to a node.
    pub(crate) fn place_of(&self, pod: PodId) -> Option<Place> {
        self.cluster.pods[pod].replica.map(|replica| self.servers[replica].settings.place)
    }

    pub(crate) fn replica_of(&mut self, pod: PodId) -> &mut Replica {
        let replica = self.cluster.pods[pod].replica.expect("a pod that runs has a replica");
        &mut self.servers[replica]
    }
}

impl Cluster {
    /// Schedules a container's next lifecycle event, replacing the pending one.
    pub(crate) fn schedule_container(
        &mut self,
        cx: &mut Cx<'_, World>,
        pod: PodId,
        container: u8,
        after: SimDuration,
        step: PodEvent,
    ) {
        let record = &mut self.pods[pod];
        let event = match record.replica.filter(|_| container != MAIN) {
            Some(replica) => Event::Container { replica, container, event: step },
            None => Event::Pod { pod, event: step },
        };
        record.containers[container].schedule(cx, after, step, event);
    }

    /// Reschedules the OOM kill of a running sidecar or init container after its memory use has changed.
    pub(super) fn watch_memory(&mut self, cx: &mut Cx<'_, World>, servers: &Servers, pod: PodId, container: u8) {
        let record = &mut self.pods[pod];
        let behind = record.replica.map_or(0, |replica| servers[replica].held());
        let own = &mut record.containers[container];
        let Some(sidecar) = own.sidecar.as_ref().filter(|_| own.runs()) else { return };
        match sidecar.time_to_limit(cx.now.since(own.started()), behind) {
            Some(after) => self.schedule_container(cx, pod, container, after, PodEvent::Crash),
            None => own.cancel(cx, PodEvent::Crash),
        }
    }

    /// Schedules the launch of a pod's containers.
    pub(super) fn schedule_launch(&mut self, cx: &mut Cx<'_, World>, pod: PodId, after: SimDuration) {
        self.unschedule_pod(cx, pod);
        self.pods[pod].timer = Some(cx.after(after, Event::Pod { pod, event: PodEvent::Start }));
    }

    pub(crate) fn unschedule_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        if let Some(timer) = self.pods[pod].timer.take() {
            cx.cancel(timer);
        }
    }

    /// Pulls a pod's image, unless its node has it, and then launches its containers.
    pub(crate) fn pull_image(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &mut self.pods[pod];
        let template = &self.replica_sets[record.replica_set].template;
        let pull = template.pull.as_ref().map_or(SimDuration::ZERO, |pull| pull.draw(&mut record.rng));
        let node = record.node.expect("a pod that is started has a node");
        let replica_set = record.replica_set;
        let images = &mut self.node(node).images;
        let is_cached = images.contains(&replica_set);
        if !is_cached {
            images.push(replica_set);
        }
        self.schedule_launch(cx, pod, if is_cached { SimDuration::ZERO } else { pull });
    }

    /// Closes a pod's incident, and records whether the pod recovered.
    pub(crate) fn recovered(&mut self, cx: &mut Cx<'_, World>, pod: PodId, success: bool) {
        if let Some(incident) = self.pods[pod].incident.take() {
            self.pods[pod].failed_starts.clear();
            cx.emit(Fact::Recovered(Recovery { incident, success, took: cx.now.since(incident.since) }));
        }
    }
}
