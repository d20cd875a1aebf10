//! Orders the candidate changes of `gameday advise`, so that a small simulation budget is spent on those most likely to
//! help.
//!
//! The user's own candidates come first, and then changes at the root cause. Next come changes that raise a limit,
//! first along the causal chain and then wherever else the baseline reached a limit. Other changes along the chain
//! follow. The rest are unrelated to the incident.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::Layout;
use gameday_loader::schema::{Scenario, Step, split_reference, walk};
use gameday_loader::text::key;
use sim_core::cause_kind::CauseKind;
use sim_core::metric;
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::results::Results;

use super::candidates::{Offer, overrides};
use super::configurations::ConfigurationSet;
use super::suspect_services;
use crate::study::Level;

/// The number of incidents whose causal chains are followed.
const INCIDENTS: usize = 3;
/// A service whose utilisation over the whole run is at least this percentage was probably saturated for part of the
/// run.
const BUSY: f64 = 60.0;

/// The indices of the candidates in the order of testing, split by whether they are related to the incident.
pub(super) struct Ordered {
    pub(super) related: Vec<usize>,
    pub(super) unrelated: Vec<usize>,
    /// The same candidates as `unrelated`, with the most promising first. This order is used if the budget is too small
    /// to test them all.
    pub(super) by_suspicion: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Own,
    AtRoot,
    LimitOnChain,
    ReachedLimit,
    OnChain,
    /// A change to the nodes, the control plane, the operators or all calls, which can affect any service.
    Global,
    Unrelated,
}

pub(super) fn by_cause(offers: &[Offer], configs: &ConfigurationSet, baseline: &Results) -> Ordered {
    let scenario = configs.base();
    let at_limit = at_limit(scenario, baseline);
    let suspects = suspect_services::ranks(&configs.plan, scenario, baseline);
    let parts = parts_by_path(scenario);
    let chain = involved(scenario, baseline);
    let limits: BTreeSet<Vec<String>> = scenario.raised_limits().iter().map(|changes| overrides(changes)).collect();
    let shares: BTreeSet<Vec<String>> = scenario.cpu_share_changes().chunks(1).map(overrides).collect();
    let everywhere = overrides(&scenario.retries_everywhere());
    let mut causes = baseline.troubles.iter().flat_map(|incident| &incident.why.chain);
    let is_starved = causes.any(|cause| cause.kind == CauseKind::NodeCpu);
    // If the root cause is a workload, also treat the nearest service or component in the causal chain as a root cause,
    // because no candidate changes the traffic.
    let root = chain.iter().position(|name| !scenario.workloads.contains_key(name)).unwrap_or(0);
    let priority = |offer: &Offer| {
        let Level { label, settings } = &offer.change;
        let part = part_of(&settings[0], &parts).filter(|_| *settings != everywhere);
        let place = chain.iter().position(|name| Some(name.as_str()) == part);
        // Treat every change to a component as raising a limit, because most of a component's few settings are limits.
        let is_share = shares.contains(settings);
        let is_limit =
            is_share || limits.contains(settings) || part.is_some_and(|name| scenario.components.contains_key(name));
        let priority = match (place, part) {
            // Recognise a user-supplied change by its label, which is the text of its override.
            _ if settings.contains(label) => Priority::Own,
            _ if is_share && !is_starved => Priority::Unrelated,
            (Some(place), _) if place <= root => Priority::AtRoot,
            (Some(_), _) if is_limit => Priority::LimitOnChain,
            (Some(_), _) => Priority::OnChain,
            (None, Some(name)) if is_limit && at_limit.contains(name) => Priority::ReachedLimit,
            (None, None) => Priority::Global,
            (None, Some(_)) => Priority::Unrelated,
        };
        let suspect = part.and_then(|name| suspects.get(name)).filter(|_| !is_share);
        let suspicion = suspect.map(|(involvement, pressure)| (*involvement, !is_limit, *pressure));
        ((priority, place.map(|place| place.max(root)), !is_limit), (suspicion.is_none(), suspicion))
    };
    let mut all: Vec<_> = offers.iter().map(priority).enumerate().collect();
    all.order_by_key(|(_, (relevance, _))| *relevance);
    let count = all.iter().take_while(|(_, ((priority, ..), _))| *priority != Priority::Unrelated).count();
    let mut related: Vec<usize> = all.iter().map(|(index, _)| *index).collect();
    let mut rest = all.split_off(count);
    rest.order_by_key(|(_, (_, suspicion))| *suspicion);
    let by_suspicion = rest.into_iter().map(|(index, _)| index).collect();
    Ordered { unrelated: related.split_off(count), related, by_suspicion }
}

/// Lists the services, components and workloads on the causal chains of the worst incidents, root cause first. Each is
/// followed by its directly linked components or services.
fn involved(scenario: &Scenario, baseline: &Results) -> Vec<String> {
    let layout = Layout::of(scenario);
    let mut chain: Vec<String> = Vec::new();
    for incident in baseline.troubles.iter().take(INCIDENTS) {
        for name in incident.why.chain.iter().rev().map(|cause| &cause.at).chain([&incident.subject]) {
            let release = layout.releases.iter().position(|release| release == name);
            let name = release.map_or(name, |index| &scenario.releases[index].service);
            for part in [name.as_str()].into_iter().chain(neighbours(scenario, name)) {
                if !chain.iter().any(|known| known == part) {
                    chain.push(part.to_owned());
                }
            }
        }
    }
    chain
}

/// Returns the components that are directly linked to the service `name`, or the services that are directly linked to
/// the component `name`. A link means that the service uses the component, or that the component calls or connects to
/// the service.
fn neighbours<'a>(scenario: &'a Scenario, name: &str) -> Vec<&'a str> {
    let mut links: Vec<(&str, &str)> = Vec::new();
    for (component, settings) in &scenario.components {
        let called = settings.calls().into_iter().map(|(_, to)| split_reference(to).0);
        links.extend(called.chain(settings.connects_to()).map(|service| (component.as_str(), service)));
    }
    for (service, settings) in &scenario.services {
        for steps in settings.endpoints.values() {
            walk("", steps, &mut |_, step| {
                let Step::Use(usage) = step else { return };
                let called = usage.steps.iter().flat_map(Step::calls).map(|call| split_reference(&call.to).0);
                links.extend(called.chain([service.as_str()]).map(|service| (usage.of.as_str(), service)));
            });
        }
    }
    let other = |(a, b): (&'a str, &'a str)| if a == name { Some(b) } else { (b == name).then_some(a) };
    links.into_iter().filter_map(other).collect()
}

/// The services that were busy or scaled to their maximum in the baseline, and the components that rejected work.
fn at_limit<'a>(scenario: &Scenario, baseline: &'a Results) -> BTreeSet<&'a str> {
    let most = |name: &str| Some(scenario.services.get(name)?.autoscaler.limits()?.max);
    let reached = baseline.figures.iter().filter(|measured| {
        match (measured.metric.kind.as_str(), measured.metric.name.as_str()) {
            ("service", metric::UTILISATION | metric::CPU) => measured.value >= BUSY,
            ("service", metric::REPLICAS_DESIRED_MAX) => {
                most(&measured.metric.subject).is_some_and(|most| measured.value >= f64::from(most))
            }
            ("component", _) => {
                measured.metric.counted && measured.metric.better == Better::Lower && measured.value > 0.0
            }
            _ => false,
        }
    });
    reached.map(|measured| measured.metric.subject.as_str()).collect()
}

/// Maps the scenario path of each service, component and workload to its name. The path of a call, connection or
/// release maps to its service's name.
fn parts_by_path(scenario: &Scenario) -> BTreeMap<String, &str> {
    let mut parts = BTreeMap::new();
    for (name, service) in &scenario.services {
        let path = format!("services.{}", key(name));
        for (endpoint, steps) in &service.endpoints {
            walk(&format!("{path}.endpoints.{}", key(endpoint)), steps, &mut |path, step| {
                let calls = step.calls().iter().enumerate();
                parts.extend(calls.map(|(index, call)| (step.path_of_call(path, index), split_reference(&call.to).0)));
            });
        }
        parts.insert(path, name.as_str());
    }
    parts.extend(scenario.components.keys().map(|name| (format!("components.{}", key(name)), name.as_str())));
    parts.extend(scenario.workloads.keys().map(|name| (format!("workloads.{}", key(name)), name.as_str())));
    parts.extend(scenario.connection_uses().into_iter().map(|usage| (usage.path, usage.to)));
    let releases = scenario.releases.iter().enumerate();
    parts.extend(releases.map(|(index, release)| (format!("releases[{index}]"), release.service.as_str())));
    parts
}

/// Returns the name of the service, component or workload that the override `set` changes, by the longest matching path
/// in `parts`.
fn part_of<'a>(set: &str, parts: &BTreeMap<String, &'a str>) -> Option<&'a str> {
    set.rmatch_indices(['.', '[', '=']).find_map(|(end, _)| parts.get(&set[..end])).copied()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use gameday_loader::text::Source;

    use super::*;

    #[test]
    fn an_override_is_attributed_to_the_service_or_component_in_its_path() {
        let text = r#"Scenario(
            name: "parts", duration: "1min",
            components: { "pages": Cache(entries: 10) },
            services: {
                "my shop": (endpoints: { "buy": [Use(of: "pages", steps: [All([(to: "db"), (to: "db2")])])] }),
                "db": (endpoints: { "read": [Work("1ms")] }),
                "db2": (endpoints: { "read": [Work("1ms")] }),
            },
            workloads: { "users": (to: "my shop/buy", rate: "1/s", keys: Uniform(keys: 10)) },
        )"#;
        let scenario = gameday_analysis::parse(&Source::new("parts.ron", text), Path::new("")).unwrap().scenario;
        let parts = parts_by_path(&scenario);
        for (set, part) in [
            (r#"services."my shop".replicas=2"#, Some("my shop")),
            (r#"services."my shop".endpoints.buy[0].steps[0][1].policies=[]"#, Some("db2")),
            ("services.db2.queue=20", Some("db2")),
            ("components.pages=Cache()", Some("pages")),
            ("workloads.users.policies=[]", Some("users")),
            ("cluster.api.servers=9", None),
        ] {
            assert_eq!(part_of(set, &parts), part, "{set}");
        }
    }
}
