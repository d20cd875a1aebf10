//! The snapshot of a test: its verdicts, its incidents and a few metrics of each workload, as lines of `key: value`.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context;
use gameday_analysis::assessment::IncidentRecord;
use gameday_syntax::tree::one_line;
use sim_core::format::{self, FormatError};
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::stats::mean;

use super::discover::Test;
use super::execute::Judged;
use crate::args::TestArgs;

/// The end of a snapshot's file name. `gameday snapshot` uses plain `snap`.
pub(super) const EXTENSION: &str = "test.snap";
/// The most incidents that a snapshot lists.
const INCIDENTS_MAX: usize = 8;
/// The metrics of each workload, with their units.
const METRICS: [(&str, &str); 5] = [
    (metric::RATE, "req/s"),
    (metric::ERROR_RATE, "%"),
    (metric::DEGRADED_SHARE, "%"),
    (metric::LATENCY_P50, "ms"),
    (metric::LATENCY_P99, "ms"),
];

/// The snapshot of a test that has run.
pub(super) fn text(Judged { assessment, records, .. }: &Judged) -> String {
    let mut verdicts = vec![("verdict".to_owned(), assessment.verdict().label().to_owned())];
    for check in assessment.check_results() {
        verdicts.push((format!("check {}", reports::suite::requirement(&check)), check.verdict.label().to_owned()));
    }
    for condition in assessment.conditions() {
        let harm = condition.harm.map(|harm| format!(" {}", harm.id())).unwrap_or_default();
        let key = format!("condition {}{harm} {}", condition.kind.id(), condition.subject);
        verdicts.push((key.trim_end().to_owned(), condition.verdict.label().to_owned()));
    }
    let found = records[0].evidence.as_ref().map_or(&[][..], |evidence| &evidence.incidents);
    let mut listed: Vec<&IncidentRecord> = found.iter().take(INCIDENTS_MAX).collect();
    listed.sort_by(|a, b| a.from_s.unwrap_or(0.0).total_cmp(&b.from_s.unwrap_or(0.0)));
    let mut incidents = vec![("incidents".to_owned(), found.len().to_string())];
    incidents.extend(listed.into_iter().map(incident));
    let mut metrics = Vec::new();
    let is_rate = |[kind, _, name]: &&[String; 3]| kind == "workload" && name == metric::RATE;
    for [kind, workload, _] in records[0].cell.figures.iter().map(|(key, _)| key).filter(is_rate) {
        for (name, unit) in METRICS {
            let metric = MetricValue::new(kind, workload, name, unit, 0.0).metric;
            let values = records.iter().map(|record| record.cell.value(&metric));
            let value = mean(values.filter(|value| !value.is_nan()));
            metrics.extend(
                value.is_finite().then(|| (format!("{workload}.{name}"), format!("{} {unit}", rounded(value)))),
            );
        }
    }
    let sections = [verdicts, incidents, metrics].map(section);
    format!("format: {}\n\n{}", format::CURRENT, sections.join("\n"))
}

fn incident(incident: &IncidentRecord) -> (String, String) {
    let IncidentRecord { harm, subject, from_s, to_s, size, .. } = incident;
    let from_s = from_s.unwrap_or(0.0);
    let end = to_s.map_or("to the end".to_owned(), |to_s| format!("for {} s", rounded(to_s - from_s)));
    (format!("incident {} of {subject}", harm.label()), format!("at {from_s:.0} s {end}, {size} {}", harm.unit()))
}

/// The lines of a section. A key that repeats gets a number.
fn section(entries: Vec<(String, String)>) -> String {
    let mut counts = BTreeMap::new();
    let line = |(key, value): (String, String)| {
        let count = *counts.entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
        format!("{}{}: {value}\n", one_line(&key), if count > 1 { format!(" ({count})") } else { String::new() })
    };
    entries.into_iter().map(line).collect()
}

/// `value` with three significant digits, or more if its whole part has them.
fn rounded(value: f64) -> String {
    let decimals = if value == 0.0 { 0.0 } else { (2.0 - libm::log10(value.abs()).floor()).clamp(0.0, 6.0) };
    format!("{value:.*}", decimals as usize)
}

/// How `now` differs from the stored snapshot of `test`, verdicts first. `now` is `None` if the test no longer exists.
pub(super) fn differences(test: &Test, now: Option<&str>, args: &TestArgs) -> anyhow::Result<Vec<String>> {
    let place = test.snapshot.display();
    let stored = match fs::read(&test.snapshot) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(Vec::from_iter(test.needs_snapshot.then(|| format!("there is no snapshot at {place}"))));
        }
        read => read.and_then(sim_core::text::decode).with_context(|| format!("cannot read {place}"))?,
    };
    if let Err(newer @ FormatError::Newer(_)) = reports::snapshot::check_format(&stored) {
        return Err(newer).context(place.to_string());
    }
    let Some(now) = now else { return Ok(vec!["this snapshot belongs to no test".to_owned()]) };
    Ok(compare(&stored, now, args.tolerance.fraction()))
}

fn compare(stored: &str, now: &str, tolerance: f64) -> Vec<String> {
    let [stored, now] = [stored, now].map(entries);
    let value = |all: &[(&str, &str)], key: &str| all.iter().find(|own| own.0 == key).map(|own| own.1.to_owned());
    let mut found = Vec::new();
    for (key, old) in &stored {
        match value(&now, key) {
            Some(new) if is_close(old, &new, tolerance) => {}
            Some(new) => found.push((*key, format!("{key}: {old} → {new}"))),
            None => found.push((*key, format!("removed: {key}: {old}"))),
        }
    }
    let added = now.iter().filter(|(key, _)| value(&stored, key).is_none());
    found.extend(added.map(|(key, new)| (*key, format!("added: {key}: {new}"))));
    let rank =
        |key: &str| ["verdict", "check ", "condition ", "incident"].iter().position(|start| key.starts_with(start));
    found.sort_by_key(|(key, _)| rank(key).unwrap_or(usize::MAX));
    found.into_iter().map(|(_, text)| text).collect()
}

fn entries(text: &str) -> Vec<(&str, &str)> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| line.rsplit_once(": ").unwrap_or((line, ""))).filter(|(key, _)| *key != "format").collect()
}

/// Whether two values have the same words, and numbers that differ by at most the fraction `tolerance`.
fn is_close(old: &str, new: &str, tolerance: f64) -> bool {
    let agrees = |(old, new): (&str, &str)| match (old.parse::<f64>(), new.parse::<f64>()) {
        (Ok(old), Ok(new)) if (new - old).abs() <= tolerance * old.abs() => true,
        _ => old == new,
    };
    old.split(' ').count() == new.split(' ').count() && old.split(' ').zip(new.split(' ')).all(agrees)
}

/// Makes the snapshot at `place` equal to `now`, if it is missing or `has_changed`. Returns what was done.
pub(super) fn update(place: &Path, now: Option<&str>, has_changed: bool) -> anyhow::Result<Option<&'static str>> {
    let done = match now {
        _ if !has_changed && place.exists() => return Ok(None),
        Some(text) => crate::commands::snapshot::write(place, text).map(|()| "wrote"),
        None => fs::remove_file(place).map(|()| "deleted"),
    };
    done.map(Some).with_context(|| format!("cannot update {}", place.display()))
}
