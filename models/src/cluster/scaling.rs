//! Runs autoscalers: scrapes pod metrics, passes them on after a delay, and turns decisions into commands.

use gameday_algorithms::ids::{ComponentId, PodId, ReplicaSetId, ServiceId, WorkloadId};
use gameday_algorithms::pod::Resources;
use gameday_algorithms::scale::hpa::controller::Conditions;
use gameday_algorithms::scale::{Bounds, ContainerReading, Decision, PodReading, PodSample, Reading, Scale};
use sim_core::sim::Cx;
use sim_core::{Bytes, Cores, EventHandle, SimDuration, Time};

use super::container_resource_metrics::Scrape;
use super::containers::MAIN;
use super::decisions::Evaluation;
use super::metric_sources::{Observer, SignalView};
use super::{Cluster, Command};
use crate::world::{Event, Fact, World};

/// A metric that an autoscaler reads in addition to its pods' resource usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The requests per second that reach the autoscaler's own pods.
    OwnRate,
    /// The requests per second sent to a service.
    Rate(ServiceId),
    /// The requests that a service has queued or in progress, plus those that found no backend.
    Waiting(ServiceId),
    /// The unprocessed work items of a component, such as messages.
    Backlog(ComponentId),
    /// The requests per second that a workload sends.
    Workload(WorkloadId),
}

/// The state of a running autoscaler.
#[derive(Clone)]
pub(crate) struct Scaling {
    scale: Box<dyn Scale>,
    sources: Vec<Source>,
    /// What the autoscaler sees of each metric in `sources`.
    observers: Vec<Observer>,
    /// The cumulative count of each metric in `sources` when it was last read, for computing rates.
    counted: Vec<u64>,
    /// The time integral of each source's backlog when it was last read, in request-nanoseconds.
    integrals: Vec<u128>,
    last_read: Time,
    /// The timer for the next evaluation.
    timer: Option<EventHandle>,
}

impl Scaling {
    pub(crate) fn new(scale: Box<dyn Scale>, sources: Vec<Source>) -> Scaling {
        let counted = vec![0; sources.len()];
        let integrals = vec![0; sources.len()];
        let observers = vec![Observer::default(); sources.len()];
        Scaling { scale, sources, observers, counted, integrals, last_read: Time::ZERO, timer: None }
    }

    pub(super) fn hpa_status(&self) -> Option<(Bounds, Conditions)> {
        self.scale.hpa_status()
    }
}

impl World {
    /// Attaches an autoscaler to a replica set.
    ///
    /// To be called before the world starts.
    pub fn set_autoscaler(&mut self, id: ReplicaSetId, scale: Box<dyn Scale>, sources: Vec<Source>) {
        self.cluster.replica_sets[id].keeps_busy_pods = scale.keeps_busy_pods();
        self.cluster.replica_sets[id].scaling = Some(Scaling::new(scale, sources));
    }

    /// Sets how the first signals of a replica set's autoscaler reach it. Call this after
    /// [`set_autoscaler`](Self::set_autoscaler).
    pub fn set_signal_views(&mut self, id: ReplicaSetId, views: Vec<SignalView>) {
        let observers = self.cluster.replica_sets[id].scaling.iter_mut().flat_map(|scaling| &mut scaling.observers);
        observers.zip(views).for_each(|(observer, view)| observer.view = view);
    }

    pub(crate) fn start_scaling(&mut self, cx: &mut Cx<'_, World>) {
        if self.cluster.replica_sets.iter().all(|replica_set| replica_set.scaling.is_none()) {
            return;
        }
        self.cluster.is_scraped = true;
        self.scrape(cx);
        for id in self.cluster.replica_sets.ids() {
            self.schedule_autoscaler(cx, id);
        }
    }

    /// Replaces or removes the autoscaler of a replica set during the run.
    pub(crate) fn exchange_autoscaler(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: ReplicaSetId,
        scale: Option<(Box<dyn Scale>, Vec<Source>)>,
    ) {
        let before = self.cluster.replica_sets[id].scaling.take();
        if let Some(timer) = before.as_ref().and_then(|before| before.timer) {
            cx.cancel(timer);
        }
        self.cluster.replica_sets[id].keeps_busy_pods = scale.as_ref().is_some_and(|(own, _)| own.keeps_busy_pods());
        let Some((scale, sources)) = scale else { return };
        let mut scaling = Scaling::new(scale, sources);
        if let Some(before) = before.filter(|before| before.sources == scaling.sources) {
            scaling.observers = before.observers;
        }
        self.read(cx.now, id, &mut scaling);
        self.cluster.replica_sets[id].scaling = Some(scaling);
        if !std::mem::replace(&mut self.cluster.is_scraped, true) {
            self.scrape(cx);
        }
        self.schedule_autoscaler(cx, id);
    }

    /// Schedules the next evaluation of a replica set's autoscaler, if it has one.
    fn schedule_autoscaler(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        if let Some(scaling) = &mut self.cluster.replica_sets[id].scaling {
            scaling.timer = Some(cx.after(scaling.scale.period(), Event::Autoscale(id)));
        }
    }

    /// Scrapes the pod metrics of all replica sets whose autoscalers use them.
    pub(crate) fn scrape(&mut self, cx: &mut Cx<'_, World>) {
        let every = self.cluster.settings.metrics.every;
        let delay = self.cluster.settings.metrics.delay;
        self.servers.update_cpu_gauges(cx.now);
        for id in self.cluster.replica_sets.ids() {
            let scaling = self.cluster.replica_sets[self.cluster.head_of(id)].scaling.as_ref();
            if !scaling.is_some_and(|scaling| scaling.scale.looks_at_pods()) {
                continue;
            }
            for number in 0..self.cluster.replica_sets[id].pods.len() {
                let pod = self.cluster.replica_sets[id].pods[number];
                self.scrape_pod(cx.now, pod, delay);
            }
        }
        cx.after(every, Event::Scrape);
    }

    fn scrape_pod(&mut self, now: Time, pod: PodId, delay: SimDuration) {
        for container in self.cluster.pods[pod].containers.ids() {
            let record = &self.cluster.pods[pod];
            let own = &record.containers[container];
            let scrape =
                record.replica.filter(|_| own.runs() && !self.cluster.is_on_cut_off_node(pod)).map(|replica| {
                    let replica = &self.servers[replica];
                    let cpu = match &own.sidecar {
                        Some(sidecar) => (sidecar.cpu_usage(now, &self.servers).used * 1e9) as u128,
                        None => replica.cpu_time(now, &self.servers.cpus),
                    };
                    let memory = self.container_memory(pod, container, now);
                    Scrape { at: now, cpu, memory, requests: replica.taken, in_flight: replica.held() }
                });
            let started = own.started();
            let metrics = &mut self.cluster.pods[pod].containers[container].metrics;
            match scrape {
                Some(scrape) => metrics.record(scrape, started, delay),
                None => metrics.miss(now, delay),
            }
        }
    }

    /// Evaluates the autoscaler of a replica set.
    pub(crate) fn autoscale(&mut self, cx: &mut Cx<'_, World>, id: ReplicaSetId) {
        let mut scaling = self.cluster.replica_sets[id].scaling.take().expect("the replica set has an autoscaler");
        let values = self.read(cx.now, id, &mut scaling);
        if self.cluster.are_autoscalers_paused {
            self.cluster.replica_sets[id].scaling = Some(scaling);
            return self.schedule_autoscaler(cx, id);
        }

        let observed = scaling.sources.iter().copied().zip(&mut scaling.observers).zip(values);
        let signals = Vec::from_iter(observed.map(|(signal, value)| self.observe_signal(cx.now, id, signal, value)));
        // The autoscaler's selector matches the pods of all versions.
        let sets = || self.cluster.versions(id).map(|set| &self.cluster.replica_sets[set]);
        let pods = sets().filter(|_| scaling.scale.looks_at_pods()).flat_map(|set| set.pods.iter().copied());
        let pods: Vec<PodId> = pods.collect();
        let desired = self.cluster.wanted(id);
        let current = sets().map(|set| set.active).sum();
        let reading = Reading { desired, current, pods: &[], signals: &signals };
        let decision = self.cluster.run_autoscaler(cx.now, &mut *scaling.scale, id, &pods, reading);

        let all_pods = sets().flat_map(|set| &set.pods).map(|pod| &self.cluster.pods[*pod]);
        let evaluation = Evaluation {
            desired: decision.replicas,
            constraint: scaling.scale.constraint(),
            ready: sets().map(|set| set.ready).sum(),
            unscheduled: all_pods.filter(|pod| pod.node.is_none()).count() as u32,
        };
        self.cluster.decision_log.autoscalers.entry(id).or_default().set(cx.now, evaluation);

        if let Some(forecast) = decision.forecast {
            cx.emit(Fact::Forecast { replica_set: id, value: forecast.value, error: forecast.error });
        }
        if decision.replicas != desired {
            let from = desired;
            let to = decision.replicas;
            let reason = decision.reason;
            cx.emit(Fact::Scaled { replica_set: id, from, to, reason });
            self.command(cx, Command::Scale { replica_set: id, replicas: to });
        }
        self.cluster.replica_sets[id].scaling = Some(scaling);
        self.schedule_autoscaler(cx, id);
    }

    /// Reads the autoscaler's additional metrics, such as request rates and backlogs, as milli-values.
    fn read(&self, now: Time, id: ReplicaSetId, scaling: &mut Scaling) -> Vec<i64> {
        let elapsed = now.since(scaling.last_read);
        let seconds = elapsed.as_secs_f64();
        let averages = scaling.scale.averages_backlog();
        scaling.last_read = now;
        let signal = |((source, counted), integral): ((&Source, &mut u64), &mut u128)| {
            let count = match source {
                Source::OwnRate => self.reached(id),
                Source::Rate(service) => self.servers[*service].attempts,
                Source::Waiting(service) => self.servers[*service].unserved,
                Source::Backlog(component) => return self.components[*component].backlog() as i64 * 1_000,
                Source::Workload(workload) => self.requests.workloads()[*workload].started(),
            };
            let since = count - std::mem::replace(counted, count);
            match source {
                Source::Waiting(service) if averages => {
                    let levels = &self.servers[*service].levels;
                    let total = levels.busy.integral(now) + levels.waiting.integral(now);
                    let area = total - std::mem::replace(integral, total);
                    // Rounding up keeps a service with rare, short requests from appearing idle.
                    (area * 1_000).div_ceil(u128::from(elapsed.as_nanos().max(1))) as i64 + since as i64 * 1_000
                }
                Source::Waiting(service) => {
                    let levels = &self.servers[*service].levels;
                    (levels.busy.value() + levels.waiting.value() + since) as i64 * 1_000
                }
                _ => (since as f64 / seconds * 1_000.0).round() as i64,
            }
        };
        scaling.sources.iter().zip(&mut scaling.counted).zip(&mut scaling.integrals).map(signal).collect()
    }

    /// Requests that have reached the pods of a replica set since the beginning.
    fn reached(&self, id: ReplicaSetId) -> u64 {
        let requests_of = |set: ReplicaSetId| {
            let replica_set = &self.cluster.replica_sets[set];
            let replicas = replica_set.pods.iter().filter_map(|&pod| self.cluster.pods[pod].replica);
            replica_set.reached_before + replicas.map(|replica| self.servers[replica].reached).sum::<u64>()
        };
        self.cluster.versions(id).map(requests_of).sum()
    }
}

impl Cluster {
    /// Runs an autoscaler and returns its decision. Its input is `reading`, extended with the state of `pods` and their
    /// containers.
    fn run_autoscaler(
        &self,
        now: Time,
        scale: &mut dyn Scale,
        id: ReplicaSetId,
        pods: &[PodId],
        reading: Reading<'_>,
    ) -> Decision {
        let mut whole = Vec::from_iter(pods.iter().map(|pod| self.pod_reading(now, *pod, MAIN)));
        let time = self.calendar.and_then(|clock| scale.calendar_time(clock.time(now), clock.cycle)).unwrap_or(now);
        let Some(layout) = self.containers.layout(self.template_of(id)) else {
            return scale.decide(time, &Reading { pods: &whole, ..reading });
        };
        let new = |(_, name, cpu, memory)| ContainerReading::new(name, cpu, memory, Vec::new());
        let mut containers = Vec::from_iter(layout.running().map(new));
        for (pod, whole) in pods.iter().zip(&mut whole) {
            let own = self.containers.layout(self.template_of(self.pods[*pod].replica_set)).unwrap_or(layout);
            let read = |(index, _, cpu, memory): (u8, &str, Option<Cores>, Option<Bytes>)| {
                let requests = Resources { cpu: cpu.unwrap_or_default(), memory: memory.unwrap_or_default() };
                PodReading { requests: Some(requests), ..self.pod_reading(now, *pod, index) }
            };
            for container in &mut containers {
                let found = own.running().find(|(_, name, ..)| *name == container.name);
                container.pods.push(found.map_or(PodReading { sample: None, ..*whole }, read));
            }
            if !own.others.is_empty() {
                *whole = total(*whole, own.running().map(read));
            }
        }
        scale.decide_per_container(time, &Reading { pods: &whole, ..reading }, &containers)
    }

    /// The state of a pod as an autoscaler sees it, with the usage metrics of the given container.
    fn pod_reading(&self, now: Time, pod: PodId, container: u8) -> PodReading {
        let record = &self.pods[pod];
        PodReading {
            phase: record.phase,
            deleting: record.deleting.is_some(),
            ready: record.started.map(|_| record.ready),
            started: record.started,
            ready_changed: record.started.map(|_| record.ready_changed),
            requests: self.replica_sets[record.replica_set].template.requests,
            sample: record.containers[container].metrics.visible(now, self.settings.metrics.delay),
        }
    }
}

/// Combines the autoscaler readings of a pod's `containers` into one for the whole pod. Resource requests and usage are
/// summed, and the other fields come from `main`, the main container's reading.
fn total(main: PodReading, containers: impl Iterator<Item = PodReading>) -> PodReading {
    let add = |sum: Resources, cpu: Cores, memory: Bytes| Resources {
        cpu: Cores::milli(sum.cpu.as_milli().saturating_add(cpu.as_milli())),
        memory: Bytes::new(sum.memory.count().saturating_add(memory.count())),
    };
    let mut requested = Resources::default();
    let mut used = Resources::default();
    for container in containers {
        let Resources { cpu, memory } = container.requests.unwrap_or_default();
        requested = add(requested, cpu, memory);
        // Leave out the usage of a container that was not running when the pod was last scraped.
        if let Some(sample) = container.sample.filter(|sample| main.sample.is_some_and(|main| main.at <= sample.at)) {
            used = add(used, sample.cpu, sample.memory);
        }
    }
    let sample = main.sample.map(|sample| PodSample { cpu: used.cpu, memory: used.memory, ..sample });
    PodReading { requests: Some(requested), sample, ..main }
}
