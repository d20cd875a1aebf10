//! Finds the service that a series belongs to.

use super::known_families::Origin;
use super::labels::{HINT, Labels, is_in};
use crate::{Resolver, ServiceName};

/// The labels that name the scraped target.
const TARGET: &str = "service_name service application app app_kubernetes_io_name k8s_deployment_name deployment job \
    container_label_com_docker_compose_service container ingress";
const ISTIO: &str = "destination_workload destination_canonical_service destination_app destination_service_name \
    destination_service";
/// The labels that can name a proxy's upstream service, in order of preference. `service` has a low priority, because
/// the Prometheus Operator sets it to the proxy's own Service.
const UPSTREAM: &str = "envoy_cluster_name cluster_name proxy backend service ingress";
/// Label values that identify no service: jobs that scrape many services, and what proxies write for an unknown name.
const ANONYMOUS: &str = "kubelet cadvisor kubernetes-pods kubernetes-service-endpoints kubernetes-cadvisor \
    kubernetes-nodes kubernetes-nodes-cadvisor envoy-stats linkerd-proxy istio-proxy federate unknown -";
/// The characters of the suffixes that Kubernetes generates.
const GENERATED: &str = "bcdfghjklmnpqrstvwxz2456789";

/// Returns the first name that matches a service in the scenario, trying `names` before `others`. If none matches,
/// returns the first of `names` as an unknown service.
pub(super) fn choose(names: &[String], others: &[String], resolve: Resolver<'_>) -> Option<ServiceName> {
    let known = names.iter().chain(others).filter(|name| !name.is_empty()).find_map(|name| resolve(name));
    known.map(ServiceName::Known).or_else(|| names.first().map(|name| ServiceName::Unknown(host(name).to_owned())))
}

/// The service whose requests or process a series measures; `None` if no label names one.
pub(super) fn service(labels: &Labels, origin: Origin, resolve: Resolver<'_>) -> Option<ServiceName> {
    let is_expression = origin == Origin::Expression;
    let (list, is_target) = match origin {
        Origin::Istio => (ISTIO, false),
        Origin::Upstream => (UPSTREAM, false),
        Origin::Spans if labels.get("server").is_some() => ("server", false),
        Origin::Spans => ("service_name service job", false),
        Origin::Linkerd => ("deployment statefulset daemonset app", true),
        _ if is_expression && labels.first(ISTIO).is_some() => (ISTIO, false),
        _ if is_expression && labels.first("envoy_cluster_name proxy backend").is_some() => (UPSTREAM, false),
        _ => (TARGET, true),
    };
    let mut values = labels.all(list);
    values.retain(|value| !is_in(ANONYMOUS, value));
    if !is_target && list != ISTIO {
        // Use only the first label, because the others may name the proxy or the collector instead of the service.
        values.truncate(1);
    }
    let mut names: Vec<String> = values.iter().map(|value| plain(value).to_owned()).collect();
    let mut others: Vec<String> = values.iter().flat_map(|value| variants(value, list == UPSTREAM)).collect();
    if is_target {
        let pod = labels.first("pod k8s_pod_name kubernetes_pod_name");
        names.extend(pod.map(workloads).unwrap_or_default());
        others.extend(labels.get("instance").map(str::to_owned));
    }
    if names.is_empty() {
        others.extend(labels.get(HINT).map(shorter_names).unwrap_or_default());
    }
    choose(&names, &others, resolve)
}

/// A name without the prefixes and suffixes of Istio, Envoy Gateway, Traefik and OpenTelemetry's `namespace/name`.
fn plain(value: &str) -> &str {
    let name = value.split('@').next().unwrap_or(value);
    let name = name.split("/rule/").next().unwrap_or(name);
    name.rsplit(['|', '/']).next().filter(|name| !name.is_empty()).unwrap_or(name)
}

/// Lists the service names that a label's value may contain, with namespaces, ports and generic affixes removed.
fn variants(value: &str, is_upstream: bool) -> Vec<String> {
    let name = plain(value);
    let mut parts: Vec<&str> = name.split(['-', '_']).collect();
    if value.contains("@kubernetes") {
        // Traefik writes `namespace-service-port`. Drop the port, then try each possible length of the namespace.
        parts.pop();
        return (1..parts.len()).map(|start| parts[start..].join("-")).collect();
    }
    if value.ends_with("@docker") {
        // For Compose, Traefik writes `service-project`. Try each prefix as the service, the longest first.
        return (1..parts.len()).rev().map(|end| parts[..end].join("-")).collect();
    }
    let affixes = if is_upstream { "cluster service svc backend back be servers upstream pool" } else { "metrics" };
    parts.retain(|part| !is_in(affixes, part));
    // Contour writes `namespace/service/port/hash`, so try the second part.
    let contour = value.split('/').nth(1).filter(|_| is_upstream && value.split('/').count() == 4);
    contour.map(str::to_owned).into_iter().chain([parts.join("-"), parts.join("_")]).collect()
}

/// A name without its port and cluster domain.
fn host(name: &str) -> &str {
    let name = name.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(name, |(host, _)| host);
    if name.contains(".svc") { name.split('.').next().unwrap_or(name) } else { name }
}

/// Derives possible workload names from a pod's name, most likely first.
pub(super) fn workloads(pod: &str) -> Vec<String> {
    let is_generated =
        |part: &str| part.chars().all(|c| GENERATED.contains(c)) || part.contains(|c: char| c.is_ascii_digit());
    let mut names = Vec::new();
    if let Some((owner, suffix)) = pod.rsplit_once('-') {
        let replica_set =
            owner.rsplit_once('-').filter(|(_, hash)| (4..=10).contains(&hash.len()) && is_generated(hash));
        match replica_set {
            Some((deployment, _)) if suffix.len() == 5 => names.extend([deployment, owner]),
            _ if suffix.len() == 5 && is_generated(suffix) || suffix.parse::<u32>().is_ok() => names.push(owner),
            _ => {}
        }
    }
    names.into_iter().chain([pod]).map(str::to_owned).collect()
}

/// Derives possible Compose service names from a container name such as `shop-web-1`, longest first.
pub(super) fn container_services(container: &str) -> Vec<String> {
    let name = container.trim_start_matches('/');
    let Some((name, _)) = name.rsplit_once(['-', '_']).filter(|(_, number)| number.parse::<u32>().is_ok()) else {
        return vec![name.to_owned()];
    };
    let tails = name.match_indices(['-', '_']).map(|(at, _)| &name[at + 1..]);
    [name].into_iter().chain(tails).map(str::to_owned).collect()
}

/// A name, and that name without trailing numbers such as those of `web-1` or a date.
fn shorter_names(name: &str) -> Vec<String> {
    let short = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
    vec![name.to_owned(), short.to_owned(), short.replace('-', "_")]
}
