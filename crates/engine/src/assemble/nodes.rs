//! Adds node pools to a world.

use gameday_loader::schema::NodePool;
use models::cluster::{Pool, Provision};
use models::place::{NodeId, Place, RegionId, ZoneId};
use models::pod::Resources;
use models::schedule::NodeSpec;
use models::schedule::defaults::{REGION_KEY, ZONE_KEY};
use models::world::World;

use super::Assembly;

/// A pool's nodes are assigned round-robin to a list of regions and zones. This is the maximum length of that list.
/// With a few zones per region, the list is much shorter.
const PLACES_MAX: usize = 10_000;

/// The Kubernetes resource name for GPUs.
pub(super) const GPU: &str = "nvidia.com/gpu";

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
            let names = &pool.names;
            world.add_pool(Pool::new(name, node, self.places_of(pool), provision).with_names(names), pool.count);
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
            let labels = [(REGION_KEY, name.clone()), (ZONE_KEY, self.scenario.zone_name(name, number))];
            let labels = labels.map(|(key, value)| (key.to_owned(), value));
            (Place { region, zone, node: NodeId::default() }, labels.into())
        };
        turns.map(place).take(PLACES_MAX).collect()
    }
}

fn least_common_multiple(first: usize, second: usize) -> usize {
    let mut a = first;
    let mut b = second;
    while b > 0 {
        (a, b) = (b, a % b);
    }
    (first / a).saturating_mul(second)
}
