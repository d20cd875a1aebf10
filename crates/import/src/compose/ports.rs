//! Reads the `ports` of a Compose service, and finds conflicts in which several containers need the same host port.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::configuration_errors::Started;
use crate::field_accounting::Omission;
use crate::yaml::Node;

/// An entry of `ports`.
pub(super) struct Mapping<'a> {
    /// The host IP address to bind; empty means all interfaces.
    address: &'a str,
    /// The ports on the host; `None` if Docker chooses one.
    pub(super) outer: Option<RangeInclusive<u16>>,
    pub(super) inner: Option<RangeInclusive<u16>>,
    protocol: &'a str,
    /// Whether the host port may come from a variable, and so must not be shown.
    is_private: bool,
}

/// A port, or a range such as `8000-8010`.
pub(super) fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let text = text.split('/').next()?;
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

impl<'a> Mapping<'a> {
    /// Reads `[[IP:]HOST:]CONTAINER[/PROTOCOL]` or the long form.
    pub(super) fn parse(node: &'a Node) -> Mapping<'a> {
        let (address, outer, inner, protocol) = match node.peek() {
            Some(short) => {
                let mut parts = short.rsplitn(3, ':');
                let inner = parts.next();
                let outer = parts.next();
                (parts.next(), outer, inner, short.split('/').nth(1))
            }
            None => {
                let text = |key| node.key(key).peek();
                (text("host_ip"), text("published"), text("target"), text("protocol"))
            }
        };
        Mapping {
            address: address.unwrap_or_default().trim_matches(['[', ']']),
            outer: outer.and_then(range).filter(|ports| *ports.start() > 0),
            inner: inner.and_then(range),
            protocol: protocol.unwrap_or("tcp"),
            is_private: node.is_interpolated || node.key("published").is_interpolated,
        }
    }

    /// Whether only the host itself can connect.
    pub(super) fn is_loopback(&self) -> bool {
        self.address.starts_with("127.") || matches!(self.address, "::1" | "localhost")
    }

    /// Whether two mappings of the same host port conflict, because their protocols match and their bind addresses
    /// overlap.
    fn overlaps(&self, other: &Mapping<'_>) -> bool {
        let covers = |wide: &str, narrow: &str| {
            wide.is_empty() || wide == narrow || wide == if narrow.contains(':') { "::" } else { "0.0.0.0" }
        };
        self.protocol.eq_ignore_ascii_case(other.protocol)
            && (covers(self.address, other.address) || covers(other.address, self.address))
    }
}

/// Reports the port mappings whose host port another container already uses. In Swarm, the replicas of a service can
/// share its ports.
pub(super) fn conflicts(services: &[Started<'_>]) -> Vec<Omission> {
    let mut taken = BTreeMap::<u16, Vec<(&str, Mapping<'_>)>>::new();
    let mut found = Vec::new();
    for service in services
        .iter()
        .filter(|service| service.replicas > 0 && service.node.key("network_mode").peek() != Some("host"))
    {
        for node in service.node.key("ports").items().unwrap_or_default() {
            let mapping = Mapping::parse(node);
            let Some(outer) = mapping.outer.clone() else { continue };
            // If a range of host ports maps to one container port, Docker picks a free port for each replica. The
            // service can then have as many replicas as the range has ports.
            let choices = if mapping.inner.as_ref().is_some_and(|inner| inner.len() == 1) { outer.len() } else { 1 };
            let mut mistake = (service.replicas as usize > choices).then(|| {
                let port = shown(*outer.start(), mapping.is_private);
                let reason = format!("{} replicas cannot share {port}", service.replicas);
                service.mistake_without_swarm(node, "ports", &reason)
            });
            for port in outer.filter(|_| choices == 1) {
                let owners = taken.entry(port).or_default();
                // An identical mapping within one service is not a conflict, because Compose drops the duplicate.
                let is_conflict = |(owner, other): &&(&str, Mapping<'_>)| {
                    mapping.overlaps(other) && (*owner != service.name || other.inner != mapping.inner)
                };
                if let Some((owner, other)) = owners.iter().find(is_conflict) {
                    let port = shown(port, mapping.is_private || other.is_private);
                    mistake = Some(service.mistake(node, "ports", &format!("{owner} already publishes {port}")));
                    break;
                }
                owners.push((service.name, Mapping::parse(node)));
            }
            found.extend(mistake);
        }
    }
    found
}

fn shown(port: u16, is_private: bool) -> String {
    if is_private { "this host port".to_owned() } else { format!("the host port {port}") }
}
