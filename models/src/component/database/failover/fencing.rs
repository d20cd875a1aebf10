//! Fencing: what stops a leader from accepting writes that its successor will never have.
//!
//! Others fence a former leader by telling it of its successor, which needs a process that answers. A leader can also
//! fence itself, by refusing writes while it hears too few of the others.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use crate::component::database::CopyId;

/// When a former leader whose process still runs stops accepting writes. Until then the shard has two primaries, and
/// each write that the former one acknowledges is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Fencing {
    /// At the failover, as with a watchdog or a power switch.
    #[default]
    Immediate,
    /// Once it has been responsive and within reach of its successor for this long.
    After(SimDuration),
    /// Only when its process exits.
    Never,
}

/// A leader that has been replaced, and does not know it yet.
#[derive(Clone, Debug)]
pub(crate) struct FormerLeader {
    pub(crate) copy: CopyId,
    pub(crate) replaced: Time,
    pub(crate) guards: Guards,
    /// Whether it has writes that its successor lacks.
    pub(crate) has_diverged: bool,
    /// When it began to wait for synchronous followers, which have all left it.
    pub(crate) waits_since: Option<Time>,
    /// Until when it keeps the followers that it had.
    pub(crate) followed_until: Time,
    contact: Contact,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contact {
    None,
    /// A first message waits until the server has time for it.
    Asked,
    /// A second one waits behind all the requests that had arrived by then.
    Answered,
    Since(Time),
}

impl FormerLeader {
    pub(crate) fn new(now: Time, copy: CopyId, guards: Guards, has_diverged: bool) -> FormerLeader {
        FormerLeader {
            copy,
            replaced: now,
            guards,
            has_diverged,
            waits_since: None,
            followed_until: now,
            contact: Contact::None,
        }
    }

    /// Records whether messages reach its process. Returns true if one must now be sent.
    pub(crate) fn set_reachable(&mut self, is_reachable: bool) -> bool {
        let is_new = is_reachable && self.contact == Contact::None;
        if is_new {
            self.contact = Contact::Asked;
        } else if !is_reachable {
            self.contact = Contact::None;
        }
        is_new
    }

    /// Records that it has answered a message. Returns true if another must now be sent.
    pub(crate) fn answer(&mut self, now: Time) -> bool {
        self.contact = match self.contact {
            Contact::Asked => Contact::Answered,
            Contact::Answered => Contact::Since(now),
            other => other,
        };
        self.contact == Contact::Answered
    }

    pub(crate) fn is_in_contact(&self) -> bool {
        matches!(self.contact, Contact::Since(_))
    }

    /// When it is fenced, unless the contact breaks before that.
    pub(crate) fn fenced_at(&self, fencing: Fencing) -> Option<Time> {
        match (fencing, self.contact) {
            (Fencing::Immediate, _) => Some(self.replaced),
            (Fencing::After(delay), Contact::Since(since)) => Some(since + delay),
            _ => None,
        }
    }
}

/// Whether a leader has the company that it needs to accept writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Support {
    Present,
    /// Too few answer, but their connections are still open.
    Silent,
    /// Too few are connected.
    Gone,
}

/// Makes a leader refuse writes while it lacks support.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guard {
    /// How long it puts up with silence.
    timeout: SimDuration,
    /// How long it goes on refusing after the support has returned.
    recovery: SimDuration,
    refuses_from: Time,
    refuses_until: Time,
}

impl Guard {
    pub(crate) fn new(timeout: SimDuration, recovery: SimDuration) -> Guard {
        Guard { timeout, recovery, refuses_from: Time::MAX, refuses_until: Time::ZERO }
    }

    pub(crate) fn update(&mut self, now: Time, support: Support) {
        match support {
            Support::Present if self.refuses_from < now => {
                self.refuses_until = now + self.recovery;
                self.refuses_from = Time::MAX;
            }
            Support::Present => self.refuses_from = Time::MAX,
            Support::Silent => self.refuses_from = self.refuses_from.min(now + self.timeout),
            Support::Gone => self.refuses_from = self.refuses_from.min(now),
        }
    }

    pub(crate) fn refuse_until(&mut self, time: Time) {
        self.refuses_until = self.refuses_until.max(time);
    }

    fn refuses(&self, now: Time) -> bool {
        self.refuses_from <= now || now < self.refuses_until
    }
}

/// The guards of one leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Guards {
    /// Requires `min_replicas_to_write` followers.
    pub(crate) followers: Option<Guard>,
    /// Requires a majority of the watchers.
    pub(crate) majority: Option<Guard>,
}

impl Guards {
    pub(crate) fn refuse(&self, now: Time) -> bool {
        self.followers.iter().chain(&self.majority).any(|guard| guard.refuses(now))
    }

    /// Whether the leader had no majority when it last looked, as before the other shards have started.
    pub(crate) fn lack_majority(&self) -> bool {
        self.majority.is_some_and(|guard| guard.refuses_from < Time::MAX)
    }

    /// A leader without a majority takes the whole cluster for down.
    pub(crate) fn refuse_reads(&self, now: Time) -> bool {
        self.majority.is_some_and(|guard| guard.refuses(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + SimDuration::from_secs(seconds)
    }

    #[test]
    fn late_fencing_counts_from_the_first_answer_of_an_unbroken_contact() {
        let fencing = Fencing::After(SimDuration::from_secs(10));
        let mut former = FormerLeader::new(at(5), CopyId(0), Guards { followers: None, majority: None }, false);
        assert!(former.set_reachable(true) && !former.set_reachable(true));
        assert_eq!(former.fenced_at(fencing), None);

        assert!(former.answer(at(7)) && !former.answer(at(8)));
        assert_eq!([fencing, Fencing::Never].map(|fencing| former.fenced_at(fencing)), [Some(at(18)), None]);
        former.set_reachable(false);
        assert_eq!(former.fenced_at(fencing), None);
    }

    #[test]
    fn a_guard_puts_up_with_a_short_silence_but_not_with_closed_connections() {
        let mut guard = Guard::new(SimDuration::from_secs(10), SimDuration::from_secs(2));
        guard.update(at(0), Support::Silent);
        assert!(!guard.refuses(at(9)) && guard.refuses(at(10)));
        guard.update(at(9), Support::Present);
        assert!(!guard.refuses(at(10)));

        guard.update(at(20), Support::Gone);
        assert!(guard.refuses(at(20)));
        guard.update(at(30), Support::Present);
        assert!(guard.refuses(at(31)) && !guard.refuses(at(32)));
    }
}
