//! The event queue. Only about ten events are pending, so it is a sorted vector with the earliest last.

/// `Arrive` names a workload, `WorkDone` a replica, and the others a call.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Event {
    Arrive(u32),
    Reach(u32),
    WorkDone(u32),
    Wake(u32),
    Reply(u32),
    Retry(u32),
    CheckTimeouts,
}

#[derive(Default)]
pub(crate) struct Events(Vec<(u64, Event)>);

impl Events {
    /// Schedules an event, after any others at the same time.
    #[inline]
    pub(crate) fn push(&mut self, time: u64, event: Event) {
        let mut index = self.0.len();
        self.0.push((time, event));

        let pending = self.0.as_mut_slice();
        while index > 0 && pending[index - 1].0 <= time {
            pending[index] = pending[index - 1];
            index -= 1;
        }
        pending[index] = (time, event);
    }

    pub(crate) fn cancel(&mut self, event: Event) {
        if let Some(index) = self.0.iter().rposition(|entry| entry.1 == event) {
            self.0.remove(index);
        }
    }

    pub(crate) fn pop_until(&mut self, end: u64) -> Option<(u64, Event)> {
        self.0.pop_if(|entry| entry.0 <= end)
    }
}
