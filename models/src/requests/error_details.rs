//! Carries the [`ErrorDetail`] of a failing attempt from where it fails to its caller's policies and load balancer.
//!
//! Events carry only an [`Outcome`], so the detail is stored here, per call, until that outcome reaches the caller. A
//! successful call never touches this state.

use gameday_algorithms::ids::{CallId, FaultId, InjectionId, TaskId};
use gameday_algorithms::outcome::{ErrorDetail, ErrorStatuses, Outcome};
use sim_core::Draw;

use super::Requests;
use super::call::Origin;
use crate::chaos::Chaos;
use crate::service::{Effect, Servers};

/// The branch of a task's random stream that chooses which fault an injected error is attributed to.
const ATTRIBUTION: u64 = 1 << 43;

/// The details of failures that have not reached their callers yet, by the call's slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct Details {
    pending: Vec<Option<(CallId, Outcome, ErrorDetail)>>,
    /// The error detail of a hedged attempt (fork) that has just ended, held until its parent call reads it.
    from_fork: Option<ErrorDetail>,
    /// The HTTP status of the errors injected by each fault that specifies a status.
    injected: Vec<(FaultId, u16)>,
}

impl Details {
    pub(crate) fn set_fault_status(&mut self, fault: FaultId, status: u16) {
        self.injected.push((fault, status));
    }

    /// Sets the error detail of a call's current attempt. The detail applies only if the attempt ends with `outcome`.
    #[inline]
    pub(crate) fn set(&mut self, id: CallId, outcome: Outcome, detail: ErrorDetail) {
        if self.pending.len() <= id.index() {
            self.pending.resize(id.index() + 1, None);
        }
        self.pending[id.index()] = Some((id, outcome, detail));
    }

    #[inline]
    fn pending(&self, id: CallId, outcome: Outcome) -> Option<ErrorDetail> {
        let (call, expected, detail) = (*self.pending.get(id.index())?)?;
        (call == id && expected == outcome).then_some(detail)
    }

    /// Returns the error detail of an attempt that ends with `outcome`, or `None` if `outcome` is not a failure.
    #[inline]
    pub(crate) fn get(&self, id: CallId, outcome: Outcome) -> Option<ErrorDetail> {
        if outcome == Outcome::Ok { None } else { self.pending(id, outcome).or(ErrorDetail::of(outcome)) }
    }

    /// Returns an attempt's error detail, like [`get`](Self::get), and clears it for the next attempt.
    #[inline]
    pub(crate) fn take(&mut self, id: CallId, outcome: Outcome) -> Option<ErrorDetail> {
        let detail = self.get(id, outcome);
        self.clear(id);
        detail
    }

    /// Takes the error detail of the hedged attempt (fork) that has just ended with `outcome`.
    pub(super) fn take_from_fork(&mut self, outcome: Outcome) -> Option<ErrorDetail> {
        self.from_fork.take().or(ErrorDetail::of(outcome))
    }

    fn clear(&mut self, id: CallId) {
        if let Some(pending) = self.pending.get_mut(id.index()) {
            *pending = None;
        }
    }
}

impl Requests {
    /// Returns the call that is waiting for a task's response, if any, and the HTTP error statuses configured for the
    /// task's service.
    #[inline(always)]
    fn responding(&self, id: TaskId) -> Option<(CallId, ErrorStatuses)> {
        let task = self.tasks.get(id)?;
        let call = self.calls.get(task.call).filter(|call| call.awaits(task.attempt))?;
        Some((task.call, self.plan.statuses(self.plan.sites[call.site].service)))
    }

    /// Sets the HTTP status to use if the task fails with `outcome`.
    #[cold]
    pub(super) fn set_status(&mut self, id: TaskId, outcome: Outcome, status: u16) {
        if let Some((call, _)) = self.responding(id) {
            self.details.set(call, outcome, ErrorDetail::Status(status));
        }
    }

    /// Sets a failed response's HTTP status to the service's default for `outcome`, unless a status is already set.
    #[inline(never)]
    pub(super) fn default_status(&mut self, id: TaskId, outcome: Outcome) {
        let (Some((call, statuses)), Some(detail)) = (self.responding(id), ErrorDetail::of(outcome)) else { return };
        if matches!(self.details.pending(call, outcome), Some(ErrorDetail::Status(_))) {
            return;
        }
        let status = match outcome {
            Outcome::Error => statuses.error,
            Outcome::QueueFull | Outcome::Shed => statuses.overload,
            // Treat any other outcome, such as `Timeout`, as a dependency failure: it comes from a component that the
            // task used.
            _ => statuses.dependency.translate(detail),
        };
        self.details.set(call, outcome, ErrorDetail::Status(status));
    }

    /// Clears the status of a task that has recovered from a failure.
    #[cold]
    pub(super) fn clear_status(&mut self, id: TaskId) {
        if let Some((call, _)) = self.responding(id) {
            self.details.clear(call);
        }
    }

    /// Sets the HTTP status of a task's injected error, if the fault that caused the error specifies a status.
    #[cold]
    pub(super) fn set_injected_status(&mut self, id: TaskId, servers: &Servers, chaos: &Chaos) {
        let task = &self.tasks[id];
        let Some(condition) = &servers[task.replica].condition else { return };
        let unit = task.rng.branch(ATTRIBUTION).unit();
        let injection = cause_of_error(condition.effects(), condition.base().error_rate, unit);
        let fault = injection.and_then(|injection| chaos.fault_of(injection));
        if let Some(&(_, status)) = self.details.injected.iter().find(|(known, _)| Some(*known) == fault) {
            self.set_status(id, Outcome::Error, status);
        }
    }

    /// Passes the detail of a failed call to the call that forked it, or to the task that made it.
    #[inline(never)]
    pub(super) fn pass_detail_up(&mut self, origin: Origin, detail: ErrorDetail) {
        match origin {
            Origin::Fork(..) => self.details.from_fork = Some(detail),
            Origin::Task(id, step) if self.tasks.get(id).is_some_and(|task| task.is_at(step)) => {
                if let Some((call, statuses)) = self.responding(id) {
                    let status = ErrorDetail::Status(statuses.dependency.translate(detail));
                    self.details.set(call, Outcome::Dependency, status);
                }
            }
            _ => {}
        }
    }
}

/// Returns the fault injection that caused an error, or `None` if the replica's own `error_rate` caused it.
///
/// An earlier random draw has already decided that the response fails, using the combined error rate of all causes.
/// This function only picks the cause, as if the injections were applied one after another. `unit` is a random number
/// from 0 to 1.
fn cause_of_error(effects: &[(InjectionId, Effect)], own_rate: f64, unit: f64) -> Option<InjectionId> {
    let mut passes = 1.0 - own_rate;
    for (injection, effect) in effects {
        match effect {
            Effect::Script(script, given) if *given > 0 && script.fails(given - 1) => return Some(*injection),
            Effect::Errors(rate) => passes *= 1.0 - rate,
            Effect::Script(..)
            | Effect::Slow(_)
            | Effect::Cpu(_)
            | Effect::Memory(_)
            | Effect::Disk(_)
            | Effect::Paused
            | Effect::Clock(..) => {}
        }
    }
    let drawn = unit * (1.0 - passes);
    let mut left = 1.0;
    effects.iter().find_map(|(injection, effect)| {
        let Effect::Errors(rate) = effect else { return None };
        left *= 1.0 - rate;
        (drawn < 1.0 - left).then_some(*injection)
    })
}
