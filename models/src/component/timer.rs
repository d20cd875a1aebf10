//! A resettable timer for a component's next wake-up.

use sim_core::{EventHandle, Time};

use super::Env;

/// Wakes a component at one time, which may change.
#[derive(Clone, Debug, Default)]
pub(super) struct Timer(Option<(Time, EventHandle)>);

impl Timer {
    /// It wakes the component with this number at this time and no other; or not at all.
    pub(super) fn set(&mut self, env: &mut Env<'_, '_>, at: Option<Time>, number: u64) {
        if at == self.0.as_ref().map(|(at, _)| *at) {
            return;
        }
        self.stop(env);
        self.0 = at.map(|at| (at, env.after(at.since(env.now), number)));
    }

    /// It wakes nobody.
    pub(super) fn stop(&mut self, env: &mut Env<'_, '_>) {
        if let Some((_, ticket)) = self.0.take() {
            env.cancel(ticket);
        }
    }

    /// It has just woken the component.
    pub(super) fn has_rung(&mut self) {
        self.0 = None;
    }
}
