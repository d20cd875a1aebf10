//! Schema of a cluster's state when the run begins: the names of zones and nodes, and where each pod runs.

pub use models::cluster::PodCondition;
use models::network;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

use super::{Scenario, Service};

/// The labels that mark a node of the control plane.
pub const CONTROL_PLANE_LABELS: [&str; 3] =
    ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master", "node-role.kubernetes.io/etcd"];

/// A region: a group of nearby availability zones.
///
/// Limitations: latencies are measured for 13 cities (AWS, year to April 2022). New York and Toronto use the values of
/// Ashburn and Montreal. Those of all other cities are estimated from the distance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Region {
    /// Location of the region, which sets its latency to other regions: a city name, or a cloud region name such as
    /// `us-east-1`. If omitted, `network.wan` must give the latencies.
    pub city: Option<String>,
    /// Number of availability zones. Default: 3.
    pub zones: u16,
    /// The names of the zones, from zone 0. Faults and node selectors can use them. Default: the region's name and the
    /// zone's number, as in "eu-0".
    pub zone_names: Vec<String>,
}

impl Default for Region {
    fn default() -> Region {
        let network::Region { city, zones } = network::Region::default();
        Region { city, zones, zone_names: Vec::new() }
    }
}

/// A pod that exists when the run begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RunningPod {
    /// The name of the pod's node. Default: the scheduler chooses one.
    pub node: Option<String>,
    /// The pod's version. Any other than the service's first must have a release at 0s, which is then under way.
    /// Default: the first version.
    pub version: Option<String>,
    /// Whether the pod is ready. Default: Ready.
    pub condition: PodCondition,
    /// How long the pod has been ready. A scale-in removes younger pods first. Default: 0s.
    pub age: SimDuration,
}

/// A node that has a name.
#[derive(Clone, Copy, Debug)]
pub struct NamedNode<'a> {
    /// The node's name.
    pub name: &'a String,
    /// Its number among the nodes of all pools.
    pub number: u32,
    /// Whether it is cordoned when the run begins.
    pub is_cordoned: bool,
    /// Whether it is down.
    pub is_down: bool,
}

impl Service {
    /// The pods that `running` lists.
    pub fn initial_pods(&self) -> &[RunningPod] {
        self.running.as_deref().unwrap_or_default()
    }
}

impl Scenario {
    /// The regions as the network model takes them.
    pub fn network_regions(&self) -> Vec<(String, network::Region)> {
        let located = |region: &Region| network::Region { city: region.city.clone(), zones: region.zones };
        self.regions.iter().map(|(name, region)| (name.clone(), located(region))).collect()
    }

    /// The name of a zone of a region, which is the value of its nodes' zone label.
    pub fn zone_name(&self, region: &str, zone: usize) -> String {
        let named = self.regions.get(region).and_then(|region| region.zone_names.get(zone));
        named.cloned().unwrap_or_else(|| format!("{region}-{zone}"))
    }

    /// The named nodes of all pools.
    pub fn named_nodes(&self) -> Vec<NamedNode<'_>> {
        let mut all = Vec::new();
        let mut first = 0_u32;
        for pool in self.nodes.values() {
            for (name, index) in pool.names.iter().zip(0..) {
                all.push(NamedNode {
                    name,
                    number: first.saturating_add(index),
                    is_cordoned: pool.cordoned.contains(name),
                    is_down: pool.down.contains(name),
                });
            }
            first = first.saturating_add(pool.count);
        }
        all
    }
}
