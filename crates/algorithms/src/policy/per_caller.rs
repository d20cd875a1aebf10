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

/// Wraps a policy so that each calling replica gets its own instance of it.
#[derive(Clone)]
pub(super) struct PerCaller {
    template: Box<dyn Policy>,
    /// The instances, indexed by caller number.
    instances: Vec<Option<Box<dyn Policy>>>,
}

impl PerCaller {
    pub(super) fn new(policy: Box<dyn Policy>) -> PerCaller {
        PerCaller { template: policy, instances: Vec::new() }
    }

    /// Creates the instance for a caller's first call.
    #[cold]
    fn add_caller(&mut self, caller: usize) {
        if caller >= self.instances.len() {
            self.instances.resize_with(caller + 1, || None);
        }
        self.instances[caller] = Some(self.template.clone());
    }

    #[inline]
    fn for_call(&mut self, call: &CallContext<'_>) -> &mut dyn Policy {
        let caller = call.caller as usize;
        if !matches!(self.instances.get(caller), Some(Some(_))) {
            self.add_caller(caller);
        }
        self.instances[caller].as_deref_mut().expect("the caller has a policy instance")
    }
}

impl Policy for PerCaller {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        self.for_call(call).admit(now, call)
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.for_call(call).settle(now, call, outcome)
    }

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        self.for_call(call).settle_error(now, call, outcome, detail)
    }

    fn wake(&mut self, now: Time, call: &mut CallContext<'_>) -> Wake {
        self.for_call(call).wake(now, call)
    }

    /// Sums the metrics of all callers.
    fn report(&self) -> Option<Report> {
        let new = self.template.report()?;
        Some(
            self.instances
                .iter()
                .flatten()
                .filter_map(|policy| policy.report())
                .fold(Report { levels: [0; 2], ..new }, Report::add),
        )
    }

    fn deadline_before(&self, memo: &CallState) -> Option<Time> {
        self.template.deadline_before(memo)
    }
}
