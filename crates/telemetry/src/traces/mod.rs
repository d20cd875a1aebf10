//! Reads distributed traces.

mod span;

pub use span::{
    DatabaseAction, Kind, Link, MessageAction, Operation, Process, Protocol, Relation, Span, Status, StoreKind,
};

/// The spans of all files. Above a fixed number of spans, whole traces are dropped by a hash of their ID.
#[derive(Debug, Default)]
pub struct Traces {
    processes: Vec<Process>,
    operations: Vec<Operation>,
}

/// The share of all traces that a sampler kept, with the evidence for it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SamplingRatio {
    /// From 0 to 1.
    pub ratio: f64,
    /// Such as "the tag sampler.param" or "the range of the trace IDs".
    pub evidence: &'static str,
}

impl Traces {
    /// The spans without duplicates, ordered by trace, start and ID.
    pub fn spans(&self) -> &[Span] {
        &[]
    }

    /// The processes, which [`Span::process`] indexes.
    pub fn processes(&self) -> &[Process] {
        &self.processes
    }

    /// The operations, which [`Span::operation`] indexes.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The share of the traces in the files that [`Traces::spans`] has: 1 unless there were too many.
    pub fn kept_share(&self) -> f64 {
        1.0
    }

    /// The head sampling ratio, if the spans state it or their trace IDs show it. It excludes [`Traces::kept_share`].
    pub fn sampling(&self) -> Option<SamplingRatio> {
        None
    }

    /// Sentences on what was assumed or not used, each without its full stop.
    pub fn notes(&self) -> Vec<String> {
        Vec::new()
    }
}
