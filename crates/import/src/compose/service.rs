//! Converts a Compose service to a workload: replicas, resources, health check, restart policy and startup order.
//!
//! A health check only delays the services that depend on it. An unhealthy container keeps running, and still receives
//! requests. Swarm would replace such a container, and the importer reports that difference.

use super::command_and_environment::{self, Shared};
use super::one_or_more;
use super::project::Project;
use crate::Reading;
use crate::system::{Container, Dependency, Probe, Resources, Service, Workload};
use crate::units::{docker_bytes, seconds};
use crate::value_origin::{Origins, Sourced};
use crate::yaml::{Node, ParseError};

const COMPOSE: &str = "Compose";
/// Settings of `deploy` that only Swarm applies.
const SWARM: [&str; 4] = ["placement", "update_config", "rollback_config", "endpoint_mode"];
/// The default CFS period in microseconds.
const CPU_PERIOD: f64 = 100_000.0;

pub(super) fn read(
    name: &str,
    node: &Node,
    project: &Project,
    shared: &mut Shared<'_>,
    reading: &mut Reading<'_>,
) -> Result<(), ParseError> {
    node.entries()?;
    let mut origins = Origins::default();
    origins.keep("", Sourced::new((), node.place()));
    let replicas = first([node.at("deploy.replicas"), node.key("scale")], Node::count_setting)?;
    let grace = first([node.key("stop_grace_period")], Node::seconds_setting)?;
    let health = health_check(node)?;
    if health.is_none() && !node.key("build").is_null() {
        let unknown = "the Compose file defines no health check; one may be in its image, which is built from source";
        reading.system.note(name, unknown);
    }
    let (requests, limits) = resources(node, &mut origins)?;
    let probes = health.into_iter().map(|probe| ("health", probe)).collect();
    let process = command_and_environment::read(name, node, project, shared, reading)?;
    let workload = Workload {
        name: name.to_owned(),
        kind: "Container".to_owned(),
        image: node.key("image").text_or(""),
        replicas: origins.keep("replicas", replicas.unwrap_or(Sourced::default_of(COMPOSE, 1))),
        termination_grace_period_seconds: origins
            .keep("termination_grace_period_seconds", grace.unwrap_or(Sourced::default_of(COMPOSE, 10.0))),
        progress_deadline_seconds: 600.0,
        containers: vec![Container { name: name.to_owned(), requests, limits, probes }],
        depends_on: dependencies(node.key("depends_on"), &mut origins)?,
        exposed: process.published.iter().filter_map(|published| Some(format!("port {}", published.port?))).collect(),
        restart: origins.keep("restart", restart(node)),
        process,
        origins,
        ..Workload::default()
    };
    if node.at("deploy.mode").peek() == Some("replicated") {
        node.at("deploy.mode").accept();
    }
    let hosts = std::iter::once(name).chain(workload.process.aliases.iter().map(String::as_str));
    reading.known.extend(hosts.map(|host| crate::calls::Known {
        host: host.to_owned(),
        namespace: String::new(),
        service: name.to_owned(),
    }));
    let workloads = vec![workload.name.clone()];
    let service = Service { name: name.to_owned(), kind: "Container".to_owned(), workloads, ..Service::default() };
    reading.system.add_service(service);
    reading.system.add_workload(workload);
    Ok(())
}

/// Reads a setting that can be written in several ways, from the first of `nodes` that is present. Reports any node
/// that is empty because it refers to an unset variable.
fn first<T, const N: usize>(
    nodes: [&Node; N],
    read: impl Fn(&Node) -> Result<Option<Sourced<T>>, ParseError>,
) -> Result<Option<Sourced<T>>, ParseError> {
    let mut found = None;
    for node in nodes {
        if node.is_interpolated && node.peek() == Some("") {
            node.omit("its variable is not set; set it with --env-file");
        } else if found.is_some() {
            node.omit("another setting of the service takes precedence");
        } else {
            found = read(node)?;
        }
    }
    Ok(found)
}

/// Reads a service's CPU and memory settings. Returns the reservations, then the limits.
fn resources(node: &Node, origins: &mut Origins) -> Result<(Resources, Resources), ParseError> {
    let bytes = |node: &Node| node.setting("a size, such as 300M", docker_bytes);
    let number = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
    let millis = |node: &Node| node.setting("a number of CPUs", |text| Some((number(text)? * 1e3).round()));
    let reserved = node.at("deploy.resources.reservations");
    let limited = node.at("deploy.resources.limits");
    let mut cpu_limit = first([limited.key("cpus"), node.key("cpus")], millis)?;
    if cpu_limit.is_none()
        && let Some(quota) = first([node.key("cpu_quota")], |node| node.setting("microseconds", number))?
    {
        let period = node.key("cpu_period").peek().and_then(number).filter(|period| *period > 0.0);
        match period {
            Some(CPU_PERIOD) => node.key("cpu_period").accept(),
            _ => node.key("cpu_period").omit("the limit is imported, but with a CFS period of 100 ms"),
        }
        cpu_limit = Some(quota.map(|quota| (quota / period.unwrap_or(CPU_PERIOD) * 1e3).round()));
    }
    let mut keep = |field, value: Option<Sourced<f64>>| value.map(|value| origins.keep(field, value));
    let requests = Resources {
        cpu_millis: keep("requests.cpu", first([reserved.key("cpus")], millis)?),
        memory_bytes: keep("requests.memory", first([reserved.key("memory"), node.key("mem_reservation")], bytes)?),
    };
    let limits = Resources {
        cpu_millis: keep("limits.cpu", cpu_limit),
        memory_bytes: keep("limits.memory", first([limited.key("memory"), node.key("mem_limit")], bytes)?),
    };
    Ok((requests, limits))
}

/// The restart policy, expressed as a value of Compose's `restart` field.
fn restart(node: &Node) -> Sourced<String> {
    let policy = node.at("deploy.restart_policy");
    let condition = policy.key("condition");
    let (value, origin) = match (condition.peek(), node.key("restart").peek()) {
        (_, Some(restart)) if policy.is_null() && !restart.is_empty() => (restart, node.key("restart").origin()),
        (None, _) if policy.is_null() && !is_swarm(node) => ("no", condition.origin_or(COMPOSE)),
        (Some("any") | None, _) => ("always", condition.origin_or(COMPOSE)),
        (Some("none"), _) => ("no", condition.origin()),
        (Some(other), _) => (other, condition.origin()),
    };
    if !policy.is_null() {
        node.key("restart").accept();
    } else if value.starts_with("on-failure:") {
        node.key("restart").omit("the container is restarted without a limit on the attempts");
    }
    Sourced::new(if value == "false" { "no" } else { value }.to_owned(), origin)
}

pub(super) fn is_swarm(node: &Node) -> bool {
    SWARM.iter().any(|key| !node.key("deploy").key(key).is_null())
}

fn health_check(service: &Node) -> Result<Option<Probe>, ParseError> {
    let node = service.key("healthcheck");
    let time = |key| node.key(key).read("a duration, such as 1m30s", seconds);
    let test = one_or_more(node.key("test"))?;
    node.accept();
    if node.is_null() || node.key("disable").is_true() || test.first().and_then(Node::text) == Some("NONE") {
        return Ok(None);
    }
    if is_swarm(service) {
        node.omit("Swarm replaces an unhealthy container; add a liveness probe to the service");
    }
    let retries = node.key("retries");
    Ok(Some(Probe {
        how: "exec",
        path: None,
        initial_delay_seconds: time("start_period")?.unwrap_or(0.0),
        period_seconds: time("interval")?.filter(|seconds| *seconds > 0.0).unwrap_or(30.0),
        timeout_seconds: time("timeout")?.filter(|seconds| *seconds > 0.0).unwrap_or(30.0),
        success_threshold: 1,
        failure_threshold: if retries.peek() == Some("") { 3 } else { retries.count()?.unwrap_or(3) },
    }))
}

fn dependencies(node: &Node, origins: &mut Origins) -> Result<Vec<Dependency>, ParseError> {
    let dependency = |(name, value): &(String, Node)| {
        let condition = value.key("condition").text_or("service_started");
        // Do not report `restart` and `required` as unmodelled: they affect only Compose CLI commands.
        ["restart", "required"].iter().for_each(|key| value.key(key).accept());
        Dependency {
            service: origins.keep(&format!("depends_on.{name}"), Sourced::new(name.clone(), value.place())),
            condition,
        }
    };
    Ok(node.entries()?.iter().map(dependency).collect())
}
