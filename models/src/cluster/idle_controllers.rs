//! Skips the passes of the node lifecycle controller and the cluster autoscaler that could not change anything.
//!
//! A year has 6.3 million checks of the nodes. Their timers still fire, so each controller keeps its phase.

use gameday_algorithms::node::lifecycle::LEASE_RENEW_INTERVAL;
use sim_core::Time;

use super::Cluster;
use crate::world::World;

/// A controller sleeps after this many uneventful passes, because a pass can act on what the previous one saw.
const QUIET_PASSES: u8 = 2;

#[derive(Clone, Default)]
pub(super) struct Idle {
    /// Whether probes and controllers may sleep.
    pub(super) is_allowed: bool,
    quiet_checks: u8,
    /// The first and the latest check of the nodes that was skipped.
    skipped_checks: Option<(Time, Time)>,
    quiet_scans: u8,
    /// When a timer of the cluster autoscaler expires.
    scan_due: Time,
}

impl Idle {
    /// Whether the check of the nodes that is due is skipped.
    pub(super) fn skips_check(&mut self, now: Time) -> bool {
        if self.quiet_checks < QUIET_PASSES {
            return false;
        }
        self.skipped_checks.get_or_insert((now, now)).1 = now;
        true
    }

    /// Whether the scan of the cluster autoscaler that is due is skipped.
    pub(super) fn skips_scan(&mut self, now: Time) -> bool {
        if now >= self.scan_due {
            self.wake_autoscaler();
        }
        self.quiet_scans >= QUIET_PASSES
    }

    /// Records that a pod or a node has changed.
    pub(super) fn wake_autoscaler(&mut self) {
        self.quiet_scans = 0;
    }
}

impl World {
    /// Lets probes and controllers sleep while nothing changes. Sleeping probes emit no facts, and are counted by
    /// [`World::slept_probes`] instead.
    pub fn allow_sleep(&mut self, is_allowed: bool) {
        self.cluster.idle.is_allowed = is_allowed;
    }

    pub(super) fn note_check_of_nodes(&mut self) {
        let cluster = &self.cluster;
        let is_quiet = cluster.idle.is_allowed
            && cluster.api.is_none()
            && cluster.decisions.is_empty()
            && !self.chaos.links().reach_nodes()
            && cluster.are_nodes_healthy();
        self.cluster.idle.quiet_checks = if is_quiet { cluster.idle.quiet_checks + 1 } else { 0 };
    }
}

impl Cluster {
    /// Records a scan of the cluster autoscaler. `idle_until` is its next timer, if it had nothing to do.
    pub(super) fn note_scan(&mut self, idle_until: Option<Time>) {
        let is_quiet = self.idle.is_allowed
            && idle_until.is_some()
            && self.are_nodes_healthy()
            && self.pods.iter().all(|pod| pod.is_active());
        self.idle.quiet_scans = if is_quiet { self.idle.quiet_scans + 1 } else { 0 };
        self.idle.scan_due = idle_until.unwrap_or_default();
    }

    fn are_nodes_healthy(&self) -> bool {
        let mut nodes = self.nodes.iter().filter(|node| !node.removed);
        nodes.all(|node| {
            node.is_in_contact() && node.ready && node.unreachable_since.is_none() && node.leaving.is_none()
        })
    }

    /// Shows the node lifecycle controller the latest renewals that it slept through. Call this before a node changes.
    pub(crate) fn wake_node_controller(&mut self) {
        self.idle.wake_autoscaler();
        self.idle.quiet_checks = 0;
        let Some((first, last)) = self.idle.skipped_checks.take() else { return };

        let period = self.settings.lifecycle.monitor_period.as_nanos();
        let skipped = last.since(first).as_nanos() / period;
        for before in (0..=skipped.min(LEASE_RENEW_INTERVAL.as_nanos() / period + 1)).rev() {
            self.check_nodes(Time::from_nanos(last.as_nanos() - before * period));
        }
    }
}
