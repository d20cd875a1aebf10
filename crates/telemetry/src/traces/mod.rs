//! Reads distributed traces.
//!
//! The reader of each format (`otlp`, `jaeger`, `zipkin`) fills a `convert::RawSpan`, whose attributes are then
//! interpreted in the same way for all. `docs/reference/import/traces.md` lists the attributes and limits.

mod attributes;
mod callee_address;
pub(crate) mod chrome;
mod convert;
mod database;
mod head_sampling_ratio;
mod ids;
mod interning;
pub(crate) mod jaeger;
mod messaging;
pub(crate) mod otlp;
mod span;
mod span_cleanup;
mod span_names;
mod status;
mod store;
#[cfg(test)]
mod tests;
pub(crate) mod zipkin;

use std::sync::OnceLock;

use sim_core::digits::grouped;
pub use span::{
    DatabaseAction, Kind, Link, MessageAction, Operation, Process, Protocol, Relation, Span, Status, StoreKind,
};
use span_cleanup::View;

use crate::window::Window;

/// The spans of all files. Above a fixed number of spans, whole traces are dropped by a hash of their ID.
#[derive(Debug, Default)]
pub struct Traces {
    store: store::Store,
    pub(crate) window: Window,
    processes: interning::Processes,
    operations: interning::Operations,
    /// The operations of spans whose instrumentation scope comes later in the file.
    unscoped: interning::Operations,
    sampling: head_sampling_ratio::Evidence,
    /// The spans that lack a start or an end.
    unfinished: Dropped,
    /// The number of OTLP export requests that contain metrics or logs instead of spans.
    other_signals: u64,
    /// The number of call attempts whose end time is unknown, in traces that gameday itself exported.
    retried_attempts: u64,
    /// The sorted and deduplicated spans. Computed on first use, so that they are not sorted again after each file.
    view: OnceLock<View>,
}

/// The share of all traces that a sampler kept, with the evidence for it.
#[derive(Clone, Debug, PartialEq)]
pub struct SamplingRatio {
    /// The fraction of traces that the sampler kept, from 0 to 1.
    pub ratio: f64,
    /// What the ratio was derived from, such as "the tag sampler.param" or "the range of the trace IDs".
    pub evidence: &'static str,
}

/// The number of spans that were dropped for one reason, and one of their names as an example.
#[derive(Debug, Default)]
struct Dropped {
    count: u64,
    example: String,
}

impl Dropped {
    fn add(&mut self, name: &str) {
        if self.example.is_empty() {
            self.example = span_names::shorten(name);
        }
        self.count += 1;
    }
}

/// The numbers of valid spans and of broken records in a part of a trace file.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) spans: u64,
    pub(crate) broken: u64,
    pub(crate) first_broken: u64,
}

impl Tally {
    fn add_broken(&mut self, count: u64, line: u64) {
        if self.broken == 0 {
            self.first_broken = line;
        }
        self.broken += count;
    }
}

impl Traces {
    fn view(&self) -> &View {
        self.view.get_or_init(|| View::new(&self.store, self.operations(), self.window.period.as_ref()))
    }

    /// The spans without duplicates, ordered by trace, start and ID.
    pub fn spans(&self) -> &[Span] {
        &self.view().spans
    }

    /// The processes, which [`Span::process`] indexes. Some may have no span.
    pub fn processes(&self) -> &[Process] {
        self.processes.all()
    }

    /// The operations, which [`Span::operation`] indexes. Some may have no span.
    pub fn operations(&self) -> &[Operation] {
        self.operations.all()
    }

    /// The fraction of the input's traces that [`Traces::spans`] contains. It is 1 unless traces were dropped to bound
    /// memory.
    pub fn kept_share(&self) -> f64 {
        self.view().kept_share
    }

    /// The head sampling ratio, if the spans state it or their trace IDs show it. It does not include the traces
    /// dropped here to bound memory: see [`Traces::kept_share`].
    pub fn sampling(&self) -> Option<SamplingRatio> {
        self.sampling.ratio()
    }

    /// Returns notes for the user on what was assumed and which spans were ignored. Each is a sentence without its full
    /// stop.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let mut note = |count: u64, noun: &str, text: &str| {
            let plural = if count == 1 { "" } else { "s" };
            notes.extend((count > 0).then(|| text.replacen("{}", &format!("{} {noun}{plural}", grouped(count)), 1)));
        };
        let view = self.view();
        let unfinished = &self.unfinished;
        note(view.duplicates, "duplicate span", "removed {}");
        let text = format!("skipped {{}} without a valid start and end, such as {:?}", unfinished.example);
        note(unfinished.count, "span", &text);
        let text = format!("skipped {{}} dated far from the others, such as {:?}", view.outliers.example);
        note(view.outliers.count, "span", &text);
        let text = format!("skipped {{}} of more than {} spans", grouped(store::MAX_TRACE_SPANS as u64));
        note(view.oversized, "trace", &text);
        note(self.other_signals, "OTLP request", "skipped {} with metrics or logs, which are not supported");
        let text = "there are too many distinct span names, routes, statements or hosts, so they were merged for {}";
        note(self.operations.merged + self.unscoped.merged, "span", text);
        let text = "there are too many distinct processes, so they were merged for {}";
        note(self.processes.merged, "resource", text);
        let text = "the trace does not record when a retried attempt ended, so a duration of 0 was assumed for {}";
        note(self.retried_attempts, "attempt", text);
        if view.kept_share < 1.0 {
            let limit = grouped(self.store.limit as u64);
            let percent = view.kept_share * 100.0;
            notes.push(format!(
                "there are more than {limit} spans, so a sample of {percent:.1}% of the traces was used"
            ));
        }
        notes.extend(self.sampling.note());
        notes
    }

    pub(crate) fn count_other_signal(&mut self) {
        self.other_signals += 1;
    }

    /// Stores a span. Its process and its operation may be [`store::PENDING`].
    fn push(&mut self, span: Span) {
        self.view.take();
        self.store.push(span);
    }
}
