//! How a proxy balances, pools and ejects the pods of a Service. Durations are in seconds.

use std::collections::BTreeMap;

use crate::value_origin::{Origin, Sourced};

/// A proxy's traffic settings for one group of pods. A more specific policy replaces each field as a whole, without
/// merging nested settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrafficPolicy {
    pub(crate) balancing: Option<Balancing>,
    pub(crate) pool: Option<ConnectionPool>,
    pub(crate) outliers: Option<OutlierDetection>,
    /// The retry budget, as a pair: the limit on concurrent retries as a percentage of the requests in flight, and the
    /// number of concurrent retries that is always allowed.
    pub(crate) retry_budget: Option<(Sourced<f64>, Sourced<u32>)>,
    /// Set if a cloud load balancer targets pod IP addresses directly, and so must deregister each terminating pod.
    pub(crate) pod_targets: Option<Origin>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Balancing {
    pub(crate) algorithm: Option<Sourced<Algorithm>>,
    /// The size of a hash ring or a Maglev table.
    pub(crate) table_size: Option<Sourced<u32>>,
    pub(crate) warmup: Option<Warmup>,
    /// Whether Istio's locality failover is on.
    pub(crate) locality: Option<Sourced<bool>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Random,
    RoundRobin,
    /// Envoy's least request: picks the less loaded of two random pods.
    LeastRequest,
    /// The least loaded of all pods.
    LeastOutstanding,
    PeakEwma,
    /// nginx's consistent hashing. The importer also uses it to model sticky sessions.
    Hash,
    RingHash,
    Maglev,
}

#[derive(Clone, Debug)]
pub(crate) struct Warmup {
    pub(crate) window: Sourced<f64>,
    pub(crate) aggression: Option<Sourced<f64>>,
    pub(crate) minimum_percent: Option<Sourced<f64>>,
}

/// The connection pool limits of one proxy. `None` means unlimited.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionPool {
    pub(crate) connections: Option<Sourced<u32>>,
    /// The maximum number of requests that may wait for a connection.
    pub(crate) pending: Option<Sourced<u32>>,
    pub(crate) requests: Option<Sourced<u32>>,
    /// The maximum number of concurrent retries.
    pub(crate) retries: Option<Sourced<u32>>,
    /// The maximum number of concurrent requests on one HTTP/2 connection.
    pub(crate) streams: Option<Sourced<u32>>,
    pub(crate) requests_per_connection: Option<Sourced<u32>>,
    pub(crate) connect_timeout: Option<Sourced<f64>>,
    pub(crate) idle_timeout: Option<Sourced<f64>>,
    /// Whether the proxy upgrades to HTTP/2 on a port that is not declared as HTTP/2.
    pub(crate) upgrades: Option<Sourced<bool>>,
}

#[derive(Clone, Debug)]
pub(crate) struct OutlierDetection {
    pub(crate) consecutive_errors: Sourced<u32>,
    pub(crate) gateway_errors: Option<Sourced<u32>>,
    pub(crate) interval: Sourced<f64>,
    pub(crate) ejection: Sourced<f64>,
    pub(crate) max_percent: Sourced<u32>,
    /// The percentage of healthy pods below which all pods get traffic.
    pub(crate) panic_percent: Option<Sourced<u32>>,
    /// Whether pods are also ejected for a low success rate. Istio turns this kind of outlier detection off.
    pub(crate) uses_success_rate: bool,
}

/// An Istio `trafficPolicy`.
#[derive(Clone, Debug, Default)]
pub(crate) struct PortPolicies {
    pub(crate) all: TrafficPolicy,
    /// Port-level policies, keyed by port number. They inherit nothing from `all`.
    pub(crate) ports: BTreeMap<String, TrafficPolicy>,
}

/// An Istio DestinationRule.
#[derive(Clone, Debug, Default)]
pub(crate) struct DestinationRule {
    pub(crate) policy: Option<PortPolicies>,
    pub(crate) subsets: BTreeMap<String, PortPolicies>,
    /// The namespaces whose pods use this rule; empty for all namespaces.
    pub(crate) namespaces: Vec<String>,
    /// The labels of the callers that use this rule; empty for all callers.
    pub(crate) callers: Vec<(String, String)>,
}

/// The settings of Istio's MeshConfig that are modelled.
#[derive(Clone, Debug, Default)]
pub(crate) struct MeshConfig {
    pub(crate) retry: Option<super::RetryPolicy>,
    pub(crate) locality: Option<Sourced<bool>>,
    pub(crate) connect_timeout: Option<Sourced<f64>>,
    pub(crate) upgrades: Option<Sourced<bool>>,
    pub(crate) policy: TrafficPolicy,
}

impl Algorithm {
    pub(crate) fn is_hash(self) -> bool {
        matches!(self, Algorithm::Hash | Algorithm::RingHash | Algorithm::Maglev)
    }
}

impl TrafficPolicy {
    /// Fills this policy's unset fields from `base`.
    pub(crate) fn or(self, base: &TrafficPolicy) -> TrafficPolicy {
        TrafficPolicy {
            balancing: self.balancing.or_else(|| base.balancing.clone()),
            pool: self.pool.or_else(|| base.pool.clone()),
            outliers: self.outliers.or_else(|| base.outliers.clone()),
            retry_budget: self.retry_budget.or_else(|| base.retry_budget.clone()),
            pod_targets: self.pod_targets.or_else(|| base.pod_targets.clone()),
        }
    }

    pub(crate) fn algorithm(&self) -> Option<&Sourced<Algorithm>> {
        self.balancing.as_ref()?.algorithm.as_ref()
    }
}

impl MeshConfig {
    /// Merges `rules` into the traffic policy for a subset and a port. Follows `MergeSubsetTrafficPolicy` in Istio's
    /// pilot.
    pub(crate) fn policy(&self, rules: &[&DestinationRule], subset: Option<&str>, port: Option<&str>) -> TrafficPolicy {
        let of_port = |policies: &PortPolicies| port.and_then(|port| policies.ports.get(port)).cloned();
        let top = rules.iter().find_map(|rule| rule.policy.as_ref());
        let top = top.map(|top| of_port(top).unwrap_or_else(|| top.all.clone())).unwrap_or_default();
        let mut policy = match rules.iter().find_map(|rule| rule.subsets.get(subset?)) {
            Some(own) => match of_port(own) {
                Some(policy) => TrafficPolicy { retry_budget: top.retry_budget, ..policy },
                None => own.all.clone().or(&top),
            },
            None => top,
        }
        .or(&self.policy);
        let pool = policy.pool.get_or_insert_default();
        let timeout = self.connect_timeout.clone().unwrap_or(Sourced::default_of("Istio", 10.0));
        pool.connect_timeout.get_or_insert(timeout);
        pool.upgrades = pool.upgrades.take().or_else(|| self.upgrades.clone());
        let locality = self.locality.clone().unwrap_or(Sourced::default_of("Istio", true));
        policy.balancing.get_or_insert_default().locality.get_or_insert(locality);
        policy
    }
}
