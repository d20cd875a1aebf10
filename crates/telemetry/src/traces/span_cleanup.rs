//! Prepares the stored spans for use: removes outlying dates, makes IDs unique, and sorts.

use std::collections::BTreeSet;
use std::ops::Range;

use sim_core::rng::hash_words;

use super::store::Store;
use super::{Dropped, Operation, Span};

const HOUR: u64 = 3_600_000_000_000;
/// One year, in nanoseconds.
pub(super) const YEAR: u64 = 365 * 24 * HOUR;

#[derive(Debug)]
pub(super) struct View {
    pub(super) spans: Vec<Span>,
    pub(super) kept_share: f64,
    pub(super) duplicates: u64,
    pub(super) oversized: u64,
    pub(super) outliers: Dropped,
}

impl View {
    pub(super) fn new(store: &Store, operations: &[Operation], window: Option<&Range<f64>>) -> View {
        let mut store = store.clone();
        store.compact();
        let mut spans = store.spans;
        if let Some(window) = window {
            keep_traces_that_start_in(window, &mut spans);
        }
        let (earliest, latest) = plausible_period(&spans);
        let mut outliers = Dropped::default();
        spans.retain(|span| {
            let is_plausible = span.end >= earliest && span.start <= latest;
            if !is_plausible {
                outliers.add(&operations[span.operation as usize].name);
            }
            is_plausible
        });
        for trace in spans.chunk_by_mut(|a, b| a.trace == b.trace) {
            separate_shared_ids(trace);
            trace.sort_unstable_by_key(|span| (span.start, span.id));
        }
        let kept_share = store.threshold.map_or(1.0, |threshold| threshold as f64 / u64::MAX as f64);
        View { spans, kept_share, duplicates: store.duplicates, oversized: store.oversized.len() as u64, outliers }
    }
}

/// `spans` must be sorted by trace.
fn keep_traces_that_start_in(window: &Range<f64>, spans: &mut Vec<Span>) {
    let start = |trace: &[Span]| trace.iter().map(|span| span.start).min().unwrap_or(0) as f64 / 1e9;
    let traces = spans.chunk_by(|a, b| a.trace == b.trace).filter(|trace| window.contains(&start(trace)));
    let kept = BTreeSet::from_iter(traces.map(|trace| trace[0].trace));
    spans.retain(|span| kept.contains(&span.trace));
}

/// Returns the range of plausible span start times. Spans outside it are outliers.
///
/// Spans more than a year from the median are ignored. The range covers the middle 98% of the rest, plus a margin on
/// each side. The margin is ten times the length of that middle part, but at least an hour and at most a year.
fn plausible_period(spans: &[Span]) -> (u64, u64) {
    let mut starts: Vec<u64> = spans.iter().map(|span| span.start).collect();
    starts.sort_unstable();
    let Some(&median) = starts.get(starts.len() / 2) else { return (0, u64::MAX) };
    starts.retain(|start| start.abs_diff(median) <= YEAR);
    let tail = starts.len() / 100;
    let first = starts[tail];
    let last = starts[starts.len() - 1 - tail];
    let margin = (10 * (last - first)).clamp(HOUR, YEAR);
    (first.saturating_sub(margin), last.saturating_add(margin))
}

/// Gives each span of a trace a unique ID. `trace` must be sorted by ID, then with server spans last, then by start.
///
/// With B3 propagation, a server span has the same ID as its client span. The server span gets a new ID, becomes a
/// child of the client span, and takes over that span's children.
fn separate_shared_ids(trace: &mut [Span]) {
    // For each server span that shared its client span's ID: the original ID, the start, the new ID and the process.
    let mut servers: Vec<(u64, u64, u64, u32)> = Vec::new();
    let mut clients: Vec<(u64, u32)> = Vec::new();
    for group in trace.chunk_by_mut(|a, b| a.id == b.id).filter(|group| group.len() > 1) {
        let first = group[0];
        clients.push((first.id, first.process));
        for span in &mut group[1..] {
            span.id = hash_words(&[first.id, span.start, u64::from(span.is_server)]).max(1);
            if span.is_server && !first.is_server {
                span.parent = first.id;
                servers.push((first.id, span.start, span.id, span.process));
            }
        }
    }
    for span in trace.iter_mut().filter(|_| !servers.is_empty()) {
        let from = servers.partition_point(|server| server.0 < span.parent);
        let shared = &servers[from..servers.partition_point(|server| server.0 <= span.parent)];
        let started = shared.partition_point(|server| server.1 <= span.start);
        let Some(&(id, _, server, process)) = shared.get(started.saturating_sub(1)) else { continue };
        let is_shared = span.id == hash_words(&[id, span.start, 1]).max(1);
        let is_in_client = span.process != process && clients.binary_search(&(id, span.process)).is_ok();
        if !is_shared && !is_in_client {
            span.parent = server;
        }
    }
}
