//! Validates the target selectors of faults and actions: each must match something that exists or can exist in the run.

use std::collections::BTreeSet;

use models::chaos::{MemberChoice, Replaced};
use sim_core::Ratio;

use super::Check;
use crate::schema::{Target, sizes_max, split_reference};
use crate::text::{Code, key};

impl Check<'_> {
    pub(super) fn target(&mut self, path: &str, target: &Target) {
        let scenario = self.scenario;
        if let Some(service) = &target.service {
            self.named_service(&format!("{path}.service"), service);
        }
        let of_version = Target { version: target.version.clone(), ..Target::default() };
        if let Some(version) = &target.version
            && self.layout.labelled(&of_version).is_empty()
        {
            let present = scenario.services.values().map(|service| service.first_version());
            let known = present.chain(scenario.releases.iter().map(|release| release.version.name.as_str()));
            let known: BTreeSet<&str> = known.collect();
            self.unknown(&format!("{path}.version"), "version", version, known.into_iter());
        } else if !target.labels.is_empty() && self.layout.labelled(target).is_empty() {
            let help = "a pod has the labels in `pod.labels`, and `app` set to its service's name";
            let message = "no pod matches these labels";
            self.advise(Code::UnknownReference, format!("{path}.labels"), message, help);
        }
        if let Some(workload) = &target.workload {
            let at = format!("{path}.workload");
            self.named_workload(&at, workload);
            let alone = Target { workload: Some(workload.clone()), region: target.region.clone(), ..Target::default() };
            if *target != alone {
                self.invalid(
                    &at,
                    "`workload` can be combined only with `region`, because clients do not run in the cluster",
                );
            }
        }
        if let Some(component) = &target.component {
            self.targeted_component(&format!("{path}.component"), component);
        }
        if let Some(region) = &target.region {
            self.region(&format!("{path}.region"), region);
        }
        if let Some(zone) = target.zone_number() {
            self.zone(&format!("{path}.zone"), target.region.as_deref(), zone);
        }
        if let Some(pool) = &target.pool {
            self.named(&format!("{path}.pool"), "node pool", pool, &scenario.nodes);
        }
        self.target_count(path, target);
        self.serials(path, target);
    }

    /// Checks that a target which selects pods by their role or shard names a database with a leader. So must the
    /// target of an action that `needs_leader`.
    pub(super) fn database_role(&mut self, path: &str, target: &Target, needs_leader: bool) {
        let member = target.member.filter(|_| !target.is_outside_pods());
        if member.is_none() && target.shard.is_some() && !needs_leader {
            return self.invalid(&format!("{path}.shard"), "`shard` requires a database and its `member`");
        }
        if member.is_none() && !needs_leader {
            return;
        }

        let scenario = self.scenario;
        let service = target.service.as_ref().and_then(|name| scenario.services.get_key_value(name));
        let Some((name, _)) = service.filter(|(_, service)| {
            let mut kept =
                scenario.kept_by(service).into_iter().filter_map(|index| scenario.components[index].properties().data);
            kept.any(|data| data.primary.is_some())
        }) else {
            let message = "the target must be a database with `Leader` replication, or the service that hosts one";
            return self.advise(Code::InvalidValue, path, message, "for any other service, select a pod with `pod`");
        };

        if matches!(member, Some(MemberChoice::Number(_))) {
            self.invalid(&format!("{path}.member"), "the replicas of a database have no number; select one with `pod`");
        }
        if needs_leader && member == Some(MemberChoice::Follower) {
            self.invalid(&format!("{path}.member"), "a switchover starts at the leader; remove `member`");
        }
        if target.shard >= Some(scenario.shards_of(name)) {
            self.out_of_range(&format!("{path}.shard"), "shards", scenario.shards_of(name).into());
        }
    }

    /// Checks that a targeted component has its own servers, on which a fault or action can act.
    fn targeted_component(&mut self, path: &str, name: &str) {
        match self.scenario.components.get(name) {
            Some(component) if component.location().is_some() => {}
            Some(component) if let Some(host) = component.host_endpoint() => {
                let host = split_reference(host).0;
                let help = format!("target those pods, as in `(service: {host:?}, pod: 0)`");
                self.advise(Code::InvalidValue, path, format!("{name:?} runs on the pods of {host:?}"), help);
            }
            Some(component) if component.group().is_none() => {
                let message =
                    format!("{name:?} is a {} without servers of its own, so no fault can target it", component.name());
                let properties = component.properties();
                let is_lock = properties.holders.is_some() && component.connects_to().is_none();
                let help = if properties.cache.is_some() || is_lock {
                    "set `shared: true`, or target a service that uses it"
                } else {
                    "target a service that uses it"
                };
                self.advise(Code::InvalidValue, path, message, help);
            }
            _ => self.has_consensus_group(path, name),
        }
    }

    /// Checks that the locations of remote components exist.
    pub(super) fn locations(&mut self) {
        for (name, component) in &self.scenario.components {
            let Some(location) = component.location() else { continue };
            let path = format!("components.{}.location", key(name));
            if let Some(region) = &location.region {
                self.region(&format!("{path}.region"), region);
            }
            if let Some(zone) = location.zone {
                self.zone(&format!("{path}.zone"), location.region.as_deref(), zone);
            }
        }
    }

    /// Checks `count` and `percent`, which set how many targets are selected.
    fn target_count(&mut self, path: &str, target: &Target) {
        if target.count.is_some() && target.percent.is_some() {
            self.invalid(&format!("{path}.percent"), "`count` and `percent` cannot both be set");
        }
        if target.count == Some(0) {
            self.invalid(&format!("{path}.count"), "`count` must be at least 1");
        }
        match target.percent {
            Some(Ratio::ZERO) => self.invalid(&format!("{path}.percent"), "`percent` must be greater than 0%"),
            Some(percent) => self.share(&format!("{path}.percent"), percent),
            None => {}
        }
    }

    /// Checks that a zone exists in the named region, or in the only region if none is named.
    fn zone(&mut self, path: &str, region: Option<&str>, zone: u16) {
        let regions = &self.scenario.regions;
        let region = match region {
            Some(name) => name,
            None if regions.len() > 1 => {
                let known = regions.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
                let message = format!("zone {zone} is ambiguous, because the scenario has several regions");
                let help = format!("add `region: …` (known: {known})");
                return self.advise(Code::MissingField, path, message, help);
            }
            None => regions.keys().next().map_or("", String::as_str),
        };
        // Skip the zone check if the region is unknown, because another check reports that error.
        let zones = if regions.is_empty() { Some(1) } else { regions.get(region).map(|region| region.zones) };
        match zones {
            Some(1) if zone > 0 => self.invalid(path, "only zone 0 exists; omit `zone`"),
            Some(zones) if zone >= zones => {
                self.invalid(path, format!("`zone` must be between 0 and {}, found {zone}", zones.saturating_sub(1)));
            }
            _ => {}
        }
    }

    /// If a network fault's `from` and `to` are the same service, checks that the service has traffic to itself. It
    /// must call itself, or replicate a database, a stream or a queue.
    pub(super) fn calls_itself(&mut self, path: &str, from: &str, to: &str) {
        let keeps_data = self.scenario.services.get(from).is_some_and(|service| self.scenario.keeps_data(service));
        let mut logs = self.scenario.components.values().filter(|log| log.properties().brokers_min.is_some());
        let has_brokers = logs.any(|log| log.host_endpoint().is_some_and(|host| split_reference(host).0 == from));

        if from == to
            && !keeps_data
            && !has_brokers
            && !super::dependency_cycles::calls_between(self.scenario, from, to)
        {
            let message = format!("{from:?} never calls itself, so no traffic matches");
            let help = "put the caller in `from`, or the called service in `target`";
            self.advise(Code::InvalidValue, format!("{path}.service"), message, help);
        }
    }

    /// Checks that the target of a memory fault has memory settings.
    pub(super) fn memory_known(&mut self, path: &str, target: &Target) {
        let services = &self.scenario.services;
        let known = match target.service.as_ref().and_then(|name| services.get(name)) {
            Some(service) => {
                match service.pod.sidecars().find(|(_, sidecar)| Some(&sidecar.name) == target.container.as_ref()) {
                    Some((_, sidecar)) if sidecar.memory_limit.is_none() && self.scenario.nodes.is_empty() => {
                        let message =
                            "this fault has no effect, because neither the container nor a node limits its memory";
                        return self.advise(Code::InvalidValue, path, message, "set the container's `memory_limit`");
                    }
                    sidecar => sidecar.is_some() || service.memory.is_some(),
                }
            }
            None => services.values().any(|service| service.memory.is_some()),
        };
        if !known {
            let help = "set the service's `memory: (base: …, per_request: …, limit: …)`";
            let message = "this fault requires a target service with `memory` settings";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// Checks that the targeted pod and node numbers, which start at 0, are in range. If pods or nodes can be replaced,
    /// any number is valid, because replacements get new numbers.
    fn serials(&mut self, path: &str, target: &Target) {
        let scenario = self.scenario;
        let services = scenario.services_named(target.service.as_deref());
        if let Some(pod) = target.pod
            && let Some(pods) = services.map(|(_, service)| sizes_max(service).max().unwrap_or(0)).max()
            && pod >= pods
            && !self.pods_are_replaced()
        {
            self.out_of_range(&format!("{path}.pod"), "pods", pods);
        }
        let nodes = scenario.nodes_max();
        if let Some(node) = target.node_number()
            && !scenario.nodes.is_empty()
            && node >= nodes
            && !self.nodes_are_replaced()
        {
            self.out_of_range(&format!("{path}.node"), "nodes", nodes);
        }
    }

    fn out_of_range(&mut self, path: &str, what: &str, count: u32) {
        let message = match count {
            0 => format!("the target has no {what}"),
            count => format!("out of range: {what} are numbered from 0 to {}", count - 1),
        };
        self.invalid(path, message);
    }

    /// Whether pods can be replaced during the run, because of a fault, a release or the replacement of their nodes.
    fn pods_are_replaced(&self) -> bool {
        self.replaced() >= Replaced::Pods || !self.scenario.releases.is_empty() || self.nodes_are_replaced()
    }

    fn nodes_are_replaced(&self) -> bool {
        let spot = self.scenario.nodes.values().any(|pool| pool.spot.is_some());
        spot || self.replaced() == Replaced::Nodes
    }

    /// The most that any fault or action causes to be replaced: nothing, pods, or whole nodes.
    fn replaced(&self) -> Replaced {
        let all = self.scenario.injections().map(|injection| injection.what.replaced());
        all.max().unwrap_or(Replaced::Nobody)
    }
}
