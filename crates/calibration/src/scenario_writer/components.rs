//! Writes pools, locks, caches and queues, and removes the guessed ones that nothing uses any more.

use std::collections::BTreeSet;

use gameday_loader::schema::{Step, walk};
use models::component::Component;

use super::Writer;
use super::patch::Patch;
use super::ron::{Item, group, is_open, quoted};
use super::service_time::lock_name;
use crate::base_scenario::component_path;
use crate::formatting::{count, percent};
use crate::inferred_model::{Cache, Mark, Queue};

/// The maximum message age in the check generated for each new queue. The configuration importer uses the same value.
const MESSAGE_AGE: &str = "10s";
/// Redelivery is disabled for a consumer whose error rate exceeds this fraction, since it would multiply the recorded
/// load.
const REDELIVERED_FAILURES_MAX: f64 = 0.25;

fn field(name: &str, value: impl ToString, mark: &Mark) -> Item {
    Item::new(value.to_string()).named(name).marked(mark)
}

impl Writer<'_, '_> {
    /// Writes the inferred pools, locks, caches and queues to `patch`. Returns the `expect` entries to add for new
    /// queues.
    pub(super) fn components(&self, patch: &mut Patch<'_, '_>) -> Vec<Item> {
        let mut all: Vec<(String, Item)> = Vec::new();
        for ((_, callee), pool) in
            self.model.links.iter().filter_map(|(link, settings)| Some((link, settings.pool.as_ref()?)))
        {
            let (Some((size, mark)), path) = (&pool.size, component_path(&pool.name)) else { continue };
            match self.base.scenario.components.get(&pool.name) {
                Some(component) => {
                    let properties = component.properties();
                    let setting = properties.application_limit().map_or("holders", |limit| limit.setting);
                    patch.set(&path, setting, Item::new(size.to_string()).marked(mark));

                    let min = properties.client_connections().and_then(|connections| connections.min);
                    if min.is_some_and(|min| min as usize > *size) {
                        patch.set(&path, "min", Item::new(size.to_string()).marked(mark));
                    }
                }
                None => {
                    let to = Item::new(quoted(&self.model.services[*callee].name)).named("to");
                    let fields = vec![to, field("max", size, mark), field("timeout", "\"30s\"", &Mark::Guess)];
                    all.push((pool.name.clone(), group("Pool(", fields)));
                }
            }
        }
        for (service, lock) in self.model.services.iter().filter_map(|service| Some((service, service.lock.as_ref()?)))
        {
            let text = format!("Lock(holders: {}, shared: {})", lock.holders, lock.is_shared);
            all.push((lock_name(&service.name), Item::new(text).measured(&lock.evidence)));
        }
        all.extend(self.model.caches.iter().map(|cache| (cache.name.clone(), self.cache(cache))));
        all.extend(self.model.queues.iter().filter_map(|queue| Some((queue.name.clone(), self.queue(queue, patch)?))));
        let (known, new): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|(name, _)| self.base.scenario.components.contains_key(name));
        known.iter().for_each(|(name, item)| patch.replace(&component_path(name), item));
        self.remove_unused(patch);
        patch.extend("components", "{", new.into_iter().map(|(name, item)| item.named(&quoted(&name))).collect());
        let is_new = |queue: &&Queue| !self.base.scenario.components.contains_key(&queue.name);
        let check = |queue: &Queue| {
            let metric = quoted(&format!("{}.message_age.max", queue.name));
            Item::new(format!("(metric: {metric}, below: \"{MESSAGE_AGE}\")")).guessed()
        };
        self.model.queues.iter().filter(is_new).map(check).collect()
    }

    /// Writes a cache that is sized to give the measured hit ratio. With uniformly distributed keys, the hit ratio
    /// equals the fraction of the keys that fit in the cache.
    fn cache(&self, cache: &Cache) -> Item {
        let entries = ((cache.hit_ratio * cache.keys as f64).round() as u64).max(1);
        let mark =
            Mark::Measured(format!("{} of {} lookups hit", percent(cache.hit_ratio), count(cache.lookups as f64)));
        let server = quoted(&self.model.services[cache.server].name);
        let fields = vec![
            Item::literal("true").named("shared"),
            field("entries", entries, &mark),
            field("preloaded", entries, &mark),
            field("server", server, &Mark::Guess),
        ];
        group("Cache(", fields)
    }

    /// Returns the RON definition of a new queue. If the base scenario already has the queue, edits it in `patch`
    /// instead.
    fn queue(&self, queue: &Queue, patch: &mut Patch<'_, '_>) -> Option<Item> {
        let to = quoted(&self.model.reference(queue.consumer));
        let traced = Mark::Measured("the consumer's spans".to_owned());
        let prefetch = queue.prefetch.as_ref().map(|(limit, mark)| Item::new(limit.to_string()).marked(mark));
        let configured =
            queue.base.as_ref().and_then(|name| Some((component_path(name), self.base.scenario.components.get(name)?)));
        // Disable redelivery if the consumer fails often. The recorded rate already includes redeliveries, and more
        // would multiply it.
        let failure = self.model.endpoints[queue.consumer].failure.as_ref();
        let deliveries = failure
            .filter(|failure| failure.share > REDELIVERED_FAILURES_MAX)
            .map(|_| field("max_deliveries", 1, &Mark::Guess));
        match configured {
            Some((path, component)) if queue.base.as_ref() == Some(&queue.name) => {
                patch.set(&path, "to", Item::new(to).marked(&traced));
                if let Some((partitions, mark)) = self.partitions(queue, &path, component) {
                    patch.set(&path, "partitions", Item::new(partitions.to_string()).marked(&mark));
                }
                if let Some(value) = prefetch.filter(|_| component.properties().prefetch().is_some()) {
                    patch.set(&path, "prefetch", value);
                }
                None
            }
            Some((path, component)) if prefetch.is_none() || component.properties().partitions().is_some() => {
                let partitions = self.partitions(queue, &path, component);
                let partitions =
                    partitions.map(|(partitions, _)| (format!("{path}.partitions"), partitions.to_string()));
                self.base.copy(&path, &Vec::from_iter(partitions.into_iter().chain([(format!("{path}.to"), to)])))
            }
            Some((path, component)) if component.host_endpoint().is_some() => {
                let prefetch = queue.prefetch.iter().map(|(limit, _)| (format!("{path}.prefetch"), limit.to_string()));
                self.base.copy(&path, &Vec::from_iter(prefetch.chain([(format!("{path}.to"), to)])))
            }
            _ => Some(match queue.partitions {
                Some(partitions) => {
                    group("Stream(", vec![field("to", to, &traced), field("partitions", partitions, &traced)])
                }
                None => group(
                    "Queue(",
                    std::iter::once(field("to", to, &traced))
                        .chain(prefetch.map(|value| value.named("prefetch")))
                        .chain(deliveries)
                        .collect(),
                ),
            }),
        }
    }

    /// Infers a stream's partition count if the base scenario only guesses it: the count seen in spans, or else one per
    /// concurrently active consumer.
    fn partitions(&self, queue: &Queue, path: &str, component: &Component) -> Option<(usize, Mark)> {
        let configured = component.properties().partitions()?;
        let service = self.base.service(self.model.endpoints[queue.consumer].service);
        let busy = queue.prefetch.as_ref().map_or(1, |(each, _)| *each)
            * service.map_or(1, |settings| settings.replica_count() as usize);
        let named = queue.partitions.map(|count| (count, Mark::Measured("the consumer's spans".to_owned())));
        let found = named.or((busy > configured as usize).then_some((busy, Mark::Guess)));
        found.filter(|_| self.base.is_unknown(&format!("{path}.partitions")))
    }

    /// Removes the components that no step uses after calibration, and their guessed `expect` entries.
    fn remove_unused(&self, patch: &mut Patch<'_, '_>) {
        let mentions = patch.mentions();
        let mut used = BTreeSet::new();
        for endpoint in self.base.endpoints.iter().flatten() {
            walk("", endpoint.steps, &mut |_, step| {
                if let Step::Use(usage) = step {
                    used.insert(usage.of.clone());
                }
            });
        }
        for name in self.base.scenario.components.keys().filter(|name| used.contains(*name)) {
            let path = component_path(name);
            let checks = self.guessed_checks(name);
            let skipped: Vec<&str> = checks.iter().chain([&path]).map(String::as_str).collect();
            let is_generated = self.base.copy(&path, &[]).is_some_and(|item| is_open(&item));
            if is_generated && !patch.has_mention(&mentions, name, &skipped) {
                skipped.iter().for_each(|path| patch.remove(path));
            }
        }
    }

    /// The paths of the `expect` entries marked `// guess` that concern the workload or component named `subject`.
    pub(super) fn guessed_checks(&self, subject: &str) -> Vec<String> {
        let is_about = |check: &gameday_loader::schema::Expect| {
            check.slo.as_deref() == Some(subject)
                || check.metric.as_ref().is_some_and(|metric| metric.starts_with(&format!("{subject}.")))
        };
        let checks = self.base.scenario.expect.iter().enumerate().filter(|(_, check)| is_about(check));
        checks.map(|(index, _)| format!("expect[{index}]")).filter(|path| self.base.is_guess(path)).collect()
    }
}
