//! Adds node pools to a world, and builds the scheduling constraints of each replica set.

use language::schema::{Group, Neighbour, NodePool, Pod, Service, Spread, Version};
use models::cluster::{Pool, Provision};
use models::place::{NodeId, Place, RegionId, ZoneId};
use models::pod::Resources;
use models::schedule::defaults::{REGION_KEY, ZONE_KEY};
use models::schedule::{
    ClassSpec, NodeAffinity, NodeSpec, Operator, PodAffinity, PodTerm, Requests, Requirement, Selector,
    SpreadConstraint,
};
use models::world::World;

use super::Assembly;

/// A pool's nodes are assigned round-robin to a list of regions and zones. This is the maximum length of that list.
/// With a few zones per region, the list is much shorter.
const PLACES_MAX: usize = 10_000;

/// The Kubernetes resource name for GPUs.
const GPU: &str = "nvidia.com/gpu";

impl Assembly<'_> {
    /// Adds the scheduler and the node pools, if the scenario declares any.
    pub(super) fn with_pools(&self, world: World) -> World {
        let scenario = self.scenario;
        let seed = self.seed;
        if scenario.nodes.is_empty() {
            return world;
        }
        let mut world = world.with_scheduler(&scenario.cluster().scheduler, seed.stream("scheduler"));
        for (name, pool) in &scenario.nodes {
            let mut node = NodeSpec {
                allocatable: Resources { cpu: pool.cpu, memory: pool.memory },
                pods: pool.pods,
                labels: pool.labels.clone(),
                taints: pool.taints.clone(),
                ..NodeSpec::default()
            };
            node.labels.insert("pool".to_owned(), name.clone());
            node.extended.extend((pool.gpus > 0).then(|| (GPU.to_owned(), u64::from(pool.gpus))));
            let recordings = &self.inputs.recordings;
            let provision = Provision {
                bounds: pool.scale.map(|scale| (scale.min, scale.max)),
                delay: pool.provision.sampler(recordings),
                spot: pool.spot.as_ref().map(|spot| (spot.lifetime.sampler(recordings), spot.notice)),
                capacity: pool.capacity,
                price: pool.price,
                reserved: pool.reserved.map_or(0, |reserved| reserved.count),
                rng: seed.stream(&format!("pool/{name}")),
            };
            world.add_pool(Pool::new(name, node, self.places_of(pool), provision), pool.count);
        }
        if scenario.nodes.values().any(|pool| pool.scale.is_some()) {
            world.set_cluster_autoscaler(&scenario.cluster().node_autoscaler, seed.stream("node_autoscaler"));
        }
        world
    }

    /// The locations and topology labels of a pool's nodes: round-robin over regions, and over each region's zones.
    fn places_of(&self, pool: &NodePool) -> Vec<(Place, Vec<(String, String)>)> {
        let regions = self.layout.regions(&pool.regions);
        if regions.is_empty() {
            return vec![(Place::default(), Vec::new())];
        }
        let zones: Vec<_> = regions.iter().map(|region| self.layout.zones(*region)).collect();
        let rounds = match pool.zones.len() {
            0 => zones.iter().map(Vec::len).fold(1, least_common_multiple),
            listed => listed,
        };
        let number =
            |round: usize, count: usize| pool.zones.get(round).map_or(round % count, |zone| usize::from(*zone));
        let turns = (0..rounds).flat_map(|round| zones.iter().map(move |zones| (number(round, zones.len()), zones)));
        let place = |(number, zones): (usize, &Vec<(RegionId, ZoneId)>)| {
            let (region, zone) = zones[number];
            let name = self.scenario.regions.get_index(usize::from(region.0)).expect("a region of the scenario").0;
            let labels = [(REGION_KEY, name.clone()), (ZONE_KEY, format!("{name}-{number}"))];
            let labels = labels.map(|(key, value)| (key.to_owned(), value));
            (Place { region, zone, node: NodeId::default() }, labels.into())
        };
        turns.map(place).take(PLACES_MAX).collect()
    }

    /// Builds the scheduling requirements for the pods of a replica group or of a newly released version.
    pub(super) fn class(
        &self,
        name: &str,
        service: &Service,
        (number, group): (usize, &Group),
        pod: &Pod,
        version: Option<&Version>,
    ) -> ClassSpec {
        let mut labels = pod.labels.clone();
        labels.insert("app".to_owned(), name.to_owned());
        labels.insert("group".to_owned(), number.to_string());
        let own = Selector::labels([("app", name)]);
        let gpus = Some(self.scenario.gpus_of(name, version)).filter(|gpus| *gpus > 0);
        let gpus = gpus.map(|gpus| (GPU.to_owned(), u64::from(gpus)));
        let constraint = |spread: &Spread| SpreadConstraint {
            when_unsatisfiable: spread.otherwise,
            ..SpreadConstraint::new(spread.over.key(), spread.max_skew, own.clone())
        };
        let (near, preferred_near) = terms(&pod.near);
        let (apart, preferred_apart) = terms(&pod.apart);
        ClassSpec {
            labels,
            priority: pod.priority,
            requests: Requests {
                cpu: pod.effective_cpu(),
                memory: pod.effective_memory(),
                extended: gpus.into_iter().collect(),
            },
            node_affinity: self.node_affinity(service, group, pod),
            tolerations: pod.tolerations.clone(),
            pod_affinity: PodAffinity { required: near, preferred: preferred_near },
            pod_anti_affinity: PodAffinity { required: apart, preferred: preferred_apart },
            spread: pod.spread.iter().map(constraint).collect(),
            spread_with: Some(own),
            grace: pod.termination.grace_period,
            ..ClassSpec::default()
        }
    }

    /// The pod's node affinity, restricted to the regions in which the group runs.
    fn node_affinity(&self, service: &Service, group: &Group, pod: &Pod) -> NodeAffinity {
        let mut affinity = pod.nodes.clone();
        let regions = service.regions_of(group);
        if !regions.is_empty() {
            let here = Requirement { key: REGION_KEY.to_owned(), operator: Operator::In, values: regions };
            if affinity.required.is_empty() {
                affinity.required.push(Vec::new());
            }
            affinity.required.iter_mut().for_each(|term| term.push(here.clone()));
        }
        affinity
    }
}

/// Splits pod affinity rules into required terms and weighted preferred terms.
fn terms(neighbours: &[Neighbour]) -> (Vec<PodTerm>, Vec<(i64, PodTerm)>) {
    let term = |neighbour: &Neighbour| PodTerm {
        selector: Selector::labels(neighbour.labels.iter().map(|(key, value)| (key.as_str(), value.as_str()))),
        topology_key: neighbour.on.key().to_owned(),
        ..PodTerm::default()
    };
    let required = neighbours.iter().filter(|neighbour| neighbour.weight.is_none()).map(term).collect();
    let preferred = neighbours.iter().filter_map(|neighbour| Some((neighbour.weight?, term(neighbour)))).collect();
    (required, preferred)
}

fn least_common_multiple(first: usize, second: usize) -> usize {
    let mut a = first;
    let mut b = second;
    while b > 0 {
        (a, b) = (b, a % b);
    }
    (first / a).saturating_mul(second)
}
