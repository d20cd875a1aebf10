//! Fires the triggers that wait for an entry of the journal, or for a metric to cross a limit.
//!
//! The journal and the metrics are made from facts, so the listener reads the same facts after each event.

use gameday_algorithms::ids::{ConsensusGroupId, ServiceId, TriggerId};
use gameday_algorithms::policy::Turn;
use gameday_algorithms::self_healing::{Action, Affected};
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::live_metric::{LiveMetric, LiveSource};
use super::trigger::Trigger;
use super::{Chaos, Occurrence};
use crate::world::{Event, Fact, World};

/// What an entry of the journal is about.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum JournalSubject {
    /// A service, or one of its pods.
    Service(ServiceId),
    /// A Raft group.
    Group(ConsensusGroupId),
}

#[derive(Clone, Default)]
pub(super) struct Listener {
    /// Whether anything needs the facts.
    pub(super) is_on: bool,
    /// Whether a metric needs the ends of the clients' requests.
    pub(super) watches_requests: bool,
    pub(super) metrics: Vec<LiveMetric>,
    entries: Vec<AwaitedEntry>,
    limits: Vec<Limit>,
}

#[derive(Clone)]
struct AwaitedEntry {
    id: TriggerId,
    trigger: Trigger,
    subjects: Vec<JournalSubject>,
}

#[derive(Clone)]
struct Limit {
    id: TriggerId,
    metric: usize,
    /// The values between these two fire the trigger.
    range: (f64, f64),
    window: SimDuration,
    is_crossed: bool,
}

impl Chaos {
    pub(crate) fn start_limits(&mut self, cx: &mut Cx<'_, World>) {
        for (index, limit) in (0..).zip(&self.listener.limits) {
            cx.after(limit.window, Event::CheckLimit { limit: index });
        }
    }
}

impl World {
    /// Fires the trigger `id` whenever it happens to one of the `subjects`. Call this before the world starts.
    pub fn await_entry(&mut self, id: TriggerId, trigger: Trigger, subjects: Vec<JournalSubject>) {
        self.chaos.listener.is_on = true;
        self.chaos.listener.entries.push(AwaitedEntry { id, trigger, subjects });
    }

    /// Fires the trigger `id` whenever a metric enters an open `range`. Call this before the world starts.
    pub fn await_limit(&mut self, id: TriggerId, source: LiveSource, range: (f64, f64), window: SimDuration) {
        let metric = self.add_live_metric(source);
        self.chaos.listener.limits.push(Limit { id, metric, range, window, is_crossed: false });
    }

    pub(crate) fn check_limit(&mut self, cx: &mut Cx<'_, World>, index: u32) {
        let value = self.read_live_metric(cx.now, self.chaos.listener.limits[index as usize].metric);
        let limit = &mut self.chaos.listener.limits[index as usize];
        cx.after(limit.window, Event::CheckLimit { limit: index });
        if value.is_nan() || self.cluster.are_autoscalers_paused {
            return;
        }

        let was_crossed = std::mem::replace(&mut limit.is_crossed, limit.range.0 < value && value < limit.range.1);
        let Limit { id, window, is_crossed, .. } = *limit;
        if is_crossed && !was_crossed {
            self.chaos.occurred(cx, Occurrence::Heard(id));
        } else if is_crossed {
            // The metric may have been beyond the limit before an injection began.
            self.chaos.end_on(cx, &Occurrence::Heard(id), window);
        }
    }

    /// Reads the facts of the current event, from the one with the index `first`.
    #[inline(always)]
    pub(crate) fn listen_to_facts(&mut self, cx: &mut Cx<'_, World>, first: usize) {
        if self.chaos.listener.is_on {
            self.read_facts(cx, first);
        }
    }

    #[cold]
    #[inline(never)]
    fn read_facts(&mut self, cx: &mut Cx<'_, World>, first: usize) {
        let facts = &cx.facts()[first..];
        for metric in &mut self.chaos.listener.metrics {
            for fact in facts {
                metric.record(fact);
            }
        }

        // The leaders and pods with which a run starts are not events.
        if !self.chaos.listener.entries.is_empty() && cx.now > Time::ZERO {
            self.fire_entries(cx, first);
        }
    }

    #[inline(never)]
    fn fire_entries(&mut self, cx: &mut Cx<'_, World>, first: usize) {
        let mut fired = Vec::new();
        for fact in &cx.facts()[first..] {
            let entries = self.chaos.listener.entries.iter();
            fired.extend(entries.filter(|entry| self.is_awaited_entry(entry, fact)).map(|entry| entry.id));
        }

        for id in fired {
            self.chaos.occurred(cx, Occurrence::Heard(id));
        }
    }

    fn is_awaited_entry(&self, entry: &AwaitedEntry, fact: &Fact) -> bool {
        let has_service = |id| entry.subjects.contains(&JournalSubject::Service(id));
        let has_pod = |affected| matches!(affected, Affected::Pod(set, _) if has_service(self.cluster[set].service));

        match (&entry.trigger, *fact) {
            (Trigger::Elected(_), Fact::Led { of, leader: Some(_) })
            | (Trigger::LeaderLost(_), Fact::Led { of, leader: None })
            | (Trigger::MemberReplaced(_), Fact::Replaced { of, .. })
            | (Trigger::Violation(_), Fact::Broken { of, .. }) => entry.subjects.contains(&JournalSubject::Group(of)),
            (Trigger::Elected(_), Fact::Elected { leader: pod })
            | (Trigger::LeaderLost(_), Fact::SteppedDown { leader: pod })
            | (Trigger::CannotStart(_), Fact::Lacked { pod, .. }) => has_pod(pod),
            (Trigger::ScaledOut(_), Fact::Scaled { replica_set, from, to, .. }) => {
                to > from && has_service(self.cluster[replica_set].service)
            }
            (Trigger::ScaledIn(_), Fact::Scaled { replica_set, from, to, .. }) => {
                to < from && has_service(self.cluster[replica_set].service)
            }
            (Trigger::HalfOpens(_), Fact::Turned { policy, turn }) => {
                !matches!(turn, Turn::Opens | Turn::Closes) && has_service(self.requests.target(policy.site).1)
            }
            (Trigger::NotHealed(_), Fact::Recovered(recovery)) => {
                !recovery.success && has_pod(recovery.incident.affected)
            }
            (trigger, Fact::Recovered(recovery)) if recovery.success => match (trigger, recovery.incident.action) {
                (Trigger::Restarted(_), Action::Restart) | (Trigger::Replaced(_), Action::Replace) => {
                    has_pod(recovery.incident.affected)
                }
                (Trigger::NodeDrained, Action::Drain) | (Trigger::NodeRejoined, Action::Rejoin) => true,
                _ => false,
            },
            (Trigger::Halted, Fact::Halted { .. })
            | (Trigger::DnsStale, Fact::NamesRenewed(false))
            | (Trigger::DnsRenewed, Fact::NamesRenewed(true)) => true,
            _ => false,
        }
    }
}
