//! Alerting metrics: which alerts fired, the delay from incident to page, the receivers, and false alarms.
//!
//! An alert belongs to an incident if it fires during the incident or within ten minutes after it. In the second case
//! it is late, but not a false alarm.

use language::schema::Monitoring;
use monitoring::alertmanager::Notification;
use monitoring::rules::Alert;
use sim_core::Time;
use sim_core::figure::MetricValue;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::results::{Alarm, DegradedPeriod, Group, Notice, Series, Table};

use super::Replication;
use crate::monitor::{Alerts, Budget};

/// An alert that fires so many seconds after a trouble still belongs to it: five minutes of a window, and as much to wait.
const AFTER: f64 = 600.0;

/// The metrics of the pager, of each SLO and of each alert rule.
pub(super) fn figures(
    settings: &Monitoring,
    replication: &Replication,
    troubles: &[DegradedPeriod],
) -> Vec<MetricValue> {
    let (end, alerts) = (replication.end.as_secs_f64(), replication.alerts.as_ref());
    let told = alerts.into_iter().flat_map(|alerts| &alerts.notifications);
    // Other harm can last for hours, so a page for an outage in that time would look like a very late page for it.
    let has_requests = troubles.iter().any(|trouble| trouble.harm() == Harm::Requests);
    let paged_for = troubles.iter().filter(|trouble| !has_requests || trouble.harm() == Harm::Requests);
    let delay = paged_for.filter_map(|trouble| match notice(alerts?, trouble, end) {
        Notice::By(Alarm { paged_after_s, .. }) => paged_after_s,
        _ => None,
    });
    let delay = delay.reduce(f64::max).unwrap_or(f64::NAN);
    let pages = told.filter(|told| !told.firing.is_empty()).count();
    let mut list = vec![
        MetricValue::new("pager", "", "messages", "messages", pages as f64).counted(),
        MetricValue::new("pager", "", "delay", "s", delay).lower(),
    ];
    for (index, name) in settings.slos.keys().enumerate() {
        let left = alerts.and_then(|alerts| Some(alerts.budgets[index].left.last()?.1));
        let spent = left.map_or(f64::NAN, |left| 100.0 * (1.0 - left));
        list.push(MetricValue::new("objective", name, "budget_spent", "%", spent).lower());
    }
    let Some(alerts) = alerts else { return list };
    for name in &alerts.names {
        let figure = |metric: &str, unit, value| MetricValue::new("alert", name, metric, unit, value);
        let fired: Vec<(f64, f64)> = fired(alerts, name).map(|alert| span(alert, end)).collect();
        let for_nothing = fired.iter().filter(|fired| !troubles.iter().any(|trouble| is_about(fired, trouble))).count();
        list.push(figure("rang", "times", fired.len() as f64).counted());
        list.push(figure(metric::RANG_FOR_NOTHING, "times", for_nothing as f64).counted().lower().rare());
        list.push(figure("rang_for", "s", fired.iter().fold(0.0, |sum, (from, to)| sum + to - from)));
    }
    list
}

/// Puts down to each trouble who noticed it.
pub(super) fn notice_all(replication: &Replication, troubles: &mut [DegradedPeriod]) {
    let Some(alerts) = &replication.alerts else { return };
    let end = replication.end.as_secs_f64();
    troubles.iter_mut().for_each(|trouble| trouble.notice = notice(alerts, trouble, end));
}

/// What is left of each objective's budget, over time.
pub(super) fn budgets(replication: &Replication) -> Option<Series> {
    let budgets = &replication.alerts.as_ref().filter(|alerts| !alerts.budgets.is_empty())?.budgets;
    let group = |budget: &Budget| Group {
        subject: budget.name.clone(),
        t_s: budget.left.iter().map(|(at, _)| at.as_secs_f64()).collect(),
        values: vec![budget.left.iter().map(|(_, left)| 100.0 * left).collect()],
    };
    Some(Series::new("error_budget", "objective", &[("left", "%")], budgets.iter().map(group).collect()))
}

fn notice(alerts: &Alerts, trouble: &DegradedPeriod, end: f64) -> Notice {
    let from = trouble.from_s.unwrap_or(0.0);
    let about = alerts.all.iter().filter(|alert| alert.firing_since.is_some() && is_about(&span(alert, end), trouble));
    let (before, about): (Vec<_>, Vec<_>) = about.partition(|alert| span(alert, end).0 < from);
    let Some(first) = about.iter().min_by_key(|alert| alert.firing_since) else {
        return Notice::None(before.first().map(|alert| alert.labels["alertname"].clone()));
    };
    // Of these, while they fire: others with the same labels may follow.
    let tells = |told: &&Notification| {
        let is_while = |(from, to): (f64, f64)| (from..=to).contains(&told.at.as_secs_f64());
        about.iter().any(|alert| is_while(span(alert, end)) && told.firing.contains(&alert.labels))
    };
    let told = alerts.notifications.iter().find(tells);
    let after = |time: Time| (time.as_secs_f64() - from).max(0.0);
    Notice::By(Alarm {
        alert: first.labels["alertname"].clone(),
        after_s: first.firing_since.map_or(0.0, after),
        paged: told.map(|told| told.receiver.clone()).unwrap_or_default(),
        paged_after_s: told.map(|told| after(told.at)),
    })
}

fn fired<'a>(alerts: &'a Alerts, name: &'a str) -> impl Iterator<Item = &'a Alert> {
    alerts.all.iter().filter(move |alert| alert.firing_since.is_some() && alert.labels["alertname"] == name)
}

/// From when to when it fired, in seconds.
fn span(alert: &Alert, end: f64) -> (f64, f64) {
    let seconds = |time: Option<Time>| time.map_or(end, |time| time.as_secs_f64());
    (seconds(alert.firing_since), seconds(alert.ended))
}

fn is_about(&(from, to): &(f64, f64), trouble: &DegradedPeriod) -> bool {
    to > trouble.from_s.unwrap_or(0.0) && from < trouble.to_s.unwrap_or(f64::INFINITY) + AFTER
}

/// The alerts of the run and who was told, in the order in which they came; and what of the monitoring did not work.
pub(super) fn tables(replication: &Replication) -> Vec<Table> {
    let Some(alerts) = &replication.alerts else { return Vec::new() };
    let seconds = |time: Option<Time>| time.map_or_else(String::new, |time| time.as_secs_f64().to_string());
    let labels = |labels: &std::collections::BTreeMap<String, String>| {
        let others = labels.iter().filter(|(name, _)| *name != "alertname");
        others.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    };
    let row = |alert: &Alert| {
        let times = [Some(alert.pending_since), alert.firing_since, alert.ended].map(seconds);
        let name = alert.labels["alertname"].clone();
        let summary = alert.annotations.get("summary").or_else(|| alert.annotations.get("description"));
        let words = [name, labels(&alert.labels), alert.value.to_string(), summary.cloned().unwrap_or_default()];
        times.into_iter().chain(words).collect()
    };
    let names = |list: &[monitoring::alertmanager::Labels]| {
        list.iter().map(|labels| labels["alertname"].clone()).collect::<Vec<_>>().join(" ")
    };
    let pages = alerts.notifications.iter().map(|told| {
        let at = told.at.as_secs_f64().to_string();
        vec![at, told.receiver.clone(), told.channel.clone(), names(&told.firing), names(&told.resolved)]
    });
    let flaws = alerts.flaws.iter().map(|(of, flaw)| vec![of.clone(), flaw.clone()]);
    let tables = [
        Table::new(
            "alerts",
            "pending_s,firing_s,ended_s,alert,labels,value,summary",
            alerts.all.iter().map(row).collect(),
        ),
        Table::new("pages", "t_s,receiver,channel,firing,resolved", pages.collect()),
        Table::new("monitoring", "of,flaw", flaws.collect()),
    ];
    // That all has worked is no news.
    tables.into_iter().filter(|table| table.name != "monitoring" || !table.rows.is_empty()).collect()
}
