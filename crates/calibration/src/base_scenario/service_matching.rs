//! Matches the names in telemetry to services.
//!
//! A name matches a service's own name or one of its `metadata`, ignoring case, a port and a cluster's DNS suffix.
//! Other dots are part of the name, so `Shop.Web` is not `shop`.

use std::collections::BTreeMap;

use gameday_loader::schema::Scenario;

/// An index of service names and aliases: the base scenario's services, followed by services found only in the
/// telemetry.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    services: Vec<String>,
    index: BTreeMap<String, usize>,
    namespaces: Vec<String>,
}

impl Names {
    pub(crate) fn new(scenario: &Scenario) -> Names {
        let mut names = Names { namespaces: vec!["default".to_owned()], ..Names::default() };
        for name in scenario.services.keys() {
            names.push(name.clone());
        }
        for (index, service) in scenario.services.values().enumerate() {
            let Some(metadata) = &service.metadata else { continue };
            names.namespaces.extend(metadata.namespace.as_deref().map(canonical));
            for alias in metadata.aliases.iter().chain(&metadata.name).chain(&metadata.service) {
                names.add_alias(alias, index);
                if let Some(namespace) = &metadata.namespace {
                    names.add_alias(&format!("{alias}.{namespace}"), index);
                }
            }
        }
        names
    }

    pub(crate) fn all(&self) -> &[String] {
        &self.services
    }

    pub(crate) fn add_alias(&mut self, alias: &str, service: usize) {
        self.index.entry(canonical(alias)).or_insert(service);
    }

    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        let name = canonical(name);
        let exactly = |name: &str| self.index.get(name).copied();
        exactly(&name).or_else(|| {
            let host = name.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
            let host = host.map_or(name.as_str(), |(host, _)| host).trim_end_matches('.');
            let short = host.split(".svc").next().unwrap_or(host);
            let (first, rest) = short.split_once('.').unwrap_or((short, ""));
            let is_internal = short != host
                || self.namespaces.iter().any(|namespace| namespace == rest)
                || [".local", ".internal", ".consul"].iter().any(|suffix| host.ends_with(suffix));
            exactly(host).or_else(|| exactly(short)).or_else(|| exactly(first).filter(|_| is_internal))
        })
    }

    /// Returns the index of the service with this name, adding the service if it is unknown.
    pub(crate) fn find_or_add(&mut self, name: &str) -> usize {
        let own = new_name(name);
        let service = self.find(name).or_else(|| self.find(&own)).unwrap_or_else(|| self.push(own));
        self.add_alias(name, service);
        service
    }

    fn push(&mut self, name: String) -> usize {
        self.add_alias(&name, self.services.len());
        self.services.push(name);
        self.services.len() - 1
    }

    /// Finds the candidate service whose name differs from `name` only by a prefix or suffix, such as `shop-cart` or
    /// `cartservice` for `cart`. Returns `None` unless exactly one matches.
    pub(crate) fn similar(&self, name: &str, candidates: &[usize]) -> Option<usize> {
        let stem = |name: &str| {
            let name = canonical(name);
            let stem = ["service", "svc", "server", "app"].iter().find_map(|suffix| name.strip_suffix(suffix));
            words(stem.filter(|stem| stem.len() > 1).unwrap_or(&name))
        };
        let wanted = stem(name);
        let is_similar = |service: &&usize| {
            let own = stem(&self.services[**service]);
            !own.is_empty() && !wanted.is_empty() && (wanted.ends_with(&own) || own.ends_with(&wanted))
        };
        let mut similar = candidates.iter().filter(is_similar);
        similar.next().filter(|_| similar.next().is_none()).copied()
    }
}

fn canonical(name: &str) -> String {
    name.trim().to_lowercase().replace(['_', ' '], "-")
}

/// Derives a valid scenario name for a service that appears only in the telemetry.
fn new_name(name: &str) -> String {
    let name = if name.contains(".svc") { name.split('.').next().unwrap_or(name) } else { name };
    let name: String =
        name.trim().chars().map(|c| if c.is_control() || "/\"\\:".contains(c) { '-' } else { c }).collect();
    Some(name.trim_end_matches('-')).filter(|name| !name.is_empty()).unwrap_or("app").to_owned()
}

/// Whether a host name identifies no service: it is empty, `localhost` or an IP address.
pub(crate) fn is_anonymous(host: &str) -> bool {
    host.is_empty() || host == "localhost" || host.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok()
}

pub(crate) fn words(text: &str) -> Vec<String> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(all: &[&str]) -> Names {
        let mut names = Names { namespaces: vec!["prod".to_owned()], ..Names::default() };
        all.iter().for_each(|name| _ = names.find_or_add(name));
        names
    }

    #[test]
    fn cluster_dns_names_match_but_other_dotted_names_do_not() {
        let names = names(&["shop", "cart-db"]);
        for name in ["shop", "Shop", "shop:8080", "shop.prod", "shop.other.svc.cluster.local:80", "shop.internal"] {
            assert_eq!(names.find(name), Some(0), "{name}");
        }
        assert_eq!(names.find("cart_db"), Some(1));
        for name in ["Shop.Web", "shop.example.com", "shopping"] {
            assert_eq!(names.find(name), None, "{name}");
        }
    }

    #[test]
    fn new_services_get_distinct_sanitised_names() {
        let names = names(&["Shop.Web", "Shop.Orders", "Cart Service", "a/b", "db.prod.svc.cluster.local"]);
        assert_eq!(names.all(), ["Shop.Web", "Shop.Orders", "Cart Service", "a-b", "db"]);
    }

    #[test]
    fn fuzzy_name_lookup_matches_only_if_one_service_fits() {
        let names = names(&["cart", "eu-web", "us-web"]);
        assert_eq!(names.similar("cartservice", &[0, 1, 2]), Some(0));
        assert_eq!(names.similar("Shop.Cart", &[0, 1, 2]), Some(0));
        assert_eq!(names.similar("web", &[0, 1, 2]), None);
    }
}
