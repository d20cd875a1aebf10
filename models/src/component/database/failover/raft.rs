//! Failover by Raft election: the followers elect a new leader when their election timeout expires.
//!
//! The election time is sampled by running a [`Group`](gameday_algorithms::raft::group) of the same size, crashing its
//! leader and measuring the time until it has a new one. The winner has every write that reached a majority, so no
//! acknowledged write is lost with `synchronous: Majority`. No leader is elected unless a majority of the replicas is
//! reachable.

use std::ops::RangeInclusive;

use gameday_algorithms::raft::Loss;
use gameday_algorithms::raft::group::{Group, GroupSettings};
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, RequestRng, Seed, SettingsError, SimDuration, Time};

use super::preset::{EmptyLeader, Preset, Rejoin};
use super::{Promote, Settings, Verdict, View};

/// Failover by Raft election, with these heartbeat and election settings.
///
/// Limitations: the election time is sampled from a group of 3 to 9 members, whatever the number of replicas.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Raft(pub gameday_algorithms::raft::Settings);

/// To sample an election time, a temporary Raft group is simulated for this long before its leader is crashed.
const AGE: SimDuration = SimDuration::from_secs(600);

/// The minimum heartbeat interval. With a shorter one, the leader would do little but send heartbeats.
const HEARTBEAT_MIN: SimDuration = SimDuration::from_millis(10);

/// The minimum and maximum size of the Raft group that is simulated to sample election times. Above the maximum, the
/// election time hardly grows. A group of two is simulated as three, because either size needs two votes.
const MEMBERS: RangeInclusive<usize> = 3..=9;

impl Settings for Raft {
    fn validate(&self) -> Result<(), SettingsError> {
        let heartbeat = self.0.heartbeat;
        let longest = self.0.election_timeout.1;
        self.0.validate()?;
        refuse!(heartbeat < HEARTBEAT_MIN, "heartbeat", "must be at least {HEARTBEAT_MIN}, got {heartbeat}");
        refuse!(longest >= AGE / 10, "election_timeout", "the upper bound must be less than 1min, got {longest}");
        Ok(())
    }

    fn hands_over(&self) -> bool {
        true
    }

    fn preset(&self) -> Preset {
        Preset { rejoin: Rejoin { empty_leader: EmptyLeader::Follows, ..Rejoin::default() }, ..Preset::default() }
    }

    fn build(&self) -> Box<dyn Promote> {
        Box::new(Election { raft: self.0, ends: None })
    }
}

#[derive(Clone)]
struct Election {
    raft: gameday_algorithms::raft::Settings,
    /// The time at which the running election ends, if there is one.
    ends: Option<Time>,
}

impl Election {
    /// Samples the time that a group of this size takes to replace a crashed leader.
    fn sample_duration(&self, members: usize, rng: &mut RequestRng) -> SimDuration {
        let members = members.clamp(*MEMBERS.start(), *MEMBERS.end());
        let settings = GroupSettings { members, voters: members, raft: self.raft, ..GroupSettings::default() };
        let mut group = Group::new(&settings, Seed::new(rng.next_u64()), ());
        group.run_until(Time::ZERO + AGE);
        let Some(leader) = group.leader() else { return SimDuration::ZERO };
        let since = group.now();
        group.crash(leader, Loss::Power);
        group.run_while(|group| group.leader().is_none());
        group.now().since(since)
    }
}

impl Promote for Election {
    fn look(&mut self, now: Time, view: &View<'_>, rng: &mut RequestRng) -> Verdict {
        let electable = || view.copies.iter().filter(|copy| 2 * copy.reaches > view.all);
        if electable().next().is_none() {
            self.ends = None;
            return Verdict::Again(Time::MAX);
        }
        let ends = match self.ends {
            Some(ends) => ends,
            // Count the election time from the loss of the leader, because the followers' timers have been running
            // since then.
            None => *self.ends.insert((view.lost_since + self.sample_duration(view.all, rng)).max(now)),
        };
        let best = electable().min_by_key(|copy| (copy.missing_writes, copy.id));
        match best {
            Some(best) if ends <= now => Verdict::Promote(best.id),
            _ => Verdict::Again(ends),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::component::database::CopyId;
    use crate::component::database::failover::Candidate;

    #[test]
    fn a_majority_elects_a_leader_within_seconds_and_a_minority_elects_none() {
        let candidate = |missing: &[u64], (missing_writes, id): (&u64, u16)| Candidate {
            id: CopyId(id),
            missing_writes: *missing_writes,
            reaches: missing.len(),
        };
        let look = |failover: &mut dyn Promote, now: Time, missing: &[u64]| {
            let copies: Vec<Candidate> = missing.iter().zip(1..).map(|copy| candidate(missing, copy)).collect();
            let view = View { lost_since: Time::ZERO, copies: &copies, all: 3, masters_reached: 0, masters: 1 };
            failover.look(now, &view, &mut RequestRng::new(7))
        };
        let mut failover = Raft::default().build();
        assert_eq!(look(&mut *failover, Time::ZERO, &[0]), Verdict::Again(Time::MAX));
        let Verdict::Again(ends) = look(&mut *failover, Time::ZERO, &[3, 0]) else { panic!("an election takes time") };
        // etcd's election timeout is between one and two seconds.
        assert!(
            (Time::ZERO + SimDuration::from_millis(900)..Time::ZERO + SimDuration::from_secs(6)).contains(&ends),
            "{ends:?}"
        );
        assert_eq!(look(&mut *failover, ends, &[3, 0]), Verdict::Promote(CopyId(2)));
    }
}
