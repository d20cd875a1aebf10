//! Records evidence for diagnosis that is not the cause of a single call: where responses were degraded, how far
//! replication lags, which pods preempted which, and when a [`Mechanism`] was at work.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ComponentId, ReplicaSetId, ServiceId, SiteId, TaskId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::{SimDuration, Time};

use super::{HotSpot, Part};
use crate::requests::Requests;
use crate::world::World;

/// A shorter replication lag is not recorded.
const LAG_MIN: SimDuration = SimDuration::from_secs(1);
/// The maximum number of recorded preemptions.
const PREEMPTIONS_MAX: usize = 10_000;
/// A mechanism is recorded at most once in this time.
const MECHANISM_EVERY: SimDuration = SimDuration::from_secs(1);

/// A mechanism that can harm requests, and that neither a call's own cause nor a metric reveals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// A query of a database queues behind a migration, which waits for a transaction of the service `holder`.
    LockQueue { database: ComponentId, holder: ServiceId },
    /// A write reaches a replica of this database that is no longer its primary.
    FormerPrimary(ComponentId),
    /// This database fails over and fences its former primary at once, whose process keeps running.
    RunningPrimaryReplaced(ComponentId),
    /// A former primary of this database acknowledges a write beside its successor.
    TwoPrimaries(ComponentId),
    /// This database promotes a follower that lacks acknowledged writes.
    LossyFailover(ComponentId),
    /// A primary of this database refuses a write, because it hears too few of the others.
    IsolatedPrimary(ComponentId),
    /// This database has lost a leader, and too many of the watchers that must agree on a failover.
    NoMajority(ComponentId),
    /// A write to this database waits for more synchronous followers than are connected.
    NoSynchronousFollower(ComponentId),
    /// The leader of this database runs, but its watchers get no reply in time.
    UnansweredPings(ComponentId),
    /// The leader of this database has restarted without some of its writes, and leads on.
    LeaderWithoutData(ComponentId),
    /// A `fresh_read` of this database fails, because its replica lacks a write.
    FailedStaleRead(ComponentId),
    /// The leader of this database abandons a copy, because the writes that it holds for the follower exceed a limit.
    AbandonedCopy(ComponentId),
    /// This queue closes the channel of a consumer that has held a message for longer than its `consumer_timeout`.
    ConsumerTimeout(ComponentId),
    /// A record of this stream or queue cannot be sent, because no running broker leads its partition.
    OfflinePartition(ComponentId),
    /// A partition of this stream rejects a record, because it has fewer than `min_in_sync` replicas in sync.
    TooFewInSync(ComponentId),
    /// A record of this stream or queue has waited long for a follower.
    SlowFollower(ComponentId),
    /// A record or a fetch of this stream waits for a broker's disk.
    SaturatedDisk(ComponentId),
    /// A new client of this stream or queue waits for a broker of its bootstrap list.
    SilentBootstrapBroker(ComponentId),
    /// A record is published while the brokers of this stream, which are also its controllers, have no majority.
    NoController(ComponentId),
    /// A pod of this cache refuses a lookup, because its clients keep as many connections open as it accepts.
    NoHostConnection(ComponentId),
    /// A lookup in this cache fails or times out on a pod of its host.
    FailedLookup(ComponentId),
    /// The buffer of a producer of this stream or queue has no room for a record.
    FullBuffer(ComponentId),
    /// A replica of this stream that was not in sync becomes a leader, and lacks acknowledged records.
    UncleanElection(ComponentId),
    /// A member of this store needs another snapshot as soon as it has restored one.
    SnapshotLoop(ComponentId),
    /// The members of this store that have restored a snapshot have caught up with the log, or have stopped.
    CaughtUp(ComponentId),
    /// The network delays the messages between this store and a client.
    LateMessages(ComponentId),
    /// An operation waits at a paused member of this store.
    PausedMember(ComponentId),
    /// An operation waits for a member of this store whose machine is down.
    PowerlessMember(ComponentId),
    /// An operation waits at a member of this store that does not know its leader.
    IsolatedMember(ComponentId),
    /// A write to this store is lost with its leader, and its client does not repeat it.
    LostWrite(ComponentId),
    /// A fault slows this component down so much that its real servers may not keep up.
    SaturatedServer(ComponentId),
    /// A lookup misses this cache because its entry has expired.
    ExpiredEntry(ComponentId),
    /// An autoscaler queries this service for a metric.
    MetricQuery(ServiceId),
    /// The autoscaler of `scaled` gets no value from `source`.
    MissingMetric { scaled: ServiceId, source: Part },
    /// The autoscaler of this service would add pods if it counted the messages that consumers hold.
    HiddenBacklog(ServiceId),
    /// The kernel kills a container of `victim` on a node whose memory `by` has filled.
    NodeOutOfMemory { victim: ServiceId, by: ServiceId },
    /// The containers of a node need more memory than it has.
    FullNode,
}

/// The place at which a response became degraded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DegradedAt {
    /// A call from this site failed, and its caller used another target or a default.
    Fallback(SiteId),
    /// This component supplied stale data or a fallback.
    Component(ComponentId),
}

/// Where a response became degraded, and the workload that its request belongs to.
pub type DegradedResponse = (DegradedAt, Option<WorkloadId>);

/// How far the connected followers of a database are behind their leaders.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicationLag {
    /// The age of the oldest write that a follower has not applied.
    pub age: SimDuration,
    /// The writes that the slowest follower of a shard has not applied, summed over the shards.
    pub writes: u64,
}

/// The eviction of a pod to make room for one with a higher priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preemption {
    /// When the scheduler chose the victim.
    pub at: Time,
    /// The replica set of the evicted pod.
    pub victim: ReplicaSetId,
    /// The replica set of the pod that takes its place.
    pub by: ReplicaSetId,
}

#[derive(Clone, Debug, Default)]
pub(in crate::requests) struct Observations {
    /// The degraded responses since the last sample.
    unsampled: BTreeMap<DegradedResponse, u64>,
    degraded: Vec<(Time, DegradedResponse, u64)>,
    lags: Vec<(Time, ComponentId, ReplicationLag)>,
    hot_spots: Vec<(Time, Vec<HotSpot>)>,
    preemptions: Vec<Preemption>,
    mechanisms: BTreeMap<Mechanism, Vec<Time>>,
}

impl Requests {
    /// Marks the response of a task as degraded, and records where that happened.
    #[cold]
    pub(crate) fn degrade(&mut self, id: TaskId, at: DegradedAt) {
        self.lower_quality(id, Outcome::Degraded);
        *self.observations.unsampled.entry((at, self.tasks[id].workload())).or_default() += 1;
    }

    pub(crate) fn note_mechanism(&mut self, at: Time, mechanism: Mechanism) {
        let times = self.observations.mechanisms.entry(mechanism).or_default();
        if times.last().is_none_or(|last| at.since(*last) >= MECHANISM_EVERY) {
            times.push(at);
        }
    }

    pub(super) fn note_hot_spots(&mut self, at: Time, spots: Vec<HotSpot>) {
        self.observations.hot_spots.push((at, spots));
    }

    pub(crate) fn note_preemption(&mut self, at: Time, victim: ReplicaSetId, by: ReplicaSetId) {
        if self.observations.preemptions.len() < PREEMPTIONS_MAX {
            self.observations.preemptions.push(Preemption { at, victim, by });
        }
    }
}

impl World {
    /// Ends a sampling interval of the observations.
    pub(super) fn sample_observations(&mut self, now: Time) {
        let lags = self.current_replication_lags(now);
        let Observations { unsampled, degraded, lags: log, .. } = &mut self.requests.observations;
        degraded.extend(std::mem::take(unsampled).into_iter().map(|(response, count)| (now, response, count)));
        log.extend(lags);
    }

    fn current_replication_lags(&self, now: Time) -> Vec<(Time, ComponentId, ReplicationLag)> {
        let lags = self.components.entries().map(|(id, component)| (now, id, component.replication_lag(now)));
        lags.filter(|(.., lag)| lag.age >= LAG_MIN).collect()
    }

    /// Returns the number of responses that were degraded at each place, with the end of their sampling interval, in
    /// time order. The last interval ends at `now`.
    pub fn degraded_responses(&self, now: Time) -> impl Iterator<Item = (Time, DegradedResponse, u64)> {
        let Observations { unsampled, degraded, .. } = &self.requests.observations;
        degraded.iter().copied().chain(unsampled.iter().map(move |(response, count)| (now, *response, *count)))
    }

    /// Returns the replication lags of at least a second at each earlier sample and at `now`, in time order.
    pub fn replication_lags(&self, now: Time) -> impl Iterator<Item = (Time, ComponentId, ReplicationLag)> {
        let earlier = self.requests.observations.lags.iter().copied().filter(move |(at, ..)| *at < now);
        earlier.chain(self.current_replication_lags(now))
    }

    /// Returns the time of each sample of the queues, with its hot spots.
    pub fn hot_spots(&self) -> &[(Time, Vec<HotSpot>)] {
        &self.requests.observations.hot_spots
    }

    /// Returns the times at which each mechanism was at work.
    pub fn mechanisms(&self) -> &BTreeMap<Mechanism, Vec<Time>> {
        &self.requests.observations.mechanisms
    }

    /// Returns the first 10,000 preemptions, in time order.
    pub fn preemptions(&self) -> &[Preemption] {
        &self.requests.observations.preemptions
    }
}
