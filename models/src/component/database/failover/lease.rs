//! Failover by leader lease: the replica that holds a lock in a store is the leader, as with Patroni for PostgreSQL.
//!
//! A failed leader's lease must expire before another replica takes over. A leader that cannot renew its lease steps
//! down before it expires, but one that is paused accepts writes for a moment when it resumes. See
//! [`Store`](crate::component::Store).
//!
//! The store offers a free lock to the replicas in turn, and [`LeaderRace`] decides whether each accepts it. A replica
//! declines if it lags by more than `maximum_lag_on_failover`, or if it can reach a replica that has more of the log.
//! The lag is measured against the position that the leader last published, so a failover can also lose the writes made
//! since then.
//!
//! Source: `is_lagging`, `_is_healthiest_node` and `process_healthy_cluster` in ha.py of Patroni 4.1.
//!
//! Not modelled: `synchronous_mode`, failsafe mode, failover priorities, timeline checks and `patronictl failover`.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, RequestRng, SimDuration, Time};

use super::clients::Clients;
use super::fencing::Fencing;
use super::preset::{EmptyLeader, Preset, Rejoin};
use super::{Promote, Settings, Verdict, View};
use crate::component::database::CopyId;

/// How long Patroni and PostgreSQL take from a free lock to the first write, as measured for a switchover.
const PROMOTION: SimDuration = SimDuration::from_millis(1_500);
/// How long Patroni takes to notice that it has lost the lock during a pause, and to stop PostgreSQL.
const DEMOTION: SimDuration = SimDuration::from_millis(200);

/// Name of the `Store` component that holds the leader lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Lease(pub String);

impl Settings for Lease {
    fn elected_by(&self) -> Option<&str> {
        Some(&self.0)
    }

    fn preset(&self) -> Preset {
        Preset {
            promotion: PROMOTION,
            fencing: Fencing::After(DEMOTION),
            clients: Clients::StayUntilError,
            rejoin: Rejoin { empty_leader: EmptyLeader::Follows, ..Rejoin::default() },
            ..Preset::default()
        }
    }

    fn build(&self) -> Box<dyn Promote> {
        Box::new(ElectedByStore)
    }
}

#[derive(Clone)]
struct ElectedByStore;

impl Promote for ElectedByStore {
    fn look(&mut self, _: Time, _: &View<'_>, _: &mut RequestRng) -> Verdict {
        Verdict::Never
    }
}

/// Patroni's default `maximum_lag_on_failover`.
const MAXIMUM_LAG: Bytes = Bytes::new(1 << 20);

/// The state of Patroni's leader race, in which the replicas compete for the lock after the leader's term ends.
#[derive(Clone, Debug)]
pub(crate) struct LeaderRace {
    maximum_lag: Bytes,
    published_at: Time,
    /// When each replica last had a chance to take the leader lock.
    offers: BTreeMap<CopyId, Time>,
}

impl LeaderRace {
    /// Starts a race when the term of a leader ends that last published its position at `published_at`.
    pub(crate) fn new(maximum_lag: Option<Bytes>, published_at: Time) -> LeaderRace {
        LeaderRace { maximum_lag: maximum_lag.unwrap_or(MAXIMUM_LAG), published_at, offers: BTreeMap::new() }
    }

    /// The largest replication lag with which a replica may take the leader lock.
    pub(crate) fn maximum_lag(&self) -> Bytes {
        self.maximum_lag
    }

    /// When the former leader last published its log position.
    pub(crate) fn published_at(&self) -> Time {
        self.published_at
    }

    /// Whether replica `copy` takes the free leader lock. `lag` is how many bytes it is behind the former leader's
    /// published log position. `ahead` lists the reachable followers that have more of the log.
    pub(crate) fn accepts(&mut self, now: Time, copy: CopyId, lag: u64, ahead: &[CopyId]) -> bool {
        let previous = self.offers.insert(copy, now);
        // Ignore a more up-to-date replica if it has not tried to take the lock since `copy` last tried. Such a replica
        // cannot reach the lock store, so its Patroni member key would have expired.
        let competes =
            |other: &CopyId| previous.is_none_or(|previous| self.offers.get(other).is_some_and(|at| *at >= previous));
        lag <= self.maximum_lag.count() && !ahead.iter().any(competes)
    }
}
