//! Redis Cluster failover: the masters agree that one of them has failed, then vote for one of its replicas.
//!
//! 1. Nodes ping each other. When a majority of masters gets no reply within the node timeout, the master is marked as
//!    failed (see `redis_gossip.rs`).
//! 2. Each replica waits 500 to 1000 ms, plus 1 s for each replica that is more up to date. The most up-to-date replica
//!    therefore usually starts its election first.
//! 3. The replica requests votes from all masters and is promoted if a majority grants them. After voting, a master
//!    does not vote for another replica of that shard for twice the node timeout. A replica that loses retries later.
//! 4. A replica that has been disconnected from its master for too long does not start an election, as its data is too
//!    old.
//!
//! Failover needs a majority of all masters, counting the failed one, so a cluster with two masters cannot fail over.
//! By default, all shards reject requests from step 1 until the shard has a new master. A master that reaches no
//! majority for the node timeout refuses writes. One that has been replaced learns so from the first message that it
//! reads.
//!
//! Source: `clusterHandleSlaveFailover`, `clusterSendFailoverAuthIfNeeded` and `clusterUpdateState` in cluster.c of
//! Redis 7.0.15, and measurements of that version with three masters and three replicas.
//!
//! Not modelled: replica migration to a master that has no replicas.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, RequestRng, SettingsError, SimDuration, Time};

use super::clients::Clients;
use super::fencing::Fencing;
use super::preset::{EmptyLeader, Preset, Rejoin, Watchers};
use super::redis_gossip::until_failed;
use super::sentinel::SYNC_DELAY;
use super::{Promote, Settings, Verdict, View};
use crate::component::database::CopyId;

/// Redis Cluster failover, as in Redis 7.0. Fields are named after the settings in redis.conf. A master that restarts
/// before the failover keeps its role, with only the data that `persistence` saved.
///
/// Limitations: replica migration is not modelled. The gossip about a failure ignores network latency, the expiry of
/// failure reports and simultaneous failures of other nodes. For a cluster of more than 48 nodes, the
/// detection time is sampled from one of about 48.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RedisCluster {
    /// How long a node may be unresponsive before it is suspected of failure, from 100ms to 10min. Default: 15s.
    /// Upstream: Redis `cluster-node-timeout`.
    #[serde(default = "node_timeout")]
    pub node_timeout: SimDuration,
    /// Limits the age of a promoted replica's data: a replica is not promoted once its master has been lost for more
    /// than 10s + (factor + 1) x `node_timeout`. 0 disables the limit. Default: 10.
    /// Upstream: Redis `cluster-replica-validity-factor`.
    #[serde(default = "replica_validity_factor")]
    pub replica_validity_factor: u32,
    /// Whether all shards reject requests while one shard has no leader. Default: true.
    /// Upstream: Redis `cluster-require-full-coverage`.
    #[serde(default = "yes")]
    pub require_full_coverage: bool,
}

fn node_timeout() -> SimDuration {
    SimDuration::from_secs(15)
}

fn replica_validity_factor() -> u32 {
    10
}

fn yes() -> bool {
    true
}

/// The interval at which a replica checks its master, in milliseconds.
const TICK: u64 = 100;
/// The interval at which a master pings its replicas (`repl-ping-replica-period`).
const REPLICA_PING: SimDuration = SimDuration::from_secs(10);
/// The fixed election delay in milliseconds, which lets the FAIL message spread. A random delay of up to the same
/// length is added.
const SPREAD: u64 = 500;
/// The extra election delay for each replica that is more up to date, in milliseconds.
const RANK: u64 = 1000;
/// The minimum time for which a replica waits for votes.
const BALLOT_MIN: SimDuration = SimDuration::from_secs(2);

impl Settings for RedisCluster {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.node_timeout {
            short if short < SimDuration::from_millis(TICK) => {
                Err(SettingsError::at("node_timeout", format_args!("must be at least 100ms, the ping interval")))
            }
            long if long > SimDuration::from_secs(600) => {
                Err(SettingsError::at("node_timeout", format_args!("must be at most 10min")))
            }
            _ => Ok(()),
        }
    }

    fn shards_min(&self) -> u16 {
        3
    }

    fn preset(&self) -> Preset {
        Preset {
            watchers: Watchers::OtherLeaders,
            ping_every: Some((self.node_timeout / 2).min(SimDuration::from_secs(1))),
            ping_timeout: Some(self.node_timeout),
            fencing: Fencing::After(SimDuration::ZERO),
            isolation_timeout: Some(self.node_timeout),
            clients: Clients::StayUntilError,
            has_no_relay_log: true,
            rejoin: Rejoin {
                copies_everything: true,
                copy_delay: SYNC_DELAY,
                promotes_outdated: false,
                empty_leader: EmptyLeader::LeadsWithVolume,
            },
            ..Preset::default()
        }
    }

    fn build(&self) -> Box<dyn Promote> {
        Box::new(Election {
            settings: *self,
            fails_at: Time::MAX,
            election_times: BTreeMap::new(),
            votes: (0, Time::ZERO),
        })
    }
}

#[derive(Clone)]
struct Election {
    settings: RedisCluster,
    /// The time at which a majority marks the master as failed, unless reachability changes before then.
    fails_at: Time,
    /// When each replica asks for votes.
    election_times: BTreeMap<CopyId, Time>,
    /// The number of masters that voted in the last failed election, and the time until which they cannot vote again.
    votes: (usize, Time),
}

impl Promote for Election {
    fn look(&mut self, now: Time, view: &View<'_>, rng: &mut RequestRng) -> Verdict {
        let RedisCluster { node_timeout, replica_validity_factor: factor, .. } = self.settings;
        let majority = view.masters / 2 + 1;
        if now < self.fails_at {
            if view.masters_reached < majority {
                self.fails_at = Time::MAX;
            } else if self.fails_at == Time::MAX {
                let replicas = view.masters * view.copies.len();
                let takes = until_failed(node_timeout, view.masters_reached, majority, replicas, rng);
                // Count the detection time from when the master was lost. If a majority becomes reachable only after
                // that time has elapsed, it marks the master as failed immediately.
                self.fails_at = now.max(view.lost_since + takes);
            }
            if now < self.fails_at {
                return Verdict::Again(self.fails_at);
            }
        }
        let age_max =
            if factor == 0 { SimDuration::MAX } else { REPLICA_PING + node_timeout.scale(f64::from(factor) + 1.0) };
        if now.since(view.lost_since) > age_max {
            return Verdict::Never;
        }
        let valid: BTreeMap<CopyId, u64> = view.copies.iter().map(|copy| (copy.id, copy.missing_writes)).collect();
        self.election_times.retain(|id, _| valid.contains_key(id));
        for id in valid.keys() {
            self.election_times.entry(*id).or_insert_with(|| now + election_delay(*id, &valid, rng));
        }
        while let Some((&id, &at)) = self.election_times.iter().min_by_key(|(_, at)| **at) {
            if now < at {
                return Verdict::Again(at);
            }
            let (given, until) = self.votes;
            let votes = view.masters_reached.saturating_sub(if now < until { given } else { 0 });
            if votes >= majority {
                return Verdict::Promote(id);
            }
            let ballot = node_timeout.scale(2.0);
            self.votes = (view.masters_reached, now + ballot);
            self.election_times.insert(id, now + ballot.max(BALLOT_MIN).scale(2.0) + election_delay(id, &valid, rng));
        }
        Verdict::Again(Time::MAX)
    }

    fn goes_ahead(&self, now: Time) -> bool {
        // The others clear the FAIL flag of a master that has returned only after twice the node timeout.
        let is_in_time = |time: &Time| *time < self.fails_at + self.settings.node_timeout * 2;
        self.fails_at <= now && self.election_times.values().any(is_in_time)
    }

    fn stops_all(&self, now: Time) -> bool {
        self.settings.require_full_coverage && self.fails_at <= now
    }
}

/// The delay before a replica requests votes. `missing` has the number of writes that each replica lacks.
fn election_delay(id: CopyId, missing: &BTreeMap<CopyId, u64>, rng: &mut RequestRng) -> SimDuration {
    let rank = missing.values().filter(|other| **other < missing[&id]).count() as u64;
    let delay = SPREAD + rng.below_u64(SPREAD) + RANK * rank;
    // A replica acts only on its periodic ticks, so add a random wait for the next tick and round the delay up to whole
    // ticks.
    SimDuration::from_millis(rng.below_u64(TICK) + delay.next_multiple_of(TICK))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::component::database::failover::Candidate;

    const LOST: Time = Time::from_nanos(100_000_000_000);

    /// A state of the cluster in a test, as (its start in seconds after the failure, the number of reachable masters,
    /// the number of writes that each replica is missing).
    type ClusterState = (f64, usize, &'static [u64]);

    /// Runs a failover in a cluster of `masters` shards. Returns the final decision, and its time in seconds after the
    /// failure.
    fn run_failover(settings: RedisCluster, masters: usize, states: &[ClusterState]) -> (Verdict, f64) {
        let mut election = settings.build();
        let mut rng = RequestRng::new(1);
        let mut now = LOST;
        loop {
            let (_, masters_reached, missing) = *states
                .iter()
                .rfind(|(from, ..)| now >= LOST + SimDuration::from_secs_f64(*from))
                .expect("the first state starts at 0");
            let copies = missing.iter().zip(0..);
            let copies = copies.map(|(missing_writes, id)| Candidate {
                id: CopyId(id),
                missing_writes: *missing_writes,
                reaches: 1,
            });
            let copies: Vec<Candidate> = copies.collect();
            let verdict = election.look(
                now,
                &View { lost_since: LOST, copies: &copies, all: copies.len() + 1, masters_reached, masters },
                &mut rng,
            );
            let changes = states.iter().map(|(from, ..)| LOST + SimDuration::from_secs_f64(*from)).find(|at| *at > now);
            now = match (verdict, changes) {
                (Verdict::Again(at), Some(change)) => at.min(change),
                (Verdict::Again(at), None) if at < Time::MAX => at,
                _ => return (verdict, now.since(LOST).as_secs_f64()),
            };
        }
    }

    fn redis() -> RedisCluster {
        crate::test_settings::read("(node_timeout: \"5s\")").expect("other fields have defaults")
    }

    #[test]
    fn the_most_up_to_date_replica_is_promoted() {
        let (verdict, after) = run_failover(redis(), 3, &[(0.0, 2, &[7, 3, 9])]);
        assert_eq!(verdict, Verdict::Promote(CopyId(1)));
        assert!((5.5..10.0).contains(&after), "after {after} s");
    }

    #[test]
    fn a_cluster_with_two_masters_cannot_fail_over() {
        assert_eq!(run_failover(redis(), 2, &[(0.0, 1, &[0])]).0, Verdict::Again(Time::MAX));
    }

    #[test]
    fn failover_starts_as_soon_as_a_majority_returns() {
        let (verdict, after) = run_failover(redis(), 3, &[(0.0, 1, &[0]), (40.0, 2, &[0])]);
        assert_eq!(verdict, Verdict::Promote(CopyId(0)));
        assert!((40.5..41.1).contains(&after), "after {after} s");
    }

    #[test]
    fn votes_cast_in_a_failed_election_delay_the_next() {
        // The more up-to-date replica requests votes before 13.2 s, while only one of the two remaining masters is
        // reachable. When the other replica requests votes, both masters are reachable, but one of them has already
        // voted.
        let (verdict, after) = run_failover(redis(), 3, &[(0.0, 2, &[]), (12.0, 1, &[5, 0]), (13.2, 2, &[5, 0])]);
        assert_eq!(verdict, Verdict::Promote(CopyId(1)));
        assert!((32.5..34.2).contains(&after), "after {after} s");
    }

    #[test]
    fn a_replica_beyond_the_validity_factor_is_not_promoted() {
        // The replica's data is too old for promotion after 65 s (10 s plus eleven node timeouts). Reconnect it just
        // after that, at 66 s.
        let late: &[ClusterState] = &[(0.0, 2, &[]), (66.0, 2, &[0])];
        assert_eq!(run_failover(redis(), 3, late), (Verdict::Never, 66.0));
        let (verdict, _) = run_failover(RedisCluster { replica_validity_factor: 0, ..redis() }, 3, late);
        assert_eq!(verdict, Verdict::Promote(CopyId(0)));
    }
}
