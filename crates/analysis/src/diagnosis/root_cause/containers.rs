//! Determines whether a sidecar or init container makes a service slow or unavailable, or prevents it from scaling.

use gameday_loader::schema::PodContainer;
use models::cluster::ContainerStats;
use models::pod::container::ContainerKind;
use models::requests::attribution::Part;
use models::scale::Hpa;
use models::scale::hpa::Metric;
use models::scale::hpa::measure::Resource;
use models::self_healing;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::chain::Chain;
use super::{Analysis, kinds, name};
use crate::metrics::cpu::{starved_share, throttled_share};

/// A sidecar is blamed if its wait for CPU exceeds this fraction of the CPU time used, or if it causes more than this
/// fraction of the failed calls.
const SIGNIFICANT: f64 = 0.25;
/// A proxy counts as saturated if the utilisation of its threads is at least this fraction.
const SATURATED: f64 = 0.9;

impl Analysis<'_> {
    /// Returns a service's sidecars and init containers with their statistics. These cover the analysed period and the
    /// `lead` sampling intervals before it.
    fn containers(&self, id: ServiceId, lead: usize) -> Vec<(&PodContainer, ContainerStats)> {
        let start = |step: usize| step.checked_sub(1).map_or(Time::ZERO, |before| self.measure.run.steps[before].end);
        let from = start(self.during.start.saturating_sub(lead));
        let to = start(self.during.end);
        let all = self.service(id).pod.containers.iter().zip(1..);
        all.map(|(container, index)| (container, self.measure.container_stats(id, index, from, to))).collect()
    }

    fn container_title(&self, id: ServiceId, container: &PodContainer) -> String {
        let noun = if container.kind == ContainerKind::Init { "init container" } else { "sidecar" };
        format!("{noun} {} of {}", container.name, name(self.layout, Part::Service(id)))
    }

    /// Returns a cause if a sidecar keeps the service's HPA from scaling up.
    pub(super) fn blocked_hpa(&self, id: ServiceId) -> Option<Cause> {
        let cause = self.service(id).hpas().find_map(|(_, hpa)| {
            // One working metric is enough for an HPA to scale up. If it has several metrics, blame it only if it did
            // not scale up.
            let is_sole = hpa.metrics.len() + hpa.cpu.iter().chain(&hpa.memory).count() <= 1;
            let cause = self.missing_request(id, hpa, is_sole).or_else(|| self.unreachable_target(id, hpa));
            cause.filter(|_| is_sole || !self.scales_up(id))
        });
        cause.filter(|_| self.autoscaler_maximum(id).is_none())
    }

    /// Evidence that an HPA that reads only CPU usage lets a service saturate, as when its workers wait for I/O.
    pub(super) fn idle_cpu_hpa(&self, id: ServiceId) -> Option<Evidence> {
        let reads_cpu = |hpa: &Hpa| match &hpa.metrics[..] {
            [] => hpa.cpu.is_some() && hpa.memory.is_none(),
            metrics => metrics.iter().all(|metric| matches!(metric, Metric::Cpu { .. })),
        };
        let is_idle = self.service(id).hpas().any(|(_, hpa)| reads_cpu(hpa))
            && !self.scales_up(id)
            && self.unschedulable(id).is_none()
            && self.autoscaler_maximum(id).is_none()
            && self.blocked_hpa(id).is_none();
        is_idle.then(|| Evidence::Seen("its HPA reads only CPU usage, and adds no replica".to_owned()))
    }

    /// Whether the desired replica count of a service rises during or after the period.
    fn scales_up(&self, id: ServiceId) -> bool {
        let from = self.time(self.during.start);
        self.layout
            .pods_of(id)
            .filter_map(|set| self.measure.cluster.replica_sets.get(usize::from(set.0)))
            .any(|set| set.counts.windows(2).any(|pair| pair[1].0.as_secs_f64() >= from && pair[1].1 > pair[0].1))
    }

    /// Returns a cause if an HPA cannot compute a metric because a container has no resource request. Memory use rarely
    /// follows load, so a memory metric counts only if it is the HPA's sole metric.
    fn missing_request(&self, id: ServiceId, hpa: &Hpa, is_sole: bool) -> Option<Cause> {
        let service = self.service(id);
        let at = Part::Service(id);
        let mut metrics = hpa.resource_metrics();
        metrics.retain(|metric| is_sole || metric.resource == Resource::Cpu);
        let (metric, (_, sidecar)) =
            metrics.iter().find_map(|metric| Some((metric, service.pod.lacking_request(metric)?)))?;
        let noun = if metric.resource == Resource::Cpu { "CPU" } else { "memory" };
        let claim = format!(
            "the HPA of {} cannot scale on {noun} utilisation, because container {} has no {noun} request",
            name(self.layout, at),
            sidecar.name
        );
        Some(self.finding(
            CauseKind::MissingRequest,
            at,
            claim,
            vec![Evidence::Seen("FailedGetResourceMetric".to_owned())],
        ))
    }

    fn unreachable_target(&self, id: ServiceId, hpa: &Hpa) -> Option<Cause> {
        let ceiling = self.service(id).unreachable_cpu_target(hpa)?;
        let at = Part::Service(id);
        let claim = format!("the HPA of {} cannot reach its CPU target", name(self.layout, at));
        let seen = format!("with the requests of the sidecars, utilisation cannot exceed {:.0}%", 100.0 * ceiling);
        Some(self.finding(CauseKind::SidecarRequest, at, format!("{claim}, because {seen}"), Vec::new()))
    }

    /// Extends `chain` with the service's sidecar proxy if that proxy is short of CPU.
    pub(super) fn explain_proxy(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let cause = |(proxy, stats): (&PodContainer, ContainerStats)| {
            let title = self.container_title(id, proxy);
            let cpu = stats.cpu;
            let pod_seconds = self.gauge(id, Gauge::Running, &self.during) * self.seconds(&self.during);
            let busy = (cpu.used / pod_seconds - proxy.usage.cpu.as_milli() as f64 / 1e3) / proxy.usable_cores();
            let (kind, claim, share, of) = match proxy.cpu_limit {
                _ if cpu.starved > (SIGNIFICANT * cpu.used).max(cpu.throttled) => (
                    CauseKind::SidecarNodeCpu,
                    format!("{title} gets too little CPU on saturated nodes"),
                    starved_share(&cpu),
                    "of the time that its threads could run, they wait for a core",
                ),
                Some(limit) if cpu.throttled > SIGNIFICANT * cpu.used => (
                    CauseKind::SidecarCpuLimit,
                    format!("{title} is throttled by its CPU limit of {limit}"),
                    throttled_share(&cpu),
                    "of its CPU periods are throttled",
                ),
                _ if busy > SATURATED => (
                    CauseKind::SidecarSaturated,
                    format!("{title} is saturated"),
                    busy.min(1.0),
                    "of its capacity is in use",
                ),
                _ => return None,
            };
            Some(self.finding(kind, at, claim, vec![Evidence::Share { share, of: of.to_owned() }]))
        };
        let proxies = self.containers(id, 0).into_iter().filter(|(container, _)| container.work.is_some());
        if !proxies.filter_map(cause).any(|cause| chain.push(cause, at)) {
            return false;
        }
        let sites = self.sites_to(id);
        match self.blocked_hpa(id) {
            Some(cause) => _ = chain.push(cause, at),
            None => _ = self.earliest_first(&self.during).iter().any(|part| part.explain_load(chain, &sites)),
        }
        true
    }

    /// Extends `chain` with a sidecar or init container that keeps the service's pods from serving, or with a caller's
    /// egress sidecar that blocks calls to them.
    pub(super) fn explain_container(&self, chain: &mut Chain, id: ServiceId) -> bool {
        self.explain_egress(chain, id) || self.explain_own_container(chain, id)
    }

    /// If a caller's egress sidecar refuses the connections, blames that sidecar instead of the called service.
    fn explain_egress(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let to = name(self.layout, Part::Service(id));
        let scenario = self.layout.scenario;
        if chain.part() != Part::Service(id) || chain.root().kind != CauseKind::ConnectionRefused {
            return false;
        }
        let calls = &self.measure.services[usize::from(id.0)].calls.steps[self.during.clone()];
        let failed = calls.iter().map(|step| step.failed as f64).sum::<f64>();
        let refuses = |(sidecar, stats): &(&PodContainer, ContainerStats)| {
            sidecar.egress.iter().any(|other| other == to) && stats.refused_egress as f64 > SIGNIFICANT * failed
        };
        let mut callers = scenario.services.keys().map(|name| self.layout.service(name));
        let found = callers.find_map(|caller| Some((caller, self.containers(caller, 0).into_iter().find(refuses)?.0)));
        let Some((caller, sidecar)) = found else { return false };
        let at = Part::Service(caller);
        let claim = format!("{} refuses calls to {to}", self.container_title(caller, sidecar));
        chain.replace_root(self.finding(CauseKind::ConnectionRefused, at, claim, Vec::new()), at);
        self.explain_own_container(chain, caller);
        true
    }

    fn explain_own_container(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let all = self.containers(id, 1);
        let calls = &self.measure.services[usize::from(id.0)].calls.steps[self.during.clone()];
        let failed = calls.iter().map(|step| step.failed as f64).sum::<f64>();
        let is_many = |count: u64| count as f64 > SIGNIFICANT * failed;
        let race = |(container, stats): &(&PodContainer, ContainerStats)| {
            let title = self.container_title(id, container);
            let (kind, claim, seen) = if stats.failed_startups > 0 {
                let claim = format!("{title} does not listen yet when the main container needs it to start");
                (CauseKind::SidecarStartupRace, claim, format!("failed startups: {}", stats.failed_startups))
            } else if is_many(stats.refused_starting) && stats.refused_starting > stats.failed_stopping {
                let claim = format!("{title} does not listen yet when its pods get requests");
                (CauseKind::SidecarStartupRace, claim, format!("refused requests: {}", stats.refused_starting))
            } else if is_many(stats.failed_stopping) {
                let claim = format!("{title} stops while the main container is still serving");
                (CauseKind::SidecarShutdownRace, claim, format!("failed requests: {}", stats.failed_stopping))
            } else {
                return None;
            };
            Some(self.finding(kind, at, claim, vec![Evidence::Seen(seen)]))
        };
        let cause = self.restarting_container(id).or_else(|| all.iter().find_map(race));
        let is_new = cause.is_some_and(|cause| chain.push(cause, at));
        if is_new {
            self.explain_node_memory(chain, id);
        }
        is_new
    }

    /// The sidecar or init container that restarts during the period or is in backoff, if there is one.
    pub(super) fn restarting_container(&self, id: ServiceId) -> Option<Cause> {
        let at = Part::Service(id);
        // Also read the statistics from before the period, because a container can stay in backoff for minutes after a
        // restart.
        let earlier = self.containers(id, self.during.start);
        let restart = |((container, stats), (_, whole)): (&(&PodContainer, ContainerStats), &(_, ContainerStats))| {
            let cause = stats.cause.or(whole.cause.filter(|_| stats.blocking > 0))?;
            let what = match cause {
                self_healing::Cause::Crash if container.kind == ContainerKind::Init => "fails",
                self_healing::Cause::Crash => "crashes",
                self_healing::Cause::OutOfMemory => "is OOM-killed",
                self_healing::Cause::StartupProbe => "is restarted by its startup probe",
                self_healing::Cause::LivenessProbe => "is restarted by its liveness probe",
                self_healing::Cause::Killed => "is killed",
                _ => return None,
            };
            let claim = format!("{} {what}", self.container_title(id, container));
            let limit = container.memory_limit.filter(|_| cause == self_healing::Cause::OutOfMemory);
            let seen = limit.map(|limit| format!("its memory limit is {limit}"));
            let evidence =
                std::iter::once(format!("restarts so far: {}", whole.restarts)).chain(seen).map(Evidence::Seen);
            Some(self.finding(kinds::of_termination(cause), at, claim, evidence.collect()))
        };
        self.containers(id, 1).iter().zip(&earlier).find_map(restart)
    }

    /// Returns a cause if pods are waiting for a sidecar or init container at the midpoint of the analysed period.
    /// Returns `None` if such a container is restarting, which is reported separately.
    pub(super) fn blocking_container(&self, id: ServiceId) -> Option<Cause> {
        let middle = self.during.start + self.during.len() / 2;
        if !self.during.contains(&middle) || self.restarting_container(id).is_some() {
            return None;
        }
        let then = self.over(middle..middle + 1);
        let (container, _) = then.containers(id, 0).into_iter().find(|(_, stats)| stats.blocking > 0)?;
        let state = if container.kind == ContainerKind::Init { "has not finished" } else { "is not ready" };
        let claim = format!("{} {state}", self.container_title(id, container));
        Some(self.finding(CauseKind::WaitingForContainer, Part::Service(id), claim, Vec::new()))
    }
}
