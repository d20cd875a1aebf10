//! Writes the notes that tell the user what was assumed about the access logs, and which lines were ignored.

use std::collections::{BTreeMap, BTreeSet};

use super::Logs;
use super::duplicates::{Marks, Reason};
use super::duration_field_detection::quantile;
use super::period::ascending;
use super::record::Format;
use super::store::METHODS;
use super::summary::MAX_ROUTES;
use crate::ServiceName;

/// The maximum number of lines with outlying dates that a note lists.
const NAMED_LINES: usize = 5;

/// A number with a noun in the singular or plural.
fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", sim_core::digits::grouped(count), if count == 1 { "" } else { "s" })
}

impl Logs {
    /// Adds notes on how each file's duration fields were interpreted. Files with the same note are listed together.
    pub(super) fn field_notes(&self, notes: &mut Vec<String>) {
        let mut by_text: BTreeMap<&str, BTreeSet<u32>> = BTreeMap::new();
        for (number, stream) in (0..).zip(&self.streams) {
            let text = match stream.decision.as_ref().and_then(|decision| decision.note.as_deref()) {
                _ if stream.is_too_coarse() => {
                    "has durations in whole seconds, too coarse for a latency; log %D instead"
                }
                Some(note) => note,
                None if stream.origins.is_empty() => {
                    "has no duration, so it gives no latency; log $request_time (nginx) or %D (Apache), or name the \
                     fields with --log-format"
                }
                None => continue,
            };
            by_text.entry(text).or_default().insert(number);
        }
        for (text, streams) in by_text {
            let files = self.files(&streams);
            let first = streams.first().map(|stream| &*self.streams[*stream as usize].file);
            notes.push(format!("{}{files} {text}", if first == Some(&files) { "" } else { "each of " }));
        }
    }

    /// Notes on lines that are not counted as requests.
    pub(super) fn omission_notes(&self, notes: &mut Vec<String>) {
        if self.monitoring > 0 {
            notes.push(format!("left out {} of health checks and scrapes", counted(self.monitoring, "log line")));
        }
        if self.own_responses > 0 {
            let requests = counted(self.own_responses, "request");
            notes
                .push(format!("left out {requests} that the proxy answered by itself, such as redirects and refusals"));
        }
        if self.unrouted > 0 {
            let requests = counted(self.unrouted, "request");
            notes.push(format!("left out {requests} that failed at a frontend of HAProxy and reached no backend"));
        }
        if self.upgrades > 0 {
            let lines = counted(self.upgrades, "log line");
            notes.push(format!("left out {lines} of upgraded connections (status 101), such as WebSockets"));
        }
        for (format, (count, file)) in &self.connections {
            let advice =
                if *format == Format::HaProxy { "; use `option httplog`, which needs `mode http`" } else { "" };
            notes.push(format!(
                "left out {}, first in {file}, because these lines do not show requests{advice}",
                counted(*count, "TCP connection")
            ));
        }
        let Some(period) = &self.analysis().period else { return };
        let outliers = || self.store.entries.iter().enumerate().filter(|(_, entry)| !period.contains(entry));
        let place =
            |(_, entry): (usize, &super::Entry)| format!("{}:{}", self.streams[entry.stream as usize].file, entry.line);
        let places: Vec<String> = outliers().take(NAMED_LINES).map(place).collect();
        if !places.is_empty() {
            let range = period.range();
            let distances = outliers().map(|(_, entry)| (range.start - entry.time).max(entry.time - range.end));
            let nearest = distances.fold(f64::MAX, f64::min);
            let count: f64 = outliers().map(|(at, _)| f64::from(self.analysis().weights[at])).sum();
            notes.push(format!(
                "left out {} dated far from the rest: {}{}; the nearest is {} away",
                counted(count.round() as u64, "log line"),
                places.join(", "),
                if outliers().count() > NAMED_LINES { " and others" } else { "" },
                counted(nearest.round() as u64, "second")
            ));
        }
        if let Some(gap) = period.gap {
            notes.push(format!("the longest pause in the logs is {}", counted(gap as u64, "second")));
        }
    }

    /// Adds notes on duplicate requests that were dropped, and on logs whose traffic was summed.
    pub(super) fn duplicate_notes(&self, marks: &Marks, notes: &mut Vec<String>) {
        let mut by_reason: BTreeMap<Reason, (f64, [BTreeSet<u32>; 2])> = BTreeMap::new();
        let mut counted_streams = BTreeSet::new();
        for (at, entry) in self.store.entries.iter().enumerate() {
            let Some((reason, other)) = marks[at] else {
                counted_streams.insert(entry.stream);
                continue;
            };
            let (count, [dropped, kept]) = by_reason.entry(reason).or_default();
            *count += f64::from(self.analysis().weights[at]);
            dropped.insert(entry.stream);
            kept.insert(other);
        }
        for (reason, (count, [dropped, kept])) in by_reason {
            let evidence = match reason {
                Reason::Copy => "the same lines",
                Reason::SameId => "the same request IDs from another proxy",
                Reason::SameTraffic => "the same routes at the same times from another proxy",
            };
            notes.push(format!(
                "counted {} in {} once, because of {evidence} in {}",
                counted(count.round() as u64, "request"),
                self.files(&dropped),
                self.files(&kept)
            ));
        }
        let files: BTreeSet<_> = counted_streams.iter().map(|stream| &self.streams[*stream as usize].file).collect();
        if files.len() > 1 {
            let files = self.files(&counted_streams);
            notes.push(format!("added up the distinct requests in {files}, as logs of different replicas or periods"));
        }
    }

    /// Returns a warning if some of a service's log files cover only part of the analysed period, which lowers its mean
    /// request rate.
    pub(super) fn coverage_note(&self, services: &[Option<ServiceName>], marks: &Marks) -> Option<String> {
        let period = self.analysis().period.as_ref()?;
        let mut spans: BTreeMap<&str, (f64, f64)> = BTreeMap::new();
        let mut streams: BTreeMap<&Option<ServiceName>, BTreeSet<u32>> = BTreeMap::new();
        for (entry, _) in self.store.entries.iter().zip(marks).filter(|(_, mark)| mark.is_none()) {
            if period.contains(entry) {
                let span = spans.entry(self.file_of(entry.stream)).or_insert((entry.time, entry.time));
                *span = (span.0.min(entry.time), span.1.max(entry.time));
                streams.entry(&services[usize::from(entry.backend)]).or_default().insert(entry.stream);
            }
        }
        let range = period.range();
        let is_uneven = |streams: &&BTreeSet<u32>| {
            let files: BTreeSet<&str> = streams.iter().map(|stream| self.file_of(*stream)).collect();
            // Count the log files that cover each of nine evenly spaced times. Report a gap only if files are missing
            // at two or more of these times, because a single time can fall between rotated files.
            let open = Vec::from_iter((1..10).map(|tenth| {
                let time = range.start + (range.end - range.start) * f64::from(tenth) / 10.0;
                files.iter().filter(|file| (spans[**file].0..spans[**file].1 + 1.0).contains(&time)).count()
            }));
            let usual = quantile(&ascending(open.iter().map(|count| *count as f64).collect()), 0.8);
            usual == 0.0 || open.iter().filter(|count| (**count as f64) < 0.8 * usual).count() >= 2
        };
        let uneven = streams.values().find(is_uneven).filter(|_| spans.len() > 1)?;
        Some(format!(
            "the period is only partly covered by {}, which lowers the mean rate; use logs of the same period",
            self.files(uneven)
        ))
    }

    fn file_of(&self, stream: u32) -> &str {
        &self.streams[stream as usize].file
    }

    /// Adds notes on the size limits that the logs exceeded, such as the maximum number of routes.
    pub(super) fn limit_notes(&self, notes: &mut Vec<String>) {
        let routes = &self.analysis().routes;
        if routes.example.is_some() || self.store.has_collapsed {
            let example = routes.example.as_ref().map(|route| format!(", as in {route}")).unwrap_or_default();
            notes.push(format!("replaced path segments that have many different values with *{example}"));
        }
        if routes.over_limit > 0 {
            let rare = counted(routes.over_limit as u64, "rarer route");
            notes.push(format!("kept the {MAX_ROUTES} most frequent routes of the logs, and merged {rare} into /*"));
        }
        if self.unnamed > 0 {
            let requests = counted(self.unnamed, "request");
            notes.push(format!("the logs name too many different backends, so {requests} have no service"));
        }
        if self.store.level > 0 {
            notes.push(format!(
                "the request rate comes from all log lines, and the routes, failures and latency from a sample of {}",
                counted(self.store.entries.len() as u64, "line")
            ));
        }
        let is_grpc = |route: &&str| {
            let parts = route.trim_start_matches('/').split_once('/');
            parts.is_some_and(|(service, method)| service.contains('.') && method.starts_with(char::is_uppercase))
        };
        let grpc: Vec<bool> = self.store.routes.texts().iter().map(is_grpc).collect();
        let calls = || {
            let posts = self.store.entries.iter().filter(|entry| METHODS[usize::from(entry.method)] == "POST");
            posts.filter(|entry| grpc[usize::from(entry.route)])
        };
        if calls().next().is_some() && !calls().any(super::Entry::is_failure) {
            notes.push(
                "a failed gRPC call has HTTP status 200, so only a JSON log with grpc_status shows it".to_owned(),
            );
        }
    }
}
