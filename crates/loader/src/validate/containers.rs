//! Validates sidecars and init containers, and the fault targets and HPA metrics that refer to containers.

use models::chaos::{Disruption, Prerequisite};
use models::pod::container::{CONTAINERS_MAX, ContainerKind};
use models::pod::probe::ProbeKind;
use models::scale::Hpa;
use models::scale::hpa::measure::Resource;
use sim_core::{Bytes, Cores, Ratio};

use super::Check;
use super::rollout_analyses::rounded;
use crate::inputs::Inputs;
use crate::schema::replicas_max;
use crate::schema::{PodContainer, Scenario, Service, Target};
use crate::text::{Code, Problem, key};

const THREADS_MAX: u32 = 1_024;
/// Substrings of a container name that suggest the sidecar is a database proxy.
const DATABASE_PROXIES: &[&str] = &["sql-proxy", "sql-auth-proxy", "cloudsql", "alloydb", "pgbouncer", "proxysql"];

impl Check<'_> {
    /// Checks the containers of all services, and everything that refers to them.
    pub(super) fn containers(&mut self) {
        let scenario = self.scenario;
        for (name, service) in &scenario.services {
            let path = format!("services.{}", key(name));
            self.pod_containers(&path, name, service);
            for (field, hpa) in service.hpas() {
                self.container_metrics(&format!("{path}.{field}"), name, service, hpa);
            }
        }
        self.targeted_containers();
    }

    /// Checks the containers of a service or one of its versions, which is at `path`.
    pub(super) fn pod_containers(&mut self, path: &str, name: &str, service: &Service) {
        self.container_names(&format!("{path}.pod"), name, service);
        for (index, container) in service.pod.containers.iter().enumerate() {
            let path = format!("{path}.pod.containers[{index}]");
            self.container_resources(&path, container);
            self.container_lifecycle(&path, container);
            self.container_egress(&path, service, container);
        }
    }

    /// Checks the containers that faults and actions name.
    pub(super) fn targeted_containers(&mut self) {
        let scenario = self.scenario;
        for (index, injection) in scenario.injections().enumerate() {
            let what = scenario.faults.get(index).map(|fault| &fault.what);
            self.targeted_container(&format!("{}.target.container", injection.path), injection.target, what);
            if injection.from.container.is_some() {
                let at = format!("{}.from.container", injection.path);
                self.invalid(&at, "the containers of a pod share its network; remove `container`");
            }
        }
    }

    fn container_names(&mut self, path: &str, name: &str, service: &Service) {
        let containers = &service.pod.containers;
        self.at_most(&format!("{path}.containers"), "containers", containers.len(), CONTAINERS_MAX);
        let mut seen = Vec::from_iter(service.pod.name.is_none().then_some(name));
        let others = containers.iter().take(CONTAINERS_MAX).enumerate();
        let others = others.map(|(index, container)| (format!("{path}.containers[{index}].name"), &container.name));
        for (at, name) in service.pod.name.iter().map(|name| (format!("{path}.name"), name)).chain(others) {
            if seen.contains(&name.as_str()) {
                let help = "the main container is named by `pod.name`, or else after its service";
                self.advise(Code::Duplicate, at, format!("the pod has two containers called {name:?}"), help);
            }
            seen.push(name);
        }
    }

    fn container_resources(&mut self, path: &str, container: &PodContainer) {
        let PodContainer { cpu, cpu_limit, memory, memory_limit, usage, work, threads, .. } = container;
        self.machine(path, container.cpu_request().unwrap_or_default(), container.memory_request().unwrap_or_default());
        let mut refuse = |is_invalid: bool, field: &str, message: &str| {
            if is_invalid {
                self.invalid(&format!("{path}.{field}"), message);
            }
        };
        let is_init = container.kind == ContainerKind::Init;
        let has_no_cpu = *cpu_limit == Some(Cores::default());
        refuse(has_no_cpu, "cpu_limit", "`cpu_limit` must be greater than 0; omit it for no limit");
        refuse(
            *memory_limit == Some(Bytes::default()),
            "memory_limit",
            "`memory_limit` must be greater than 0; omit it for no limit",
        );
        refuse(
            !has_no_cpu && cpu_limit.is_some() && cpu > cpu_limit,
            "cpu",
            "the CPU request must be at most the container's `cpu_limit`",
        );
        refuse(
            memory_limit.is_some() && memory > memory_limit,
            "memory",
            "the memory request must be at most the container's `memory_limit`",
        );
        refuse(
            !has_no_cpu && work.is_some() && cpu_limit.is_some_and(|limit| usage.cpu >= limit),
            "usage.cpu",
            "the background use of a proxy must be less than its `cpu_limit`, or no CPU is left for requests",
        );
        refuse(
            is_init && usage.cpu > Cores::default(),
            "usage.cpu",
            "an init container has no background use; set `startup_busy: true` to make its run CPU work",
        );
        refuse(
            is_init && work.is_some(),
            "work",
            "an init container exits before requests arrive; use `kind: NativeSidecar` for a proxy",
        );
        refuse(work.is_none() && threads.is_some(), "threads", "`threads` requires `work`");
        refuse(
            work.is_none() && usage.memory_per_request > Bytes::default(),
            "usage.memory_per_request",
            "`memory_per_request` requires `work`, because requests pass only through proxies",
        );
        refuse(
            !(1..=THREADS_MAX).contains(&container.thread_count()),
            "threads",
            &format!("`threads` must be between 1 and {THREADS_MAX}"),
        );
        refuse(
            usage.cpu > Cores::milli(u64::from(THREADS_MAX) * 1_000),
            "usage.cpu",
            &format!("the background use must be at most {THREADS_MAX} cores"),
        );
    }

    fn container_lifecycle(&mut self, path: &str, container: &PodContainer) {
        for (field, distribution) in [("work", &container.work), ("startup", &container.startup)] {
            if let Some(distribution) = distribution {
                self.distribution(&format!("{path}.{field}"), distribution);
            }
        }
        if container.startup_busy && container.startup.is_none() {
            self.invalid(&format!("{path}.startup_busy"), "`startup_busy` requires `startup`");
        }
        if container.failure_rate > Ratio::ONE {
            let message = format!("must be at most 100%, found {}", container.failure_rate);
            self.invalid(&format!("{path}.failure_rate"), message);
        }
        for (index, name) in container.needs.iter().enumerate() {
            self.named(&format!("{path}.needs[{index}]"), "service", name, &self.scenario.services);
        }
        for (field, kind, settings) in container.all_probes() {
            let at = format!("{path}.probes.{field}");
            if container.kind == ContainerKind::Init {
                self.invalid(
                    &at,
                    "an init container cannot have probes; use `kind: NativeSidecar` if it keeps running",
                );
            } else if kind == ProbeKind::Deep || settings.endpoint.is_some() {
                let message = "a sidecar has no endpoints, so its probes can only check that it listens";
                self.advise(Code::InvalidValue, at, message, "put probes with an `endpoint` in the service's `probes`");
            } else {
                self.model(&at, settings.validate(kind));
                self.probe_period(&at, settings);
            }
        }
    }

    fn container_egress(&mut self, path: &str, service: &Service, container: &PodContainer) {
        let mut called = service.callees();
        called.extend(service.pod.needs.iter().map(String::as_str));
        for (index, name) in container.egress.iter().enumerate() {
            let at = format!("{path}.egress[{index}]");
            if container.kind == ContainerKind::Init {
                self.invalid(&at, "an init container exits before calls are made; use `kind: NativeSidecar`");
            } else if !called.contains(&name.as_str()) || !self.scenario.services.contains_key(name) {
                self.unknown(&at, "called service", name, called.iter().copied());
            }
        }
    }

    /// Checks that each `ContainerResource` metric names the main container or a sidecar, and that this container has
    /// the resource settings that the metric needs.
    fn container_metrics(&mut self, path: &str, name: &str, service: &Service, hpa: &Hpa) {
        let main = service.main_container(name);
        for metric in hpa.resource_metrics() {
            let (Some(wanted), at) = (metric.container, format!("{path}.{}", metric.field)) else { continue };
            match (service.pod.sidecars().find(|(_, sidecar)| sidecar.name == wanted), metric.resource) {
                (None, _) if wanted != main => {
                    let known = service.pod.sidecars().map(|(_, sidecar)| sidecar.name.as_str()).chain([main]);
                    self.unknown(&format!("{at}.container"), "running container", wanted, known);
                }
                (None, Resource::Cpu) if metric.utilization.is_some() => self.requests_cpu(&at, service),
                (None, Resource::Memory) => self.has_memory(&at, service),
                (Some((_, sidecar)), resource) if metric.utilization.is_some() && !sidecar.requests(resource) => {
                    let (field, noun) = resource_names(resource);
                    let message = format!("scaling on {noun} utilisation requires a request, but {wanted} has none");
                    self.advise(
                        Code::InvalidValue,
                        at,
                        message,
                        format!("set the container's `{field}`, or use `average`"),
                    );
                }
                _ => {}
            }
        }
    }

    /// Checks the container that a fault is aimed at. `what` is `None` for an operator action.
    fn targeted_container(&mut self, path: &str, target: &Target, what: Option<&Disruption>) {
        let Some(wanted) = &target.container else { return };
        let Some(properties) = what.map(|what| what.properties()).filter(|properties| properties.affects_containers)
        else {
            return self.invalid(path, "only Crash, Slow, CpuStress and MemoryStress can target a container");
        };
        let Some(name) = &target.service else { return self.invalid(path, "`container` requires `service`") };
        let Some(service) = self.scenario.services.get(name) else { return };
        let main = service.main_container(name);
        let Some((_, sidecar)) = service.pod.sidecars().find(|(_, sidecar)| sidecar.name == *wanted) else {
            let known = service.pod.sidecars().map(|(_, sidecar)| sidecar.name.as_str()).chain([main]);
            return if wanted != main {
                self.unknown(path, "running container", wanted, known);
            };
        };
        let slows = properties.needs == Some(Prerequisite::Work);
        if slows && sidecar.work.is_none() && !sidecar.startup_busy {
            let message = format!("the fault has no effect: it slows down CPU work, and {wanted} has none");
            self.advise(Code::InvalidValue, path, message, "set the container's `work`");
        }
    }
}

/// Returns a warning for each sidecar that is named like a database proxy but has no `egress`, so that no call would
/// fail while it is down.
pub fn undeclared_egress(scenario: &Scenario) -> Vec<Problem> {
    let mut all = Vec::new();
    for (name, service) in &scenario.services {
        for (index, sidecar) in service.pod.sidecars().filter(|(_, sidecar)| sidecar.egress.is_empty()) {
            if DATABASE_PROXIES.iter().any(|part| sidecar.name.contains(part)) && !sidecar.name.contains("exporter") {
                let message =
                    format!("calls of {name} are assumed to succeed while container {} is down", sidecar.name);
                let path = format!("services.{}.pod.containers[{index}]", key(name));
                let help = "list the services that are called through it in the container's `egress`";
                all.push(Problem::new(Code::Unmeasured, path, message).help(help));
            }
        }
    }
    all
}

/// The field name of a resource, and its name in messages.
fn resource_names(resource: Resource) -> (&'static str, &'static str) {
    if resource == Resource::Cpu { ("cpu", "CPU") } else { ("memory", "memory") }
}

/// Returns warnings about HPA metrics that cannot work, containers that can never start, and saturated proxies. `peaks`
/// has the highest load of each service, in req/s.
pub(super) fn warnings(scenario: &Scenario, inputs: &Inputs, peaks: &[f64]) -> Vec<Problem> {
    let mut all = Vec::new();
    for ((name, service), &load) in scenario.services.iter().zip(peaks) {
        let path = |index: usize| format!("services.{}.pod.containers[{index}]", key(name));
        for (field, hpa) in service.hpas() {
            if let Some(ceiling) = service.unreachable_cpu_target(hpa) {
                let message = format!(
                    "the HPA of {name} cannot scale up on CPU: with the requests of the sidecars, utilisation cannot \
                     exceed {:.0}%",
                    100.0 * ceiling
                );
                let help = format!("scale on `ContainerCpu(container: {:?}, …)`", service.main_container(name));
                all.push(Problem::new(Code::Overload, format!("services.{}.{field}", key(name)), message).help(help));
            }
            let metrics = hpa.resource_metrics();
            let failing = metrics.iter().filter_map(|metric| Some((metric, service.pod.lacking_request(metric)?)));
            let count = (hpa.metrics.len() + hpa.cpu.iter().chain(&hpa.memory).count()).max(1);
            let effect = if failing.clone().count() == count { "cannot scale" } else { "cannot scale down" };
            for (metric, (index, sidecar)) in failing {
                let (field, noun) = resource_names(metric.resource);
                let main = service.main_container(name);
                let message = format!(
                    "the HPA of {name} {effect}: container {} has no {noun} request, so the {noun} utilisation of the \
                     pods is undefined",
                    sidecar.name
                );
                let variant = if metric.resource == Resource::Cpu { "ContainerCpu" } else { "ContainerMemory" };
                let help = format!("set the container's `{field}`, or scale on `{variant}(container: {main:?}, …)`");
                let problem = Problem::new(Code::Unmeasured, path(index), message).help(help);
                if !all.contains(&problem) {
                    all.push(problem);
                }
            }
        }
        for (index, container) in service.pod.containers.iter().enumerate() {
            let work = container.work.as_ref().and_then(|work| work.mean(&inputs.recordings)).unwrap_or(0.0);
            let capacity = f64::from(replicas_max(service)) * container.usable_cores() / work;
            if load > capacity {
                let load = rounded(load);
                let capacity = rounded(capacity);
                let proxy = &container.name;
                let message =
                    format!("container {proxy} of {name} is saturated: load {load} req/s, capacity {capacity} req/s");
                let help = "raise the container's `cpu_limit` or `threads`, or add replicas";
                all.push(Problem::new(Code::Overload, path(index), message).help(help));
            }
            if container.memory_limit.is_some_and(|limit| container.usage.memory > limit) {
                let message = format!("container {} of {name} is OOM-killed whenever it starts", container.name);
                let help = "its `usage.memory` exceeds its `memory_limit`";
                all.push(Problem::new(Code::Overload, path(index), message).help(help));
            }
        }
    }
    all
}
