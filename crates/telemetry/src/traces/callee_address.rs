//! Finds the host and port of a span's callee.

use std::net::IpAddr;

use super::attributes::Attributes;
use super::span_names::shorten;

/// The attributes that hold a host, an address with a port, a URL or a connection string, best first.
const ADDRESS_KEYS: [&str; 22] = [
    "server.address",
    "net.peer.name",
    "peer.hostname",
    "url.full",
    "http.url",
    "http.uri",
    "http.host",
    "grpc.authority",
    "db.connection_string",
    "db.url",
    "messaging.url",
    "messaging.kafka.bootstrap.servers",
    "upstream_cluster",
    "net.sock.peer.name",
    "network.peer.address",
    "net.sock.peer.addr",
    "server.socket.address",
    "net.peer.ip",
    "upstream_address",
    "peer.address",
    "peer.ipv4",
    "peer.ipv6",
];

const PORT_KEYS: [&str; 5] = ["server.port", "net.peer.port", "peer.port", "network.peer.port", "net.sock.peer.port"];

/// Extracts the callee's lower-case host and its port from span attributes. Prefers a host name to an IP address.
pub(super) fn address(attributes: &Attributes<'_>) -> (String, Option<u16>) {
    let mut best: Option<(String, Option<u16>)> = None;
    for key in ADDRESS_KEYS {
        let Some(text) = attributes.find(key).map(|value| value.text()) else { continue };
        let (host, port) = match key {
            "upstream_cluster" => cluster(&text),
            // Ignore the peer address on Envoy's spans. It is the caller's address, except on the spans for Envoy's own
            // upstream requests.
            "peer.address" | "network.peer.address" if attributes.has(&["upstream_cluster"]) => continue,
            _ => host_and_port(&text),
        };
        let is_name = host.parse::<IpAddr>().is_err();
        if !host.is_empty() && (is_name || best.is_none()) {
            best = Some((shorten(host).to_ascii_lowercase(), port));
            if is_name {
                break;
            }
        }
    }
    let (host, port) = best.unwrap_or_default();
    let stated = attributes.get(&PORT_KEYS).integer().and_then(|port| u16::try_from(port).ok());
    (host, port.or(stated).filter(|port| *port != 0))
}

/// Returns the path of a URL. The URL may lack its scheme or host. The result is empty for a bare address, such as
/// `db:5432`.
pub(super) fn path(url: &str) -> &str {
    if url.starts_with('/') {
        return url;
    }
    let (rest, default) = split_scheme(url).map_or((url, ""), |(_, rest)| (rest, "/"));
    rest.find(['/', '?', '#']).map(|start| &rest[start..]).filter(|path| path.starts_with('/')).unwrap_or(default)
}

/// Splits a URL at `://`. It searches for the character `/`, because a substring search is several times slower on
/// short texts.
fn split_scheme(url: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = url.split_once('/')?;
    Some((scheme.strip_suffix(':')?, rest.strip_prefix('/')?))
}

/// Reads the name of an Envoy cluster, such as `reviews` or Istio's `outbound|9080|v1|reviews.shop.svc.cluster.local`.
fn cluster(name: &str) -> (&str, Option<u16>) {
    match name.trim_end_matches(';').split('|').collect::<Vec<_>>()[..] {
        ["outbound", port, _, host] => (host, port.parse().ok()),
        [name] if !name.contains("PassthroughCluster") && !matches!(name, "BlackHoleCluster" | "-") => (name, None),
        _ => ("", None),
    }
}

/// Reads a host with an optional port, a URL, or a connection string. Of several hosts, it takes the first.
fn host_and_port(text: &str) -> (&str, Option<u16>) {
    if text.starts_with('/') || text.starts_with("unix:") {
        return ("", None);
    }
    let rest = match split_scheme(text) {
        // A gRPC target, such as `dns:///stock:50051`, has its host in the path.
        Some(("dns" | "passthrough" | "xds", rest)) => rest.trim_start_matches('/'),
        Some((_, rest)) => rest,
        None if text.contains('=') && !text.contains('?') => return keyword_string(text),
        None => text,
    };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let address = authority.rsplit('@').next().unwrap_or_default().split([',', ';']).next().unwrap_or_default();
    if let Some((host, rest)) = address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return (host, rest.trim_start_matches(':').parse().ok());
    }
    match address.split_once(':') {
        Some((host, port)) if !port.contains(':') => (host, port.parse().ok()),
        _ => (address, None),
    }
}

/// Reads a connection string such as `Host=db;Port=5432`, `Server=tcp:db,1433` or `host=db port=5432`.
fn keyword_string(text: &str) -> (&str, Option<u16>) {
    let separator = if text.contains(';') { ';' } else { ' ' };
    let value = |keys: &[&str]| {
        let mut pairs = text.split(separator).filter_map(|pair| pair.split_once('='));
        let found = pairs.find(|(key, _)| keys.iter().any(|wanted| key.trim().eq_ignore_ascii_case(wanted)));
        found.map_or("", |(_, value)| value.trim())
    };
    let server = value(&["host", "server", "data source"]).trim_start_matches("tcp:");
    let (host, port) = server.split_once([',', ':']).unwrap_or((server, value(&["port"])));
    (if host.starts_with('/') { "" } else { host }, port.parse().ok())
}
