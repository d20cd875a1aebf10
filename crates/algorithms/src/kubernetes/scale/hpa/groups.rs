//! Decides which pods' metric samples count.
//!
//! The CPU usage of a starting pod does not reflect its load, and a terminating pod no longer serves traffic. The rules
//! follow `groupPods` in replica_calculator.go, and the first match applies.

use sim_core::{SimDuration, Time};

use crate::kubernetes::pod::Phase;
use crate::kubernetes::scale::input::{PodReading, PodSample};

/// The settings that decide whether a pod counts as still starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Startup {
    /// The time after a pod starts in which its CPU sample counts only if it was taken after the pod became ready.
    pub cpu_initialization: SimDuration,
    /// The period after a pod starts in which readiness changes are attributed to startup. If a pod is unready and its
    /// readiness last changed in this period, it counts as never having been ready.
    pub initial_readiness_delay: SimDuration,
}

/// The pods grouped by how their samples are treated, as indices into the list of pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Groups {
    /// The pods whose samples count.
    pub ready: Vec<usize>,
    /// The pods that are pending or still starting.
    pub unready: Vec<usize>,
    /// The pods without a sample.
    pub missing: Vec<usize>,
    /// The pods that are terminating or have failed.
    pub ignored: Vec<usize>,
}

impl Startup {
    /// Groups the pods. `check_readiness` is set only for CPU metrics.
    pub fn group(&self, now: Time, pods: &[PodReading], check_readiness: bool) -> Groups {
        let mut groups = Groups::default();
        for (index, pod) in pods.iter().enumerate() {
            let group = match pod.sample {
                _ if pod.deleting || pod.phase == Phase::Failed => &mut groups.ignored,
                _ if pod.phase == Phase::Pending => &mut groups.unready,
                None => &mut groups.missing,
                Some(sample) if check_readiness && self.is_starting(now, pod, sample) => &mut groups.unready,
                Some(_) => &mut groups.ready,
            };
            group.push(index);
        }
        groups
    }

    /// Whether the sample reflects the pod's startup rather than its load.
    fn is_starting(&self, now: Time, pod: &PodReading, sample: PodSample) -> bool {
        let (Some(ready), Some(started)) = (pod.ready, pod.started) else { return true };
        let changed = pod.ready_changed.unwrap_or(Time::ZERO);
        if started + self.cpu_initialization > now {
            return !ready || sample.at < changed + sample.window;
        }
        !ready && started + self.initial_readiness_delay > changed
    }
}
