//! Schema of a pod's sidecars and init containers, and the candidate changes that fix their common problems.

use models::pod::Resources;
use models::pod::container::{ContainerKind, ContainerUsage, effective_request};
use models::pod::probe::{ProbeKind, ProbeSettings};
use models::pod::termination::OnTerm;
use models::scale::hpa::measure::Resource;
use models::scale::hpa::{Metric, ResourceMetric};
use models::scale::{Autoscaler, Hpa};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Cores, Distribution, Ratio, SimDuration};

use super::{Pod, Probes, Service};
use crate::text::{inline, key};

/// The factor by which `gameday advise` proposes to raise a container's limit.
const FACTOR: u64 = 4;
/// The worker threads of a proxy, as in Istio's default `concurrency`.
const THREADS_DEFAULT: u32 = 2;

/// A sidecar or init container. It has its own requests, limits, probes and restart backoff. Follows Kubernetes 1.34.
///
/// Limitations: the CPU weights of containers are flat, not nested within their pod. The main container gets the weight
/// of its idle sidecars, and a proxy with background use splits its weight equally between that and requests. Faults
/// reach a sidecar only while the main container runs. No fault targets an init container, and `gameday search` targets
/// only main containers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PodContainer {
    /// Name of the container in metrics, fault targets and HPA metrics. Upstream: Kubernetes `name`.
    pub name: String,
    /// When the container starts and stops: Sidecar, NativeSidecar or Init. Default: Sidecar.
    #[serde(default)]
    pub kind: ContainerKind,
    /// CPU request, in cores. Without one, an HPA cannot compute the pod's CPU utilisation. Default: `cpu_limit`, if
    /// set. Upstream: Kubernetes `resources.requests.cpu`.
    pub cpu: Option<Cores>,
    /// CPU limit of this container alone, in cores. Default: no limit. Upstream: Kubernetes `resources.limits.cpu`.
    pub cpu_limit: Option<Cores>,
    /// Memory request, in bytes with a unit. Default: `memory_limit`, if set. Upstream: Kubernetes
    /// `resources.requests.memory`.
    pub memory: Option<Bytes>,
    /// Memory limit, above which this container alone is OOM-killed. Default: no limit. Upstream: Kubernetes
    /// `resources.limits.memory`.
    pub memory_limit: Option<Bytes>,
    /// Background CPU use and memory use: `(cpu: "50m", memory: "60MiB")`. Default: none.
    #[serde(default)]
    pub usage: ContainerUsage,
    /// CPU time per request. Setting it makes the container a proxy, as in a service mesh. Each request passes through
    /// the proxy before it reaches the main container, and fails if the proxy is not listening. Probes bypass the
    /// proxy. The proxy works once on each incoming request. Its work for outgoing calls, and its own routing, retries
    /// and timeouts, are not modelled. When it exits, callers get a reset. Default: none.
    pub work: Option<Distribution>,
    /// Services that the main container calls through this sidecar, as through the Cloud SQL Auth Proxy. New calls to
    /// them are refused while the sidecar does not listen. Calls in flight and pooled connections survive the sidecar's
    /// exit. Brokers, caches and locks are reached without it. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub egress: Vec<String>,
    /// Number of requests that a proxy works on at once. Others wait in its queue. Requires `work`. Default: 2.
    /// Upstream: Envoy `--concurrency`.
    pub threads: Option<u32>,
    /// Time from container start until the process listens or, for an init container, exits. Default: 0s.
    pub startup: Option<Distribution>,
    /// Whether `startup` is CPU work on one core, which a CPU limit or a saturated node slows down. Default: false.
    #[serde(default)]
    pub startup_busy: bool,
    /// Probability that the process fails at the end of its startup, and is restarted with backoff. Default: 0%.
    #[serde(default)]
    pub failure_rate: Ratio,
    /// Services that must be reachable at the end of the container's startup. Otherwise the process fails, and is
    /// restarted with backoff. Default: none.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Startup, liveness and readiness probes, which check that the process listens. Init containers have none.
    /// Default: none.
    #[serde(default)]
    pub probes: Probes,
    /// Duration of the container's preStop hook, which counts towards the pod's grace period. Default: 0s. Upstream:
    /// Kubernetes `lifecycle.preStop`.
    #[serde(default)]
    pub pre_stop: SimDuration,
    /// How the process handles SIGTERM. A proxy that drains refuses new requests, and exits when the pod has none in
    /// flight. Default: Drain.
    #[serde(default)]
    pub on_term: OnTerm,
}

impl PodContainer {
    /// The CPU request, which defaults to the limit.
    pub fn cpu_request(&self) -> Option<Cores> {
        self.cpu.or(self.cpu_limit)
    }

    /// The memory request, which defaults to the limit.
    pub fn memory_request(&self) -> Option<Bytes> {
        self.memory.or(self.memory_limit)
    }

    /// The number of requests that this container can process concurrently.
    pub fn thread_count(&self) -> u32 {
        self.threads.unwrap_or(THREADS_DEFAULT)
    }

    /// The cores that this container can use for requests on average, given its threads, CPU limit and background CPU
    /// use.
    pub fn usable_cores(&self) -> f64 {
        let left = |limit: Cores| limit.as_milli().saturating_sub(self.usage.cpu.as_milli()) as f64 / 1e3;
        self.cpu_limit.map_or(f64::INFINITY, left).min(self.thread_count().into())
    }

    /// The field name, kind and settings of each probe configured on this container.
    pub fn all_probes(&self) -> impl Iterator<Item = (&'static str, ProbeKind, &ProbeSettings)> {
        let Probes { startup, liveness, readiness, deep } = &self.probes;
        let all = [
            ("startup", ProbeKind::Startup, startup),
            ("liveness", ProbeKind::Liveness, liveness),
            ("readiness", ProbeKind::Readiness, readiness),
            ("deep", ProbeKind::Deep, deep),
        ];
        all.into_iter().filter_map(|(field, kind, settings)| Some((field, kind, settings.as_ref()?)))
    }

    /// Whether this container has a resource request for `resource` (CPU or memory).
    pub fn requests(&self, resource: Resource) -> bool {
        match resource {
            Resource::Cpu => self.cpu_request().is_some(),
            Resource::Memory => self.memory_request().is_some(),
        }
    }

    /// Lists the changes to this container that `gameday advise` can try, with paths relative to the container. `title`
    /// names the container in their descriptions.
    fn changes(&self, title: &str) -> Vec<Vec<CandidateChange>> {
        let mut all = Vec::new();
        let mut offer = |field: &str, value: String, about: String| {
            all.push(vec![CandidateChange::new(field, value, about)]);
        };
        if let Some(limit) = self.cpu_limit.filter(|_| self.work.is_some() || self.startup_busy) {
            let limit = Cores::milli(limit.as_milli().saturating_mul(FACTOR));
            offer("cpu_limit", format!("\"{limit}\""), format!("raise the CPU limit of {title} to {limit}"));
        }
        if self.work.is_some() && self.usable_cores() >= f64::from(self.thread_count()) {
            let threads = self.thread_count().saturating_mul(FACTOR as u32);
            offer("threads", threads.to_string(), format!("raise the threads of {title} to {threads}"));
        }
        if let Some(limit) = self.memory_limit {
            let limit = Bytes::new(limit.count().saturating_mul(FACTOR));
            offer("memory_limit", format!("\"{limit}\""), format!("raise the memory limit of {title} to {limit}"));
        }
        if self.probes.liveness.is_some() && self.startup.is_some() && self.probes.startup.is_none() {
            let probe = "(period: \"1s\", failure_threshold: 600)".to_owned();
            offer("probes.startup", probe, format!("add a startup probe to {title}"));
        } else if self.probes.liveness.is_some() {
            offer("probes.liveness", "None".to_owned(), format!("remove the liveness probe of {title}"));
        }
        if self.work.is_some() || !self.egress.is_empty() {
            let native = CandidateChange::new("kind", "NativeSidecar", format!("make {title} a native sidecar"));
            let probe = "(period: \"1s\", failure_threshold: 600)";
            let probe = CandidateChange::new("probes.startup", probe, format!("add a startup probe to {title}"));
            let native = (self.kind == ContainerKind::Sidecar).then_some(native);
            let is_racing = self.startup.is_some() && self.probes.startup.is_none();
            all.push(native.into_iter().chain(is_racing.then_some(probe)).collect());
        }
        all.retain(|changes| !changes.is_empty());
        all
    }
}

impl Pod {
    /// The effective CPU request of the whole pod, or `None` if no container requests CPU.
    pub fn effective_cpu(&self) -> Option<Cores> {
        self.effective(self.cpu.map(Cores::as_milli), |container| container.cpu_request().map(Cores::as_milli))
            .map(Cores::milli)
    }

    /// The effective memory request of the whole pod, or `None` if no container requests memory.
    pub fn effective_memory(&self) -> Option<Bytes> {
        self.effective(self.memory.map(Bytes::count), |container| container.memory_request().map(Bytes::count))
            .map(Bytes::new)
    }

    /// The effective CPU and memory requests of the whole pod, or `None` if no container has a request.
    pub fn requests(&self) -> Option<Resources> {
        let cpu = self.effective_cpu();
        let memory = self.effective_memory();
        (cpu.is_some() || memory.is_some())
            .then(|| Resources { cpu: cpu.unwrap_or_default(), memory: memory.unwrap_or_default() })
    }

    fn effective(&self, main: Option<u64>, request: fn(&PodContainer) -> Option<u64>) -> Option<u64> {
        main.or_else(|| self.containers.iter().find_map(request))?;
        Some(effective_request(
            main.unwrap_or(0),
            self.containers.iter().map(|container| (container.kind, request(container).unwrap_or(0))),
        ))
    }

    /// The pod's ordinary and native sidecars, each with its index in `containers`.
    pub fn sidecars(&self) -> impl Iterator<Item = (usize, &PodContainer)> {
        self.containers.iter().enumerate().filter(|(_, container)| container.kind != ContainerKind::Init)
    }

    /// Finds the first sidecar without the resource request that the HPA `metric` needs. Returns the sidecar with its
    /// index in `containers`.
    pub fn lacking_request(&self, metric: &ResourceMetric<'_>) -> Option<(usize, &PodContainer)> {
        let is_needed = metric.container.is_none() && metric.utilization.is_some();
        self.sidecars().find(|(_, sidecar)| is_needed && !sidecar.requests(metric.resource))
    }
}

impl Service {
    /// The name of the main container of the service called `name`.
    pub fn main_container<'a>(&'a self, name: &'a str) -> &'a str {
        self.pod.name.as_deref().unwrap_or(name)
    }

    /// The HPAs of this service and its replica groups, each with its path relative to the service.
    pub fn hpas(&self) -> impl Iterator<Item = (String, &Hpa)> {
        let of_groups = self.groups.iter().enumerate();
        let of_groups =
            of_groups.filter_map(|(at, group)| Some((format!("groups[{at}].autoscaler"), group.autoscaler.as_ref()?)));
        std::iter::once(("autoscaler".to_owned(), &self.autoscaler)).chain(of_groups).filter_map(
            |(path, autoscaler)| {
                if let Autoscaler::Hpa(hpa) = autoscaler { Some((path, hpa)) } else { None }
            },
        )
    }

    /// Detects a CPU target that `hpa` can never reach, because the sidecars' CPU requests keep the pods' utilisation
    /// too low. In that case, returns the highest possible utilisation as a fraction of the pod's request.
    pub fn unreachable_cpu_target(&self, hpa: &Hpa) -> Option<f64> {
        let metrics = hpa.resource_metrics();
        let is_cpu = |metric: &&ResourceMetric<'_>| metric.resource == Resource::Cpu;
        // Return `None` if the HPA has a per-container or absolute CPU target. Such an HPA can still scale up, because
        // the sidecars' CPU requests lower only the utilisation of the whole pod.
        let is_diluted = |metric: &ResourceMetric<'_>| metric.container.is_none() && metric.utilization.is_some();
        if !metrics.iter().filter(is_cpu).all(is_diluted) {
            return None;
        }
        let target = metrics.iter().filter(is_cpu).filter_map(|metric| metric.utilization).map(Ratio::fraction);
        let own = hpa.behavior.as_ref().and_then(|behavior| behavior.scale_up.as_ref()?.tolerance);
        let threshold = target.reduce(f64::min)? * (1.0 + own.unwrap_or(hpa.tolerance).fraction());
        let cores = |amount: Cores| amount.as_milli() as f64 / 1e3;
        let mut usable = self.usable_cores()?;
        let mut requested = cores(self.filled_pod().cpu?);
        let alone = usable / requested;
        for (_, sidecar) in self.pod.sidecars() {
            usable += cores(sidecar.usage.cpu) + if sidecar.work.is_some() { sidecar.usable_cores() } else { 0.0 };
            requested += cores(sidecar.cpu_request()?);
        }
        Some(usable / requested).filter(|ceiling| *ceiling <= threshold && threshold < alone)
    }

    /// The candidate changes to the containers of the service called `name`, with full paths.
    pub(super) fn container_changes(&self, name: &str) -> Vec<Vec<CandidateChange>> {
        let mut all: Vec<Vec<CandidateChange>> = Vec::new();
        let below =
            |changes: Vec<CandidateChange>, path: &str| changes.into_iter().map(|change| change.below(path)).collect();
        for (path, hpa) in self.hpas().filter(|_| self.pod.sidecars().next().is_some()) {
            for metric in hpa.resource_metrics().iter().filter(|metric| metric.container.is_none()) {
                all.push(self.missing_requests(name, metric));
                all.push(below(main_container_only(hpa, metric, name, self.main_container(name)), &path));
            }
        }
        for (index, container) in self.pod.containers.iter().enumerate() {
            let changes = container.changes(&format!("container {} of {name}", container.name));
            all.extend(changes.into_iter().map(|changes| below(changes, &format!("pod.containers[{index}]"))));
        }
        all.retain(|changes| !changes.is_empty());
        all.into_iter().map(|changes| below(changes, &format!("services.{}", key(name)))).collect()
    }

    /// Proposes a resource request for each sidecar that lacks the request needed by the HPA `metric`. The value is the
    /// sidecar's idle usage, but at least 100m or 64MiB.
    fn missing_requests(&self, name: &str, metric: &ResourceMetric<'_>) -> Vec<CandidateChange> {
        let lacking = self
            .pod
            .sidecars()
            .filter(|(_, container)| metric.utilization.is_some() && !container.requests(metric.resource));
        let change = |(index, sidecar): (usize, &PodContainer)| {
            let (field, noun, value) = match metric.resource {
                Resource::Cpu => ("cpu", "CPU", sidecar.usage.cpu.max(Cores::milli(100)).to_string()),
                Resource::Memory => ("memory", "memory", sidecar.usage.memory.max(Bytes::new(64 << 20)).to_string()),
            };
            let about = format!("give container {} of {name} a {noun} request of {value}", sidecar.name);
            CandidateChange::new(&format!("pod.containers[{index}].{field}"), format!("\"{value}\""), about)
        };
        lacking.map(change).collect()
    }
}

/// Proposes scaling the HPA on the utilisation of the main container instead of the whole pod. The paths of the changes
/// are relative to the HPA.
fn main_container_only(hpa: &Hpa, metric: &ResourceMetric<'_>, service: &str, main: &str) -> Vec<CandidateChange> {
    let (container, utilization @ Some(_)) = (main.to_owned(), metric.utilization) else { return Vec::new() };
    let (scoped, noun) = match metric.resource {
        Resource::Cpu => (Metric::ContainerCpu { container, utilization, average: None }, "CPU"),
        Resource::Memory => (Metric::ContainerMemory { container, utilization, average: None }, "memory"),
    };
    let about = format!("scale {service} on the {noun} of container {main} alone (ContainerResource)");
    if metric.field.starts_with("metrics") {
        return vec![CandidateChange::new(&metric.field, inline(&scoped), about)];
    }
    let metrics: Vec<String> = hpa.metrics.iter().chain([&scoped]).map(inline).collect();
    let removal = CandidateChange::new(&metric.field, "None", format!("remove the {noun} target for whole pods"));
    std::iter::once(CandidateChange::new("metrics", format!("[{}]", metrics.join(", ")), about))
        .chain((!metric.field.is_empty()).then_some(removal))
        .collect()
}
