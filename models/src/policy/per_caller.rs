//! Gives each calling replica its own instance of a stateful policy.
//!
//! A circuit breaker can therefore open on one replica and not on another, and eight replicas limited to 50/s each
//! allow 400/s in total. A workload's clients count as one caller, as if they shared a gateway or a process.
//!
//! Not modelled: loss of this state on restart. A restarted replica keeps its predecessor's state.

use std::ops::Add;

use sim_core::Time;

use super::{Admit, CallContext, CallState, Policy, Report, Settle, Wake};
use crate::outcome::{ErrorDetail, Outcome};

/// An instance for each caller.
#[derive(Clone)]
pub(super) struct PerCaller {
    new: Box<dyn Policy>,
    /// The instances, indexed by caller number.
    own: Vec<Option<Box<dyn Policy>>>,
}

impl PerCaller {
    pub(super) fn new(policy: Box<dyn Policy>) -> PerCaller {
        PerCaller { new: policy, own: Vec::new() }
    }

    /// Creates the instance for a caller's first call.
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

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        self.of(call).settle_error(now, call, outcome, detail)
    }

    fn wake(&mut self, now: Time, call: &mut CallContext<'_>) -> Wake {
        self.of(call).wake(now, call)
    }

    /// Sums the metrics of all callers.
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
