//! The settings and metrics of a store.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, metric};

use super::StoreState;
use super::snapshots::Snapshots;
use crate::component::properties::Properties;
use crate::component::{BuildContext, ComponentModel, HarmSignal, Kind, Reading, Settings, Use};
use crate::consensus::RaftGroup;

/// The smallest allowed value of the `timeout` setting.
const TIMEOUT_MIN: SimDuration = SimDuration::from_millis(1);

/// The smallest allowed value of the `lease` setting.
const LEASE_MIN: SimDuration = SimDuration::from_secs(1);

/// The smallest allowed value of the `renew_every` and `renew_timeout` settings.
const RENEWAL_MIN: SimDuration = SimDuration::from_millis(100);

/// Patroni's default `loop_wait` and `retry_timeout`.
const LEADER_RENEWAL: SimDuration = SimDuration::from_secs(10);

/// A key-value store replicated with Raft, modelled on etcd 3.4.
///
/// Limitations: a store has unlimited capacity. Value sizes, range queries, transactions and watches are not modelled.
/// With `Nearest` balancing, clients stop using a member as soon as it is down.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Store {
    /// The Raft group that replicates the store. Default: 3 members.
    pub group: RaftGroup,
    /// How a follower handles a write. Default: `Forward`.
    pub at_follower: AtFollower,
    /// How long a client waits for a response before it fails with a timeout, at least 1ms. Default: 7s, as in etcd.
    pub timeout: SimDuration,
    /// Lease TTL: how long a holder keeps a lock without renewing it, at least 1s. Default: 60s, as for etcd sessions.
    pub lease: SimDuration,
    /// How often a holder renews its lease. Default: a third of `lease`, and at most 10s for a database's leader.
    /// Upstream: Patroni `loop_wait`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renew_every: Option<SimDuration>,
    /// How long a holder tries to renew its lease. A database's leader then steps down. Default: a third of `lease` and
    /// at most 10s for such a leader, and otherwise the rest of the lease. Upstream: Patroni `retry_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renew_timeout: Option<SimDuration>,
    /// Whether to check Raft's safety properties and the linearizability of client operations. A violation fails
    /// the run, and is counted in the `violations` metric. Default: false.
    pub check: bool,
    /// Whether a member stops sending heartbeats and entries, applying writes and serving reads while it waits for a
    /// disk sync of more than 1ms. A slow disk on the leader then delays every operation, and causes an election if a
    /// sync outlasts the election timeout. With false, syncs run in the background. Default: true, as in etcd 3.4.
    #[serde(skip_serializing_if = "Clone::clone")]
    #[schemars(extend("default" = true))]
    pub blocking_sync: bool,
    /// Whether a client safely repeats a write that was lost with its leader or its member. Default: false, as in etcd,
    /// where such a write fails.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub retry_writes: bool,
    /// The member to which a client sends an operation. Default: `Nearest`.
    #[serde(skip_serializing_if = "MemberBalancing::is_default")]
    pub balancing: MemberBalancing,
    /// The size and speed of snapshots. Adds the metric `snapshots`, which counts those that followers restore. If
    /// omitted, they take no time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<Snapshots>,
}

/// When the holder of a lock renews its lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Renewal {
    pub every: SimDuration,
    pub timeout: SimDuration,
}

impl Store {
    /// The renewal of a lock that a request holds.
    pub(super) fn lock_renewal(&self) -> Renewal {
        let every = self.renew_every.unwrap_or(self.lease / 3);
        Renewal { every, timeout: self.renew_timeout.unwrap_or(self.lease.saturating_sub(every)) }
    }

    /// The renewal of the lock of a database's leader.
    pub(super) fn leader_renewal(&self) -> Renewal {
        let default = LEADER_RENEWAL.min(self.lease / 3);
        Renewal { every: self.renew_every.unwrap_or(default), timeout: self.renew_timeout.unwrap_or(default) }
    }
}

/// How the clients of a store choose among its members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberBalancing {
    /// The nearest member that the client can reach. Among equally near ones, the first that is not stalled on its disk.
    #[default]
    Nearest,
    /// Each member in turn, like an etcd client that has all endpoints and no keepalive. It skips a member whose
    /// process has exited, but not one that is cut off or has lost power.
    RoundRobin,
}

impl MemberBalancing {
    fn is_default(&self) -> bool {
        *self == MemberBalancing::default()
    }
}

/// How a follower of a store handles a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AtFollower {
    /// Forwards the write to the leader, and responds once it has applied it, as etcd does.
    #[default]
    Forward,
    /// Redirects the client to the leader.
    Refuse,
}

impl Default for Store {
    fn default() -> Store {
        let group = RaftGroup::default();
        let at_follower = AtFollower::default();
        Store {
            group,
            at_follower,
            timeout: SimDuration::from_secs(7),
            lease: SimDuration::from_secs(60),
            renew_every: None,
            renew_timeout: None,
            check: false,
            blocking_sync: true,
            retry_writes: false,
            balancing: MemberBalancing::Nearest,
            snapshots: None,
        }
    }
}

const READINGS: [Reading; 11] = [
    Reading { name: "get", kind: Kind::Span, better: Better::Lower },
    Reading { name: "put", kind: Kind::Span, better: Better::Lower },
    Reading { name: "peek", kind: Kind::Span, better: Better::Lower },
    Reading { name: "lock", kind: Kind::Span, better: Better::Lower },
    // Reads that missed a write acknowledged before they started.
    Reading { name: metric::STALE, kind: Kind::Count("reads"), better: Better::Lower },
    Reading { name: "committed", kind: Kind::Count("writes"), better: Better::Neither },
    Reading { name: "gave_up", kind: Kind::Count("requests"), better: Better::Lower },
    Reading { name: "expired", kind: Kind::Count("leases"), better: Better::Lower },
    // Lock holders that were still working after they had lost their lock.
    Reading { name: "overrun", kind: Kind::Count("holders"), better: Better::Lower },
    // Violations of Raft safety or linearizability. Reported only if `check` is enabled.
    Reading { name: "violations", kind: Kind::Count("promises"), better: Better::Lower },
    // The snapshots that followers have restored. Reported only with `snapshots`, and always last.
    Reading { name: "snapshots", kind: Kind::Count("snapshots"), better: Better::Lower },
];

const UNCHECKED_READINGS: [Reading; 11] = {
    let mut readings = READINGS;
    readings.swap(9, 10);
    readings
};

impl Settings for Store {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.timeout < TIMEOUT_MIN, "timeout", "must be at least {TIMEOUT_MIN}");
        refuse!(self.lease < LEASE_MIN, "lease", "must be at least {LEASE_MIN}");

        let Renewal { every, timeout } = self.leader_renewal();
        refuse!(every < RENEWAL_MIN, "renew_every", "must be at least {RENEWAL_MIN}");
        refuse!(timeout < RENEWAL_MIN, "renew_timeout", "must be at least {RENEWAL_MIN}");
        refuse!(
            every >= self.lease.saturating_sub(timeout),
            "lease",
            "must be longer than `renew_every` ({every}) and `renew_timeout` ({timeout}) together"
        );

        self.snapshots.iter().try_for_each(Snapshots::validate).map_err(|error| error.within("snapshots"))
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let more = self.group.members.saturating_add(2);
        let soon = SimDuration::from_secs(1).min(self.timeout / 2);
        let lease = self.lease / 3;
        let mut changes = vec![
            CandidateChange::new("group.members", more, format!("{more} members")),
            CandidateChange::new("timeout", format!("\"{soon}\""), format!("a timeout of {soon}")),
        ];
        if (Store { lease, ..self.clone() }).validate().is_ok() {
            changes.push(CandidateChange::new("lease", format!("\"{lease}\""), format!("a lease of {lease}")));
        }
        // Suggest an election timeout of three to six heartbeat intervals, so that one lost heartbeat does not cause an
        // election.
        let least = self.group.raft.heartbeat * 3;
        let most = self.group.raft.heartbeat * 6;
        if least < self.group.raft.election_timeout.0 {
            let about = format!("an election timeout of {least} to {most}");
            changes.push(CandidateChange::new(
                "group.raft.election_timeout",
                format!("(\"{least}\", \"{most}\")"),
                about,
            ));
        }
        if self.snapshots.is_some() {
            let trailing = self.group.raft.trailing.max(1_000).saturating_mul(10);
            changes.push(CandidateChange::new(
                "group.raft.trailing",
                trailing,
                format!("{trailing} trailing log entries"),
            ));
        }
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("get"), Use::step("put"), Use::step("peek"), Use::around("lock")] }
    }

    fn readings(&self) -> &'static [Reading] {
        const ALWAYS: usize = READINGS.len() - 2;
        let all = if self.check { &READINGS } else { &UNCHECKED_READINGS };
        &all[..ALWAYS + usize::from(self.check) + usize::from(self.snapshots.is_some())]
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![HarmSignal::rate(Harm::StaleReads, &[metric::STALE], &["get", "peek"])]
    }

    fn group(&self) -> Option<&RaftGroup> {
        Some(&self.group)
    }

    fn properties(&self) -> Properties {
        Properties { checks_consistency: Some(self.check), rejects_after: None, ..Properties::default() }
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(StoreState::new(self, context))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_below_one_millisecond_is_rejected() {
        let check = |timeout| Store { timeout, ..Store::default() }.validate().map_err(String::from);
        assert!(check(SimDuration::from_nanos(1)).is_err_and(|error| error.contains("must be at least 1ms")));
        assert_eq!(check(TIMEOUT_MIN), Ok(()));
    }
}
