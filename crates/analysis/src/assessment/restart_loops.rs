//! Detects pods that keep restarting or being deleted, and Raft members that keep restoring snapshots, even if their
//! peers hide that from clients.

use std::collections::BTreeMap;

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Service;
use models::cluster::{FailedStart, PendingStart, ReplicaSetId};
use models::gitops::{Drift, SelfHeal};
use models::requests::attribution::Mechanism;
use models::self_healing::{Affected, Incident};
use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::evidence::whole_seconds;
use super::hidden_outages::{HiddenOutage, LONGER_RUN};
use super::incident_endings::grace_s;
use crate::metrics::Replication;

/// This many restarts of one replica set are a crash loop, if no fault explains them.
const RESTARTS_MIN: usize = 3;
/// A crash loop has ended after a pause of this multiple of its longest one. The back-off doubles each pause.
const PAUSES_TO_END: f64 = 3.0;
/// A pod that restarts for this long without becoming ready is stuck. It has then been through several back-offs.
const STUCK: SimDuration = SimDuration::from_secs(180);

pub(super) fn detect(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let cluster = &replication.measure.cluster;
    let mut sets: BTreeMap<ReplicaSetId, Failures> = BTreeMap::new();
    for incident in cluster.recoveries.0.iter().map(|(_, (recovery, _))| recovery.incident) {
        if let Affected::Pod(set, _) = incident.affected
            && incident.cause.is_own()
        {
            sets.entry(set).or_default().restarts.push(incident);
        }
    }
    cluster.pending_starts.iter().for_each(|start| sets.entry(start.replica_set).or_default().pending.push(*start));
    cluster.failed_starts.iter().for_each(|start| sets.entry(start.replica_set).or_default().starts.push(*start));
    sets.retain(|_, own| own.restarts.len() >= RESTARTS_MIN || !own.starts.is_empty() || !own.pending.is_empty());
    let loops = sets.into_iter().filter_map(|(set, Failures { restarts, starts, pending })| {
        let pods = &layout.pods[usize::from(set.0)];
        let (name, service) = layout.scenario.services.get_index(usize::from(pods.service.0))?;
        let is_wanted =
            cluster.replica_sets[usize::from(set.0)].counts.last().is_some_and(|(_, wanted, _)| *wanted > 0);
        let faults = replication.measure.chaos.reaching(layout, pods.service);
        let subject = Subject { name, replication, faults };
        // The pods of a release that never start are left to its rollout.
        let is_judged = (pods.version == service.first_version() || has_rolled_out(layout, replication, set))
            && !service.pod.stays_down;
        let stuck = || subject.stuck_pod(&starts).or_else(|| subject.unready_pod(&pending)).filter(|_| is_judged);
        subject.crash_loop(restarts).filter(|_| is_wanted).or_else(stuck)
    });
    loops.chain(reverted_autoscalers(layout, replication)).chain(snapshot_loops(layout, replication)).collect()
}

/// The stores with a member that has needed one snapshot after another, and has not stopped.
fn snapshot_loops(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let mut found = Vec::new();
    for name in layout.scenario.components.keys() {
        let id = layout.component(name);
        let mechanisms = &replication.measure.cluster.mechanisms;
        let caught_up = mechanisms.get(&Mechanism::CaughtUp(id)).and_then(|times| times.last());
        let obsolete = mechanisms.get(&Mechanism::SnapshotLoop(id)).into_iter().flatten();

        let count = obsolete.filter(|time| Some(*time) > caught_up).count();
        if count > 0 {
            let message = format!("a member of {name} needs one snapshot after another, and has not caught up");
            found.push(HiddenOutage::new(None, name, message, (count == 1).then_some(LONGER_RUN)));
        }
    }
    found
}

/// Whether the released version of `set` has at some time had as many ready pods as its service wanted.
fn has_rolled_out(layout: &Layout<'_>, replication: &Replication, set: ReplicaSetId) -> bool {
    let (index, meters) = (usize::from(set.0), &replication.measure.cluster.replica_sets);
    // The first replica set of a service has the totals of all its versions.
    let first = layout.pods.iter().position(|own| own.service == layout.pods[index].service).unwrap_or(index);
    let mut samples = meters[index].counts.iter().rev().zip(meters[first].counts.iter().rev());
    samples.any(|((_, _, ready), (_, wanted, _))| *wanted > 0 && ready >= wanted)
}

/// The failures of the pods of one replica set.
#[derive(Default)]
struct Failures {
    restarts: Vec<Incident>,
    starts: Vec<FailedStart>,
    pending: Vec<PendingStart>,
}

/// A service whose pods have failed.
struct Subject<'a> {
    name: &'a str,
    replication: &'a Replication,
    /// The faults that can reach the service. No other one explains a failure.
    faults: Vec<&'a InjectionRecord>,
}

impl Subject<'_> {
    /// Whether a fault is active at `at`, or has only just ended.
    fn is_recent(&self, fault: &InjectionRecord, at: Time) -> bool {
        let is_over = |ended: Time| at > ended && at.since(ended).as_secs_f64() > grace_s(self.replication);
        fault.begun <= at && !fault.ended.is_some_and(is_over)
    }

    /// Finds a pod that keeps failing to start. Pods that crash from time zero are part of the initial state.
    fn stuck_pod(&self, starts: &[FailedStart]) -> Option<HiddenOutage> {
        let is_explained = |start: &FailedStart| {
            // A process that has never listened is affected only by a fault that hit its own pod, and is still on it.
            let hits = |fault: &InjectionRecord| {
                let is_on_pod = fault.ended.is_none_or(|ended| ended >= start.at) && fault.reach.nodes.is_empty();
                start.uses_others || is_on_pod && fault.reach.pods.contains(&(start.replica_set, start.serial))
            };
            self.faults.iter().any(|fault| self.is_recent(fault, start.at) && hits(fault))
        };
        let stuck = starts.iter().filter(|start| start.since > Time::ZERO && !is_explained(start));
        let start = stuck.min_by_key(|start| (start.since, start.at))?;
        let ends = self.faults.iter().filter(|_| start.uses_others).filter_map(|fault| fault.ended);
        let calm_since = ends.filter(|ended| *ended <= start.at).fold(start.since, Time::max);
        let since = whole_seconds(start.since.as_secs_f64());
        let (name, cause) = (self.name, start.cause.label().replace('_', " "));
        let message = format!("pods of {name} keep restarting, and have not become ready since {since} ({cause})");
        let missing = (self.replication.end.since(calm_since) < STUCK).then_some(LONGER_RUN);
        Some(HiddenOutage::new(None, self.name, message, missing))
    }

    /// Finds a restarted or new pod that is still not ready. It may only be slow to start.
    fn unready_pod(&self, pending: &[PendingStart]) -> Option<HiddenOutage> {
        let end = self.replication.end;
        let is_explained = |start: &PendingStart| {
            // A drained or lost node does not keep a pod on another one from starting.
            let mut faults = self.faults.iter().filter(|fault| fault.reach.nodes.is_empty());
            faults.any(|fault| {
                fault.ended.is_none_or(|ended| ended + STUCK > end)
                    && (start.uses_others || fault.reach.pods.contains(&(start.replica_set, start.serial)))
            })
        };
        let is_stuck = |start: &&PendingStart| start.since > Time::ZERO && end.since(start.since) >= STUCK;
        let since =
            pending.iter().filter(is_stuck).filter(|start| !is_explained(start)).map(|start| start.since).min()?;
        let since = whole_seconds(since.as_secs_f64());
        let message = format!("a pod of {} has not become ready since it started at {since}", self.name);
        Some(HiddenOutage::new(None, self.name, message, Some(LONGER_RUN)))
    }

    /// Finds pods that become ready, but keep restarting without a fault.
    fn crash_loop(&self, mut restarts: Vec<Incident>) -> Option<HiddenOutage> {
        restarts.retain(|incident| !self.faults.iter().any(|fault| self.is_recent(fault, incident.since)));
        restarts.order_by_key(|incident| incident.since);
        let last = restarts.last()?;
        let pause = restarts.windows(2).map(|pair| pair[1].since.since(pair[0].since)).max()?;
        let quiet_s = self.replication.end.since(last.since).as_secs_f64();
        let message = format!(
            "the pods of {} keep restarting without a fault: {} times, last at {} ({})",
            self.name,
            restarts.len(),
            whole_seconds(last.since.as_secs_f64()),
            last.cause.label().replace('_', " ")
        );
        let is_ongoing = quiet_s <= grace_s(self.replication).max(PAUSES_TO_END * pause.as_secs_f64());
        (restarts.len() >= RESTARTS_MIN && is_ongoing).then(|| HiddenOutage::new(None, self.name, message, None))
    }
}

/// The services whose GitOps controller keeps deleting the pods that their autoscaler adds, between releases.
fn reverted_autoscalers(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let scenario = layout.scenario;
    let heals = |service: &Service| service.gitops.is_some_and(|own| own.self_heal != SelfHeal::Never);
    let scaled = scenario.services.iter().filter(|(_, own)| heals(own) && scenario.is_scaled(own));
    let loops = scaled.filter_map(|(name, _)| {
        let reverts = replication.measure.cluster.reverted.iter().filter(|own| own.service == layout.service(name));
        let count = reverts.filter(|own| matches!(own.drift, Drift::Replicas(live, in_git) if live > in_git)).count();
        let actions = scenario.actions.iter().filter(|own| own.target.service.as_ref() == Some(name));
        let commits = scenario.releases.iter().filter(|own| own.service == *name).count() + actions.count();
        let message = format!(
            "GitOps keeps deleting the pods that the autoscaler of {name} adds, because its manifest sets `replicas`: \
             {count} times"
        );
        (count >= commits + RESTARTS_MIN).then(|| HiddenOutage::new(None, name, message, None))
    });
    loops.collect()
}
