//! The ledger component: idempotency keys for operations that must not be repeated, such as charging a card.
//!
//! A caller that times out cannot know whether the operation ran, so a retry may run it twice. With an idempotency key,
//! the service recognises the retry and returns the original response. The key is the identity of the original client
//! request, whichever layer retries and whichever service is called. If one request legitimately performs two
//! operations, each needs its own ledger. With [`once`](Ledger::once) set to false, the ledger only counts duplicates.
//!
//! Source: Stripe's idempotency keys, and unique indexes in databases, where a duplicate waits until the first attempt
//! ends.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::ids::TaskId;
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, metric};

use super::properties::Properties;
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, HarmSignal, Kind, Reading, Settings, SideEffect, Use,
};

/// Idempotency keys: records completed operations so that retries do not repeat them.
///
/// Limitations: a ledger has no location and never fails. It has one idempotency key per client request, so two
/// operations of one request need separate ledgers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Ledger {
    /// Whether duplicates are suppressed. Set it to false to model a service without idempotency keys, where duplicates
    /// run and are counted. Default: true.
    pub once: bool,
    /// Retention period of an idempotency key. Default: 1h.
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
        refuse!(self.keep == SimDuration::ZERO, "keep", "must be greater than 0s");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let once = || CandidateChange::new("once", true, "idempotency keys");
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

    fn harms(&self) -> Vec<HarmSignal> {
        vec![HarmSignal::every(Harm::RepeatedOperations, &[metric::DONE_AGAIN])]
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { deduplicates: Some(self.once), rejects_after: None, ..Properties::default() }
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Entries {
            settings: self.clone(),
            done: BTreeMap::new(),
            in_order: VecDeque::new(),
            in_progress: BTreeMap::new(),
        })
    }
}

#[derive(Clone)]
struct Entries {
    settings: Ledger,
    /// When each operation last completed, and whether its response was silently wrong.
    done: BTreeMap<u64, (Time, bool)>,
    /// The completed operations, oldest first, for expiry.
    in_order: VecDeque<(Time, u64)>,
    /// The operations in progress, each with the duplicate requests that wait for it.
    in_progress: BTreeMap<u64, VecDeque<TaskId>>,
}

impl Entries {
    fn expire(&mut self, now: Time) {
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

/// Gives a duplicate request the response of the original operation.
fn replay_response(env: &mut Env<'_, '_>, task: TaskId, is_wrong: bool) -> Admission {
    env.emit(AVOIDED, 1);
    if is_wrong {
        env.lower(task, Outcome::Wrong);
    }
    Admission::PassOver
}

impl ComponentModel for Entries {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        self.expire(env.now);
        let operation = user.request.number();
        if !self.settings.once {
            return Admission::GoIn;
        }
        if let Some(&(_, is_wrong)) = self.done.get(&operation) {
            return replay_response(env, user.task, is_wrong);
        }
        if let Some(waiting) = self.in_progress.get_mut(&operation) {
            waiting.push_back(user.task);
            return Admission::Wait;
        }
        self.in_progress.insert(operation, VecDeque::new());
        Admission::GoIn
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let operation = user.request.number();
        env.emit(DONE, 1);
        let is_again = self.done.insert(operation, (env.now, user.is_wrong)).is_some();
        env.report_effect(user, if is_again { SideEffect::DoneAgain } else { SideEffect::Done });
        if is_again {
            env.emit(DONE_AGAIN, 1);
        }
        self.in_order.push_back((env.now, operation));
        for waiting in self.in_progress.remove(&operation).into_iter().flatten() {
            let answer = replay_response(env, waiting, user.is_wrong);
            env.resume(waiting, answer);
        }
    }

    /// If the running attempt is abandoned, the next waiting duplicate performs the operation.
    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        let operation = user.request.number();
        let Some(waiting) = self.in_progress.get_mut(&operation) else { return };
        if waited {
            waiting.retain(|task| *task != user.task);
        } else if let Some(next) = waiting.pop_front() {
            env.resume(next, Admission::GoIn);
        } else {
            self.in_progress.remove(&operation);
        }
    }

    fn flush(&mut self, _: &mut Env<'_, '_>) {
        self.done.clear();
        self.in_order.clear();
    }
}
