//! Decides whether a check on an alerting metric can be trusted when the simulated value meets its limits.
//!
//! A check with an upper limit on firings or notifications passes only if the rules were able to fire in the
//! simulation. A check with a lower limit counts only the firings that the faults caused and that would also occur in
//! production.

use gameday_engine::alerting::Alerting;
use language::layout::Layout;
use monitoring::alertmanager::Notification;
use monitoring::rules::{Alert, Evaluability, Status};
use sim_core::metric_value::Metric;
use sim_core::results::{DegradedPeriod, Verdict};

use super::{ALERT, DELAY, FIRED, FIRING_TIME, MESSAGES, PAGER, firing_time, paging, production_differences};
use crate::metrics::{Replication, detect_incidents};

/// The alerts and incidents of one replication.
pub(super) type AlertRun<'a> = (&'a Alerting, &'a [DegradedPeriod]);

/// Looks for a reason why a check on the alerting metric `metric` must not pass, even if the value meets the limits.
/// Returns the verdict to use instead, and the reason. `values` has one entry per replication that reported the metric.
pub(in crate::metrics) fn objection(
    layout: &Layout<'_>,
    metric: &Metric,
    (above, below): (Option<f64>, Option<f64>),
    values: &[f64],
    replications: &[Replication],
) -> Option<(Verdict, String)> {
    if ![ALERT, PAGER].contains(&metric.kind.as_str()) {
        return None;
    }
    let runs: Vec<AlertRun<'_>> = replications
        .iter()
        .filter_map(|replication| Some((replication.alerts.as_ref()?, detect_incidents(layout, replication))))
        .collect();
    if runs.is_empty() {
        return Some((Verdict::Inconclusive, "there are no alerting rules".to_owned()));
    }
    if (metric.kind.as_str(), metric.name.as_str()) == (PAGER, DELAY) {
        return paging::objection(layout, &runs, below?);
    }
    let is_met = |least: &f64| values.iter().sum::<f64>() / values.len() as f64 > *least;
    above.filter(is_met).and_then(|least| too_few(metric, &runs, least)).or_else(|| {
        let mut runs = runs.iter().filter(|_| below.is_some() || values.is_empty());
        runs.find_map(|run| blind_spot(metric, run)).map(|reason| (Verdict::Inconclusive, reason))
    })
}

fn rules<'a>(metric: &'a Metric, alerts: &'a Alerting) -> impl Iterator<Item = &'a Status> {
    alerts.seen.statuses.iter().filter(|status| metric.kind == PAGER || status.name == metric.subject)
}

/// Checks whether the alerts could fire in production even though the simulated value of `metric` is low or missing. If
/// they could, returns the reason.
fn blind_spot(metric: &Metric, (alerts, incidents): &AlertRun<'_>) -> Option<String> {
    let of_pager = metric.kind == PAGER;
    let is_firing = |status| alerts.of_rule(status).any(|alert| alert.firing_since.is_some() && alert.ended.is_none());
    let mut blind = rules(metric, alerts).filter_map(|status| {
        let doubt = match status.evaluability {
            Evaluability::Full => production_differences::silence_caveat(alerts, status, incidents),
            Evaluability::NotApplicable if of_pager => return None,
            other => return Some(format!("{} is {}: {}", status.name, other.label(), status.reasons.join("; "))),
        };
        let doubt = doubt.or_else(|| match metric.name.as_str() {
            MESSAGES => status.may_notify.clone(),
            FIRING_TIME if is_firing(status) => Some("it was still firing when the run ended".to_owned()),
            _ => None,
        });
        Some(format!("{}: {}", status.name, doubt?))
    });
    let first = blind.next()?;
    Some(match blind.count() {
        0 => first,
        count => format!("{first}; {count} more in alert_rules.csv"),
    })
}

/// Checks that `metric` still exceeds the lower limit `least` after two kinds of alert are excluded: those that also
/// fire without the faults, and those that might not fire in production. If it does not, returns a verdict and a
/// reason.
fn too_few(metric: &Metric, runs: &[AlertRun<'_>], least: f64) -> Option<(Verdict, String)> {
    let mut caused = 0.0;
    let mut certain = 0.0;
    let mut first_doubt = None;
    for (alerts, incidents) in runs {
        let mut all = Vec::new();
        let mut confirmed = Vec::new();
        for status in rules(metric, alerts) {
            let fired = alerts.of_rule(status).filter(|alert| alert.firing_since.is_some());
            for alert in fired.filter(|alert| !alerts.fires_without_fault(alert, incidents)) {
                all.push(alert);
                let muted = status.may_be_muted.clone().filter(|_| metric.kind == PAGER);
                match production_differences::confirmed(alerts, status, alert).err().or(muted) {
                    Some(doubt) => _ = first_doubt.get_or_insert(format!("{}: {doubt}", status.name)),
                    None => confirmed.push(alert),
                }
            }
        }
        caused += value(metric, alerts, &all)?;
        certain += value(metric, alerts, &confirmed)?;
    }
    if caused / runs.len() as f64 <= least {
        return Some((Verdict::Fail, "alerts that also fire without the faults are not detections".to_owned()));
    }
    first_doubt.filter(|_| certain / runs.len() as f64 <= least).map(|doubt| (Verdict::Inconclusive, doubt))
}

/// Recomputes a metric that counts firings or notifications as if only the alerts in `fired` had fired. `None` for
/// other metrics.
fn value(metric: &Metric, alerts: &Alerting, fired: &[&Alert]) -> Option<f64> {
    match metric.name.as_str() {
        FIRED => Some(fired.len() as f64),
        FIRING_TIME => Some(firing_time(alerts, fired)),
        MESSAGES => Some(alerts.seen.notifications.iter().filter(|sent| announces(alerts, sent, fired)).count() as f64),
        _ => None,
    }
}

/// Whether the notification `sent` contains one of the alerts in `fired`. The time must match too, because later alerts
/// can have the same labels.
fn announces(alerts: &Alerting, sent: &Notification, fired: &[&Alert]) -> bool {
    let is_during = |(from, to): (f64, f64)| (from..=to).contains(&sent.at.as_secs_f64());
    fired.iter().any(|alert| is_during(alerts.span(alert)) && sent.firing.binary_search(&alert.labels).is_ok())
}
