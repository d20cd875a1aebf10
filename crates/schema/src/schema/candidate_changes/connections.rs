//! Candidate changes to the settings at both ends of a connection.

use std::collections::BTreeMap;

use models::connection::{BalancingLayer, ClientConnections, NameResolution, ServerConnections};
use sim_core::SimDuration;
use sim_core::strategy::CandidateChange;

use crate::schema::{ConnectionUse, Scenario};
use crate::text::key;

/// The DNS re-resolution interval to propose, short enough for a client to find new backends promptly.
const RESOLVE_EVERY: SimDuration = SimDuration::from_secs(5);
/// The connect timeout to propose. It is long enough for a handshake between continents.
const CONNECT_TIMEOUT: SimDuration = SimDuration::from_secs(1);
/// A proposed server idle timeout exceeds its clients' idle timeouts by this margin, which must be longer than a round
/// trip.
const IDLE_MARGIN: SimDuration = SimDuration::from_secs(5);

fn duration(path: &str, value: SimDuration, about: String) -> CandidateChange {
    CandidateChange::new(path, format!("\"{value}\""), about)
}

impl Scenario {
    /// The candidate changes to all connections, with their full paths.
    pub(super) fn connection_changes(&self) -> Vec<CandidateChange> {
        let mut all = Vec::new();
        let uses = self.connection_uses();
        let mut by_callee: BTreeMap<&str, Vec<&ConnectionUse<'_>>> = BTreeMap::new();
        uses.iter().for_each(|connection| by_callee.entry(connection.to).or_default().push(connection));
        for (name, service) in &self.services {
            let incoming = by_callee.remove(name.as_str()).unwrap_or_default();
            let clients: Vec<&ClientConnections> = incoming.iter().map(|connection| connection.client).collect();
            let mut idle_timeouts: Vec<_> =
                clients.iter().filter(|client| races(client)).map(|client| client.idle_timeout).collect();
            for (pool, component) in &self.components {
                if component.connects_to() == Some(name.as_str())
                    && let Some(kept) = component.properties().client_connections()
                {
                    idle_timeouts.push(Some(kept.idle_timeout.unwrap_or(kept.lifetime)));
                    let half = service.server.idle_timeout.map(|timeout| timeout / 2);
                    all.extend(half.filter(|half| (kept.lifetime_min..kept.lifetime).contains(half)).map(|half| {
                        let about =
                            format!("replace the connections of {pool} after {half}, before {name} closes them");
                        duration(&format!("components.{}.lifetime", key(pool)), half, about)
                    }));
                }
            }
            let path = format!("services.{}.server", key(name));
            let changes = self.retain_applicable(server_changes(name, &service.server, &clients, &idle_timeouts), name);
            all.extend(changes.into_iter().map(|change| change.below(&path)));
            for connection in incoming {
                let changes = self.retain_applicable(client_changes(connection, &service.server), name);
                all.extend(changes.into_iter().map(|change| change.below(&connection.path)));
            }
        }
        all
    }
}

/// Whether a client is exposed to the keep-alive race, in which it reuses an idle connection just as the server closes
/// it without notice.
fn races(client: &ClientConnections) -> bool {
    !client.is_multiplexed() && client.keepalive != Some(0)
}

fn is_pinned(client: &ClientConnections) -> bool {
    client.balancing == BalancingLayer::L4 && client.keepalive != Some(0)
}

/// Proposes a client idle timeout of half the server's, so that the client closes idle connections first. Returns
/// `None` if the client's timeout, `own`, is already that short.
fn closes_first(from: &str, to: &str, own: Option<SimDuration>, server: &ServerConnections) -> Option<CandidateChange> {
    let half = server.idle_timeout? / 2;
    let about = format!("close idle connections from {from} to {to} after {half}, before the server does");
    own.is_none_or(|own| own > half).then(|| duration("idle_timeout", half, about))
}

/// Proposes changes to a server's connection settings. `idle_timeouts` holds the idle timeout of each client that could
/// reuse a connection just as the server closes it.
fn server_changes(
    name: &str,
    server: &ServerConnections,
    clients: &[&ClientConnections],
    idle_timeouts: &[Option<SimDuration>],
) -> Vec<CandidateChange> {
    let mut changes = Vec::new();
    if clients.iter().any(|client| is_pinned(client) || client.resolve == NameResolution::OnReconnect) {
        for age in [10, 60].map(SimDuration::from_secs) {
            let about = format!("limit the age of connections to {name} to {age}");
            changes.extend(
                server.max_age.is_none_or(|own| age < own).then(|| duration("max_age", age, about).of_choice()),
            );
        }
    }
    if server.max_age_grace.is_some() {
        let about = format!("let requests to {name} complete when their connection reaches its maximum age");
        changes.push(CandidateChange::new("max_age_grace", "None", about));
    }
    if let (Some(own), Some(&longest)) = (server.idle_timeout, idle_timeouts.iter().flatten().max())
        && own < longest + IDLE_MARGIN
    {
        let longer = longest + IDLE_MARGIN;
        let about = format!("raise the idle timeout of {name} to {longer}, above that of its clients");
        changes.push(duration("idle_timeout", longer, about));
    }
    for (field, what, limit) in [
        ("max_streams", "streams per connection", server.max_streams),
        ("worker_connections", "connections per replica", server.worker_connections),
    ] {
        for more in limit.into_iter().flat_map(|limit| [2, 8].map(|times| limit.saturating_mul(times))) {
            changes.push(CandidateChange::new(field, more, format!("raise the limit of {name} to {more} {what}")));
        }
    }
    changes
}

fn client_changes(
    &ConnectionUse { caller: from, to, client, .. }: &ConnectionUse<'_>,
    server: &ServerConnections,
) -> Vec<CandidateChange> {
    let mut changes = Vec::new();
    if is_pinned(client) {
        let about = format!("balance calls from {from} to {to} per request (L7)");
        changes.push(CandidateChange::new("balancing", "L7", about).of_choice());
    }
    if races(client) {
        changes.extend(closes_first(from, to, client.idle_timeout, server));
    }
    if let Some(limit) = client.max_connections {
        let more = limit.saturating_mul(2);
        changes.push(CandidateChange::new("max_connections", more, format!("allow {from} {more} connections to {to}")));
    } else if client.is_multiplexed() && (is_pinned(client) || server.max_streams.is_some()) {
        let more = client.min_connections.saturating_mul(4);
        let about = format!("spread calls from {from} to {to} over {more} connections");
        changes.push(CandidateChange::new("min_connections", more, about));
    }
    if let Some(idle) = client.keepalive.filter(|_| client.round_trips > 0 || client.connect_time > SimDuration::ZERO) {
        let more = idle.saturating_mul(4).max(32);
        changes.push(CandidateChange::new(
            "keepalive",
            more,
            format!("keep up to {more} idle connections from {from} to {to}"),
        ));
    }
    let is_prompt = matches!(client.resolve, NameResolution::Every(interval) if interval <= RESOLVE_EVERY);
    if client.resolve != NameResolution::Watch {
        let about = format!("make {from} resolve {to} every {RESOLVE_EVERY}");
        changes.extend(
            (!is_prompt).then(|| CandidateChange::new("resolve", format!("Every(\"{RESOLVE_EVERY}\")"), about)),
        );
        let about = format!("make {from} call {to} through its load balancer instead of resolving its pods");
        changes.push(CandidateChange::new("resolve", "Watch", about));
    }
    let own = client.effective_connect_timeout();
    let timeouts = [CONNECT_TIMEOUT / 5, CONNECT_TIMEOUT].into_iter();
    for timeout in timeouts.filter(|timeout| *timeout != own && *timeout > client.connect_time) {
        changes.push(duration(
            "connect_timeout",
            timeout,
            format!("set the connect timeout from {from} to {to} to {timeout}"),
        ));
    }
    if client.is_multiplexed() && client.ping.is_none() {
        let about = format!("send keepalive pings from {from} to {to}");
        changes.push(CandidateChange::new("ping", r#"(interval: "10s", timeout: "5s")"#, about));
    }
    changes
}
