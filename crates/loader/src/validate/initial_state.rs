//! Validates the names of zones and nodes, and the pods with which a run begins.

use std::collections::BTreeSet;

use models::rollout::Rollout;
use sim_core::SimDuration;

use super::Check;
use crate::schema::{PodOwner, Service, When};
use crate::text::{Code, key};

/// The greatest age of a pod. It keeps the clock from overflowing.
const AGE_MAX: SimDuration = SimDuration::from_secs(10 * 365 * 86_400);

impl Check<'_> {
    pub(super) fn initial_state(&mut self) {
        let scenario = self.scenario;
        for (name, region) in &scenario.regions {
            let path = format!("regions.{}.zone_names", key(name));
            self.distinct_names(&path, &region.zone_names, ("zones", region.zones.into()), &mut BTreeSet::new());
        }
        let mut nodes = BTreeSet::new();
        for (name, pool) in &scenario.nodes {
            let (path, names) = (format!("nodes.{}", key(name)), &pool.names);
            self.distinct_names(&format!("{path}.names"), names, ("count", pool.count), &mut nodes);
            for (field, listed) in [("cordoned", &pool.cordoned), ("down", &pool.down)] {
                for (index, node) in listed.iter().enumerate().filter(|(_, node)| !names.contains(node)) {
                    let known = names.iter().map(String::as_str);
                    self.unknown(&format!("{path}.{field}[{index}]"), "node of this pool", node, known);
                }
            }
        }
        scenario.services.iter().for_each(|(name, service)| self.running(name, service, &nodes));
    }

    /// Checks that there are at most as many `names` as the setting `field` allows, and adds them to those `seen`.
    fn distinct_names<'a>(
        &mut self,
        path: &str,
        names: &'a [String],
        (field, most): (&str, u32),
        seen: &mut BTreeSet<&'a str>,
    ) {
        if names.len() > most as usize {
            self.invalid(path, format!("there are {} names, but `{field}` is {most}", names.len()));
        }
        for (index, name) in names.iter().enumerate() {
            if !seen.insert(name) {
                self.push(Code::Duplicate, &format!("{path}[{index}]"), format!("the name {name:?} is taken"));
            }
        }
    }

    fn running(&mut self, name: &str, service: &Service, nodes: &BTreeSet<&str>) {
        let (pods, path) = (service.initial_pods(), format!("services.{}.running", key(name)));
        if !pods.is_empty() && service.groups.len() > 1 {
            return self.invalid(&path, "`running` cannot be used with several `groups`");
        }
        let is_daemon = service.owner == PodOwner::DaemonSet;
        let mut newer = None;
        let mut taken = BTreeSet::new();
        for (index, pod) in pods.iter().enumerate() {
            let at = |field: &str| format!("{path}[{index}].{field}");
            if let Some(node) = pod.node.as_ref().filter(|node| !nodes.contains(node.as_str())) {
                self.unknown(&at("node"), "node", node, nodes.iter().copied());
            }
            if is_daemon && !(pod.node.is_some() && taken.insert((&pod.node, &pod.version))) {
                self.invalid(&format!("{path}[{index}]"), "each pod of a DaemonSet must name another `node`");
            }
            if pod.age > AGE_MAX {
                self.invalid(&at("age"), "`age` must be at most ten years");
            }
            let Some(version) = pod.version.as_ref().filter(|own| *own != service.first_version()) else { continue };
            match newer.replace(version) {
                None => self.version_under_way(&at("version"), name, version),
                Some(other) if other != version => self.invalid(&at("version"), "at most two versions can be running"),
                Some(_) => {}
            }
        }
    }

    fn version_under_way(&mut self, path: &str, name: &str, version: &str) {
        let scenario = self.scenario;
        let first = scenario.releases.iter().find(|own| own.service == name && own.version.name == version);
        let Some(release) = first.filter(|own| own.when == Some(When::At(SimDuration::ZERO))) else {
            let help =
                format!(r#"add `(service: {name:?}, when: At("0s"), version: (name: {version:?}))` to `releases`"#);
            return self.advise(Code::UnknownReference, path, format!("no release of {version:?} is under way"), help);
        };
        let rollout = release.rollout.clone().unwrap_or_else(|| scenario.services[name].filled_rollout());
        if !matches!(rollout, Rollout::Rolling(_) | Rollout::Recreate(_)) || release.version.migration.is_some() {
            self.invalid(path, "a release that is under way must be `Rolling` or `Recreate`, and have no `migration`");
        }
    }
}
