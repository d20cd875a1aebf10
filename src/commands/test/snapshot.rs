//! The snapshot of a test: its verdicts, its harm and its main metrics, as lines of `key: value`.

mod comparison;
mod metrics;

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context;
use gameday_analysis::assessment::IncidentRecord;
use gameday_syntax::tree::one_line;
use sim_core::format::{self, FormatError};

use super::discover::Test;
use super::execute::Judged;
use crate::args::TestArgs;

/// The end of a snapshot's file name. `gameday snapshot` uses plain `snap`.
pub(super) const EXTENSION: &str = "test.snap";
/// The most incidents that a snapshot lists.
const INCIDENTS_MAX: usize = 8;
/// The start of the key of a kind of harm.
const HARM: &str = "harm ";
/// The start of the keys of single incidents, which only the same seed repeats.
const INCIDENT: &str = "incident ";
/// A snapshot of release 0.2.0 lacks this key, the harm, and all metrics but those of workloads.
const SEED: &str = "seed";

/// A line of a snapshot, such as `users.latency.p99: 147 ms (139 to 158)`.
struct Entry {
    key: String,
    value: String,
    /// The values that other seeds can give.
    range: Option<(f64, f64)>,
}

impl Entry {
    fn exact((key, value): (String, String)) -> Entry {
        Entry { key, value, range: None }
    }

    fn parse(line: &str) -> Entry {
        let (key, value) = line.rsplit_once(": ").unwrap_or((line, ""));
        let (value, range) = split_range(value).map_or((value, None), |(value, range)| (value, Some(range)));
        Entry { key: key.to_owned(), value: value.to_owned(), range }
    }
}

fn split_range(text: &str) -> Option<(&str, (f64, f64))> {
    let (value, range) = text.strip_suffix(')')?.rsplit_once(" (")?;
    let (low, high) = range.split_once(" to ")?;
    Some((value, (low.parse().ok()?, high.parse().ok()?)))
}

/// The snapshot of a test that has run.
fn text(judged: &Judged) -> String {
    let seed = Entry::exact((SEED.to_owned(), judged.seed.to_string()));
    let mut harm = incidents(judged);
    harm.extend(metrics::harm(judged));

    document([vec![seed], verdicts(judged), harm, metrics::of_workloads(judged), metrics::of_system(judged)])
}

/// The same with the entries of release 0.2.0.
fn earlier_text(judged: &Judged) -> String {
    document([verdicts(judged), incidents(judged), metrics::of_workloads(judged)])
}

/// The incidents of the first replication.
fn incidents(judged: &Judged) -> Vec<Entry> {
    let found = judged.records[0].evidence.as_ref().map_or(&[][..], |evidence| &evidence.incidents);
    let mut listed: Vec<&IncidentRecord> = found.iter().take(INCIDENTS_MAX).collect();
    listed.sort_by(|a, b| a.from_s.unwrap_or(0.0).total_cmp(&b.from_s.unwrap_or(0.0)));

    let mut incidents = vec![Entry::exact(("incidents".to_owned(), found.len().to_string()))];
    incidents.extend(listed.into_iter().map(incident).map(Entry::exact));
    incidents
}

fn verdicts(Judged { assessment, .. }: &Judged) -> Vec<Entry> {
    let mut verdicts = vec![("verdict".to_owned(), assessment.verdict().label().to_owned())];
    for check in assessment.check_results() {
        verdicts.push((format!("check {}", reports::suite::requirement(&check)), check.verdict.label().to_owned()));
    }
    for condition in assessment.conditions() {
        let harm = condition.harm.map(|harm| format!(" {}", harm.id())).unwrap_or_default();
        let key = format!("condition {}{harm} {}", condition.kind.id(), condition.subject);
        verdicts.push((key.trim_end().to_owned(), condition.verdict.label().to_owned()));
    }
    verdicts.into_iter().map(Entry::exact).collect()
}

fn incident(incident: &IncidentRecord) -> (String, String) {
    let IncidentRecord { harm, subject, from_s, to_s, size, .. } = incident;
    let from_s = from_s.unwrap_or(0.0);
    let end = to_s.map_or("to the end".to_owned(), |to_s| format!("for {} s", rounded(to_s - from_s)));
    (format!("incident {} of {subject}", harm.label()), format!("at {from_s:.0} s {end}, {size} {}", harm.unit()))
}

/// The text of a snapshot. A key that repeats gets a number.
fn document(sections: impl IntoIterator<Item = Vec<Entry>>) -> String {
    let mut lines = vec![format!("format: {}", format::CURRENT)];
    let mut counts = BTreeMap::new();
    for section in sections.into_iter().filter(|section| !section.is_empty()) {
        lines.push(String::new());
        for Entry { key, value, range } in section {
            let count = *counts.entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
            let number = if count > 1 { format!(" ({count})") } else { String::new() };
            let ends = range.map(|(low, high)| [low, high].map(rounded)).filter(|[low, high]| low != high);
            let range = ends.map(|[low, high]| format!(" ({low} to {high})")).unwrap_or_default();
            lines.push(format!("{}{number}: {value}{range}", one_line(&key)));
        }
    }
    lines.join("\n") + "\n"
}

/// `value` with three significant digits, or more if its whole part has them.
fn rounded(value: f64) -> String {
    let decimals = if value == 0.0 { 0.0 } else { (2.0 - libm::log10(value.abs()).floor()).clamp(0.0, 6.0) };
    format!("{value:.*}", decimals as usize)
}

/// How `now` differs from the stored snapshot of `test`, verdicts first. `now` is `None` if the test no longer exists.
pub(super) fn differences(test: &Test, now: Option<&Judged>, args: &TestArgs) -> anyhow::Result<Vec<String>> {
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

    let mut stored = entries(&stored);
    let has_same_seed = stored.iter().find(|entry| entry.key == SEED).map(|entry| entry.value == now.seed.to_string());
    if args.update && has_same_seed != Some(true) {
        return Ok(vec!["the snapshot is of another seed or release".to_owned()]);
    }

    let mut now = entries(&if has_same_seed.is_some() { text(now) } else { earlier_text(now) });
    let uses_ranges = has_same_seed == Some(false);
    if uses_ranges {
        for entries in [&mut stored, &mut now] {
            entries
                .retain(|entry| ![SEED, "incidents"].contains(&entry.key.as_str()) && !entry.key.starts_with(INCIDENT));
        }
    }
    Ok(comparison::compare(&stored, &now, args.tolerance.fraction(), uses_ranges))
}

fn entries(text: &str) -> Vec<Entry> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(Entry::parse).filter(|entry| entry.key != "format").collect()
}

/// Makes the snapshot at `place` equal to `now`, if it is missing or `has_changed`. Returns what was done.
pub(super) fn update(place: &Path, now: Option<&Judged>, has_changed: bool) -> anyhow::Result<Option<&'static str>> {
    let done = match now {
        _ if !has_changed && place.exists() => return Ok(None),
        Some(judged) => crate::commands::snapshot::write(place, &text(judged)).map(|()| "wrote"),
        None => fs::remove_file(place).map(|()| "deleted"),
    };
    done.map(Some).with_context(|| format!("cannot update {}", place.display()))
}
