//! Finds new rate, connection, memory or start-up limits that the real system could reach but the simulated one does not. They
//! make a review inconclusive.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::guessed_unknowns::startup_limit;
use gameday_loader::layout::each_call;
use gameday_loader::schema::{Scenario, Service, Step, split_reference, walk};
use gameday_loader::text;
use gameday_studies::trials::guessed_values::has_guessed_rate;
use gameday_syntax::tree::Item;
use models::policy::CallPolicy;
use models::rollout::Rollout;
use sim_core::Bytes;

use super::shared_conditions::Candidate;

/// Returns a one-sentence warning for each new limit that the review's simulations cannot test. Without a cluster,
/// containers are recreated, so a rollout has no extra ones.
pub(super) fn doubts(base: &Candidate, head: &Candidate, has_cluster: bool) -> Vec<String> {
    let Some((old, loaded)) = base.scenario().zip(head.loaded.as_ref().ok()) else { return Vec::new() };
    let (new, mut doubts) = (&loaded.scenario, Vec::new());
    let written = Item::parse(head.template.source()).unwrap_or_default();
    let has_guessed_keys =
        written.all("workloads").iter().any(|workload| workload.get("keys").is_some_and(Item::has_guess));
    if has_guessed_keys && !limits_per_client(new).is_subset(&limits_per_client(old)) {
        let doubt = "A rate limit for each client is new or has changed, and the clients are a guess. Give the \
                     workload's `keys` in the assumptions.";
        doubts.push(doubt.to_owned());
    }
    let is_guessed = has_guessed_rate(loaded);
    for (name, service) in new.services.iter().filter(|_| is_guessed) {
        let before = old.services.get(name).map(|service| connections(service).unwrap_or(u32::MAX));
        if let Some(limit) = connections(service).filter(|limit| before.is_some_and(|before| *limit < before)) {
            doubts.push(format!("{name} now takes at most {limit} connections per replica, and the load is a guess."));
        }
    }
    for (name, service) in &new.services {
        let limit = startup_limit(service);
        let is_shorter = old.services.get(name).map(startup_limit).is_some_and(|own| limit < own && own < f64::MAX);
        if is_shorter && written.at(&["services", name, "pod", "startup"]).is_some_and(Item::has_guess) {
            doubts.push(format!(
                "The probes of {name} now allow less time. The change is safe if it starts within {limit:.0} s; give \
                 `pod.startup` with --assume."
            ));
        }
        let before = old.services.get(name).map(|own| own.memory.as_ref().map(|memory| memory.limit));
        let is_lower = |limit: &Bytes| before.is_some_and(|before| before.is_none_or(|before| *limit < before));
        if let Some(limit) = service.memory.as_ref().map(|memory| memory.limit).filter(is_lower)
            && written.at(&["services", name, "memory", "base"]).is_some_and(Item::has_guess)
        {
            doubts.push(format!(
                "The change is safe if the peak memory usage of {name} is below {limit}. \
                 container_memory_working_set_bytes shows it; give it as `memory.base` with --assume."
            ));
        }
    }
    let known = oversubscribed(old, has_cluster);
    for (server, (opened, accepted)) in oversubscribed(new, has_cluster) {
        if known.get(server).is_none_or(|before| opened - accepted > before.0 - before.1) {
            doubts.push(format!(
                "The pools can open {opened} connections to {server}, which accepts {accepted}, counting any extra pods \
                 of a rollout."
            ));
        }
    }
    doubts
}

/// The called endpoint and the settings of each per-client (`per_key`) rate limit.
fn limits_per_client(scenario: &Scenario) -> BTreeSet<(String, String)> {
    let mut found = BTreeSet::new();
    each_call(scenario, &mut |_, to, policies| {
        let own = policies.iter().filter(|policy| matches!(policy, CallPolicy::RateLimit(limit) if limit.per_key));
        found.extend(own.map(|limit| (to.to_owned(), text::write("", limit))));
    });
    found
}

fn connections(service: &Service) -> Option<u32> {
    service.connections.into_iter().chain(service.server.worker_connections).min()
}

/// The most pods that a rollout of `service` runs in addition to its `replicas`.
fn extra_pods(service: &Service, replicas: u32) -> u32 {
    match service.rollout.clone().unwrap_or_default() {
        _ if service.stateful.is_some() => 0,
        Rollout::Recreate(_) | Rollout::DeployScript(_) => 0,
        Rollout::Rolling(rolling) => rolling.max_surge.of_rounded_up(replicas),
        Rollout::Canary(canary) if !canary.router => canary.max_surge.of_rounded_up(replicas),
        // The other strategies keep the old version at its full size until the new one has reached it.
        _ => replicas,
    }
}

/// Finds the services to which client pools can open more connections than the service accepts. Returns both connection
/// counts for each.
fn oversubscribed(scenario: &Scenario, has_cluster: bool) -> BTreeMap<&str, (u64, u64)> {
    let mut users: BTreeMap<&str, u64> = BTreeMap::new();
    for service in scenario.services.values() {
        let mut pools = BTreeSet::new();
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                pools.extend(if let Step::Use(usage) = step { Some(&*usage.of) } else { None })
            });
        }
        let replicas = service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.max);
        let pods = u64::from(replicas) + if has_cluster { extra_pods(service, replicas).into() } else { 0 };
        pools.into_iter().for_each(|pool| *users.entry(pool).or_default() += pods);
    }
    let mut servers: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for (name, replicas) in users {
        let Some(component) = scenario.components.get(name) else { continue };
        let Some((to, limit)) = component.connects_to().zip(component.properties().application_limit()) else {
            continue;
        };
        let server = split_reference(to).0;
        let accepted = scenario
            .services
            .get(server)
            .and_then(|own| Some(u64::from(own.connections?) * u64::from(own.replica_count())));
        let copies = if limit.is_shared { 1 } else { replicas };
        accepted
            .into_iter()
            .for_each(|accepted| servers.entry(server).or_insert((0, accepted)).0 += copies * limit.size as u64);
    }
    servers.retain(|_, (opened, accepted)| opened > accepted);
    servers
}
