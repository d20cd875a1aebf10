//! The defaults of Envoy Gateway, and its BackendTrafficPolicy (`api/v1alpha1`).
//!
//! Reported as not modelled: rate limits, active health checks, fault injection, and targets selected by label.

use super::rules::statuses;
use crate::Reading;
use crate::kubernetes::Object;
use crate::kubernetes::mesh::{positive_count, positive_seconds};
use crate::system::{
    Algorithm, Balancing, ConnectionPool, OutlierDetection, RetryOn, RetryPolicy, RouteRule, TrafficPolicy, Warmup,
};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

const PRODUCT: &str = "Envoy Gateway";

/// A BackendTrafficPolicy. A route's policy replaces its Gateway's policy.
#[derive(Clone, Debug, Default)]
pub(super) struct Policy {
    timeout: Option<Sourced<f64>>,
    attempt_timeout: Option<Sourced<f64>>,
    retry: Option<RetryPolicy>,
    traffic: TrafficPolicy,
}

fn default<T>(value: T) -> Sourced<T> {
    Sourced::default_of(PRODUCT, value)
}

impl Policy {
    /// Fills the unset settings of `rule` from this policy and from Envoy Gateway's defaults.
    pub(super) fn apply(&self, rule: &mut RouteRule) {
        if !rule.is_opaque {
            rule.timeout.get_or_insert_with(|| self.timeout.clone().unwrap_or(default(15.0)));
            rule.attempt_timeout = rule.attempt_timeout.take().or_else(|| self.attempt_timeout.clone());
            rule.retry = rule.retry.take().or_else(|| self.retry.clone());
        }
        let mut traffic = self.traffic.clone();
        let pool = traffic.pool.get_or_insert_default();
        for limit in [&mut pool.connections, &mut pool.pending, &mut pool.requests] {
            limit.get_or_insert(default(1_024));
        }
        pool.connect_timeout.get_or_insert(default(10.0));
        rule.backends.iter_mut().for_each(|backend| backend.policy = traffic.clone());
    }
}

pub(in crate::kubernetes) fn traffic_policy(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    let breaker = spec.key("circuitBreaker");
    let passive = spec.at("healthCheck.passive");
    let pool = ConnectionPool {
        connections: limit(breaker.key("maxConnections"))?,
        pending: breaker.key("maxPendingRequests").count_setting()?,
        requests: limit(breaker.key("maxParallelRequests"))?,
        retries: limit(breaker.key("maxParallelRetries"))?,
        requests_per_connection: positive_count(breaker.key("maxRequestsPerConnection"))?,
        connect_timeout: positive_seconds(spec.at("timeout.tcp.connectTimeout"))?,
        idle_timeout: positive_seconds(spec.at("timeout.http.connectionIdleTimeout"))?,
        ..ConnectionPool::default()
    };
    let traffic = TrafficPolicy {
        balancing: Some(balancing(spec.key("loadBalancer"))?),
        pool: Some(pool),
        outliers: (!passive.is_null()).then(|| outliers(passive)).transpose()?,
        ..TrafficPolicy::default()
    };
    let policy = Policy {
        timeout: spec.at("timeout.http.requestTimeout").seconds_setting()?,
        attempt_timeout: positive_seconds(spec.at("retry.perRetry.timeout"))?,
        retry: retry(spec.key("retry"))?,
        traffic,
    };
    for target in spec.key("targetRefs").items()?.iter().chain([spec.key("targetRef")]) {
        let Some(name) = target.key("name").text() else { continue };
        target.key("group").accept();
        let key = (target.key("kind").text_or(""), reading.qualified_name(name, &object.namespace()));
        reading.kubernetes.routing.gateway.policies.entry(key).or_insert_with(|| policy.clone());
    }
    Ok(())
}

/// Reads a circuit breaker limit. Zero is raised to 1 and reported, because a scenario cannot express a limit that
/// rejects every request.
fn limit(node: &Node) -> Result<Option<Sourced<u32>>, ParseError> {
    if node.count()? == Some(0) {
        node.omit("imported as a limit of 1");
    }
    Ok(node.count_setting()?.map(|limit| limit.map(|limit| limit.max(1))))
}

fn balancing(node: &Node) -> Result<Balancing, ParseError> {
    let algorithm = node.key("type").setting("RoundRobin, Random, LeastRequest or ConsistentHash", |name| match name {
        "RoundRobin" => Some(Algorithm::RoundRobin),
        "Random" => Some(Algorithm::Random),
        "LeastRequest" => Some(Algorithm::LeastRequest),
        "ConsistentHash" => Some(Algorithm::Maglev),
        _ => None,
    });
    if algorithm.is_err() {
        node.key("type").omit("imported as least request");
    }
    let window = positive_seconds(node.at("slowStart.window"))?;
    let warmup = window.map(|window| Warmup { window, aggression: None, minimum_percent: None });
    Ok(Balancing { algorithm: algorithm.unwrap_or_default(), warmup, ..Balancing::default() })
}

fn outliers(node: &Node) -> Result<OutlierDetection, ParseError> {
    Ok(OutlierDetection {
        consecutive_errors: node.key("consecutive5XxErrors").count_setting()?.unwrap_or(default(5)),
        gateway_errors: positive_count(node.key("consecutiveGatewayErrors"))?,
        interval: positive_seconds(node.key("interval"))?.unwrap_or(default(3.0)),
        ejection: positive_seconds(node.key("baseEjectionTime"))?.unwrap_or(default(30.0)),
        max_percent: positive_count(node.key("maxEjectionPercent"))?.unwrap_or(default(10)),
        panic_percent: Some(default(50)),
        uses_success_rate: true,
    })
}

fn retry(node: &Node) -> Result<Option<RetryPolicy>, ParseError> {
    if node.is_null() {
        return Ok(None);
    }
    let triggers = node.at("retryOn.triggers").items()?;
    let codes = node.at("retryOn.httpStatusCodes");
    let mut on = Vec::new();
    if triggers.is_empty() {
        on.extend([RetryOn::ConnectFailure, RetryOn::RefusedStream, RetryOn::Grpc(503)].map(default));
    }
    for trigger in triggers {
        match trigger.peek().unwrap_or_default() {
            "cancelled" | "retriable-status-codes" => trigger.accept(),
            word => on.extend(RetryOn::envoy(word).map(|condition| trigger.sourced(condition))),
        }
    }
    if triggers.is_empty() || triggers.iter().any(|trigger| trigger.peek() == Some("retriable-status-codes")) {
        on.extend(if codes.is_null() { vec![default(RetryOn::Status(503))] } else { statuses(codes)? });
    } else {
        codes.omit("Envoy ignores them without the trigger retriable-status-codes");
    }
    let mut policy = RetryPolicy::envoy(node.key("numRetries").count_setting()?.unwrap_or(default(2)), on);
    policy.backoff = positive_seconds(node.at("perRetry.backOff.baseInterval"))?.unwrap_or(policy.backoff);
    policy.backoff_max = positive_seconds(node.at("perRetry.backOff.maxInterval"))?;
    Ok(Some(policy))
}
