//! The stored record of one replication, and the one function that simulates it.
//!
//! Sweeps, comparisons, advice, capacity plans, reviews and searches all run [`simulate`], store its record, and
//! [assess](crate::assessment::assess) records after loading them.

mod range_runs;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_loader::Loaded;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use models::world::World;
use sim_core::Time;
use sim_core::metric_value::MetricValue;
use sim_core::sim::Observer;

pub(crate) use self::range_runs::RangeRuns;
use crate::assessment::{Evidence, demands_hash};
use crate::behaviour::{Behaviour, Detail};
use crate::cell::{Cell, EVIDENCE, strip_checksum, with_checksum};
use crate::simulation::{self, Finished};
use crate::{Progress, availability, calm, metrics};

/// A study with more configurations records no strategies, to keep its folder small.
const DETAILED_MAX: usize = 100;
/// The metrics and the evidence of one replication.
#[derive(Clone, Debug, PartialEq)]
pub struct RunRecord {
    /// The metrics. They are empty if the replication exceeded the simulator's size limit.
    pub cell: Cell,
    /// `None` if an earlier release stored the replication.
    pub evidence: Option<Arc<Evidence>>,
}

/// Simulates one replication, and reports its progress as part of a study. Returns `None` if `stop` ended it early.
///
/// `observer` also sees the events of the replication.
pub fn simulate(
    loaded: &Loaded,
    replication: u32,
    observer: Option<&mut dyn Observer<World>>,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    let finished = simulation::replicate(&loaded.scenario, &loaded.inputs, replication, observer, progress, stop)?;
    complete(loaded, &finished, replication, None, stop)
}

/// Simulates the first replication of a drill, whose only fault or release starts at `fault_at`, until the system is
/// calm.
///
/// The metrics `requests` and `good_share` of the run and its workloads cover the whole duration, as if all later
/// requests had been good. The other metrics cover the time that was simulated.
pub fn simulate_until_calm(
    loaded: &Loaded,
    fault_at: Time,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    let finished = simulation::replicate_until_calm(&loaded.scenario, &loaded.inputs, fault_at, progress, stop)?;
    let mut record = complete(loaded, &finished, 0, None, stop)?;
    calm::add_remaining_requests(&mut record.cell, &loaded.scenario, finished.replication.end);
    Some(record)
}

/// Simulates one replication of a test, or estimates it if the scenario has `estimate_over`.
pub fn simulate_in_test(
    loaded: &Loaded,
    replication: u32,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    match loaded.scenario.estimate_over {
        Some(_) => availability::record(loaded, replication, availability::TEST_EFFORT, progress, stop),
        None => simulate(loaded, replication, None, progress, stop),
    }
}

/// Runs one replication like [`simulate_in_test`], and adds the [`Behaviour`] for a study with this number of `configurations`.
pub fn simulate_in_study(
    loaded: &Loaded,
    replication: u32,
    configurations: usize,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    if loaded.scenario.estimate_over.is_some() {
        return availability::record(loaded, replication, availability::STUDY_EFFORT, progress, stop);
    }

    let detail = match replication {
        _ if configurations > DETAILED_MAX => Detail::Totals,
        0 => Detail::Curves,
        _ => Detail::Metrics,
    };

    let finished = simulation::replicate(&loaded.scenario, &loaded.inputs, replication, None, progress, stop)?;
    complete(loaded, &finished, replication, Some(detail), stop)
}

fn complete(
    loaded: &Loaded,
    finished: &Finished,
    replication: u32,
    detail: Option<Detail>,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    let Loaded { scenario, inputs, .. } = loaded;
    let layout = Layout::of(scenario);

    let (values, mut estimate) = measure(&layout, inputs, finished);
    if finished.overload.is_none() {
        estimate.add_diagnosis(&layout, &finished.replication);
        estimate.behaviour = detail.map(|detail| Behaviour::new(&layout, &finished.replication, &values, detail));
    }

    let ranges = RangeRuns { scenario, inputs, index: replication, prepare: &|_| {}, stop };
    let evidence = ranges.add_to(estimate, &|_, _| {}, false, None)?;
    Some(RunRecord { cell: Cell::new(values, finished, replication), evidence: Some(evidence) })
}

/// The metrics of a replication, and what its verdict needs. It has no metrics if it exceeded the size limit.
pub(crate) fn measure(layout: &Layout<'_>, inputs: &Inputs, finished: &Finished) -> (Vec<MetricValue>, Evidence) {
    if let Some(message) = &finished.overload {
        let mut evidence = Evidence::incomplete(message.clone());
        evidence.demands = demands_hash(layout.scenario);
        return (Vec::new(), evidence);
    }

    let values = metrics::metrics(layout, &finished.replication);
    let evidence = Evidence::new(layout, inputs, &finished.replication, &values);
    (values, evidence)
}

impl RunRecord {
    /// The record of a replication that produced nothing, for the given reason.
    pub fn failed(reason: &str) -> RunRecord {
        let cell = Cell { figures: Vec::new(), digest: 0, events: 0, requests: 0, timeline: Vec::new() };
        RunRecord { cell, evidence: Some(Arc::new(Evidence::incomplete(reason.to_owned()))) }
    }

    /// The record of a replication that ended with an `error` in its input.
    pub fn invalid(error: &str) -> RunRecord {
        let mut evidence = Evidence::incomplete(error.to_owned());
        evidence.is_invalid = true;
        RunRecord { evidence: Some(Arc::new(evidence)), ..RunRecord::failed(error) }
    }

    /// Serialises the record as lines of text with a checksum. [`Cell`] reads the metrics from the same text.
    pub fn to_text(&self) -> String {
        let line = |evidence: &Evidence| format!("{EVIDENCE}{}\n", evidence.to_json());
        with_checksum(self.evidence.as_deref().map(line).unwrap_or_default() + &self.cell.lines())
    }

    /// Parses the output of [`to_text`](RunRecord::to_text), or a stored [`Cell`]. Returns `None` if it is damaged.
    pub fn from_text(text: &str) -> Option<RunRecord> {
        let body = strip_checksum(text)?;
        let evidence = match body.strip_prefix(EVIDENCE) {
            Some(rest) => Some(Arc::new(Evidence::from_json(rest.split_once('\n')?.0)?)),
            None => None,
        };
        Some(RunRecord { cell: Cell::from_lines(body)?, evidence })
    }
}

impl Evidence {
    /// Serialises the evidence as one line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("evidence has only text and numbers")
    }

    /// Parses the output of [`to_json`](Evidence::to_json).
    pub fn from_json(text: &str) -> Option<Evidence> {
        serde_json::from_str(text).ok()
    }
}
