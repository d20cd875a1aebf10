//! Pauses a member's process, as SIGSTOP or a long garbage collection does.
//!
//! The kernel still accepts messages, until the peers give up on the connection. etcd's timers count ticks, so they
//! continue where they stopped: a leader that resumes believes that it still leads, until it reads a higher term.

use sim_core::Time;

use super::{Event, Group, Watch};
use crate::network::stream::READ_TIMEOUT;
use crate::raft::{Input, MemberId};

/// The pause of one member.
#[derive(Clone, Debug)]
pub(super) struct Pause {
    member: MemberId,
    since: Time,
    /// The events that the member handles when it resumes.
    held: Vec<Event>,
}

impl<W: Watch> Group<W> {
    /// Whether a member's process is paused.
    #[inline]
    pub fn is_paused(&self, id: MemberId) -> bool {
        self.pauses.iter().any(|pause| pause.member == id)
    }

    /// Pauses a running member. It ignores the inputs of `step` until it resumes.
    pub fn pause(&mut self, id: MemberId) {
        if self.is_paused(id) || !self.hosts[id.index()].is_up {
            return;
        }

        self.leave_idle();
        if let Some(wake) = self.hosts[id.index()].wake.take() {
            self.queue.cancel(wake);
        }
        self.epoch += 1;
        self.pauses.push(Pause { member: id, since: self.now, held: Vec::new() });
    }

    /// Ends the pause of a member, if it has one.
    pub fn resume(&mut self, id: MemberId) {
        let Some(index) = self.pauses.iter().position(|pause| pause.member == id) else { return };
        let pause = self.pauses.remove(index);
        self.epoch += 1;

        let clock = &mut self.hosts[id.index()].clock;
        clock.showed = clock.shows(pause.since);
        clock.since = clock.since.max(self.now);
        if let Some(transfers) = &mut self.transfers {
            transfers.postpone(id, pause.since, self.now);
        }

        for event in pause.held {
            self.queue.push(self.now, event);
        }
        self.step(id, Input::Wake);
    }

    /// Keeps an event from a member that is paused. Returns false if the event is for no such member.
    #[cold]
    pub(super) fn hold(&mut self, event: Event) -> bool {
        let (member, is_message) = match event {
            Event::Deliver(slot) => (self.in_flight[slot].as_ref().expect("the message is in flight").to, true),
            Event::Forwarded { to, .. } => (to, true),
            Event::Written { id, .. } | Event::Synced { id, .. } => (id, false),
            Event::Wake(_) | Event::Stream(_) | Event::Paced(_) => return false,
        };
        let Some(pause) = self.pauses.iter_mut().find(|pause| pause.member == member) else { return false };

        if !is_message || self.now < pause.since + READ_TIMEOUT {
            pause.held.push(event);
        } else if let Event::Deliver(slot) = event {
            self.take_envelope(slot);
        }
        true
    }
}
