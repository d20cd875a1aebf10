//! Connects replicas to the [CPU model](crate::cpu), and keeps their CPU usage gauges.

use gameday_algorithms::ids::ReplicaId;
use gameday_algorithms::place::NodeId;
use sim_core::sim::Cx;
use sim_core::stats::TimeWeighted;
use sim_core::{Cores, SimDuration, Time};

use super::discipline::Discipline;
use super::{Replica, Servers, Service};
use crate::cpu::{CgroupId, CgroupSpec, Job, Usage};
use crate::world::World;

/// The maximum number of threads that run a process's start-up.
const STARTUP_THREADS_MAX: u32 = 1_024;

/// The cgroup parameters that come from a pod's node and pod template.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PodCpu {
    /// The pod's node and that node's CPU capacity, if the pod shares a node with other pods.
    pub(crate) node: Option<(NodeId, Cores)>,
    pub(crate) request: Cores,
    pub(crate) limit: Option<Cores>,
    /// A CPU limit as a fraction of the replica's cores.
    pub(crate) share: Option<f64>,
    /// A random number that sets the phase of the control group's quota periods.
    pub(crate) phase: u64,
}

impl Service {
    /// Returns the number of cores that a replica's requests share, or `None` if each worker has a dedicated core.
    pub(crate) fn shared_cores(&self) -> Option<u32> {
        match self.settings.discipline {
            Discipline::Sharing { cores } => Some(cores),
            _ => self.cpu.cores.or(self.cpu.event_loop.then_some(1)),
        }
    }
}

impl Replica {
    /// The number of threads that can run at once. `None` if it is unlimited.
    pub(crate) fn cores(&self) -> Option<u32> {
        self.shared_cores.or(Some(self.workers).filter(|workers| *workers < u32::MAX))
    }

    /// Changes the CPU usage of the replica and of its service.
    ///
    /// The gauges hold integers, so a fraction of a core is accounted for when the usage next changes: half a core for
    /// 2 s is recorded as one core for 1 s.
    #[inline(always)]
    fn set_usage(&mut self, now: Time, total: &mut TimeWeighted, (cores, fraction): Usage) {
        if self.part_core.1 | fraction > 0 {
            self.set_part_core(now, total, fraction);
        }
        let earlier = self.working.value();
        if cores == earlier + 1 {
            total.rise(now);
            self.working.rise(now);
        } else if cores + 1 == earlier {
            total.fall(now);
            self.working.fall(now);
        } else if cores != earlier {
            total.set(now, total.value() - earlier + cores);
            self.working.set(now, cores);
        }
    }

    #[inline(never)]
    fn set_part_core(&mut self, now: Time, total: &mut TimeWeighted, fraction: u32) {
        let (since, earlier) = std::mem::replace(&mut self.part_core, (now, fraction));
        if earlier > 0 {
            let until = since + now.since(since).scale(f64::from(earlier) / 1e6);
            for gauge in [&mut self.working, total] {
                gauge.rise(since);
                gauge.fall(until);
            }
        }
    }
}

impl Servers {
    /// Creates the cgroup for a replica's new pod, unless nothing can limit the pod's CPU.
    pub(crate) fn attach_cpu(&mut self, now: Time, id: ReplicaId, pod: PodCpu) {
        self.detach_cpu(id);
        let replica = &mut self.replicas[id];
        let service = &self.services[replica.service];
        replica.shared_cores = service.shared_cores();
        let of_share = pod.share.zip(replica.cores()).map(|(share, cores)| (share * f64::from(cores) * 1e3) as u64);
        let limit = pod.limit.or(of_share.map(Cores::milli));
        let PodCpu { node, request, phase, .. } = pod;
        let cores = replica.shared_cores;
        let is_event_loop = service.cpu.event_loop;
        let spec = CgroupSpec { node, request, limit, cores, is_event_loop, phase, is_sidecar: false };
        replica.cgroup = self.cpus.create(now, (id, replica.service), spec);
    }

    /// Removes the control group of a replica whose process has ended.
    pub(super) fn detach_cpu(&mut self, id: ReplicaId) {
        self.replicas[id].warming_since = None;
        self.replicas[id].cgroup.take().into_iter().for_each(|cgroup| self.cpus.remove(cgroup));
    }

    /// Starts a thread in a cgroup. The caller must then collect the tasks that this slows down, with `pop_delayed`.
    #[inline(always)]
    pub(crate) fn start_job(&mut self, cx: &mut Cx<'_, World>, cgroup: CgroupId, job: Job, work: SimDuration) {
        self.cpus.start(cx.now, cgroup, job, work);
        self.reschedule(cx, cgroup);
    }

    /// Starts the CPU work of a process's start-up. It runs one thread for each whole core that the pod requests and
    /// can use, with a minimum of one. Each thread needs `duration` of CPU time.
    pub(crate) fn start_up(&mut self, cx: &mut Cx<'_, World>, id: ReplicaId, cgroup: CgroupId, duration: SimDuration) {
        let usable = self.replicas[id].cores().unwrap_or(u32::MAX).min(STARTUP_THREADS_MAX);
        let threads = (self.cpus.spec(cgroup).request.as_milli() / 1_000).clamp(1, usable.into());
        for thread in 1..=threads {
            self.cpus.start(cx.now, cgroup, Job::Startup { is_last: thread == threads }, duration);
        }
        self.reschedule_and_wake(cx, cgroup);
    }

    /// The fast path of [`Servers::start_job`], for a replica that is idle. Returns false if it does not apply.
    #[inline(always)]
    pub(crate) fn start_job_alone(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: ReplicaId,
        job: Job,
        work: SimDuration,
    ) -> bool {
        let replica = &mut self.replicas[id];
        let Some(cgroup) = replica.cgroup.filter(|_| replica.working.value() == 0) else { return false };
        let has_started = self.cpus.start_alone(cx, cgroup, job, work);
        if has_started {
            replica.set_usage(cx.now, &mut self.services[replica.service].levels.working, (1, 0));
        }
        has_started
    }

    /// The fast path of [`Servers::finish_job`], for a replica that becomes idle.
    #[inline(always)]
    pub(crate) fn finish_job_alone(&mut self, cx: &mut Cx<'_, World>, id: ReplicaId) -> Option<Job> {
        let replica = &mut self.replicas[id];
        let cgroup = replica.cgroup.filter(|_| replica.working.value() == 1)?;
        let job = self.cpus.finish_alone(cx, cgroup)?;
        replica.set_usage(cx.now, &mut self.services[replica.service].levels.working, (0, 0));
        Some(job)
    }

    /// Handles the CPU timer of a replica's node, and returns the replica's job that has finished, if any. The caller
    /// must then collect the slowed tasks with `pop_delayed`.
    #[inline(always)]
    pub(crate) fn finish_job(&mut self, cx: &mut Cx<'_, World>, id: ReplicaId) -> Option<Job> {
        let cgroup = self.replicas[id].cgroup.expect("only a control group with threads sets a CPU timer");
        let (due, job) = self.cpus.finish(cx.now, cgroup);
        self.reschedule(cx, due);
        job
    }

    /// Ends all CPU work of a replica.
    pub(crate) fn stop_jobs(&mut self, cx: &mut Cx<'_, World>, id: ReplicaId) {
        match self.replicas[id].cgroup {
            Some(cgroup) if self.cpus.stop(cx.now, cgroup) => self.reschedule_and_wake(cx, cgroup),
            Some(_) => {}
            None => self.set_busy_cores(cx.now, id, 0),
        }
    }

    /// Sets the CPU usage of a replica that has no control group.
    pub(crate) fn set_busy_cores(&mut self, now: Time, id: ReplicaId, cores: u64) {
        let (replica, service) = self.with_service(id);
        if !replica.defer_busy_cores(cores) {
            replica.set_usage(now, &mut service.levels.working, (cores, 0));
        }
    }

    /// Restricts a replica's cgroup, if it has one, to the fraction `left` of its CPU. 0 pauses the cgroup.
    pub(super) fn restrict_cpu(&mut self, cx: &mut Cx<'_, World>, id: ReplicaId, left: f64) {
        if let Some(cgroup) = self.replicas[id].cgroup
            && self.cpus.restrict(cx.now, cgroup, left)
        {
            self.reschedule_and_wake(cx, cgroup);
        }
    }

    /// Reallocates a node's CPU. If that slows any tasks down, fires the node's timer at once so that its handler
    /// records them.
    #[inline(never)]
    pub(crate) fn reschedule_and_wake(&mut self, cx: &mut Cx<'_, World>, cgroup: CgroupId) {
        self.reschedule(cx, cgroup);
        self.cpus.wake_for_delayed(cx, cgroup);
    }

    #[inline(always)]
    fn reschedule(&mut self, cx: &mut Cx<'_, World>, cgroup: CgroupId) {
        let Servers { services, replicas, cpus } = self;
        let now = cx.now;
        cpus.reschedule(
            cx,
            cgroup,
            #[inline(always)]
            |id, usage| {
                let replica = &mut replicas[id];
                replica.set_usage(now, &mut services[replica.service].levels.working, usage);
            },
        );
    }

    /// The CPU time that `work` takes on a replica that may still be warming up.
    #[cold]
    pub(crate) fn while_warming_up(&mut self, now: Time, id: ReplicaId, work: SimDuration) -> SimDuration {
        let (replica, service) = self.with_service(id);
        let warm_up = service.cpu.warm_up.zip(replica.warming_since);
        let Some(factor) = warm_up.and_then(|(warm_up, since)| warm_up.factor(since, now)) else {
            replica.warming_since = None;
            return work;
        };
        let service = replica.service;
        let slowed = work.scale(factor);
        self.cpus.count_warm_up(service, slowed.saturating_sub(work));
        slowed
    }

    /// The fraction of its cores that a replica can use on average under its CPU limit.
    pub(crate) fn cpu_share(&self, id: ReplicaId) -> f64 {
        let replica = &self.replicas[id];
        let limit = replica.cgroup.and_then(|cgroup| self.cpus.spec(cgroup).limit);
        let cores = f64::from(replica.cores().unwrap_or(1));
        limit.map_or(1.0, |limit| (limit.as_milli() as f64 / 1e3 / cores).min(1.0))
    }

    /// The cumulative CPU time of a replica, stress included, in nanoseconds.
    pub(crate) fn cpu_time(&self, now: Time, id: ReplicaId) -> u128 {
        self.replicas[id].cpu_time(now, &self.cpus)
    }

    /// Brings the CPU usage gauges up to date, before they are read.
    pub(crate) fn update_cpu_gauges(&mut self, now: Time) {
        for replica in (&mut self.replicas).into_iter().filter(|replica| replica.part_core.1 > 0) {
            let usage = (replica.working.value(), replica.part_core.1);
            replica.set_usage(now, &mut self.services[replica.service].levels.working, usage);
        }
    }
}
