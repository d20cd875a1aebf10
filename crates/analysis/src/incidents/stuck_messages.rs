//! Detects messages that are delivered again and again, and never processed.
//!
//! For example, a message of 35 minutes is redelivered after each `consumer_timeout` of 30. A few such messages are too
//! few for a backlog, and the pauses between their deliveries look like recoveries.
//!
//! Not detected: a few messages that keep failing while others are processed.

use gameday_loader::layout::Layout;
use models::component::Component;
use models::requests::attribution::Mechanism;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::backlog::WAIT;
use super::component_signals::Readings;
use super::harmful_event_counts::Counts;

/// A message can be redelivered this many times in a row by chance.
const CHANCE_REDELIVERIES: f64 = 2.0;

/// The messages of a queue that are unprocessed at the end of the run. Times are in seconds.
pub(super) struct Unprocessed {
    pub(super) count: f64,
    /// The age of the oldest one.
    pub(super) age: f64,
    /// When the oldest one was published.
    pub(super) published: f64,
    /// The time since which the queue has processed no message.
    pub(super) idle_since: f64,
}

impl Unprocessed {
    /// Returns the time since which these messages are stuck, if they are.
    pub(super) fn stuck_since(
        &self,
        layout: &Layout<'_>,
        queue: Readings<'_>,
        redeliveries: &Counts<'_>,
    ) -> Option<f64> {
        if self.have_timed_out(layout, queue) {
            return Some(self.published);
        }

        let since = self.published.max(self.idle_since);
        let is_long = self.published + self.age - since >= WAIT;
        (is_long && redeliveries.events_after(since) > CHANCE_REDELIVERIES * self.count).then_some(since)
    }

    /// Whether the oldest message is older than the consumer timeout, and the queue has enforced that in its lifetime.
    fn have_timed_out(&self, layout: &Layout<'_>, Readings { measure, id }: Readings<'_>) -> bool {
        let Component::Queue(queue) = &layout.scenario.components[usize::from(id.0)] else { return false };
        let Some(timeout) = queue.effective_consumer_timeout() else { return false };
        let Some(times) = measure.cluster.mechanisms.get(&Mechanism::ConsumerTimeout(id)) else { return false };

        self.age >= timeout.as_secs_f64() && times.iter().any(|time| time.as_secs_f64() > self.published)
    }
}

/// Merges the `redeliveries` of the queue `subject` from the time `since` into one incident that lasts until the end of
/// the run. `incidents` are those of this queue.
pub(super) fn keep_open(subject: &str, since: f64, redeliveries: &Counts<'_>, incidents: &mut Vec<DegradedPeriod>) {
    // A backlog that does not end already reports these messages.
    if incidents.iter().any(|incident| incident.harm() == Harm::Backlog && incident.to_s.is_none()) {
        return;
    }

    let is_merged =
        |incident: &DegradedPeriod| incident.harm() == Harm::Redelivery && incident.to_s.is_none_or(|end| end > since);
    let merged = incidents.iter().filter(|incident| is_merged(incident));
    let start = merged.map(|incident| incident.from_s.unwrap_or(0.0)).fold(since, f64::min);

    if let Some(open) = redeliveries.until_end(Harm::Redelivery, subject, start) {
        incidents.retain(|incident| !is_merged(incident));
        incidents.push(open);
    }
}
