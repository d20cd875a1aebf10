//! Matches the operation names in telemetry to the endpoints of a scenario.
//!
//! A service matches by name, ignoring what proxies and clusters add: `shop@docker`, `shop.default.svc`,
//! `outbound|80||shop…`. An endpoint matches if its words appear in the operation: `GET /api/cart/*` matches `cart`. If
//! a service has one endpoint and no operation matches it by name, all its operations map to that endpoint. Metrics
//! without an endpoint label apply to the whole service. Other operations are unmatched.

use std::collections::BTreeMap;

use scenarios::schema::Scenario;

use crate::seen::Operation;

/// An endpoint that takes what no other does.
const REST: [&str; 2] = ["request", "other"];

/// "service/endpoint" by its indices.
pub(crate) fn place(scenario: &Scenario, (service, endpoint): (usize, usize)) -> String {
    let (name, service) = scenario.services.get_index(service).expect("what is resolved exists");
    format!("{name}/{}", service.endpoints.get_index(endpoint).expect("what is resolved exists").0)
}

/// Whom customers call.
pub(crate) fn targets(scenario: &Scenario) -> Vec<String> {
    let named = scenario.workloads.values().flat_map(|workload| workload.targets());
    named.filter_map(|(_, to)| Some(place(scenario, scenario.resolve(to)?))).collect()
}

/// The places of those operations that have one, "service/endpoint" or "service". What names no service is asked by customers.
pub(crate) fn find<'a>(
    scenario: &Scenario,
    operations: impl Iterator<Item = &'a Operation>,
) -> BTreeMap<&'a Operation, String> {
    let mut by_service: BTreeMap<Option<usize>, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        by_service.entry(service(scenario, &operation.service)).or_default().push(operation);
    }
    let mut found = BTreeMap::new();
    for (service, operations) in by_service {
        let candidates = match service {
            Some(index) => {
                (0..scenario.services[index].endpoints.len()).map(|at| place(scenario, (index, at))).collect()
            }
            None => targets(scenario),
        };
        let named = |operation: &Operation| {
            let asked = words(&operation.name);
            let score = |place: &&String| {
                let wanted = words(place.split_once('/').map_or(place, |(_, endpoint)| endpoint));
                let is_in = !wanted.is_empty() && asked.windows(wanted.len()).any(|some| *some == wanted[..]);
                is_in.then_some(wanted.len())
            };
            // Of two that fit the first, unless the other says more.
            candidates.iter().rev().filter(|place| score(place).is_some()).max_by_key(score)
        };
        // Someone whose name says nothing here may be anybody, but not a customer's own service.
        let is_strange = |operation: &Operation| service.is_none() && !is_address(&operation.service);
        let rest = candidates.iter().find(|place| REST.iter().any(|rest| place.ends_with(&format!("/{rest}"))));
        let only = candidates.first().filter(|first| candidates.iter().all(|place| place == *first));
        let only = only.filter(|_| !operations.iter().any(|operation| named(operation).is_some()));
        for operation in operations.into_iter().filter(|operation| !is_strange(operation)) {
            let whole =
                service.filter(|_| operation.name.is_empty()).and_then(|index| scenario.services.get_index(index));
            if let Some(place) = named(operation).or(only).or(whole.map(|(name, _)| name)).or(rest) {
                found.insert(operation, place.clone());
            }
        }
    }
    found
}

/// Whether a name is the address under which customers know a system, or none.
fn is_address(name: &str) -> bool {
    name.is_empty() || name == "localhost" || !name.chars().all(|c| c.is_alphanumeric() || "-_/".contains(c))
}

/// Whether a recording means the service `name` by `label`.
pub(crate) fn is_service(scenario: &Scenario, label: &str, name: &str) -> bool {
    service(scenario, label).is_some_and(|index| scenario.services.get_index_of(name) == Some(index))
}

/// The service that a recording means by `name`.
fn service(scenario: &Scenario, name: &str) -> Option<usize> {
    let plain = |name: &str| name.to_ascii_lowercase().replace('_', "-");
    let parts: Vec<String> = name.split(|c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_')).map(plain).collect();
    let names = || scenario.services.keys().map(|name| plain(name)).enumerate();
    let whole = names().find(|(_, own)| *own == plain(name));
    let exactly = parts.iter().find_map(|part| names().find(|(_, name)| name == part));
    // `namespace-shop-80`, as ingress-nginx has it.
    let by_port = || {
        let (before, port) = parts.first()?.rsplit_once('-')?;
        port.parse::<u16>().ok()?;
        names().filter(|(_, name)| before.ends_with(&format!("-{name}"))).max_by_key(|(_, name)| name.len())
    };
    whole.or(exactly).or_else(by_port).map(|(index, _)| index)
}

pub(crate) fn words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_lowercase).collect()
}
