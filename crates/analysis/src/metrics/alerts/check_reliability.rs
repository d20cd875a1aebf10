//! Decides whether a check on an alerting metric can be trusted when the simulated value meets its limits.
//!
//! A check with an upper limit on firings or notifications passes only if the rules were able to fire in the
//! simulation. A check with a lower limit counts only the firings that the faults caused and that would also occur in
//! production.

use gameday_engine::alerting::Alerting;
use gameday_loader::layout::Layout;
use monitoring::alertmanager::Notification;
use monitoring::rules::{Alert, Evaluability, Status};
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Metric;
use sim_core::results::{DegradedPeriod, Verdict};
use sim_core::stats::mean;

use super::{ALERT, DELAY, FIRED, FIRING_TIME, MESSAGES, PAGER, firing_time, paging, production_differences};
use crate::incidents::detect_incidents;
use crate::metrics::Replication;

/// The alerts and incidents of one replication.
pub(super) type AlertRun<'a> = (&'a Alerting, &'a [DegradedPeriod]);

/// What one replication shows about how far a check on an alerting metric can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AlertSample {
    /// A verdict and its reason that apply whatever the value, as for an incident that never paged.
    objection: Option<(Verdict, String)>,
    /// Why the alerts could fire in production although they did not here.
    blind_spot: Option<String>,
    /// For a check with a lower limit, the part of the value that can be relied on.
    firings: Option<Firings>,
}

/// The value of a metric that counts firings or notifications, without some of the alerts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Firings {
    /// The value without the alerts that also fire without the faults.
    caused: f64,
    /// The value without those that might not fire in production either.
    certain: f64,
    /// Why the first such alert might not fire.
    doubt: Option<String>,
}

impl AlertSample {
    /// Examines a check on `metric` with the limits `above` and `below`. `None` unless it is an alerting metric.
    pub(crate) fn new(
        layout: &Layout<'_>,
        replication: &Replication,
        metric: &Metric,
        (above, below): (Option<f64>, Option<f64>),
    ) -> Option<AlertSample> {
        if ![ALERT, PAGER].contains(&metric.kind.as_str()) {
            return None;
        }
        let Some(alerts) = &replication.alerts else {
            let objection = Some((Verdict::Inconclusive, "there are no alerting rules".to_owned()));
            return Some(AlertSample { objection, ..AlertSample::default() });
        };
        let run = (alerts, detect_incidents(layout, replication));
        if (metric.kind.as_str(), metric.name.as_str()) == (PAGER, DELAY) {
            return Some(AlertSample { objection: paging::objection(layout, run, below?), ..AlertSample::default() });
        }
        let firings = above.and_then(|_| firings(metric, &run));
        Some(AlertSample { objection: None, blind_spot: blind_spot(metric, &run), firings })
    }

    /// Whether this replication fails the check whatever its value, for example because an incident never paged.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self.objection, Some((Verdict::Fail, _)))
    }

    /// Looks for a reason why the check must not pass, even if its value meets the limits. Returns the verdict to use
    /// instead, and the reason. `values` has one entry per replication that reported the metric.
    pub(crate) fn objection(
        samples: &[&AlertSample],
        (above, below): (Option<f64>, Option<f64>),
        values: &[f64],
    ) -> Option<(Verdict, String)> {
        let objections = samples.iter().filter_map(|sample| sample.objection.as_ref());
        if let Some(worst) = objections.min_by_key(|(verdict, _)| *verdict != Verdict::Fail) {
            return Some(worst.clone());
        }
        let is_met = |least: &f64| values.iter().sum::<f64>() / values.len() as f64 > *least;
        above.filter(is_met).and_then(|least| too_few(samples, least)).or_else(|| {
            let mut samples = samples.iter().filter(|_| below.is_some() || values.is_empty());
            samples.find_map(|sample| sample.blind_spot.clone()).map(|reason| (Verdict::Inconclusive, reason))
        })
    }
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

fn firings(metric: &Metric, (alerts, incidents): &AlertRun<'_>) -> Option<Firings> {
    let mut all = Vec::new();
    let mut confirmed = Vec::new();
    let mut first_doubt = None;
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
    Some(Firings {
        caused: value(metric, alerts, &all)?,
        certain: value(metric, alerts, &confirmed)?,
        doubt: first_doubt,
    })
}

/// Checks that the metric still exceeds the lower limit `least` after two kinds of alert are excluded: those that also
/// fire without the faults, and those that might not fire in production. If it does not, returns a verdict and a
/// reason.
fn too_few(samples: &[&AlertSample], least: f64) -> Option<(Verdict, String)> {
    let all: Vec<&Firings> = samples.iter().map(|sample| sample.firings.as_ref()).collect::<Option<_>>()?;
    if mean(all.iter().map(|firings| firings.caused)) <= least {
        return Some((Verdict::Fail, "alerts that also fire without the faults are not detections".to_owned()));
    }
    let doubt = all.iter().find_map(|firings| firings.doubt.clone())?;
    (mean(all.iter().map(|firings| firings.certain)) <= least).then_some((Verdict::Inconclusive, doubt))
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
