//! Node utilisation: the larger of the requested fractions of CPU and memory.
//!
//! Source: `simulator/utilization/info.go`. When DaemonSet or mirror pods are ignored, their requests are also
//! subtracted from the node's allocatable resources. Not modelled: accelerators.

use sim_core::{SimDuration, Time};

use super::settings::ClusterAutoscalerSettings;
use crate::kubernetes::pod::Resources;
use crate::kubernetes::schedule::{Cluster, Owner, Placed};
use crate::place::NodeId;

/// A pod is ignored once it has been terminating for this much longer than its grace period.
pub const LONG_TERMINATING_EXTRA: SimDuration = SimDuration::from_secs(30);

/// The fractions of a node's resources that its pods request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Utilization {
    /// The requested fraction of CPU.
    pub cpu: f64,
    /// The requested fraction of memory.
    pub memory: f64,
}

impl Utilization {
    /// Returns the larger of the CPU and memory utilisations.
    pub fn most(self) -> f64 {
        if self.cpu > self.memory { self.cpu } else { self.memory }
    }
}

/// Whether a pod has been terminating for so long that it is ignored.
pub(super) fn is_long_terminating(cluster: &Cluster, placed: &Placed, now: Time) -> bool {
    let allowed = |since: Time| since + cluster.class(placed.class).grace + LONG_TERMINATING_EXTRA;
    placed.ending.is_some_and(|since| allowed(since) < now)
}

/// Returns the utilisation of a node, or `None` if it has no allocatable CPU or memory.
pub fn utilization(
    settings: &ClusterAutoscalerSettings,
    cluster: &Cluster,
    node: NodeId,
    now: Time,
) -> Option<Utilization> {
    let is_ignored = |owner| match owner {
        Owner::DaemonSet => settings.ignore_daemon_sets_utilization,
        Owner::Node => settings.ignore_mirror_pods_utilization,
        Owner::Replicated | Owner::Nobody => false,
    };
    let share = |amount: fn(Resources) -> u64| {
        let allocatable = amount(cluster.allocatable(node));
        let mut requested = 0;
        let mut ignored = 0;
        for placed in cluster.pods(node) {
            let requests = amount(cluster.requests(placed.class));
            if is_ignored(cluster.class(placed.class).owner) {
                ignored += requests;
            } else if !is_long_terminating(cluster, placed, now) {
                requested += requests;
            }
        }
        (allocatable > 0).then(|| requested as f64 / allocatable.saturating_sub(ignored) as f64)
    };
    let cpu = share(|resources| resources.cpu.as_milli())?;
    Some(Utilization { cpu, memory: share(|resources| resources.memory.count())? })
}
