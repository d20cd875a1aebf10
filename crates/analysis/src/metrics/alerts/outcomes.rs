//! Decides the outcome of each alerting rule, and explains it.

use gameday_engine::alerting::Alerting;
use monitoring::rules::{Alert, Evaluability, Status};
use sim_core::alert::{AlertOutcome, AlertRule};
use sim_core::results::DegradedPeriod;

use super::production_differences;

pub(super) fn rule(alerts: &Alerting, status: &Status, incidents: &[DegradedPeriod]) -> AlertRule {
    let own: Vec<&Alert> = alerts.of_rule(status).collect();
    let fired = own.iter().copied().filter(|alert| alert.firing_since.is_some());
    let first = fired.min_by_key(|alert| (alerts.fires_without_fault(alert, incidents), alert.firing_since));
    let from_start =
        |alert: &Alert| alerts.holds_from_start(alert).then(|| "its condition holds from the start".to_owned());
    let (outcome, remark) = match (first, status.evaluability) {
        (Some(alert), _) if alerts.fires_without_fault(alert, incidents) => {
            (AlertOutcome::FiredWithoutFault, from_start(alert))
        }
        (Some(alert), _) => {
            let from_start = from_start(alert).filter(|_| alerts.control.is_none());
            (AlertOutcome::Fired, from_start.or_else(|| production_differences::incomplete(status, alert)))
        }
        (None, Evaluability::Full | Evaluability::Partial) => (
            AlertOutcome::Silent,
            production_differences::silence_caveat(alerts, status, incidents).or_else(|| closest(&own, status)),
        ),
        (None, Evaluability::NotApplicable) => (AlertOutcome::NotApplicable, None),
        (None, _) => (AlertOutcome::NotEvaluable, None),
    };
    let gaps = status.reasons.join("; ");
    let gaps = match outcome {
        AlertOutcome::NotEvaluable | AlertOutcome::NotApplicable => Some(gaps),
        _ => (!gaps.is_empty()).then(|| format!("a part was not evaluated: {gaps}")),
    };
    let mut rule = AlertRule::new(&status.name, outcome);
    rule.group.clone_from(&status.group);
    rule.severity.clone_from(&status.severity);
    rule.fired_s = first.map(|alert| alerts.span(alert).0);
    rule.partial = status.evaluability == Evaluability::Partial;
    rule.reason = remark.into_iter().chain(gaps).collect::<Vec<_>>().join("; ");
    rule
}

/// Describes how close a rule came to firing, by comparing the longest time that one of its alerts was pending with the
/// rule's `for` duration.
fn closest(pending: &[&Alert], status: &Status) -> Option<String> {
    let longest = pending.iter().filter_map(|alert| Some(alert.ended?.since(alert.pending_since))).max()?;
    Some(format!("pending for {longest} of the required {}", status.hold))
}
