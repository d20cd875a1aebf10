//! Detects rollouts that neither finish nor roll back.

use gameday_loader::layout::Layout;
use models::chaos::Named;
use models::cluster::{Command, DelayedCommand, ReleaseId, ReplicaSetId, Unready};
use models::rollout::{Phase, Reason};
use models::service::ServiceId;
use sim_core::Time;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::{UNRESOLVED, long_waits, operator_action, startup};
use crate::incidents::incident;
use crate::metrics::Replication;

/// A period in which a rollout is blocked.
pub(crate) struct Stall {
    pub(crate) release: ReleaseId,
    pub(crate) obstacle: Obstacle,
    from: Time,
    until: Option<Time>,
}

/// What blocks a rollout.
pub(crate) enum Obstacle {
    /// The rollout's analysis is inconclusive. Holds the replica sets of the new version.
    Analysis(Vec<ReplicaSetId>),
    /// The rollout's pods do not become ready.
    Pods {
        is_past_deadline: bool,
        /// The replica set that the rollout still waits for at the end of the run, and why its pods are not ready.
        unready: Option<(ReplicaSetId, Unready)>,
    },
    /// The control plane does not apply the rollout's commands.
    ControlPlane,
    /// The service's GitOps controller is suspended.
    Suspended,
    /// The release rolled back, and a GitOps controller deployed it again this many times.
    Redeployed(usize),
}

/// The incidents of blocked rollouts, each with its reason.
pub(crate) fn rollouts(layout: &Layout<'_>, replication: &Replication) -> Vec<(DegradedPeriod, Stall)> {
    let mut found = Vec::new();
    for (release, settings) in (0..).map(ReleaseId).zip(&layout.scenario.releases) {
        let rollout = Rollout { layout, replication, release, service: layout.service(&settings.service) };
        let mut stalls = rollout.own_stalls();
        let mut waits = rollout.control_plane_waits();
        // A rollout can miss its progress deadline while it waits for the control plane. When these two stalls overlap,
        // report only the one that began first.
        let overlap = |own: &Stall, wait: &Stall| {
            wait.until.is_none_or(|until| own.from < until) && own.until.is_none_or(|until| wait.from < until)
        };
        let is_explained = |own: &Stall, wait: &Stall| {
            matches!(own.obstacle, Obstacle::Pods { .. })
                && overlap(own, wait)
                && wait.from.as_secs_f64() <= own.from.as_secs_f64() + rollout.progress_timeout()
                && (own.until.is_some() || wait.until.is_none())
        };
        stalls.retain(|own| !waits.iter().any(|wait| is_explained(own, wait)));
        waits.retain(|wait| !stalls.iter().any(|own| own.from <= wait.from && overlap(own, wait)));
        let suspended = replication.measure.cluster.suspended.iter().find(|(command, _)| rollout.starts_with(*command));
        stalls.extend(suspended.map(|(_, since)| rollout.stall(Obstacle::Suspended, *since, None)));
        stalls.extend(waits.into_iter().chain(rollout.redeployments()));
        for stall in stalls {
            let from = stall.from.as_secs_f64();
            let period = DegradedPeriod {
                from_s: Some(from),
                to_s: stall.until.map(Time::as_secs_f64),
                worst: (1.0, from),
                ..incident(Harm::BlockedRollout, &layout.releases[usize::from(release.0)], 1, 1)
            };
            found.push((period, stall));
        }
    }
    found
}

/// One release in one replication.
struct Rollout<'a> {
    layout: &'a Layout<'a>,
    replication: &'a Replication,
    release: ReleaseId,
    service: ServiceId,
}

impl Rollout<'_> {
    fn stall(&self, obstacle: Obstacle, from: Time, until: Option<Time>) -> Stall {
        Stall { release: self.release, obstacle, from, until }
    }

    /// How many seconds the rollout may go without progress before it counts as blocked.
    fn progress_timeout(&self) -> f64 {
        let settings = &self.layout.scenario.releases[usize::from(self.release.0)];
        UNRESOLVED + startup(&self.layout.scenario.services[&settings.service], settings.version.startup.as_ref())
    }

    /// The phase changes of all releases of this rollout's service, in time order.
    fn phases(&self) -> impl Iterator<Item = (Time, ReleaseId, Phase)> {
        let releases = &self.layout.scenario.releases;
        let is_of_service =
            |id: &ReleaseId| releases[usize::from(id.0)].service == releases[usize::from(self.release.0)].service;
        let log = self.replication.measure.releases.log.iter().filter(move |(_, id, _)| is_of_service(id));
        log.map(|(at, id, entry)| (*at, *id, entry.phase))
    }

    /// This release's phase at `time`. `None` unless it was the service's latest release at that time.
    fn phase_at(&self, time: Time) -> Option<Phase> {
        let latest = self.phases().take_while(|(at, ..)| *at <= time).last();
        latest.filter(|(_, id, _)| *id == self.release).map(|(.., phase)| phase)
    }

    /// The periods in which the rollout waits for its analysis or for pods.
    fn own_stalls(&self) -> Vec<Stall> {
        let Rollout { layout, replication, release, service } = *self;
        let measure = &replication.measure;
        let settings = &layout.scenario.releases[usize::from(release.0)];
        let log: Vec<_> = measure.releases.log.iter().filter(|(_, id, _)| *id == release).collect();
        let is_new = |set: &ReplicaSetId| layout.pods[usize::from(set.0)].version == settings.version.name;
        let sets: Vec<ReplicaSetId> = layout.pods_of(service).filter(is_new).collect();
        let of_service = &layout.scenario.services[&settings.service];
        let mut found = Vec::new();
        for (index, &&(at, _, entry)) in log.iter().enumerate() {
            let until = log.get(index + 1).map(|(at, ..)| *at);
            // Consider only the pods that the rollout waits for: normally the new version's, in a rollback the old
            // version's, and for a StatefulSet those of any version.
            let is_awaited = |(set, _): &(ReplicaSetId, Unready)| {
                (of_service.stateful.is_some() || sets.contains(set) != (entry.phase == Phase::Aborting))
                    && layout.pods[usize::from(set.0)].service == service
            };
            let unready = measure.cluster.unready.iter().copied().filter(|pods| until.is_none() && is_awaited(pods));
            let unready = unready.min_by_key(|(_, why)| *why);
            let from = match (entry.phase, entry.reason) {
                (Phase::Stalled, Some(Reason::Superseded)) => continue,
                (Phase::Stalled, Some(Reason::ProgressDeadline)) => {
                    last_progress(replication, &sets, log[index.saturating_sub(1)].0, at)
                }
                (Phase::Stalled, _) => at,
                // Detect a lack of progress without waiting for the progress deadline, whose default of 10 minutes is
                // longer than many runs.
                (Phase::Progressing | Phase::Promoting | Phase::Aborting, _)
                    if unready.is_some_and(|(_, why)| why != Unready::Starting) =>
                {
                    let from = last_progress(replication, &sets, at, replication.end);
                    if replication.end.since(from).as_secs_f64() < self.progress_timeout() {
                        continue;
                    }
                    from
                }
                _ => continue,
            };
            let obstacle = match entry.reason.filter(|_| entry.phase == Phase::Stalled) {
                Some(Reason::Inconclusive) => Obstacle::Analysis(sets.clone()),
                reason => Obstacle::Pods { is_past_deadline: reason.is_some(), unready },
            };
            found.push(self.stall(obstacle, from, until));
        }
        found
    }

    /// Whether `command` starts this rollout.
    fn starts_with(&self, command: Command) -> bool {
        match command {
            Command::Release { release } => release == self.release,
            Command::Act { action } => operator_action(self.layout, action).is_some_and(|action| {
                action.deed.names() == Named::Release(&self.layout.releases[usize::from(self.release.0)])
            }),
            _ => false,
        }
    }

    /// The periods in which the rollout's commands wait for the control plane.
    fn control_plane_waits(&self) -> Vec<Stall> {
        let is_own = |delayed: &&DelayedCommand| match delayed.command {
            Command::Release { .. } | Command::Act { .. } => self.starts_with(delayed.command),
            Command::Route { release, .. } => release == self.release,
            Command::Scale { .. } => false,
            _ => {
                let is_active =
                    |phase| !matches!(phase, Phase::Paused | Phase::Analysing | Phase::Promoted | Phase::RolledBack);
                delayed.service == Some(self.service) && self.phase_at(delayed.issued).is_some_and(is_active)
            }
        };
        let delayed = self.replication.measure.cluster.delayed.iter().filter(is_own).collect();
        long_waits(delayed).iter().map(|wait| self.stall(Obstacle::ControlPlane, wait.from, wait.until)).collect()
    }

    /// The period that starts when a GitOps controller first redeploys the release after an automatic rollback.
    fn redeployments(&self) -> Option<Stall> {
        let cluster = &self.replication.measure.cluster;
        let reverts = cluster.reverted.iter().filter(|revert| revert.release == Some(self.release));
        let follows_rollback = |at: &Time| {
            // Find the release's phase just before the GitOps controller reverted it. Of the phase changes at that
            // exact instant, keep only rollback phases, because the redeployment can start at the same instant.
            let until_then = self
                .phases()
                .take_while(|(time, ..)| time <= at)
                .filter(|(time, _, phase)| time < at || matches!(phase, Phase::Aborting | Phase::RolledBack));
            let is_undone = |(_, id, phase)| id == self.release && matches!(phase, Phase::Aborting | Phase::RolledBack);
            until_then.last().is_some_and(is_undone)
        };
        let times: Vec<Time> = reverts.map(|revert| revert.at).filter(follows_rollback).collect();
        let (&first, &last) = times.first().zip(times.last())?;
        let mut later = self.phases().filter(|(at, ..)| *at > last);
        let replaced = later.find(|(_, id, phase)| *id != self.release || *phase == Phase::Promoted);
        let stays_undone = |(_, _, phase): &(Time, ReleaseId, Phase)| {
            *phase == Phase::RolledBack && !cluster.pending_reverts.contains(&self.service)
        };
        let until = replaced.or(self.phases().last().filter(stays_undone)).map(|(at, ..)| at);
        Some(self.stall(Obstacle::Redeployed(times.len()), first, until))
    }
}

/// Returns the last time between `from` and `to` at which one of `sets` reached a new maximum of ready pods.
fn last_progress(replication: &Replication, sets: &[ReplicaSetId], from: Time, to: Time) -> Time {
    let progress = |set: &ReplicaSetId| {
        let counts = replication.measure.releases.versions.get(&set.0)?.iter();
        let counts = counts.filter(|count| (from..=to).contains(&count.at));
        let most = counts.reduce(|most, count| if count.ready > most.ready { count } else { most })?;
        (most.ready > 0).then_some(most.at)
    };
    sets.iter().filter_map(progress).max().unwrap_or(from)
}
