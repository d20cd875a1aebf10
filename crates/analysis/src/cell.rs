//! Stores the metrics of one replication of one scenario configuration (a "cell" of a study) as text with a checksum.
//!
//! A cell is named by the replication number and a hash of the resolved scenario and its data files, not by its
//! position in a study. It can therefore be reused after an interruption, on another machine, or in a larger study.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};

use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use serde::{Deserialize, Serialize};
use sim_core::metric;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::rng::mix;

use crate::derived_metrics;
use crate::metrics::timeline::{self, Step};
use crate::simulation::Finished;

/// The results of one replication of one of the configurations that a study compares.
#[derive(Clone, Debug, PartialEq)]
pub struct Cell {
    /// Each metric's key and value. The key has three parts: the kind of object measured (such as `service`), that
    /// object's name, and the metric's name. Per-replica metrics and undefined values are omitted.
    pub figures: Vec<([String; 3], f64)>,
    /// A hash of the events that the replication executed.
    pub digest: u64,
    /// The number of simulation events executed.
    pub events: u64,
    /// The number of client requests.
    pub requests: u64,
    /// The request outcomes over time. Empty for every replication except the first.
    pub timeline: Vec<Step>,
}

/// The key under which one replication's results are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CellName {
    /// The fingerprint of the scenario that was run.
    pub point: Fingerprint,
    /// The index of the replication.
    pub replication: u32,
}

/// The hash of a scenario and its inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint(pub u64);

impl fmt::Display for CellName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:05}", self.point.0, self.replication)
    }
}

impl Fingerprint {
    /// The fingerprint of a scenario. It does not depend on the number of replications.
    pub fn of(loaded: &Loaded) -> Fingerprint {
        Fingerprint(loaded.identity())
    }
}

/// Mixes `text` into the hash `before`.
fn hash(before: u64, text: &str) -> u64 {
    let mut hash = before;
    // This crate is optimised for size, so an iterator would cost a call per byte.
    let mut bytes = text.as_bytes();
    while let [byte, rest @ ..] = bytes {
        hash = mix(hash ^ u64::from(*byte));
        bytes = rest;
    }
    hash
}

/// The names of the metrics in [`derived_metrics::fixed_replicas`].
const REPLICA_METRICS: [&str; 2] = [metric::REPLICAS_MEAN, metric::REPLICA_HOURS];
/// The tag that starts the last line of a replication's stored results. It marks the results as complete.
const END: &str = "end";
/// The tag that starts each line of the stored timeline. There is one such line per interval.
const STEP: &str = "step";
/// The tag of the line that holds the evidence as JSON. It is the first line of a record.
pub(crate) const EVIDENCE: &str = "evidence\t";

impl Cell {
    /// Collects the results of a finished replication for storage.
    pub fn new(metrics: Vec<MetricValue>, run: &Finished, replication: u32) -> Cell {
        let to_row = |MetricValue { metric: Metric { kind, subject, name, .. }, value, .. }: MetricValue| {
            (kind != "server" && !value.is_nan()).then_some(([kind, subject, name], value))
        };
        let metrics = metrics.into_iter().filter_map(to_row).collect();
        let timeline = if replication == 0 { timeline::from_replication(&run.replication) } else { Vec::new() };
        Cell { figures: metrics, digest: run.digest, events: run.events, requests: run.requests, timeline }
    }

    /// Parses results stored in the older format 1, which has a unit on each line and no timeline. Returns `None` if
    /// the text is damaged.
    pub fn parse_format1(text: &str) -> Option<Cell> {
        let text = text.strip_suffix('\n')?;
        let (body, end) = text.split_at(text.rfind('\n').map_or(0, |newline| newline + 1));
        let (end, checksum) = end.rsplit_once('\t')?;
        if checksum != format!("{:016x}", hash(0, body)) {
            return None;
        }
        let without_unit = |line| {
            let [kind, subject, name, _, value] = fields(line)?;
            Some(format!("{kind}\t{subject}\t{name}\t{value}\n"))
        };
        Cell::from_text(&with_checksum(body.lines().map(without_unit).collect::<Option<String>>()? + end))
    }

    /// The value of a stored or [derived](derived_metrics) metric. NaN if it is undefined in this replication.
    pub fn value(&self, metric: &Metric) -> f64 {
        derived_metrics::value(metric, &self.figures)
    }

    /// Returns the [`value`](Cell::value) of each of `metrics`, looking them up in one pass over the stored metrics.
    pub fn values(&self, metrics: &[Metric]) -> Vec<f64> {
        fn key(Metric { kind, subject, name, .. }: &Metric) -> [&str; 3] {
            [name, subject, kind]
        }
        let mut stored: BTreeMap<[&str; 3], f64> = metrics.iter().map(|metric| (key(metric), f64::NAN)).collect();
        // Iterate in reverse, so that if a metric is stored twice, its first value is the one kept.
        for ([kind, subject, name], value) in self.figures.iter().rev() {
            stored.entry([name, subject, kind]).and_modify(|found| *found = *value);
        }
        let value =
            |metric| if derived_metrics::is_derived(metric) { self.value(metric) } else { stored[&key(metric)] };
        metrics.iter().map(value).collect()
    }

    /// Adds the replica metrics that a scenario without a cluster does not report. Returns whether any were added.
    pub fn add_fixed_replicas(&mut self, scenario: &Scenario) -> bool {
        let mut missing = derived_metrics::fixed_replicas(scenario);
        let known = self.figures.iter().map(|(key, _)| key);
        let known: BTreeSet<_> = known.filter(|key| REPLICA_METRICS.contains(&key[2].as_str())).collect();
        // Add only the metrics that are not stored yet. A replication with no metrics at all exceeded the simulator's
        // limits, so it must stay empty.
        missing.retain(|(key, _)| !self.figures.is_empty() && !known.contains(key));
        let is_changed = !missing.is_empty();
        self.figures.extend(missing);
        is_changed
    }
}

impl Cell {
    /// Serialises the results as tab-separated text with a checksum. Each number is written in the shortest form that
    /// parses back to the same value.
    pub fn to_text(&self) -> String {
        with_checksum(self.lines())
    }

    pub(crate) fn lines(&self) -> String {
        let mut text = String::new();
        for (metric, value) in &self.figures {
            for part in metric {
                text.push_str(&escape(part));
                text.push('\t');
            }
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{value}");
        }
        for Step { end_s, ok, failed, p99_ms } in &self.timeline {
            let p99_ms = p99_ms.map_or_else(String::new, |value| value.to_string());
            let _ = writeln!(text, "{STEP}\t{end_s}\t{ok}\t{failed}\t{p99_ms}");
        }
        let _ = write!(text, "{END}\t{:016x}\t{}\t{}", self.digest, self.events, self.requests);
        text
    }

    /// Parses the output of `to_text`. Returns `None` if it is incomplete or damaged.
    pub fn from_text(text: &str) -> Option<Cell> {
        Cell::from_lines(strip_checksum(text)?)
    }

    /// Parses the output of `lines`, and skips the evidence that a [record](crate::record) puts before it.
    pub(crate) fn from_lines(whole: &str) -> Option<Cell> {
        let whole = if whole.starts_with(EVIDENCE) { whole.split_once('\n')?.1 } else { whole };
        let (body, end) = whole.split_at(whole.rfind('\n').map_or(0, |newline| newline + 1));
        let [END, digest, events, requests] = fields(end)? else { return None };
        let metric = |line: &str| {
            let [kind, subject, name, value] = fields(line)?;
            Some(([kind, subject, name].map(unescape), value.parse().ok()?))
        };
        let step = |line: &str| {
            let [_, end_s, ok, failed, p99_ms] = fields(line)?.map(|field| field.parse().ok());
            Some(Step { end_s: end_s?, ok: ok?, failed: failed?, p99_ms })
        };
        let (steps, metrics): (Vec<_>, Vec<_>) =
            body.lines().partition(|line| line.starts_with(STEP) && matches!(fields(line), Some([STEP, _, _, _, _])));
        Some(Cell {
            timeline: steps.into_iter().map(step).collect::<Option<_>>()?,
            figures: metrics.into_iter().map(metric).collect::<Option<_>>()?,
            digest: u64::from_str_radix(digest, 16).ok()?,
            events: events.parse().ok()?,
            requests: requests.parse().ok()?,
        })
    }
}

/// Appends a checksum to `text`.
pub fn with_checksum(text: String) -> String {
    format!("{text}\t{:016x}\n", hash(0, &text))
}

/// Removes the checksum from `text`. Returns `None` if it does not match.
pub fn strip_checksum(text: &str) -> Option<&str> {
    let (whole, checksum) = text.strip_suffix('\n')?.rsplit_once('\t')?;
    (checksum == format!("{:016x}", hash(0, whole))).then_some(whole)
}

fn fields<const N: usize>(line: &str) -> Option<[&str; N]> {
    let mut parts = line.split(['\t']);
    let mut fields = [""; N];
    for field in &mut fields {
        *field = parts.next()?;
    }
    parts.next().is_none().then_some(fields)
}

fn escape(text: &str) -> Cow<'_, str> {
    // As in `hash`, an iterator would cost a call per byte.
    let mut bytes = text.as_bytes();
    while let [byte, rest @ ..] = bytes
        && !matches!(byte, b'\\' | b'\t' | b'\n' | b'\r')
    {
        bytes = rest;
    }
    if bytes.is_empty() {
        return text.into();
    }

    text.replace('\\', "\\\\").replace('\t', "\\t").replace('\n', "\\n").replace('\r', "\\r").into()
}

fn unescape(text: &str) -> String {
    if !text.contains('\\') {
        return text.to_owned();
    }
    let mut plain = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        plain.push(match (c, c == '\\') {
            (_, true) => match chars.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                _ => '\\',
            },
            (c, false) => c,
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell() -> Cell {
        let metric = |subject: &str, value| (["service", subject, "latency.p99"].map(str::to_owned), value);
        let timeline = [Some(0.3), None].map(|p99_ms| Step { end_s: 0.5, ok: 2.0, failed: 0.0, p99_ms }).to_vec();
        Cell {
            figures: vec![metric("a\tb\\n\n", 0.1 + 0.2), metric("", 1e300)],
            digest: 7,
            events: 8,
            requests: 9,
            timeline,
        }
    }

    #[test]
    fn stored_results_round_trip_and_truncated_or_corrupt_text_is_rejected() {
        let text = cell().to_text();
        assert_eq!(Cell::from_text(&text), Some(cell()));
        for end in 0..text.len() {
            assert_eq!(Cell::from_text(&text[..end]), None, "cut at {end}");
        }
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] ^= 1;
            let changed = String::from_utf8(changed).expect("still ASCII");
            assert_eq!(Cell::from_text(&changed), None, "changed at {at}");
        }
    }
}
