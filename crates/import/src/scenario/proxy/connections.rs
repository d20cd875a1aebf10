//! Writes the connections that a proxy keeps to each service.

use std::collections::BTreeMap;

use super::calls::{TIMEOUT_SECONDS_MIN, is_balanced};
use crate::ron_output::{Entry, cite, entry, field, fields, left_out, plain, setting};
use crate::scenario::span;
use crate::system::{Forward, Keepalive, PoolTarget, Product, Proxy, ServerPool};
use crate::value_origin::Origin;

/// The time after which Linux abandons a connection attempt, regardless of the client's timeout.
const CONNECT_SECONDS_MAX: f64 = 127.0;
const STALE: &str = "the proxy resolves this headless Service once, but the scenario follows its pods; see \
    `resolve: AtStart`";
const NOT_REUSED: &str = "Before 1.29.7, nginx reuses connections only with `proxy_http_version 1.1` and an empty \
    Connection header, or with `fastcgi_keep_conn on`.";

/// A proxy route to a service: the forwarding rule, its upstream pool and the target in that pool.
struct Caller<'a> {
    forward: &'a Forward,
    pool: &'a ServerPool,
    target: &'a PoolTarget,
}

impl<'a> Caller<'a> {
    /// The upstream's keepalive settings, if this route can actually reuse connections.
    fn cache(&self) -> Option<&'a Keepalive> {
        let is_used =
            |cache: &&Keepalive| self.forward.can_reuse && cache.idle.value > 0 && cache.timeout_seconds.value > 0.0;
        self.pool.keepalive.as_ref().filter(is_used)
    }
}

/// Builds the proxy's `upstreams` field, which has the connection settings for each service that it calls.
pub(super) fn upstreams(proxy: &Proxy) -> Vec<Entry> {
    callers(proxy).into_iter().map(|(service, callers)| upstream(proxy, service, &callers)).collect()
}

/// Whether the proxy keeps idle connections to `service`.
pub(super) fn keeps_connections(proxy: &Proxy, service: &str) -> bool {
    callers(proxy).get(service).is_some_and(|callers| callers.iter().any(|caller| caller.cache().is_some()))
}

/// The routes to each service.
fn callers(proxy: &Proxy) -> BTreeMap<&str, Vec<Caller<'_>>> {
    let mut callers: BTreeMap<&str, Vec<Caller<'_>>> = BTreeMap::new();
    for endpoint in proxy.endpoints.iter().filter(|endpoint| endpoint.failure.is_none()) {
        let usual = endpoint.subrequests.len() + endpoint.forwards.len();
        let can_recover = endpoint.forwards.iter().any(|forward| !is_balanced(&proxy.pools[forward.pool]));
        for (index, forward) in endpoint.all_forwards().enumerate() {
            let pool = &proxy.pools[forward.pool];
            if index < usual || (can_recover && pool.targets.len() == 1 && !is_balanced(pool)) {
                for target in &pool.targets {
                    callers.entry(&target.workload).or_default().push(Caller { forward, pool, target });
                }
            }
        }
    }
    callers
}

fn upstream(proxy: &Proxy, service: &str, callers: &[Caller<'_>]) -> Entry {
    let cached = callers.iter().find_map(|caller| Some((caller, caller.cache()?)));
    // Balance per request, unless connections to a ClusterIP are kept alive: kube-proxy picks a pod only once per
    // connection.
    let is_per_request = !cached.is_some_and(|(caller, _)| caller.target.is_cluster_ip);
    let mut settings = Vec::from_iter(is_per_request.then(|| field("balancing", plain("L7"))));
    let mut comments = Vec::new();
    if let Some((first, cache)) = cached {
        let idle = field("keepalive", plain(cache.idle.value.saturating_mul(proxy.processes.value)));
        let idle = idle.origins([&cache.idle.origin, &proxy.processes.origin]);
        let is_same = |caller: &Caller<'_>| caller.cache().is_some() && caller.pool.name == first.pool.name;
        let reason = "only some locations keep connections open; their settings are applied to all";
        settings.push(if callers.iter().all(is_same) { idle } else { idle.guessed(reason) });
        settings.push(setting("idle_timeout", &cache.timeout_seconds, span));
        settings.push(setting("max_requests", &cache.requests, |count| plain(count.max(1))));
    } else if proxy.product == Product::Nginx {
        settings.push(field("keepalive", plain(0)));
        let is_wasted = |caller: &Caller<'_>| {
            !caller.forward.can_reuse
                && caller.pool.keepalive.as_ref().is_some_and(|cache| cache.idle.origin.location().is_some())
        };
        comments.extend(callers.iter().any(is_wasted).then(|| NOT_REUSED.to_owned()));
    }
    for caller in callers {
        let Some(cache) = &caller.pool.keepalive else { continue };
        let is_replaced =
            caller.cache().is_some() && cached.is_some_and(|(first, _)| first.pool.name != caller.pool.name);
        let account =
            |origin| if is_replaced { left_out(origin, "another upstream has the same service") } else { cite(origin) };
        settings.extend([&cache.idle.origin, &cache.timeout_seconds.origin, &cache.requests.origin].map(account));
    }
    let stale = callers.iter().filter(|caller| caller.target.is_stale);
    let origins = stale.filter_map(|caller| caller.pool.origins.first().or(caller.forward.origins.first()));
    settings.extend(origins.map(|origin| left_out(origin, STALE)));
    settings.extend(connect_timeout(callers));
    entry(service, fields("", settings)).origin(&Origin::Default(proxy.product.name())).comments(comments)
}

/// Builds the `connect_timeout` field from the longest timeout of all routes to a service. Reports shorter timeouts as
/// omitted.
fn connect_timeout(callers: &[Caller<'_>]) -> Vec<Entry> {
    let timeouts = || callers.iter().map(|caller| &caller.forward.connect_timeout_seconds);
    let longest = timeouts().map(|timeout| timeout.value).fold(TIMEOUT_SECONDS_MIN, f64::max);
    let (shorter, same): (Vec<_>, Vec<_>) = timeouts().partition(|timeout| timeout.value < longest);
    let timeout = field("connect_timeout", span(longest.min(CONNECT_SECONDS_MAX))).implied(longest.is_infinite());
    let reason = "the locations that call one service have one connect timeout; the longest applies";
    let timeout = timeout.origins(same.iter().map(|timeout| &timeout.origin));
    let timeout = if shorter.is_empty() { timeout } else { timeout.guessed(reason) };
    std::iter::once(timeout).chain(shorter.iter().map(|timeout| left_out(&timeout.origin, reason))).collect()
}
