//! Finds the alerts that detected each incident, and the first notification of each alert.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use gameday_engine::alerting::Alerting;
use monitoring::alertmanager::{Labels, Notification};
use monitoring::rules::Alert;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;

/// An alert that fired.
pub(super) struct Firing<'a> {
    pub(super) alert: &'a Alert,
    /// The alert's index among all alerts of the replication.
    pub(super) index: usize,
    /// The index of the first notification that contains this alert.
    page: Option<usize>,
    fires_in_control: bool,
}

/// The alerts and incidents of a replication. Each alert's first notification is looked up in advance, so that the
/// notifications need not be searched again for each incident.
pub(super) struct Detections<'a> {
    pub(super) alerts: &'a Alerting,
    pub(super) incidents: &'a [DegradedPeriod],
    firings: Vec<Firing<'a>>,
    /// The starts of the incidents, in order.
    starts: Vec<f64>,
    has_outage: bool,
}

impl<'a> Detections<'a> {
    pub(super) fn new(alerts: &'a Alerting, incidents: &'a [DegradedPeriod]) -> Detections<'a> {
        let notifications = &alerts.seen.notifications;
        let mut sent: BTreeMap<&Labels, Vec<usize>> = BTreeMap::new();
        for (index, notification) in notifications.iter().enumerate() {
            notification.firing.iter().for_each(|labels| sent.entry(labels).or_default().push(index));
        }
        let firing = |(index, alert): (usize, &'a Alert)| {
            // Match only notifications sent while this alert fired: earlier and later alerts can have the same labels.
            let (from, to) = alerts.span(alert);
            let is_during = |at: &usize| (from..=to).contains(&notifications[*at].at.as_secs_f64());
            let page = sent.get(&alert.labels).and_then(|all| all.iter().copied().find(is_during));
            Firing { alert, index, page, fires_in_control: alerts.fires_in_control(alert) }
        };
        let fired = alerts.seen.all.iter().enumerate().filter(|(_, alert)| alert.firing_since.is_some());
        let mut starts: Vec<f64> = incidents.iter().filter_map(|incident| incident.from_s).collect();
        starts.order_by(f64::total_cmp);
        let has_outage = incidents.iter().any(|incident| incident.harm() == Harm::Requests);
        Detections { alerts, incidents, firings: fired.map(firing).collect(), starts, has_outage }
    }

    /// Whether this incident counts towards the time-to-page metric, `pager.delay`. If a run has outages (incidents of
    /// failed or slow requests), only the outages count. Other kinds of incident can last for hours. If they counted,
    /// the page for an outage could be mistaken for a very late page for one of them.
    pub(super) fn is_timed(&self, incident: &DegradedPeriod) -> bool {
        incident.harm() == Harm::Requests || !self.has_outage
    }

    /// Finds the alerts that belong to `incident`, split into those already firing when it started and those that fired
    /// later.
    ///
    /// An alert is excluded if its condition first held after the next incident had started.
    pub(super) fn alerts_of(&self, incident: &DegradedPeriod) -> (Vec<&Firing<'a>>, Vec<&Firing<'a>>) {
        let from = incident.from_s.unwrap_or(0.0);
        let to = incident.to_s.unwrap_or(f64::INFINITY);
        let next = self.starts.get(self.starts.partition_point(|start| *start <= to));
        let is_in_control = LazyCell::new(|| self.alerts.is_in_control(incident));
        let detects = |firing: &&Firing<'_>| {
            next.is_none_or(|next| firing.alert.pending_since.as_secs_f64() <= *next)
                && self.alerts.detects_given(firing.alert, incident, || firing.fires_in_control, || *is_in_control)
        };
        self.firings.iter().filter(detects).partition(|firing| self.alerts.span(firing.alert).0 < from)
    }

    /// The earliest notification that contains any of the alerts in `fired`.
    pub(super) fn first_page(&self, fired: &[&Firing<'_>]) -> Option<&'a Notification> {
        fired.iter().filter_map(|firing| firing.page).min().map(|index| &self.alerts.seen.notifications[index])
    }
}
