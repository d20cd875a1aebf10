//! The snapshot of a test: its verdicts, its harm and its main metrics, as lines of `key: value`.
//!
//! docs/reference/ci.md describes the file, and the rule by which a figure has changed.

mod earlier;
mod figure;
pub(super) mod series;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context;
use gameday_syntax::tree::one_line;
use sim_core::format::{self, FormatError};
use sim_core::results::Verdict;

use self::figure::Figure;
use self::series::{HARM, INCIDENT, Series};
use crate::Options;
use crate::discover::Test;
use crate::execute::Judged;

/// The end of a snapshot's file name. `gameday snapshot` uses plain `snap`.
pub(crate) const EXTENSION: &str = "test.snap";
/// The key of the size of the sample. The snapshots of earlier releases lack it.
const REPLICATIONS: &str = "replications";
const LEGEND: &str = "# A figure is the median of the replications that have it, and four in five lie within its range.\n\
    # Amounts cover one run.";

/// The key and the value of a line.
type Line = (String, String);

/// How a test differs from its snapshot.
#[derive(Default)]
pub struct Differences {
    /// One entry for each difference, verdicts first.
    pub changes: Vec<String>,
    /// The index of a replication that shows the first changed figure.
    pub example: Option<usize>,
    /// Whether an earlier release wrote the snapshot.
    pub is_earlier: bool,
    /// Whether the snapshot describes at most half the replications that the test has now, and so would miss more.
    pub is_smaller: bool,
}

impl Differences {
    fn of(change: Option<String>) -> Differences {
        Differences { changes: change.into_iter().collect(), ..Differences::default() }
    }
}

/// The text of the snapshot of a test that has run.
fn text(judged: &Judged) -> String {
    let size = judged.records.len();
    let mut sections = vec![verdicts(judged, false)];
    for section in series::sections(&judged.records) {
        let figures = section.iter().filter_map(|series| Some((series.key.clone(), Figure::of(series)?.to_string())));
        sections.push(figures.collect());
    }

    let mut text = format!("format: {}\n{REPLICATIONS}: {size}\n{LEGEND}\n", format::CURRENT);
    for section in sections.into_iter().filter(|section| !section.is_empty()) {
        text.push('\n');
        text.extend(section.iter().map(|(key, value)| format!("{key}: {value}\n")));
    }
    text
}

/// A condition that passes is listed only `with_passed`, because one replication with allowed harm adds it by chance.
fn verdicts(Judged { assessment, .. }: &Judged, with_passed: bool) -> Vec<Line> {
    let mut verdicts = vec![("verdict".to_owned(), assessment.verdict().label().to_owned())];
    for check in assessment.check_results() {
        verdicts.push((format!("check {}", reports::suite::requirement(&check)), check.verdict.label().to_owned()));
    }
    for condition in
        assessment.conditions().iter().filter(|condition| with_passed || condition.verdict != Verdict::Pass)
    {
        let harm = condition.harm.map(|harm| format!(" {}", harm.id())).unwrap_or_default();
        let key = format!("condition {}{harm} {}", condition.kind.id(), condition.subject);
        verdicts.push((key.trim_end().to_owned(), condition.verdict.label().to_owned()));
    }

    make_unique(verdicts.iter_mut().map(|(key, _)| key));
    verdicts
}

/// Puts each key on one line, and adds a number to a key that repeats.
fn make_unique<'a>(keys: impl Iterator<Item = &'a mut String>) {
    let mut counts = BTreeMap::new();
    for key in keys {
        let count = *counts.entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
        let number = if count > 1 { format!(" ({count})") } else { String::new() };
        *key = format!("{}{number}", one_line(key));
    }
}

/// `value` with three significant digits, or more if its whole part has them.
fn rounded(value: f64) -> String {
    let decimals = if value == 0.0 { 0.0 } else { (2.0 - libm::log10(value.abs()).floor()).clamp(0.0, 6.0) };
    format!("{value:.*}", decimals as usize)
}

/// Splits `147 ms (139 to 158)` into `147 ms` and the ends of its range.
fn split_range(text: &str) -> Option<(&str, (f64, f64))> {
    let (value, range) = text.strip_suffix(')')?.rsplit_once(" (")?;
    let (low, high) = range.split_once(" to ")?;
    Some((value, (low.parse().ok()?, high.parse().ok()?)))
}

/// How `now` differs from the stored snapshot of `test`. `now` is `None` if the test no longer exists.
pub fn differences(test: &Test, now: Option<&Judged>, options: &Options) -> anyhow::Result<Differences> {
    let place = test.snapshot.display();
    let stored = match fs::read(&test.snapshot) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(Differences::of(test.needs_snapshot.then(|| format!("there is no snapshot at {place}"))));
        }
        read => read.and_then(gameday_files::text::decode).with_context(|| format!("cannot read {place}"))?,
    };
    if let Err(newer @ FormatError::Newer(_)) = reports::snapshot::check_format(&stored) {
        return Err(newer).context(place.to_string());
    }
    let Some(now) = now else { return Ok(Differences::of(Some("this snapshot belongs to no test".to_owned()))) };

    let mut stored = lines(&stored);
    let tolerance = options.tolerance.fraction();
    let size = stored.iter().find(|(key, _)| key == REPLICATIONS).and_then(|(_, size)| size.parse().ok());
    let Some(size) = size.filter(|size| *size > 0) else {
        return Ok(Differences {
            changes: earlier::compare(stored, now, tolerance),
            is_earlier: true,
            ..Differences::default()
        });
    };

    stored.retain(|(key, _)| key != REPLICATIONS);
    Ok(Differences { is_smaller: 2 * size <= now.records.len(), ..compare((&stored, size), now, tolerance) })
}

fn lines(text: &str) -> Vec<Line> {
    let mut found = Vec::new();
    for line in text.lines().map(str::trim) {
        let (key, value) = line.rsplit_once(": ").unwrap_or((line, ""));
        if !line.is_empty() && !line.starts_with("# ") && key != "format" {
            found.push((key.to_owned(), value.to_owned()));
        }
    }
    found
}

/// Compares the `stored` lines, which describe `size` replications, with the test as it is `now`.
fn compare((stored, size): (&[Line], usize), now: &Judged, tolerance: f64) -> Differences {
    let verdicts = verdicts(now, false);
    let all: Vec<Series> = series::sections(&now.records).into_iter().flatten().collect();
    let mut unmatched: BTreeMap<&String, &String> = stored.iter().map(|(key, value)| (key, value)).collect();

    let mut found = Differences::default();
    for (key, new) in &verdicts {
        match unmatched.remove(key) {
            Some(old) if old == new => {}
            Some(old) => found.changes.push(format!("{key}: {old} → {new}")),
            None => found.changes.push(format!("added: {key}: {new}")),
        }
    }

    for series in &all {
        let key = &series.key;
        let Some(new) = Figure::of(series) else { continue };
        let line = unmatched.remove(key);
        let old = line.and_then(|line| Figure::parse(line, size));
        let change = match (line, &old) {
            (Some(line), Some(old)) => old.moved_to(series, tolerance).map(|to| (format!("{key}: {line} → {new}"), to)),
            (Some(line), None) => Some((format!("{key}: {line} → {new}"), new.median())),
            (None, _) if key.starts_with(INCIDENT) || !new.is_more_than_chance(size) => None,
            (None, _) if series.is_harm => Some((format!("{key}: none → {new}"), new.median())),
            (None, _) => Some((format!("added: {key}: {new}"), new.median())),
        };
        if let Some((text, value)) = change {
            found.changes.push(text);
            found.example = found.example.or_else(|| series.nearest(value));
        }
    }

    let of_harm: BTreeSet<&String> = all.iter().filter(|series| series.is_harm).map(|series| &series.key).collect();
    for (key, line) in stored.iter().filter(|(key, _)| unmatched.contains_key(key)) {
        match Figure::parse(line, size) {
            Some(old) if key.starts_with(INCIDENT) || !old.is_more_than_chance(now.records.len()) => {}
            _ if key.starts_with(HARM) || of_harm.contains(key) => found.changes.push(format!("{key}: {line} → none")),
            _ => found.changes.push(format!("removed: {key}: {line}")),
        }
    }
    found
}

/// Makes the snapshot at `place` equal to `now`, if it is missing or `has_changed`. Returns what was done.
pub fn update(place: &Path, now: Option<&Judged>, has_changed: bool) -> anyhow::Result<Option<&'static str>> {
    let cannot = || format!("cannot update {}", place.display());
    gameday_store::whole_file::remove_abandoned(place).with_context(cannot)?;
    let done = match now {
        _ if !has_changed && place.exists() => return Ok(None),
        Some(judged) => crate::snapshot_file::write(place, &text(judged)).map(|()| "wrote"),
        None => fs::remove_file(place).map(|()| "deleted"),
    };
    done.map(Some).with_context(cannot)
}
