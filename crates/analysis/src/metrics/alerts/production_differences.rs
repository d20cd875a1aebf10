//! Explains why a rule could fire in production although it is silent in the simulation, or the other way round.

use gameday_engine::alerting::Alerting;
use monitoring::rules::{Alert, History, Status};
use sim_core::Time;
use sim_core::results::DegradedPeriod;

/// Returns a caveat if the run's timing may have kept the rule from firing. That is the case if the rule might fire
/// more often in a longer run, or if the incidents began before the rule had enough history.
pub(super) fn silence_caveat(alerts: &Alerting, status: &Status, incidents: &[DegradedPeriod]) -> Option<String> {
    let end = alerts.end;
    let hold = status.hold;
    let History { lookback, complete_from, compares_periods, .. } = status.history;
    if Time::ZERO + hold >= end {
        return Some(format!("the run is too short for `for: {hold}`"));
    }
    let pending = || alerts.of_rule(status).filter(|alert| alert.firing_since.is_none());
    if let Some(since) = pending().filter(|alert| alert.ended.is_none()).map(|alert| alert.pending_since).min() {
        return Some(format!("pending for {} of the required {hold} when the run ended", end.since(since)));
    }
    let needs = format!("it needs {lookback} of history");
    let earliest = (complete_from + hold).since(Time::ZERO);
    if complete_from + hold > end {
        let why = if lookback.as_nanos() == 0 { "it is not evaluated in time" } else { &needs };
        return Some(format!("{why}, so the run must last at least {earliest}"));
    }
    // Early in the run, the rule's range selectors lack the history that they need. That matters only if the rule
    // compares two periods, or if its `for` timer may have started late as a result. In other cases nothing is missed,
    // because the first complete range covers all earlier events.
    let is_affected = compares_periods || pending().any(|alert| alert.pending_since <= complete_from);
    if lookback.as_nanos() > 0 && is_affected {
        let complete = complete_from.since(Time::ZERO);
        let starts = incidents.iter().map(|incident| incident.from_s.unwrap_or(0.0));
        let first = starts.chain(alerts.seen.first_change.map(Time::as_secs_f64)).fold(f64::INFINITY, f64::min);
        if first < complete.as_secs_f64() {
            return Some(format!("{needs}, so faults, releases and incidents must not start before {complete}"));
        }
        if alerts.traffic_varies_from.is_some_and(|from| from < complete_from) {
            return Some(format!("{needs} and the traffic varies, so `warm_up` must be at least {complete}"));
        }
    }
    let has_just_started = |incident: &DegradedPeriod| {
        let seen_s = incident.from_s.unwrap_or(0.0) + lookback.max(alerts.reaction).as_secs_f64();
        incident.to_s.is_none() && seen_s > end.as_secs_f64()
    };
    incidents.iter().any(has_just_started).then(|| "the run ends before it can see all of the last incident".to_owned())
}

/// Returns the time by which the rule would have fired in production too, or an error that says why it might not have.
///
/// If a range selector reaches back before the start of the run, it lacks the healthy samples that production would
/// have. Ratios and averages over that range therefore exaggerate an incident.
pub(super) fn confirmed(alerts: &Alerting, status: &Status, alert: &Alert) -> Result<Time, String> {
    if status.is_excessive {
        return Err(status.reasons.join("; "));
    }
    let Some(reason) = incomplete(status, alert) else { return Ok(alert.firing_since.unwrap_or(alerts.end)) };
    let at = status.history.complete_from + status.hold;
    if at <= alerts.end && alert.ended.is_none_or(|ended| at < ended) { Ok(at) } else { Err(reason) }
}

/// Returns a caveat if the condition of `alert` first held on a window that reaches before the start of the run.
pub(super) fn incomplete(status: &Status, alert: &Alert) -> Option<String> {
    let History { lookback, complete_from, .. } = status.history;
    (lookback.as_nanos() > 0 && alert.pending_since < complete_from)
        .then(|| format!("it fired before the run had the {lookback} of history that it needs"))
}
