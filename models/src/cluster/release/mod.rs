//! Releases: new versions of a service, each with its own replica set, and the rollout that moves between them.
//!
//! ```text
//! autoscaler ── Scale ──▶ deployment: desired replicas ──▶ sync ─▶ rollout ─▶ plan
//! pods change ───────────────────────────────────────────▶ sync               │
//!                    Resize (a set) · Route (the traffic) ◀── differences ────┘
//! ```
//!
//! All versions of a service form one deployment, identified by its initial replica set. Scaling that set, for example
//! by an autoscaler, sets the total for all versions, and the rollout distributes it. Each set exists from the start of
//! the run, has no pods until its release, and is reused on a rollback to its version. A service's load balancer has
//! two traffic subsets, one for the stable version and one for the canary, and successive versions alternate between
//! them. If a release does not split traffic, its version joins the subset of the previous one.

mod rollout_view;
mod status;
mod traffic;

use gameday_algorithms::ids::{ComponentId, DeploymentId, ReleaseId, ReplicaSetId, ServiceId};
use gameday_algorithms::rollout::{Phase, Plan, Reason, RollOut, Rolling, Rollout, SetView, Traffic};
use sim_core::sim::Cx;
use sim_core::{EventHandle, SimDuration, Time};
pub use status::{ReleaseStatus, VersionStatus};

use super::Command;
use super::replica_set::Template;
use crate::chaos::Occurrence;
use crate::cluster::Cluster;
use crate::component::Migration;
use crate::service::Versions;
use crate::world::{Due, Event, Fact, World};

/// Failures are still attributed to a rollout for this long after it ends, because load balancers may still be routing
/// to its last terminating pods.
const SETTLING_TIME: SimDuration = SimDuration::from_secs(60);
/// How often a release checks a migration that is taking longer than planned.
const MIGRATION_POLL: SimDuration = SimDuration::from_secs(1);

/// A new version of a service.
#[derive(Clone, Debug)]
pub struct Release {
    /// The start time, or `None` if the release is not scheduled and is started by something else, such as a fault.
    pub at: Option<Time>,
    /// The version to release.
    pub version: Version,
    /// The rollout strategy.
    pub rollout: Rollout,
    /// The latency above which a request counts as harmed by the release. If `None`, only failures count.
    pub slow: Option<SimDuration>,
    /// A migration of a component's data, which runs before the rollout.
    pub migration: Option<(ComponentId, Migration)>,
    /// Whether the release can be repeated, each time as a new version.
    pub again: bool,
}

/// The version that a release deploys.
#[derive(Clone, Debug)]
pub enum Version {
    /// A new version with this pod template.
    New(Box<Template>),
    /// An earlier version. As with `kubectl rollout undo`, its old replica set is scaled up again.
    Earlier(ReplicaSetId),
}

/// The cluster's record of a release.
#[derive(Clone)]
pub(crate) struct ReleaseRecord {
    pub(crate) deployment: DeploymentId,
    pub(crate) replica_set: ReplicaSetId,
    /// The second of the two replica sets between which a repeatable release alternates. The release deploys this set
    /// when `replica_set` is already the stable version.
    other: Option<ReplicaSetId>,
    at: Option<Time>,
    pub(crate) rollout: Rollout,
    slow: Option<SimDuration>,
    /// The data migration that must complete before the rollout starts.
    migration: Option<(ComponentId, Migration)>,
    /// Whether the release has started. Starting it again does nothing, like reapplying an unchanged manifest.
    begun: bool,
    /// The component whose migration the release is waiting for.
    pub(super) migrating: Option<ComponentId>,
    pub(crate) phase: Option<Phase>,
    pub(crate) reason: Option<Reason>,
}

impl ReleaseRecord {
    /// Allows a release that has already started to be started again.
    pub(super) fn allow_again(&mut self) {
        self.begun = false;
    }
}

/// All versions of a service.
#[derive(Clone)]
pub(crate) struct Deployment {
    pub(crate) service: ServiceId,
    /// The replica sets, by version. The first one identifies the deployment to the rest of the simulation.
    pub(crate) sets: Vec<ReplicaSetId>,
    /// The desired total replica count. `wanted_max` is its maximum since the last release began.
    pub(crate) wanted: u32,
    pub(crate) wanted_max: u32,
    /// The replica set of the stable version. `requested_sizes` holds the size last requested for each set.
    pub(crate) stable: ReplicaSetId,
    pub(crate) requested_sizes: Vec<u32>,
    pub(crate) active: Option<ActiveRelease>,
    /// The most recently started release.
    pub(crate) last: Option<ReleaseId>,
    /// The time from which failures are no longer attributed to the last rollout's pod replacements.
    settled_at: Time,
    /// Whether an evaluation of the rollout is already queued.
    queued: bool,
    /// Whether any release of this service has a data migration.
    migrates: bool,
}

/// A release under way.
#[derive(Clone)]
pub(crate) struct ActiveRelease {
    pub(crate) release: ReleaseId,
    rollout: Box<dyn RollOut>,
    /// The replica sets left over from superseded releases, newest first.
    pub(crate) older: Vec<ReplicaSetId>,
    /// The traffic split last sent to the router. `reported` is the status last reported.
    traffic: Option<Traffic>,
    reported: Option<(Phase, Option<u32>, Option<Reason>)>,
    /// The desired replica count at the last evaluation.
    replicas: u32,
    /// The new version's percentage of the traffic at the last evaluation.
    share: u32,
    /// Whether the rollout has started to roll back.
    is_undone: bool,
    timer: Option<(Time, EventHandle)>,
}

impl World {
    /// The status of a release.
    pub fn release_status(&self, id: ReleaseId) -> ReleaseStatus {
        self.cluster.release_status(&self.servers, id)
    }

    /// Adds a release of the service whose initial replica set is `head`. The service must have no replica sets other
    /// than `head` and those of its later versions.
    ///
    /// Returns the ids of the release and of its version's replica set. A repeatable release also gets a second set,
    /// with the next id. Call this before the world starts.
    pub fn add_release(&mut self, head: ReplicaSetId, release: Release) -> (ReleaseId, ReplicaSetId) {
        let deployment = self.deployment_of(head);
        self.cluster.deployments[deployment].migrates |= release.migration.is_some();
        let (replica_set, other) = match release.version {
            Version::New(template) => {
                let other = release.again.then(|| template.clone());
                let replica_set = self.add_version(deployment, *template);
                (replica_set, other.map(|template| self.add_version(deployment, *template)))
            }
            Version::Earlier(replica_set) => (replica_set, None),
        };
        self.cluster.releases.push(ReleaseRecord {
            deployment,
            replica_set,
            other,
            at: release.at,
            rollout: release.rollout,
            slow: release.slow,
            migration: release.migration,
            begun: false,
            migrating: None,
            phase: None,
            reason: None,
        });
        let id = u16::try_from(self.cluster.releases.len() - 1).expect("more than 65,536 releases");
        (ReleaseId(id), replica_set)
    }

    /// Adds an empty replica set for a new version.
    fn add_version(&mut self, deployment: DeploymentId, template: Template) -> ReplicaSetId {
        let service = self.cluster.deployments[deployment].service;
        let replica_set = self.add_replica_set(service, 0, template);
        let record = &mut self.cluster.deployments[deployment];
        record.sets.push(replica_set);
        record.requested_sizes.push(0);
        let version = u8::try_from(record.sets.len() - 1).expect("more than 255 versions of a service");
        let set = &mut self.cluster.replica_sets[replica_set];
        (set.deployment, set.version, set.selected) = (Some(deployment), version, false);
        self.servers.versions_of(service).meters.push(Default::default());
        replica_set
    }

    fn deployment_of(&mut self, head: ReplicaSetId) -> DeploymentId {
        let replica_set = &mut self.cluster.replica_sets[head];
        if let Some(deployment) = replica_set.deployment {
            return deployment;
        }
        let deployment = self.cluster.deployments.next_id();
        replica_set.deployment = Some(deployment);
        self.cluster.deployments.push(Deployment {
            service: replica_set.service,
            sets: vec![head],
            wanted: replica_set.desired,
            wanted_max: replica_set.desired,
            stable: head,
            requested_sizes: vec![replica_set.desired],
            active: None,
            last: None,
            settled_at: Time::ZERO,
            queued: false,
            migrates: false,
        });
        let service = &mut self.servers[replica_set.service];
        service.divide(2);
        service.versions = Some(Box::new(Versions::new()));
        deployment
    }

    /// Starts a release: runs its data migration, if any, and then applies the new version's manifest.
    pub(crate) fn release(&mut self, cx: &mut Cx<'_, World>, release: ReleaseId) {
        let ReleaseRecord { replica_set, migration, migrating, .. } = &mut self.cluster.releases[release];
        if migrating.is_some_and(|component| self.components[component].is_migrating(*replica_set)) {
            cx.after(MIGRATION_POLL, Event::Release(release));
            return;
        }
        *migrating = migration.as_ref().map(|(component, _)| *component);
        if let (version, Some((component, change))) = (*replica_set, migration.take()) {
            let takes = self.with_component(cx, component, |component, env| component.migrate(env, version, &change));
            cx.after(takes, Event::Release(release));
            return self.report_release(cx, release, (Phase::Progressing, None, None), 0);
        }
        self.command(cx, Command::Release { release });
    }

    /// Starts a release that the control plane has accepted. Returns false if it was started before.
    pub(crate) fn begin_release(&mut self, cx: &mut Cx<'_, World>, id: ReleaseId) -> bool {
        let release = &mut self.cluster.releases[id];
        if std::mem::replace(&mut release.begun, true) && release.other.is_none() {
            return false;
        }
        let deployment = release.deployment;
        let superseded = self.cluster.deployments[deployment].active.take();
        let mut older = superseded.map_or_else(Vec::new, |active| self.supersede(cx, active));
        let release = &mut self.cluster.releases[id];
        let record = &mut self.cluster.deployments[deployment];
        if let Some(other) = release.other.as_mut().filter(|_| release.replica_set == record.stable) {
            std::mem::swap(other, &mut release.replica_set);
        }
        (release.phase, release.reason) = (None, None);
        let ReleaseRecord { replica_set, slow, other, .. } = *release;
        let set = &mut self.cluster.replica_sets[replica_set];
        // Record the release time only for a new version, so that a rollback keeps the time at which its version was
        // first released.
        if other.is_some() || (set.version > 0 && set.released.is_none()) {
            set.released = Some(cx.now);
        }
        record.last = Some(id);
        record.wanted_max = record.wanted;
        let service = record.service;
        let stable = record.stable;
        let replicas = record.wanted;
        older.retain(|set| ![stable, replica_set].contains(set));
        let held_back = self.cluster.stateful_set(stable).map(|stateful| stateful.held_back());
        let rollout = &mut self.cluster.releases[id].rollout;
        if held_back.is_some() && !matches!(rollout, Rollout::Rolling(_)) {
            *rollout = Rollout::Rolling(Rolling::in_place());
        }
        if replica_set == stable && !matches!(rollout, Rollout::Rolling(_) | Rollout::Recreate(_)) {
            // As in Argo Rollouts, a return to the stable version skips all steps and analyses.
            *rollout = Rollout::default();
        }
        let routes = rollout.routes();
        let rollout = match (&*rollout, held_back) {
            (Rollout::Rolling(rolling), Some(held_back)) => rolling.build_for_stateful_set(held_back),
            (rollout, _) => rollout.build(),
        };
        let record = &mut self.cluster.deployments[deployment];
        record.active = Some(ActiveRelease {
            release: id,
            rollout,
            older,
            traffic: None,
            reported: None,
            replicas,
            share: 0,
            is_undone: false,
            timer: None,
        });
        let versions = self.servers.versions_of(service);
        (versions.watched, versions.slow, versions.traffic) = (true, slow, Traffic::default());
        versions.meters.iter_mut().for_each(|meter| {
            meter.recent.clear();
            meter.release.clear();
        });
        let subset = self.cluster.replica_sets[stable].subset;
        self.enter_subset(cx, replica_set, if routes { 1 - subset } else { subset });
        self.select(cx, id);
        self.touch(replica_set);
        true
    }

    /// Begins the run in the middle of the release of `newer`. `sizes` are the pod counts of the first version and of
    /// that one.
    pub(super) fn resume_release(&mut self, cx: &mut Cx<'_, World>, newer: ReplicaSetId, sizes: [u32; 2]) {
        let found = self.cluster.releases.entries().find(|(_, release)| release.replica_set == newer);
        let (id, &ReleaseRecord { deployment, .. }) = found.expect("a version has a release");
        for (set, size) in [self.cluster.head_of(newer), newer].into_iter().zip(sizes) {
            let set = &mut self.cluster.replica_sets[set];
            set.desired = size;
            self.cluster.deployments[deployment].requested_sizes[usize::from(set.version)] = size;
        }
        self.begin_release(cx, id);
    }

    /// Moves a replica set into one of its service's two traffic subsets (stable or canary). Any pods that it has in
    /// the other subset are deleted.
    fn enter_subset(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId, subset: u8) {
        let set = &mut self.cluster.replica_sets[id];
        if std::mem::replace(&mut set.subset, subset) == subset || set.pods.is_empty() {
            return;
        }
        set.desired = 0;
        let pods = set.pods.clone();
        let version = usize::from(set.version);
        let deployment = set.deployment.expect("a released replica set has a deployment");
        self.cluster.deployments[deployment].requested_sizes[version] = 0;
        pods.into_iter().for_each(|pod| _ = self.delete_pod(cx, pod, None));
    }

    /// Ends a release that a newer one has superseded. Returns the replica sets that must now be scaled down.
    fn supersede(&mut self, cx: &mut Cx<'_, World>, active: ActiveRelease) -> Vec<ReplicaSetId> {
        if let Some((_, timer)) = active.timer {
            cx.cancel(timer);
        }
        let ReleaseRecord { deployment, replica_set, phase, .. } = self.cluster.releases[active.release];
        let mut left = replica_set;
        if phase == Some(Phase::Promoted) {
            // The new version is already serving, so it becomes the stable version for the next release.
            left = std::mem::replace(&mut self.cluster.deployments[deployment].stable, replica_set);
            let subset = self.cluster.replica_sets[replica_set].subset;
            let service = self.cluster.deployments[deployment].service;
            self.servers.versions_of(service).stable = subset;
        } else {
            self.report_release(cx, active.release, (Phase::Stalled, None, Some(Reason::Superseded)), 0);
        }
        std::iter::once(left).chain(active.older).collect()
    }

    /// Selects the versions that may receive traffic during a release: with a router, only stable and canary;
    /// otherwise, all versions in the stable version's subset.
    fn select(&mut self, cx: &mut Cx<'_, World>, release: ReleaseId) {
        let ReleaseRecord { deployment, replica_set: canary, .. } = self.cluster.releases[release];
        let routes = self.cluster.releases[release].rollout.routes();
        let stable = self.cluster.deployments[deployment].stable;
        let subset = self.cluster.replica_sets[stable].subset;
        for index in 0..self.cluster.deployments[deployment].sets.len() {
            let id = self.cluster.deployments[deployment].sets[index];
            let set = &mut self.cluster.replica_sets[id];
            let selected = id == stable || id == canary || (!routes && set.subset == subset);
            if std::mem::replace(&mut set.selected, selected) != selected {
                set.selected_changed = cx.now;
                let pods = set.pods.clone();
                pods.into_iter().for_each(|pod| self.announce(cx, pod));
            }
        }
    }

    /// Sets the desired replica count of all versions of a service together.
    pub(crate) fn scale_versions(&mut self, cx: &mut Cx<'_, World>, id: DeploymentId, replicas: u32) -> bool {
        let record = &mut self.cluster.deployments[id];
        let changed = record.wanted != replicas;
        record.wanted = replicas;
        record.wanted_max = record.wanted_max.max(replicas);
        let service = record.service;
        let stable = record.stable;
        if record.active.is_some() {
            self.touch(stable);
            // Report the scaling to fault triggers here only for a StatefulSet. A Deployment's rollout reports it when
            // it resizes a replica set.
            if changed && self.cluster.stateful_set(stable).is_some() {
                self.chaos.occurred(cx, Occurrence::Scaled(service));
            }
        } else {
            record.requested_sizes
                [record.sets.iter().position(|set| *set == stable).expect("the deployment owns the replica set")] =
                replicas;
            self.set_replicas(cx, stable, replicas);
        }
        changed
    }

    /// Applies a release's traffic split, unless the release is no longer active. Returns whether the split changed.
    pub(crate) fn set_traffic(&mut self, release: ReleaseId, traffic: Traffic) -> bool {
        let deployment = self.cluster.releases[release].deployment;
        let record = &self.cluster.deployments[deployment];
        if record.active.as_ref().is_none_or(|active| active.release != release) {
            return false;
        }
        let service = record.service;
        let versions = self.servers.versions_of(service);
        std::mem::replace(&mut versions.traffic, traffic) != traffic
    }

    /// Queues an evaluation of a deployment's rollout. Called after the pods of one of its versions have changed.
    pub(crate) fn queue_rollout_sync(&mut self, id: DeploymentId) {
        let record = &mut self.cluster.deployments[id];
        if record.active.is_some() && !std::mem::replace(&mut record.queued, true) {
            self.agenda.push_back(Due::ReconcileRollout(id));
        }
    }

    /// Notifies the rollout, if any, that may be waiting for this command to take effect.
    pub(crate) fn touch_command(&mut self, command: Command) {
        match command {
            Command::Resize { replica_set, .. } => self.touch(replica_set),
            Command::Route { release, .. } => self.touch(self.cluster.releases[release].replica_set),
            _ => {}
        }
    }

    /// Handles the timer of a rollout.
    pub(crate) fn rollout_timer(&mut self, cx: &mut Cx<'_, World>, id: DeploymentId) {
        if let Some(active) = &mut self.cluster.deployments[id].active {
            active.timer = None;
            self.sync_rollout(cx, id);
        }
    }

    /// Evaluates a rollout, and issues commands for what has changed in its plan.
    pub(crate) fn sync_rollout(&mut self, cx: &mut Cx<'_, World>, id: DeploymentId) {
        self.cluster.deployments[id].queued = false;
        let Some(mut active) = self.cluster.deployments[id].active.take() else { return };
        let sets = self.cluster.sets_of(cx.now, id, &active, &|pod| self.is_routed(pod));
        let Deployment { service, stable, .. } = self.cluster.deployments[id];
        let (mut plan, due) = active.plan(cx.now, &sets, self.servers.versions_of(service));
        if let Some(measurement) = active.rollout.measurement() {
            self.cluster.decision_log.analyses.entry(active.release).or_default().set(cx.now, measurement);
        }
        active.is_undone |= matches!(plan.phase, Phase::Aborting | Phase::RolledBack);
        self.queue_sync(stable);
        let is_stateful = self.cluster.stateful_set(stable).is_some();
        // A completed rollback stays complete, even if pods fail while the new version is scaled down.
        if self.cluster.releases[active.release].phase == Some(Phase::RolledBack) {
            plan.phase = Phase::RolledBack;
        }
        let canary = self.cluster.releases[active.release].replica_set;
        let stable = Some((stable, plan.stable)).filter(|(stable, _)| *stable != canary);
        let mut sizes: Vec<(ReplicaSetId, u32)> = stable.into_iter().chain([(canary, plan.canary)]).collect();
        sizes.extend(active.older.iter().copied().zip(plan.older.iter().copied()));
        let traffic = plan.traffic.filter(|traffic| active.traffic.replace(*traffic) != Some(*traffic));
        let reported = (plan.phase, plan.traffic.map(|traffic| traffic.share()), plan.reason);
        let has_changed = active.reported.replace(reported) != Some(reported);
        self.set_timer(cx, id, &mut active, due);
        let release = active.release;
        let ended = plan.done.then_some((release, plan.phase));
        let from = active.share;
        self.cluster.deployments[id].active = Some(active);
        let to = self.release_status(release).effective_share();
        if from != to {
            self.cluster.deployments[id].active.as_mut().expect("a release is active").share = to;
            self.chaos.occurred(cx, Occurrence::Share { release, from, to });
        }
        // Skip resizing for a StatefulSet, whose own controller decides how many pods each version has.
        for (replica_set, replicas) in sizes.into_iter().filter(|_| !is_stateful) {
            self.resize(cx, id, replica_set, replicas);
        }
        if let Some(traffic) = traffic {
            self.command(cx, Command::Route { release, traffic });
        }
        if has_changed {
            self.report_release(cx, release, reported, plan.judged);
        }
        if let Some((release, phase)) = ended {
            self.end_release(cx.now, release, phase);
            if phase == Phase::Promoted {
                self.notify_pipelines(cx, release, phase, None);
            }
        }
    }

    fn set_timer(&mut self, cx: &mut Cx<'_, World>, id: DeploymentId, active: &mut ActiveRelease, due: Option<Time>) {
        if active.timer.as_ref().map(|(at, _)| *at) == due {
            return;
        }
        if let Some((_, timer)) = active.timer.take() {
            cx.cancel(timer);
        }
        active.timer = due.map(|at| (at, cx.at(at.max(cx.now), Event::Look(id))));
    }

    fn resize(&mut self, cx: &mut Cx<'_, World>, id: DeploymentId, replica_set: ReplicaSetId, replicas: u32) {
        let deployment = &mut self.cluster.deployments[id];
        let version =
            deployment.sets.iter().position(|set| *set == replica_set).expect("the deployment owns the replica set");
        if std::mem::replace(&mut deployment.requested_sizes[version], replicas) != replicas {
            self.command(cx, Command::Resize { replica_set, replicas });
        }
    }

    fn report_release(
        &mut self,
        cx: &mut Cx<'_, World>,
        release: ReleaseId,
        (phase, share, reason): (Phase, Option<u32>, Option<Reason>),
        judged: u64,
    ) {
        let record = &mut self.cluster.releases[release];
        let is_new = record.phase.replace(phase) != Some(phase);
        record.reason = reason;
        // Report a rollback to the GitOps controller as drift only if it changes the manifest. Argo Rollouts and
        // Flagger abort a rollout without changing the manifest.
        let changes_manifest = matches!(record.rollout, Rollout::Rolling(_) | Rollout::DeployScript(_));
        if is_new && changes_manifest && matches!(phase, Phase::Aborting | Phase::RolledBack) {
            self.note_undo(cx, release);
        }
        if is_new {
            self.chaos.occurred(cx, Occurrence::Phase(release, phase));
            if phase != Phase::Promoted {
                self.notify_pipelines(cx, release, phase, reason);
            }
        }
        let status = self.release_status(release);
        let error_rates = [status.stable.error_rate, status.canary.error_rate];
        cx.emit(Fact::Released { release, phase, share, reason, judged, error_rates });
    }

    /// Completes a release. If the new version was promoted, it becomes the stable one.
    fn end_release(&mut self, now: Time, release: ReleaseId, phase: Phase) {
        let ReleaseRecord { deployment, replica_set, .. } = self.cluster.releases[release];
        let record = &mut self.cluster.deployments[deployment];
        if phase == Phase::Promoted {
            record.stable = replica_set;
        }
        record.active = None;
        record.settled_at = now + SETTLING_TIME;
        let service = record.service;
        let stable = record.stable;
        let subset = self.cluster.replica_sets[stable].subset;
        let versions = self.servers.versions_of(service);
        (versions.stable, versions.traffic) = (subset, Traffic::default());
    }
}

impl Cluster {
    /// Whether two releases are of the same service.
    pub(crate) fn is_same_service(&self, first: ReleaseId, other: ReleaseId) -> bool {
        self.releases[first].deployment == self.releases[other].deployment
    }

    pub(crate) fn start_releases(&mut self, cx: &mut Cx<'_, World>) {
        for (index, release) in self.releases.iter().enumerate() {
            if let Some(at) = release.at {
                cx.at(at, Event::Release(ReleaseId(index as u16)));
            }
        }
    }
}
