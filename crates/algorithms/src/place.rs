//! Locations: regions contain zones, and zones contain nodes.

/// A region's index, in the scenario's order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RegionId(pub u16);

/// A zone's index over all regions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ZoneId(pub u16);

/// A node's index over all zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u32);

/// The network location of a sender or receiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Place {
    /// The region.
    pub region: RegionId,
    /// The zone, which is in `region`.
    pub zone: ZoneId,
    /// The node, which is in `zone`.
    pub node: NodeId,
}

/// How a replica responds to an incoming message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// A process is listening.
    Listening,
    /// The node is up but no process is listening, so connections are refused.
    Refusing,
    /// The node is down, so messages are lost.
    Unreachable,
}
