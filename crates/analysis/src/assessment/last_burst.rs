//! Finds the part of an open incident that has not yet recovered.
//!
//! For example, Chaos Monkey kills a pod at 14, 16 and 19 minutes, and each time three requests fail. Only together are
//! they enough for an incident, which then seems to last for five minutes. The system has recovered twice within it.

use gameday_engine::measure::Meter;
use gameday_engine::measure::chaos::InjectionRecord;
use sim_core::results::DegradedPeriod;

/// Narrows an open `incident` of the requests in `meter` to its last burst of bad requests.
///
/// Returns `None` unless the random faults in `draws` explain all its bad requests, and each burst begins with one.
/// A burst ends with `grace_s` seconds of only good requests.
pub(super) fn find(
    incident: &DegradedPeriod,
    meter: &Meter,
    draws: &[&InjectionRecord],
    grace_s: f64,
) -> Option<DegradedPeriod> {
    let from_s = incident.from_s.unwrap_or(0.0);
    let mut burst: Option<(f64, f64)> = None;
    let mut has_recovered = false;
    let mut good = 0;

    for (step, outcomes) in meter.steps.iter().zip(&meter.outcomes) {
        let end_s = step.end.as_secs_f64();
        let start_s = end_s - step.length.as_secs_f64();
        if end_s <= from_s {
            continue;
        }
        if outcomes.failed + outcomes.late + outcomes.overdue == 0 {
            good += outcomes.good;
            has_recovered = good > 0 && burst.is_some_and(|(_, last_s)| end_s - last_s >= grace_s);
            continue;
        }

        let ongoing = burst.filter(|_| !has_recovered);
        let explains = |record: &&InjectionRecord| {
            let since = if ongoing.is_some() { record.ended } else { Some(record.begun) };
            record.begun < step.end && since.is_none_or(|time| start_s <= time.as_secs_f64() + grace_s)
        };
        if !draws.iter().any(explains) {
            return None;
        }

        burst = Some((ongoing.map_or(start_s, |(first_s, _)| first_s), end_s));
        (good, has_recovered) = (0, false);
    }

    let (first_s, last_s) = burst.filter(|(first_s, _)| *first_s > from_s + grace_s)?;
    Some(DegradedPeriod { from_s: Some(first_s), to_s: has_recovered.then_some(last_s), ..incident.clone() })
}
