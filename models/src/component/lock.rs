//! The lock component: a mutex or semaphore with a FIFO wait queue.
//!
//! A waiting task keeps its worker, like a blocked thread. A task that ends while it holds the lock releases it.
//!
//! A shared lock is remote. A replica that cannot reach it can neither acquire nor release it, and a holder whose node
//! is lost sends no release. The lock is then free when the holder's session expires. A crash closes the holder's
//! connection, which frees an advisory lock in PostgreSQL, but does not end a session in ZooKeeper or Consul.
//!
//! Not modelled: read-write locks, and a session that expires while its holder is still in the nested steps.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{ReplicaId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{EventHandle, SettingsError, SimDuration, Time};

use super::properties::{HolderLimit, Properties, Relief};
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, Location, ProcessEvent, Reading, Settings, Use,
};

/// A mutex or semaphore that limits how many requests run the nested steps concurrently.
///
/// Limitations: there is no read-write mode, and the session does not expire while the holder is still in the nested
/// steps. Use the locks of a `Store` to model leases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    /// Maximum number of concurrent holders: 1 for a mutex, more for a semaphore. Default: 1.
    #[serde(default = "one")]
    pub holders: usize,
    /// How long a request waits for the lock before it fails with a timeout. Default: no timeout.
    #[serde(default)]
    pub timeout: Option<SimDuration>,
    /// Whether all replicas share one lock, instead of each having its own. Default: true.
    #[serde(default = "yes")]
    pub shared: bool,
    /// Where a `shared` lock runs. Default: across the zones of its users' first region.
    #[serde(default, skip_serializing_if = "Location::is_default")]
    pub location: Location,
    /// How long a `shared` lock stays held if its holder cannot release it, because it has crashed, is partitioned or
    /// has lost its node. Default: 15s, except that a crash frees the lock at once, as for a lock that is tied to a
    /// database connection. Upstream: Consul `DefaultLockSessionTTL`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_timeout: Option<SimDuration>,
}

fn yes() -> bool {
    true
}

fn one() -> usize {
    1
}

const SESSION_TIMEOUT: SimDuration = SimDuration::from_secs(15);

const WAIT: u8 = 0;
const WAITING: u8 = 1;
const GAVE_UP: u8 = 2;

impl Settings for Lock {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.holders == 0, "holders", "must be at least 1");
        refuse!(self.session_timeout == Some(SimDuration::ZERO), "session_timeout", "must be greater than 0s");
        if !self.shared {
            let message = "requires `shared: true`; otherwise the lock is in each replica's process";
            refuse!(!self.location.is_default(), "location", "{message}");
            refuse!(self.session_timeout.is_some(), "session_timeout", "{message}");
        }
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        // Do not suggest more holders for a mutex. That would break mutual exclusion, which the simulation cannot
        // detect.
        if self.holders == 1 {
            return Vec::new();
        }
        let holders = self.holders.saturating_mul(2);
        vec![CandidateChange::new("holders", holders, format!("{holders} concurrent lock holders"))]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("hold")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "wait", kind: Kind::Span, better: Better::Lower },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
            Reading { name: "gave_up", kind: Kind::Count("requests"), better: Better::Lower },
        ]
    }

    fn location(&self) -> Option<&Location> {
        self.shared.then_some(&self.location)
    }

    fn client_timeout(&self) -> Option<SimDuration> {
        // Do not use a zero timeout as the network timeout: it only means "do not queue for the lock".
        self.timeout.filter(|timeout| *timeout > SimDuration::ZERO)
    }

    fn properties(&self) -> Properties {
        let timeout = self.timeout.map(|timeout| Relief::Lengthen(timeout).of("timeout", "timeout"));
        Properties {
            holders: Some(HolderLimit::new("holders", self.holders, self.shared)),
            rejects_after: self.timeout,
            limits: timeout.into_iter().collect(),
            ..Properties::default()
        }
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        let (semaphores, releases, dead) = Default::default();
        Box::new(Locks { settings: self.clone(), semaphores, releases, dead, next: 0 })
    }
}

#[derive(Clone)]
struct Locks {
    settings: Lock,
    /// The semaphore of each replica. A shared lock has a single semaphore, whose key is `None`.
    semaphores: BTreeMap<Option<ReplicaId>, Semaphore>,
    /// The release messages that have not yet reached a shared lock, keyed by the ID of their timer.
    releases: BTreeMap<u64, Release>,
    /// The replicas whose process exited without closing its lock session.
    dead: BTreeSet<ReplicaId>,
    /// The next timer number.
    next: u64,
}

#[derive(Clone, Default)]
struct Semaphore {
    holders: usize,
    /// The tasks waiting for the lock, keyed by timer ID. IDs increase, so the tasks are in order of arrival.
    waiting: BTreeMap<u64, Waiter>,
}

#[derive(Clone, Copy)]
struct Waiter {
    task: TaskId,
    replica: ReplicaId,
    since: Time,
    timeout: Option<EventHandle>,
}

#[derive(Clone, Copy)]
struct Release {
    timer: EventHandle,
    /// The lock holder's replica, if that replica cannot reach the lock and its release message is therefore blocked.
    blocked: Option<ReplicaId>,
}

impl Locks {
    fn owner(&self, user: &AccessContext) -> Option<ReplicaId> {
        (!self.settings.shared).then_some(user.replica)
    }

    fn emit_waiting(&self, env: &mut Env<'_, '_>) {
        env.emit(WAITING, self.semaphores.values().map(|semaphore| semaphore.waiting.len() as u64).sum());
    }

    fn release(&mut self, env: &mut Env<'_, '_>, owner: Option<ReplicaId>) {
        self.semaphores.get_mut(&owner).expect("the lock is held").holders -= 1;
        self.grant(env, owner);
    }

    /// Gives the free permits to the oldest waiters that can reach the lock.
    fn grant(&mut self, env: &mut Env<'_, '_>, owner: Option<ReplicaId>) {
        while let Some(semaphore) = self.semaphores.get_mut(&owner)
            && semaphore.holders < self.settings.holders
            && let Some((&number, &waiter)) =
                semaphore.waiting.iter().find(|(_, waiter)| env.is_reachable(waiter.replica))
        {
            semaphore.waiting.remove(&number);
            semaphore.holders += 1;
            if let Some(timer) = waiter.timeout {
                env.cancel(timer);
            }
            env.emit(WAIT, env.now.since(waiter.since).as_nanos());
            env.resume(waiter.task, Admission::GoIn);
            self.emit_waiting(env);
        }
    }
}

impl ComponentModel for Locks {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let elapsed = env.time_in_transit();
        let owner = self.owner(user);
        let semaphore = self.semaphores.entry(owner).or_default();
        if semaphore.holders < self.settings.holders {
            semaphore.holders += 1;
            env.emit(WAIT, elapsed.as_nanos());
            return Admission::GoIn;
        }
        let timeout = self.settings.timeout.map(|timeout| env.after(timeout.saturating_sub(elapsed), self.next));
        let since = Time::from_nanos(env.now.as_nanos() - elapsed.as_nanos());
        semaphore.waiting.insert(self.next, Waiter { task: user.task, replica: user.replica, since, timeout });
        self.next += 1;
        self.emit_waiting(env);
        Admission::Wait
    }

    fn unreachable(&mut self, env: &mut Env<'_, '_>, _: &AccessContext, outcome: Outcome) -> Admission {
        env.emit(WAIT, env.time_in_transit().as_nanos());
        env.emit(GAVE_UP, 1);
        Admission::Fail(outcome)
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        // Delay the release by a whole round trip, to account for the grant travelling to the holder and the release
        // travelling back.
        let is_dead = self.dead.contains(&user.replica);
        let round_trip = if is_dead { None } else { env.round_trip(user) };
        if round_trip == Some(SimDuration::ZERO) {
            return self.release(env, self.owner(user));
        }
        let session = self.settings.session_timeout.unwrap_or(SESSION_TIMEOUT);
        let timer = env.after(round_trip.map_or(session, |time| time.min(session)), self.next);
        let blocked = (round_trip.is_none() && !is_dead).then_some(user.replica);
        self.releases.insert(self.next, Release { timer, blocked });
        self.next += 1;
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        if !waited {
            return self.leave(env, user);
        }
        let owner = self.owner(user);
        let waiting = &mut self.semaphores.entry(owner).or_default().waiting;
        let found = waiting.iter().find(|(_, waiter)| waiter.task == user.task);
        let (&number, &Waiter { timeout, .. }) = found.expect("a waiting task is in the queue");
        if let Some(timer) = timeout {
            env.cancel(timer);
        }
        waiting.remove(&number);
        self.emit_waiting(env);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let keeps_session = || self.settings.session_timeout.is_some() || env.has_vanished(replica);
        if event == ProcessEvent::Listens {
            self.dead.remove(&replica);
        } else if event == ProcessEvent::Ended && self.settings.shared && keeps_session() {
            self.dead.insert(replica);
            self.releases.values_mut().for_each(|release| _ = release.blocked.take_if(|holder| *holder == replica));
        }
    }

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        let Some(semaphore) = self.semaphores.get_mut(&None) else { return };
        self.releases.retain(|_, release| {
            let arrives = release.blocked.is_some_and(|replica| env.is_reachable(replica));
            if arrives {
                env.cancel(release.timer);
                semaphore.holders -= 1;
            }
            !arrives
        });
        self.grant(env, None);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let waiting = self.semaphores.values().flat_map(|semaphore| semaphore.waiting.values());
        waiting.map(|waiter| (WAIT, now.since(waiter.since))).collect()
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        if self.releases.remove(&number).is_some() {
            return self.release(env, None);
        }
        let waiter = self.semaphores.values_mut().find_map(|semaphore| semaphore.waiting.remove(&number));
        let Waiter { task, since, .. } = waiter.expect("a waiter's timer is cancelled when it leaves the queue");
        env.emit(WAIT, env.now.since(since).as_nanos());
        env.emit(GAVE_UP, 1);
        env.resume(task, Admission::Fail(Outcome::Timeout));
        self.emit_waiting(env);
    }
}
