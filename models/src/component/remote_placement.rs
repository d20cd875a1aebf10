//! Where the servers of a remote component run, and which outages take them down.
//!
//! A remote component, such as a broker, a shared cache or a shared lock, runs outside the processes that use it. It is
//! either in one zone, or replicated across the zones of one region like a managed multi-AZ service.
//!
//! Not modelled: the failover between zones, which is instantaneous here, and replication across regions.

use gameday_algorithms::place::{NodeId, Place, RegionId, ZoneId};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// The location of a component that is reached over the network. If either field is set, every use also takes the
/// network's round trip to this location. Otherwise only faults add latency.
///
/// Limitations: a component is in one region and fails as a whole. It fails over between zones instantly. The round
/// trip comes before the operation, so a request that times out never takes effect and causes no duplicate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Location {
    /// Region of the component's servers. Default: the first of `regions` in which a service that uses it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Availability zone of `region`, numbered from 0. The component is down while that zone is. Default: replicated
    /// across the region's zones, and down only while all of them are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<u16>,
}

impl Location {
    /// Returns whether this location specifies neither a region nor a zone.
    pub fn is_default(&self) -> bool {
        *self == Location::default()
    }
}

/// A resolved [`Location`], for [`World::locate_component`](crate::world::World::locate_component).
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// The region of the component's servers.
    pub region: RegionId,
    /// The zones that each run a complete replica of the component. If empty, no zone outage affects the component.
    pub zones: Vec<ZoneId>,
    /// Whether each request to the component incurs the network's round-trip time even when no fault is active.
    pub adds_distance: bool,
}

impl Host {
    /// Returns the location used to compute network latency to the component: its region and first zone.
    pub(crate) fn place(&self) -> Place {
        Place { region: self.region, zone: self.zones.first().copied().unwrap_or_default(), node: NodeId(u32::MAX) }
    }

    /// The component's zone, unless it is replicated across several.
    pub(crate) fn only_zone(&self) -> Option<ZoneId> {
        if let [zone] = self.zones[..] { Some(zone) } else { None }
    }
}
