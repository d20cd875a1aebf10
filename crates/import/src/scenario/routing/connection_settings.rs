//! Writes the connection settings of a caller or its proxy. They go in a service's `upstreams` field, or in a traffic
//! source's `connection` field.
//!
//! If neither the files nor the proxy's defaults configure connections, no settings are written and calls are balanced
//! per request.

use crate::ron_output::{Entry, cite, field, plain, setting};
use crate::scenario::{sentence, span};
use crate::system::{Cluster, Router, System};
use crate::value_origin::Origin;

/// The assumed number of client processes that send traffic from outside the imported system.
const CLIENTS: u32 = 10;
/// The time after which Linux abandons a connection attempt, regardless of the client's timeout.
const CONNECT_SECONDS_MAX: f64 = 127.0;

/// Builds the connection settings for calls to the upstream `cluster`, and the comments to write above them.
pub(super) fn connection(system: &System, cluster: &Cluster, is_workload: bool) -> Option<(Vec<Entry>, Vec<String>)> {
    let is_direct = cluster.router.value == Router::Direct;
    let (mut settings, mut comments) =
        if is_direct { direct(system, cluster)? } else { proxied(cluster, is_workload)? };
    if let Origin::Guess(reason) = &cluster.protocol.origin {
        comments.push(sentence(reason));
    }
    if is_workload && is_direct {
        settings.push(field("clients", plain(CLIENTS)).guessed("the number of client processes is not in the files"));
    } else if is_workload {
        // This traffic source represents a single proxy, so it has one client.
        settings.push(field("clients", plain(1)));
    }
    Some((settings, comments))
}

/// Builds the connection settings of a gRPC client with no proxy, which keeps one connection to one pod.
fn direct(system: &System, cluster: &Cluster) -> Option<(Vec<Entry>, Vec<String>)> {
    let service = system.service(&cluster.host).filter(|_| cluster.is_multiplexed())?;
    let name = &service.name;
    let mut protocol = setting("protocol", &cluster.protocol, |_| plain("Grpc"));
    let mut comments = Vec::new();
    if service.workloads.len() > 1 {
        let reason = format!("{name} has several workloads; here, a client keeps one connection to each of them");
        comments.push(format!("{reason}."));
        protocol = protocol.guessed(reason);
    }
    let mut settings = vec![protocol];
    if service.access.is_headless {
        let reason = format!("{name} is headless, so the client selects a pod. This is gRPC's default, pick_first");
        comments.push(format!("{reason}; add `balancing: L7` for round_robin."));
        settings.push(field("resolve", plain("OnReconnect")).guessed(reason));
    } else {
        comments.push(format!(
            "Each client keeps one connection to one pod of {name}. Add `balancing: L7` if a mesh balances its calls."
        ));
    }
    Some((settings, comments))
}

fn proxied(cluster: &Cluster, is_workload: bool) -> Option<(Vec<Entry>, Vec<String>)> {
    let pool = cluster.policy.pool.clone().unwrap_or_default();
    let mut limits = Vec::new();
    limits.extend(
        pool.connect_timeout.map(|time| setting("connect_timeout", &time, |time| span(time.min(CONNECT_SECONDS_MAX)))),
    );
    limits.extend(pool.idle_timeout.map(|time| setting("idle_timeout", &time, span)));
    limits.extend(pool.requests_per_connection.map(|count| setting("max_requests", &count, plain)));
    if limits.is_empty() && (is_workload || !cluster.is_multiplexed()) {
        return None;
    }
    let mut settings = Vec::from_iter(pool.upgrades.map(|upgrades| cite(&upgrades.origin)));
    let mut comments = Vec::new();
    let router = &cluster.router.origin;
    if cluster.is_multiplexed() {
        settings.push(setting("protocol", &cluster.protocol, |_| plain("Http2")).origin(router));
        if let Origin::Guess(reason) = router {
            comments.push(format!("{} Without one, write `(protocol: Grpc)`.", sentence(reason)));
        }
    }
    // A layer 4 proxy selects a pod per connection, not per request.
    settings.push(field("balancing", plain(if cluster.is_opaque() { "L4" } else { "L7" })));
    settings.extend(limits);
    Some((settings, comments))
}
