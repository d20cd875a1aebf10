//! Keeps the streams and queues of the base scenario on the pods of their `host`.
//!
//! A trace shows a call to the broker. For a hosted queue, the caller instead uses the component, which reaches the
//! broker itself.

use std::collections::BTreeSet;

use gameday_loader::schema::{Step, walk};

use super::Writer;
use super::patch::Patch;
use super::ron::{Item, quoted};
use super::steps::{repeated, using};
use crate::base_scenario::component_path;
use crate::inferred_model::Body;

impl Writer<'_, '_> {
    /// The steps that publish to the queues which the endpoint `broker` feeds, and whose host is its service.
    pub(super) fn hosted_publishing(&self, broker: usize) -> Vec<Item> {
        let mut steps = Vec::new();
        for (queue, times) in self.model.hosted_queues(broker) {
            let step = using(&self.model.queues[queue].name, Vec::new()).measured("the producer's spans");
            steps.extend(repeated(&step, times, "the share that this consumer gets"));
        }
        steps
    }

    /// Makes requests wait for each hosted queue whose buffer is a guess, if they do in the traces.
    pub(super) fn wait_for_brokers(&self, patch: &mut Patch<'_, '_>) {
        for (index, queue) in self.model.queues.iter().enumerate() {
            let Some(name) = &queue.base else { continue };
            let path = component_path(name);
            let broker = self.base.scenario.components[name].properties().broker;
            let is_guessed = broker.is_some_and(|broker| broker.has_publisher_buffer)
                && self.base.is_guess(&format!("{path}.publisher"));

            let feeds =
                |callee: usize| f64::from(self.model.hosted_queues(callee).iter().any(|(fed, _)| *fed == index));
            let waits = |endpoint: usize| self.model.sum_over_calls(endpoint, &feeds) > 0.0;
            if is_guessed && (0..self.model.endpoints.len()).any(waits) {
                patch.set(&path, "publisher", Item::new("()").measured("requests wait for the producer's spans"));
            }
        }
    }

    /// Declares a gap for each cache on several pods whose lookups have become plain calls.
    pub(super) fn declare_lost_sharding(&self, patch: &mut Patch<'_, '_>) {
        let mut hosts = BTreeSet::new();
        for (name, component) in &self.base.scenario.components {
            hosts.extend(self.base.host_of(name).filter(|_| component.properties().cache.is_some()));
        }

        let mut gaps = Vec::new();
        for host in hosts {
            let (name, service) = self.base.scenario.services.get_index(host).expect("a host is a service");
            let is_traced = |index: &usize| matches!(self.model.endpoints[*index].body, Body::Dependency(_));
            let what = format!("each key of {name} is on one pod, but any simulated pod answers the traced calls");
            let is_declared = self.base.scenario.not_modelled.iter().any(|gap| gap.0.what == what);
            if service.replica_count() > 1 && self.by_service[host].iter().any(is_traced) && !is_declared {
                let fields =
                    format!("what: {}, service: {}, exposed_by: [Fault, Release]", quoted(&what), quoted(name));
                gaps.push(Item::new(format!("({fields}, add: \"use a `Cache` with `host` instead of those calls\")")));
            }
        }
        patch.extend("not_modelled", "[", gaps);
    }

    /// The `Timeout` policy for a traced call to `service`, if the caller uses a cache that it hosts.
    pub(super) fn timeout_of_hosted_cache(&self, caller: usize, service: usize) -> Option<Item> {
        let mut found = None;
        for endpoint in self.base.endpoints_of(self.model.endpoints[caller].service) {
            walk("", endpoint.steps, &mut |_, step| {
                if let Step::Use(usage) = step
                    && self.base.host_of(&usage.of) == Some(service)
                    && self.base.scenario.components[&usage.of].properties().cache.is_some()
                {
                    found = Some(format!("{}.timeout", component_path(&usage.of)));
                }
            });
        }

        let path = found?;
        let timeout = Item::new(format!("Timeout({})", self.base.text(&path)?));
        Some(if self.base.is_guess(&path) { timeout.guessed() } else { timeout })
    }
}
