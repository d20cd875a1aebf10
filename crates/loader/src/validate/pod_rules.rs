//! Validates pod owners, shared disruption budgets, quotas and the pod templates of versions.

use std::collections::BTreeMap;

use models::schedule::Effect;
use sim_core::{Bytes, Cores};

use super::Check;
use crate::schema::{Pod, PodOwner, Service};
use crate::text::{Code, key};

impl Check<'_> {
    pub(super) fn pod_rules(&mut self) {
        let scenario = self.scenario;
        let mut budgets = BTreeMap::new();
        for (name, service) in &scenario.services {
            let path = format!("services.{}", key(name));
            self.owner(&format!("{path}.owner"), service);
            self.rules(&format!("{path}.pod"), &service.pod);
            if let Some(shared) = &service.shared_budget
                && (service.budget.is_none() || *budgets.entry(shared).or_insert(service.budget) != service.budget)
            {
                let message = format!("all services that share {shared:?} must have the same `budget`");
                self.invalid(&format!("{path}.shared_budget"), message);
            }
        }
        for (name, quota) in &scenario.quotas {
            for (index, service) in quota.services.iter().enumerate() {
                self.named_service(&format!("quotas.{}.services[{index}]", key(name)), service);
            }
        }
        for (index, release) in scenario.releases.iter().enumerate() {
            let has_template = release.version.pod.is_some() || release.version.probes.is_some();
            if has_template && self.problems.is_empty() {
                self.version_pod(index);
            }
        }
    }

    fn owner(&mut self, path: &str, service: &Service) {
        let owner = service.owner;
        let is_managed = service.stateful.is_some() || service.groups.len() > 1 || self.scenario.is_scaled(service);
        if owner != PodOwner::Controller && self.scenario.nodes.is_empty() {
            self.invalid(path, format!("`owner: {owner:?}` requires `nodes`"));
        } else if owner != PodOwner::Controller && is_managed {
            self.invalid(path, format!("`owner: {owner:?}` cannot have `stateful`, an autoscaler or several `groups`"));
        }
    }

    fn rules(&mut self, path: &str, pod: &Pod) {
        let overhead = pod.overhead.unwrap_or_default();
        self.machine(&format!("{path}.overhead"), overhead.cpu, overhead.memory);
        let has_overhead = (overhead.cpu, overhead.memory) != (Cores::default(), Bytes::default());
        if self.scenario.nodes.is_empty() && (has_overhead || !pod.preempts || !pod.host_ports.is_empty()) {
            self.invalid(path, "`host_ports`, `overhead` and `preempts` require `nodes`");
        }
        for (index, _) in pod.spread.iter().enumerate().filter(|(_, spread)| spread.min_domains == 0) {
            self.invalid(&format!("{path}.spread[{index}].min_domains"), "`min_domains` must be at least 1");
        }
        for (index, toleration) in pod.tolerations.iter().enumerate() {
            if toleration.stays_for.is_some() && toleration.effect != Some(Effect::NoExecute) {
                self.invalid(
                    &format!("{path}.tolerations[{index}].stays_for"),
                    "`stays_for` requires `effect: NoExecute`",
                );
            }
        }
    }

    fn version_pod(&mut self, index: usize) {
        let scenario = self.scenario;
        let (release, path) = (&scenario.releases[index], format!("releases[{index}].version"));
        let first = &scenario.services[&release.service];
        if first.is_at(release) || scenario.releases[..index].iter().any(|other| other.is_of(release)) {
            let message = format!("{:?} already has a version {:?}", release.service, release.version.name);
            return self.advise(Code::InvalidValue, format!("{path}.name"), message, "set only `name` to return to it");
        }
        let service = scenario.service_at(&release.service, &release.version.name);
        if let Some(own) = &release.version.pod {
            let times = own.containers.iter().flat_map(|container| [&container.startup, &container.work]);
            if times.chain([&own.pull, &own.startup]).flatten().any(|time| !time.recordings().is_empty()) {
                return self.invalid(&format!("{path}.pod"), "the `pod` of a version cannot read times from a file");
            }
        }
        for (field, _, probe) in service.probes() {
            let endpoint =
                probe.and_then(|probe| probe.endpoint.as_ref()).filter(|own| first.endpoints.contains_key(*own));
            if let Some(endpoint) = endpoint.filter(|endpoint| !first.probed().any(|own| own == *endpoint)) {
                let message =
                    format!("a version can probe only an endpoint that its service probes, and {endpoint:?} is none");
                let help =
                    "omit `endpoint`, or replace the steps of the probed endpoint with the version's `endpoints`";
                return self.advise(Code::InvalidValue, format!("{path}.probes.{field}.endpoint"), message, help);
            }
        }
        if (service.pod.warm_up, service.pod.stays_down) != (first.pod.warm_up, first.pod.stays_down) {
            self.invalid(&format!("{path}.pod"), "all versions must have the same `warm_up` and `stays_down`");
        }
        self.pods(&path, &service);
        self.pod_containers(&path, &release.service, &service);
        self.rules(&format!("{path}.pod"), &service.pod);
    }
}
