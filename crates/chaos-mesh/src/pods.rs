//! Turns the victims of an injection into the pods that experiments select, one service at a time.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::{PodSelector, Target, replicas_max};
use models::chaos::Hits;
use models::cluster::ReplicaSetId;
use serde_json::{Value, json};
use sim_core::Time;

use crate::selector::{self, Unaimed, exclusive_selector, namespace_of};
use crate::{Translator, add_once, merged};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
const REGION_LABEL: &str = "topology.kubernetes.io/region";

/// Pods of one service that one selector of Chaos Mesh can describe.
#[derive(Clone)]
pub(crate) struct Pods {
    pub(crate) service: String,
    /// How many there were in the run.
    pub(crate) count: usize,
    /// The simulated pods for which Chaos Mesh picks real ones at random.
    pub(crate) picks: Vec<Pick>,
    choice: Choice,
    selector: PodSelector,
    /// The fields of the selector that limit it to a namespace and to some nodes.
    scope: Value,
}

/// A simulated pod that a fault chose. Only one experiment may represent it, because each selects its own pods.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pick {
    replica_set: ReplicaSetId,
    serial: u32,
    /// The fault and the time of the injection that drew the pod by chance. Another draw is another pick.
    draw: Option<(usize, Time)>,
}

#[derive(Clone)]
enum Choice {
    All,
    Random,
    Named(Vec<String>),
}

/// How a fault chose among the pods of a service.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    /// It hit all those on the nodes that the selector describes.
    Whole,
    /// It drew some by chance.
    Drawn,
    /// It hit particular ones, such as a leader or those on one node.
    Particular,
}

impl Pods {
    /// The `selector` and the `mode` of an experiment.
    pub(crate) fn spec(&self) -> Value {
        let names = if let Choice::Named(names) = &self.choice { Some(names.as_slice()) } else { None };
        let selector = merged(selector::fields(&self.selector, names), self.scope.clone());
        match &self.choice {
            Choice::All | Choice::Named(_) => json!({ "mode": "all", "selector": selector }),
            Choice::Random if self.count == 1 => json!({ "mode": "one", "selector": selector }),
            Choice::Random => json!({ "mode": "fixed", "value": self.count.to_string(), "selector": selector }),
        }
    }

    pub(crate) fn may_share_pod_with(&self, other: &Pods) -> bool {
        match (&self.choice, &other.choice) {
            _ if self.service != other.service => false,
            (Choice::Named(own), Choice::Named(others)) => own.iter().any(|name| others.contains(name)),
            _ => true,
        }
    }

    /// At most `count` of these pods.
    pub(crate) fn at_most(&self, count: usize) -> Pods {
        let choice = match &self.choice {
            _ if count >= self.count => return self.clone(),
            Choice::Named(names) => Choice::Named(names[..count].to_vec()),
            Choice::All | Choice::Random => Choice::Random,
        };
        Pods { count, choice, ..self.clone() }
    }
}

/// Whether `side` selects all that runs in a zone or a region.
pub(crate) fn is_place(side: &Target) -> bool {
    let only_location = Target { region: side.region.clone(), zone: side.zone.clone(), ..Target::default() };
    *side == only_location && *side != Target::default()
}

impl Translator<'_> {
    /// The pods that the injection hit.
    pub(crate) fn victims(&mut self) -> Result<Vec<Pods>, String> {
        let target = &self.fault.target;
        let hits = self.fault.what.hits();
        self.ensure_pods(target)?;

        let places = match hits {
            Hits::Zones | Hits::Regions => self.lost_places(hits),
            Hits::Nodes if self.sides.is_drawn || !is_place(target) => Vec::from_iter(self.named_nodes()),
            _ => Vec::new(),
        };
        if !places.is_empty() || is_place(target) {
            self.differ("Only the pods of the scenario's services are hit, and nothing else in that place.");
        }
        if places.is_empty() {
            return Ok(self.selected(target, &self.sides.pods, self.sides.is_drawn, hits == Hits::Nodes));
        }

        let mut all = Vec::new();
        for (service, serials) in self.by_service(&self.sides.pods) {
            for nodes in &places {
                all.extend(self.aim(&service, &serials, Extent::Whole, &Target::default(), nodes));
            }
        }
        Ok(all)
    }

    /// Those of `pods` that the fault's `from` selected.
    pub(crate) fn senders(&mut self, pods: &[(ReplicaSetId, u32)]) -> Result<Vec<Pods>, String> {
        let from = &self.fault.from;
        self.ensure_pods(from)?;
        Ok(self.selected(from, pods, false, false))
    }

    fn ensure_pods(&self, side: &Target) -> Result<(), String> {
        if let Some(workload) = &side.workload {
            return Err(format!("the clients of {workload} are outside the cluster"));
        }
        match &side.component {
            Some(name) if self.layout.scenario.components[name].location().is_some() => {
                Err(format!("{name} is a managed service without pods"))
            }
            Some(name) => Err(format!("{name} is no service, so the scenario has no selector for its pods")),
            None if side.is_outside_pods() => {
                Err("Chaos Mesh cannot reach the members of the control plane".to_owned())
            }
            None => Ok(()),
        }
    }

    /// A selector of nodes for each zone or region that the run drew.
    fn lost_places(&mut self, hits: Hits) -> Vec<Value> {
        let mut places = Vec::new();
        for name in self.layout.scenario.regions.keys() {
            let zones = self.layout.zones(self.layout.region(name));
            for (number, _) in (0..).zip(zones).filter(|(_, (_, zone))| self.sides.zones.contains(zone)) {
                let labels = self.location_labels(Some(name), (hits == Hits::Zones).then_some(number));
                places.push(json!({ "nodeSelectors": labels }));
                if hits == Hits::Regions {
                    break;
                }
            }
        }
        places
    }

    /// The label by which the nodes of a zone, or else of a region, are selected.
    fn location_labels(&mut self, region: Option<&String>, zone: Option<u16>) -> BTreeMap<String, String> {
        let scenario = self.layout.scenario;
        let (key, value) = match (region.or(scenario.regions.keys().next()), zone) {
            (Some(name), Some(zone)) => (ZONE_LABEL, scenario.zone_name(name, zone.into())),
            (Some(name), None) if region.is_some() => (REGION_LABEL, name.clone()),
            _ => return BTreeMap::new(),
        };
        self.assume(format!("Some nodes have the label {key}={value}."));
        BTreeMap::from([(key.to_owned(), value)])
    }

    /// A selector of the nodes that the injection hit, if all have a name.
    fn named_nodes(&self) -> Option<Value> {
        let named = self.layout.scenario.named_nodes();
        let name = |number: u32| Some(named.iter().find(|node| node.number == number)?.name.clone());
        let names: Vec<String> = self.record.reach.nodes.iter().map(|node| name(node.0)).collect::<Option<_>>()?;
        (!names.is_empty()).then(|| json!({ "nodes": names }))
    }

    /// The part of a selector that limits it to the nodes of `side`, and whether it describes exactly those.
    fn nodes_of(&mut self, side: &Target) -> (Value, bool) {
        let scenario = self.layout.scenario;
        if let Some(node) = scenario.named_nodes().iter().find(|node| Some(node.number) == side.node_number()) {
            return (json!({ "nodes": [node.name] }), true);
        }

        let mut labels = self.location_labels(side.region.as_ref(), side.zone_number());
        let has_zone = side.zone.is_none() || !labels.is_empty();
        let pool = side.pool.as_ref().map(|name| &scenario.nodes[name].labels);
        labels.extend(pool.into_iter().flatten().map(|(key, value)| (key.clone(), value.clone())));
        let is_exact =
            has_zone && side.node.is_none() && side.pool.as_ref().is_none_or(|name| self.has_own_labels(name));
        (if labels.is_empty() { json!({}) } else { json!({ "nodeSelectors": labels }) }, is_exact)
    }

    /// Whether the labels of the node pool `name` select the nodes of no other pool.
    fn has_own_labels(&self, name: &str) -> bool {
        let pools = &self.layout.scenario.nodes;
        let own = &pools[name].labels;
        let mut others = pools.iter().filter(|(other, _)| *other != name);
        !own.is_empty() && others.all(|(_, pool)| own.iter().any(|(key, value)| pool.labels.get(key) != Some(value)))
    }

    /// The name of the service that has this replica set.
    pub(crate) fn service_of(&self, replica_set: ReplicaSetId) -> &String {
        let id = self.layout.pods[usize::from(replica_set.0)].service;
        self.layout.scenario.services.get_index(id.0.into()).expect("a service of the scenario").0
    }

    /// Groups `pods` by their services, in the order of the scenario.
    fn by_service(&self, pods: &[(ReplicaSetId, u32)]) -> Vec<(String, Vec<(ReplicaSetId, u32)>)> {
        let distinct: BTreeSet<_> = pods.iter().copied().collect();
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pod @ (replica_set, _) in distinct {
            groups.entry(self.layout.pods[usize::from(replica_set.0)].service).or_default().push(pod);
        }
        groups.into_values().map(|pods| (self.service_of(pods[0].0).clone(), pods)).collect()
    }

    /// One selector for each service that has any of `pods`, which `side` has selected.
    fn selected(&mut self, side: &Target, pods: &[(ReplicaSetId, u32)], is_drawn: bool, is_by_node: bool) -> Vec<Pods> {
        let (nodes, is_exact) = self.nodes_of(side);
        let mut all = Vec::new();
        for (service, serials) in self.by_service(pods) {
            // A lost node also takes some pods of the services that share it with the target.
            let is_neighbour =
                is_by_node && side.service.as_ref().map_or(!side.labels.is_empty(), |own| *own != service);
            let extent = if side.pod.is_some() || side.member.is_some() || side.shard.is_some() || !is_exact {
                Extent::Particular
            } else if is_drawn {
                Extent::Drawn
            } else if is_neighbour {
                Extent::Particular
            } else {
                Extent::Whole
            };
            all.extend(self.aim(&service, &serials, extent, side, &nodes));
        }
        all
    }

    /// The selector for `pods` of the service `name` on `nodes`. If there is none, the reason is recorded.
    fn aim(
        &mut self,
        name: &str,
        pods: &[(ReplicaSetId, u32)],
        extent: Extent,
        side: &Target,
        nodes: &Value,
    ) -> Option<Pods> {
        let scenario = self.layout.scenario;
        let service = &scenario.services[name];
        let aimed = exclusive_selector(scenario, name)
            .and_then(|selector| Ok((selector, self.choice(name, selector, pods, extent, side)?)));
        let (selector, choice) = match aimed {
            Ok(aimed) => aimed,
            Err(reason) => {
                add_once(&mut self.unaimed, (reason, name.to_owned()));
                return None;
            }
        };

        self.assume(format!(
            "{name} starts with {} pods, and its selector matches no others.",
            service.replica_count()
        ));
        let mut scope = if matches!(choice, Choice::Named(_)) { json!({}) } else { nodes.clone() };
        // Without `namespaces`, a selector applies to the namespace of its experiment.
        if let Some(namespace) = namespace_of(scenario, name) {
            self.assume(format!(
                "The namespace {namespace} is one of staging. Its pods are hit, to whichever namespace you apply the \
                 file."
            ));
            scope["namespaces"] = json!([namespace]);
        }

        let mut picks = Vec::new();
        if matches!(choice, Choice::Random) && pods.len() < replicas_max(service) as usize {
            self.differ("Each experiment picks as many pods as in the run, but picks them at random.");
            let is_drawn = self.sides.is_drawn && side.pod.is_none();
            let draw = is_drawn.then_some((usize::from(self.record.fault.0), self.record.begun));
            picks.extend(pods.iter().map(|&(replica_set, serial)| Pick { replica_set, serial, draw }));
        }
        Some(Pods { service: name.to_owned(), count: pods.len(), picks, choice, selector: selector.clone(), scope })
    }

    /// How an experiment chooses `pods` among those that `selector` matches.
    fn choice(
        &mut self,
        name: &str,
        selector: &PodSelector,
        pods: &[(ReplicaSetId, u32)],
        extent: Extent,
        side: &Target,
    ) -> Result<Choice, Unaimed> {
        let scenario = self.layout.scenario;
        let service = &scenario.services[name];
        if side.version.is_some() && scenario.releases.iter().any(|release| release.service == name) {
            return Err(Unaimed::OneVersion);
        }
        if extent == Extent::Whole {
            return Ok(Choice::All);
        }

        if let Some(prefix) = &selector.stateful_set
            && service.stateful.is_some()
            && service.groups.len() <= 1
        {
            if side.member.is_some() {
                self.differ(
                    "Chaos Mesh cannot select a pod by its role. The file names the pods that had the role in the run, \
                     so check which pod leads in your cluster, and edit the names.",
                );
            }
            return Ok(Choice::Named(pods.iter().map(|(_, serial)| format!("{prefix}-{serial}")).collect()));
        }

        // Any pod can stand for another, unless they hold different data.
        let are_alike = service.stateful.is_none() && !scenario.keeps_data(service);
        if are_alike || extent == Extent::Drawn || pods.len() >= replicas_max(service) as usize {
            Ok(Choice::Random)
        } else {
            Err(Unaimed::NoPodNames)
        }
    }
}
