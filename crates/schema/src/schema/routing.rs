//! Schema of a service's `routing`: same-zone routing, slow start and endpoint lag. Also decides whether a proxy holds
//! requests while its service is scaled to zero.

use models::balance::{Balancer, Locality, Proxy, SlowStart};
use models::scale::Autoscaler;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Distribution;
use sim_core::strategy::CandidateChange;

use super::{Group, Service};

/// Which replicas a service's load balancer uses, and how it treats replicas that start or stop.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Routing {
    /// Same-zone routing: calls prefer replicas near the caller, and `balancer` chooses among those. Default: none.
    /// Upstream: Kubernetes `trafficDistribution`, Istio `localityLbSetting`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub locality: Option<Locality>,
    /// Slow start: a newly ready replica receives a gradually rising share of traffic. It requires a round-robin,
    /// random, least-connections or power-of-two-choices balancer. Default: none. Upstream: Envoy `slow_start_config`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow_start: Option<SlowStart>,
    /// Delay until this service's load balancer registers a ready pod, or deregisters an unready or terminating one.
    /// Cloud load balancers that target pod addresses can take 10s or more. Default: `cluster.endpoint_lag`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint_lag: Option<Distribution>,
}

impl Routing {
    pub(super) fn is_default(&self) -> bool {
        *self == Routing::default()
    }
}

impl Service {
    /// The balancer that the simulation uses. This is `balancer`, adapted to slow start if the service has one.
    pub fn effective_balancer(&self) -> Balancer {
        let adapted = self.routing.slow_start.and_then(|_| self.balancer.with_slow_start().ok());
        adapted.unwrap_or_else(|| self.balancer.clone())
    }

    /// The service's proxy, with `hold` set to its default if it was omitted.
    pub fn filled_proxy(&self) -> Option<Proxy> {
        self.proxy.map(|proxy| Proxy { hold: proxy.hold.or(self.holds_by_default().then_some(true)), ..proxy })
    }

    /// Whether the simulation has to assume that the proxy holds requests while the service has zero replicas. It does
    /// if `hold` is true only by default, and some replica group uses neither Knative's autoscaler nor `Jobs`.
    pub fn assumes_hold(&self) -> bool {
        let really_holds = |group: &Group| {
            let autoscaler = group.autoscaler.as_ref().unwrap_or(&self.autoscaler);
            matches!(autoscaler, Autoscaler::Kpa(_) | Autoscaler::Jobs(_))
        };
        self.holds_by_default() && !self.all_groups().iter().all(really_holds)
    }

    /// Whether the proxy's `hold` setting is omitted and defaults to true. It defaults to true if the service can scale
    /// to zero and the proxy has no active health checks. A proxy with such checks is assumed to be HAProxy, which does
    /// not hold requests.
    fn holds_by_default(&self) -> bool {
        self.proxy.is_some_and(|proxy| proxy.hold.is_none() && proxy.check.is_none()) && self.scales_to_zero()
    }

    /// Whether autoscaling can leave the service without replicas.
    fn scales_to_zero(&self) -> bool {
        self.all_groups().iter().all(|group| {
            group.autoscaler.as_ref().unwrap_or(&self.autoscaler).limits().is_some_and(|limits| limits.min == 0)
        })
    }

    /// Candidate changes to the routing of the service called `name`, with paths relative to the service.
    pub(super) fn routing_changes(&self, name: &str) -> Vec<CandidateChange> {
        let mut changes = Vec::new();
        if self.routing.locality.is_some() {
            let about = format!("turn off same-zone routing for {name}");
            changes.push(CandidateChange::new("routing.locality", "None", about).of_choice());
        }
        if self.starts_cold() && self.balancer.with_slow_start().is_ok() {
            let current = self.routing.slow_start.map_or(0.0, |slow_start| slow_start.window.as_secs_f64());
            for seconds in [60, 180].into_iter().filter(|seconds| f64::from(*seconds) > current) {
                let about = format!("give new replicas of {name} a slow start of {seconds}s");
                changes.push(CandidateChange::new("routing.slow_start", format!("(window: \"{seconds}s\")"), about));
            }
        }
        if self.proxy.is_none() && self.scales_to_zero() {
            let about = format!("hold requests in a proxy while {name} scales from zero");
            changes.push(CandidateChange::new("proxy", "(hold: true, queue_timeout: \"5min\")", about));
        }
        changes
    }

    /// Whether new replicas are known to be slower than warm ones.
    fn starts_cold(&self) -> bool {
        self.pod.warm_up.is_some() || self.routing.slow_start.is_some()
    }
}
