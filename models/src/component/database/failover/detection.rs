//! The pings with which watchers find out whether a leader still answers.
//!
//! A ping crosses the network, waits until the server has time for it, and its reply crosses the network again. For
//! example, an event loop that runs one command for 8 s answers no ping, although its process is up. One ping stands
//! for those of all watchers at the server, and each watcher has its own delay on the network.

use std::collections::BTreeMap;

use gameday_algorithms::ids::ReplicaId;
use sim_core::{SimDuration, Time};

#[derive(Clone, Debug)]
pub(crate) struct Pings {
    period: SimDuration,
    next: Time,
    /// When the ping that waits at the server was sent.
    at_server: Option<Time>,
    /// For each watcher whose reply the network delays, when it sent its ping and when the reply arrives.
    in_transit: BTreeMap<ReplicaId, (Time, Time)>,
    /// For each watcher that is cut off, when it sent the first ping that did not get through.
    blocked: BTreeMap<ReplicaId, Time>,
}

impl Pings {
    pub(crate) fn new(period: SimDuration, first: Time) -> Pings {
        Pings { period, next: first, at_server: None, in_transit: BTreeMap::new(), blocked: BTreeMap::new() }
    }

    /// When a ping is due, or a late reply arrives.
    pub(crate) fn next(&self, now: Time) -> Time {
        let arrivals = self.in_transit.values().map(|(_, arrives)| *arrives).filter(|arrives| *arrives > now);
        arrivals.fold(self.next, Time::min)
    }

    /// Sends a ping if one is due and the server has answered the last. Returns whether it did.
    pub(crate) fn send(&mut self, now: Time) -> bool {
        if now < self.next {
            return false;
        }

        self.next = now + self.period;
        self.in_transit.retain(|_, (_, arrives)| *arrives > now);
        let is_sent = self.at_server.is_none();
        self.at_server.get_or_insert(now);
        is_sent
    }

    /// Records that the network delays the reply to the ping that a watcher has just sent. A watcher that still waits
    /// for an earlier reply is content with that one.
    pub(crate) fn delay(&mut self, now: Time, watcher: ReplicaId, delay: SimDuration) {
        if delay > self.period {
            self.in_transit.entry(watcher).or_insert((now, now + delay));
        }
    }

    /// Records that a watcher's ping cannot get through. Its later ones wait behind it.
    pub(crate) fn block(&mut self, now: Time, watcher: ReplicaId) {
        self.blocked.entry(watcher).or_insert(now);
    }

    /// Asks for each blocked watcher when its first ping `arrives`, given the time at which it was sent.
    pub(crate) fn unblock(&mut self, arrives: impl Fn(ReplicaId, Time) -> Option<Time>) {
        for (watcher, sent) in self.blocked.clone() {
            if let Some(time) = arrives(watcher, sent) {
                self.blocked.remove(&watcher);
                self.in_transit.insert(watcher, (sent, time));
            }
        }
    }

    pub(crate) fn answer(&mut self) {
        self.at_server = None;
    }

    /// Forgets the pings to a process that has exited or no longer leads.
    pub(crate) fn reset(&mut self) {
        self.at_server = None;
        self.in_transit.clear();
        self.blocked.clear();
    }

    pub(crate) fn waits_at_server(&self) -> bool {
        self.at_server.is_some()
    }

    /// Whether any ping is unanswered.
    pub(crate) fn are_pending(&self) -> bool {
        self.at_server.is_some() || !self.in_transit.is_empty()
    }

    /// Since when the leader has been silent for a watcher, if a reply is a whole period late. The silence began
    /// between the last answered ping and the first unanswered one.
    pub(crate) fn silent_since(&self, now: Time, watcher: ReplicaId) -> Option<Time> {
        let in_transit = self.in_transit.get(&watcher).filter(|(_, arrives)| *arrives > now).map(|(sent, _)| *sent);
        let sent = in_transit.into_iter().chain(self.at_server).min().filter(|sent| *sent + self.period <= now)?;
        Some(Time::from_nanos(sent.as_nanos().saturating_sub(self.period.as_nanos() / 2)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: SimDuration = SimDuration::from_secs(1);

    fn at(millis: u64) -> Time {
        Time::ZERO + SimDuration::from_millis(millis)
    }

    #[test]
    fn a_busy_server_is_silent_for_everyone_until_it_answers() {
        let mut pings = Pings::new(SECOND, at(1_000));
        assert!(!pings.send(at(999)) && pings.send(at(1_000)));
        assert_eq!(pings.silent_since(at(1_999), ReplicaId(1)), None);

        assert!(!pings.send(at(2_000)));
        assert_eq!(pings.silent_since(at(2_000), ReplicaId(1)), Some(at(500)));
        pings.answer();
        assert_eq!(pings.silent_since(at(2_500), ReplicaId(1)), None);
    }

    #[test]
    fn a_late_reply_concerns_one_watcher() {
        let mut pings = Pings::new(SECOND, at(1_000));
        pings.send(at(1_000));
        pings.delay(at(1_000), ReplicaId(1), SimDuration::from_millis(1_500));
        pings.answer();
        pings.send(at(2_000));
        pings.answer();

        assert_eq!([1, 2].map(|id| pings.silent_since(at(2_000), ReplicaId(id))), [Some(at(500)), None]);
        assert_eq!(pings.next(at(2_000)), at(2_500));
        assert_eq!(pings.silent_since(at(2_500), ReplicaId(1)), None);
    }
}
