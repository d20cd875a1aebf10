//! The defaults and annotations of ingress-nginx 1.15 (`config.go`, `template.go` and `balancer.lua`).
//!
//! Every HTTP request is assumed to be idempotent, so it can be retried on the next upstream. The importer replaces an
//! invalid annotation with its default, and reports what the controller does with it.

use crate::system::{Algorithm, Backend, Balancing, ConnectionPool, RateLimit, RetryOn, RetryPolicy, RouteRule};
use crate::value_origin::Sourced;
use crate::yaml::Node;

pub(super) const PREFIX: &str = "nginx.ingress.kubernetes.io/";
const PRODUCT: &str = "ingress-nginx";
/// The number of attempts to use for `proxy-next-upstream-tries: 0`, which means unlimited.
const TRIES_MAX: u32 = 10;
/// The annotations for which an invalid value makes the controller reject the Ingress (`ratelimit/main.go`).
const VALIDATED: [&str; 3] = ["limit-rps", "limit-rpm", "limit-connections"];
pub(super) const NO_NUMBER: &str = "because it is not a whole number without a unit";

/// The annotations of an Ingress, with the controller's ConfigMap as a fallback.
pub(super) struct Settings<'a> {
    pub(super) annotations: &'a Node,
    pub(super) config: Option<&'a Node>,
}

pub(super) fn is_canary(annotations: &Node) -> bool {
    annotations.key(&format!("{PREFIX}canary")).is_true()
}

/// The annotations for which the controller rejects the whole Ingress.
pub(super) fn rejected(annotations: &Node) -> impl Iterator<Item = &Node> {
    let all = VALIDATED.iter().map(move |name| annotations.key(&format!("{PREFIX}{name}")));
    all.filter(|node| node.peek().is_some_and(|text| text.parse::<u32>().is_err()))
}

impl Settings<'_> {
    fn get(&self, name: &str) -> &Node {
        let own = self.annotations.key(&format!("{PREFIX}{name}"));
        self.config.filter(|_| own.is_null()).map_or(own, |config| config.key(name))
    }

    fn number(&self, name: &str) -> Option<Sourced<u32>> {
        let node = self.get(name);
        let number = node.peek()?.parse().ok();
        if number.is_none() && !rejected(self.annotations).any(|own| std::ptr::eq(own, node)) {
            node.omit(format!("ingress-nginx ignores it, {NO_NUMBER}"));
        }
        number.map(|number| node.sourced(number))
    }

    fn number_or(&self, name: &str, default: u32) -> Sourced<u32> {
        self.number(name).unwrap_or(Sourced::default_of(PRODUCT, default))
    }

    /// Reads the limit `name`. Returns `None` if it is unset or zero, since zero disables it.
    fn limit(&self, name: &str) -> Option<Sourced<u32>> {
        let limit = self.number(name)?;
        if limit.value == 0 {
            self.get(name).accept();
        }
        (limit.value > 0).then_some(limit)
    }

    pub(super) fn apply(&self, rule: &mut RouteRule) {
        rule.attempt_timeout = Some(self.number_or("proxy-read-timeout", 60).map(f64::from));
        let protocol = self.get("backend-protocol");
        let upgrades = protocol.text().map(|name| protocol.sourced(name.to_ascii_uppercase().starts_with("GRPC")));
        let is_grpc = upgrades.as_ref().is_some_and(|own| own.value);
        rule.retry = Some(if is_grpc { self.grpc_retries() } else { self.next_upstream() });
        rule.client_concurrency = self.limit("limit-connections");
        for (name, is_per_minute) in [("limit-rps", false), ("limit-rpm", true)] {
            let Some(requests) = self.limit(name) else { continue };
            // Cap the limit at a billion requests, since no scenario has a higher request rate.
            let requests = requests.map(|count| count.min(1_000_000_000));
            let burst = self.number_or("limit-burst-multiplier", 5).map(|factor| factor.saturating_mul(requests.value));
            rule.rate_limits.push(RateLimit { requests, is_per_minute, burst });
        }
        let seconds = |name, default| self.limit(name).unwrap_or(Sourced::default_of(PRODUCT, default)).map(f64::from);
        let pool = ConnectionPool {
            connect_timeout: Some(seconds("proxy-connect-timeout", 5)),
            idle_timeout: Some(seconds("upstream-keepalive-timeout", 60)),
            requests_per_connection: self.limit("upstream-keepalive-requests"),
            upgrades,
            ..ConnectionPool::default()
        };
        for backend in &mut rule.backends {
            (backend.policy.pool, backend.policy.balancing) = (Some(pool.clone()), Some(self.balancing()));
        }
        for (name, reason) in [
            ("auth-url", "each request first calls this URL; add a `Call` to its service"),
            ("mirror-target", "add a `Mirror` step to copy requests"),
            ("custom-http-errors", "errors are passed on unchanged"),
        ] {
            self.get(name).omit(reason);
        }
    }

    /// The retry policy of a gRPC backend. The controller never sets `grpc_next_upstream`, so nginx's defaults apply.
    /// Every gRPC request is a POST, which is not retried once it is sent.
    fn grpc_retries(&self) -> RetryPolicy {
        for name in ["proxy-next-upstream", "proxy-next-upstream-tries", "proxy-next-upstream-timeout"] {
            let own = self.annotations.key(&format!("{PREFIX}{name}"));
            own.omit("ingress-nginx does not apply it to a gRPC backend");
        }
        RetryPolicy {
            is_idempotent_only: false,
            retries: Sourced::default_of(PRODUCT, TRIES_MAX - 1),
            on: vec![Sourced::default_of(PRODUCT, RetryOn::ConnectFailure)],
            backoff: Sourced::default_of(PRODUCT, 0.0),
            backoff_max: None,
            has_jitter: false,
            avoids_tried: self.avoids_tried(),
        }
    }

    /// Whether a retry skips the pods that were tried. Only the balancer `ewma` does that (`ewma.lua`).
    fn avoids_tried(&self) -> Sourced<bool> {
        let ewma = self.balancing().algorithm.filter(|own| matches!(own.value, Algorithm::PeakEwma));
        ewma.map_or(Sourced::default_of(PRODUCT, false), |own| own.with(true))
    }

    /// Reads the retry policy from `proxy-next-upstream`.
    fn next_upstream(&self) -> RetryPolicy {
        let node = self.get("proxy-next-upstream");
        let words: Vec<&str> = node.text().unwrap_or("error timeout").split_whitespace().collect();
        let origin = node.origin_or(PRODUCT);
        let condition = |word: &&str| match *word {
            "error" => Some(RetryOn::ConnectionError),
            "timeout" => Some(RetryOn::Timeout),
            other => other.strip_prefix("http_").and_then(RetryOn::status),
        };
        let on = words.iter().filter_map(condition).map(|on| Sourced::new(on, origin.clone())).collect();
        if words.iter().any(|word| matches!(*word, "http_403" | "http_404")) {
            node.omit("the statuses 403 and 404 are not simulated; the other conditions are imported");
        }
        let mut tries = self.number_or("proxy-next-upstream-tries", 3);
        if tries.value == 0 {
            self.get("proxy-next-upstream-tries").omit(format!("imported as {TRIES_MAX} tries instead of any number"));
            tries.value = TRIES_MAX;
        }
        if self.limit("proxy-next-upstream-timeout").is_some() {
            self.get("proxy-next-upstream-timeout").omit("only the number of tries limits retries");
        }
        let is_off = words.contains(&"off");
        let retries_all = self.config.is_some_and(|config| config.key("retry-non-idempotent").is_true());
        RetryPolicy {
            is_idempotent_only: !(retries_all || words.contains(&"non_idempotent")),
            retries: if is_off { Sourced::new(0, origin) } else { tries.map(|tries| tries - 1) },
            on,
            backoff: Sourced::default_of(PRODUCT, 0.0),
            backoff_max: None,
            has_jitter: false,
            avoids_tried: self.avoids_tried(),
        }
    }

    fn balancing(&self) -> Balancing {
        let [affinity, hash, by_service, name] =
            ["affinity", "upstream-hash-by", "service-upstream", "load-balance"].map(|name| self.get(name));
        let algorithm = match name.peek() {
            // nginx sends requests to the Service's IP address, so kube-proxy picks a pod at random.
            _ if by_service.is_true() => Some(by_service.sourced(Algorithm::Random)),
            _ if affinity.peek() == Some("cookie") => Some(affinity.sourced(Algorithm::Hash)),
            _ if !hash.is_null() => Some(hash.sourced(Algorithm::Hash)),
            Some("ewma") => Some(name.sourced(Algorithm::PeakEwma)),
            Some("round_robin") => Some(name.sourced(Algorithm::RoundRobin)),
            Some(_) => {
                name.omit("ingress-nginx supports only round_robin and ewma, and falls back to round robin");
                None
            }
            None => None,
        };
        Balancing { algorithm, ..Balancing::default() }
    }

    /// Adds the canary `backend` to `rule` with its canary weight. The canary inherits the rule's settings, except for
    /// load balancing.
    pub(super) fn add_canary(&self, rule: &mut RouteRule, mut backend: Backend) {
        let (weight, total) = (self.number_or("canary-weight", 0), self.number_or("canary-weight-total", 100));
        let sum = total.value.max(100);
        let main = &mut rule.backends[0];
        main.weight = total.with(f64::from(sum.saturating_sub(weight.value)));
        backend.weight = weight.map(f64::from);
        backend.policy = main.policy.clone();
        backend.policy.balancing = Some(self.balancing());
        rule.backends.push(backend);
        for name in ["canary-by-header", "canary-by-header-value", "canary-by-header-pattern", "canary-by-cookie"] {
            self.get(name).omit("no request is assumed to have this header or cookie");
        }
    }
}
