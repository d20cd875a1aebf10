//! Finds configuration errors that make `docker compose up` fail.
//!
//! The rules are those of `checkConsistency` in compose-go 2, and of Docker for health checks and container names.
//! A definite error is reported as affecting traffic, because the scenario runs a service that would not start.

use std::collections::{BTreeMap, BTreeSet};

use super::{KIND, one_or_more, ports};
use crate::field_accounting::Omission;
use crate::system::{System, Workload};
use crate::yaml::Node;

/// A Compose service that the active profiles start, with the facts needed to validate it.
pub(super) struct Started<'a> {
    pub(super) name: &'a str,
    pub(super) node: &'a Node,
    pub(super) replicas: u32,
    health: Health,
    tool: Tool,
}

/// Whether a service has a health check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Checked,
    Unchecked,
    /// The image may define a health check.
    Unknown,
}

/// The tool that deploys a project.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tool {
    Compose,
    /// The project may be for Compose or for Swarm. It has Swarm settings, but `docker compose up` ignores them.
    Either,
    /// The project has a network that only Swarm services can join.
    Swarm,
}

impl Started<'_> {
    /// Builds the report of an error in the service's `field` that makes Compose fail. `node` gives its position.
    pub(super) fn mistake(&self, node: &Node, field: &str, reason: &str) -> Omission {
        Omission::new(node.location.clone(), KIND, self.name, field).reason(format!("Compose fails: {reason}"))
    }

    /// Builds the report of an error that `docker compose up` rejects but `docker stack deploy` accepts.
    pub(super) fn mistake_without_swarm(&self, node: &Node, field: &str, reason: &str) -> Omission {
        let condition = if self.tool == Tool::Compose { "" } else { "; only with `docker compose up`, not in Swarm" };
        let mistake = self.mistake(node, field, &format!("{reason}{condition}"));
        Omission { affects_traffic: self.tool != Tool::Swarm, ..mistake }
    }

    /// Builds the report of an invalid dependency on another service. Swarm ignores such dependencies, except that it
    /// rejects `volumes_from`.
    fn wrong_dependency(&self, node: &Node, field: &str, reason: &str) -> Omission {
        match field {
            "volumes_from" => self.mistake(node, field, reason),
            _ => self.mistake_without_swarm(node, field, reason),
        }
    }
}

/// A dependency on another service: the YAML node, the field name and the service name.
type ServiceReference<'a> = (&'a Node, &'static str, &'a str);

/// Reports the mistakes of the project `root`, whose services are in `system`.
pub(super) fn report(root: &Node, system: &mut System) {
    let all = root.key("services").entries().unwrap_or_default();
    let tool = tool(root);
    let started = all.iter().filter_map(|(name, node)| {
        let workload = system.workload(name).filter(|workload| workload.kind == "Container")?;
        Some(Started { name, node, replicas: workload.replicas, health: health(node, workload), tool })
    });
    let started: Vec<Started<'_>> = started.collect();
    let by_name: BTreeMap<&str, &Started<'_>> = started.iter().map(|service| (service.name, service)).collect();
    let mut mistakes = ports::conflicts(&started);
    for service in &started {
        mistakes.extend(own_settings(service));
        mistakes.extend(undefined_resources(service, root));
        mistakes.extend(missing_services(service, root, &system.not_started));
        for (node, other) in missing_health_checks(service, &by_name) {
            let text = format!("waits for {0} to be healthy, but {0} has no health check", other.name);
            let mistake = service.mistake(node, "depends_on", &format!("it {text}, unless its image defines one"));
            mistakes.push(Omission { affects_traffic: other.health == Health::Unchecked, ..mistake });
            system.note(service.name, text);
        }
    }
    mistakes.extend(container_names(&started));
    mistakes.extend(cycles(&by_name));
    mistakes.into_iter().for_each(|mistake| system.ledger.report_as_is(mistake));
}

fn health(service: &Node, workload: &Workload) -> Health {
    let dockerfile = workload.process.main().and_then(|main| main.dockerfile.as_ref());
    let check = dockerfile.and_then(|file| file.text.lines().rev().find_map(|line| line.strip_prefix("HEALTHCHECK")));
    let is_pulled = service.key("build").is_null();
    if workload.containers.iter().any(|container| !container.probes.is_empty()) {
        Health::Checked
    } else if !service.key("healthcheck").is_null() {
        // The service has a `healthcheck` that defines no test. It disables the image's own health check, so the
        // service has none.
        Health::Unchecked
    } else if check.is_some_and(|rest| rest.trim() != "NONE") {
        Health::Checked
    } else if dockerfile.is_some() || (is_pulled && is_official(&workload.image)) {
        Health::Unchecked
    } else {
        Health::Unknown
    }
}

/// Whether an image is one of Docker's official ones, which have no health checks.
fn is_official(image: &str) -> bool {
    const PREFIXES: [&str; 6] = [
        "",
        "library/",
        "docker.io/",
        "docker.io/library/",
        "mirror.gcr.io/library/",
        "public.ecr.aws/docker/library/",
    ];
    !image.is_empty() && PREFIXES.contains(&crate::referenced_files::folder(image))
}

fn tool(root: &Node) -> Tool {
    let values = |key| root.key(key).entries().unwrap_or_default().iter().map(|(_, node)| node);
    let overlays = || values("networks").filter(|network| network.key("driver").peek() == Some("overlay"));
    if overlays().any(|network| network.key("attachable").is_null() && network.key("external").is_null()) {
        Tool::Swarm
    } else if overlays().next().is_some() || values("services").any(super::service::is_swarm) {
        Tool::Either
    } else {
        Tool::Compose
    }
}

fn own_settings(service: &Started<'_>) -> Vec<Omission> {
    let node = service.node;
    let mut found = Vec::new();
    if node.key("image").peek().is_none_or(str::is_empty)
        && node.key("build").is_null()
        && node.key("provider").is_null()
    {
        found.push(service.mistake(node, "image", "it has neither an image nor a build"));
    }
    if !node.key("network_mode").is_null() && !node.key("networks").entries().unwrap_or_default().is_empty() {
        found.push(service.mistake(node.key("networks"), "networks", "it also has `network_mode`"));
    }
    let test = node.at("healthcheck.test");
    let first = test.items().unwrap_or_default().first().and_then(Node::peek);
    if first.is_some_and(|first| !["CMD", "CMD-SHELL", "NONE"].contains(&first)) {
        found.push(service.mistake(test, "healthcheck.test", "the list must start with CMD, CMD-SHELL or NONE"));
    }
    found
}

/// The networks, volumes, configs and secrets that the service uses, but the project does not define.
fn undefined_resources(service: &Started<'_>, root: &Node) -> Vec<Omission> {
    let networks = service.node.key("networks").entries().unwrap_or_default().iter();
    let mut used: Vec<(&Node, &str, &str)> =
        networks.filter(|(name, _)| name != "default").map(|(name, node)| (node, "networks", name.as_str())).collect();
    for field in ["volumes", "configs", "secrets"] {
        for item in service.node.key(field).items().unwrap_or_default() {
            let source = item.peek().or(item.key("source").peek()).unwrap_or_default();
            // Exclude sources that are paths rather than volume names, such as `~/data` or a Windows drive letter.
            let is_volume =
                item.key("type").peek() == Some("volume") && source.len() > 1 && !source.contains(['/', '\\']);
            used.extend((field != "volumes" || is_volume).then_some((item, field, source)));
        }
    }
    let is_defined =
        |field: &str, name: &str| root.key(field).entries().unwrap_or_default().iter().any(|(known, _)| known == name);
    let mistake = |(node, field, name): (&Node, &str, &str)| {
        let name = if node.is_interpolated { "it" } else { name };
        service.mistake(node, field, &format!("the top-level `{field}` does not define {name}"))
    };
    used.into_iter().filter(|(_, field, name)| !is_defined(field, name)).map(mistake).collect()
}

/// The services that Compose starts before this one.
fn dependencies(service: &Node) -> Vec<ServiceReference<'_>> {
    let explicit = service.key("depends_on").entries().unwrap_or_default().iter();
    let mut dependencies: Vec<ServiceReference<'_>> =
        explicit.map(|(name, node)| (node, "depends_on", name.as_str())).collect();
    for field in ["links", "volumes_from"] {
        for node in one_or_more(service.key(field)).unwrap_or_default() {
            let name =
                node.peek().filter(|text| !text.starts_with("container:")).and_then(|text| text.split(':').next());
            dependencies.extend(name.map(|name| (node, field, name)));
        }
    }
    for field in ["network_mode", "ipc", "pid"] {
        let node = service.key(field);
        dependencies.extend(node.peek().and_then(|text| text.strip_prefix("service:")).map(|name| (node, field, name)));
    }
    dependencies
}

fn missing_services(service: &Started<'_>, root: &Node, disabled: &[String]) -> Vec<Omission> {
    let mistake = |(node, field, name): ServiceReference<'_>| {
        let is_undefined = root.key("services").key(name).is_null();
        let reason = if is_undefined && node.is_interpolated {
            "the service that its variable names is not defined".to_owned()
        } else if is_undefined {
            format!("the service {name} is not defined")
        } else if disabled.iter().any(|other| other == name) && !node.key("required").is_false() {
            format!("the service {name} is disabled by its profiles; enable it with --profile")
        } else {
            return None;
        };
        Some(service.wrong_dependency(node, field, &reason))
    };
    dependencies(service.node).into_iter().filter_map(mistake).collect()
}

/// The `service_healthy` dependencies that have no known health check. Swarm rejects any `condition`.
fn missing_health_checks<'a>(
    service: &Started<'a>,
    all: &BTreeMap<&str, &'a Started<'a>>,
) -> Vec<(&'a Node, &'a Started<'a>)> {
    let unchecked = |(name, node): &'a (String, Node)| {
        let other = *all.get(name.as_str())?;
        let waits = node.key("condition").peek() == Some("service_healthy") && !node.key("required").is_false();
        (waits && other.replicas > 0 && other.health != Health::Checked).then_some((node, other))
    };
    service.node.key("depends_on").entries().unwrap_or_default().iter().filter_map(unchecked).collect()
}

fn container_names(services: &[Started<'_>]) -> Vec<Omission> {
    let mut owners = BTreeMap::new();
    let mut found = Vec::new();
    for service in services.iter().filter(|service| service.replicas > 0) {
        let node = service.node.key("container_name");
        let Some(name) = node.peek().filter(|name| !name.is_empty()) else { continue };
        let reason = match owners.insert(name, service.name) {
            Some(other) => format!("{other} has the same container name"),
            None if service.replicas > 1 => format!("{} replicas cannot have one container name", service.replicas),
            None => continue,
        };
        found.push(service.mistake_without_swarm(node, "container_name", &reason));
    }
    found
}

/// The dependencies that close a cycle, found by a depth-first search.
fn cycles(services: &BTreeMap<&str, &Started<'_>>) -> Vec<Omission> {
    let mut seen = BTreeSet::new();
    let mut open = BTreeSet::new();
    let mut found = Vec::new();
    for first in services.values() {
        let mut path = Vec::new();
        if seen.insert(first.name) {
            open.insert(first.name);
            path.push((*first, dependencies(first.node)));
        }
        while let Some((service, rest)) = path.last_mut() {
            let Some((node, field, name)) = rest.pop() else {
                open.remove(service.name);
                path.pop();
                continue;
            };
            if open.contains(name) {
                found.push(service.wrong_dependency(node, field, &format!("the dependency on {name} forms a cycle")));
            } else if let Some(next) = services.get(name).filter(|next| seen.insert(next.name)) {
                open.insert(next.name);
                path.push((*next, dependencies(next.node)));
            }
        }
    }
    found
}
