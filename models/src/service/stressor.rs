//! The process that a `CpuStress` fault adds to a container.
//!
//! It runs at a fixed rate in a control group of its own, so it competes for its node's cores and needs no events. Its
//! CPU time counts as the container's.

use gameday_algorithms::ids::{PodId, ReplicaId};
use sim_core::sim::Cx;
use sim_core::{Cores, SimDuration, Time};

use super::{Replica, Servers};
use crate::cpu::{CgroupId, CgroupSpec, CpuUsage, Cpus, Job};
use crate::world::World;

/// More CPU time than any run has.
const ENDLESS: SimDuration = SimDuration::from_nanos(u64::MAX / 4);
const CORES_MAX: f64 = 1_024.0;
/// A stressor that takes this share of a CPU limit would take more if it could, so it is throttled.
const EXHAUSTING: f64 = 0.985;

/// The stress on one container.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stressor {
    cgroup: Option<CgroupId>,
    /// The share of a busy thread's time that belongs to the stressor, if the stress stretches the container's work.
    overlap: f64,
    /// The busy time of the container's threads, and its CPU time, at the latest change. Both are in nanoseconds.
    busy: u128,
    used: u128,
}

/// A container, as its stressor sees it.
pub(crate) struct Stressed {
    /// The fraction of the container's CPU that the stress takes.
    pub(crate) share: f64,
    /// The limits of the container. `cores` is its number of threads.
    pub(crate) spec: CgroupSpec,
    pub(crate) cgroup: Option<CgroupId>,
    /// Whether the stress makes work take longer, instead of capping the container's control group.
    pub(crate) stretches_work: bool,
    /// The busy time of the container's threads so far, in nanoseconds.
    pub(crate) busy: u128,
}

impl Stressor {
    /// The CPU time of a container whose own threads have been `busy` for so long, in nanoseconds.
    pub(crate) fn cpu_time(&self, now: Time, cpus: &Cpus, busy: u128) -> u128 {
        let stress = self.cgroup.map_or(0.0, |cgroup| cpus.usage_at(now, cgroup).used * 1e9);
        self.used + (stress + busy.saturating_sub(self.busy) as f64 * (1.0 - self.overlap)) as u128
    }

    /// Starts, changes or stops the stress on a container in the pod of `replica`.
    fn update(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers, replica: ReplicaId, container: Stressed) {
        let Stressed { share, spec, cgroup, stretches_work, busy } = container;
        self.used = self.cpu_time(cx.now, &servers.cpus, busy);
        self.busy = busy;
        self.overlap = if stretches_work { share } else { 0.0 };

        if let Some(cgroup) = self.cgroup.take() {
            servers.cpus.stop(cx.now, cgroup);
            servers.reschedule_and_wake(cx, cgroup);
            servers.cpus.remove(cgroup);
        }

        let limits = [spec.limit, spec.node.map(|(_, cores)| cores)].into_iter().flatten();
        let usable =
            limits.map(|cores| cores.as_milli() as f64 / 1e3).chain(spec.cores.map(f64::from)).reduce(f64::min);
        let rate = (share * usable.unwrap_or(1.0)).clamp(1e-3, CORES_MAX);
        if let Some((cgroup, limit)) = cgroup.zip(spec.limit) {
            servers.cpus.set_exhausted(cx.now, cgroup, rate * 1e3 > EXHAUSTING * limit.as_milli() as f64);
            servers.reschedule_and_wake(cx, cgroup);
        }
        if share == 0.0 {
            return;
        }

        let threads = rate.ceil() as u32;
        let request = Cores::milli((spec.request.as_milli() as f64 * share) as u64);

        let spec =
            CgroupSpec { node: spec.node, request, cores: Some(threads), is_sidecar: true, ..CgroupSpec::default() };
        let owner = (replica, servers[replica].service);
        let cgroup = servers.cpus.create(cx.now, owner, spec).expect("a control group with cores is created");
        servers.cpus.restrict(cx.now, cgroup, rate / f64::from(threads));
        for _ in 0..threads {
            servers.cpus.start(cx.now, cgroup, Job::Stress, ENDLESS);
        }
        servers.reschedule_and_wake(cx, cgroup);
        self.cgroup = Some(cgroup);
    }
}

impl Replica {
    /// The CPU time of the main containers that have run in this replica, in nanoseconds.
    pub(crate) fn cpu_time(&self, now: Time, cpus: &Cpus) -> u128 {
        let busy = self.working.integral(now);
        self.stressor.as_ref().map_or(busy, |stressor| stressor.cpu_time(now, cpus, busy))
    }
}

impl Servers {
    /// The counters of a replica's control group, including the periods in which only its stressor ran.
    pub(crate) fn cpu_usage_at(&self, now: Time, replica: ReplicaId) -> CpuUsage {
        self[replica].cgroup.map(|cgroup| self.cpus.usage_at(now, cgroup)).unwrap_or_default()
    }
}

impl World {
    /// Matches a container's stressor to its faults. The stressor runs only while the container does.
    pub(crate) fn update_stressor(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        let Some(id) = self.cluster[pod].replica else { return };
        let replica = &self.servers[id];
        let spec = replica.cgroup.map(|cgroup| *self.servers.cpus.spec(cgroup)).unwrap_or_default();
        let runs = self.cluster[pod].containers[container].runs();

        let (mut stressed, stressor) = match self.cluster.sidecar_mut(pod, container) {
            Some(sidecar) => (sidecar.as_stressed(cx.now, &self.servers, spec), sidecar.stressor.take()),
            None => {
                let stressed = Stressed {
                    share: replica.condition.as_ref().map_or(0.0, |condition| 1.0 - condition.cpu_left()),
                    spec: CgroupSpec { cores: replica.cores(), ..spec },
                    cgroup: replica.cgroup,
                    stretches_work: replica.shared_cores.is_none(),
                    busy: replica.working.integral(cx.now),
                };
                (stressed, self.servers[id].stressor.take())
            }
        };
        if !runs {
            stressed.share = 0.0;
        }
        if stressor.is_none() && stressed.share == 0.0 {
            return;
        }

        let mut stressor = stressor.unwrap_or_default();
        stressor.update(cx, &mut self.servers, id, stressed);
        self.servers.with_service(id).1.levels.was_stressed = true;
        match self.cluster.sidecar_mut(pod, container) {
            Some(sidecar) => sidecar.stressor = Some(stressor),
            None => self.servers[id].stressor = Some(stressor),
        }
    }
}
