//! Models CPU time that requests cause but do not wait for, such as for exporting spans or collecting garbage.
//!
//! Inside the requests, it would make them slower than they were measured to be. On a host that is the only limit on
//! CPU time, it can run elsewhere: each request hands it to a service of its own, which shares the host's cores.

use std::collections::BTreeMap;

use gameday_loader::schema::split_reference;
use gameday_loader::text::Source;
use gameday_loader::unknown_values::HOST;
use gameday_syntax::tree::Item;

use crate::base_scenario::Base;
use crate::formatting::duration;
use crate::inferred_model::Model;

pub(crate) const SERVICE: &str = "background-cpu";
/// The first step of each of its endpoints, which tells it from a user's service of the same name.
const DELAY: &str = r#"Sleep(Uniform(low: "0s", high: "1s"))"#;
/// Less CPU time than this per request, in seconds, is left out.
const NEGLIGIBLE_S: f64 = 1e-5;

/// Whether one replica of `service` could use all cores of the host, so that it has no lower limit of its own.
pub(crate) fn applies(base: &Base<'_>, service: usize) -> bool {
    let Some(host) = base.scenario.nodes.get(HOST).filter(|_| base.scenario.nodes.len() == 1) else { return false };
    let cores = host.cpu.as_milli();
    !base.scenario.services.contains_key(SERVICE)
        && base.service(service).is_none_or(|own| {
            let counts = own.cores.into_iter().chain(own.workers).map(|count| 1_000 * u64::from(count));
            counts.chain(own.pod.cpu_limit.map(|limit| limit.as_milli())).all(|limit| limit >= cores)
        })
}

/// Adds the service, and a call to it in each endpoint that clients call.
pub(crate) fn add(scenario: &mut Item, model: &Model) {
    let mut endpoints = Vec::new();
    for (index, seconds) in costs(model).into_iter().filter(|(_, seconds)| *seconds >= NEGLIGIBLE_S) {
        let endpoint = &model.endpoints[index];
        let service = &model.services[endpoint.service].name;
        let Some(steps) = scenario.at_mut(&["services", service, "endpoints", &endpoint.name]) else { continue };
        let name = format!("{service}-{}", endpoint.name);
        let to = Item::string(&format!("{SERVICE}/{name}")).named("to");
        steps.members_mut().insert(0, Item::group("Mirror", '(', vec![to]));
        let work = Item::new(format!("Work(\"{}\")", duration(seconds)));
        let steps = vec![
            Item::new(DELAY),
            work.measured("the CPU usage beyond the time that requests spend in their services"),
        ];
        endpoints.push(Item::group("", '[', steps).named(Item::string(&name).head()));
    }
    if endpoints.is_empty() {
        return;
    }
    let fields = vec![Item::new("None").named("workers"), Item::group("", '{', endpoints).named("endpoints")];
    let mut service = Item::group("", '(', fields);
    service.comments_mut().push("// Work that requests cause but do not wait for, such as exporting spans.".to_owned());
    scenario.entry("services", "{}").push(service.named(&format!("{SERVICE:?}")));
}

/// The background CPU time of a request to each endpoint that clients call. A service's share follows the calls that it
/// gets. If the model does not show them, all requests bear it equally.
fn costs(model: &Model) -> BTreeMap<usize, f64> {
    let mut rates: BTreeMap<usize, f64> = BTreeMap::new();
    for workload in model.workloads.iter().filter(|_| model.services.iter().any(|own| own.background_cores > 0.0)) {
        for (endpoint, share) in &workload.mix {
            *rates.entry(*endpoint).or_default() += share * workload.observed.rate.unwrap_or(0.0);
        }
    }
    rates.retain(|_, rate| *rate > 0.0);
    let visits = Vec::from_iter(rates.keys().map(|entry| visits(model, *entry)));
    let mut costs = vec![0.0; rates.len()];
    for (index, service) in model.services.iter().enumerate() {
        let is_seen = visits.iter().any(|own| own[index] > 0.0);
        let weights = Vec::from_iter(visits.iter().map(|own| if is_seen { own[index] } else { 1.0 }));
        let total: f64 = weights.iter().zip(rates.values()).map(|(weight, rate)| weight * rate).sum();
        costs.iter_mut().zip(weights).for_each(|(cost, weight)| *cost += service.background_cores * weight / total);
    }
    rates.into_keys().zip(costs).collect()
}

/// The mean number of requests that each service gets from one request to `entry`.
fn visits(model: &Model, entry: usize) -> Vec<f64> {
    let (mut visits, mut level) = (vec![0.0; model.services.len()], BTreeMap::from([(entry, 1.0)]));
    // The depth is limited, because a consumer can publish to its own queue.
    for _ in 0..=model.services.len() {
        for (endpoint, times) in std::mem::take(&mut level) {
            visits[model.endpoints[endpoint].service] += times;
            for (callee, calls) in model.callees(endpoint) {
                *level.entry(callee).or_default() += times * calls;
            }
        }
    }
    visits
}

fn is_call(step: &Item) -> bool {
    let to = step.get("to").and_then(Item::as_string).unwrap_or_default();
    step.head() == "Mirror" && split_reference(&to).0 == SERVICE
}

/// The scenario without what an earlier calibration added. `None` if it has nothing of that.
pub(crate) fn removed(source: &Source) -> Option<Source> {
    let mut tree = Item::parse(source).ok()?;
    let service = tree.at_mut(&["services"])?.take(SERVICE)?;
    let delay = Item::parse(&Source::new("", DELAY)).ok()?.compact();
    let is_delayed = |steps: &Item| steps.members().first().is_some_and(|first| first.compact() == delay);
    service.all("endpoints").iter().any(is_delayed).then_some(())?;
    tree.edit_all(&mut |item| {
        if item.members().iter().any(is_call) {
            item.members_mut().retain(|own| !is_call(own));
        }
    });
    Some(Source::new(source.name(), tree.file_like(source.text())))
}
