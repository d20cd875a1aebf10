//! CPU: nodes, the control groups of their pods, and the runnable threads in those groups.
//!
//! A thread runs at full speed unless its pod has more runnable threads than cores, the pod has spent its quota for the
//! current period, or the node is saturated. If none of these can happen to a replica, it has no control group, and
//! each of its workers has a core of its own. A core that runs an event loop is not time-shared: it runs each job to
//! completion.
//!
//! Sources: "CFS Bandwidth Control" in the Linux documentation, and the kubelet's `MilliCPUToShares` and
//! `MilliCPUToQuota`.
//!
//! Not modelled: time slices and context switches, the per-CPU slices of a quota, burst, the cgroups of QoS classes,
//! the coarser weights of cgroup v2, and the CPU use of system daemons.

mod cgroup;
mod host_cache_prefetch;
mod scheduler;
mod settings;
#[cfg(test)]
mod tests;
mod usage;

use gameday_algorithms::ids::{ComponentId, ReplicaId, ServiceId, TaskId};
use gameday_algorithms::place::NodeId;
pub use settings::{CpuSettings, ProcessWarmUp};
use sim_core::sim::Cx;
use sim_core::{Cores, EventHandle, SimDuration, Time};
pub use usage::CpuUsage;
pub(crate) use usage::float;

use self::cgroup::{CORE, Cgroup, Counters, Quota};
use self::scheduler::{Scheduler, Slot};
use self::usage::History;
use crate::world::{Event, World};

/// The kubelet's default `cpuCFSQuotaPeriod`.
const PERIOD: SimDuration = SimDuration::from_millis(100);
/// The smallest quota that the kernel accepts.
const QUOTA_MIN: SimDuration = SimDuration::from_millis(1);

/// What a runnable thread works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Task(TaskId),
    /// The start-up of the process. It is complete when the last of its threads ends.
    Startup {
        is_last: bool,
    },
    /// A thread of the sidecar or init container with this index.
    Sidecar(u8, SidecarJob),
    /// A thread of a `CpuStress` fault, which never ends.
    Stress,
    /// The work with this id of a component whose data the replica hosts.
    Component(ComponentId, u32),
}

/// What a thread of a sidecar or init container works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SidecarJob {
    Request(TaskId),
    Startup,
    Background,
}

/// The control group of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CgroupId {
    host: u32,
    slot: Slot,
}

/// The parameters for creating a control group.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CgroupSpec {
    /// The pod's node and that node's CPU capacity, if the pod shares a node with other pods.
    pub(crate) node: Option<(NodeId, Cores)>,
    pub(crate) request: Cores,
    pub(crate) limit: Option<Cores>,
    /// The number of threads that can run at once.
    pub(crate) cores: Option<u32>,
    /// Whether jobs beyond `cores` wait their turn, instead of sharing the cores.
    pub(crate) is_event_loop: bool,
    /// A random number that sets the offset of the CFS periods, because the kernel starts each cgroup's periods at a
    /// random offset.
    pub(crate) phase: u64,
    /// Whether this cgroup belongs to a sidecar, an init container or a stressor, whose CPU usage is not in the
    /// replica's gauge.
    pub(crate) is_sidecar: bool,
}

/// A replica's CPU usage, as (whole cores, millionths of a core). For example, 2.5 cores is `(2, 500_000)`.
pub(crate) type Usage = (u64, u32);

#[derive(Clone, Debug)]
struct Member {
    replica: ReplicaId,
    service: ServiceId,
    spec: CgroupSpec,
    /// The cgroup's usage counters at the last metrics sample.
    sampled: Counters,
}

#[derive(Clone, Debug)]
struct Host {
    scheduler: Scheduler<Job>,
    /// The owner of each control group, indexed by its slot in the scheduler.
    members: Vec<Option<Member>>,
    /// For each slot, the event to schedule when its group is the next to need an update. It is kept apart from
    /// `members`, so that a request does not load those.
    events: Vec<Event>,
    /// The node's pending timer, with its time and the cgroup that it updates.
    timer: Option<(EventHandle, (Time, Slot))>,
}

/// The CPUs of all nodes that have control groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cpus {
    hosts: Vec<Host>,
    free: Vec<u32>,
    /// The index into `hosts` of each shared node that has pods, by node id.
    by_node: Vec<Option<u32>>,
    history: History,
    /// Tasks whose threads have dropped below full speed, each with the time at which it would otherwise be done.
    delayed: Vec<(TaskId, Time)>,
}

impl Host {
    #[inline(always)]
    fn set_timer(&mut self, cx: &mut Cx<'_, World>, next: Option<(Time, Slot)>) {
        if let Some((event, pending)) = self.timer {
            if Some(pending) == next {
                return;
            }
            cx.cancel(event);
        }
        self.timer = None;
        if let Some((due, slot)) = next {
            self.timer = Some((cx.at(due.max(cx.now), self.events[slot as usize]), (due, slot)));
        }
    }
}

impl CgroupSpec {
    /// Returns the cgroup's maximum CPU rate and CFS quota while a fault leaves it only the fraction `left` of its CPU.
    fn limits(&self, left: f64) -> (u64, Option<SimDuration>) {
        let milli = |cores: u32| (f64::from(cores) * 1_000.0 * left).ceil() as u64;
        let max_rate = self.cores.map_or(if left > 0.0 { u64::MAX } else { 0 }, |cores| milli(cores) * (CORE / 1_000));
        // Let the fault reduce the CFS quota only if `cores` is set. Without `cores`, the fault makes each thread's
        // work take longer, which already uses up the quota faster.
        let left = if self.cores.is_some() && left > 0.0 { left } else { 1.0 };
        (max_rate, self.limit.map(|limit| PERIOD.scale(limit.as_milli() as f64 / 1e3 * left).max(QUOTA_MIN)))
    }
}

impl Cpus {
    /// Creates the control group of a replica. Returns `None` if nothing could ever delay its threads.
    pub(crate) fn create(&mut self, now: Time, owner: (ReplicaId, ServiceId), spec: CgroupSpec) -> Option<CgroupId> {
        if spec.node.is_none() && spec.limit.is_none() && spec.cores.is_none() {
            return None;
        }
        let host = match spec.node {
            None => self.new_host(u64::MAX),
            Some((node, cores)) => {
                let index = node.0 as usize;
                self.by_node.resize(self.by_node.len().max(index + 1), None);
                let capacity = cores.as_milli().saturating_mul(CORE / 1_000);
                let host = self.by_node[index].unwrap_or_else(|| self.new_host(capacity));
                *self.by_node[index].insert(host)
            }
        };
        let weight = (spec.request.as_milli().saturating_mul(1_024) / 1_000).clamp(2, 262_144);
        let (max_rate, runtime) = spec.limits(1.0);
        let offset = spec.phase % PERIOD.as_nanos();
        let period_end = now + SimDuration::from_nanos(offset);
        let quota = runtime.map(|runtime| Quota { runtime, period: PERIOD, period_end });
        let Host { scheduler, members, events, .. } = &mut self.hosts[host as usize];
        let mut group = Cgroup::new(weight, max_rate, quota);
        if let Some(loops) = spec.cores.filter(|_| spec.is_event_loop) {
            group.threads_max = loops as usize;
        }
        let slot = scheduler.add(group);
        members.reserve_exact(usize::from(members.is_empty()));
        members.resize(members.len().max(slot as usize + 1), None);
        let timer = if spec.is_sidecar { Event::ShareWithSidecar { host } } else { Event::Share(owner.0) };
        events.resize(members.len(), timer);
        events[slot as usize] = timer;
        members[slot as usize] =
            Some(Member { replica: owner.0, service: owner.1, spec, sampled: Counters::default() });
        Some(CgroupId { host, slot })
    }

    fn new_host(&mut self, capacity: u64) -> u32 {
        let host = Host { scheduler: Scheduler::new(capacity), members: Vec::new(), events: Vec::new(), timer: None };
        let Some(index) = self.free.pop() else {
            self.hosts.push(host);
            return self.hosts.len() as u32 - 1;
        };
        self.hosts[index as usize] = host;
        index
    }

    /// Removes a control group that has no threads.
    pub(crate) fn remove(&mut self, id: CgroupId) {
        let Host { scheduler, members, .. } = &mut self.hosts[id.host as usize];
        let member = members[id.slot as usize].take().expect("a control group is removed once");
        if !member.spec.is_sidecar {
            self.history
                .add(member.service, CpuUsage::between(&member.sampled, scheduler.group(id.slot).latest_counters()));
        }
        if scheduler.remove(id.slot) {
            self.free.push(id.host);
            member.spec.node.into_iter().for_each(|(node, _)| self.by_node[node.0 as usize] = None);
        }
    }

    /// Makes a thread runnable, or queues its job for an event loop. Call [`Cpus::reschedule`] afterwards.
    #[inline(always)]
    pub(crate) fn start(&mut self, now: Time, id: CgroupId, job: Job, work: SimDuration) {
        let group = self.hosts[id.host as usize].scheduler.change(now, id.slot);
        let is_delayed = if group.is_full() {
            group.enqueue(job, work);
            true
        } else {
            group.push(job, work);
            group.is_slow
        };
        if let (true, Job::Task(task)) = (is_delayed, job) {
            self.delayed.push((task, now + work));
        }
    }

    /// The fast path of [`Cpus::start`] and [`Cpus::reschedule`], after which the group uses one core instead of none.
    /// Returns false if it does not apply.
    #[inline(always)]
    pub(crate) fn start_alone(&mut self, cx: &mut Cx<'_, World>, id: CgroupId, job: Job, work: SimDuration) -> bool {
        let host = &mut self.hosts[id.host as usize];
        let has_started = host.scheduler.start_alone(cx.now, id.slot, job, work);
        if has_started {
            host.set_timer(cx, host.scheduler.next());
        }
        has_started
    }

    /// The fast path of [`Cpus::finish`] and [`Cpus::reschedule`], after which the group uses no core instead of one.
    #[inline(always)]
    pub(crate) fn finish_alone(&mut self, cx: &mut Cx<'_, World>, id: CgroupId) -> Option<Job> {
        let host = &mut self.hosts[id.host as usize];
        host.timer.filter(|(_, (_, slot))| *slot == id.slot)?;
        let job = host.scheduler.finish_alone(cx.now, id.slot)?;

        host.timer = None;
        host.set_timer(cx, host.scheduler.next());
        Some(job)
    }

    /// Ends all threads of a group. Returns whether it had any; if so, call [`Cpus::reschedule`].
    pub(crate) fn stop(&mut self, now: Time, id: CgroupId) -> bool {
        let scheduler = &mut self.hosts[id.host as usize].scheduler;
        let has_threads = !scheduler.group(id.slot).is_idle();
        if has_threads {
            scheduler.change(now, id.slot).clear();
        }
        has_threads
    }

    /// Restricts a cgroup to the fraction `left` of its CPU; 0 pauses it. Returns whether its limits changed; if so,
    /// call [`Cpus::reschedule`].
    pub(crate) fn restrict(&mut self, now: Time, id: CgroupId, left: f64) -> bool {
        let (max_rate, runtime) = self.spec(id).limits(left);
        let scheduler = &mut self.hosts[id.host as usize].scheduler;
        let group = scheduler.group(id.slot);
        let is_changed = (group.max_rate, group.runtime()) != (max_rate, runtime);
        if is_changed {
            let group = scheduler.change(now, id.slot);
            group.max_rate = max_rate;
            runtime.into_iter().for_each(|runtime| group.set_runtime(runtime));
        }
        is_changed
    }

    /// Records whether a stressor uses up the CPU limit of a cgroup. Call [`Cpus::reschedule`] afterwards.
    pub(crate) fn set_exhausted(&mut self, now: Time, id: CgroupId, is_exhausted: bool) {
        self.hosts[id.host as usize].scheduler.change(now, id.slot).set_exhausted(now, is_exhausted);
    }

    /// Handles the CPU timer of the node that hosts cgroup `id`. Returns the cgroup that the timer was set for, and the
    /// job that has finished in it, if any. Call [`Cpus::reschedule`] for the returned cgroup afterwards.
    #[inline(always)]
    pub(crate) fn finish(&mut self, now: Time, id: CgroupId) -> (CgroupId, Option<Job>) {
        let Host { scheduler, timer, .. } = &mut self.hosts[id.host as usize];
        let (_, (_, slot)) = timer.take().expect("a node's timer is pending until it is handled");
        (CgroupId { slot, ..id }, scheduler.change(now, slot).pop_finished())
    }

    /// Reallocates a node's cores after one group has changed, reports the usage of each replica that is
    /// affected, and sets the node's timer.
    #[inline(always)]
    pub(crate) fn reschedule(&mut self, cx: &mut Cx<'_, World>, id: CgroupId, mut uses: impl FnMut(ReplicaId, Usage)) {
        let host = &mut self.hosts[id.host as usize];
        host.scheduler.plan(
            cx.now,
            id.slot,
            #[inline(always)]
            |slot, group| {
                group.report_delayed(|job, on_time| {
                    if let Job::Task(task) = job {
                        self.delayed.push((task, on_time));
                    }
                });
                let usage = (group.rate / CORE, (group.rate % CORE) as u32);
                let member = member(&host.members, slot);
                if !member.spec.is_sidecar {
                    uses(member.replica, usage);
                }
            },
        );
        host.set_timer(cx, host.scheduler.next());
    }

    /// Pops the next task whose thread has dropped below full speed, with the time at which it would have finished at
    /// full speed.
    #[inline]
    pub(crate) fn pop_delayed(&mut self) -> Option<(TaskId, Time)> {
        self.delayed.pop()
    }

    /// Fires the node's timer immediately if any slowed tasks are waiting to be reported. Used by callers that cannot
    /// call `pop_delayed` themselves.
    pub(crate) fn wake_for_delayed(&mut self, cx: &mut Cx<'_, World>, id: CgroupId) {
        let host = &mut self.hosts[id.host as usize];
        if let Some((_, slot)) = host.scheduler.next().filter(|_| !self.delayed.is_empty()) {
            host.set_timer(cx, Some((cx.now, slot)));
        }
    }

    pub(crate) fn spec(&self, id: CgroupId) -> &CgroupSpec {
        &member(&self.hosts[id.host as usize].members, id.slot).spec
    }

    /// Whether the threads of a group compete for CPU time, with each other or with those of other groups.
    pub(crate) fn is_scarce(&self, id: CgroupId) -> bool {
        let spec = self.spec(id);
        let group = self.hosts[id.host as usize].scheduler.group(id.slot);
        spec.cores.is_some() || spec.limit.is_some() || group.rate < group.demand
    }

    /// The number of a group's jobs beyond its cores.
    pub(crate) fn queue_length(&self, id: CgroupId) -> usize {
        let jobs = self.hosts[id.host as usize].scheduler.group(id.slot).jobs();
        self.spec(id).cores.map_or(0, |cores| jobs.saturating_sub(cores as usize))
    }

    /// Returns a cgroup's CPU usage from its creation to its last update.
    pub(crate) fn usage(&self, id: CgroupId) -> CpuUsage {
        CpuUsage::between(&Counters::default(), self.hosts[id.host as usize].scheduler.group(id.slot).latest_counters())
    }

    /// Returns a cgroup's CPU usage from its creation to `now`.
    pub(crate) fn usage_at(&self, now: Time, id: CgroupId) -> CpuUsage {
        CpuUsage::between(&Counters::default(), &self.hosts[id.host as usize].scheduler.group(id.slot).counters(now))
    }

    /// Returns the sidecar cgroup that an [`Event::ShareWithSidecar`] was set for, and the replica in whose pod the
    /// sidecar runs.
    pub(crate) fn due_sidecar(&self, host: u32) -> (CgroupId, ReplicaId) {
        let Host { members, timer, .. } = &self.hosts[host as usize];
        let (_, (_, slot)) = timer.expect("a node's timer is pending until it is handled");
        (CgroupId { host, slot }, member(members, slot).replica)
    }

    /// Records the extra CPU time that a request needs because its process is warming up.
    pub(crate) fn count_warm_up(&mut self, service: ServiceId, extra: SimDuration) {
        self.history.add(service, CpuUsage { warm_up: extra.as_secs_f64(), ..CpuUsage::default() });
    }

    /// Appends the statistics since the previous sample to the history.
    pub(crate) fn sample(&mut self, now: Time) {
        let mut pods = Vec::new();
        for Host { scheduler, members, .. } in &mut self.hosts {
            pods.clear();
            for (slot, member) in (0..).zip(members).filter_map(|(slot, member)| Some((slot, member.as_mut()?))) {
                let counters = scheduler.group(slot).counters(now);
                let usage = CpuUsage::between(&std::mem::replace(&mut member.sampled, counters), &counters);
                pods.push((member.service, usage, member.spec.is_sidecar));
            }
            for &(service, usage, _) in pods.iter().filter(|(.., is_sidecar)| !is_sidecar) {
                let others = pods.iter().filter(|(other, of_other, _)| *other != service && of_other.used > 0.0);
                let busiest = || others.max_by(|(_, first, _), (_, other, _)| first.used.total_cmp(&other.used));
                let neighbour = (usage.starved > 0.0).then(busiest).flatten().map(|(other, ..)| *other);
                self.history.add(service, CpuUsage { neighbour, ..usage });
            }
        }
        self.history.close(now);
    }

    pub(crate) fn history(&self) -> &[(Time, ServiceId, CpuUsage)] {
        &self.history.samples
    }
}

fn member(members: &[Option<Member>], slot: Slot) -> &Member {
    members[slot as usize].as_ref().expect("a control group has a replica")
}
