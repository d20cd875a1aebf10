//! Resolves the backend names in a log line to a service.

use crate::{Resolver, ServiceName};

/// The kind of a backend name in a log line, which determines how the service name is extracted from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Candidate {
    /// An Envoy cluster, an HAProxy backend or a service.
    #[default]
    Name,
    /// ingress-nginx's `namespace-service-port`.
    Ingress,
    /// A Traefik service or AWS target group name. It can have a namespace before the service, and a port or hash after
    /// it.
    Compound,
    /// A host name. It is used only if it is an internal host or matches a service in the scenario.
    Host,
    /// A name that is used only if it matches a service in the scenario.
    Hint,
    /// A pod, container or server name. It is used only if it matches a service in the scenario, with or without its
    /// suffixes.
    Container,
}

const KINDS: [Candidate; 6] =
    [Candidate::Name, Candidate::Ingress, Candidate::Compound, Candidate::Host, Candidate::Hint, Candidate::Container];

/// Generic prefixes and suffixes of backend names, which do not identify a service.
const AFFIXES: [&str; 12] =
    ["be", "bk", "backend", "back", "cluster", "service", "svc", "servers", "pool", "upstream", "tg", "k8s"];

/// Appends a possible backend name to `list`. Each line of the list is a digit for the kind, followed by the name.
pub(super) fn append(list: &mut String, kind: Candidate, name: &str) {
    // Skip pod IP addresses, so that each pod is not stored as a separate backend.
    let is_address = kind == Candidate::Hint && name.starts_with(|c: char| c.is_ascii_digit());
    if !matches!(name, "" | "-" | "_") && name.len() <= 200 && !is_address && !name.contains('\n') {
        list.push(char::from(b'0' + kind as u8));
        list.push_str(name);
        list.push('\n');
    }
}

/// Picks the service that a `list` of possible backend names refers to, preferring a service that `resolve` knows.
pub(super) fn service(list: &str, resolve: Resolver<'_>) -> Option<ServiceName> {
    let mut unknown = None;
    for line in list.lines() {
        let Some((kind, name)) = line.split_at_checked(1) else { continue };
        let kind = KINDS[kind.parse::<usize>().ok()?];
        // If the line names an unknown backend, do not fall back to the container's name: the container may be a proxy
        // in front of that backend.
        if kind == Candidate::Container && unknown.is_some() && list.lines().next_back() == Some(line) {
            break;
        }
        let name = cleaned(name);
        if let Some(service) = forms(kind, name).into_iter().filter(|form| !form.is_empty()).find_map(resolve) {
            return Some(ServiceName::Known(service));
        }
        unknown = unknown.or_else(|| display(kind, name));
    }
    unknown.map(|name| ServiceName::Unknown(name.to_owned()))
}

/// A name without Istio's direction, port and subset, Traefik's provider or a URL's scheme.
fn cleaned(name: &str) -> &str {
    let name = name.rsplit('|').next().unwrap_or(name).trim_end_matches(';');
    let name = name.split('@').next().unwrap_or(name);
    let name = name.split_once("://").map_or(name, |(_, rest)| rest.trim_end_matches('/'));
    let is_builtin =
        ["PassthroughCluster", "BlackHoleCluster", "InboundPassthroughCluster", "upstream-default-backend"];
    if is_builtin.iter().any(|builtin| name.starts_with(builtin)) { "" } else { name }
}

/// Lists the variants of a backend name to match against service names, in order of preference.
fn forms(kind: Candidate, name: &str) -> Vec<&str> {
    let shortened = |name| std::iter::successors(Some(name), |name: &&str| Some(name.rsplit_once(['-', '_', '.'])?.0));
    let mut forms = vec![name];
    match kind {
        Candidate::Name => forms.push(without_affixes(name)),
        Candidate::Ingress | Candidate::Compound => {
            forms.push(without_affixes(name));
            // Always drop the last part of an Ingress name: it is the port, even if it looks like a service such as
            // `web`.
            let skip = usize::from(kind == Candidate::Ingress || is_generated(name));
            for stem in shortened(name).skip(skip).take(if skip == 1 { 2 } else { 0 }) {
                forms.extend(std::iter::successors(Some(stem), |stem| Some(stem.split_once('-')?.1)));
                if !is_generated(stem) {
                    break;
                }
            }
        }
        Candidate::Container => {
            forms.push(name.trim_end_matches(|c: char| c.is_ascii_digit()));
            forms.extend(shortened(name).skip(1).take(2));
        }
        Candidate::Host | Candidate::Hint => {}
    }
    forms.dedup();
    forms
}

/// Whether the last part of a name is a port or a hash.
fn is_generated(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, last)| {
        matches!(last, "http" | "https")
            || (last.bytes().all(|byte| byte.is_ascii_hexdigit()) && last.bytes().any(|byte| byte.is_ascii_digit()))
    })
}

fn without_affixes(name: &str) -> &str {
    let name = name.split_once(['-', '_']).filter(|(first, _)| AFFIXES.contains(first)).map_or(name, |(_, rest)| rest);
    name.rsplit_once(['-', '_']).filter(|(_, last)| AFFIXES.contains(last)).map_or(name, |(rest, _)| rest)
}

/// The name to report for a backend that matches no service in the scenario.
fn display(kind: Candidate, name: &str) -> Option<&str> {
    let host = name.split(':').next().unwrap_or(name);
    let is_internal = host.contains(".svc") || [".local", ".internal", ".consul"].iter().any(|end| host.ends_with(end));
    let name = match kind {
        Candidate::Hint | Candidate::Container => return None,
        _ if is_internal => host.split('.').next()?,
        Candidate::Host if host.contains(['.', '[']) || host == "localhost" => return None,
        Candidate::Ingress | Candidate::Compound if kind == Candidate::Ingress || is_generated(name) => {
            let stem = name.strip_prefix("k8s-").unwrap_or(name);
            let stem = stem.rsplit_once('-').map_or(stem, |(stem, _)| stem);
            stem.split_once('-').map_or(stem, |(_, service)| service)
        }
        _ => host,
    };
    name.contains(char::is_alphabetic).then_some(name)
}
