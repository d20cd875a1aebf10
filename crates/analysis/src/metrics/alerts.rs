//! Alerting metrics: which alerts fired, the delay from incident to page, the receivers, and false alarms.
//!
//! An alert belongs to an incident if it fires during the incident or within ten minutes after it, unless it [would
//! have fired anyway](gameday_engine::alerting). An alert that fires in those ten minutes is late, but not a false
//! alarm.

mod check_reliability;
mod detections;
mod outcomes;
mod paging;
mod production_differences;

use std::collections::BTreeMap;

use gameday_engine::alerting::Alerting;
use gameday_engine::monitor::Budget;
use gameday_loader::schema::Monitoring;
use monitoring::rules::{Alert, Evaluability};
use sim_core::logs::{AlertEpisode, Logs, MonitoringFlaw, Page};
use sim_core::metric_value::MetricValue;
use sim_core::order::Order;
use sim_core::results::{Alarm, DegradedPeriod, Group, Notice, Series};
use sim_core::{Time, metric};

pub(crate) use self::check_reliability::AlertSample;
use self::detections::Detections;
use super::Replication;

const ALERT: &str = "alert";
const PAGER: &str = "pager";
const DELAY: &str = "delay";
const MESSAGES: &str = "messages";
const FIRED: &str = "rang";
const FIRING_TIME: &str = "rang_for";

/// Computes the metrics of the pager (all notifications together), of each SLO and of each alert. An alert that cannot
/// be evaluated gets NaN values.
pub(crate) fn metrics(
    settings: &Monitoring,
    replication: &Replication,
    incidents: &[DegradedPeriod],
) -> Vec<MetricValue> {
    let alerts = replication.alerts.as_ref();
    let delay = alerts.and_then(|alerts| longest_delay(&Detections::new(alerts, incidents))).unwrap_or(f64::NAN);
    let notifications = alerts.into_iter().flat_map(|alerts| &alerts.seen.notifications);
    let pages = notifications.filter(|sent| !sent.firing.is_empty()).count();
    let mut list = vec![
        MetricValue::new(PAGER, "", MESSAGES, "messages", pages as f64).counted(),
        MetricValue::new(PAGER, "", DELAY, "s", delay).lower(),
    ];
    for (index, name) in settings.slos.keys().enumerate() {
        let left = alerts.and_then(|alerts| Some(alerts.seen.budgets[index].left.last()?.1));
        let spent = left.map_or(f64::NAN, |left| 100.0 * (1.0 - left));
        list.push(MetricValue::new("objective", name, "budget_spent", "%", spent).lower());
    }
    let Some(alerts) = alerts else { return list };
    let mut evaluated: BTreeMap<&str, Vec<&Alert>> = BTreeMap::new();
    for status in &alerts.seen.statuses {
        if matches!(status.evaluability, Evaluability::Full | Evaluability::Partial) {
            let own = alerts.of_rule(status);
            evaluated.entry(&status.name).or_default().extend(own.filter(|alert| alert.firing_since.is_some()));
        }
    }
    for name in &alerts.seen.names {
        let values = evaluated.get(name.as_str()).map_or([f64::NAN; 4], |fired| {
            let count = |counts: &dyn Fn(&Alert) -> bool| fired.iter().filter(|alert| counts(alert)).count() as f64;
            [
                fired.len() as f64,
                count(&|alert| !incidents.iter().any(|incident| alerts.detects(alert, incident))),
                firing_time(alerts, fired),
                count(&|alert| alerts.fires_without_fault(alert, incidents)),
            ]
        });
        list.extend(alert_metrics(name, values));
    }
    list
}

fn alert_metrics(name: &str, [fired, false_alarms, seconds, without_fault]: [f64; 4]) -> [MetricValue; 4] {
    let metric = |metric: &str, unit, value| MetricValue::new(ALERT, name, metric, unit, value);
    [
        metric(FIRED, "times", fired).counted(),
        metric(metric::RANG_FOR_NOTHING, "times", false_alarms).counted().lower().rare(),
        metric(FIRING_TIME, "s", seconds),
        metric(metric::FIRED_WITHOUT_FAULT, "times", without_fault).counted().lower().rare(),
    ]
}

/// Lists the metrics that the named alerts would report, with NaN values.
pub(crate) fn unmeasured(mut names: Vec<&str>) -> Vec<MetricValue> {
    names.order_by(Ord::cmp);
    names.dedup();
    names.into_iter().flat_map(|name| alert_metrics(name, [f64::NAN; 4])).collect()
}

fn firing_time(alerts: &Alerting, fired: &[&Alert]) -> f64 {
    fired.iter().map(|alert| alerts.span(alert)).fold(0.0, |sum, (from, to)| sum + to - from)
}

fn longest_delay(detections: &Detections<'_>) -> Option<f64> {
    let timed = detections.incidents.iter().filter(|incident| detections.is_timed(incident));
    let delays = timed.filter_map(|incident| match notice(detections, incident) {
        Notice::By(Alarm { paged_after_s, .. }) => paged_after_s,
        _ => None,
    });
    delays.reduce(f64::max)
}

/// Records for each incident which alert detected it.
pub(crate) fn notice_all(replication: &Replication, incidents: &mut [DegradedPeriod]) {
    let Some(alerts) = &replication.alerts else { return };
    let detections = Detections::new(alerts, incidents);
    let notices: Vec<Notice> = incidents.iter().map(|incident| notice(&detections, incident)).collect();
    incidents.iter_mut().zip(notices).for_each(|(incident, notice)| incident.notice = notice);
}

/// The remaining error budget of each SLO, over time.
pub(crate) fn budgets(replication: &Replication) -> Option<Series> {
    let budgets = &replication.alerts.as_ref().filter(|alerts| !alerts.seen.budgets.is_empty())?.seen.budgets;
    let group = |budget: &Budget| Group {
        subject: budget.name.clone(),
        t_s: budget.left.iter().map(|(at, _)| at.as_secs_f64()).collect(),
        values: vec![budget.left.iter().map(|(_, left)| 100.0 * left).collect()],
    };
    Some(Series::new("error_budget", "objective", &[("left", "%")], budgets.iter().map(group).collect()))
}

fn notice(detections: &Detections<'_>, incident: &DegradedPeriod) -> Notice {
    let from = incident.from_s.unwrap_or(0.0);
    let (earlier, new) = detections.alerts_of(incident);
    let Some(first) = new.iter().map(|firing| firing.alert).min_by_key(|alert| alert.firing_since) else {
        return Notice::None(earlier.first().map(|firing| firing.alert.labels["alertname"].clone()));
    };
    let sent = detections.first_page(&new);
    let after = |time: Time| (time.as_secs_f64() - from).max(0.0);
    Notice::By(Alarm {
        alert: first.labels["alertname"].clone(),
        after_s: first.firing_since.map_or(0.0, after),
        paged: sent.map(|sent| sent.receiver.clone()).unwrap_or_default(),
        paged_after_s: sent.map(|sent| after(sent.at)),
    })
}

/// Adds the alerts and notifications in order, each rule's outcome, and the problems with the rules.
pub(crate) fn add_logs(logs: &mut Logs, alerts: &Alerting, incidents: &[DegradedPeriod]) {
    for alert in &alerts.seen.all {
        let mut labels = alert.labels.clone();
        let summary = alert.annotations.get("summary").or_else(|| alert.annotations.get("description"));
        logs.alerts.push(AlertEpisode {
            alert: labels.remove("alertname").expect("every alert has a name"),
            labels,
            pending_s: alert.pending_since.as_secs_f64(),
            firing_s: alert.firing_since.map(Time::as_secs_f64),
            ended_s: alert.ended.map(Time::as_secs_f64),
            value: alert.value,
            summary: summary.cloned().unwrap_or_default(),
            without_fault: alerts.fires_without_fault(alert, incidents),
        });
    }

    let names =
        |list: &[monitoring::alertmanager::Labels]| list.iter().map(|labels| labels["alertname"].clone()).collect();
    for sent in &alerts.seen.notifications {
        logs.pages.push(Page {
            t_s: sent.at.as_secs_f64(),
            receiver: sent.receiver.clone(),
            channel: sent.channel.clone(),
            firing: names(&sent.firing),
            resolved: names(&sent.resolved),
        });
    }

    for status in &alerts.seen.statuses {
        logs.alert_rules.push(outcomes::rule(alerts, status, incidents));
    }
    for (subject, flaw) in &alerts.seen.warnings {
        logs.monitoring_flaws.push(MonitoringFlaw { subject: subject.clone(), flaw: flaw.clone() });
    }
}
