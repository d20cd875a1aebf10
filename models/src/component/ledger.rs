//! A ledger of what was done: charging a card, sending a parcel. What is tried again must not be done again.
//!
//! A caller who has waited in vain cannot know whether the server has done what he asked for; if he asks again, it may be done
//! twice. So he sends a key along that is the same for each attempt, and the server looks it up: done before, it answers as it
//! did then. The key is the customer's request, whichever layer tries again and whichever service is asked: what one request may do
//! twice, such as buying two things, needs a ledger each. Source: Stripe's idempotency keys, and what databases do with a unique index: who comes while the first is at it waits for its end.
//! Without [`once`](Ledger::once) it only counts what happens twice.

use std::collections::{BTreeMap, VecDeque};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, forward_check, metric};
use sim_core::{SimDuration, Time};

use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, Reading, Settings, SideEffect, Use};
use crate::ids::TaskId;
use crate::outcome::Outcome;
use crate::support::refuse::refuse;

/// Remembers what was done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ledger {
    /// Whether what was done is not done again. Default true; false is a server that knows no keys.
    pub once: bool,
    /// How long it is remembered. Default 1h.
    pub keep: SimDuration,
}

impl Default for Ledger {
    fn default() -> Ledger {
        Ledger { once: true, keep: SimDuration::from_secs(3_600) }
    }
}

const DONE: u8 = 0;
const DONE_AGAIN: u8 = 1;
const AVOIDED: u8 = 2;

impl Settings for Ledger {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.keep == SimDuration::ZERO, "keep", "what is remembered for no time is forgotten");
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let once = || CandidateChange::new("once", true, "keys that say what was done before");
        (!self.once).then(once).into_iter().collect()
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::around("act")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: metric::DONE, kind: Kind::Count("operations"), better: Better::Neither },
            Reading { name: metric::DONE_AGAIN, kind: Kind::Count("operations"), better: Better::Lower },
            Reading { name: "avoided", kind: Kind::Count("operations"), better: Better::Neither },
        ]
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Entries {
            settings: self.clone(),
            done: BTreeMap::new(),
            in_order: VecDeque::new(),
            at_it: BTreeMap::new(),
        })
    }
}

#[derive(Clone)]
struct Entries {
    settings: Ledger,
    /// When each operation was done last, and whether its answer is wrong.
    done: BTreeMap<u64, (Time, bool)>,
    /// The same, the oldest first.
    in_order: VecDeque<(Time, u64)>,
    /// Who is at it, and who waits for that.
    at_it: BTreeMap<u64, VecDeque<TaskId>>,
}

impl Entries {
    fn forget(&mut self, now: Time) {
        while let Some(&(then, operation)) = self.in_order.front()
            && now.since(then) >= self.settings.keep
        {
            self.in_order.pop_front();
            if self.done.get(&operation).is_some_and(|(last, _)| *last == then) {
                self.done.remove(&operation);
            }
        }
    }
}

/// Somebody gets the answer that there was when it was done.
fn answer_as_then(env: &mut Env<'_, '_>, task: TaskId, is_wrong: bool) -> Admission {
    env.emit(AVOIDED, 1);
    if is_wrong {
        env.lower(task, Outcome::Wrong);
    }
    Admission::PassOver
}

impl ComponentModel for Entries {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        self.forget(env.now);
        let operation = user.request.number();
        if !self.settings.once {
            return Admission::GoIn;
        }
        if let Some(&(_, is_wrong)) = self.done.get(&operation) {
            return answer_as_then(env, user.task, is_wrong);
        }
        if let Some(waiting) = self.at_it.get_mut(&operation) {
            waiting.push_back(user.task);
            return Admission::Wait;
        }
        self.at_it.insert(operation, VecDeque::new());
        Admission::GoIn
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let operation = user.request.number();
        env.emit(DONE, 1);
        let is_again = self.done.insert(operation, (env.now, user.is_wrong)).is_some();
        env.did(user, if is_again { SideEffect::DoneAgain } else { SideEffect::Done });
        if is_again {
            env.emit(DONE_AGAIN, 1);
        }
        self.in_order.push_back((env.now, operation));
        for waiting in self.at_it.remove(&operation).into_iter().flatten() {
            let answer = answer_as_then(env, waiting, user.is_wrong);
            env.resume(waiting, answer);
        }
    }

    /// It was not done: the next who waits for it tries.
    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        let operation = user.request.number();
        let Some(waiting) = self.at_it.get_mut(&operation) else { return };
        if waited {
            waiting.retain(|task| *task != user.task);
        } else if let Some(next) = waiting.pop_front() {
            env.resume(next, Admission::GoIn);
        } else {
            self.at_it.remove(&operation);
        }
    }

    fn flush(&mut self, _: &mut Env<'_, '_>) {
        self.done.clear();
        self.in_order.clear();
    }
}
