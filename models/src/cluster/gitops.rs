//! Runs [GitOps controllers](gameday_algorithms::gitops): tracks what Git and the cluster hold, and reverts the
//! differences.
//!
//! Releases started by a schedule, a pipeline or a fault count as Git commits, as do operator actions that are marked
//! as commits. Other actions, autoscalers, and rollbacks in the style of `kubectl rollout undo` change only the
//! cluster.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::gitops::{Backoff, ChangeRoute, Drift, GitOps, Reverted};
use gameday_algorithms::ids::{FaultId, InjectionId, ReleaseId, ReplicaSetId, ServiceId};
use sim_core::Time;
use sim_core::sim::Cx;

use super::Command;
use crate::world::{Event, World};

/// The GitOps controllers of all services.
#[derive(Clone, Default)]
pub(super) struct Controllers {
    applications: BTreeMap<ServiceId, Application>,
    /// The operator actions that change a managed service.
    actions: BTreeMap<FaultId, (ServiceId, ChangeRoute)>,
    reverted: Vec<Reverted>,
}

#[derive(Clone)]
struct Application {
    settings: GitOps,
    /// The replica count that Git declares for each initial replica set of the service. Empty if the manifests set
    /// none.
    replicas: Vec<(ReplicaSetId, u32)>,
    /// The release that deploys the version declared in Git. If Git declares the initial version, this is the release
    /// that rolls back to it, or `None` if there is no such release.
    release: Option<ReleaseId>,
    has_other_version: bool,
    /// The `Set` actions that changed the cluster directly, without a commit.
    edits: Vec<(FaultId, InjectionId)>,
    /// The commits since the last poll.
    commits: Vec<Commit>,
    /// The polled commits that are not applied yet, oldest first, each with the time of its poll.
    polled: VecDeque<(Commit, Time)>,
    /// Whether the control plane is still applying an operator action that was committed to Git.
    is_applying: bool,
    backoff: Backoff,
    is_heal_scheduled: bool,
    is_suspended: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Commit {
    Release(ReleaseId),
    Action(FaultId),
}

impl Commit {
    fn command(self) -> Command {
        match self {
            Commit::Release(release) => Command::Release { release },
            Commit::Action(action) => Command::Act { action },
        }
    }
}

impl Application {
    fn unapplied(&self) -> impl Iterator<Item = Commit> {
        self.polled.iter().map(|(commit, _)| *commit).chain(self.commits.iter().copied())
    }

    /// Whether the controller has fetched a release from Git but not applied it yet.
    fn has_waiting_release(&self) -> bool {
        self.polled.iter().any(|(commit, _)| matches!(commit, Commit::Release(_)))
    }
}

impl Controllers {
    /// Returns the commits that were fetched from Git but not applied yet, each with its fetch time. They come from the
    /// suspended controllers if `is_suspended` is true, and otherwise from the active ones. In an active controller,
    /// commits wait only while an earlier operator action is being applied.
    pub(super) fn waiting_commits(&self, is_suspended: bool) -> impl Iterator<Item = (Command, Time)> {
        let applications = self.applications.values().filter(move |app| app.is_suspended == is_suspended);
        applications.flat_map(|app| &app.polled).map(|(commit, at)| (commit.command(), *at))
    }

    /// The committed actions that have not been sent to the control plane.
    pub(super) fn waiting_actions(&self) -> impl Iterator<Item = FaultId> {
        self.applications.values().flat_map(Application::unapplied).filter_map(|commit| match commit {
            Commit::Action(action) => Some(action),
            Commit::Release(_) => None,
        })
    }
}

impl World {
    /// Puts a service under a GitOps controller. Git sets the service's replica counts only if `settings.replicas` is
    /// true.
    ///
    /// Call this after adding the service's releases, and before the world starts. The controller can restore the
    /// initial version only if one of these releases is a rollback to that version.
    pub fn set_gitops(&mut self, service: ServiceId, settings: GitOps) {
        let groups = self.cluster.replica_sets.entries().filter(|(_, set)| set.service == service && set.version == 0);
        let mut replicas: Vec<(ReplicaSetId, u32)> = groups.map(|(id, set)| (id, set.desired)).collect();
        let is_initial = |set: ReplicaSetId| replicas.iter().any(|(initial, _)| *initial == set);
        let release = self.cluster.releases.entries().find(|(_, release)| is_initial(release.replica_set));
        let release = release.map(|(id, _)| id);
        replicas.retain(|_| settings.replicas == Some(true));
        let application = Application {
            settings,
            replicas,
            release,
            has_other_version: false,
            edits: Vec::new(),
            commits: Vec::new(),
            polled: VecDeque::new(),
            is_applying: false,
            backoff: Backoff::default(),
            is_heal_scheduled: false,
            is_suspended: false,
        };
        self.cluster.gitops.applications.insert(service, application);
    }

    /// Sets how an operator action changes a service that has a GitOps controller.
    pub fn set_change_route(&mut self, action: FaultId, service: ServiceId, route: ChangeRoute) {
        assert!(self.cluster.gitops.applications.contains_key(&service), "the service has a GitOps controller");
        self.cluster.gitops.actions.insert(action, (service, route));
    }

    /// The changes that GitOps controllers have reverted so far.
    pub fn gitops_reverts(&self) -> &[Reverted] {
        &self.cluster.gitops.reverted
    }

    /// The services whose GitOps controller is about to revert a change.
    pub fn pending_gitops_reverts(&self) -> impl Iterator<Item = ServiceId> {
        let applications = self.cluster.gitops.applications.iter();
        applications.filter(|(_, app)| app.is_heal_scheduled && !app.is_suspended).map(|(service, _)| *service)
    }

    /// The commits that are held back because their GitOps controller is suspended, each with the time at which it
    /// would otherwise have been applied.
    pub fn suspended_commits(&self) -> impl Iterator<Item = (Command, Time)> {
        self.cluster.gitops.waiting_commits(true)
    }

    fn application(&mut self, service: ServiceId) -> &mut Application {
        self.cluster.gitops.applications.get_mut(&service).expect("the service has a GitOps controller")
    }

    fn service_of_release(&self, release: ReleaseId) -> ServiceId {
        self.cluster[self.cluster[release].replica_set].service
    }

    /// Starts a release, or commits it if its service has a GitOps controller.
    pub(crate) fn publish_release(&mut self, cx: &mut Cx<'_, World>, release: ReleaseId) {
        let service = self.service_of_release(release);
        if !self.cluster.gitops.applications.contains_key(&service) {
            self.release(cx, release);
        } else if self.cluster[release].migrating.is_some() {
            self.deploy_managed(cx, service, release);
            self.watch_for_drift(cx, service);
        } else {
            self.commit_to_git(cx, service, Commit::Release(release));
        }
    }

    /// Whether a release is committed, but not applied yet.
    pub(crate) fn awaits_poll(&self, release: ReleaseId) -> bool {
        let application = self.cluster.gitops.applications.get(&self.service_of_release(release));
        application.is_some_and(|app| app.unapplied().any(|commit| commit == Commit::Release(release)))
    }

    /// Starts a release of a service that has a GitOps controller, and records whether the released version differs
    /// from the one in Git.
    fn deploy_managed(&mut self, cx: &mut Cx<'_, World>, service: ServiceId, release: ReleaseId) {
        // Allow the release to start again, because an earlier rollout of it may have been undone.
        self.cluster.releases[release].allow_again();
        self.release(cx, release);
        let in_git = self.application(service).release.map(|release| self.cluster[release].replica_set);
        let started = &self.cluster[release];
        self.application(service).has_other_version =
            started.migrating.is_none() && in_git != Some(started.replica_set);
    }

    /// Sends an operator action to the control plane, or commits it to Git if it is marked as a commit.
    pub(crate) fn submit_action(&mut self, cx: &mut Cx<'_, World>, action: FaultId) {
        match self.cluster.gitops.actions.get(&action) {
            Some(&(service, ChangeRoute::Commit)) => self.commit_to_git(cx, service, Commit::Action(action)),
            _ => self.command(cx, Command::Act { action }),
        }
    }

    fn commit_to_git(&mut self, cx: &mut Cx<'_, World>, service: ServiceId, commit: Commit) {
        let application = self.application(service);
        if application.commits.is_empty() {
            cx.at(application.settings.next_poll(cx.now), Event::PollGit(service));
        }
        application.commits.push(commit);
    }

    /// Starts a release that was triggered by the fault or operator action `by`.
    pub(crate) fn release_by(&mut self, cx: &mut Cx<'_, World>, by: FaultId, release: ReleaseId) {
        let Some(&(service, route)) = self.cluster.gitops.actions.get(&by) else {
            return self.publish_release(cx, release);
        };
        if route == ChangeRoute::Commit {
            self.application(service).release = Some(release);
        }
        self.deploy_managed(cx, service, release);
    }

    /// Records the settings that a `Set` action has changed, if a GitOps controller will revert them.
    pub(crate) fn note_edit(&mut self, action: FaultId, injection: InjectionId) {
        if let Some(&(service, route)) = self.cluster.gitops.actions.get(&action)
            && route != ChangeRoute::Commit
        {
            self.application(service).edits.push((action, injection));
        }
    }

    /// Updates the replica count declared in Git after a `Scale` action, if that action was made as a Git commit.
    pub(crate) fn note_scale(&mut self, action: FaultId, replicas: u32) {
        if let Some(&(service, ChangeRoute::Commit)) = self.cluster.gitops.actions.get(&action) {
            self.application(service).replicas.iter_mut().for_each(|(_, in_git)| *in_git = replicas);
        }
    }

    /// Notifies the GitOps controller of an operator action on its service. `is_done` is false if the action was
    /// skipped.
    pub(super) fn note_action(&mut self, cx: &mut Cx<'_, World>, action: FaultId, is_done: bool) {
        match self.cluster.gitops.actions.get(&action) {
            Some(&(service, ChangeRoute::Commit)) => self.apply_commits(cx, service),
            Some(&(service, ChangeRoute::Suspend)) => self.application(service).is_suspended |= is_done,
            Some(&(service, _)) => self.watch_for_drift(cx, service),
            None => {}
        }
    }

    /// Records that a rollout is returning to the previous version without a commit.
    pub(super) fn note_undo(&mut self, cx: &mut Cx<'_, World>, release: ReleaseId) {
        let service = self.service_of_release(release);
        if let Some(application) = self.cluster.gitops.applications.get(&service) {
            let returns_to = self.cluster.deployments[self.cluster[release].deployment].stable;
            let differs = |in_git: ReleaseId| in_git == release || self.cluster[in_git].replica_set != returns_to;
            self.application(service).has_other_version = application.release.is_some_and(differs);
            self.watch_for_drift(cx, service);
        }
    }

    /// Schedules self-healing if the service has a controller and differs from Git.
    pub(super) fn watch_for_drift(&mut self, cx: &mut Cx<'_, World>, service: ServiceId) {
        if !self.cluster.gitops.applications.contains_key(&service) || self.drift(service).is_empty() {
            return;
        }
        let application = self.application(service);
        if let Some(due) = application.backoff.due(cx.now, application.settings.self_heal)
            && !std::mem::replace(&mut application.is_heal_scheduled, true)
        {
            cx.at(due, Event::SelfHeal(service));
        }
    }

    /// Reverts the changes that differ from the repository.
    pub(crate) fn heal_drift(&mut self, cx: &mut Cx<'_, World>, service: ServiceId) {
        let application = self.application(service);
        if application.is_suspended {
            return;
        }

        application.is_heal_scheduled = false;
        // Skip self-healing while commits are being applied, because any drift is reverted after the last commit anyway.
        if !application.is_applying && !self.drift(service).is_empty() {
            self.application(service).backoff.record(cx.now);
            self.sync_with_git(cx, service);
        }
    }

    /// Fetches the new commits, and applies them.
    pub(crate) fn poll_git(&mut self, cx: &mut Cx<'_, World>, service: ServiceId) {
        let application = self.application(service);
        application.polled.extend(application.commits.drain(..).map(|commit| (commit, cx.now)));
        if application.is_suspended {
            return;
        }

        application.backoff = Backoff::default();
        if !application.is_applying {
            self.apply_commits(cx, service);
        }
    }

    /// Applies the commits fetched from Git in order, and then reverts any drift from Git. After a commit that is an
    /// operator action, it waits for the control plane before it continues.
    fn apply_commits(&mut self, cx: &mut Cx<'_, World>, service: ServiceId) {
        if self.application(service).is_suspended {
            return;
        }
        while let Some((commit, polled)) = self.application(service).polled.pop_front() {
            self.cluster.note_delay(commit.command(), polled, cx.now);
            let application = self.application(service);
            match commit {
                Commit::Action(action) => {
                    application.is_applying = true;
                    return self.command(cx, Command::Act { action });
                }
                Commit::Release(_) if application.has_waiting_release() => {}
                Commit::Release(release) => {
                    application.release = Some(release);
                    self.deploy_managed(cx, service, release);
                }
            }
        }
        self.application(service).is_applying = false;
        self.sync_with_git(cx, service);
    }

    /// The differences between a service and Git, each with the command that reverts it.
    fn drift(&self, service: ServiceId) -> Vec<(Drift, Command)> {
        let application = &self.cluster.gitops.applications[&service];
        let replicas = application.replicas.iter().filter_map(|&(replica_set, replicas)| {
            let live = self.cluster.wanted(replica_set);
            (live != replicas).then_some((Drift::Replicas(live, replicas), Command::Scale { replica_set, replicas }))
        });
        let release = application.release.filter(|_| application.has_other_version);
        let version = release.map(|release| (Drift::Version, Command::Release { release }));
        let edits = application.edits.iter().filter(|(_, injection)| self.chaos.fault_of(*injection).is_some());
        let edits = edits.map(|&(action, injection)| (Drift::Settings(action), Command::Undo { injection }));
        replicas.chain(version).chain(edits).collect()
    }

    fn sync_with_git(&mut self, cx: &mut Cx<'_, World>, service: ServiceId) {
        for (drift, command) in self.drift(service) {
            let release = if let Command::Release { release } = command { Some(release) } else { None };
            if let Some(release) = release {
                self.cluster.releases[release].allow_again();
            }
            self.cluster.gitops.reverted.push(Reverted::new(cx.now, service, drift, release));
            self.command(cx, command);
        }
        let application = self.application(service);
        application.has_other_version = false;
        application.edits.clear();
    }
}
