//! The parts that a failover strategy combines with its choice of a successor.

use sim_core::SimDuration;

use super::clients::Clients;
use super::fencing::Fencing;

/// How a real system behaves around a failover. The default is an ideal failover.
#[derive(Clone, Copy, Debug, Default)]
pub struct Preset {
    pub watchers: Watchers,
    /// The interval of the pings that the leader must find time to answer. Without pings, only a leader that is down,
    /// paused or cut off is silent.
    pub ping_every: Option<SimDuration>,
    /// How long a watcher waits for a reply before it takes a replica for down.
    pub ping_timeout: Option<SimDuration>,
    /// Whether a watcher keeps its connection through a partition, so that its pings wait for TCP's retransmission.
    pub keeps_ping_connections: bool,
    /// How long the other followers stay with a former leader that they can still reach.
    pub repointing: SimDuration,
    /// The time from the decision for a follower until it accepts writes.
    pub promotion: SimDuration,
    pub fencing: Fencing,
    /// A leader that reaches no majority of the watchers for this long refuses writes.
    pub isolation_timeout: Option<SimDuration>,
    pub clients: Clients,
    /// Whether a switchover promotes a follower without first stopping the leader's writes.
    pub has_forced_switchover: bool,
    /// Whether a follower stores no writes that it has yet to apply, so that its backlog waits at the leader.
    pub has_no_relay_log: bool,
    pub rejoin: Rejoin,
}

/// Those who decide that the leader has failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Watchers {
    #[default]
    Followers,
    /// A process beside each replica. It shares the replica's pod and network, but outlives a crash of the server.
    Sidecars,
    /// Machines of their own, which never fail. They are in the zones of the followers.
    Separate,
    /// The leaders of the other shards.
    OtherLeaders,
}

/// What a replica does when it returns.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rejoin {
    /// Whether a follower copies the whole shard after a crash, or if it has writes that its leader lacks. Otherwise
    /// it rewinds its log.
    pub copies_everything: bool,
    /// How long a leader waits before it starts to send a copy.
    pub copy_delay: SimDuration,
    /// Whether a follower that waits for a new copy is promoted if there is no other.
    pub promotes_outdated: bool,
    pub empty_leader: EmptyLeader,
}

/// What happens to a leader that returns without its data before a failover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyLeader {
    /// It leads on if it keeps its data in memory, because it cannot know that it has lost any.
    #[default]
    LeadsIfInMemory,
    /// It leads on, and its followers copy the empty shard.
    Leads,
    /// It leads on if it still has its volume, where it keeps its role.
    LeadsWithVolume,
    /// It joins as a new follower.
    Follows,
}
