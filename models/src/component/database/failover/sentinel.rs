//! Redis Sentinel: separate processes watch the master, agree that it has failed, and promote a replica.
//!
//! 1. Each Sentinel pings the master every second. It takes the master for down when a ping has had no reply for
//!    `down_after`.
//! 2. When `quorum` Sentinels agree, a majority of all Sentinels elects one of them to run the failover.
//! 3. That one promotes the replica that has the most data, and announces it after the replica's next `INFO`. If it
//!    finds no replica, nobody tries again for twice the `failover_timeout`.
//! 4. Nothing stops the former master. A Sentinel demotes it once it has reported its role for over 8 s, which it
//!    checks with each `INFO`, every 10 s.
//!
//! Source: `sentinelCheckSubjectivelyDown`, `sentinelStartFailoverIfNeeded`, `sentinelSelectSlave` and
//! `sentinelRefreshInstanceInfo` in sentinel.c of Redis 7.4.
//!
//! Not modelled: split votes, replica priorities, TILT mode and `master-reboot-down-after-period`.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, RequestRng, SettingsError, SimDuration, Time};

use super::clients::Clients;
use super::fencing::Fencing;
use super::preset::{EmptyLeader, Preset, Rejoin, Watchers};
use super::{Promote, Settings, Verdict, View};

const PING_PERIOD: SimDuration = SimDuration::from_secs(1);
const INFO_PERIOD: SimDuration = SimDuration::from_secs(10);
/// The time from the agreement until the Sentinels announce the new master. Most of it is the wait for an `INFO`.
const FAILOVER: SimDuration = SimDuration::from_millis(1_100);
/// Redis's default `repl-diskless-sync-delay`.
pub(super) const SYNC_DELAY: SimDuration = SimDuration::from_secs(5);

/// Failover by Redis Sentinel. Nothing fences the former leader: it accepts writes for about 10s after the Sentinels
/// reach it again, and those writes are lost. A leader that restarts before the failover keeps its role, even without
/// its data. Give the service `event_loop: true`, so that a slow command holds up the Sentinels' pings.
///
/// Limitations: split votes, replica priorities and TILT mode are not modelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Sentinel {
    /// How long a ping may go unanswered before a Sentinel takes the leader for down, at least 100ms. Default: 30s.
    /// Upstream: Sentinel `down-after-milliseconds`.
    pub down_after: SimDuration,
    /// Number of Sentinels that must take the leader for down. A failover also needs a majority of all Sentinels.
    /// Default: 2. Upstream: Sentinel `monitor`.
    pub quorum: u16,
    /// After a failover that found no replica to promote, the next waits for twice this time. Default: 3min.
    /// Upstream: Sentinel `failover-timeout`.
    pub failover_timeout: SimDuration,
    /// Whether the Sentinels run on machines of their own, in the followers' zones, where they never fail.
    /// Default: false, for one Sentinel in each replica's pod.
    pub separate: bool,
}

impl Default for Sentinel {
    fn default() -> Sentinel {
        Sentinel {
            down_after: SimDuration::from_secs(30),
            quorum: 2,
            failover_timeout: SimDuration::from_secs(180),
            separate: false,
        }
    }
}

impl Sentinel {
    fn ping_period(&self) -> SimDuration {
        PING_PERIOD.min(self.down_after)
    }
}

impl Settings for Sentinel {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.down_after < SimDuration::from_millis(100), "down_after", "must be at least 100ms");
        refuse!(self.failover_timeout < SimDuration::from_secs(1), "failover_timeout", "must be at least 1s");
        refuse!(self.quorum == 0, "quorum", "must be at least 1");
        refuse!(
            self.separate && self.quorum != Sentinel::default().quorum,
            "quorum",
            "has no effect, because `separate` Sentinels never fail"
        );
        Ok(())
    }

    fn preset(&self) -> Preset {
        Preset {
            watchers: if self.separate { Watchers::Separate } else { Watchers::Sidecars },
            ping_every: Some(self.ping_period()),
            ping_timeout: Some(self.down_after),
            keeps_ping_connections: true,
            repointing: FAILOVER,
            fencing: Fencing::After(INFO_PERIOD),
            clients: Clients::StayUntilError,
            has_forced_switchover: true,
            has_no_relay_log: true,
            rejoin: Rejoin {
                copies_everything: true,
                copy_delay: SYNC_DELAY,
                promotes_outdated: true,
                empty_leader: EmptyLeader::Leads,
            },
            ..Preset::default()
        }
    }

    fn build(&self) -> Box<dyn Promote> {
        Box::new(Attempts { settings: *self, starts: None, ends: None })
    }
}

#[derive(Clone)]
struct Attempts {
    settings: Sentinel,
    /// The earliest time for the next attempt.
    starts: Option<Time>,
    /// When the attempt in progress announces the new master.
    ends: Option<Time>,
}

impl Promote for Attempts {
    fn look(&mut self, now: Time, view: &View<'_>, rng: &mut RequestRng) -> Verdict {
        let Sentinel { down_after, quorum, failover_timeout, separate } = self.settings;
        let ping_period = self.settings.ping_period();
        let starts = *self.starts.get_or_insert_with(|| view.lost_since + ping_period.scale(rng.unit()) + down_after);
        if now < starts {
            return Verdict::Again(starts);
        }

        let is_agreed = separate || view.masters_reached >= usize::from(quorum).max(view.masters / 2 + 1);
        if self.ends.is_none() && !is_agreed {
            return Verdict::Again(Time::MAX);
        }
        let ends = *self.ends.get_or_insert(now + FAILOVER);
        if now < ends {
            return Verdict::Again(ends);
        }

        if let Some(best) = view.copies.iter().min_by_key(|candidate| (candidate.missing_writes, candidate.id)) {
            return Verdict::Promote(best.id);
        }
        self.ends = None;
        Verdict::Again(*self.starts.insert(now + failover_timeout * 2))
    }

    fn goes_ahead(&self, _: Time) -> bool {
        self.ends.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::component::database::CopyId;
    use crate::component::database::failover::Candidate;

    const REPLICA: [Candidate; 1] = [Candidate { id: CopyId(1), missing_writes: 0, reaches: 2 }];

    fn look(attempts: &mut dyn Promote, millis: u64, agreeing: usize, copies: &[Candidate]) -> Verdict {
        let view = View { lost_since: Time::ZERO, copies, all: 3, masters_reached: agreeing, masters: 3 };
        attempts.look(at(millis), &view, &mut RequestRng::new(1))
    }

    fn at(millis: u64) -> Time {
        Time::ZERO + SimDuration::from_millis(millis)
    }

    #[test]
    fn a_failover_needs_a_majority_even_with_a_quorum_of_one_and_then_goes_ahead() {
        let mut attempts = Sentinel { quorum: 1, ..Sentinel::default() }.build();
        assert_eq!(look(&mut *attempts, 40_000, 1, &REPLICA), Verdict::Again(Time::MAX));
        assert!(!attempts.goes_ahead(at(40_000)));

        assert_eq!(look(&mut *attempts, 50_000, 2, &REPLICA), Verdict::Again(at(51_100)));
        assert_eq!(look(&mut *attempts, 51_100, 0, &REPLICA), Verdict::Promote(CopyId(1)));
    }

    #[test]
    fn a_failover_without_a_replica_is_repeated_after_six_minutes() {
        let mut attempts = Sentinel::default().build();
        look(&mut *attempts, 40_000, 3, &[]);
        assert_eq!(look(&mut *attempts, 41_100, 3, &[]), Verdict::Again(at(401_100)));
        assert_eq!(look(&mut *attempts, 60_000, 3, &REPLICA), Verdict::Again(at(401_100)));
    }
}
