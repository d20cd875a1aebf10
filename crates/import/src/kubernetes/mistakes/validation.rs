//! Checks for the common mistakes that make the API server reject a workload, a Service or an Ingress.
//!
//! Source: Kubernetes 1.34, the `validation` packages of `pkg/apis/core`, `apps` and `batch`. A value that is out of
//! range is not checked here, but by the code that reads its field.

use std::collections::BTreeSet;

use super::super::selectors::{equal, labels, selector};
use super::ports::PROBES;
use super::{Findings, Object, containers, cron_schedules, is_placeholder, items};
use crate::units::{quantity, seconds};
use crate::yaml::Node;

/// The smallest memory limit with which runc starts a container.
const MEMORY_BYTES_MIN: f64 = 6.0 * 1024.0 * 1024.0;
/// A CPU count in this range was probably meant as millicores, if it is a round number.
const LIKELY_MILLICORES: std::ops::RangeInclusive<u16> = 100..=1_000;
/// A CPU count is suspected of lacking the `m` suffix only if it is a multiple of this.
const ROUND_MILLICORES: u16 = 50;
/// The controller appends 11 characters to the name of a CronJob, and that of a Job has at most 63.
const CRON_JOB_NAME_MAX: usize = 52;
/// The fields in the `spec` of a CronJob and of a Job that are easy to put at the wrong one of their five levels.
const CRON_JOB_FIELDS: &str = "schedule timeZone startingDeadlineSeconds concurrencyPolicy suspend \
    successfulJobsHistoryLimit failedJobsHistoryLimit";
const JOB_FIELDS: &str = "parallelism completions activeDeadlineSeconds backoffLimit ttlSecondsAfterFinished suspend";

impl Findings {
    pub(super) fn reject(&mut self, node: &Node, reason: &str) {
        self.add(node, format!("{reason}, so Kubernetes rejects the object"));
    }

    /// Rejects each of `nodes` that duplicates an earlier value.
    fn unique<'a>(&mut self, nodes: impl Iterator<Item = &'a Node>, what: &str) {
        let mut seen = BTreeSet::new();
        for node in nodes.filter(|node| node.peek().is_some_and(|text| !text.is_empty() && !seen.insert(text))) {
            self.reject(node, &format!("{what} must be unique"));
        }
    }

    /// Rejects a name that is longer than `length_max` or has an invalid character. The valid characters are those of a
    /// DNS label and those in `others`.
    fn name(&mut self, node: &Node, length_max: usize, others: &str) {
        let Some(name) = node.peek().filter(|name| !name.is_empty() && !is_placeholder(name)) else { return };
        let is_inner = |letter: char| letter == '-' || others.contains(letter);
        let is_allowed = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || is_inner(letter);
        if name.len() > length_max {
            self.reject(node, &format!("the name must have at most {length_max} characters"));
        } else if !name.chars().all(is_allowed) || name.starts_with(is_inner) || name.ends_with(is_inner) {
            self.reject(node, "the name must consist of lower-case letters, digits and inner hyphens");
        }
    }

    /// Rejects a port number that is out of range or in quotes.
    fn port(&mut self, node: &Node) {
        match node.peek().and_then(|text| text.parse::<i64>().ok()) {
            Some(_) if !node.is_bare => self.reject(node, "a port number must not be in quotes"),
            Some(number) if !(1..=65_535).contains(&number) => self.reject(node, "a port must be from 1 to 65535"),
            _ => {}
        }
    }

    /// Rejects an unquoted value that YAML 1.1 reads as a number or a boolean, where a string is required.
    fn string(&mut self, node: &Node) {
        let Some(text) = node.peek().filter(|_| node.is_bare) else { return };
        // Require a finite number: a commit hash such as `123e4567` overflows as a float, so it stays a string.
        let is_number = text.parse().is_ok_and(f64::is_finite);
        let is_word = |word: &&str| word.eq_ignore_ascii_case(text);
        if is_number || ["true", "false", "yes", "no", "on", "off", "y", "n"].iter().any(is_word) {
            self.reject(node, "the value must be a string, but has no quotes");
        }
    }
}

/// Checks the maps whose values must be strings.
pub(super) fn strings(object: &Object<'_>, found: &mut Findings) {
    let paths: &[&str] = match (object.group(), object.kind()) {
        ("", "ConfigMap") => &["data"],
        ("", "Secret") => &["stringData"],
        ("", "Service") => &["spec.selector"],
        ("apps", _) => &["spec.template.metadata.labels", "spec.template.metadata.annotations"],
        (_, "Ingress") => &[],
        _ => return,
    };
    for path in ["metadata.labels", "metadata.annotations"].iter().chain(paths) {
        object.node.at(path).entries().unwrap_or_default().iter().for_each(|(_, value)| found.string(value));
    }
}

pub(super) fn workload(object: &Object<'_>, template: &Node, found: &mut Findings) {
    let (spec, pod) = (object.node.key("spec"), template.key("spec"));
    found.name(object.node.at("metadata.name"), 253, ".");
    own_selector(object, template, found);
    if spec.at("strategy.type").peek() == Some("Recreate") && !spec.at("strategy.rollingUpdate").is_null() {
        spec.at("strategy.rollingUpdate").accept();
        found.reject(spec.at("strategy.rollingUpdate"), "it must not be set with the type Recreate");
    }
    if items(pod.key("containers")).is_empty() {
        found.reject(template, "a pod must have a container");
    }
    let volumes = || items(pod.key("volumes")).iter().map(|volume| volume.key("name"));
    found.unique(volumes(), "the name of a volume");
    volumes().for_each(|name| found.name(name, 63, ""));
    let claims = items(spec.key("volumeClaimTemplates")).iter().map(|claim| claim.at("metadata.name"));
    let volumes: BTreeSet<&str> = volumes().chain(claims).filter_map(Node::peek).collect();
    let grace = pod.key("terminationGracePeriodSeconds").peek().and_then(seconds).unwrap_or(30.0);
    // Allow a missing image if OpenShift fills it in from an ImageStream.
    let has_trigger = object.kind() == "DeploymentConfig"
        || !object.node.at("metadata.annotations").key("image.openshift.io/triggers").is_null();
    for node in containers(pod) {
        if node.key("image").peek().is_none_or(|image| image.trim().is_empty()) && !has_trigger {
            found.reject(node, "a container must have an image");
        }
        container(node, grace, found);
        // Do not validate a Knative Service's probes, because Knative fills in their ports and handlers.
        if object.group() != "serving.knative.dev" {
            probes(node, found);
        }
        let mounts = items(node.key("volumeMounts"));
        found.unique(mounts.iter().map(|mount| mount.key("mountPath")), "a mount path");
        for mount in mounts.iter().chain(items(node.key("volumeDevices"))) {
            if !mount.key("name").peek().is_some_and(|name| volumes.contains(name)) {
                found.add(mount, "the pod has no volume of this name, so Kubernetes creates no pod");
            }
        }
    }
}

/// Checks the rules of a Job or a CronJob that other workloads do not have.
pub(super) fn job(object: &Object<'_>, template: &Node, found: &mut Findings) {
    match template.at("spec.restartPolicy").peek() {
        Some(policy) if ["Never", "OnFailure"].contains(&policy) || is_placeholder(policy) => {}
        _ => found.reject(template.key("spec"), "`restartPolicy` must be Never or OnFailure"),
    }
    let is_cron_job = object.kind() == "CronJob";
    let spec = object.node.key("spec");
    let mut levels = vec![(template, "metadata spec"), (template.key("spec"), "activeDeadlineSeconds")];
    match is_cron_job {
        true => levels.extend([
            (spec, CRON_JOB_FIELDS),
            (spec.key("jobTemplate"), ""),
            (spec.at("jobTemplate.spec"), JOB_FIELDS),
        ]),
        false => levels.push((spec, JOB_FIELDS)),
    }
    let has = |fields: &str, key: &str| fields.split_whitespace().any(|own| own == key);
    for (level, allowed) in levels {
        for (key, node) in level.entries().unwrap_or_default() {
            if (has(CRON_JOB_FIELDS, key) || has(JOB_FIELDS, key)) && !has(allowed, key) {
                found.add(node, "the field belongs at another level, so Kubernetes rejects or ignores it");
            }
        }
    }
    found.name(object.node.at("metadata.name"), if is_cron_job { CRON_JOB_NAME_MAX } else { 63 }, ".");
    let schedule = object.node.at("spec.schedule").peek().unwrap_or_default();
    if let Some(fault) = cron_schedules::fault(schedule).filter(|_| is_cron_job && !is_placeholder(schedule)) {
        found.reject(object.node.key("spec"), fault);
    }
}

/// Checks that a controller selects its own pods.
fn own_selector(object: &Object<'_>, template: &Node, found: &mut Findings) {
    let node = object.node.at("spec.selector");
    let requirements = match object.kind() {
        "ReplicationController" | "DeploymentConfig" => labels(node).map(|labels| Some(equal(&labels))),
        _ => selector(node),
    };
    let own = labels(template.at("metadata.labels")).unwrap_or_default();
    // Require a selector only in `apps/v1`. In older API versions, it defaults to the pod template's labels.
    let is_required = object.node.key("apiVersion").peek() == Some("apps/v1");
    match requirements {
        Ok(Some(all)) if all.is_empty() && is_required => found.reject(node, "the selector must have `matchLabels`"),
        Ok(Some(all)) if !all.iter().all(|requirement| requirement.is_met(&own)) => {
            found.reject(node, "the selector does not match the labels of the pod template");
        }
        Ok(None) if is_required => found.reject(object.node.key("spec"), "it must have a `selector`"),
        _ => {}
    }
}

fn container(node: &Node, grace_seconds: f64, found: &mut Findings) {
    found.name(node.key("name"), 63, "");
    let ports = items(node.key("ports"));
    found.unique(ports.iter().map(|port| port.key("name")), "the name of a port");
    for port in ports {
        found.name(port.key("name"), 15, "");
        found.port(port.key("containerPort"));
    }
    for variable in items(node.key("env")) {
        found.string(variable.key("value"));
        if variable.key("value").peek().is_some_and(|text| !text.is_empty()) && !variable.key("valueFrom").is_null() {
            found.reject(variable, "a variable must not have both `value` and `valueFrom`");
        }
    }
    items(node.key("command")).iter().chain(items(node.key("args"))).for_each(|word| found.string(word));
    let sleep = node.at("lifecycle.preStop.sleep.seconds");
    if sleep.peek().and_then(seconds).is_some_and(|time| time > grace_seconds) {
        found.reject(sleep, "the sleep must not exceed `terminationGracePeriodSeconds`");
    }
    resources(node.key("resources"), found);
}

fn probes(container: &Node, found: &mut Findings) {
    for probe in PROBES.map(|key| container.key(key)) {
        let handlers = ["httpGet", "tcpSocket", "grpc", "exec"].map(|key| probe.key(key));
        if !probe.is_null() && handlers.iter().filter(|handler| !handler.is_null()).count() != 1 {
            found.reject(probe, "a probe must have exactly one of `httpGet`, `tcpSocket`, `grpc` and `exec`");
        }
        for handler in handlers[..3].iter().filter(|handler| !handler.is_null()) {
            match handler.key("port") {
                port if port.is_null() => found.reject(handler, "a probe must have a port"),
                port => found.port(port),
            }
        }
    }
}

/// Checks for quantities that lack their unit, or have the wrong one.
fn resources(node: &Node, found: &mut Findings) {
    let cpu = [node.at("requests.cpu"), node.at("limits.cpu")].into_iter().find(|cpu| !cpu.is_null());
    if let Some(cpu) = cpu.filter(|cpu| {
        cpu.peek()
            .and_then(|text| text.parse().ok())
            .is_some_and(|cores: u16| LIKELY_MILLICORES.contains(&cores) && cores.is_multiple_of(ROUND_MILLICORES))
    }) {
        found
            .add(cpu, "a plain number is whole cores, so the pod stays Pending on common nodes; millicores end in `m`");
    }
    let memory = node.at("limits.memory");
    if memory.peek().and_then(quantity).is_some_and(|bytes| bytes > 0.0 && bytes < MEMORY_BYTES_MIN) {
        found.add(memory, "no container starts with less than 6Mi; a plain number is bytes, and `m` is thousandths");
    }
}

/// Checks an Ingress of `networking.k8s.io/v1` for the fields of earlier versions.
pub(super) fn ingress(node: &Node, found: &mut Findings) {
    let spec = node.key("spec");
    if !spec.key("backend").is_null() {
        found.reject(spec.key("backend"), "this API version calls the field `defaultBackend`");
    }
    let paths = items(spec.key("rules")).iter().flat_map(|rule| items(rule.at("http.paths")));
    for backend in paths.map(|path| path.key("backend")).chain([spec.key("defaultBackend")]) {
        if !backend.key("serviceName").is_null() {
            found.reject(backend.key("serviceName"), "this API version has `service.name` and `service.port` instead");
        }
    }
}

pub(super) fn service(node: &Node, found: &mut Findings) {
    let spec = node.key("spec");
    let ports = items(spec.key("ports"));
    let kind = spec.key("type").peek().unwrap_or("ClusterIP");
    let is_headless = spec.key("clusterIP").peek() == Some("None");
    found.name(node.at("metadata.name"), 63, "");
    if !matches!(kind, "" | "ClusterIP" | "NodePort" | "LoadBalancer" | "ExternalName") && !is_placeholder(kind) {
        found.reject(spec.key("type"), "the type must be ClusterIP, NodePort, LoadBalancer or ExternalName");
    } else if is_headless && matches!(kind, "NodePort" | "LoadBalancer") {
        found.reject(spec.key("clusterIP"), "a NodePort or LoadBalancer must not be headless");
    } else if ports.is_empty() && !is_headless && kind != "ExternalName" {
        found.reject(node, "a Service must have a port unless it is headless");
    }
    fields_of_other_types(spec, kind, found);
    found.unique(ports.iter().map(|port| port.key("name")), "the name of a port");
    for protocol in ["TCP", "UDP"] {
        let own = ports.iter().filter(|port| port.key("protocol").peek().unwrap_or("TCP") == protocol);
        found.unique(own.map(|port| port.key("port")), "a port");
    }
    for port in ports {
        found.name(port.key("name"), 63, "");
        found.port(port.key("port"));
        // Allow a `targetPort` of 0, which means the same number as `port`.
        if port.key("targetPort").peek() != Some("0") {
            found.port(port.key("targetPort"));
        }
        if ports.len() > 1 && port.key("name").peek().is_none_or(str::is_empty) {
            found.reject(port, "each of several ports must have a name");
        }
    }
}

/// Rejects the fields in the `spec` of a Service that its type `kind` must not have.
fn fields_of_other_types(spec: &Node, kind: &str, found: &mut Findings) {
    let is_set = |node: &&Node| !node.is_null() && !node.is_empty() && !matches!(node.peek(), Some("" | "0"));
    let mut wrong = Vec::new();
    if matches!(kind, "" | "ClusterIP" | "NodePort") {
        wrong.extend(
            ["allocateLoadBalancerNodePorts", "loadBalancerClass", "loadBalancerSourceRanges"].map(|key| spec.key(key)),
        );
    }
    if matches!(kind, "" | "ClusterIP") {
        wrong.extend(items(spec.key("ports")).iter().map(|port| port.key("nodePort")));
        wrong.extend(items(spec.key("externalIPs")).is_empty().then(|| spec.key("externalTrafficPolicy")));
    }
    wrong
        .into_iter()
        .filter(is_set)
        .for_each(|node| found.reject(node, "a Service of this type must not have this field"));
}
