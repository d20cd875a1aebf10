//! The annotations of the AWS Load Balancer Controller (2.x, `docs/guide/ingress/annotations.md`).
//!
//! An ALB does not retry. Its health checks are reported as not modelled, because the controller also uses pod
//! readiness to register targets.

use crate::Reading;
use crate::kubernetes::Object;
use crate::system::{Algorithm, Backend, Balancing, ConnectionPool, RouteRule, TrafficPolicy, Warmup};
use crate::value_origin::Sourced;
use crate::yaml::{self, Node, ParseError};

pub(super) const PREFIX: &str = "alb.ingress.kubernetes.io/";
const PRODUCT: &str = "AWS ALB";
/// Prefixes of the attributes that do not affect requests.
const HARMLESS: [&str; 7] =
    ["access_logs.", "connection_logs.", "deletion_protection.", "routing.http", "stickiness.", "waf.", "ipv6."];

fn get<'a>(annotations: &'a Node, name: &str) -> &'a Node {
    annotations.key(&format!("{PREFIX}{name}"))
}

/// Parses an annotation of the form `a=1,b=2`. Reports the attributes that are neither `known` nor harmless.
fn attributes<'a>(node: &'a Node, known: &[&str]) -> Vec<(&'a str, &'a str)> {
    let pairs = node.text().unwrap_or_default().split(',').filter_map(|pair| pair.split_once('='));
    let pairs: Vec<(&str, &str)> = pairs.map(|(name, value)| (name.trim(), value.trim())).collect();
    let is_left = |name: &&str| !known.contains(name) && !HARMLESS.iter().any(|start| name.starts_with(start));
    let left: Vec<&str> = pairs.iter().map(|(name, _)| *name).filter(is_left).collect();
    if !left.is_empty() {
        node.omit(format!("not imported: {}", left.join(", ")));
    }
    pairs
}

fn find<'a>(pairs: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    pairs.iter().find(|(key, _)| *key == name).map(|(_, value)| *value)
}

/// A number of seconds in an attribute; `None` for zero.
fn seconds(node: &Node, text: Option<&str>) -> Result<Option<Sourced<f64>>, ParseError> {
    let count = text.map(str::parse::<u32>).transpose().map_err(|_| node.error("a whole number of seconds"))?;
    Ok(count.filter(|count| *count > 0).map(|count| node.sourced(f64::from(count))))
}

/// Reads the target group settings from the annotations of an Ingress or a Service.
fn target_group(annotations: &Node) -> Result<TrafficPolicy, ParseError> {
    const KNOWN: [&str; 2] = ["load_balancing.algorithm.type", "slow_start.duration_seconds"];
    let (target, node) = (get(annotations, "target-type"), get(annotations, "target-group-attributes"));
    let pairs = attributes(node, &KNOWN);
    let algorithm = match find(&pairs, KNOWN[0]) {
        _ if find(&pairs, "stickiness.enabled") == Some("true") => Some(Algorithm::Hash),
        Some("least_outstanding_requests") => Some(Algorithm::LeastOutstanding),
        Some("weighted_random") => Some(Algorithm::Random),
        Some(_) => Some(Algorithm::RoundRobin),
        None => None,
    };
    let warmup =
        seconds(node, find(&pairs, KNOWN[1]))?.map(|window| Warmup { window, aggression: None, minimum_percent: None });
    let balancing =
        Balancing { algorithm: algorithm.map(|algorithm| node.sourced(algorithm)), warmup, ..Balancing::default() };
    for name in [
        "healthcheck-interval-seconds",
        "healthcheck-timeout-seconds",
        "healthy-threshold-count",
        "unhealthy-threshold-count",
    ] {
        get(annotations, name)
            .omit("only readiness takes a pod out of service; add the time of these checks to `endpoint_lag`");
    }
    Ok(TrafficPolicy {
        balancing: (!node.is_null()).then_some(balancing),
        pod_targets: (target.text() == Some("ip")).then(|| target.origin()),
        ..TrafficPolicy::default()
    })
}

/// Reads a Service's annotations for an ALB, an AWS network load balancer or Google's load balancer.
pub(in crate::kubernetes) fn service_policy(annotations: &Node) -> Result<TrafficPolicy, ParseError> {
    let mut policy = target_group(annotations)?;
    for (name, value) in [
        ("service.beta.kubernetes.io/aws-load-balancer-nlb-target-type", "ip"),
        ("service.beta.kubernetes.io/aws-load-balancer-type", "nlb-ip"),
        ("cloud.google.com/neg", "true"),
        ("cloud.google.com/neg", "exposed_ports"),
    ] {
        let node = annotations.key(name);
        if node.text().is_some_and(|text| text.contains(value)) {
            policy.pod_targets.get_or_insert_with(|| node.origin());
        }
    }
    Ok(policy)
}

pub(super) fn apply(object: &Object<'_>, rule: &mut RouteRule, reading: &Reading<'_>) -> Result<(), ParseError> {
    const IDLE: &str = "idle_timeout.timeout_seconds";
    let annotations = object.node.at("metadata.annotations");
    if rule.backends[0].port.as_deref() == Some("use-annotation") {
        action(object, rule, reading)?;
    }
    let node = get(annotations, "load-balancer-attributes");
    let idle = seconds(node, find(&attributes(node, &[IDLE]), IDLE))?.unwrap_or(Sourced::default_of(PRODUCT, 60.0));
    // Use the idle timeout as the request timeout, because an ALB returns 504 if a response takes longer.
    rule.timeout = Some(idle.clone());
    let version = get(annotations, "backend-protocol-version");
    let upgrades = version.text().map(|name| version.sourced(name != "HTTP1"));
    let pool = ConnectionPool { idle_timeout: Some(idle), upgrades, ..ConnectionPool::default() };
    let shared = TrafficPolicy { pool: Some(pool), ..target_group(annotations)? };
    for backend in &mut rule.backends {
        let own = reading.system.service(&backend.host).map(|service| service.access.cloud.clone());
        backend.policy = own.unwrap_or_default().or(&shared);
        if backend.policy.pod_targets.is_none() {
            // The ALB targets nodes rather than pods, so use kube-proxy's random choice of pod as the algorithm.
            let algorithm = Some(Sourced::default_of("Kubernetes", Algorithm::Random));
            backend.policy.balancing = Some(Balancing { algorithm, ..Balancing::default() });
        }
    }
    Ok(())
}

/// Replaces the backend of `rule` with the `actions.NAME` annotation that the backend refers to. If the annotation is
/// missing, a controller such as Argo Rollouts is assumed to add it at run time.
fn action(object: &Object<'_>, rule: &mut RouteRule, reading: &Reading<'_>) -> Result<(), ParseError> {
    let own = rule.backends[0].host.as_str();
    let names = [own, own.strip_suffix(&format!("-{}", object.namespace())).unwrap_or(own)];
    let annotations = object.node.at("metadata.annotations");
    let mut nodes = names.iter().map(|name| get(annotations, &format!("actions.{name}")));
    let Some(node) = nodes.find(|node| !node.is_null()) else { return Ok(()) };
    let parse_error = || node.error("an action in JSON");
    let documents = yaml::documents(object.file, node.text().ok_or_else(parse_error)?).map_err(|_| parse_error())?;
    let action = documents.first().ok_or_else(parse_error)?;
    rule.backends.clear();
    match member(action, "type").peek() {
        Some("redirect") => rule.response = Some(Sourced::new(301, node.place())),
        Some("fixed-response") => {
            let status = member(member(action, "fixedResponseConfig"), "statusCode").peek();
            rule.response = Some(node.sourced(status.and_then(|text| text.parse().ok()).ok_or_else(parse_error)?));
        }
        _ => {}
    }
    let forward = member(action, "forwardConfig");
    if member(member(forward, "targetGroupStickinessConfig"), "enabled").is_true() {
        node.omit("each request chooses its own target group, without stickiness; the weights are imported");
    }
    for group in member(forward, "targetGroups").items().map_err(|_| parse_error())? {
        let Some(name) = member(group, "serviceName").peek() else {
            node.omit("a target group outside the cluster is left out, so the Services get its requests");
            continue;
        };
        let weight = member(group, "weight").count().map_err(|_| parse_error())?.unwrap_or(1);
        let backend = Backend::new(reading.qualified_name(name, &object.namespace()), node.sourced(f64::from(weight)));
        rule.backends.push(Backend { port: member(group, "servicePort").peek().map(str::to_owned), ..backend });
    }
    if rule.backends.is_empty() && rule.response.is_none() {
        node.omit("its targets are outside the cluster");
    }
    Ok(())
}

/// Looks up a member of a JSON object, ignoring case as the AWS Load Balancer Controller does.
fn member<'a>(node: &'a Node, name: &str) -> &'a Node {
    let found = node.entries().unwrap_or_default().iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map_or_else(|| node.key(name), |(_, value)| value)
}
