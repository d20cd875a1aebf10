//! The process of a sidecar or init container: its CPU and memory use, and the requests that pass through it.
//!
//! A proxy works on each request once, before the main container receives it. Requests wait for the proxy's threads in
//! an unbounded queue, as on the event loops of Envoy's workers.
//!
//! Steady background CPU use is modelled as a thread that runs at a fixed rate in its own cgroup, so it needs no
//! events. This use counts towards the container's CPU limit, and is throttled if it exceeds the limit.
//!
//! Not modelled: the proxy's work for outgoing calls, and its routing, retries and timeouts.

use std::collections::VecDeque;
use std::sync::Arc;

use gameday_algorithms::ids::{InjectionId, PodId, ReplicaId, TaskId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::pod::container::ContainerTemplate;
use sim_core::sim::Cx;
use sim_core::{Bytes, Cores, Draw, RequestRng, SimDuration, Time};

use super::Cluster;
use crate::cpu::{CgroupId, CgroupSpec, CpuUsage, Job, SidecarJob};
use crate::service::stressor::{Stressed, Stressor};
use crate::service::{Effect, Servers};
use crate::world::World;

/// The CPU time of one background job. The job is restarted whenever it finishes, to model constant CPU use.
const BACKGROUND_WORK: SimDuration = SimDuration::from_secs(3_600);
const BACKGROUND_THREADS_MAX: u64 = 1_024;
/// No OOM kill is scheduled for a leak that takes more than this many hours to reach the memory limit, since no run is
/// that long.
const LEAK_HOURS_MAX: f64 = 1e6;

#[derive(Clone, Debug)]
pub(crate) struct Sidecar {
    template: Arc<ContainerTemplate>,
    index: u8,
    rng: RequestRng,
    /// The cgroup in which the container's startup and request processing run.
    cgroup: Option<CgroupId>,
    /// The cgroup in which the container's background threads run.
    background: Option<CgroupId>,
    serving: Vec<TaskId>,
    queue: VecDeque<(TaskId, SimDuration)>,
    /// The number of requests that the proxy has forwarded to the main container since it last started.
    forwarded: u64,
    effects: Vec<(InjectionId, Effect)>,
    /// The container's cumulative CPU statistics at the latest sample.
    sampled: CpuUsage,
    pub(crate) stressor: Option<Box<Stressor>>,
}

impl Cluster {
    /// The process of a pod's container. `None` for the main container.
    pub(crate) fn sidecar_mut(&mut self, pod: PodId, container: u8) -> Option<&mut Sidecar> {
        self.pods[pod].containers[container].sidecar.as_deref_mut()
    }
}

impl Sidecar {
    pub(super) fn new(template: Arc<ContainerTemplate>, index: u8, rng: RequestRng) -> Sidecar {
        let (cgroup, background, serving, queue, forwarded, effects, sampled) = Default::default();
        Sidecar {
            template,
            index,
            rng,
            cgroup,
            background,
            serving,
            queue,
            forwarded,
            effects,
            sampled,
            stressor: None,
        }
    }

    pub(super) fn template(&self) -> &ContainerTemplate {
        &self.template
    }

    fn threads(&self) -> u32 {
        self.template.threads.max(1)
    }

    /// The rate of the background thread, in millicores.
    fn background_rate(&self) -> u64 {
        self.template.usage.cpu.as_milli()
    }

    /// The CPU limit, if the background threads alone exceed it.
    fn exceeded_limit(&self) -> Option<Cores> {
        self.template.cpu_limit.filter(|limit| self.template.usage.cpu > *limit)
    }

    fn background_threads(&self) -> u32 {
        self.background_rate().div_ceil(1_000).min(BACKGROUND_THREADS_MAX) as u32
    }

    /// Creates this container's cgroups on the pod's node.
    pub(super) fn attach(
        &mut self,
        now: Time,
        servers: &mut Servers,
        replica: ReplicaId,
        node: Option<(NodeId, Cores)>,
    ) {
        let template = &self.template;
        let owner = (replica, servers[replica].service);
        let background = self.background_rate();
        let is_shared = template.work.is_some() && background > 0;
        let request = Cores::milli(template.cpu.unwrap_or_default().as_milli() / (1 + u64::from(is_shared)));
        let spec = CgroupSpec { node, request, phase: self.rng.next_u64(), is_sidecar: true, ..CgroupSpec::default() };
        if template.work.is_some() || template.startup_busy {
            let spent = if is_shared { background } else { 0 };
            let limit = template.cpu_limit.map(|limit| Cores::milli(limit.as_milli().saturating_sub(spent)));
            self.cgroup = servers.cpus.create(now, owner, CgroupSpec { limit, cores: Some(self.threads()), ..spec });
        }
        if background > 0 {
            let limit = self.exceeded_limit();
            let cores = Some(self.background_threads());
            self.background = servers.cpus.create(now, owner, CgroupSpec { limit, cores, ..spec });
        }
    }

    /// Removes this container's cgroups from the node.
    pub(super) fn detach(&mut self, servers: &mut Servers) {
        [self.cgroup.take(), self.background.take()].into_iter().flatten().for_each(|id| servers.cpus.remove(id));
    }

    fn run(&self, cx: &mut Cx<'_, World>, servers: &mut Servers, cgroup: CgroupId, job: SidecarJob, work: SimDuration) {
        servers.cpus.start(cx.now, cgroup, Job::Sidecar(self.index, job), work);
        servers.reschedule_and_wake(cx, cgroup);
    }

    /// Begins startup and returns its duration. If startup uses CPU, schedules a [`SidecarJob::Startup`] instead and
    /// returns `None`.
    pub(super) fn start_up(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers) -> Option<SimDuration> {
        let usual = self.template.startup.as_ref().map_or(SimDuration::ZERO, |startup| startup.draw(&mut self.rng));
        let Some(cgroup) = self.cgroup.filter(|_| self.template.startup_busy) else { return Some(usual) };
        self.run(cx, servers, cgroup, SidecarJob::Startup, self.slowed(usual));
        None
    }

    /// Decides at random, from the container's failure rate, whether this startup fails.
    pub(super) fn fails_startup(&mut self) -> bool {
        self.rng.chance(self.template.failure_rate)
    }

    /// Starts the background threads, if there are any.
    pub(super) fn start_background(&self, cx: &mut Cx<'_, World>, servers: &mut Servers) {
        let Some(cgroup) = self.background else { return };
        // Cap the background threads at their configured CPU usage, unless that exceeds the CPU limit. In that case
        // they can never catch up, so they run at full speed until they are throttled.
        if self.exceeded_limit().is_none() {
            // Subtract half a millicore to compensate for the rate being rounded up later.
            let share = (self.background_rate() as f64 - 0.5) / (1e3 * f64::from(self.background_threads()));
            servers.cpus.restrict(cx.now, cgroup, share.min(1.0));
        }
        (0..self.background_threads()).for_each(|_| self.run_background(cx, servers));
    }

    /// Starts one background thread.
    pub(super) fn run_background(&self, cx: &mut Cx<'_, World>, servers: &mut Servers) {
        let cgroup = self.background.expect("a container with background work has a control group");
        self.run(cx, servers, cgroup, SidecarJob::Background, BACKGROUND_WORK);
    }

    /// Stops all threads of the container. Returns the requests that it was processing or had queued.
    pub(super) fn stop(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers) -> Vec<TaskId> {
        for cgroup in [self.cgroup, self.background].into_iter().flatten() {
            if servers.cpus.stop(cx.now, cgroup) {
                servers.reschedule_and_wake(cx, cgroup);
            }
        }
        self.forwarded = 0;
        self.serving.drain(..).chain(self.queue.drain(..).map(|(task, _)| task)).collect()
    }

    /// The number of requests that this proxy is processing or has queued.
    pub(super) fn held(&self) -> usize {
        self.serving.len() + self.queue.len()
    }

    /// Accepts a request. Returns the CPU time that the request needs on a healthy proxy.
    pub(super) fn accept(
        &mut self,
        cx: &mut Cx<'_, World>,
        servers: &mut Servers,
        task: TaskId,
        rng: RequestRng,
    ) -> SimDuration {
        let work = self.template.work.as_ref().expect("only proxies accept requests");
        let work = work.draw(&mut rng.branch(super::containers::CONTAINER_RNG_BRANCH | u64::from(self.index)));
        self.queue.push_back((task, work));
        self.serve_next(cx, servers);
        work
    }

    /// Frees the thread that has worked on a request.
    pub(super) fn finish(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers, task: TaskId) {
        self.serving.retain(|other| *other != task);
        self.forwarded += 1;
        self.serve_next(cx, servers);
    }

    fn serve_next(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers) {
        if self.serving.len() < self.threads() as usize
            && let Some((task, work)) = self.queue.pop_front()
        {
            self.serving.push(task);
            let cgroup = self.cgroup.expect("a proxy has a control group");
            self.run(cx, servers, cgroup, SidecarJob::Request(task), self.slowed(work));
        }
    }

    pub(super) fn add_effect(&mut self, injection: InjectionId, effect: Effect) {
        self.effects.push((injection, effect));
    }

    /// Removes the effects of a fault injection from this container. Returns whether there were any.
    pub(super) fn remove_effects(&mut self, injection: InjectionId) -> bool {
        let before = self.effects.len();
        self.effects.retain(|(by, _)| *by != injection);
        self.effects.len() < before
    }

    fn slowed(&self, work: SimDuration) -> SimDuration {
        self.effects.iter().fold(work, |work, (_, effect)| match effect {
            Effect::Slow(factor) => work.scale(*factor),
            Effect::Cpu(taken) => work.scale(1.0 / (1.0 - taken).max(1e-3)),
            _ => work,
        })
    }

    /// The container's memory use after its process has run for `age`. `behind` is the number of requests that the main
    /// container holds.
    pub(super) fn memory(&self, age: SimDuration, behind: u32) -> Bytes {
        let usage = &self.template.usage;
        let leaked = (usage.leak_per_hour.count() as f64 * age.as_secs_f64() / 3_600.0) as u64;
        // Count only requests that this proxy process forwarded: the main container may still hold some from before the
        // proxy restarted.
        let in_flight = self.held() as u64 + self.forwarded.min(behind.into());
        let requests = usage.memory_per_request.count().saturating_mul(in_flight);
        let taken = self.effects.iter().map(|(_, effect)| if let Effect::Memory(bytes) = effect { *bytes } else { 0 });
        Bytes::new(taken.chain([leaked, requests]).fold(usage.memory.count(), u64::saturating_add))
    }

    /// The time until the process exceeds its memory limit, if it ever does with its current requests.
    pub(super) fn time_to_limit(&self, age: SimDuration, behind: u32) -> Option<SimDuration> {
        let limit = self.template.memory_limit?.count();
        let Some(free) = limit.checked_sub(self.memory(age, behind).count()) else { return Some(SimDuration::ZERO) };
        let hours = (free as f64 + 1.0) / self.template.usage.leak_per_hour.count() as f64;
        (hours < LEAK_HOURS_MAX).then(|| SimDuration::from_secs_f64(hours * 3_600.0))
    }

    /// This container's cumulative CPU statistics since the pod was bound to its node.
    pub(super) fn cpu_usage(&self, now: Time, servers: &Servers) -> CpuUsage {
        let [mut work, background] = [self.cgroup, self.background]
            .map(|cgroup| cgroup.map(|cgroup| servers.cpus.usage_at(now, cgroup)).unwrap_or_default());
        if let Some(stressor) = &self.stressor {
            work.used = stressor.cpu_time(now, &servers.cpus, (work.used * 1e9) as u128) as f64 / 1e9;
        }
        work.plus(background)
    }

    /// Describes this container to its stressor. `main` is the control group of the pod's main container.
    pub(crate) fn as_stressed(&self, now: Time, servers: &Servers, main: CgroupSpec) -> Stressed {
        let left =
            self.effects.iter().map(|(_, effect)| if let Effect::Cpu(share) = effect { 1.0 - share } else { 1.0 });
        let request = self.template.cpu.unwrap_or_default();
        Stressed {
            share: 1.0 - left.product::<f64>(),
            spec: CgroupSpec { request, limit: self.template.cpu_limit, cores: Some(self.threads()), ..main },
            cgroup: self.cgroup,
            stretches_work: true,
            busy: self.cgroup.map_or(0, |cgroup| (servers.cpus.usage_at(now, cgroup).used * 1e9) as u128),
        }
    }

    /// Returns this container's CPU statistics since it was last sampled, and starts a new interval.
    pub(super) fn sample(&mut self, now: Time, servers: &Servers) -> CpuUsage {
        let later = self.cpu_usage(now, servers);
        let earlier = std::mem::replace(&mut self.sampled, later);
        CpuUsage {
            periods: later.periods - earlier.periods,
            throttled_periods: later.throttled_periods - earlier.throttled_periods,
            used: later.used - earlier.used,
            throttled: later.throttled - earlier.throttled,
            starved: later.starved - earlier.starved,
            ..CpuUsage::default()
        }
    }
}
