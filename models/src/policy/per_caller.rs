//! What a policy has learnt belongs to the program that has it: each server that calls knows of its own calls only.
//!
//! So a breaker opens in one server and not in the next, and eight servers with a limit of 50 a second let 400 through.
//! Customers are one caller: their calls pass the same gateway, or are made by the same program. Left out: a server that starts
//! anew goes on with what the one before it knew.

use std::ops::Add;

use sim_core::Time;

use super::{Admit, CallContext, CallState, Policy, Report, Settle, Wake};
use crate::outcome::Outcome;

/// An instance for each caller.
#[derive(Clone)]
pub(super) struct PerCaller {
    new: Box<dyn Policy>,
    /// By the caller's number.
    own: Vec<Option<Box<dyn Policy>>>,
}

impl PerCaller {
    pub(super) fn new(policy: Box<dyn Policy>) -> PerCaller {
        PerCaller { new: policy, own: Vec::new() }
    }

    /// Somebody calls for the first time.
    #[cold]
    fn meet(&mut self, caller: usize) {
        if caller >= self.own.len() {
            self.own.resize_with(caller + 1, || None);
        }
        self.own[caller] = Some(self.new.clone());
    }

    #[inline]
    fn of(&mut self, call: &CallContext<'_>) -> &mut dyn Policy {
        let caller = call.caller as usize;
        if !matches!(self.own.get(caller), Some(Some(_))) {
            self.meet(caller);
        }
        self.own[caller].as_deref_mut().expect("everybody has one now")
    }
}

impl Policy for PerCaller {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        self.of(call).admit(now, call)
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.of(call).settle(now, call, outcome)
    }

    fn wake(&mut self, now: Time, call: &mut CallContext<'_>) -> Wake {
        self.of(call).wake(now, call)
    }

    /// Of all callers together.
    fn report(&self) -> Option<Report> {
        let new = self.new.report()?;
        Some(
            self.own
                .iter()
                .flatten()
                .filter_map(|policy| policy.report())
                .fold(Report { levels: [0; 2], ..new }, Report::add),
        )
    }

    fn deadline_before(&self, memo: &CallState) -> Option<Time> {
        self.new.deadline_before(memo)
    }
}
