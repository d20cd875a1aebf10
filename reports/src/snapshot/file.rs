//! Reads and writes snapshot files, and works out which metrics existed in the gameday version that wrote a file.
//!
//! A metric can be absent from a file because it was zero or not observed (such as `failed.timeout`), or because that
//! gameday version did not have it. If the metric appears in a later run, that is a regression in the first case and
//! harmless in the second. Version 3 of the file format therefore lists the metrics that a file omits.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::format::{self, FormatError};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Attention, Metric};
use sim_core::miss::Miss;
use sim_core::results::Results;

use crate::format1;

/// Returns the contents of a snapshot file: the format version, the names of the omitted metrics, and then
/// [`text`](super::text).
///
/// `possible` lists every metric that the scenario can report.
pub fn file_text(results: &Results, possible: &[Metric]) -> String {
    let reported: BTreeSet<_> = results.figures.iter().map(|value| (&value.metric.kind, &value.metric.name)).collect();
    let mut omitted: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for metric in possible.iter().filter(|metric| !reported.contains(&(&metric.kind, &metric.name))) {
        omitted.entry(&metric.kind).or_default().insert(&metric.name);
    }
    let lines =
        omitted.into_iter().map(|(kind, names)| format!("omitted {kind}: {}\n", Vec::from_iter(names).join(" ")));
    format!("format: {}\n{}{}", format::CURRENT, lines.collect::<String>(), super::text(results))
}

/// Returns the format version that a snapshot declares, if it declares one.
///
/// # Errors
///
/// If this gameday version cannot read the declared format.
pub fn check_format(text: &str) -> Result<Option<u32>, FormatError> {
    lines(text).find_map(|line| line.strip_prefix("format:")).map(format::parse).transpose()
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim)
}

/// Why a snapshot cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub(super) enum SnapshotError {
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error("line {number} is not part of a snapshot: {text}")]
    InvalidLine { number: usize, text: String },
}

/// A parsed snapshot.
#[derive(Debug, Default)]
pub(super) struct Snapshot<'a> {
    format: u32,
    pub(super) settings: BTreeMap<&'a str, &'a str>,
    /// The section, name, value and unit of each metric, in file order.
    pub(super) metrics: Vec<(&'a str, &'a str, f64, &'a str)>,
    sections: BTreeSet<&'a str>,
    /// The kind and name of each metric that the file reports or lists as omitted.
    mentioned: BTreeSet<(&'a str, &'a str)>,
}

impl<'a> Snapshot<'a> {
    pub(super) fn read(text: &'a str) -> Result<Snapshot<'a>, SnapshotError> {
        let marker = check_format(text)?;
        let mut snapshot = Snapshot::default();
        let mut section = None;
        for (number, line) in lines(text).enumerate().filter(|(_, line)| !line.is_empty()) {
            let invalid = || SnapshotError::InvalidLine { number: number + 1, text: line.to_owned() };
            if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                section = Some(name);
            } else if let Some(section) = section {
                let (name, rest) = line.split_once(' ').ok_or_else(invalid)?;
                let (value, unit) = rest.split_once(' ').unwrap_or((rest, ""));
                snapshot.metrics.push((section, name, value.parse().map_err(|_| invalid())?, unit));
                snapshot.sections.insert(section);
                snapshot.mentioned.insert((kind_of(section), name));
            } else {
                let (key, value) = line.split_once(':').ok_or_else(invalid)?;
                if let Some(kind) = key.strip_prefix("omitted ") {
                    snapshot.mentioned.extend(value.split_whitespace().map(|name| (kind, name)));
                } else if key != "format" {
                    snapshot.settings.insert(key, value.trim());
                }
            }
        }
        let has = |name| snapshot.mentioned.contains(&("run", name));
        snapshot.format = marker.unwrap_or(if has("requests") && !has(metric::GOOD_SHARE) { 1 } else { 2 });
        Ok(snapshot)
    }

    /// Whether this snapshot was written by a gameday version that did not yet have the metric. Returns false if that
    /// is uncertain.
    pub(super) fn predates(&self, section: &str, name: &str, possible: &[Metric]) -> bool {
        let kind = kind_of(section);
        if self.mentioned.contains(&(kind, name)) {
            return false;
        }
        // A gameday version that has these metrics always reports them or lists them as omitted. If the file does
        // neither, an older version wrote it.
        if is_about_incidents(name) || Miss::ALL.iter().any(|miss| miss.metric() == name) {
            return true;
        }
        // If the metric's whole section is new, the scenario has gained a service, fault or other entity. Do not
        // attribute such a metric to a gameday upgrade.
        let metric = possible.iter().find(|metric| metric.kind == kind && metric.name == name);
        let metric = metric.filter(|_| self.sections.contains(section));
        match self.format {
            1 => !format1::has_metric(kind, name),
            // Format 2 omits a request metric only if the metric is marked as rare, or if a related count in the file
            // is zero. Assume that any other missing request metric was added by an upgrade.
            2 => {
                ["run", "workload", "region", "service"].contains(&kind)
                    && metric.is_some_and(|metric| metric.attention != Attention::Rare)
            }
            _ => metric.is_some(),
        }
    }
}

fn is_about_incidents(name: &str) -> bool {
    [metric::INCIDENTS, metric::INCIDENTS_UNRECOVERED].contains(&name)
        || Harm::ALL.iter().any(|harm| harm.metric() == name)
}

/// Returns the kind in a section heading, such as `service` for `service web`.
fn kind_of(section: &str) -> &str {
    section.split_once(' ').map_or(section, |(kind, _)| kind)
}
