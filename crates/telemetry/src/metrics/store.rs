//! Stores the samples of the metric series that calibration can use. For unusable series, it keeps only the names.

use std::collections::{BTreeMap, BTreeSet};

use super::classify::{self, Class, Kind, Part, Unused};
use super::interval_amounts::Series;
use super::known_families::{Origin, Role};
use super::labels::{HINT, Labels};

/// Samples with a value or timestamp this large are dropped as corrupt, because their sums could overflow.
const LARGEST: f64 = 1e30;

/// The series of one metric family that share a label set, such as a histogram's count and buckets.
#[derive(Debug, Default)]
pub(super) struct Parts {
    pub(super) series: BTreeMap<Part, Series>,
    /// The index of the first file that contained these series.
    pub(super) file: usize,
}

impl Parts {
    /// Returns the series with the total event count: `_count`, or else the `+Inf` histogram bucket.
    pub(super) fn count(&self) -> Option<&Series> {
        self.series.get(&Part::Count).or_else(|| self.series.get(&Part::Bucket(f64::INFINITY.to_bits())))
    }

    /// Returns the series whose timestamps stand for this whole group: the event count if there is one, or else the
    /// first series.
    pub(super) fn main(&self) -> Option<&Series> {
        self.count().or_else(|| self.series.values().next())
    }
}

/// A metric with all its series.
#[derive(Debug)]
pub(super) struct Family {
    pub(super) kind: Kind,
    /// The metric name shown to the user. It is empty if the series are the result of a query expression.
    pub(super) name: String,
    pub(super) files: BTreeSet<String>,
    pub(super) members: BTreeMap<Labels, Parts>,
}

impl Family {
    /// The metric's name for messages, or its file names if it has no name.
    pub(super) fn title(&self) -> String {
        if self.name.is_empty() { self.source("") } else { self.name.clone() }
    }

    /// Describes where the data came from, as "name (unit) in files". An empty name or unit is left out.
    pub(super) fn source(&self, unit: &str) -> String {
        let files = super::import_notices::list(&self.files, 3);
        let unit = if unit.is_empty() { String::new() } else { format!(" ({unit})") };
        if self.name.is_empty() { format!("{files}{unit}") } else { format!("{}{unit} in {files}", self.name) }
    }
}

/// The metric series read from one file, or merged from all files.
#[derive(Debug, Default)]
pub(super) struct Store {
    /// The metric families, keyed by name and by whether the family is the result of a query expression.
    pub(super) families: BTreeMap<(String, bool), Family>,
    pub(super) unused: BTreeMap<Unused, BTreeSet<String>>,
}

impl Store {
    pub(super) fn reject(&mut self, name: &str, reason: Unused) {
        let names = self.unused.entry(reason).or_default();
        if !names.contains(name) {
            names.insert(name.to_owned());
        }
    }

    /// Adds samples to a series, dropping NaN, infinite and negative values as missing data.
    pub(super) fn add(&mut self, class: &Class, labels: Labels, mut series: Series, file: &str) {
        let is_expression = class.kind.origin == Origin::Expression;
        series.points.retain(|(time, value)| time.abs() < LARGEST && (0.0..LARGEST).contains(value));
        if series.points.is_empty() {
            return self.reject(if is_expression { file } else { &class.family }, Unused::NoData);
        }
        let family = self.families.entry((class.family.clone(), is_expression)).or_insert_with(|| Family {
            kind: class.kind,
            name: if is_expression { String::new() } else { class.family.clone() },
            files: BTreeSet::from([file.to_owned()]),
            members: BTreeMap::new(),
        });
        if family.kind.role != class.kind.role {
            return self.reject(&class.family, Unused::Unrelated);
        }
        let known = family.members.entry(labels).or_default().series.entry(class.part).or_default();
        known.points.extend(series.points);
        known.is_instant |= series.is_instant;
    }

    /// Removes the samples whose time is not wanted, and the series and families that are then empty.
    pub(super) fn retain(&mut self, is_wanted: &mut dyn FnMut(f64) -> bool) {
        self.families.retain(|_, family| {
            family.members.retain(|_, parts| {
                parts.series.values_mut().for_each(|series| series.points.retain(|(time, _)| is_wanted(*time)));
                parts.series.retain(|_, series| !series.points.is_empty());
                !parts.series.is_empty()
            });
            !family.members.is_empty()
        });
    }

    /// Moves the series of file number `file` into this store. `seconds` converts their timestamps, which are
    /// rounded to milliseconds as in Prometheus.
    pub(super) fn merge(&mut self, other: Store, file: usize, seconds: &dyn Fn(f64) -> f64) {
        for (reason, names) in other.unused {
            self.unused.entry(reason).or_default().extend(names);
        }
        for (key, Family { kind, name, files, members }) in other.families {
            let empty = Family { kind, name, files: BTreeSet::new(), members: BTreeMap::new() };
            let family = self.families.entry(key).or_insert(empty);
            family.files.extend(files);
            for (labels, parts) in members {
                let known = family.members.entry(labels).or_insert_with(|| Parts { series: BTreeMap::new(), file });
                for (part, mut series) in parts.series {
                    series.points.iter_mut().for_each(|point| point.0 = (seconds(point.0) * 1e3).round() / 1e3);
                    known.series.entry(part).or_default().merge(series);
                }
            }
        }
    }

    /// The families that have one of these roles.
    pub(super) fn with_roles(&self, roles: &[Role]) -> Vec<&Family> {
        self.families.values().filter(|family| roles.contains(&family.kind.role)).collect()
    }

    /// Classifies a series by its metric name or, if it has none, by its file name or column heading. An unusable
    /// series is recorded in `unused`.
    pub(super) fn classify(&mut self, name: Name<'_>, labels: &mut Labels, is_native: bool) -> Option<Class> {
        let (result, shown) = match name {
            Name::Metric(name) => (classify::named(name, labels, is_native), classify::family_of(name)),
            Name::Title { title, shown } => {
                labels.set(HINT, &classify::subject(title));
                (classify::nameless(title, labels, is_native), shown)
            }
        };
        let is_request = |kind: &str| ["server", "consumer"].iter().any(|end| kind.to_lowercase().ends_with(end));
        let result = result.and_then(|class| match labels.get("span_kind") {
            Some(kind) if !is_request(kind) => Err(Unused::ClientSide),
            _ => Ok(class),
        });
        result.map_err(|reason| self.reject(shown, reason)).ok()
    }
}

/// What a series is called.
#[derive(Clone, Copy)]
pub(super) enum Name<'a> {
    Metric(&'a str),
    /// A series without a metric name. `title` is its file stem or column heading, and `shown` is how import notes
    /// refer to it.
    Title {
        title: &'a str,
        shown: &'a str,
    },
}
