//! Is a sidecar or init container the reason why a service is slow, unavailable or not scaled?

use language::schema::PodContainer;
use models::cluster::ContainerStats;
use models::incident;
use models::pod::container::ContainerKind;
use models::requests::setback::Part;
use models::scale::hpa::measure::Resource;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::why::{Cause, Evidence};

use super::chain::Chain;
use super::{Inquiry, name};
use crate::figures::cpu::{starved_share, throttled_share};

/// Throttling is a cause from this fraction of the CPU time used, and a race from this fraction of the failed calls.
const SIGNIFICANT: f64 = 0.25;
/// A proxy is saturated from this utilisation of its threads.
const SATURATED: f64 = 0.9;

impl Inquiry<'_> {
    /// The sidecars and init containers of a service, with their statistics from `lead` steps before the period.
    fn containers(&self, id: ServiceId, lead: usize) -> Vec<(&PodContainer, ContainerStats)> {
        let start = |step: usize| step.checked_sub(1).map_or(Time::ZERO, |before| self.measure.run.steps[before].end);
        let (from, to) = (start(self.during.start.saturating_sub(lead)), start(self.during.end));
        let all = self.service(id).pod.containers.iter().zip(1..);
        all.map(|(container, index)| (container, self.measure.container_stats(id, index, from, to))).collect()
    }

    fn container_title(&self, id: ServiceId, container: &PodContainer) -> String {
        let noun = if container.kind == ContainerKind::Init { "init container" } else { "sidecar" };
        format!("{noun} {} of {}", container.name, name(self.layout, Part::Service(id)))
    }

    /// That a sidecar keeps the HPA of a service from scaling up, if one does.
    pub(super) fn blocked_hpa(&self, id: ServiceId) -> Option<Cause> {
        let (service, at) = (self.service(id), Part::Service(id));
        let diluted = || {
            let ceiling = service.hpas().find_map(|(_, hpa)| service.unreachable_cpu_target(hpa))?;
            let claim = format!("the HPA of {} cannot reach its CPU target", name(self.layout, at));
            let seen = format!("with the requests of the sidecars, utilisation cannot exceed {:.0}%", 100.0 * ceiling);
            Some(self.finding("sidecar request", at, format!("{claim}, because {seen}"), Vec::new()))
        };
        self.missing_request(id).or_else(diluted).filter(|_| self.autoscaler_maximum(id).is_none())
    }

    fn missing_request(&self, id: ServiceId) -> Option<Cause> {
        let (service, at) = (self.service(id), Part::Service(id));
        let metrics: Vec<_> = service.hpas().flat_map(|(_, hpa)| hpa.resource_metrics()).collect();
        let (metric, (_, sidecar)) = metrics.iter().find_map(|one| Some((one, service.pod.lacking_request(one)?)))?;
        let noun = if metric.resource == Resource::Cpu { "CPU" } else { "memory" };
        let claim = format!(
            "the HPA of {} cannot scale on {noun} utilisation, because container {} has no {noun} request",
            name(self.layout, at),
            sidecar.name
        );
        Some(self.finding("missing request", at, claim, vec![Evidence::Seen("FailedGetResourceMetric".to_owned())]))
    }

    /// Adds the proxy of a service that is short of CPU, if there is one.
    pub(super) fn explain_proxy(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let cause = |(proxy, stats): (&PodContainer, ContainerStats)| {
            let (title, cpu) = (self.container_title(id, proxy), stats.cpu);
            let pod_seconds = self.gauge(id, Gauge::Running, &self.during) * self.seconds(&self.during);
            let busy = (cpu.used / pod_seconds - proxy.usage.cpu.as_milli() as f64 / 1e3) / proxy.usable_cores();
            let (kind, claim, share, of) = match proxy.cpu_limit {
                _ if cpu.starved > (SIGNIFICANT * cpu.used).max(cpu.throttled) => (
                    "sidecar node cpu",
                    format!("{title} gets too little CPU on saturated nodes"),
                    starved_share(&cpu),
                    "of the time that its threads could run, they wait for a core",
                ),
                Some(limit) if cpu.throttled > SIGNIFICANT * cpu.used => (
                    "sidecar cpu limit",
                    format!("{title} is throttled by its CPU limit of {limit}"),
                    throttled_share(&cpu),
                    "of its CPU periods are throttled",
                ),
                _ if busy > SATURATED => {
                    ("sidecar saturated", format!("{title} is saturated"), busy.min(1.0), "of its capacity is in use")
                }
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

    /// Adds the sidecar or init container that keeps pods of a service from serving, if there is one.
    pub(super) fn explain_container(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let all = self.containers(id, 1);
        let calls = &self.measure.services[usize::from(id.0)].calls.steps[self.during.clone()];
        let failed = calls.iter().map(|step| step.failed as f64).sum::<f64>();
        let is_many = |count: u64| count as f64 > SIGNIFICANT * failed;
        let race = |(container, stats): &(&PodContainer, ContainerStats)| {
            let title = self.container_title(id, container);
            let (kind, claim, seen) = if stats.failed_startups > 0 {
                let claim = format!("{title} does not listen yet when the main container needs it to start");
                ("sidecar startup race", claim, format!("failed startups: {}", stats.failed_startups))
            } else if is_many(stats.refused_starting) && stats.refused_starting > stats.failed_stopping {
                let claim = format!("{title} does not listen yet when its pods get requests");
                ("sidecar startup race", claim, format!("refused requests: {}", stats.refused_starting))
            } else if is_many(stats.failed_stopping) {
                let claim = format!("{title} stops while the main container is still serving");
                ("sidecar shutdown race", claim, format!("failed requests: {}", stats.failed_stopping))
            } else {
                return None;
            };
            Some(self.finding(kind, at, claim, vec![Evidence::Seen(seen)]))
        };
        // A container can stay in backoff for minutes after its latest restart.
        let earlier = self.containers(id, self.during.start);
        let restart = |((container, stats), (_, whole)): (&(&PodContainer, ContainerStats), &(_, ContainerStats))| {
            let cause = stats.cause.or(whole.cause.filter(|_| stats.blocking > 0))?;
            let what = match cause {
                incident::Cause::Crash if container.kind == ContainerKind::Init => "fails",
                incident::Cause::Crash => "crashes",
                incident::Cause::OutOfMemory => "is OOM-killed",
                incident::Cause::StartupProbe => "is restarted by its startup probe",
                incident::Cause::LivenessProbe => "is restarted by its liveness probe",
                incident::Cause::Killed => "is killed",
                _ => return None,
            };
            let claim = format!("{} {what}", self.container_title(id, container));
            let limit = container.memory_limit.filter(|_| cause == incident::Cause::OutOfMemory);
            let seen = limit.map(|limit| format!("its memory limit is {limit}"));
            let evidence =
                std::iter::once(format!("restarts so far: {}", whole.restarts)).chain(seen).map(Evidence::Seen);
            Some(self.finding(&cause.label().replace('_', " "), at, claim, evidence.collect()))
        };
        let cause = all.iter().zip(&earlier).find_map(restart).or_else(|| all.iter().find_map(race));
        cause.is_some_and(|cause| chain.push(cause, at))
    }
}
