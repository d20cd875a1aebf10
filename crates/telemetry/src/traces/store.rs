//! Stores a bounded number of spans.
//!
//! If not all traces fit, those whose IDs have the lowest hashes are kept. The choice therefore does not depend on the
//! order of the input.

use std::collections::BTreeSet;

use super::Span;

/// A flag bit that marks a span's process or operation index as provisional, for files that define those after the
/// spans.
pub(super) const PENDING: u32 = 1 << 31;
/// The maximum number of spans that are kept.
const MAX_SPANS: usize = 500_000;
/// The maximum number of spans in one trace. A larger trace would displace too many others.
pub(super) const MAX_TRACE_SPANS: usize = 100_000;

#[derive(Clone, Debug)]
pub(super) struct Store {
    pub(super) spans: Vec<Span>,
    pub(super) limit: usize,
    /// To stay within `limit`, a trace is dropped if the hash of its ID is at least this value. `None` while all traces
    /// fit.
    pub(super) threshold: Option<u64>,
    /// The traces that have more than [`MAX_TRACE_SPANS`] spans.
    pub(super) oversized: BTreeSet<u64>,
    pub(super) duplicates: u64,
    /// Spans from this position in `spans` onwards may still have a provisional (`PENDING`) process index.
    first_without_process: usize,
    /// Spans from this position in `spans` onwards may still have a provisional (`PENDING`) operation index.
    first_without_operation: usize,
}

impl Default for Store {
    fn default() -> Self {
        Store {
            spans: Vec::new(),
            limit: MAX_SPANS,
            threshold: None,
            oversized: BTreeSet::new(),
            duplicates: 0,
            first_without_process: 0,
            first_without_operation: 0,
        }
    }
}

impl Store {
    pub(super) fn accepts(&self, trace: u64) -> bool {
        self.threshold.is_none_or(|threshold| trace < threshold) && !self.oversized.contains(&trace)
    }

    pub(super) fn push(&mut self, span: Span) {
        if self.accepts(span.trace) {
            self.spans.push(span);
        }
        if self.spans.len() > self.limit + self.limit / 10 {
            self.compact();
        }
    }

    /// Sorts by trace and ID, with server spans last, and removes duplicates and the traces that do not fit.
    pub(super) fn compact(&mut self) {
        // Compare start times in microseconds, the precision of Jaeger and Zipkin, so that their copies of an OTLP span
        // count as duplicates.
        let identity = |span: &Span| (span.trace, span.id, span.is_server, span.start / 1_000);
        self.spans.sort_unstable_by_key(|span| (identity(span), !span.end));
        let before = self.spans.len();
        self.spans.dedup_by_key(|span| identity(span));
        self.duplicates += (before - self.spans.len()) as u64;
        let mut kept = 0;
        for trace in self.spans.chunk_by(|a, b| a.trace == b.trace) {
            if trace.len() > MAX_TRACE_SPANS {
                self.oversized.insert(trace[0].trace);
            } else if kept + trace.len() > self.limit {
                self.threshold = Some(trace[0].trace);
                break;
            } else {
                kept += trace.len();
            }
        }
        let mut spans = std::mem::take(&mut self.spans);
        spans.retain(|span| self.accepts(span.trace));
        self.spans = spans;
        (self.first_without_process, self.first_without_operation) = (0, 0);
    }

    /// Replaces each span's provisional process index by the final index from `resolve`. Removes the span if `resolve`
    /// returns `None`.
    pub(super) fn resolve_processes(&mut self, resolve: &dyn Fn(usize) -> Option<u32>) {
        let mut kept = self.first_without_process;
        for index in self.first_without_process..self.spans.len() {
            let span = self.spans[index];
            let is_pending = span.process & PENDING != 0;
            let process = if is_pending { resolve((span.process ^ PENDING) as usize) } else { Some(span.process) };
            if let Some(process) = process {
                self.spans[kept] = Span { process, ..span };
                kept += 1;
            }
        }
        self.spans.truncate(kept);
        (self.first_without_process, self.first_without_operation) = (kept, kept);
    }

    /// Replaces each span's provisional operation index by its entry in `indices`. Call this before
    /// [`Store::resolve_processes`].
    pub(super) fn resolve_operations(&mut self, indices: &[u32]) {
        for span in self.spans[self.first_without_operation..].iter_mut().filter(|span| span.operation & PENDING != 0) {
            span.operation = indices[(span.operation ^ PENDING) as usize];
        }
        self.first_without_operation = self.spans.len();
    }
}
