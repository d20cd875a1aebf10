//! Reads a DestinationRule. Istio treats most settings of zero as unset (`cluster_traffic_policy.go`).

use super::{destination_of, exported_to};
use crate::Reading;
use crate::kubernetes::mesh::{percentage, positive_count, positive_seconds};
use crate::kubernetes::{Object, labels};
use crate::system::{
    Algorithm, Balancing, ConnectionPool, DestinationRule, OutlierDetection, PortPolicies, Subset, TrafficPolicy,
    Warmup,
};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

/// The largest hash ring that Envoy and a scenario accept.
const RING_MAX: u32 = 8_388_608;
/// The largest Maglev table.
const MAGLEV_MAX: u32 = 5_000_011;

pub(in crate::kubernetes) fn destination_rule(
    object: &Object<'_>,
    reading: &mut Reading<'_>,
) -> Result<(), ParseError> {
    let name = object.name(reading);
    let spec = object.node.key("spec");
    let host = destination_of(&spec.key("host").text_or(""), object, reading);
    let top = spec.key("trafficPolicy");
    let mut rule = DestinationRule {
        policy: (!top.is_null()).then(|| port_policies(top)).transpose()?,
        namespaces: exported_to(object)?,
        callers: labels(spec.at("workloadSelector.matchLabels"))?.into_iter().collect(),
        ..DestinationRule::default()
    };
    let system = &mut reading.system;
    let mut subsets = Vec::new();
    for node in spec.key("subsets").items()? {
        let subset = node.key("name").text_or("");
        let wanted = labels(node.key("labels"))?;
        rule.subsets.insert(subset.clone(), port_policies(node.key("trafficPolicy"))?);
        let behind = system.service(&host).into_iter().flat_map(|service| &service.workloads);
        let has_labels = |name: &&String| {
            system
                .workload(name)
                .is_some_and(|workload| wanted.iter().all(|(key, value)| workload.labels.get(key) == Some(value)))
        };
        subsets.push(Subset { host: host.clone(), subset, workloads: behind.filter(has_labels).cloned().collect() });
    }
    system.network.has_istio = true;
    if let Some(at) = system.service_position(&host) {
        for Subset { subset, .. } in subsets.iter().filter(|subset| subset.workloads.is_empty()) {
            system.note(&host, format!("subset {subset} selects nothing: no pod in these files has its labels"));
        }
        system.services[at].subsets.extend(subsets);
    } else if let Some(external) = system.network.externals.get_mut(&host) {
        external.subsets.extend(subsets);
    } else if !host.starts_with('*') {
        system.note(&name, format!("the DestinationRule {name} applies to {host}, which is not in the files"));
    }
    let policies = rule.policy.iter().chain(rule.subsets.values());
    let mut policies = policies.flat_map(|policies| policies.ports.values().chain([&policies.all]));
    system.network.has_hashing |=
        policies.any(|policy| policy.algorithm().is_some_and(|algorithm| algorithm.value.is_hash()));
    drop(policies);
    system.network.destination_rules.entry(&host).push(rule);
    Ok(())
}

fn port_policies(node: &Node) -> Result<PortPolicies, ParseError> {
    let mut policies = PortPolicies { all: traffic_policy(node)?, ..PortPolicies::default() };
    for port in node.key("portLevelSettings").items()? {
        let policy = traffic_policy(port)?;
        policies.ports.entry(port.at("port.number").text_or("")).or_insert(policy);
    }
    Ok(policies)
}

pub(super) fn traffic_policy(node: &Node) -> Result<TrafficPolicy, ParseError> {
    let block = |key: &str| Some(node.key(key)).filter(|block| !block.is_null());
    let budget = |budget: &Node| -> Result<_, ParseError> {
        let least = positive_count(budget.key("minRetryConcurrency"))?.unwrap_or(Sourced::default_of("Istio", 3));
        Ok((percentage(budget.key("percent"))?.unwrap_or(Sourced::default_of("Istio", 20.0)), least))
    };
    Ok(TrafficPolicy {
        balancing: block("loadBalancer").map(balancing).transpose()?,
        pool: block("connectionPool").map(pool).transpose()?,
        outliers: block("outlierDetection").map(outliers).transpose()?,
        retry_budget: block("retryBudget").map(budget).transpose()?,
        pod_targets: None,
    })
}

fn balancing(node: &Node) -> Result<Balancing, ParseError> {
    let simple = node.key("simple");
    let hash = node.key("consistentHash");
    let mut balancing =
        Balancing { locality: node.at("localityLbSetting.enabled").flag_setting()?, ..Balancing::default() };
    balancing.algorithm = match simple.peek() {
        Some("ROUND_ROBIN") => Some(simple.sourced(Algorithm::RoundRobin)),
        Some("RANDOM") => Some(simple.sourced(Algorithm::Random)),
        Some("LEAST_REQUEST" | "LEAST_CONN" | "UNSPECIFIED") => Some(simple.sourced(Algorithm::LeastRequest)),
        _ => None,
    };
    if !hash.is_null() {
        let is_maglev = !hash.key("maglev").is_null();
        let is_prime = |size: u32| size > 1 && (2..=size.isqrt()).all(|factor| !size.is_multiple_of(factor));
        let is_valid = |size: u32| if is_maglev { size <= MAGLEV_MAX && is_prime(size) } else { size <= RING_MAX };
        balancing.algorithm = Some(hash.sourced(if is_maglev { Algorithm::Maglev } else { Algorithm::RingHash }));
        for size in ["maglev.tableSize", "ringHash.minimumRingSize", "minimumRingSize"] {
            balancing.table_size =
                balancing.table_size.or(positive_count(hash.at(size))?.filter(|size| is_valid(size.value)));
        }
    }
    let warmup = node.key("warmup");
    let window = positive_seconds(warmup.key("duration"))?.or(positive_seconds(node.key("warmupDurationSecs"))?);
    let is_positive = |value: &f64| value.is_finite() && *value > 0.0;
    let aggression =
        warmup.key("aggression").setting("a number above 0", |text| text.parse().ok().filter(is_positive))?;
    let minimum_percent = percentage(warmup.key("minimumPercent"))?;
    balancing.warmup = window.map(|window| Warmup { window, aggression, minimum_percent });
    Ok(balancing)
}

fn pool(node: &Node) -> Result<ConnectionPool, ParseError> {
    let tcp = node.key("tcp");
    let http = node.key("http");
    let idle = if http.key("idleTimeout").is_null() { tcp.key("idleTimeout") } else { http.key("idleTimeout") };
    Ok(ConnectionPool {
        connections: positive_count(tcp.key("maxConnections"))?,
        pending: positive_count(http.key("http1MaxPendingRequests"))?,
        requests: positive_count(http.key("http2MaxRequests"))?,
        retries: positive_count(http.key("maxRetries"))?,
        streams: positive_count(http.key("maxConcurrentStreams"))?,
        requests_per_connection: positive_count(http.key("maxRequestsPerConnection"))?,
        connect_timeout: positive_seconds(tcp.key("connectTimeout"))?,
        idle_timeout: positive_seconds(idle)?,
        upgrades: upgrades(http.key("h2UpgradePolicy")),
    })
}

/// Reads `h2UpgradePolicy`.
pub(super) fn upgrades(node: &Node) -> Option<Sourced<bool>> {
    match node.text()? {
        "UPGRADE" => Some(node.sourced(true)),
        "DO_NOT_UPGRADE" => Some(node.sourced(false)),
        _ => None,
    }
}

fn outliers(node: &Node) -> Result<OutlierDetection, ParseError> {
    node.key("consecutiveErrors").omit("Istio ignores this deprecated field; write `consecutive5xxErrors`");
    if node.key("splitExternalLocalOriginErrors").peek() == Some("false") {
        node.key("splitExternalLocalOriginErrors").accept();
    }
    Ok(OutlierDetection {
        consecutive_errors: node
            .key("consecutive5xxErrors")
            .count_setting()?
            .unwrap_or(Sourced::default_of("Istio", 5)),
        gateway_errors: positive_count(node.key("consecutiveGatewayErrors"))?,
        interval: positive_seconds(node.key("interval"))?.unwrap_or(Sourced::default_of("Istio", 10.0)),
        ejection: positive_seconds(node.key("baseEjectionTime"))?.unwrap_or(Sourced::default_of("Istio", 30.0)),
        max_percent: positive_count(node.key("maxEjectionPercent"))?.unwrap_or(Sourced::default_of("Istio", 10)),
        panic_percent: positive_count(node.key("minHealthPercent"))?,
        uses_success_rate: false,
    })
}
