//! Lets a probe without an endpoint sleep while its result cannot change, and counts the successes that it skips.
//!
//! The probe wakes in its old phase when its pod begins to stop, a process of it ends, or a network fault starts.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{PodId, ReplicaSetId};
use gameday_algorithms::pod::probe::ProbeKind;
use sim_core::Time;
use sim_core::sim::Cx;

use super::{ProbeCheck, Probing};
use crate::cluster::Cluster;
use crate::cluster::containers::{Container, MAIN};
use crate::world::{Event, Fact, World};

/// The number of successful probes that have been skipped.
pub(crate) type SleptProbes = BTreeMap<(ReplicaSetId, ProbeKind), u64>;

impl Probing {
    /// Whether each period of a steady probe counts as a success.
    fn is_counted(&self) -> bool {
        self.container == MAIN && self.prober.kind() != ProbeKind::Startup
    }

    fn count_successes(&self, counts: &mut SleptProbes, set: ReplicaSetId, periods: u64) {
        if self.is_counted() {
            *counts.entry((set, self.prober.kind())).or_default() += periods;
        }
    }
}

impl World {
    /// The successful probes of main containers that have been skipped up to `now`.
    pub fn slept_probes(&self, now: Time) -> SleptProbes {
        let mut counts = self.cluster.slept_probes.clone();
        for pod in self.cluster.pods.iter() {
            for probing in &pod.probes {
                if let Some(since) = probing.asleep_since {
                    let periods = now.since(since).as_nanos() / probing.prober.settings().period.as_nanos();
                    probing.count_successes(&mut counts, pod.replica_set, periods);
                }
            }
        }
        counts
    }

    /// Puts a probe to sleep if it would only repeat itself. It must just have succeeded, or be a passed startup probe.
    /// Where probes may not sleep, it is marked as steady instead.
    pub(super) fn try_to_sleep(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8) {
        let Some(record) = self.cluster.pods.get_mut(pod) else { return };
        let is_healthy = record.ready && record.is_active() && !self.chaos.links().are_disturbed();
        let probing = &mut record.probes[usize::from(probe)];
        let container = &record.containers[probing.container];

        let prober = &probing.prober;
        let is_steady = prober.kind() == ProbeKind::Startup
            || probing.check == ProbeCheck::Listening && prober.streak() >= prober.settings().success_threshold;
        if !is_healthy || !is_steady || container.state() != Container::Running || !container.listens() {
            return;
        }

        if !self.cluster.idle.is_allowed {
            probing.is_steady = self.fast_path;
        } else if let Some(timer) = probing.timer.take() {
            cx.cancel(timer);
            probing.asleep_since = Some(cx.now);
        }
    }

    /// Reports the success of a probe that could sleep, without running it. Returns false for any other probe.
    #[inline(always)]
    pub(super) fn repeat_steady_probe(&mut self, cx: &mut Cx<'_, World>, pod: PodId, probe: u8) -> bool {
        let record = &mut self.cluster.pods[pod];
        let probing = &mut record.probes[usize::from(probe)];
        probing.is_steady &= record.ready && !self.chaos.links().are_disturbed();
        if !probing.is_steady {
            return false;
        }

        probing.timer = Some(cx.after(probing.prober.settings().period, Event::Probe { pod, probe }));
        if probing.is_counted() {
            cx.emit(Fact::Probed { replica_set: record.replica_set, kind: probing.prober.kind(), ok: true });
        }
        true
    }
}

impl Cluster {
    /// Resumes the sleeping and the steady probes of a pod. One that is due at this instant has yet to run.
    pub(in crate::cluster) fn wake_probes(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.idle.wake_autoscaler();
        let Some(record) = self.pods.get_mut(pod) else { return };

        for (probe, probing) in (0..).zip(&mut record.probes) {
            probing.is_steady = false;
            let Some(since) = probing.asleep_since.take() else { continue };
            let period = probing.prober.settings().period;
            let periods = cx.now.since(since).as_nanos().saturating_sub(1) / period.as_nanos();

            probing.count_successes(&mut self.slept_probes, record.replica_set, periods);
            probing.timer = Some(cx.at(since + period * (periods + 1), Event::Probe { pod, probe }));
        }
    }

    pub(crate) fn wake_all_probes(&mut self, cx: &mut Cx<'_, World>) {
        if self.idle.is_allowed {
            for pod in Vec::from_iter(self.pods.ids()) {
                self.wake_probes(cx, pod);
            }
        }
    }
}
