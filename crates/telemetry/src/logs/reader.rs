//! Parses an access log line by line, and stores the logged requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::backend_names::{self, Candidate};
use super::duration_field_detection::Decision;
use super::log_format::Layout;
use super::record::{Format, Parsed, Record, Timing};
use super::store::{self, Entry, METHODS, Recent};
use super::{Logs, Stream, fields, text_formats, tokeniser};
use crate::error::OptionError;
use crate::{ReadOptions, route};

/// The number of requests that are buffered to infer which field is the duration, and its unit.
const EVIDENCE: usize = 10_000;
const MAX_BACKENDS: u16 = 5_000;
/// The maximum number of containers in a file whose formats are detected separately.
const MAX_CONTAINERS: usize = 1_000;
/// The length in bytes after which a route is cut.
const MAX_ROUTE_LENGTH: usize = 160;
/// A request ID that is repeated this often is ignored, because it is a fixed value and does not identify a request.
const MAX_REPEATS: u64 = 500;
const MAX_PINNED: usize = 200;

/// The state of the file that is being read.
#[derive(Debug, Default)]
pub(super) struct File {
    name: Arc<str>,
    layout: Option<Arc<Layout>>,
    is_w3c: bool,
    unit: Option<f64>,
    line: u64,
    /// The index into `Logs::streams` for each pair of log format and hashed container name.
    streams: BTreeMap<(Format, u64), u32>,
    /// The requests that are buffered until the duration field of their log has been inferred (see [`Decision`]).
    pending: Vec<(Entry, Timing)>,
    recent: Recent,
    /// The hash of the first request's line.
    first: Option<u64>,
    /// The time of the previous request.
    previous: f64,
    /// The format of the first line, and whether it was JSON.
    format: Option<(Format, bool)>,
    /// A buffer for routes and backends.
    scratch: String,
}

/// Whether `text` is an access log line in a format that is detected automatically.
pub(crate) fn is_line(text: &str) -> bool {
    Logs::default().line(text)
}

impl Logs {
    /// Starts a file. Fails if `options` are invalid.
    pub(crate) fn start_file(&mut self, file: &str, options: &ReadOptions) -> Result<(), OptionError> {
        self.decide();
        if options.duration_unit.is_some_and(|unit| !(unit > 0.0 && unit.is_finite())) {
            return Err(OptionError::InvalidDurationUnit);
        }
        let layout = options.log_format.as_deref().map(Layout::new).transpose()?.map(Arc::new);
        self.file = File { name: file.into(), layout, unit: options.duration_unit, ..File::default() };
        Ok(())
    }

    /// Sets the line number of the next line. The log reader cannot count lines itself, as it does not see blank lines
    /// or other kinds of record.
    pub(crate) fn set_line(&mut self, line: u64) {
        self.file.line = line.saturating_sub(1);
    }

    /// Reads the `#Fields:` line of a W3C log. Returns whether it can be used.
    pub(crate) fn set_fields(&mut self, fields: &str) -> bool {
        let layout = Layout::from_w3c(fields).map(Arc::new);
        self.file.is_w3c = layout.is_some();
        self.file.layout = layout.or(self.file.layout.take());
        self.file.is_w3c
    }

    /// Reads a line of text, and returns whether it is an entry of an access log.
    pub(crate) fn line(&mut self, text: &str) -> bool {
        self.file.line += 1;
        let (container, text) = tokeniser::container(text);
        // First parse the line without its leading timestamp, which container tools may have added. If that fails,
        // parse the whole line, because in a Classic Load Balancer log the timestamp is part of the entry.
        tokeniser::after_timestamp(text).is_some_and(|rest| self.payload(container, rest))
            || self.payload(container, text)
    }

    /// Reads a JSON line, and returns whether it is an entry of an access log.
    pub(crate) fn object(&mut self, value: &Value) -> bool {
        self.file.line += 1;
        // Also look for the log line inside the fields in which Docker's json-file driver and log shippers wrap it.
        let mut wrapped = ["log", "message", "textPayload"].into_iter().filter_map(|key| value.get(key)?.as_str());
        self.json("", value) || wrapped.any(|text| self.payload("", text.trim_ascii()))
    }

    /// Ends a file, and returns the name of its format.
    pub(crate) fn finish_file(&mut self) -> &'static str {
        self.decide();
        self.analysis.take();
        let File { format, is_w3c, .. } = std::mem::take(&mut self.file);
        match format {
            Some((Format::Combined, false)) if is_w3c => "IIS log",
            Some((Format::Combined, true)) => "nginx JSON log",
            Some((format, _)) => format.name(),
            None => "access log",
        }
    }

    fn payload(&mut self, container: &str, text: &str) -> bool {
        let parsed = match &self.file.layout {
            Some(layout) => layout.parse(text),
            None if text.starts_with('{') => None,
            None => text_formats::parse(text),
        };
        match parsed {
            Some(parsed) => self.add(parsed, container, store::hash_text(text), false),
            None => text.starts_with('{') && serde_json::from_str(text).is_ok_and(|value| self.json(container, &value)),
        }
    }

    fn json(&mut self, container: &str, value: &Value) -> bool {
        fields::parse(value).is_some_and(|parsed| self.add(parsed, container, store::hash_value(value), true))
    }

    /// Stores a parsed request, or only counts the line if it is another kind of entry. `hash` is the line's hash.
    /// Always returns `true`.
    fn add(&mut self, parsed: Parsed<'_>, container: &str, hash: u64, is_json: bool) -> bool {
        let (Parsed::Connection(format) | Parsed::Own(format) | Parsed::Request(Record { format, .. })) = parsed;
        self.file.format.get_or_insert((format, is_json));
        let Parsed::Request(record) = parsed else {
            match parsed {
                Parsed::Own(_) => self.own_responses += 1,
                _ => self.connections.entry(format).or_insert_with(|| (0, self.file.name.clone())).0 += 1,
            }
            return true;
        };
        if !self.window.admits(record.time) {
            return true;
        }
        self.file.scratch.clear();
        route::write_template(record.address, &mut self.file.scratch);
        if record.status == 101 {
            self.upgrades += 1;
        } else if route::is_monitoring(&self.file.scratch, record.agent) {
            self.monitoring += 1;
        } else if self.is_unrouted(&record) {
            self.unrouted += 1;
        } else {
            let mut entry = self.entry(&record, store::hash_text(container), hash);
            if self.store.keeps(&entry) {
                self.name(&mut entry, &record, container);
            }
            self.submit(entry, &record.timing);
        }
        true
    }

    /// Whether an HAProxy request ended at a frontend without being routed to a backend. A frontend that has been seen
    /// to have its own servers (a `listen` section) does not count.
    fn is_unrouted(&mut self, record: &Record<'_>) -> bool {
        let Some(has_server) = record.frontend_has_server else { return false };
        let name = store::hash_text(record.backends[0].1);
        if has_server && self.listeners.len() < usize::from(MAX_BACKENDS) {
            self.listeners.insert(name);
        }
        !has_server && !self.listeners.contains(&name)
    }

    /// Builds the stored entry for a request. Its route, backend and durations are filled in later.
    fn entry(&mut self, record: &Record<'_>, container: u64, hash: u64) -> Entry {
        let hash = store::mix(hash, container);
        // If the first line recurs and time jumps back, the file contains a second copy of itself. Treat the rest as a
        // separate log, so that it is later detected as a duplicate.
        if *self.file.first.get_or_insert(hash) == hash && record.time + 2.0 < self.file.previous {
            self.decide();
            self.file.streams.clear();
            self.file.recent = Recent::default();
        }
        let is_pinned = (record.time - self.file.previous).abs() > 3_600.0 && self.pinned < MAX_PINNED;
        self.pinned += usize::from(is_pinned);
        self.file.previous = record.time;
        let content = store::mix(hash, self.file.recent.add(hash));
        // Use only the `Root=` part of an `X-Amzn-Trace-Id`, because a load balancer prepends a field of its own.
        let id = record.id.split(';').find(|part| part.starts_with("Root=")).unwrap_or(record.id);
        let id = (id.len() >= 8).then(|| store::hash_text(id)).filter(|id| self.file.recent.add(*id) < MAX_REPEATS);
        let key = (record.format, if self.file.streams.len() < MAX_CONTAINERS { container } else { 0 });
        let stream = *self.file.streams.entry(key).or_insert_with(|| {
            self.streams.push(Stream {
                file: self.file.name.clone(),
                container,
                format: record.format,
                ..Stream::default()
            });
            self.streams.len() as u32 - 1
        });
        Entry {
            time: record.time,
            key: id.unwrap_or(content),
            content,
            line: u32::try_from(self.file.line).unwrap_or(u32::MAX),
            stream,
            status: record.status,
            method: METHODS.iter().position(|method| method.eq_ignore_ascii_case(record.method)).unwrap_or(0) as u8,
            has_id: id.is_some(),
            is_pinned,
            ..Entry::default()
        }
    }

    /// Sets the route and backend of `entry`. The route's text must already be in `self.file.scratch`.
    fn name(&mut self, entry: &mut Entry, record: &Record<'_>, container: &str) {
        let scratch = &mut self.file.scratch;
        if scratch.len() > MAX_ROUTE_LENGTH {
            scratch
                .truncate(scratch.as_bytes()[..MAX_ROUTE_LENGTH].iter().rposition(|byte| *byte == b'/').unwrap_or(0));
            scratch.push_str("/*");
        }
        if self.file.pending.is_empty() {
            self.store.limit_routes();
        }
        entry.route = self.store.routes.number(scratch, u16::MAX).unwrap_or(0);
        scratch.clear();
        for (kind, name) in record.backends {
            backend_names::append(scratch, kind, name);
        }
        backend_names::append(scratch, Candidate::Container, container);
        let backends = &mut self.store.backends;
        entry.backend = backends.number(scratch, MAX_BACKENDS).unwrap_or_else(|| {
            self.unnamed += 1 << self.store.level.min(32);
            backends.number("", u16::MAX).unwrap_or(0)
        });
    }

    /// Stores an entry, or buffers it until the duration field of its log has been inferred.
    fn submit(&mut self, entry: Entry, timing: &Timing) {
        if self.file.pending.is_empty() && self.streams[entry.stream as usize].decision.is_some() {
            self.store_entry(entry, timing);
        } else {
            self.file.pending.push((entry, *timing));
            if self.file.pending.len() >= EVIDENCE {
                self.decide();
            }
        }
    }

    /// Infers the duration fields and units from the buffered requests, then stores those requests.
    fn decide(&mut self) {
        let pending = std::mem::take(&mut self.file.pending);
        let mut by_stream: BTreeMap<u32, Vec<&Timing>> = BTreeMap::new();
        for (entry, timing) in &pending {
            by_stream.entry(entry.stream).or_default().push(timing);
        }
        for (stream, lines) in by_stream {
            self.streams[stream as usize].decision.get_or_insert_with(|| Decision::new(&lines, self.file.unit));
        }
        for (entry, timing) in &pending {
            self.store_entry(*entry, timing);
        }
    }

    fn store_entry(&mut self, mut entry: Entry, timing: &Timing) {
        let stream = &mut self.streams[entry.stream as usize];
        let Some(decision) = &stream.decision else { return };
        let ([total, upstream], is_start) = decision.apply(timing);
        let micros = |duration: super::record::Duration| {
            (duration.value * duration.origin.unit.unwrap_or(1.0) * 1e6 + 0.5) as u32
        };
        if !is_start {
            entry.lead = total.or(upstream).map_or(0, micros);
        }
        if let Some(duration) = upstream.or(total) {
            let known = stream.origins.iter().position(|origin| *origin == duration.origin);
            if known.is_none() {
                stream.origins.push(duration.origin);
            }
            entry.origin = u8::try_from(known.map_or(stream.origins.len(), |at| at + 1)).unwrap_or(u8::MAX);
            entry.latency = micros(duration);
            stream.latencies = (stream.latencies.0 + 1, stream.latencies.1 + u64::from(entry.latency == 0));
        }
        stream.has_fractions |= entry.time.fract() != 0.0;
        self.store.add(entry);
    }
}
