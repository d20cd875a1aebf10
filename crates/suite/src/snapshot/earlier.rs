//! Compares a test with a snapshot of release 0.2.0 or 0.3.0, by the rules of those releases.
//!
//! Such a snapshot has the means of the replications that the scenario states, and the incidents of the first. That of
//! 0.3.0 also has the seed, and for each number the range that another seed can give.

use std::collections::BTreeMap;

use gameday_analysis::assessment::IncidentRecord;
use sim_core::stats::mean;

use super::series::{self, BAD_REQUESTS, HARM, INCIDENT, INCIDENTS, Series};
use super::{Line, make_unique, rounded, split_range, verdicts};
use crate::execute::Judged;

/// The most incidents that a snapshot lists.
const INCIDENTS_MAX: usize = 8;
/// A snapshot of release 0.2.0 lacks this key, the harm, and all metrics but those of workloads.
const SEED: &str = "seed";

/// The differences between the `stored` lines and the test as it is `now`, verdicts first.
pub(super) fn compare(mut stored: Vec<Line>, now: &Judged, tolerance: f64) -> Vec<String> {
    let has_same_seed = stored.iter().find(|(key, _)| key == SEED).map(|(_, seed)| *seed == now.seed.to_string());
    let uses_ranges = has_same_seed == Some(false);
    let mut now = lines(now, has_same_seed.is_some());
    for side in [&mut stored, &mut now] {
        side.retain(|(key, _)| key != SEED && !(uses_ranges && (key == INCIDENTS || key.starts_with(INCIDENT))));
    }

    let mut unmatched: BTreeMap<&String, String> = now.iter().map(|(key, value)| (key, value.clone())).collect();
    let mut found = Vec::new();
    for (key, value) in &stored {
        let (value, range) = split_range(value).map_or((value.as_str(), None), |(value, range)| (value, Some(range)));
        match unmatched.remove(key).or_else(|| implied(key, value)) {
            Some(new) if is_close(value, &new, tolerance) => {}
            Some(new) if uses_ranges && range.is_some_and(|range| is_in_range(range, &new)) => {}
            Some(new) => found.push((key, format!("{key}: {value} → {new}"))),
            None => found.push((key, format!("removed: {key}: {value}"))),
        }
    }
    for (key, value) in &now {
        if unmatched.contains_key(key) && implied(key, value).as_ref() != Some(value) {
            found.push((key, format!("added: {key}: {value}")));
        }
    }

    let order = ["verdict", "check ", "condition ", "incident", HARM];
    found.sort_by_key(|(key, _)| order.iter().position(|start| key.starts_with(start)).unwrap_or(usize::MAX));
    found.into_iter().map(|(_, text)| text).collect()
}

/// The lines that release 0.3.0 would write, without their ranges. Unless `has_all`, those of release 0.2.0.
fn lines(judged: &Judged, has_all: bool) -> Vec<Line> {
    let stated = &judged.records[..judged.stated];
    let mut all = series::of_workloads(stated);
    all.retain(|series| !series.key.ends_with(BAD_REQUESTS));
    if has_all {
        all.extend(series::harm(stated));
        all.extend(series::of_system(stated));
    }

    let mut lines = incidents(judged);
    for Series { key, unit, values, .. } in all {
        let value = mean(values.into_iter().filter(|value| !value.is_nan()));
        if value.is_finite() {
            lines.push((key, format!("{} {unit}", rounded(value))));
        }
    }

    make_unique(lines.iter_mut().map(|(key, _)| key));
    [verdicts(judged, true), lines].concat()
}

/// The incidents of the first replication.
fn incidents(judged: &Judged) -> Vec<Line> {
    let found = series::incidents_of(&judged.records[0]);
    let mut listed: Vec<&IncidentRecord> = found.iter().take(INCIDENTS_MAX).collect();
    listed.sort_by(|a, b| a.from_s.unwrap_or(0.0).total_cmp(&b.from_s.unwrap_or(0.0)));

    let mut lines = vec![(INCIDENTS.to_owned(), found.len().to_string())];
    for IncidentRecord { harm, subject, from_s, to_s, size, .. } in listed {
        let from_s = from_s.unwrap_or(0.0);
        let end = to_s.map_or("to the end".to_owned(), |to_s| format!("for {} s", rounded(to_s - from_s)));
        let value = format!("at {from_s:.0} s {end}, {size} {}", harm.unit());
        lines.push((format!("{INCIDENT}{} of {subject}", harm.label()), value));
    }
    lines
}

/// The value of a line in a snapshot that lacks it. Harm that is not listed is zero.
fn implied(key: &str, value: &str) -> Option<String> {
    let (_, unit) = value.split_once(' ')?;
    key.starts_with(HARM).then(|| format!("0 {unit}"))
}

fn is_in_range((low, high): (f64, f64), new: &str) -> bool {
    let number = new.split(' ').next().and_then(|word| word.parse::<f64>().ok());
    number.is_some_and(|number| (low..=high).contains(&number))
}

/// Whether two values have the same words, and numbers that differ by at most the fraction `tolerance`.
fn is_close(old: &str, new: &str, tolerance: f64) -> bool {
    let agrees = |(old, new): (&str, &str)| match (old.parse::<f64>(), new.parse::<f64>()) {
        (Ok(old), Ok(new)) if (new - old).abs() <= tolerance * old.abs() => true,
        _ => old == new,
    };
    old.split(' ').count() == new.split(' ').count() && old.split(' ').zip(new.split(' ')).all(agrees)
}
