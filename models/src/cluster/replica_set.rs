//! Replica sets: pods created from one template. The controller adds and removes pods to reach the desired count.
//!
//! The replica sets of a StatefulSet only hold its pods. The controller in `stateful_sets.rs` adds and removes them.

use std::collections::VecDeque;

use gameday_algorithms::ids::{DefectsId, DeploymentId, PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{Place, RegionId, ZoneId};
use gameday_algorithms::pod::Resources;
use gameday_algorithms::pod::budget::DisruptionBudget;
use gameday_algorithms::pod::termination::Termination;
use gameday_algorithms::schedule::{BudgetId, ClassId, Owner, Toleration};
use gameday_algorithms::self_healing::Incident;
use gameday_algorithms::stateful::{Stall, StatefulSet};
use sim_core::dist::Sampler;
use sim_core::sim::Cx;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::quotas::Refused;
use super::stateful_sets::Decision;
use super::{Command, Needs, PodRecord, ProbeTemplate, Scaling};
use crate::chaos::Occurrence;
use crate::world::{Due, World};

/// What all pods of a replica set have in common.
#[derive(Clone, Debug)]
pub struct Template {
    /// The load balancing weight of each pod.
    pub weight: u32,
    /// The processing speed of each pod; 1 is normal.
    pub speed: f64,
    /// A CPU limit as a fraction of each pod's cores; 1 is no limit. [`World::set_cpu`] takes precedence.
    pub cpu_share: f64,
    /// The fraction of requests that fail.
    pub error_rate: f64,
    /// Whether the pods refuse connections.
    pub down: bool,
    /// The zones in which the pods may run, grouped by region. If empty, they run in a single default zone.
    pub zones: Vec<Vec<(RegionId, ZoneId)>>,
    /// Each pod's effective resource request, over all its containers.
    pub requests: Option<Resources>,
    /// The pod priority. Under memory pressure, pods with a lower priority are evicted first.
    pub priority: i32,
    /// The time to pull the image after a pod is bound to a node.
    pub pull: Option<Sampler>,
    /// The time from the start of the container until its process listens.
    pub startup: Option<Sampler>,
    /// Whether the process uses CPU during its start-up time, instead of only waiting.
    pub startup_busy: bool,
    /// The services that the process needs in order to start.
    pub needs: Needs,
    /// The graceful termination settings.
    pub termination: Termination,
    /// The PodDisruptionBudget, which limits voluntary evictions.
    pub budget: Option<DisruptionBudget>,
    /// The probes of the main container.
    pub probes: Vec<ProbeTemplate>,
    /// The defects of this version, if any.
    pub defects: Option<DefectsId>,
}

/// A replica set at run time.
#[derive(Clone)]
pub(crate) struct ReplicaSet {
    pub(crate) service: ServiceId,
    pub(crate) template: Template,
    /// The scheduler's id for the set's resource requests and placement constraints. `budget` is the scheduler's id for
    /// the set's disruption budget.
    pub(crate) class: Option<ClassId>,
    pub(crate) budget: Option<BudgetId>,
    pub(super) owner: Owner,
    /// The tolerations of its pods, each with the time for which it holds against a `NoExecute` taint.
    pub(super) tolerations: Vec<(Toleration, Option<SimDuration>)>,
    /// Whether none of its pods becomes ready.
    pub(super) is_never_ready: bool,
    pub(crate) refused: Refused,
    pub(crate) desired: u32,
    /// All pods, including terminating ones, in order of creation.
    pub(crate) pods: Vec<PodId>,
    /// The number of pods that count as replicas, which excludes terminating ones.
    pub(crate) active: u32,
    /// The number of pods that are ready and not terminating.
    pub(crate) ready: u32,
    /// The number of pod creations that have been issued and not applied yet.
    pub(crate) creating: u32,
    /// The number of active pods whose deletion has been issued and not applied yet.
    pub(crate) marked: u32,
    pub(super) serial: u32,
    /// The number of this set's pods in each zone, indexed like `template.zones`.
    pub(crate) spread: Vec<Vec<u32>>,
    /// The random stream from which the pods' streams are derived.
    pub(crate) rng: RequestRng,
    pub(crate) scaling: Option<Scaling>,
    /// Whether its autoscaler removes idle pods first.
    pub(super) keeps_busy_pods: bool,
    /// The total number of requests received by pods of this set that have since been removed.
    pub(crate) reached_before: u64,
    /// The open incidents of deleted pods. When a replacement pod is created, it takes over one of these incidents.
    pub(crate) replacing: VecDeque<Incident>,
    /// Whether a disrupted pod of this set has finished terminating.
    pub(super) has_lost_pod: bool,
    /// The set's deployment, if its service has releases. `version` is the set's index in it.
    pub(crate) deployment: Option<DeploymentId>,
    pub(crate) version: u8,
    /// When this version was released; `None` for the initial version.
    pub(crate) released: Option<Time>,
    /// The load balancer's traffic subset (stable or canary) that contains the set's pods. `selected` is whether the
    /// pods may receive traffic.
    pub(crate) subset: u8,
    pub(crate) selected: bool,
    /// When `selected` last changed.
    pub(crate) selected_changed: Time,
}

impl World {
    /// Adds a replica set of `service` with `replicas` pods, all of which are running and ready when the run begins.
    ///
    /// To be called before the world starts.
    pub fn add_replica_set(&mut self, service: ServiceId, replicas: u32, template: Template) -> ReplicaSetId {
        let owner = &mut self.servers[service];
        let stream = format!("deployment/{:x}/{}", owner.settings.identity, owner.replica_sets);
        owner.replica_sets += 1;
        let rng = RequestRng::new(self.cluster.seed.stream(&stream).next_u64());
        let spread = template.zones.iter().map(|zones| vec![0; zones.len()]).collect();
        self.cluster.service_sets.entry(service).or_default().push(self.cluster.replica_sets.next_id());
        self.cluster.replica_sets.push(ReplicaSet {
            service,
            spread,
            template,
            class: None,
            budget: None,
            owner: Owner::Replicated,
            tolerations: Vec::new(),
            is_never_ready: false,
            refused: Refused::default(),
            desired: replicas,
            pods: Vec::new(),
            active: 0,
            ready: 0,
            creating: 0,
            marked: 0,
            serial: 0,
            rng,
            scaling: None,
            keeps_busy_pods: false,
            reached_before: 0,
            replacing: VecDeque::new(),
            has_lost_pod: false,
            deployment: None,
            version: 0,
            released: None,
            subset: 0,
            selected: true,
            selected_changed: Time::ZERO,
        })
    }

    /// Turns a replica set and all its later versions into a StatefulSet. `min_ready` is its `minReadySeconds` while no
    /// release is in progress. Its releases are always rolling updates without surge, whichever strategy they specify.
    ///
    /// Call this before the world starts.
    pub fn set_stateful(&mut self, id: ReplicaSetId, settings: StatefulSet, min_ready: SimDuration) {
        self.cluster.stateful.add(id, settings, min_ready);
    }

    /// The periods in which pods of StatefulSets could not run, in order of their start.
    pub fn stalls(&self) -> &[Stall] {
        self.cluster.stateful.stalls()
    }

    /// Queues a sync of the StatefulSet that a replica set belongs to, if any.
    pub(crate) fn queue_sync(&mut self, id: ReplicaSetId) {
        self.agenda.extend(self.cluster.queue_sync(id).map(Due::SyncStatefulSet));
    }

    /// Runs the controller of a StatefulSet, and issues its commands.
    pub(crate) fn sync_stateful_set(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        for decision in self.cluster.sync_stateful_set(cx, id) {
            match decision {
                Decision::Create(replica_set) => {
                    self.cluster.replica_sets[replica_set].creating += 1;
                    self.command(cx, Command::Create { replica_set });
                }
                Decision::Delete(pod) => self.mark_for_deletion(cx, pod, None),
            }
        }
    }

    /// Handles the timer of a pod that waits for its volume.
    pub(crate) fn wake_volume(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.cluster.continue_launch(cx, pod);
        self.queue_sync(self.cluster.pods[pod].replica_set);
    }

    /// Sets the desired size of a replica set or, if its service has releases, of all versions together.
    pub(crate) fn scale(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId, replicas: u32) -> bool {
        let changed = match self.cluster.replica_sets[id].deployment {
            None => self.set_replicas(cx, id, replicas),
            Some(deployment) => self.scale_versions(cx, deployment, replicas),
        };
        self.watch_for_drift(cx, self.cluster.replica_sets[id].service);
        changed
    }

    /// Queues a sync of the rollout and the StatefulSet that own a replica set. Called after the set's pods have
    /// changed.
    pub(crate) fn touch(&mut self, id: ReplicaSetId) {
        if let Some(deployment) = self.cluster.replica_sets[id].deployment {
            self.queue_rollout_sync(deployment);
        }
        self.queue_sync(id);
    }

    /// Sets the desired size of one replica set. Returns whether it changed.
    pub(crate) fn set_replicas(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId, replicas: u32) -> bool {
        let replica_set = &mut self.cluster.replica_sets[id];
        let changed = replica_set.desired != replicas;
        replica_set.desired = replicas;
        if changed {
            let service = replica_set.service;
            self.chaos.occurred(cx, Occurrence::Scaled(service));
            self.retry_refused_pods(cx, id);
        }
        self.reconcile(cx, id);
        changed
    }

    /// Issues the commands that bring a replica set to its desired size.
    pub(crate) fn reconcile(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        if self.cluster.stateful_set(id).is_some() {
            return self.queue_sync(id);
        }
        let replica_set = &mut self.cluster.replica_sets[id];
        // Excess pending creations need not be cancelled here, because `create_pod` skips them.
        let have = replica_set.staying();
        let coming = replica_set.creating;
        let desired = replica_set.desired;
        if have + coming < desired {
            replica_set.creating = desired - have;
            (have + coming..desired).for_each(|_| self.command(cx, Command::Create { replica_set: id }));
            return;
        }
        if coming == 0 {
            // No pod is being created, so drop the incidents of deleted pods that were waiting for a replacement.
            replica_set.replacing.clear();
        }
        if have > desired {
            for pod in self.cluster.surplus(cx.now, id, (have - desired) as usize, &self.servers) {
                self.cluster.pods[pod].marked = true;
                self.cluster.replica_sets[id].marked += 1;
                self.command(cx, Command::Delete { pod, cause: None });
            }
        }
    }

    /// Creates a pod and schedules it. Returns false if it is no longer needed, or a quota refuses it.
    pub(crate) fn create_pod(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) -> bool {
        if self.cluster.refuses_pod(cx, id) {
            return false;
        }
        self.cluster.replica_sets[id].creating -= 1;
        let admitted = match self.cluster.stateful_set(id) {
            Some(_) => self.cluster.admit_ordinal(id),
            None => self.cluster.replica_sets[id].admit(),
        };
        let Some((serial, incident)) = admitted else { return false };
        let home = if self.cluster[id].owner == Owner::DaemonSet { self.cluster.daemon_home(id) } else { None };
        if home.is_none() && self.cluster[id].owner == Owner::DaemonSet {
            return false;
        }
        let pod = self.new_pod(cx.now, id);
        let record = &mut self.cluster.pods[pod];
        (record.serial, record.incident, record.home) = (serial, incident, home);
        if self.cluster.await_node(cx.now, pod) {
            self.schedule(cx);
        } else {
            self.launch_on_dedicated_node(cx, pod);
        }
        true
    }

    pub(super) fn new_pod(&mut self, now: Time, id: ReplicaSetId) -> PodId {
        let replica_set = &mut self.cluster.replica_sets[id];
        let serial = replica_set.serial;
        replica_set.serial += 1;
        replica_set.active += 1;
        let rng = replica_set.rng.branch(u64::from(serial));
        let record = self.cluster.pod_record(now, id, serial, rng);
        let pod = self.cluster.pods.insert_with(|| record);
        self.cluster.replica_sets[id].pods.push(pod);
        self.touch(id);
        pod
    }

    /// Starts a pod on a dedicated node, or lets it wait until one of its zones is available.
    fn launch_on_dedicated_node(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        match self.assign_dedicated_node(cx, pod) {
            true => self.cluster.launch(cx, pod),
            false => self.cluster.without_node.push(pod),
        }
    }

    /// Retries the pods that are waiting for a dedicated node, after a zone may have become available.
    pub(crate) fn place_waiting(&mut self, cx: &mut Cx<'_, World>) {
        for pod in std::mem::take(&mut self.cluster.without_node) {
            if self.cluster.pods.get(pod).is_some_and(PodRecord::is_active) {
                self.launch_on_dedicated_node(cx, pod);
            }
        }
    }

    /// Gives a pod a dedicated node, in the zone with the fewest pods of its replica set. Returns false if every zone
    /// in which the pod could run and reach its volume is down.
    pub(super) fn assign_dedicated_node(&mut self, cx: &mut Cx<'_, World>, pod: PodId) -> bool {
        let replica_set = &self.cluster.replica_sets[self.cluster.pods[pod].replica_set];
        let far = replica_set
            .template
            .zones
            .iter()
            .flatten()
            .filter(|zone| !self.cluster.reaches_volume(pod, **zone) || self.is_zone_cut_off(cx.now, **zone));
        let excluded: Vec<ZoneId> = far.map(|(_, zone)| zone).chain(&self.cluster.lost_zones).copied().collect();
        let (region, zone) = replica_set.emptiest(&excluded, &self.zones_of_terminating(replica_set));
        if excluded.contains(&zone) {
            return false;
        }
        let node = self.cluster.dedicated_node(cx.now, Place { region, zone, ..Place::default() });
        self.cluster.node(node).allocatable =
            self.cluster.replica_sets[self.cluster.pods[pod].replica_set].template.requests.unwrap_or_default();
        self.settle_on(cx, pod, node);
        true
    }

    /// The zone of each pod of `replica_set` that is terminating.
    fn zones_of_terminating(&self, replica_set: &ReplicaSet) -> Vec<ZoneId> {
        if replica_set.pods.len() == replica_set.active as usize {
            return Vec::new();
        }

        let terminating = replica_set.pods.iter().filter(|pod| self.cluster.pods[**pod].deleting.is_some());
        terminating.filter_map(|pod| self.place_of(*pod)).map(|place| place.zone).collect()
    }
}

impl ReplicaSet {
    /// Approves the creation of a pod. Returns its serial number and the open incident of the pod that it replaces, if
    /// any. Returns `None` if the set already has enough pods.
    fn admit(&mut self) -> Option<(u32, Option<Incident>)> {
        if self.staying() >= self.desired {
            self.replacing.clear();
            return None;
        }
        Some((self.serial, self.replacing.pop_front()))
    }

    /// Returns the number of active pods that are not marked for deletion.
    pub(super) fn staying(&self) -> u32 {
        self.active - self.marked
    }

    /// Picks the zone for a new pod: the one with the fewest pods, in the region with the fewest pods. Zones in `lost`
    /// are a last resort. As in kube-scheduler's topology spread, the `terminating` pods do not count.
    fn emptiest(&self, lost: &[ZoneId], terminating: &[ZoneId]) -> (RegionId, ZoneId) {
        let zones = &self.template.zones;
        let count = |region: usize, zone: usize| {
            let leaving = terminating.iter().filter(|other| **other == zones[region][zone].1).count();
            self.spread[region][zone] as usize - leaving
        };
        let is_lost = |region: usize, zone: usize| lost.contains(&zones[region][zone].1);
        let all_lost = |region: usize| (0..zones[region].len()).all(|zone| is_lost(region, zone));
        let pods = |&region: &usize| {
            (all_lost(region), (0..zones[region].len()).map(|zone| count(region, zone)).sum::<usize>())
        };
        let Some(region) = (0..self.spread.len()).min_by_key(pods) else { return Default::default() };
        let zone = (0..self.spread[region].len()).min_by_key(|&zone| (is_lost(region, zone), count(region, zone)));
        zones[region][zone.expect("a region has a zone")]
    }

    /// The counter of this set's pods in `zone`. `None` if the template does not list that zone.
    pub(crate) fn in_zone(&mut self, zone: ZoneId) -> Option<&mut u32> {
        let zones = self.template.zones.iter().flatten();
        zones.zip(self.spread.iter_mut().flatten()).find(|((_, other), _)| *other == zone).map(|(_, count)| count)
    }
}
