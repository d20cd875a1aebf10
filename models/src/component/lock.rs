//! The lock component: a mutex or semaphore with a FIFO wait queue.
//!
//! A waiting task keeps its worker, like a blocked thread. A task that ends while it holds the lock, for example
//! because its replica dies, releases it.
//!
//! Not modelled: read-write locks, and lease expiry.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{EventHandle, SettingsError, SimDuration, Time, forward_check};

use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, Reading, Settings, Use};
use crate::ids::{ReplicaId, TaskId};
use crate::outcome::Outcome;

/// A mutex or semaphore that limits how many requests run the nested steps concurrently.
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
}

fn yes() -> bool {
    true
}

fn one() -> usize {
    1
}

const WAIT: u8 = 0;
const WAITING: u8 = 1;
const GAVE_UP: u8 = 2;

impl Settings for Lock {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.holders == 0 { Err(SettingsError::at("holders", format_args!("must be at least 1"))) } else { Ok(()) }
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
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

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Turns { settings: self.clone(), doors: BTreeMap::new(), came: 0 })
    }
}

#[derive(Clone)]
struct Turns {
    settings: Lock,
    /// By replica; the one that all share is nobody's.
    doors: BTreeMap<Option<ReplicaId>, Semaphore>,
    /// How many had to wait.
    came: u64,
}

#[derive(Clone, Default)]
struct Semaphore {
    inside: usize,
    /// By the order in which they came.
    waiting: BTreeMap<u64, Waiting>,
}

#[derive(Clone, Copy)]
struct Waiting {
    task: TaskId,
    since: Time,
    gives_up: Option<EventHandle>,
}

impl Turns {
    fn door(&mut self, user: &AccessContext) -> &mut Semaphore {
        self.doors.entry((!self.settings.shared).then_some(user.replica)).or_default()
    }

    fn tell_waiting(&self, env: &mut Env<'_, '_>) {
        env.emit(WAITING, self.doors.values().map(|door| door.waiting.len() as u64).sum());
    }
}

impl ComponentModel for Turns {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let (holders, timeout, number) = (self.settings.holders, self.settings.timeout, self.came);
        let door = self.door(user);
        if door.inside < holders {
            door.inside += 1;
            env.emit(WAIT, 0);
            return Admission::GoIn;
        }
        let gives_up = timeout.map(|timeout| env.after(timeout, number));
        door.waiting.insert(number, Waiting { task: user.task, since: env.now, gives_up });
        self.came += 1;
        self.tell_waiting(env);
        Admission::Wait
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let door = self.door(user);
        let Some((_, next)) = door.waiting.pop_first() else {
            door.inside -= 1;
            return;
        };
        if let Some(ticket) = next.gives_up {
            env.cancel(ticket);
        }
        env.emit(WAIT, env.now.since(next.since).as_nanos());
        env.resume(next.task, Admission::GoIn);
        self.tell_waiting(env);
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        if !waited {
            return self.leave(env, user);
        }
        let waiting = &mut self.door(user).waiting;
        let found = waiting.iter().find(|(_, one)| one.task == user.task);
        let (&number, &Waiting { gives_up, .. }) = found.expect("who waits is in the line");
        if let Some(ticket) = gives_up {
            env.cancel(ticket);
        }
        waiting.remove(&number);
        self.tell_waiting(env);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let waiting = self.doors.values().flat_map(|door| door.waiting.values());
        waiting.map(|one| (WAIT, now.since(one.since))).collect()
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let waited = self.doors.values_mut().find_map(|door| door.waiting.remove(&number));
        let Waiting { task, since, .. } = waited.expect("who got in, or ended, is not woken");
        env.emit(WAIT, env.now.since(since).as_nanos());
        env.emit(GAVE_UP, 1);
        env.resume(task, Admission::Fail(Outcome::Timeout));
        self.tell_waiting(env);
    }
}
