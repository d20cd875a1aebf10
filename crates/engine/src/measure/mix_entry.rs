//! Measures each entry of a workload's `mix`, so that a rare endpoint cannot fail unnoticed among the others.

use std::collections::BTreeMap;

use gameday_loader::layout::{Caller, Layout};

use super::objective::{Objective, SlowBudget};
use super::slow::SlowLog;
use super::{Calls, Meter, Step, StepMetrics};

/// The requests of a workload to one endpoint of its `mix`.
#[derive(Clone, Debug)]
pub struct MixEntry {
    /// The request counts. They include no latencies.
    pub requests: Meter,
    pub slow: SlowLog,
    /// The counts at the end of the last sampling interval.
    counted: Calls,
}

impl MixEntry {
    /// Creates the entries of each workload that has several, by call site. `objectives` are those of the workloads.
    pub(super) fn all(layout: &Layout<'_>, objectives: &[Objective]) -> BTreeMap<usize, MixEntry> {
        let sites: Vec<_> = layout.sites.iter().map(|site| site.caller).enumerate().collect();
        let mixes = sites.chunk_by(|a, b| a.1 == b.1).filter(|sites| sites.len() > 1);
        let entries = mixes.flatten().filter_map(|(site, caller)| {
            let Caller::Workload(workload) = caller else { return None };
            // The workload's budget for slow requests does not apply to one entry, which may be slow by design.
            let objective = Objective { slow_budget: SlowBudget::Unstated, ..objectives[usize::from(workload.0)] };
            let slow = SlowLog::new(objective);
            Some((*site, MixEntry { requests: Meter::default(), slow, counted: Calls::default() }))
        });
        entries.collect()
    }

    /// Ends a sampling interval, at which the call site has these `totals`.
    pub(super) fn close_step(&mut self, step: &Step, totals: Calls) {
        let before = std::mem::replace(&mut self.counted, totals);
        let failed = totals.failed - before.failed;
        self.requests.steps.push(StepMetrics {
            end: step.end,
            length: step.length,
            begun: totals.begun - before.begun,
            ok: totals.ended - before.ended - failed,
            failed,
            ..StepMetrics::default()
        });
    }
}
