//! Models Alertmanager: routing, grouping, silences, inhibition and notification timing.
//!
//! Prometheus posts an alert repeatedly while it fires, and for a while after it resolves. Each alert follows the
//! routes of the [configuration](Config) and joins a group with the same `group_by` values. A group first notifies
//! `group_wait` after its first alert, or immediately if an alert is already older than that. It then notifies every
//! `group_interval`, if it has changed or `repeat_interval` has elapsed. An alert that fires and resolves between two
//! flushes is never reported as firing. Silences and inhibitions are applied at flush time, and an alert that resolves
//! while muted sends no notification.
//!
//! Source: Alertmanager 0.34, which removes a group as soon as all its alerts resolve, and recorded timelines of
//! 0.28.1, which keeps empty groups for up to 30 s. Not modelled: clustering, unreachable receivers, and the expiry of
//! notification log entries after twice the `repeat_interval`.

mod caveats;
mod config;
mod matchers;
mod redact;

use std::collections::{BTreeMap, BTreeSet};

pub use config::Config;
pub use matchers::Matchers;
pub use redact::extract;
use sim_core::{SimDuration, Time};

/// The labels of an alert and their values.
pub type Labels = BTreeMap<String, String>;

/// Decides which receivers are notified of which alerts. It has no clock, so [`advance`](Alertmanager::advance) it to
/// the current time before any other call.
#[derive(Clone, Debug)]
pub struct Alertmanager {
    config: Config,
    alerts: BTreeMap<Labels, Activity>,
    /// The alerts that can inhibit others, keyed by the inhibition rule's index and the alerts' values of that rule's
    /// `equal` labels.
    sources: BTreeMap<(usize, Vec<String>), Vec<Labels>>,
    silences: Vec<Silence>,
    groups: BTreeMap<GroupKey, Group>,
    /// The notification log: the last notification of each group on each channel of its receiver.
    notification_log: BTreeMap<(GroupKey, usize), SentNotification>,
}

/// An alert as Prometheus posts it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// The labels that identify the alert.
    pub labels: Labels,
    /// When the alert started firing.
    pub starts_at: Time,
    /// When the alert ends or ended. If `None`, it ends after `resolve_timeout` unless it is posted again.
    pub ends_at: Option<Time>,
}

/// Mutes the notifications of matching alerts for a period.
#[derive(Clone, Debug)]
pub struct Silence {
    /// Selects the alerts to mute.
    pub matchers: Matchers,
    /// When the silence starts.
    pub starts_at: Time,
    /// When the silence ends.
    pub ends_at: Time,
}

/// A message to a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// When it is sent.
    pub at: Time,
    /// The name of the receiver.
    pub receiver: String,
    /// The kind of integration, such as "pagerduty" or "slack".
    pub channel: String,
    /// The firing alerts, sorted by their labels.
    pub firing: Vec<Labels>,
    /// The alerts that have resolved since the last notification.
    pub resolved: Vec<Labels>,
}

/// The index of a route, and the group's values of its `group_by` labels.
type GroupKey = (usize, Labels);

/// The period in which an alert fires, according to what Prometheus has posted so far.
#[derive(Clone, Copy, Debug)]
struct Activity {
    from: Time,
    until: Time,
    /// Whether the end time comes from `resolve_timeout` rather than from a post.
    times_out: bool,
}

#[derive(Clone, Debug)]
struct Group {
    alerts: BTreeSet<Labels>,
    /// The time of the group's next flush.
    next: Time,
    has_flushed: bool,
}

#[derive(Clone, Debug)]
struct SentNotification {
    at: Time,
    firing: BTreeSet<Labels>,
    resolved: BTreeSet<Labels>,
}

impl Alertmanager {
    /// Creates an Alertmanager without alerts or silences.
    pub fn new(config: Config) -> Alertmanager {
        let (alerts, sources, silences, groups, notification_log) = Default::default();
        Alertmanager { config, alerts, sources, silences, groups, notification_log }
    }

    /// Descriptions of the settings in the configuration that are not modelled.
    pub fn left_out(&self) -> &[String] {
        &self.config.left_out
    }

    /// The shortest `group_interval` of all configured routes.
    pub(crate) fn shortest_interval(&self) -> SimDuration {
        self.config.routes.iter().map(|route| route.group_interval).min().unwrap_or(SimDuration::MAX)
    }

    /// Receives an alert that has started firing, is still firing, or has resolved.
    pub fn post(&mut self, now: Time, Alert { labels, starts_at, ends_at }: Alert) {
        let mut activity = Activity {
            from: starts_at,
            until: ends_at.unwrap_or(now + self.config.resolve_timeout),
            times_out: ends_at.is_none(),
        };
        if let Some(before) = self.alerts.get_mut(&labels) {
            activity = activity.merged_with(before, now);
            *before = activity;
        } else {
            self.alerts.insert(labels.clone(), activity);
            for (index, rule) in
                self.config.inhibitions.iter().enumerate().filter(|(_, rule)| rule.source.hold(&labels))
            {
                self.sources.entry((index, values_of(&labels, &rule.equal))).or_default().push(labels.clone());
            }
        }
        for id in self.config.routes_of(&labels) {
            let route = &self.config.routes[id];
            let new = || Group { alerts: BTreeSet::new(), next: now + route.group_wait, has_flushed: false };
            let group = self.groups.entry((id, route.group(&labels))).or_insert_with(new);
            if !group.alerts.contains(&labels) {
                group.alerts.insert(labels.clone());
            }
            if !group.has_flushed && activity.from + route.group_wait < now {
                group.next = now;
            }
        }
    }

    /// Adds a silence.
    pub fn silence(&mut self, silence: Silence) {
        self.silences.push(silence);
    }

    /// The time of the next group flush, which may send notifications.
    pub fn next_at(&self) -> Option<Time> {
        self.groups.values().map(|group| group.next).min()
    }

    /// Flushes all groups that are due by `now`, and returns their notifications in order.
    pub fn advance(&mut self, now: Time) -> Vec<Notification> {
        let mut sent = Vec::new();
        while let Some(at) = self.next_at().filter(|&at| at <= now) {
            let due = self.groups.iter().filter(|(_, group)| group.next == at).map(|(key, _)| key.clone());
            for key in due.collect::<Vec<_>>() {
                self.flush(at, key, &mut sent);
            }
        }
        sent
    }

    /// Flushes a group: sends the notifications that are due, and removes its resolved alerts.
    fn flush(&mut self, now: Time, key: GroupKey, sent: &mut Vec<Notification>) {
        let route = &self.config.routes[key.0];
        let group = self.groups.get_mut(&key).expect("a group that is due for a flush exists");
        let alerts = std::mem::take(&mut group.alerts);
        let (resolved, firing): (BTreeSet<_>, BTreeSet<_>) =
            alerts.into_iter().partition(|labels| self.alerts[labels].has_ended(now));
        group.alerts = firing.clone();
        group.next = now + route.group_interval;
        group.has_flushed = true;
        if group.alerts.is_empty() {
            self.groups.remove(&key);
        }

        let unmuted = |alerts: BTreeSet<Labels>| -> BTreeSet<Labels> {
            alerts.into_iter().filter(|labels| !self.is_muted(labels, now)).collect()
        };
        let current = SentNotification { at: now, firing: unmuted(firing), resolved: unmuted(resolved) };
        if current.firing.is_empty() && current.resolved.is_empty() {
            return;
        }
        for (index, channel) in self.config.receivers[&route.receiver].iter().enumerate() {
            let key = (key.clone(), index);
            if !current.needs_sending(self.notification_log.get(&key), channel.sends_resolved, route.repeat_interval) {
                continue;
            }
            if channel.sends_resolved || !current.firing.is_empty() {
                let resolved = current.resolved.iter().filter(|_| channel.sends_resolved);
                sent.push(Notification {
                    at: now,
                    receiver: route.receiver.clone(),
                    channel: channel.kind.clone(),
                    firing: current.firing.iter().cloned().collect(),
                    resolved: resolved.cloned().collect(),
                });
            }
            self.notification_log.insert(key, current.clone());
        }
    }

    /// Whether an alert is silenced or inhibited.
    fn is_muted(&self, labels: &Labels, now: Time) -> bool {
        let silenced =
            |silence: &Silence| silence.starts_at <= now && now < silence.ends_at && silence.matchers.hold(labels);
        self.silences.iter().any(silenced) || self.is_inhibited(labels, now)
    }

    fn is_inhibited(&self, labels: &Labels, now: Time) -> bool {
        self.config.inhibitions.iter().enumerate().filter(|(_, rule)| rule.target.hold(labels)).any(|(index, rule)| {
            // If this alert matches both the rule's source and target matchers, ignore inhibiting alerts that also
            // match both, so that it cannot inhibit itself.
            let is_source = rule.source.hold(labels);
            let mut sources = self.sources.get(&(index, values_of(labels, &rule.equal))).into_iter().flatten();
            sources.any(|source| !(is_source && rule.target.hold(source) || self.alerts[source].has_ended(now)))
        })
    }
}

/// A label's value; a missing one is empty.
fn value_of<'a>(labels: &'a Labels, name: &str) -> &'a str {
    labels.get(name).map_or("", String::as_str)
}

fn values_of(labels: &Labels, names: &[String]) -> Vec<String> {
    names.iter().map(|name| value_of(labels, name).to_owned()).collect()
}

impl Activity {
    fn has_ended(&self, now: Time) -> bool {
        self.until <= now
    }

    /// Merges this period with the earlier one of the same alert, if they overlap.
    fn merged_with(self, before: &Activity, now: Time) -> Activity {
        let covers = |at: Time| before.from < at && at < before.until;
        if !covers(self.from) && !covers(self.until) {
            return self;
        }
        // Keep the previous end time if it is later than the new one, and one of two conditions holds. Either the
        // previous end time has passed, or it was posted explicitly (not derived from `resolve_timeout`) and the newly
        // posted alert is still firing.
        let keeps_end =
            before.until > self.until && (before.has_ended(now) || !self.has_ended(now) && !before.times_out);
        Activity { from: self.from.min(before.from), until: if keeps_end { before.until } else { self.until }, ..self }
    }
}

impl SentNotification {
    /// Whether this notification must be sent to a channel whose last notification was `before`.
    fn needs_sending(
        &self,
        before: Option<&SentNotification>,
        sends_resolved: bool,
        repeat_interval: SimDuration,
    ) -> bool {
        let Some(before) = before else {
            return !self.firing.is_empty();
        };
        if self.firing.is_empty() {
            return !before.firing.is_empty();
        }
        !self.firing.is_subset(&before.firing)
            || sends_resolved && !self.resolved.is_subset(&before.resolved)
            || before.at + repeat_interval < self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: SimDuration = SimDuration::from_secs(60);

    fn at(minutes: u64) -> Time {
        Time::ZERO + MINUTE * minutes
    }

    fn alert(name: &str, from: u64, until: Option<u64>) -> Alert {
        let labels = Labels::from([("alertname".to_owned(), name.to_owned())]);
        Alert { labels, starts_at: at(from), ends_at: until.map(at) }
    }

    /// An Alertmanager with one receiver that has these integrations.
    fn with_channels(channels: &str) -> Alertmanager {
        let file = format!("route: {{ receiver: us, group_by: [alertname] }}\nreceivers: [{{ name: us, {channels} }}]");
        Alertmanager::new(file.parse().unwrap())
    }

    fn lines(sent: Vec<Notification>) -> Vec<String> {
        let names =
            |alerts: Vec<Labels>| alerts.into_iter().flat_map(Labels::into_values).collect::<Vec<_>>().join(" ");
        let line = |notification: Notification| {
            format!(
                "{} {}: {} | {}",
                notification.at,
                notification.channel,
                names(notification.firing),
                names(notification.resolved)
            )
        };
        sent.into_iter().map(line).collect()
    }

    /// The notifications sent while the alert `Down` is posted every minute from `from`, until it resolves at `until`.
    fn posted(alertmanager: &mut Alertmanager, from: u64, until: u64) -> Vec<String> {
        let mut sent = Vec::new();
        for minute in from..until {
            sent.extend(alertmanager.advance(at(minute)));
            alertmanager.post(at(minute), alert("Down", from, Some(minute + 4)));
        }
        sent.extend(alertmanager.advance(at(until)));
        alertmanager.post(at(until), alert("Down", from, Some(until)));
        lines(sent)
    }

    #[test]
    fn repeat_is_sent_at_the_first_flush_after_repeat_interval() {
        let mut pager = with_channels("pagerduty_configs: [{}]");
        // Four hours are exactly 48 flushes. The interval must be exceeded, so the 49th flush sends the repeat.
        assert_eq!(posted(&mut pager, 1, 300), ["1min30s pagerduty: Down | ", "4h6min30s pagerduty: Down | "]);
        assert_eq!(lines(pager.advance(at(400))), ["5h1min30s pagerduty:  | Down"]);
        assert_eq!(pager.next_at(), None);
    }

    #[test]
    fn alert_that_started_over_group_wait_ago_is_sent_at_once_but_group_interval_still_applies() {
        let mut pager = with_channels("pagerduty_configs: [{}]");
        pager.post(at(10), alert("Down", 5, None));
        assert_eq!(lines(pager.advance(at(10))), ["10min pagerduty: Down | "]);
        let mut other = alert("Down", 5, None);
        other.labels.insert("zone".to_owned(), "b".to_owned());
        pager.post(at(11), other);
        assert_eq!(pager.next_at(), Some(at(15)));
    }

    #[test]
    fn resolved_notifications_follow_send_resolved_per_channel() {
        let mut both = with_channels("pagerduty_configs: [{}], slack_configs: [{}]");
        assert_eq!(posted(&mut both, 0, 3), ["30s pagerduty: Down | ", "30s slack: Down | "]);
        assert_eq!(lines(both.advance(at(10))), ["5min30s pagerduty:  | Down"]);
        // Slack got no resolved notification, but is still notified when the alert fires again.
        assert_eq!(posted(&mut both, 10, 12), ["10min30s pagerduty: Down | ", "10min30s slack: Down | "]);
    }

    #[test]
    fn alert_that_resolves_while_silenced_sends_no_notification() {
        let mut pager = with_channels("pagerduty_configs: [{}]");
        assert_eq!(posted(&mut pager, 0, 8), ["30s pagerduty: Down | "]);
        pager.silence(Silence { matchers: "alertname=Down".parse().unwrap(), starts_at: at(8), ends_at: at(20) });
        assert_eq!(lines(pager.advance(at(30))), [""; 0]);
        // If the alert fires again soon, nothing is sent either, because the notification log still shows the alert as
        // firing.
        assert_eq!(posted(&mut pager, 30, 40), [""; 0]);
    }

    #[test]
    fn receiver_without_channels_gets_no_notifications() {
        assert_eq!(posted(&mut with_channels("labels: {}"), 0, 30), [""; 0]);
    }
}
