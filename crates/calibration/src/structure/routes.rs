//! Names endpoints after their routes, and matches routes to the endpoints of the base scenario.

use telemetry::traces::{Kind, Operation, Protocol};

use crate::base_scenario::{Base, BaseEndpoint, Role, words};
use crate::inferred_model::{Endpoint, Model, Route};

const METHODS: [&str; 7] = ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS"];
const NAME_LENGTH_MAX: usize = 48;
/// The maximum number of endpoints per service. `ENDPOINTS_MAX` limits their total. The limits keep calibration fast,
/// because every fitting round simulates every endpoint.
const SERVICE_ENDPOINTS_MAX: usize = 40;
const ENDPOINTS_MAX: usize = 1_500;
/// A bonus that is added to the similarity score of two routes with the same number of path segments. It makes them
/// outrank any match that needs a path prefix added or removed.
const SAME_LENGTH_SCORE: usize = 100;

/// The catch-all route into which rare routes are merged.
pub(super) fn other() -> Route {
    Route { method: String::new(), path: "other".to_owned() }
}

/// The maximum number of routes per service that get an endpoint of their own.
pub(super) fn limit(model: &Model) -> usize {
    (ENDPOINTS_MAX / model.services.len().max(1)).clamp(1, SERVICE_ENDPOINTS_MAX)
}

pub(super) fn of_operation(operation: &Operation) -> Route {
    let route = |method: &str, path: &str| Route { method: method.to_owned(), path: path.to_owned() };
    let name = operation.name.trim_start_matches("HTTP ");
    let (first, rest) = name.split_once(' ').unwrap_or((name, ""));
    match &operation.protocol {
        Protocol::Http { method, route: path } if !path.is_empty() => route(method, path),
        Protocol::Rpc { method } if !method.is_empty() => route("", method),
        Protocol::Database { verb, .. } if !verb.is_empty() => route(verb, ""),
        Protocol::Messaging { destination, .. } if operation.kind != Kind::Consumer => route("publish", destination),
        _ if METHODS.contains(&first.to_uppercase().as_str()) && (rest.is_empty() || rest.starts_with('/')) => route(
            &first.to_uppercase(),
            &if rest.is_empty() { String::new() } else { telemetry::route::template(rest) },
        ),
        _ => route("", &operation.name),
    }
}

/// The name of a route's endpoint, such as `get-products-id`.
pub(super) fn name(route: &Route) -> String {
    let mut name = String::new();
    for word in words(&route.label().replace('*', "id")) {
        if !name.is_empty() && name.len() + word.len() >= NAME_LENGTH_MAX {
            break;
        }
        name += if name.is_empty() { "" } else { "-" };
        name.extend(word.chars().take(NAME_LENGTH_MAX));
    }
    match route.path.as_str() {
        "/" => format!("{name}-root").trim_start_matches('-').to_owned(),
        _ if name.is_empty() => "request".to_owned(),
        _ => name,
    }
}

/// Scores how well a route from logs or metrics matches a traced route, or returns `None` for no match. It allows for a
/// proxy adding or removing a path prefix.
pub(super) fn similarity(counted: &Route, traced: &Route) -> Option<usize> {
    if !counted.method.is_empty() && !traced.method.is_empty() && counted.method != traced.method {
        return None;
    }
    if counted.path == traced.path {
        return Some(usize::MAX);
    } else if words(&counted.label()) == words(&traced.label()) && !counted.path.contains('*') {
        return Some(usize::MAX - 1);
    }
    let [counted_parts, traced_parts] =
        [counted, traced].map(|route| route.path.split('/').filter(|part| !part.is_empty()).rev());
    let is_same_length = counted_parts.clone().count() == traced_parts.clone().count();
    let mut equal = 0;
    for (counted, traced) in counted_parts.zip(traced_parts) {
        equal += usize::from(counted == traced && traced != "*");
        if counted != traced && traced != "*" {
            return None;
        }
    }
    (equal > 0 || is_same_length).then_some(equal + if is_same_length { SAME_LENGTH_SCORE } else { 0 })
}

/// Finds the base scenario's endpoint for `route`: by exact name, or else the longest name whose words appear in the
/// route.
pub(super) fn named(endpoints: &[BaseEndpoint<'_>], route: &Route) -> Option<usize> {
    let own = name(route);
    let route_words = words(&route.label());
    let length = |index: &usize| {
        let wanted = words(endpoints[*index].name);
        let is_in = !wanted.is_empty() && route_words.windows(wanted.len()).any(|some| *some == wanted[..]);
        (is_in && !endpoints[*index].is_generic() && !is_probe(&endpoints[*index])).then_some(wanted.len())
    };
    let exactly = endpoints.iter().position(|endpoint| endpoint.name == own);
    exactly.or_else(|| (0..endpoints.len()).rev().filter(|index| length(index).is_some()).max_by_key(length))
}

fn is_probe(endpoint: &BaseEndpoint<'_>) -> bool {
    endpoint.name == "health" && endpoint.role == Role::Fixed
}

/// Chooses the base scenario's endpoint for routes that match no name: one of `preferred`, or else the first that
/// calibration may modify.
pub(super) fn default(endpoints: &[BaseEndpoint<'_>], preferred: &[&str]) -> Option<usize> {
    let by_name = |name: &&str| endpoints.iter().position(|endpoint| endpoint.name == *name);
    let named = preferred.iter().chain(&["request", "other"]).find_map(by_name);
    let open = || endpoints.iter().position(|endpoint| endpoint.role != Role::Fixed);
    named.or_else(open).or_else(|| endpoints.iter().position(|endpoint| !is_probe(endpoint)))
}

/// Converts a base scenario endpoint to its index in the measured model, which lists the base scenario's endpoints
/// first, in their original order.
pub(super) fn of_base(base: &Base<'_>, service: usize, endpoint: usize) -> usize {
    base.endpoints[..service].iter().map(Vec::len).sum::<usize>() + endpoint
}

/// Adds an endpoint to the model and returns its index. If the name is taken in its service, a number is appended.
pub(super) fn add(model: &mut Model, mut endpoint: Endpoint) -> usize {
    let is_taken = |name: &String| {
        model.endpoints.iter().any(|existing| existing.service == endpoint.service && existing.name == *name)
    };
    let numbered = (2..).map(|number| format!("{}-{number}", endpoint.name));
    endpoint.name =
        std::iter::once(endpoint.name.clone()).chain(numbered).find(|name| !is_taken(name)).unwrap_or_default();
    model.endpoints.push(endpoint);
    model.endpoints.len() - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(label: &str) -> Route {
        let (method, path) = label.split_once(' ').unwrap_or(("", label));
        Route { method: method.to_owned(), path: path.to_owned() }
    }

    #[test]
    fn routes_are_converted_to_lowercase_hyphenated_endpoint_names() {
        let names = ["GET /products/*", "GET /", "shop.Stock/Reserve", "é/…"].map(|label| name(&route(label)));
        assert_eq!(names, ["get-products-id", "get-root", "shop-stock-reserve", "é"]);
    }

    #[test]
    fn a_logged_path_matches_a_traced_pattern() {
        let score = |counted, traced| similarity(&route(counted), &route(traced));
        assert!(score("GET /users/me", "GET /users/me") > score("GET /users/me", "GET /users/*"));
        assert!(score("GET /users/me", "GET /users/*") > score("GET /api/users/*", "GET /users/*"));
        assert!(score("GET /api/users/*", "GET /users/*").is_some());
        assert!(score("GET /", "GET /") > score("GET /", "GET /*"));
        assert_eq!(score("POST /users/*", "GET /users/*"), None);
        assert_eq!(score("GET /orders/*", "GET /users/*"), None);
        assert_eq!(score("GET /users", "GET /"), None);
    }
}
