//! A resettable timer for a component's next wake-up.

use sim_core::{EventHandle, Time};

use super::Env;

/// A single pending wake-up that can be rescheduled.
#[derive(Clone, Debug, Default)]
pub(super) struct Timer(Option<(Time, EventHandle)>);

impl Timer {
    /// Schedules a wake-up at `at`, replacing any pending one. The component receives `number` when it wakes. If `at`
    /// is `None`, the timer is cancelled.
    pub(super) fn set(&mut self, env: &mut Env<'_, '_>, at: Option<Time>, number: u64) {
        if at == self.0.as_ref().map(|(at, _)| *at) {
            return;
        }
        self.stop(env);
        self.0 = at.map(|at| (at, env.after(at.since(env.now), number)));
    }

    /// Like [`set`](Self::set), but keeps a wake-up that is due earlier.
    pub(super) fn set_if_earlier(&mut self, env: &mut Env<'_, '_>, at: Time, number: u64) {
        if self.0.is_none_or(|(due, _)| at < due) {
            self.set(env, Some(at), number);
        }
    }

    /// Cancels the pending wake-up.
    pub(super) fn stop(&mut self, env: &mut Env<'_, '_>) {
        if let Some((_, handle)) = self.0.take() {
            env.cancel(handle);
        }
    }

    /// Records that the timer has fired.
    pub(super) fn mark_fired(&mut self) {
        self.0 = None;
    }
}
