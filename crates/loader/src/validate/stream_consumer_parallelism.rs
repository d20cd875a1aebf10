//! Warns about stream consumers that keep up only because they process several partitions at once.
//!
//! A simulated replica has several workers by default, but a real Kafka poll loop has one thread. The warning is given
//! only if the consumer would be saturated with one thread per replica.

use std::collections::BTreeSet;

use super::dependency_cycles::Endpoint;
use super::rollout_analyses::rounded;
use crate::schema::replicas_max;
use crate::schema::{Scenario, Service};
use crate::text::{Code, Problem, key};

/// The endpoints that consume a stream.
pub(super) fn consumers(scenario: &Scenario) -> BTreeSet<Endpoint> {
    streams(scenario).map(|(_, consumer)| consumer).collect()
}

/// Warns about each stream consumer that needs more threads than Kafka's poll loops would give it. `in_progress` is
/// each service's peak number of concurrently processed records.
pub(super) fn warnings(scenario: &Scenario, in_progress: &[f64]) -> Vec<Problem> {
    let mut partitions = vec![Vec::new(); scenario.services.len()];
    for (count, (service, _)) in streams(scenario) {
        partitions[service].push(count);
    }
    let warning = |(index, (name, service)): (usize, (&String, &Service))| {
        let own = || partitions[index].iter().copied();
        let replicas = replicas_max(service);
        // Each stream has its own poll loop in every replica.
        let loops: u32 = own().map(|partitions: u32| partitions.min(replicas)).sum();
        let is_parallel = service.workers != Some(1) && own().any(|partitions| partitions > replicas);
        (is_parallel && in_progress[index] > f64::from(loops)).then(|| {
            let message = format!(
                "{name} relies on processing partitions in parallel: its load needs {} threads, and Kafka's poll loops \
                 would give it {loops}",
                rounded(in_progress[index])
            );
            Problem::new(Code::Unmeasured, format!("services.{}", key(name)), message).help(
                "a poll loop has one thread; write `workers: 1` unless the consumer hands records to a thread pool",
            )
        })
    };
    scenario.services.iter().enumerate().filter_map(warning).collect()
}

/// The partition count of each stream, and the endpoint that consumes it.
fn streams(scenario: &Scenario) -> impl Iterator<Item = (u32, Endpoint)> {
    scenario.brokers().filter_map(|(_, to, broker)| {
        Some((broker.partitions?, scenario.resolve(to).expect("references are validated first")))
    })
}
